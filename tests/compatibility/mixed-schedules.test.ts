/** One schedule on clients of 0.6.0 and of this checkout, as during a rolling deploy. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import * as current from "@quorate/client";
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
