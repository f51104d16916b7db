/** The schedules of one client share the event loop's time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { systemClock } from "@quorate/foundation/system-clock";
import { until } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";

test("a new schedule starts while many others wake in every event-loop iteration", {
  timeout: 60_000,
}, async (context) => {
  await using cluster = await startTestbed("quorate", { members: 1 });
  // The sleep until a distant slot lasts one iteration, as it does under a fake `Date` on a busy machine.
  let sleeps = 0;
  const setTimer = (callback: () => void, delayMs: number) => {
    if (delayMs !== 30_000) return systemClock.setTimer(callback, delayMs);
    sleeps++;
    return systemClock.setTimer(callback, 0);
  };
  const defer = (callback: () => void) => void setTimeout(callback, 2);
  const clock = { ...systemClock, wallNow: () => Date.parse("2030-01-01T12:00Z"), setTimer, defer };
  const client = await connect({ endpoints: cluster.endpoints, clock });
  context.after(() => client.destroy());
  // Each schedule has a record and one candidate.
  const untilListed = (count: number) =>
    until(async () => (await client.count({ prefix: "/quorate/schedule/" })) === 2 * count);
  for (let index = 0; index < 100; index++) client.schedule(`early-${index}`, "0 2 * * *", () => undefined);
  await untilListed(100);
  assert.ok(sleeps > 100);
  client.schedule("late", "0 2 * * *", () => undefined);
  await untilListed(101);
  assert.equal(await client.count({ prefix: "/quorate/schedule/late/candidate/" }), 1);
});
