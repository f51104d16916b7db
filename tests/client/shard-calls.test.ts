/** The calls and streams of `cluster.shards`, between processes in virtual time. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { Client, type ClientError, type ShardHold, type Shards } from "@quorate/client";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { inDevelopment } from "@quorate/testkit/fixtures/node-env";
import { shardOf } from "../../packages/coordination/src/shards/shard-layout.ts";
import { keysUpTo, setUpRooms } from "./shard-processes.ts";

const failureOf = (call: Promise<unknown>): Promise<ClientError> =>
  call.then(
    () => assert.fail("it has succeeded"),
    (error: unknown) => error as ClientError,
  );
const outcomeOf = async (call: Promise<unknown>): Promise<string> => {
  const { code, outcome } = await failureOf(call);
  return `${code} ${outcome}`;
};

simulatedTest("a call has the same values and errors in its holder and from another process", async (rig) => {
  const { start, caller, events } = await setUpRooms(rig);
  for (const { rooms } of [await start("a"), await caller()]) {
    const value = { at: new Date(5), big: new Uint8Array(1_000_000), seats: new Map([[1n, "a"]]) };
    const echoes = await Promise.all([1, 2, 3, 4].map(() => rooms.call("lobby", "echo", value)));
    assert.deepEqual(echoes, [value, value, value, value]);
    assert.notEqual(echoes[0], value);
    const { code, outcome, message, cause } = await failureOf(rooms.call("lobby", "fail"));
    assert.deepEqual(
      [code, outcome, message],
      ["call-failed", "unknown", 'the key "lobby" of shards "rooms": the method fail failed: too loud'],
    );
    assert.deepEqual([(cause as Error).name, { ...(cause as object) }], ["RangeError", { decibels: 120 }]);
    assert.match((cause as Error).stack ?? "", /shard-processes\.ts/);
    assert.equal(await outcomeOf(rooms.call("broken", "where")), "call-failed refused");
    for (const name of ["missing", "constructor", "__proto__", "toString"])
      assert.equal(await outcomeOf(rooms.call("lobby", name as "where")), "unimplemented refused");
    assert.equal(await outcomeOf(rooms.call("lobby", "echo", () => 0)), "invalid refused");
    assert.equal(await outcomeOf(rooms.call("lobby", "echo", "x".repeat(2 ** 20))), "too-large refused");
    assert.equal(await outcomeOf(rooms.call("lobby", "count" as "where")), "invalid unknown");
    assert.equal(await outcomeOf(rooms.stream("lobby", "where" as "count").next()), "invalid unknown");
    // The compiler checks these lines.
    (await rooms.call("lobby", "say", "hello")) satisfies number;
    false satisfies "count" extends Parameters<typeof rooms.call>[1] ? true : false;
    false satisfies "where" extends Parameters<typeof rooms.stream>[1] ? true : false;
    false satisfies [string, "say", number] extends Parameters<typeof rooms.call<"say">> ? true : false;
  }
  assert.deepEqual(events, ["a opens lobby"]);
});

simulatedTest("many local callers without I/O let the event loop turn as often as one does", async (rig) => {
  const { start } = await setUpRooms(rig);
  const { rooms } = await start("a");
  const keys = keysUpTo(64);
  await Promise.all(keys.map((key) => rooms.call(key, "where")));
  let calls = 0;
  const callsBeforeTurn = new Promise<number>((resolve) => rig.clock.defer(() => resolve(calls)));
  const callOften = async (key: string): Promise<void> => {
    for (let left = 30; left > 0; left--, calls++) await rooms.call(key, "where");
  };
  await Promise.all(keys.map(callOften));
  assert.ok((await callsBeforeTurn) < 400, `${await callsBeforeTurn} calls ran in one iteration`);
});

simulatedTest(
  "through a rolling deploy, every call runs once and in order, and a stream has no gap",
  async (rig) => {
    const { start, caller, logs, errors, wait } = await setUpRooms(rig);
    const old = [await start("a"), await start("b")];
    const { rooms } = await caller();
    const keys = keysUpTo(8);
    const heard = keys.map((key) => {
      const texts: string[] = [];
      const read = async () => {
        for await (const text of rooms.stream(key, "from", () => texts.length)) texts.push(text);
      };
      read().catch(() => texts.push("ended"));
      return texts;
    });
    let [isOver, count] = [false, 0];
    const calls: Promise<number>[] = [];
    const load = (async () => {
      for (; !isOver; await wait(5))
        for (const _ of [1, 2, 3])
          calls.push(...keys.map((key) => rooms.call(key, "say", String(count))), ...(count++, []));
    })();
    for (const [at, process] of old.entries()) {
      await start(`n${at}`);
      await wait(200);
      await process.close();
    }
    await wait(200);
    isOver = true;
    await load;
    await Promise.all(calls);
    const texts = Array.from({ length: count }, (_, at) => String(at));
    await rig.until(() => heard.every(({ length }) => length >= count));
    for (const [at, key] of keys.entries()) assert.deepEqual([logs.get(key), heard[at]], [texts, texts]);
    assert.deepEqual(errors, []);
  },
);

simulatedTest(
  "after a kill, a call in flight is unknown and is not repeated, and later ones wait for the next holder",
  async (rig) => {
    const { start, caller, events } = await setUpRooms(rig);
    const [a, { rooms }] = [await start("a"), await caller()];
    await rooms.call("x", "say", "hello");
    await start("b", { settleMs: 60_000 });
    const key = await rig.until(() => keysUpTo(9).find((one) => rooms.holder(one)?.replica === "a"));
    await rooms.call(key, "say", "first");
    const [plain, resumed] = [rooms.stream(key, "from", 0), rooms.stream(key, "from", () => 1)];
    await plain.next();
    const [next, cut] = [resumed.next(), outcomeOf(plain.next())];
    const running = outcomeOf(rooms.call(key, "untilAborted"));
    await rig.until(() => events.includes(`${key} waits`));
    a.links.destroy();
    assert.deepEqual([await running, await cut], ["unavailable unknown", "lost unknown"]);
    a.kill();
    assert.equal(await outcomeOf(rooms.call(key, "say", "late", { timeoutMs: 1_000 })), "timeout refused");
    assert.equal(await rooms.call(key, "say", "second"), 2);
    assert.equal((await next).value, "second");
    assert.equal(events.filter((event) => event === `${key} waits`).length, 1);
  },
);

simulatedTest(
  "a holder that has lost its hold returns no result, and a silent link ends within the TTL",
  async (rig) => {
    const { start, caller, wait } = await setUpRooms(rig);
    const [a, { rooms, links }] = [await start("a"), await caller()];
    await rooms.call("x", "where");
    for (const socket of links.connections) socket.pause();
    const startMs = rig.clock.now();
    assert.equal(await outcomeOf(rooms.call("x", "where")), "unavailable unknown");
    assert.ok(rig.clock.now() - startMs <= 10_000);
    await rooms.call("x", "linger", 14_000);
    await a.proxy.stop();
    const [running, waiting] = [
      outcomeOf(rooms.call("x", "linger", 12_000)),
      rooms.call("x", "where", undefined, { timeoutMs: 30_000 }),
    ];
    await wait(100);
    await start("b");
    assert.deepEqual([await running, await waiting], ["lost unknown", "b"]);
  },
);

simulatedTest(
  "a drain serves a running method's call into its own shard, and aborts a method after five seconds",
  async (rig) => {
    const { start, caller, events, wait } = await setUpRooms(rig);
    const [a, { rooms }] = [await start("a"), await caller()];
    const sibling =
      keysUpTo(20_000).find((key) => shardOf("hash", key) === shardOf("hash", "x")) ?? assert.fail();
    await rooms.call("x", "where");
    const [nested, stuck] = [
      rooms.call("x", "relay", { afterMs: 900, key: sibling }),
      rooms.call("y", "untilAborted"),
    ];
    await rig.until(() => events.includes("y waits"));
    await start("b");
    const startMs = rig.clock.now();
    const closed = a.close();
    assert.equal(await nested, "a");
    await wait(100);
    assert.equal(await rooms.call("x", "where"), "b");
    assert.ok(rig.clock.now() - startMs < 2_000);
    await Promise.all([stuck, closed]);
    assert.equal(Math.round((rig.clock.now() - startMs) / 1_000), 5);
    assert.ok(events.includes("y is aborted: closed"));
    assert.ok(events.indexOf("a disposes of x") < events.indexOf("b opens x"));
  },
);

for (const [title, otherKeyMs, expected] of [
  ["leaves the calls of other objects to the successor", 0, "abbbbb"],
  ["gives a call that it has admitted five seconds of its own", 4_500, "aaabbb"],
] as const)
  simulatedTest(`a drain ${title}`, async (rig) => {
    const { start, caller, errors, wait } = await setUpRooms(rig);
    const [a, { rooms, client }] = [await start("a"), await caller()];
    const sibling =
      keysUpTo(20_000).find((key) => shardOf("hash", key) === shardOf("hash", "x")) ?? assert.fail();
    const users = client.shards("users", () => ({ save: () => rooms.call("x", "work", 1_800) }));
    await Promise.all([users.call("k0", "save"), start("b", { settleMs: 600_000 })]);
    const other = rooms.call(sibling, "work", otherKeyMs);
    const calls = Promise.all(keysUpTo(6).map((user) => users.call(user, "save")));
    await wait(50);
    await a.close();
    assert.deepEqual([(await calls).join(""), await other, errors], [expected, "a", []]);
  });

simulatedTest(
  "a canceled call aborts its method, one that waits is refused, and the 1,001st is rejected at once",
  async (rig) => {
    const { start, caller, events, logs } = await setUpRooms(rig);
    const [a, remote] = [await start("a"), await caller()];
    const controller = new AbortController();
    const { signal } = controller;
    const running = outcomeOf(remote.rooms.call("x", "untilAborted", undefined, { signal }));
    await rig.until(() => events.includes("x waits"));
    const waiting = keysUpTo(1_000).map((text) => outcomeOf(a.rooms.call("x", "say", text, { signal })));
    assert.equal(await outcomeOf(a.rooms.call("x", "where")), "busy refused");
    assert.equal(await outcomeOf(remote.rooms.call("x", "where")), "busy refused");
    controller.abort();
    assert.deepEqual(
      [await running, new Set(await Promise.all(waiting))],
      ["canceled unknown", new Set(["canceled refused"])],
    );
    assert.equal(await remote.rooms.call("x", "where"), "a");
    assert.deepEqual([events.at(-1), logs.get("x")], ["x is aborted: canceled", []]);
  },
);

simulatedTest(
  "a generator stays 64 KiB ahead of its reader, keeps its object open, and ends with the reading",
  async (rig) => {
    const { start, caller, events, counted, wait } = await setUpRooms(rig);
    await start("a", { idleMs: 5_000 });
    const { rooms } = await caller();
    let expected = 0;
    for await (const item of rooms.stream("x", "count")) {
      assert.equal(item, expected++);
      if (item === 0) await wait(40_000);
      assert.ok(counted.items - item <= 256);
      if (item === 5_000) break;
    }
    await wait(4_000);
    assert.deepEqual(events, ["a opens x", "x stops counting"]);
    await wait(2_000);
    await rooms.call("x", "where");
    assert.deepEqual(events.slice(2), ["a disposes of x", "a opens x"]);
  },
);

simulatedTest(
  "a method gets no caller's context, may close its client, and a later declaration replaces its open",
  async (rig) => {
    const { caller } = await setUpRooms(rig);
    const { client } = await caller();
    const request = new AsyncLocalStorage<string>();
    class Probe {
      private readonly release: number;
      constructor(release: number) {
        this.release = release;
      }
      look = () => [this.release, request.getStore()];
      async leave(): Promise<string> {
        await client.close();
        return "left";
      }
    }
    const first = client.shards("probes", () => new Probe(1));
    assert.deepEqual(await request.run("ada", () => first.call("x", "look")), [1, undefined]);
    const second = inDevelopment(() => client.shards("probes", () => new Probe(2)));
    await rig.until(async () => (await first.call("x", "look"))[0] === 2);
    assert.equal(await second.call("x", "leave"), "left");
    const typed = () =>
      client.shards("typed", async () => ({
        async *from(next: number, { signal }) {
          if (!signal.aborted) yield next;
        },
      }));
    assert.throws(typed, { code: "closed" });
  },
);

simulatedTest("a drain ends although every call of a busy key calls into its own shard", async (rig) => {
  const { start, caller, errors } = await setUpRooms(rig);
  const [a, { rooms }] = [await start("a"), await caller()];
  const key = keysUpTo(20_000).find((one) => shardOf("hash", one) === shardOf("hash", "x")) ?? assert.fail();
  await rooms.call("x", "where");
  await start("b");
  const calls = keysUpTo(30).map(() => rooms.call("x", "relay", { afterMs: 100, key }));
  await calls[0];
  const [places] = await Promise.all([Promise.all(calls), a.close()]);
  assert.deepEqual([new Set(places), errors], [new Set(["a", "b"]), []]);
});

simulatedTest("a method that returns after a pause longer than the TTL has no result", async (rig) => {
  const { start, wait } = await setUpRooms(rig);
  const { rooms } = await start("a", { keys: ["x"] });
  await rooms.call("x", "where");
  const running = outcomeOf(rooms.call("x", "linger", 100));
  await wait(10);
  rig.stall(12_000);
  assert.equal(await running, "lost unknown");
});

simulatedTest("a call whose refusal arrives after the move stays ahead of a later call", async (rig) => {
  const { start, caller, logs, wait } = await setUpRooms(rig);
  const [a, { rooms, links }] = [await start("a", { keys: ["x"] }), await caller()];
  await rooms.call("x", "where");
  await start("b", { keys: ["x"] });
  await wait(200);
  const running = a.rooms.call("x", "linger", 800);
  await wait(10);
  const sockets = [...links.connections].map((socket) => socket.pause());
  const first = rooms.call("x", "say", "first");
  await Promise.all([running, a.rooms.stop()]);
  await rig.until(() => rooms.holder("x")?.replica === "b");
  const second = rooms.call("x", "say", "second");
  for (const socket of sockets) socket.resume();
  await Promise.all([first, second]);
  assert.deepEqual(logs.get("x"), ["first", "second"]);
});

simulatedTest("a closed client keeps no link that arrives later", async (rig) => {
  const { start, caller, wait } = await setUpRooms(rig);
  const [a, { rooms }] = [await start("a", { keys: ["x"] }), await caller()];
  await rig.until(() => rooms.holder("x"));
  a.client.destroy();
  assert.equal(await outcomeOf(rooms.call("x", "where", undefined, { timeoutMs: 500 })), "timeout refused");
  await wait(1_000);
  assert.equal(a.links.connections.size, 0);
});

simulatedTest("more streams than calls may wait resume together, and calls pass meanwhile", async (rig) => {
  const { start, caller } = await setUpRooms(rig);
  const [a, { rooms }] = [await start("a"), await caller()];
  await rooms.call("x", "say", "first");
  const streams = keysUpTo(1_100).map(() => {
    let seen = 0;
    const stream = rooms.stream("x", "from", () => seen);
    return () => stream.next().finally(() => seen++);
  });
  for (let at = 0; at < streams.length; at += 100)
    await Promise.all(streams.slice(at, at + 100).map((next) => next()));
  const seconds = Promise.all(streams.map((next) => next()));
  await start("b");
  await Promise.all([a.close(), rooms.call("x", "linger", 100).then(() => rooms.call("x", "say", "second"))]);
  assert.deepEqual(new Set((await seconds).map(({ value }) => value)), new Set(["second"]));
});

simulatedTest("a disposal can call a key of its own shard, which then moves in time", async (rig) => {
  const { caller } = await setUpRooms(rig);
  const sibling =
    keysUpTo(20_000).find((key) => shardOf("hash", key) === shardOf("hash", "lobby")) ?? assert.fail();
  const left: string[] = [];
  const start = async () => {
    const { client, close } = await caller();
    const shards: Shards<{ note(key?: string): void }> = client.shards("lobbies", ({ key }) => ({
      note: (other?: string) => void (other && left.push(other)),
      [Symbol.asyncDispose]: async () => (key === "lobby" ? undefined : shards.call("lobby", "note", key)),
    }));
    return { shards, close };
  };
  const a = await start();
  for (const key of ["lobby", sibling, "other"]) await a.shards.call(key, "note");
  await start();
  const startMs = rig.clock.now();
  await a.close();
  assert.deepEqual(left.toSorted(), [sibling, "other"]);
  assert.ok(rig.clock.now() - startMs < 2_000);
});

simulatedTest("a drain leaves slow calls that wait to the next holder, so none is aborted", async (rig) => {
  const { start, caller, events, errors, wait } = await setUpRooms(rig);
  const [a, { rooms }] = [await start("a"), await caller()];
  const sibling =
    keysUpTo(20_000).find((key) => shardOf("hash", key) === shardOf("hash", "x")) ?? assert.fail();
  await rooms.call("x", "where");
  const slow = rooms.call("x", "linger", 2_500);
  await start("b");
  const [startMs, closed] = [rig.clock.now(), a.close()];
  await wait(400);
  const backlog = keysUpTo(4).map(() => rooms.call(sibling, "linger", 1_800));
  await closed;
  assert.ok(rig.clock.now() - startMs < 3_000);
  await Promise.all([slow, ...backlog]);
  assert.deepEqual(
    [events.filter((event) => event.endsWith(`opens ${sibling}`)), errors],
    [[`b opens ${sibling}`], []],
  );
});

simulatedTest(
  "beyond their share of the memory, the objects that have been idle longest are closed",
  async (rig) => {
    const { caller } = await setUpRooms(rig);
    const { client } = await caller();
    // A budget with room for ten objects.
    Object.defineProperty(Client.coordinatorOf(client).dataBudget, "limitBytes", { value: 4 * 10 * 4_500 });
    const open = new Set<string>();
    const gate = Promise.withResolvers<void>();
    const shards = client.shards("many", ({ key }) => {
      open.add(key);
      return { touch: () => key, wait: () => gate.promise, [Symbol.dispose]: () => void open.delete(key) };
    });
    for (const key of keysUpTo(50)) for (const each of [key, "hot"]) await shards.call(each, "touch");
    await rig.nextTurn();
    assert.deepEqual([...open], ["hot", ...keysUpTo(50).slice(41)]);
    const waiting = [...open].map((key) => shards.call(key, "wait"));
    assert.equal(await outcomeOf(shards.call("new", "touch")), "busy refused");
    gate.resolve();
    await Promise.all(waiting);
    assert.equal(await shards.call("new", "touch"), "new");
  },
);

simulatedTest("a close that a method awaits resolves when the other objects are disposed of", async (rig) => {
  const { caller, wait } = await setUpRooms(rig);
  const { client } = await caller();
  const disposed: string[] = [];
  const shards = client.shards("probes", ({ key }) => ({
    touch: () => key,
    async leave() {
      await client.close();
      return disposed;
    },
    async [Symbol.asyncDispose]() {
      await wait(300);
      disposed.push(key);
    },
  }));
  await shards.call("idle", "touch");
  assert.deepEqual(await shards.call("closer", "leave"), ["idle"]);
});

simulatedTest(
  "unread items count against the memory budget, and end a slow reader's stream when that is full",
  async (rig) => {
    const { start, caller, wait } = await setUpRooms(rig);
    await start("a");
    const { rooms, client } = await caller();
    const { dataBudget } = Client.coordinatorOf(client);
    dataBudget.add(dataBudget.roomBytes - 100_000);
    const streams = [rooms.stream("x", "count"), rooms.stream("x", "count")];
    for (const stream of streams) await stream.next().then(() => wait(100));
    assert.ok(dataBudget.roomBytes < 1_000);
    assert.equal(await outcomeOf(Array.fromAsync(streams[1] ?? [])), "busy unknown");
    await streams[0]?.return();
    assert.equal(dataBudget.roomBytes, 100_000);
  },
);

simulatedTest("unread items leave most of the memory budget to maps and machines", async (rig) => {
  const { start, caller, wait } = await setUpRooms(rig);
  await start("a");
  const { rooms, client } = await caller();
  const { dataBudget } = Client.coordinatorOf(client);
  Object.assign(dataBudget["pool"], { limitBytes: 2 ** 20 });
  const streams = keysUpTo(20).map(() => rooms.stream("x", "count"));
  for (const stream of streams) await stream.next().then(() => wait(100));
  await (await client.map("settings")).set("text", "x".repeat(100_000));
  assert.equal(await outcomeOf(Array.fromAsync(streams[19] ?? [])), "busy unknown");
});

simulatedTest(
  "a key that was just added to the map can be called from a process without the list",
  async (rig) => {
    const { caller } = await setUpRooms(rig);
    const [holder, { client }] = [await caller(), await caller()];
    holder.client.shards("tenants", ({ key }) => ({ name: () => key }), {
      keys: await holder.client.map("tenants"),
    });
    const [tenants, shards] = [await client.map("tenants"), client.shards("tenants")];
    for (const key of keysUpTo(20)) {
      await tenants.set(key, 1);
      assert.equal(await shards.call(key, "name"), key);
    }
  },
);

for (const [stopTimeoutMs, expected] of [
  [Number.POSITIVE_INFINITY, ["work ends", "closed"]],
  [2000, ["closed", "work ends"]],
] as const)
  simulatedTest(
    `a close waits for the work of a lost shard, with stopTimeoutMs ${stopTimeoutMs}`,
    async (rig) => {
      const { caller, wait } = await setUpRooms(rig);
      const [{ client }, operator] = [await caller(), await caller()];
      const events: string[] = [];
      const [begun, ended] = [Promise.withResolvers<Uint8Array | string>(), Promise.withResolvers<void>()];
      const work = async ({ held }: ShardHold): Promise<void> => {
        begun.resolve(held.key);
        await wait(20_000);
        events.push("work ends");
        ended.resolve();
      };
      client.shards("feeds", work, {
        keys: ["news"],
        ttlSeconds: 2,
        stopTimeoutMs,
        onError: () => undefined,
      });
      const key = await begun.promise;
      const closed = client.close().then(() => events.push("closed"));
      await operator.client.delete(key);
      await Promise.all([closed, ended.promise]);
      assert.deepEqual(events, expected);
    },
  );

for (const methodMs of [0, 1500])
  simulatedTest(
    `stopTimeoutMs limits a close during an idle object's disposal, after a method of ${methodMs} ms in its shard`,
    async (rig) => {
      const { caller, wait } = await setUpRooms(rig);
      const { client } = await caller();
      const [idleKey, busyKey] = ["root", "leaf311"];
      assert.equal(shardOf("hash", idleKey), shardOf("hash", busyKey));
      const [disposing, disposed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const [working, closeBegun] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const disposals: string[] = [];
      const open = ({ key, signal }: ShardHold) => ({
        touch: () => undefined,
        async work() {
          working.resolve();
          await closeBegun.promise;
          await wait(methodMs);
          return signal.aborted;
        },
        async [Symbol.asyncDispose]() {
          if (key === idleKey) disposing.resolve();
          await (key === idleKey ? disposed.promise : wait(100));
          disposals.push(key);
        },
      });
      const shards = client.shards("rooms", open, {
        idleMs: 200,
        stopTimeoutMs: 500,
        onError: () => undefined,
      });
      await shards.call(idleKey, "touch");
      await disposing.promise;
      const wasAborted = shards.call(busyKey, "work");
      await working.promise;
      const startMs = rig.clock.now();
      const closed = client.close();
      closeBegun.resolve();
      await closed;
      const delayMs = rig.clock.now() - startMs - methodMs;
      disposed.resolve();
      assert.ok(delayMs >= 500 && delayMs < 1000, `the close has taken ${delayMs} ms beyond the method`);
      assert.equal(await wasAborted, false);
      assert.equal(disposals[0], busyKey);
    },
  );
