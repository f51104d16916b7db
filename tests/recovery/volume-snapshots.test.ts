/** Replicas of `join()` whose volumes are restored from copies, with and without the runbook's commands. */

import assert from "node:assert/strict";
import { cpSync, readFileSync, rmSync, statSync } from "node:fs";
import { join as joinPath, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { connect, type JoinedCluster, join } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";

const options = { timeout: 120_000 };
const all = ["n1", "n2", "n3"] as const;
type Name = (typeof all)[number];

async function setUp(context: TestContext) {
  const running = new Map<Name, JoinedCluster>();
  const stop = async (): Promise<void> => {
    await Promise.all(running.values().map((replica) => replica.close()));
    running.clear();
  };
  context.after(stop);
  const [dir, ports] = [scratch(context), await freePorts(6)];
  const startOne = async (name: Name): Promise<void> => {
    const at = all.indexOf(name);
    const replica = await join({
      ...{
        name,
        dataDir: joinPath(dir, name),
        host: "127.0.0.1",
        port: ports[at],
        clientPort: ports[3 + at],
      },
      peers: ports.slice(0, 3).map((port) => `127.0.0.1:${port}`),
      ...{ expect: 3, bootstrap: "auto", secret: "a secret of some length", log: { write: () => undefined } },
    });
    running.set(name, replica);
  };
  const on = (name: Name): JoinedCluster => running.get(name) ?? assert.fail(name);
  const erase = (name: Name): void => rmSync(joinPath(dir, name), { recursive: true });
  return {
    ...{ dir, on, stop, erase },
    start: (names: readonly Name[] = all) => Promise.all(names.map(startOne)),
    tokens: () => Promise.all(running.values().map((one) => one.mutex("m").run((hold) => hold.fencingToken))),
    copy(label: string): void {
      const filter = (path: string): boolean => !statSync(path).isSocket();
      for (const name of all)
        cpSync(joinPath(dir, name), joinPath(dir, label, name), { recursive: true, filter });
    },
    restore(name: Name, label: string): void {
      erase(name);
      cpSync(joinPath(dir, label, name), joinPath(dir, name), { recursive: true });
    },
  };
}

test(
  "volume snapshots: after the runbook's commands, no token, ID or slot repeats",
  options,
  async (context) => {
    const site = await setUp(context);
    const runDate = async (): Promise<string> => {
      const { promise, resolve: end } = Promise.withResolvers<string>();
      await using client = await connect({
        endpoints: site.on("n1").urls,
        coordination: { onRun: (_name, { status }) => end(status) },
      });
      client.schedules.handle("once", () => undefined, { onError: () => undefined });
      return await promise;
    };
    await site.start();
    await site.on("n1").schedules.set("date", new Date(), { handler: "once" });
    await site.stop();
    site.copy("snapshot");
    await site.start();
    const [id, before] = [await site.on("n1").counter("ids").next(), await site.tokens()];
    assert.equal(await runDate(), "succeeded");
    await site.stop();

    site.restore("n1", "snapshot");
    for (const name of ["n2", "n3"] as const) site.erase(name);
    const page = readFileSync(resolve(import.meta.dirname, "../../docs/operations.md"), "utf8");
    const section = /^## Restore a volume snapshot$(.*?)^## /ms.exec(page)?.[1] ?? "";
    for (const [, command = ""] of section.matchAll(/^```sh\n(.*?)\n```$/gms)) {
      const local = command.replaceAll("/var/lib/quorate", site.dir);
      const shell = new Subprocess([
        "sh",
        "-euc",
        local.replace(/^quorate/, `'${process.execPath}' '${program}'`),
      ]);
      assert.equal((await shell.ended).code, 0, shell.output);
    }
    await site.start();
    assert.ok(Math.min(...(await site.tokens())) > Math.max(...before));
    await assert.rejects(site.on("n2").counter("ids").next(), { code: "failed-precondition" });
    await site.on("n2").counter("ids").raise(id);
    assert.equal(await site.on("n3").counter("ids").next(), id + 1);
    assert.equal(await runDate(), "skipped");
  },
);

test(
  "volume snapshots: tokens rise if replicas start from copies, even of different moments",
  options,
  async (context) => {
    const site = await setUp(context);
    let highest = 0;
    const checkTokens = async (): Promise<void> => {
      const tokens = await site.tokens();
      assert.ok(Math.min(...tokens) > highest, `${tokens.join()} after ${highest}`);
      highest = Math.max(...tokens);
    };
    const run = async (): Promise<void> => {
      await site.start();
      await checkTokens();
      await site.stop();
    };
    for (const label of ["old", "new"]) {
      await run();
      site.copy(label);
    }
    await run();
    for (const name of all) site.restore(name, name === "n2" ? "new" : "old");
    // The two old copies alone are a majority, so the newest must take part in the first election.
    await site.start(["n1", "n2"]);
    await site.start(["n3"]);
    await checkTokens();
    await site.stop();

    // The newest copy comes too late, when the others have written another history.
    for (const name of all) site.restore(name, name === "n3" ? "new" : "old");
    await site.start(["n1", "n2"]);
    await checkTokens();
    const failure = await site.start(["n3"]).then(() => null, String);
    if (failure === null) await checkTokens();
    else assert.match(failure, /restored from different moments|keep this data directory/);
  },
);

test("restarts of all replicas end no watch, hold or counter of a client", options, async (context) => {
  const site = await setUp(context);
  await site.start();
  await site.on("n1").counter("ids").next();
  await using client = await connect({ endpoints: all.flatMap((name) => site.on(name).urls) });
  const hold = await client.mutex("held", { ttlSeconds: 60 }).acquire();
  const seen: string[] = [];
  const watch = client.watch({ key: "quiet", startRevision: hold.fencingToken });
  const watching = (async () => {
    for await (const { keyValue } of watch.events()) if (seen.push(keyValue.text()) === 1) return;
  })();
  for (const writes of [false, true, true]) {
    await site.stop();
    await site.start();
    await until(() =>
      client.get("other").then(
        () => true,
        () => false,
      ),
    );
    if (writes) await site.on("n1").put("other", "value");
  }
  await site.on("n1").put("quiet", "changed");
  await watching;
  assert.deepEqual([seen, hold.signal.aborted], [["changed"], false]);
  assert.equal(await site.on("n2").counter("ids").next(), 1001);
  await hold.release();
});
