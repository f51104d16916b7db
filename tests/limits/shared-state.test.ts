/** Maps, rate limits, counters and machines at their limits, and one beyond. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClientError } from "@quorate/quorate";
import { runCapped } from "./kit.ts";

const skip = process.env["QUORATE_LONG_TESTS"] === undefined && "it is a drill: npm run test:drills";

test("map and machine: keys, IDs and inputs are accepted at their limits, and rejected beyond", async () => {
  const codes = await runCapped(async ({ quorate, dataDir }) => {
    const cluster = await quorate.join({ dataDir });
    const commands = { note: (_state: object, _text: string) => undefined };
    const [map, machine] = [
      await cluster.map("users"),
      await cluster.machine("notes", quorate.defineMachine({ initial: {}, commands })),
    ];
    const calls = [
      ...[1024, 1025].map((length) => map.set("k".repeat(length), 1)),
      ...[200, 201].map((length) => machine.propose("note", "", { id: "i".repeat(length) })),
      ...[2 ** 20 - 16, 2 ** 20 + 1].map((length) => machine.propose("note", "x".repeat(length))),
    ];
    return Promise.all(
      calls.map((call) =>
        call.then(
          () => "ok",
          (error: unknown) => (error as ClientError).code,
        ),
      ),
    );
  });
  assert.deepEqual(codes, ["ok", "invalid", "ok", "invalid", "ok", "too-large"]);
});

test("map: values that would exhaust the heap are rejected, and the others are kept", { skip }, async () => {
  const result = await runCapped(async ({ quorate, dataDir }) => {
    const map = await (await quorate.join({ dataDir })).map("trees");
    // 60 kB of JSON, and over 1 MB of heap.
    const value = Array.from({ length: 20_000 }, () => ({}));
    for (let written = 0; ; written++) {
      const code = await map.set(`k${written}`, value).then(
        () => null,
        (error: unknown) => (error as ClientError).code,
      );
      if (code === null) continue;
      const { size } = map;
      for (const key of ["k0", "k1"]) await map.delete(key);
      await map.set("again", value);
      return { code, lost: written - size, isLarge: size > 100 };
    }
  });
  assert.deepEqual(result, { code: "too-large", lost: 0, isLarge: true });
});

test("map: it takes 100,000 entries in linear time and memory, and counts writes in flight", {
  skip,
}, async (t) => {
  const { costs, ...result } = await runCapped(async ({ quorate, dataDir, heapBytes }) => {
    const map = await (await quorate.join({ dataDir })).map("users");
    const costs: { bytes: number; cpuUs: number }[] = [];
    const [startBytes, start] = [heapBytes(), process.cpuUsage()];
    let next = 0;
    for (const size of [9900, 99_000]) {
      const fill = async (): Promise<void> => {
        while (next < size) await map.set(`old${next++}`, 1);
      };
      await Promise.all(Array.from({ length: 500 }, fill));
      costs.push({ cpuUs: process.cpuUsage(start).user / size, bytes: (heapBytes() - startBytes) / size });
    }
    const sets = Array.from({ length: 1001 }, (_, at) => map.set(`new${at}`, 1));
    const codes = await Promise.all(
      sets.map((set) =>
        set.then(
          () => [],
          (error: unknown) => [(error as ClientError).code],
        ),
      ),
    );
    await map.set("old0", 2);
    return { costs, codes: codes.flat(), size: map.size };
  });
  t.diagnostic(JSON.stringify(costs));
  assert.deepEqual(result, { codes: ["too-large"], size: 100_000 });
  const [usual = assert.fail(), tenfold = assert.fail()] = costs;
  assert.ok(tenfold.bytes < 1.5 * usual.bytes && tenfold.cpuUs < 2 * usual.cpuUs);
});

test("counter: pending adds get busy at the budget, or at 1,000,000 with a large heap", {
  skip,
}, async (t) => {
  for (const heapMiB of [512, 2048]) {
    const { code, accepted, value, bytes } = await runCapped(
      async ({ quorate, dataDir, heapBytes }) => {
        const counter = (await quorate.join({ dataDir, requestTimeoutMs: 100_000 })).counter("visits");
        const startBytes = heapBytes();
        let [code, accepted] = ["", 0];
        Error.stackTraceLimit = 0;
        const count = (): void => void accepted++;
        const note = (error: ClientError): void => void (code = error.code);
        // Each rejection is kept until this task ends, so a small heap gets fewer calls.
        const calls = process.execArgv.includes("--max-old-space-size=512") ? 550_000 : 1_000_001;
        const adds = Array.from({ length: calls }, () => counter.add().then(count, note));
        const bytes = heapBytes() - startBytes;
        for (const add of adds) await add;
        return { code, accepted, bytes, value: await counter.get() };
      },
      { heapMiB },
    );
    t.diagnostic(JSON.stringify({ accepted, bytes }));
    assert.deepEqual([code, value], ["busy", accepted]);
    assert.ok(heapMiB === 512 ? accepted > 300_000 : accepted === 1_000_000);
  }
});

test("rate limit: it takes 100,000 pending calls and 100,000 keys, and the next gets busy", {
  skip,
}, async (t) => {
  const { bytes, ...result } = await runCapped(async ({ quorate, dataDir, heapBytes }) => {
    const cluster = await quorate.join({ dataDir });
    const limit = cluster.rateLimit("api", { limit: 1, windowMs: 366 * 86_400_000, timeoutMs: 160_000 });
    const startBytes = heapBytes();
    const calls = Array.from({ length: 100_000 }, (_, at) => limit.consume(`user${at}`));
    const pending = limit.consume("user0").catch((error: unknown) => (error as ClientError).message);
    const bytes = [heapBytes() - startBytes];
    const allowed = (await Promise.all(calls.splice(0))).filter(({ isAllowed }) => isAllowed).length;
    bytes.push(heapBytes() - startBytes);
    const key = await limit.consume("another").catch((error: unknown) => (error as ClientError).message);
    return { bytes, allowed, pending: await pending, key, again: (await limit.consume("user7")).isAllowed };
  });
  t.diagnostic(JSON.stringify(bytes));
  assert.deepEqual(result, {
    allowed: 100_000,
    pending: 'rate limit "api" is busy: 100000 requests are waiting for the store',
    key: 'rate limit "api" is busy: it has seen 100000 keys in this window; raise keysMax, or shorten the window',
    again: false,
  });
});

/** Proposes commands, `width` at a time, until one fails. Each adds `records` small objects to the state. */
function fillMachine(
  given: { width: number; records: number; inputBytes: number; hasIds: boolean },
  heapMiB = 512,
) {
  return runCapped(
    async ({ quorate, dataDir, given, heapBytes }) => {
      const definition = quorate.defineMachine({
        initial: { count: 0, lists: [] as object[] },
        commands: {
          add(state, { records }: { records: number; text: string }) {
            const recordOf = (_: unknown, at: number) => ({
              id: state.count + at,
              name: `user ${at}`,
              age: 30,
            });
            if (records > 0) state.lists.push(Array.from({ length: records }, recordOf));
            state.count++;
          },
        },
      });
      const cluster = await quorate.join({ dataDir, requestTimeoutMs: 160_000 });
      const machine = await cluster.machine("records", definition);
      let [code, accepted, sent, bytes] = ["", 0, 0, 0];
      const propose = async (): Promise<void> => {
        const input = { records: given.records, text: Buffer.alloc(given.inputBytes, "x").toString() };
        await machine.propose("add", input, given.hasIds ? { id: `${sent++}`.padStart(36, "0") } : {});
        accepted++;
      };
      while (code === "") {
        const calls: Promise<unknown>[] = [];
        for (let at = 0; at < given.width && code === ""; at++) {
          calls.push(propose().catch((error: unknown) => (code = (error as ClientError).code)));
          // Lets a rejection arrive, but no response.
          await Promise.resolve();
        }
        if (code !== "") bytes = heapBytes();
        await Promise.all(calls);
      }
      const count = await machine.read((state) => state.count);
      return { code, accepted, lost: accepted - count, bytes: bytes || heapBytes() };
    },
    { given, heapMiB },
  );
}

