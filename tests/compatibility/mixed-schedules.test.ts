/** One schedule on clients of 0.6.0 and of this checkout, as during a rolling deploy. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import * as current from "@quorate/client";
import { systemClock } from "@quorate/foundation/system-clock";
import { until } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { previousRelease } from "../support/previous-release.ts";

const skip = process.env["QUORATE_LONG_TESTS"] !== "1" && "a drill: set QUORATE_LONG_TESTS=1";

test("replicas of 0.6.0 and new ones run no slot twice, and obey a pause", {
  skip,
  timeout: 300_000,
}, async (context) => {
  const previous = (await import(
    join(previousRelease(context), "packages/client/src/index.ts")
  )) as typeof current;
  await using cluster = await startTestbed("quorate", { members: 1 });
  const runs: { readonly replica: string; readonly slotMs: number }[] = [];
  const codes = new Set<unknown>();
  await using stack = new AsyncDisposableStack();
  async function start({ connect }: typeof current, replica: string): Promise<current.Schedule> {
    const client = stack.use(await connect({ endpoints: cluster.endpoints, coordination: { replica } }));
    return client.schedule(
      "mixed",
      "* * * * * *",
      ({ slot }) => runs.push({ replica, slotMs: slot.getTime() }),
      {
        delivery: "at-least-once",
        onError: (error) => codes.add((error as current.ClientError).code),
      },
    );
  }
  const untilRuns = (more: number, count = runs.length) => until(() => runs.length >= count + more);

  const old = await start(previous, "old");
  await untilRuns(1);
  const [first, second] = [await start(current, "new-1"), await start(current, "new-2")];
  await untilRuns(4);
  await first.pause();
  const pausedFromMs = (await first.status()).next?.getTime() ?? assert.fail();
  await until(() => Date.now() > pausedFromMs + 2_000);
  const requestedMs = (await second.runNow()).getTime();
  await until(async () => (await old.status()).runs.some(({ slot }) => slot.getTime() === requestedMs));
  await first.stop();
  await until(() => runs.some(({ slotMs }) => slotMs === requestedMs));
  assert.equal(runs.filter(({ slotMs }) => slotMs >= pausedFromMs).length, 1);
  await second.resume();
  await second.stop();
  await untilRuns(4);
  await old.stop();

  const slots = runs.map(({ slotMs }) => slotMs).filter((slotMs) => slotMs !== requestedMs);
  assert.deepEqual(
    slots,
    slots.map((_, index) => (slots[0] ?? 0) + index * 1_000),
  );
  assert.deepEqual([runs.length, runs.at(-1)?.replica], [slots.length + 1, "old"]);
  assert.deepEqual([...codes], []);
});

test("replicas of 0.6.0 and new ones share results, changes, stored schedules and removals", {
  timeout: 120_000,
}, async (context) => {
  const previous = (await import(
    join(previousRelease(context), "packages/client/src/index.ts")
  )) as typeof current;
  await using cluster = await startTestbed("quorate", { members: 1 });
  const open = ({ connect }: typeof current, replica: string) =>
    connect({ endpoints: cluster.endpoints, coordination: { replica } });
  await using old = await open(previous, "old");
  await using client = await open(current, "new");
  const errors: Error[] = [];
  const options = {
    onError: (error: Error) => (error as current.ClientError).isTransient || errors.push(error),
  };
  const yearly = "0 2 1 1 *";
  const control = client.schedules.get("shared");
  const untilRuns = (count: number) =>
    until(
      async () => (await control.status()).runs.filter(({ endedAt }) => endedAt !== null).length >= count,
    );

  const own = client.schedule("shared", yearly, () => "kept", { ...options, keepResult: true });
  await control.runNow();
  await untilRuns(1);
  await control.reschedule("0 3 1 1 *");
  await own.stop();
  const earlier = old.schedule("shared", yearly, () => "also kept", { ...options, keepResult: true });
  await control.runNow();
  await untilRuns(2);
  for (const { schedules } of [old, client]) {
    const { cron, runs } = await schedules.get("shared").status();
    assert.equal(cron, "0 3 1 1 *");
    assert.deepEqual(
      runs.map(({ replica, status, result }) => [replica, status, result]),
      [
        ["old", "succeeded", "also kept"],
        ["new", "succeeded", "kept"],
      ],
    );
  }
  assert.equal(await control.remove(), true);
  await earlier.stop();

  for (const [name, author, worker] of [
    ["by-new", client, old],
    ["by-old", old, client],
  ] as const) {
    const ran = Promise.withResolvers<unknown>();
    worker.schedules.handle(name, ({ argument }) => ran.resolve(argument), options);
    await author.schedules.set(`${name}/1`, { everyMs: 1_000 }, { handler: name, argument: { user: 42 } });
    assert.deepEqual(await ran.promise, { user: 42 });
  }
  assert.deepEqual(errors, []);
});

test("replicas of 0.6.0 and new ones run no slot twice after outages, changes of times and finished dates", {
  timeout: 120_000,
}, async (context) => {
  const previous = (await import(
    join(previousRelease(context), "packages/client/src/index.ts")
  )) as typeof current;
  await using cluster = await startTestbed("quorate", { members: 1 });
  await using stack = new AsyncDisposableStack();
  const startMs = Date.parse("2090-01-01T00:00Z");
  const hourMs = 3_600_000;
  let hours = 0.5;
  const clock = {
    ...systemClock,
    wallNow: () => startMs + hours * hourMs,
    setTimer: (callback: () => void, delayMs: number) =>
      systemClock.setTimer(callback, delayMs === 30_000 ? 10 : delayMs),
  };
  const open = async ({ connect }: typeof current, replica: string) =>
    stack.use(await connect({ endpoints: cluster.endpoints, clock, coordination: { replica } }));
  const [old, client] = [await open(previous, "old"), await open(current, "new")];
  const runs: number[] = [];
  const job = ({ slot }: current.JobContext) => runs.push((slot.getTime() - startMs) / hourMs);
  const options = { onError: () => undefined };
  const declare = (each: current.Client) => each.schedule("mixed", "0 * * * *", job, options);
  const control = client.schedules.get("mixed");
  const untilDone = (hour: number) =>
    until(async () => {
      const { next, runs: recorded } = await control.status();
      return Number(next) > startMs + hour * hourMs && recorded.every(({ endedAt }) => endedAt !== null);
    });

  // After an outage, the new release runs the latest slot of the old one's record.
  const first = declare(old);
  await first.pause();
  await first.resume();
  await first.stop();
  hours = 2.5;
  const both = [declare(client)];
  await untilDone(2);
  both.push(declare(old));
  await until(async () => (await control.status()).replicas === 2);
  assert.deepEqual(runs, [2]);
  // Of a late slot, one release makes a run and the other a skip. Both race for those that are on time.
  for (hours of [3.5, 4, 5.5, 6]) await untilDone(Math.floor(hours));
  await Promise.all(both.map((schedule) => schedule.stop()));

  // The old release keeps a slot that was due at a change for the new one.
  hours = 7.25;
  await control.reschedule("30 * * * *");
  hours = 7.5;
  declare(old);
  await until(() => runs.includes(7.5));
  declare(client);
  await untilDone(7.5);
  assert.deepEqual(
    runs.filter((hour) => hour !== 3 && hour !== 5),
    [2, 4, 6, 7.5, 7],
  );
  assert.equal(new Set(runs).size, runs.length);

  // A date that the old release has run, and stores again after its record has left.
  runs.length = 0;
  const key = "/quorate/stored-schedule/date/state";
  const setDate = (each: current.Client) =>
    each.schedules.set("date", new Date(startMs), { handler: "mail" });
  const handler = old.schedules.handle("mail", job, options);
  await setDate(old);
  await until(async () => (await client.get(key))?.lease !== 0n);
  await handler.stop();
  client.schedules.handle("mail", job, options);
  await until(() => client.get("/quorate/finished-schedule/date"));
  await client.revokeLease((await client.get(key))?.lease ?? assert.fail());
  await setDate(client);
  assert.equal(await client.get(key), null);
  await setDate(old);
  await until(async () => (await client.schedules.get("date").status()).runs[0]?.status === "skipped");
  assert.deepEqual(runs, [0]);
});
