/** Schedules at their limits, in a process with a capped heap. The drills use the full sizes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClientError } from "@quorate/client";
import { runCapped } from "./kit.ts";

const isDrill = process.env["QUORATE_LONG_TESTS"] !== undefined;
const skip = !isDrill && "it takes a minute: npm run test:drills";

/** Stores dates with the largest argument, all at once, and then runs them with jobs that stall until the replica is full. */
function storeAndRun(count: number) {
  return runCapped(
    async ({ quorate, dataDir, given, heapBytes }) => {
      const cluster = await quorate.join({ dataDir, log: { write() {} }, requestTimeoutMs: 120_000 });
      const until = async (condition: () => boolean): Promise<void> => {
        while (!condition()) await new Promise((resolve) => setTimeout(resolve, 50));
      };
      const [date, baseBytes, baseCpu] = [new Date(), heapBytes(), process.cpuUsage()];
      const set = (name: string, length = 1_022): Promise<string> =>
        cluster.schedules.set(name, date, { handler: "mail", argument: "x".repeat(length) }).then(
          () => "stored",
          (error: unknown) => (error as ClientError).code,
        );
      let names = Array.from({ length: given }, (_, index) => `user/${index}`);
      // The budget rejects the calls for which it has no room.
      for (let before = Number.POSITIVE_INFINITY; names.length > 0 && names.length < before;) {
        const codes = await Promise.all(names.map((name) => set(name)));
        before = names.length;
        names = names.filter((_, index) => codes[index] === "busy");
      }
      const tooLarge = await set("large", 1_023);
      const stall = Promise.withResolvers<void>();
      const finished = new Set<string>();
      let [started, running, runningMax] = [0, 0, 0];
      cluster.schedules.handle("mail", async ({ name }) => {
        started++;
        runningMax = Math.max(runningMax, ++running);
        await stall.promise;
        running--;
        finished.add(name);
      });
      await until(() => running >= 1_000);
      await cluster.schedules.get("user/0").status();
      const bytes = heapBytes() - baseBytes;
      stall.resolve();
      await until(() => finished.size === given - names.length);
      const { user, system } = process.cpuUsage(baseCpu);
      return {
        counts: { rejected: names.length, started, runningMax, tooLarge },
        bytes,
        cpuMs: (user + system) / 1_000,
      };
    },
    { given: count },
  );
}

test("of 1,001 due schedules with arguments of 1,024 bytes, 1,000 run at once and all finish", async () => {
  const { counts } = await storeAndRun(1_001);
  assert.deepEqual(counts, { rejected: 0, started: 1_001, runningMax: 1_000, tooLarge: "too-large" });
});

test("of 20,001 concurrent stored schedules, 20,000 are stored and run, at a linear cost", {
  skip,
}, async (context) => {
  const [usual, full] = [await storeAndRun(2_000), await storeAndRun(20_001)];
  context.diagnostic(JSON.stringify({ usual, full }));
  assert.deepEqual(full.counts, { rejected: 1, started: 20_000, runningMax: 1_000, tooLarge: "too-large" });
  assert.ok(full.bytes <= 10 * usual.bytes);
  assert.ok(full.cpuMs <= 12 * usual.cpuMs);
});

test("a cron expression of its own adds little to a schedule's memory", async () => {
  const bytes = await runCapped(async ({ quorate, dataDir, heapBytes }) => {
    const cluster = await quorate.join({ dataDir, log: { write() {} } });
    const before = heapBytes();
    for (let index = 0; index < 600; index++)
      cluster.schedule(`job-${index}`, `${index % 60} ${Math.floor(index / 60)} 1 1 *`, () => undefined);
    return (heapBytes() - before) / 600;
  });
  assert.ok(bytes < 20_000, `${bytes} bytes each`);
});

test("declarations get busy before the heap is full, and the accepted ones work", {
  skip,
}, async (context) => {
  const { count, code, bytes } = await runCapped(async ({ quorate, dataDir, heapBytes }) => {
    const cluster = await quorate.join({ dataDir, log: { write() {} }, requestTimeoutMs: 120_000 });
    const ran = Promise.withResolvers<void>();
    let [count, code] = [0, ""];
    try {
      for (; ; count++) {
        const cron = `${count % 60} ${Math.floor(count / 60) % 24} ${1 + (Math.floor(count / 1_440) % 28)} 1 * 2099`;
        cluster.schedule(`job-${count}`, `0 ${cron}`, () => ran.resolve(), { onError() {} });
      }
    } catch (error) {
      ({ code } = error as ClientError);
    }
    // Each has a record and a candidate.
    while ((await cluster.count({ prefix: "/quorate/schedule/" })) < 2 * count)
      await new Promise((resolve) => setTimeout(resolve, 500));
    await cluster.schedules.get(`job-${count - 1}`).runNow();
    await ran.promise;
    return { count, code, bytes: heapBytes() };
  });
  context.diagnostic(JSON.stringify({ count, bytes }));
  assert.equal(code, "busy");
  assert.ok(count > 10_000);
});
