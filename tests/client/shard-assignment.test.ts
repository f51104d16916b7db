/** Which process holds which key of `cluster.shards`. */

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { ShardHold, Shards } from "@quorate/client";
import { applyHoldNotice } from "@quorate/client/embedded";
import { aborted } from "@quorate/foundation";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { keysUpTo, loadsOf, setUpRooms } from "./shard-processes.ts";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

const keys = keysUpTo(60);
const untilLoads = (
  rig: Rig,
  shards: Pick<Shards<unknown>, "holder">,
  loads: Record<string, number>,
  all = keys,
) => rig.until(() => isDeepStrictEqual(loadsOf(shards, all), loads));

onSimulatedAndEtcd("shards with connect()", { timeout: 60_000 }, (test) => {
  test("the keys of a map are spread, followed and handed over, and only local calls work", async (rig) => {
    const { endpoints } = await rig.start();
    const running = new Map<string, string>();
    const start = async (replica: string) => {
      const client = await rig.connect({ endpoints, coordination: { replica } });
      const tenants = await client.map<number>("tenants");
      const open = ({ key, signal }: ShardHold) => {
        assert.equal(running.get(key), undefined);
        running.set(key, replica);
        signal.addEventListener("abort", () => running.delete(key));
        return { where: () => replica };
      };
      return {
        client,
        tenants,
        pollers: client.shards("pollers", open, { keys: tenants, meta: { url: replica }, settleMs: 0 }),
      };
    };
    const [a, b, c] = [await start("a"), await start("b"), await start("c")];
    const all = keysUpTo(150);
    await Promise.all(all.map((key) => a.tenants.set(key, 1)));
    await untilLoads(rig, a.pollers, { a: 50, b: 50, c: 50 }, all);
    await rig.until(() => running.size === 150);
    const [own = "", other = ""] = ["a", "b"].map((replica) =>
      all.find((key) => running.get(key) === replica),
    );
    assert.deepEqual(
      { ...a.pollers.holder(other), fencingToken: 0 },
      { replica: "b", meta: { url: "b" }, isLocal: false, fencingToken: 0 },
    );
    assert.equal(await a.pollers.call(own, "where", undefined, { localOnly: true }), "a");
    await assert.rejects(a.pollers.call(own, "where"), { code: "unimplemented", outcome: "refused" });
    await assert.rejects(a.pollers.call(other, "where", undefined, { localOnly: true }), {
      code: "failed-precondition",
    });
    await assert.rejects(a.pollers.call("nobody", "where", undefined, { localOnly: true, timeoutMs: 50 }), {
      code: "not-found",
    });
    await c.client.close();
    await untilLoads(rig, a.pollers, { a: 75, b: 75 }, all);
    await a.tenants.delete(own);
    await rig.until(() => !running.has(own) && running.size === 149);
    await Promise.all([a.pollers.stop(), b.client.close()]);
    assert.equal(running.size, 0);
    assert.deepEqual(
      (await a.client.getAll("/quorate/shards/")).map((one) => one.keyText()),
      ["/quorate/shards/pollers/plan"],
    );
  });
});

simulatedTest(
  "a cold start is balanced at once, a newcomer waits for settleMs, and a deploy moves each key once",
  async (rig) => {
    const { start, events, errors, wait } = await setUpRooms(rig);
    const startMs = rig.clock.now();
    const old = [await start("a", { keys }), await start("b", { keys }), await start("c", { keys })];
    await untilLoads(rig, old[0]?.rooms ?? assert.fail(), { a: 20, b: 20, c: 20 });
    assert.ok(rig.clock.now() - startMs < 2_000);
    await wait(31_000);
    events.length = 0;
    let last = old[0] ?? assert.fail();
    for (const [at, process] of old.entries()) {
      last = await start(`n${at}`, { keys });
      await wait(5_000);
      assert.equal(loadsOf(last.rooms, keys)[`n${at}`], undefined);
      await process.close();
    }
    await wait(31_000);
    assert.deepEqual(loadsOf(last.rooms, keys), { n0: 20, n1: 20, n2: 20 });
    assert.equal(events.filter((event) => event.includes("opens")).length, 60);
    await start("d", { keys });
    await wait(31_000);
    assert.deepEqual(loadsOf(last.rooms, keys), { n0: 15, n1: 15, n2: 15, d: 15 });
    const { revision } = await last.client.range({ key: "a" });
    await wait(30_000);
    assert.deepEqual([(await last.client.range({ key: "a" })).revision, errors], [revision, []]);
  },
);

