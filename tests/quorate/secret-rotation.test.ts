/**
 * The cluster secret is changed by rolling deploys, on real sockets.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, writeFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { type Client, connect } from "@quorate/client";
import * as current from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { quorate } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";

type JoinOptions = current.JoinOptions;

const [old, next] = [randomBytes(32).toString("hex"), randomBytes(32).toString("hex")];
const steps = [`${old}\n${next}\n`, `${next}\n${old}\n`, `${next}\n`] as const;
const limit = { timeout: 300_000 };

/** Gives the test a temporary folder of its own. */
async function makeDeployment(context: TestContext, expect: number) {
  const clusters: current.JoinedCluster[] = [];
  context.after(() => Promise.allSettled(clusters.map((one) => one.close())));
  const [folder, ports, { TMPDIR }] = [scratch(context), await freePorts(expect + 1), process.env];
  context.after(() =>
    TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
  );
  process.env["TMPDIR"] = folder;
  const lines: string[] = [];
  const log = { write: (...line: readonly unknown[]) => void lines.push(JSON.stringify(line)) };
  const optionsOf = (at: number): JoinOptions => ({
    ...{ peers: ports.slice(0, expect).map((port) => `127.0.0.1:${port}`), expect },
    ...{ host: "127.0.0.1", port: ports[at] },
    server: { electionMinMs: 1000, electionMaxMs: 2000, autopilot: { stableMs: 500 } },
  });
  const start = async (at: number, options: JoinOptions) => {
    const place: JoinOptions = options.dataDir === undefined ? { temporary: true } : { bootstrap: "auto" };
    const cluster = await current.join({
      ...optionsOf(at),
      ...place,
      log,
      signal: context.signal,
      ...options,
    });
    clusters.push(cluster);
    return cluster;
  };
  return {
    ...{ folder, lines, start },
    /** Starts a replica, and cancels the start when it has logged that it waits, with the steps of a rotation. */
    untilRejected: async (at: number, options: JoinOptions): Promise<void> => {
      const cancel = new AbortController();
      const write = (
        _level: string,
        message: string,
        fields: Readonly<Record<string, unknown>> = {},
      ): void => {
        if (fields["event"] === "join-waiting" && /another shared secret.*as a second line/.test(message))
          cancel.abort();
      };
      await assert.rejects(
        start(at, { ...options, log: { write }, signal: AbortSignal.any([cancel.signal, context.signal]) }),
      );
      assert.ok(cancel.signal.aborted);
    },
    /** Runs a replica that takes its secret from the environment, increments a counter, and is killed. Resolves to the count. */
    crash: async (secret: string): Promise<string> => {
      const program = `const { join } = await import(${JSON.stringify(import.meta.resolve("@quorate/quorate"))});
        const cluster = await join({ ...${JSON.stringify(optionsOf(0))}, temporary: true, secret: process.env.CLUSTER_SECRET });
        const starts = Number((await cluster.get("starts"))?.text() ?? 0) + 1;
        await cluster.put("starts", String(starts));
        console.log("start", starts);`;
      await using app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
        env: { ...process.env, CLUSTER_SECRET: secret },
      });
      return await app.line(/^start /);
    },
  };
}

