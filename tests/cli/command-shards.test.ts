/** What `quorate shards` shows, and what an import or a restore leaves of shards. */

import assert from "node:assert/strict";
import { join as joinPath } from "node:path";
import { suite, type TestContext, test } from "node:test";
import { connect, type ShardsOptions } from "@quorate/client";
import type { KeyStatus, ShardsStatus } from "@quorate/coordination/shard-status";
import { join, startServer } from "@quorate/quorate";
import { scratch, until } from "@quorate/testkit";
import { runCommand } from "../support/run-client-command.ts";

const keys = ["a", "b", "c/\n\u001b[31m", "d"];

async function start(context: TestContext, options = {}) {
  const dataDir = scratch(context);
  const cluster = await join({ dataDir, name: "app", clientPort: 0, log: { write() {} }, ...options });
  context.after(() => cluster.destroy());
  const run = (...args: string[]) => runCommand([...args, `--endpoints=replica://${dataDir}`]);
  const json = async <Result>(...args: string[]) =>
    JSON.parse((await run("shards", ...args, "-w=json")).stdout) as Result;
  const hold = async (replica: string, given: ShardsOptions = {}, open: () => object = () => ({})) => {
    const client = await connect({ endpoints: cluster.urls, coordination: { replica } });
    context.after(() => client.destroy());
    const shards = client.shards("a/b", open, { keys, onError() {}, ...given });
    const untilHeld = () => until(() => keys.every((key) => shards.holder(key)?.isLocal));
    return { client, shards, untilHeld };
  };
  return { cluster, run, json, hold };
}