simulatedTest(
  "the keys of a killed process, or of one that is cut off, pass on within the TTL plus 2 s",
  async (rig) => {
    const { start, holds, errors, wait } = await setUpRooms(rig);
    const [a, b, c] = [await start("a", { keys }), await start("b", { keys }), await start("c", { keys })];
    await untilLoads(rig, a.rooms, { a: 20, b: 20, c: 20 });
    c.kill();
    await wait(5_000);
    assert.deepEqual(loadsOf(a.rooms, keys), { a: 20, b: 20, c: 20 });
    await wait(7_000);
    assert.deepEqual(loadsOf(a.rooms, keys), { a: 30, b: 30 });
    const hold = [...holds.values()].find(({ replica }) => replica === "b") ?? assert.fail();
    await b.proxy.stop();
    await wait(12_000);
    assert.deepEqual(loadsOf(a.rooms, keys), { a: 60 });
    assert.throws(hold.throwIfLost, { code: "lost" });
    assert.equal(b.rooms.holder(hold.key), null);
    assert.equal((await a.client.txn().if(hold.held).commit()).succeeded, false);
    assert.match(errors.join(), /b: shards "rooms" is lost/);
    await b.proxy.start();
    await untilLoads(rig, b.rooms, { a: 30, b: 30 });
  },
);

simulatedTest("a wrong plan, a deleted hold and a raised token floor make no second holder", async (rig) => {
  const { start, holds, wait } = await setUpRooms(rig);
  const [a] = [await start("a", { keys }), await start("b", { keys })];
  await untilLoads(rig, a.rooms, { a: 30, b: 30 });
  const plan = "/quorate/shards/rooms/plan";
  const stored = JSON.parse((await a.client.get(plan))?.text() ?? "") as { seats: object[] };
  const greedy = JSON.stringify({ ...stored, seats: stored.seats.map((seat) => ({ ...seat, stack: keys })) });
  for (const text of [greedy, "{", '{"format":1,"mode":"hash","seats":[]}']) {
    await a.client.put(plan, text);
    await wait(2_000);
    assert.deepEqual(loadsOf(a.rooms, keys), { a: 30, b: 30 });
  }
  const hold = [...holds.values()].find(({ replica }) => replica === "a") ?? assert.fail();
  const { revision } = await a.client.delete(`/quorate/shards/rooms/held/key/${hold.key}`);
  await rig.until(() => (holds.get(hold.key)?.fencingToken ?? 0) > revision);
  applyHoldNotice(a.client, { tokenFloor: revision });
  await rig.until(() =>
    [...holds.values()].every((one) => one.replica === "b" || one.fencingToken > revision),
  );
});

simulatedTest(
  "the newest list applies, and a change between a list and hashing waits for the last old process",
  async (rig) => {
    const { start, wait } = await setUpRooms(rig);
    const a = await start("a", { keys: ["x", "y"] });
    await untilLoads(rig, a.rooms, { a: 2, none: 1 }, ["x", "y", "z"]);
    const b = await start("b", { keys: ["y", "z"] });
    await rig.until(() => a.rooms.holder("x") === null && a.rooms.holder("z") !== null);
    await b.close();
    await untilLoads(rig, a.rooms, { a: 2 }, ["x", "y"]);
    const c = await start("c");
    await wait(31_000);
    assert.equal(await c.rooms.call("x", "where"), "a");
    await a.close();
    assert.deepEqual([await c.rooms.call("x", "where"), await c.rooms.call("any", "where")], ["c", "c"]);
  },
);