/** Writes until the test ends. `check` waits for further writes, and then reads all that were acknowledged. */
function keepWriting(context: TestContext, client: Client) {
  const acknowledged: string[] = [];
  void (async () => {
    for (let number = 0; !context.signal.aborted; number++) {
      const key = `k/${number}`;
      await client.put(key, "").then(
        () => acknowledged.push(key),
        () => undefined,
      );
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  })();
  return async (reader: Client): Promise<void> => {
    const count = acknowledged.length + 2;
    await until(() => acknowledged.length >= count);
    const values = await Promise.all(acknowledged.slice(0, count).map((key) => reader.get(key)));
    assert.equal(values.indexOf(null), -1);
  };
}

for (const kind of ["temporary replicas", "replicas with a dataDir"])
  test(`secret rotation: ${kind} keep every write, and then reject the old secret`, {
    ...limit,
    skip: kind !== "temporary replicas" && onlyInDrills("the test of quorate serve has disks too"),
  }, async (context) => {
    const { start, untilRejected, folder, lines } = await makeDeployment(context, 3);
    const startWith = (at: number, secret: string) =>
      start(at, { secret, ...(kind !== "temporary replicas" && { dataDir: joinPath(folder, `${at}`) }) });
    const replicas = await Promise.all([0, 1, 2].map((at) => startWith(at, old)));
    const writer = await start(3, { clientOnly: true, secret: [old, next] });
    const check = keepWriting(context, writer);
    for (const secret of steps)
      for (const [at, replica] of replicas.entries()) {
        await replica.close();
        const successor = await startWith(at, secret);
        replicas[at] = successor;
        await until(() => successor.status().failureTolerance === 1);
        await check(successor);
        // In the last step, the writer still offers the old secret first.
        if (secret !== steps[2])
          assert.deepEqual(
            lines.filter((line) => line.includes("To change the secret")),
            [],
          );
      }
    await untilRejected(3, { clientOnly: true, secret: old });
    assert.doesNotMatch(lines.join("\n"), new RegExp(`${old}|${next}`));
  });

test("secret rotation: quorate serve keeps every write", limit, async (context) => {
  const [folder, peerPorts, clientPorts] = [scratch(context), await freePorts(3), await freePorts(3)];
  const endpoints = clientPorts.map((port) => `http://127.0.0.1:${port}`);
  const start = async (at: number, secret: string): Promise<Subprocess> => {
    writeFileSync(joinPath(folder, `secret-${at}`), secret);
    const member = quorate(context, ["serve", "--bootstrap-expect", "3", "--election-timeout", "1000"], {
      QUORATE_JOIN: peerPorts.map((port) => `127.0.0.1:${port}`).join(),
      QUORATE_PEER_SECRET_FILE: joinPath(folder, `secret-${at}`),
      QUORATE_NAME: `m${at}`,
      QUORATE_DATA_DIR: joinPath(folder, `m${at}`),
      QUORATE_LISTEN_PEER_URLS: `http://127.0.0.1:${peerPorts[at]}`,
      QUORATE_LISTEN_CLIENT_URLS: endpoints[at] ?? "",
    });
    await member.line(/"event":"ready"/);
    return member;
  };
  const members = await Promise.all([0, 1, 2].map((at) => start(at, old)));
  await using client = await connect({ endpoints });
  const check = keepWriting(context, client);
  for (const secret of steps)
    for (const [at, member] of members.entries()) {
      await member.stop("SIGTERM");
      assert.doesNotMatch(
        member.output,
        new RegExp(`${old}|${next}|another shared secret, or none \\(ERR_SSL`),
      );
      members[at] = await start(at, secret);
      await using reader = await connect({ endpoints: endpoints.slice(at, at + 1) });
      await check(reader);
    }
});

test(
  "secret rotation: a temporary replica that is killed at each step resumes its data",
  limit,
  async (context) => {
    const { crash, folder } = await makeDeployment(context, 1);
    for (const [at, secret] of [old, ...steps].entries())
      assert.equal(await crash(secret), `start ${at + 1}`);
    assert.equal(readdirSync(folder).filter((name) => name.startsWith("quorate-replica-")).length, 1);
  },
);

test("secret rotation: processes of one host pass their temporary member on", limit, async (context) => {
  const { start } = await makeDeployment(context, 1);
  let owner = await start(0, { secret: old });
  await owner.put("kept", "yes");
  for (const secret of steps) {
    const guest = await start(0, { secret });
    await owner.close();
    assert.equal((await guest.get("kept"))?.text(), "yes");
    owner = guest;
  }
});

test(
  "secret rotation: an archive passes from each step to the next across a full stop",
  limit,
  async (context) => {
    const { start } = await makeDeployment(context, 1);
    const archive = { url: scratch(context), autoRecover: true, secret: "the secret of the archive" };
    for (const [at, secret] of [old, ...steps].entries()) {
      await using replica = await start(0, { secret, archive, bootstrap: "auto" });
      assert.equal((await replica.get("step"))?.text(), at === 0 ? undefined : `${at - 1}`);
      await replica.put("step", `${at}`);
    }
  },
);

test(
  "secret rotation: a replica with only the new secret founds no cluster, and names the steps",
  limit,
  async (context) => {
    const { start, untilRejected } = await makeDeployment(context, 1);
    await (await start(0, { secret: old })).put("kept", "yes");
    await untilRejected(1, { secret: next });
    assert.equal((await (await start(1, { secret: steps[1] })).get("kept"))?.text(), "yes");
  },
);

test("join() rejects an array of secrets that is empty, or has an unset or short one", async () => {
  for (const secret of [[], [old, undefined], [old, "short"]])
    await assert.rejects(current.join({ expect: 1, secret: secret as string[] }), {
      code: "bad-configuration",
      message: /^each secret must have at least 16 characters/,
    });
});