suite("shards", { timeout: 60_000, concurrency: true }, () => {
  test("shows processes, a blocked drain, a key's holder and unheld shards", async (context) => {
    const { run, json, hold } = await start(context);
    assert.match((await run("shards")).stderr, /^There are no shards under \/quorate\/shards\//);
    const disposal = Promise.withResolvers<void>();
    context.after(() => disposal.resolve());
    const old = await hold("old\nx", { settleMs: 0 }, () => ({
      [Symbol.asyncDispose]: () => disposal.promise,
    }));
    await old.untilHeld();
    await until(async () => (await json<ShardsStatus>("a/b")).processes[0]?.state === "settled");
    const next = await hold("next");
    await until(async () => (await json<ShardsStatus>("a/b")).processes.length === 2);
    assert.match(
      (await run("shards")).stdout,
      /\na\/b +listed +4 +4 +0 +ok\n +old\S+x: 4 planned, 4 held, the latest taken .+ ago\n +next \(new\): 0 planned, 0 held\n$/,
    );
    const key = await json<KeyStatus>("a/b", "a");
    assert.deepEqual(
      [key.shard, key.holder?.replica, key.fencingToken],
      ["key/a", "old\nx", old.shards.holder("a")?.fencingToken],
    );
    assert.ok(Math.abs(Date.parse(key.since ?? "") - Date.now()) < 60_000);
    assert.equal((await run("holders", "-w=json")).stdout, "[]\n");

    const stopped = old.shards.stop();
    await until(async () => (await json<ShardsStatus>("a/b")).processes[0]?.blocked.length === 4);
    const { stdout } = await run("shards", "a/b");
    assert.match(stdout, /^old\S+x +0 +4 +.+ ago +closing$/m);
    assert.match(stdout, /^ +! "c\/\\n\\u001b\[31m" cannot move: its disposal has not ended$/m);
    assert.match(stdout, /^next +4 +0 +- +new$/m);
    assert.match(
      (await run("shards", "a/b", "a")).stdout,
      /\na +key\/a +old\S+x +\d+ +.+ ago +moving to next\n +! "a" cannot move: .*\n$/,
    );
    disposal.resolve();
    await stopped;
    await next.untilHeld();
    await next.client.close();
    assert.match((await run("shards")).stdout, /^a\/b +listed +4 +0 +4 +no process$/m);
    assert.match((await run("shards", "a/b")).stdout, /gone\nUnheld: (?:"[^"]+",? ?){4}\n$/);
    assert.match((await run("shards", "a/b", "z")).stderr, /does not have the key "z"/);
    assert.match((await run("shards", "a")).stderr, /there are no shards named "a"/);
  });

  test("finds a hashed key under the replica's prefix, beside keys of other programs", async (context) => {
    const { cluster, run, json } = await start(context, { coordination: { prefix: "/shop/" } });
    const rooms = cluster.shards("rooms", () => ({}));
    const { fencingToken } = await until(() => rooms.holder("lobby"));
    assert.equal((await json<KeyStatus>("rooms", "lobby")).fencingToken, fencingToken);
    const lease = await cluster.lease({ ttlSeconds: 60 });
    await cluster.put("/shop/shards/loose", "");
    await cluster.put("/shop/shards/other/plan", "null");
    const record = '{"process":"p","sinceMs":1e99}';
    await cluster.put(`/shop/shards/odd/held/key/a/${lease.id.toString(16)}`, record, { lease });
    const statuses = await json<ShardsStatus[]>();
    assert.deepEqual(
      statuses.map(({ name, mode, planned }) => [name, mode, planned]),
      [
        ["odd", null, 0],
        ["rooms", "hash", 1_024],
      ],
    );
    assert.equal((await run("holders", "-w=json")).stdout, "[]\n");
  });

  test("an import copies no key of shards, and leaves the target's holders alone", async (context) => {
    const [source, target] = await Promise.all([start(context), start(context)]);
    await (await source.hold("source")).untilHeld();
    await source.cluster.put("/db/shards/eu/plan", "premium");
    const file = joinPath(scratch(context), "keys.jsonl");
    await source.run("export", file);
    await target.run("import", "--file", file, "--leases=drop");
    assert.equal((await target.cluster.range({ prefix: "/quorate/shards/" })).count, 0);
    assert.equal((await target.cluster.get("/db/shards/eu/plan"))?.text(), "premium");
    await (await target.hold("target")).untilHeld();
    const before = await target.json<KeyStatus>("a/b", "a");
    const { code, stderr } = await target.run("import", "--file", file);
    assert.equal(code, 0, stderr);
    assert.deepEqual(await target.json("a/b", "a"), before);
  });

  test("after a restore, new processes take the shards of the former ones, with higher tokens", async (context) => {
    const { run, hold } = await start(context);
    const former = await hold("former", { ttlSeconds: 3 });
    await former.untilHeld();
    const token = former.shards.holder("a")?.fencingToken ?? Number.NaN;
    const [file = "", dataDir = ""] = ["backup.db", "restored"].map((name) =>
      joinPath(scratch(context), name),
    );
    await run("snapshot", "save", file);
    const { code, stderr } = await runCommand(["snapshot", "restore", file, "--data-dir", dataDir]);
    assert.equal(code, 0, stderr);
    const anyPort = ["http://127.0.0.1:0"];
    await using server = await startServer({ dataDir, listenClientUrls: anyPort, listenPeerUrls: anyPort });
    await using client = await connect({ endpoints: server.urls });
    const shards = client.shards("a/b", () => ({}), { keys });
    await until(() => keys.every((key) => shards.holder(key)?.isLocal));
    assert.ok((shards.holder("a")?.fencingToken ?? 0) > token);
  });

  test("copies without a lease, as another tool makes them, block no shard", async (context) => {
    const { cluster, hold, json } = await start(context);
    const first = await hold("first");
    await first.untilHeld();
    const { keyValues } = await cluster.range({ prefix: "/quorate/shards/" });
    await first.client.close();
    for (const { key, value } of keyValues) await cluster.put(key, value);
    await cluster.put("/quorate/shards/a%2Fb/held/hash/7", "{}");
    assert.equal((await json<ShardsStatus>("a/b")).unheld.length, 4);
    await (await hold("second")).untilHeld();
  });
});