simulatedTest(
  "a task that ignores its signal keeps its key, until stopTimeoutMs and a TTL have passed",
  async (rig) => {
    const { endpoints } = await rig.start();
    const [errors, opened]: [string[], number[]] = [[], []];
    const start = async (open: (hold: ShardHold) => Promise<void>) =>
      (await rig.connect({ endpoints })).shards("pollers", open, {
        keys: ["x"],
        stopTimeoutMs: 8_000,
        onError: ({ message }) => errors.push(message),
      });
    const stuck = await start(() => new Promise(() => undefined));
    await rig.until(() => stuck.holder("x")?.isLocal);
    await start(({ signal }) =>
      opened.push(rig.clock.now()) < 3 ? Promise.reject(new Error("no route")) : aborted(signal),
    );
    await rig.until(
      async () =>
        (await (await rig.connect({ endpoints })).count({ prefix: "/quorate/shards/pollers/process/" })) ===
        2,
    );
    const startMs = rig.clock.now();
    await stuck.stop();
    assert.equal(Math.round((rig.clock.now() - startMs) / 1_000), 8);
    await rig.until(() => opened.length === 3);
    assert.deepEqual(
      opened.map((atMs) => Math.floor((atMs - startMs) / 1_000)),
      [18, 18, 19],
    );
    assert.match(errors[0] ?? "", /^the key "x" of shards "pollers" cannot move, because open has not ended/);
    assert.match(errors.at(-1) ?? "", /^open has failed for the key "x" of shards "pollers": no route/);
  },
);

simulatedTest("shards rejects bad arguments, and a list beyond its limit", async (rig) => {
  const client = await rig.connect({ endpoints: (await rig.start()).endpoints });
  const open = () => undefined;
  for (const options of [
    { keys: new Map() },
    { keys: "a" },
    { keys: [1] },
    { keys: [""] },
    { keys: Promise.resolve([]) },
    { idleMs: 0 },
    { meta: 1n },
    { meta: "x".repeat(4096) },
  ])
    assert.throws(() => client.shards("a", open, options as never), { code: "invalid" });
  assert.throws(() => client.shards("a", undefined), { code: "invalid" });
  assert.throws(() => client.shards("a", open, { keys: keysUpTo(4097) }), { code: "too-large" });
  const all = [...keysUpTo(4095), "k".repeat(200)];
  const shards = client.shards("a", open, { keys: all });
  assert.throws(() => shards.holder("k".repeat(201)), { code: "invalid" });
  await rig.until(() => all.every((key) => shards.holder(key)?.isLocal));
});

simulatedTest("a holder that loses its lease during a write reports only the loss", async (rig) => {
  const { start, errors, wait } = await setUpRooms(rig);
  const a = await start("a", { keys: ["x"], ttlSeconds: 2, settleMs: 1_000 });
  await untilLoads(rig, a.rooms, { a: 1 }, ["x"]);
  await a.proxy.stop();
  await wait(2_500);
  assert.equal(errors.length, 1, errors.join("\n"));
  assert.match(errors.join(), /shards "rooms" is lost/);
});

simulatedTest(
  "a close serves most keys while its successor is stalled, and ends after 2 s anyway",
  async (rig) => {
    const { start, events, wait } = await setUpRooms(rig);
    const all = keysUpTo(600);
    const [a, b] = [await start("a", { keys: all }), await start("b", { keys: all })];
    await untilLoads(rig, a.rooms, { a: 300, b: 300 }, all);
    await b.proxy.stop();
    events.length = 0;
    const startMs = rig.clock.now();
    const closed = a.close();
    await wait(150);
    assert.equal(events.filter((event) => event.startsWith("a disposes")).length, 16);
    await closed;
    assert.equal(Math.round((rig.clock.now() - startMs) / 1_000), 2);
    await b.proxy.start();
    await untilLoads(rig, b.rooms, { b: 600 }, all);
  },
);

simulatedTest("a close does not wait between batches that its successor has claimed", async (rig) => {
  const { start } = await setUpRooms(rig);
  const all = keysUpTo(600);
  const [a, b] = [await start("a", { keys: all }), await start("b", { keys: all })];
  await untilLoads(rig, a.rooms, { a: 300, b: 300 }, all);
  const startMs = rig.clock.now();
  await a.close();
  await untilLoads(rig, b.rooms, { b: 600 }, all);
  assert.ok(rig.clock.now() - startMs < 1_000, `${rig.clock.now() - startMs} ms`);
});

simulatedTest("only a process that has called another opens a link to a new one", async (rig) => {
  const { start, caller, wait } = await setUpRooms(rig);
  await start("a");
  const [busy, idle] = [await caller(), await caller()];
  await busy.rooms.call("lobby", "where");
  const opened = [busy, idle].map(({ links }) => {
    const [addresses, open]: [string[], typeof links.open] = [[], links.open.bind(links)];
    links.open = (address, listener) => {
      addresses.push(address);
      return open(address, listener);
    };
    return addresses;
  });
  const b = await start("b");
  await wait(1_000);
  assert.deepEqual(opened, [[b.links.address], []]);
});
