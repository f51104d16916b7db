/**
 * The times of a schedule: node-cron's expressions, intervals and dates, and the records that hold them.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { timingText } from "../src/coordination/schedule/schedule-options.ts";
import { formatState, isFinished, parseState } from "../src/coordination/schedule/schedule-state.ts";
import { Slots } from "../src/coordination/schedule/slots.ts";

/** The first slots from Wednesday, 1 January 2031, as `MM-DD hh:mm` in UTC. */
function slotsOf(expression: string, count: number, timezone = "UTC"): string {
  let atMs = Date.UTC(2031, 0, 1) - 1;
  const slots = new Slots(expression, timezone, atMs);
  const next = (): string =>
    new Date((atMs = slots.next(atMs) ?? assert.fail())).toISOString().slice(5, 16).replace("T", " ");
  return Array.from({ length: count }, next).join(", ");
}

for (const [expression, expected, timezone] of [
  ["0 9 * * Sunday", "01-05 09:00, 01-12 09:00"],
  ["0 9 1 January,July *", "01-01 09:00, 07-01 09:00, 01-01 09:00"],
  ["0 9 * * tuesday#3", "01-21 09:00"],
  ["0 22-1 * * *", "01-01 00:00, 01-01 01:00, 01-01 22:00, 01-01 23:00, 01-02 00:00"],
  ["50-10/7 9 * * *", "01-01 09:04, 01-01 09:50, 01-01 09:57, 01-02 09:04"],
  ["0 9 * * FRI-MON", "01-03 09:00, 01-04 09:00, 01-05 09:00, 01-06 09:00, 01-10 09:00"],
  ["0 9 * * 7-1", "01-05 09:00, 01-06 09:00, 01-12 09:00"],
  ["0 9 1 november-Feb/2 *", "01-01 09:00, 11-01 09:00"],
  ["0 9 30-1 * *", "01-01 09:00, 01-30 09:00, 01-31 09:00, 02-01 09:00, 03-01 09:00"],
  ["*/90 * * * *", "01-01 00:00, 01-01 01:00"],
  ["0 9 L-3 * *", "01-28 09:00, 02-25 09:00, 03-28 09:00, 04-27 09:00"],
  ["0 9 l-29 * *", "01-02 09:00, 03-02 09:00, 04-01 09:00"],
  ["0 9 L-28 2 *", "02-01 09:00"],
  ["0 9 15,L-1,L * *", "01-15 09:00, 01-30 09:00, 01-31 09:00, 02-15 09:00, 02-27 09:00"],
  ["0 9 L-26 1 MON", "01-05 09:00, 01-06 09:00, 01-13 09:00"],
  ["0 9 L-3 * +FRI", "03-28 09:00"],
  ["30 1 L-1 * *", "01-29 16:30, 02-26 16:30", "Asia/Tokyo"],
  ["30 2 L-1 3 *", "03-30 01:00", "Europe/Berlin"],
] as const)
  test(`node-cron's expression ${expression} has its slots in ${timezone ?? "UTC"}`, () => {
    assert.equal(slotsOf(expression, expected.split(", ").length, timezone), expected);
  });

test("an expression that node-cron rejects, or that matches no date, is rejected", () => {
  for (const expression of [
    "0 9 L-0 * *",
    "0 9 L-31 * *",
    "0 25-2 * * *",
    "0 9 * * Someday",
    "0 22-2/0 * * *",
  ])
    assert.throws(
      () => new Slots(expression, "UTC", 0),
      { code: "invalid", message: /not a cron expression/ },
      expression,
    );
  assert.throws(() => new Slots("0 9 L-30 2 *", "UTC", 0), { code: "invalid", message: /matches no date/ });
});

test("each interval and each date has one text", () => {
  for (const when of [{ everyMs: 5_400_000 }, "@every 1h30m", "@every 5400s"])
    assert.equal(timingText(when), "@every 90m");
  for (const when of [new Date("2030-01-31T11:59:59.001Z"), "@at 2030-01-31T13:00+01:00"])
    assert.equal(timingText(when), "@at 2030-01-31T12:00:00.000Z");
});

test("an interval ignores the time zone, and a date has one slot", () => {
  assert.equal(slotsOf("@every 90m", 3, "Asia/Kolkata"), "01-01 00:00, 01-01 01:30, 01-01 03:00");
  const date = new Slots("@at 1970-01-01T00:01:00.000Z", "UTC", 0);
  assert.deepEqual([date.next(59_999), date.next(60_000), date.last(0, 9e12)], [60_000, null, 60_000]);
});

test("stored records of format 1 open whole: a finished stored date, and a changed schedule with a canceled run", () => {
  const run = '"slot":60000,"attempt":1,"replica":"a","startedAt":60002';
  const stored = `{"version":1,"cron":"@at 1970-01-01T00:01:00.000Z","timezone":"UTC","cursor":60000,"next":null,"active":[],"history":[{${run},"status":"succeeded","detail":"","endedAt":60009,"result":{"sent":1}}],"handler":"mail","argument":{"to":42}}`;
  const changed = `{"version":1,"cron":"@every 1m","timezone":"UTC","cursor":60000,"next":120000,"active":[{${run},"lease":"1f","retryAt":null,"isCanceled":true}],"history":[],"override":{"cron":"@every 1m","timezone":"UTC","declared":{"cron":"0 2 * * *","timezone":"UTC"}}}`;
  const [first = assert.fail(), second = assert.fail()] = [stored, changed].flatMap(
    (text) => parseState(text) ?? [],
  );
  assert.deepEqual([formatState(first), formatState(second)], [stored, changed]);
  assert.deepEqual(
    [isFinished(first), first.argument, first.history[0]?.result],
    [true, { to: 42 }, { sent: 1 }],
  );
  assert.deepEqual([second.override?.declared.cron, second.active[0]?.isCanceled], ["0 2 * * *", true]);
  for (const change of [{ override: 1 }, { override: { cron: "", timezone: "" } }, { handler: 1 }])
    assert.equal(parseState(JSON.stringify({ ...second, ...change })), null);
});
