/** The start of replicas without data: founding until a given time, the wait for `quorate init`, and SIGTERM during that wait. */

import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join as joinPath, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { type JoinOptions, join } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";
import { credentials, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";

const secret = "a secret of some length, for tests";
const hoursAhead = (hours: number): string => new Date(Date.now() + hours * 3_600_000).toISOString();

/** One replica that lists itself, and the warnings that it logs. */
async function makeReplica(context: TestContext) {
  const [port] = await freePorts(1);
  const warnings: string[] = [];
  const options = {
    ...{ peers: `127.0.0.1:${port}`, expect: 1, secret, host: "127.0.0.1", port },
    dataDir: joinPath(scratch(context), "data"),
    log: { write: (level, message) => void (level === "warn" && warnings.push(message)) },
  } satisfies JoinOptions;
  /** Resolves to the warning with which the replica waits. */
  const waitsWith = async (more: JoinOptions): Promise<string> => {
    const stop = new AbortController();
    const start = assert.rejects(join({ ...options, ...more, signal: stop.signal }), { code: "aborted" });
    const find = (): string | undefined => warnings.find((line) => line.includes('run "npx quorate init"'));
    await until(() => find() !== undefined).finally(() => stop.abort());
    await start;
    return find() ?? "";
  };
  return { options, warnings, waitsWith };
}

test("bootstrap.until founds a cluster before its time, and not after it", async (context) => {
  const { options, warnings, waitsWith } = await makeReplica(context);
  {
    await using first = await join({ ...options, bootstrap: { until: hoursAhead(47) } });
    await first.put("key", "kept");
  }
  assert.match(
    warnings.splice(0).join("\n"),
    /bootstrap\.until is .* even if their volumes are only missing/,
  );
  for (const hours of [-1, 49]) {
    await using later = await join({ ...options, bootstrap: { until: hoursAhead(hours) } });
    assert.equal((await later.get("key"))?.text(), "kept");
  }
  assert.doesNotMatch(warnings.join("\n"), /bootstrap\.until/);
  rmSync(options.dataDir, { recursive: true });
  assert.match(await waitsWith({ bootstrap: { until: hoursAhead(-1) } }), /which has passed/);
});

test("an empty replica says that it ignores a bootstrap.until of more than two days ahead", async (context) => {
  const { waitsWith } = await makeReplica(context);
  assert.match(await waitsWith({ bootstrap: { until: hoursAhead(49) } }), /more than two days ahead/);
});

test("bootstrap.until founds the cluster of an empty archive, without peers", async (context) => {
  const archive = { url: joinPath(scratch(context), "archive"), secret };
  const log = { write: () => undefined };
  await using cluster = await join({ archive, log, bootstrap: { until: hoursAhead(1) } });
  await cluster.put("key", "value");
});

test("bootstrap.until takes only ISO text with an offset", async () => {
  const texts = ["2027-01-09T12:00:00", "2027-01-09", "2027-02-30T12:00:00Z", "Jan 9 2027 12:00 GMT", ""];
  for (const until of [...texts, new Date(), Date.now(), undefined])
    await assert.rejects(join({ bootstrap: { until } as never }), /bootstrap\.until must be a string/);
  for (const bootstrap of [null, {}, "until", { until: hoursAhead(1), always: true }])
    await assert.rejects(join({ bootstrap: bootstrap as never }), /bootstrap must be/);
});

for (const page of [
  "README.md",
  "docs/deploy-disks.md",
  "docs/deploy-archive.md",
  "docs/deploy-temporary.md",
])
  test(`the program of ${page} exits on SIGTERM, while it waits and when it has started`, async (context) => {
    const text = readFileSync(resolve(import.meta.dirname, "../..", page), "utf8");
    const [, code = ""] = /<!-- not run: it needs other replicas.*\n```ts\n([^`]*)```/.exec(text) ?? [];
    const [folder, [port], bucket] = [scratch(context), await freePorts(1), await S3StandIn.start(context)];
    const address = `127.0.0.1:${port}`;
    const run = (settings: string): Subprocess => {
      const program = code
        .replace('"quorate"', JSON.stringify(library))
        .replace('"app.internal"', JSON.stringify(address))
        .replace('"/data/quorate"', JSON.stringify(joinPath(folder, "data")))
        .replace('"s3://backups/app"', JSON.stringify(bucket.url()))
        .replace("expect: 3", `host: "127.0.0.1", port: ${port}, ${settings}`)
        .replace(/(?<=Promise\.reject\(error\)\)\);)/, 'console.log("joined");');
      const env = {
        ...{ TMPDIR: folder, PEERS: address, CLUSTER_SECRET: secret, ARCHIVE_SECRET: secret },
        ...{ AWS_ACCESS_KEY_ID: credentials.accessKeyId, AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey },
      };
      return new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
        env,
        test: context,
      });
    };
    for (const [settings, line] of [
      ["expect: 3", page.includes("temporary") ? /found 1 of 3 founders/ : /npx quorate init/],
      [`expect: 1, bootstrap: { until: "${hoursAhead(1)}" }`, /^joined$/],
    ] as const) {
      const app = run(settings);
      await app.line(line);
      assert.deepEqual(await app.stop("SIGTERM"), { code: 0, signal: null }, app.output);
    }
  });