test("machine: a state that fills the budget gets too-large", { skip }, async (t) => {
  const result = await fillMachine({ width: 1, records: 10_000, inputBytes: 0, hasIds: false });
  t.diagnostic(JSON.stringify(result));
  assert.deepEqual([result.code, result.lost, result.accepted > 100], ["too-large", 0, true]);
});

test("machine: IDs that fill the budget get busy", { skip }, async (t) => {
  const result = await fillMachine({ width: 1000, records: 0, inputBytes: 0, hasIds: true });
  t.diagnostic(JSON.stringify(result));
  assert.deepEqual([result.code, result.lost, result.accepted > 400_000], ["busy", 0, true]);
});

test("machine: pending commands get busy, by their number and by their size", { skip }, async (t) => {
  for (const [inputBytes, acceptedMin] of [
    [0, 50_000],
    [1_000_000, 100],
  ] as const) {
    const result = await fillMachine({ width: 100_001, records: 0, inputBytes, hasIds: false });
    t.diagnostic(JSON.stringify(result));
    assert.deepEqual([result.code, result.lost, result.accepted > acceptedMin], ["busy", 0, true]);
  }
});

test("owner's lock: a brief one does not keep its process alive", async () => {
  const timers = await runCapped(async ({ quorate, dataDir }) => {
    const cluster = await quorate.join({ dataDir });
    const count = (): number => process.getActiveResourcesInfo().filter((kind) => kind === "Timeout").length;
    const acquire = (at: number) => cluster.mutex(`cart${at}`).acquire({ owner: "ann", holdMs: 10_000 });
    await Promise.all(Array.from({ length: 20 }, (_, at) => acquire(at)));
    // Other timers end with the requests that follow a lock.
    for (let reads = 0; reads < 50 && count() >= 20; reads++) await cluster.put("key", "value");
    return count();
  });
  assert.ok(timers < 20, `${timers} timers`);
});

test("machine: a large heap takes 100,000 pending commands, or 256 MiB, and 64 MiB of IDs", {
  skip,
}, async () => {
  const cases = [
    [{ width: 100_001, inputBytes: 0, hasIds: false }, 100_000, 100_000],
    [{ width: 300, inputBytes: 1_000_000, hasIds: false }, 269, 269],
    // A row of the ledger has 54 bytes.
    [{ width: 1000, inputBytes: 0, hasIds: true }, 1_200_000, 1_300_000],
  ] as const;
  for (const [given, least, most] of cases) {
    const { code, lost, accepted } = await fillMachine({ ...given, records: 0 }, 2048);
    assert.deepEqual([code, lost], ["busy", 0]);
    assert.ok(accepted >= least && accepted <= most, `${accepted} commands`);
  }
});
