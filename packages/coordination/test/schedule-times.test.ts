/**
 * The times of a schedule: node-cron's expressions, intervals and dates, and the records that hold them.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { parseTiming, warningOf, withReschedule } from "../src/schedule/schedule-changes.ts";
import { readTiming, timingText } from "../src/schedule/schedule-options.ts";
import { formatState, isFinished, parseState } from "../src/schedule/schedule-state.ts";
import { infoOf } from "../src/schedule/schedule-status.ts";
import { Slots } from "../src/schedule/slots.ts";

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

for (const [when, readings, timezone] of [
  ["0 9 */1 * 5", /either \*\/1 or the weekday 5, or only those that match both; write \*/],
  ["0 9 1-31 * FRI", /either 1-31 or the weekday FRI, or only those that match both/],
  ["0 9 13 * 0-6", /either 13 or the weekday 0-6, or only those that match both/],
  ["0 9 */2 * MON", /or only those that match both; write \+MON for both/],
  ["0 9 13 * */2", /or only those that match both/],
  ["0 12 * * ? *", /seconds first.*year last, as in AWS EventBridge/],
  ["0 12 ? * MON-FRI *", /seconds first.*year last, as in AWS EventBridge/],
  ["? ? * * *", /every value, or the time at which the program starts/],
  ["0 0 9 ? * 2", /2 is TUE in cron, and MON in Quartz/],
  ["0 0 9 ? * 2-6 *", /TUE-SAT in cron, and MON-FRI in Quartz/],
  ["0 0 9 ? * 6#3,7L", /SAT#3,SUNL in cron, and FRI#3,SATL in Quartz/],
  ["0 9 * * 0-SUN", /the whole week, or only Sunday/],
  ["0 9 * * MON/2", /ends before Sunday, or includes it/],
  ["*/90 * * * *", /only its first value.*or every 90 minutes/],
  ["0 9 * * *", /Asia\/Dhaka, or Europe\/London/, "BST"],
  ["@daily", /, or America\/New_York/, "est"],
  ["@daily", /UTC-05:00, as POSIX defines it, or UTC\+05:00/, "Etc/GMT+5"],
  ["@at 2030-02-31T12:00:00Z", /2030-03-03, or the last day of its month/],
  ["@at 2100-02-29T12:00+01:00", /2100-03-01, or the last day of its month/],
  ["@at 2030-01-31T12:00", /UTC, or local time/],
  ["@at 2030-01-31", /UTC, or local time/],
  [{ everyMs: 86_400_000 }, /the same moments in every zone, or by the clocks of that zone/, "Asia/Tokyo"],
  [new Date("2030-01-31T09:00Z"), /the same moments in every zone, or by the clocks/, "Asia/Tokyo"],
] as const)
  test(`${JSON.stringify(when)} in ${timezone ?? "UTC"} is rejected with both readings`, () => {
    assert.throws(() => readTiming(when, timezone), { code: "invalid", message: readings });
  });

for (const [expression, expected, timezone = "UTC"] of [
  ["0 0 9 ? * MON", "01-06 09:00"],
  ["0 0 9 ? * TUE#3,SUNL", "01-21 09:00, 01-26 09:00"],
  ["0 0 12 1/1 * ? *", "01-01 12:00, 01-02 12:00"],
  ["0 9 */1 * */1", "01-01 09:00, 01-02 09:00"],
  ["0 9 */2 * +MON", "01-13 09:00, 01-27 09:00"],
  ["0 9 1-31/2 * MON", "01-01 09:00, 01-03 09:00, 01-05 09:00, 01-06 09:00"],
  ["0 9 * * MON-SUN/2", "01-01 09:00, 01-03 09:00, 01-05 09:00"],
  ["*/60 * * * *", "01-01 00:00, 01-01 01:00"],
  ["0 9 * * *", "01-01 14:00", "-05:00"],
  ["0 9 * * *", "01-01 00:00", "Japan"],
] as const)
  test(`${expression} in ${timezone} has one reading`, () => {
    readTiming(expression, timezone);
    assert.equal(slotsOf(expression, expected.split(", ").length, timezone), expected);
  });

test("a record of 0.6.0 with two readings keeps its slots, and has a warning until it is changed", () => {
  for (const [cron, timezone, expected] of [
    ["0 9 */1 * 5", "UTC", "01-01 09:00, 01-02 09:00"],
    ["0 12 * * ? *", "UTC", "01-01 00:12, 01-01 01:12"],
    ["0 0 9 ? * 2", "UTC", "01-07 09:00, 01-14 09:00"],
    ["0 9 * * *", "BST", "01-01 03:00, 01-02 03:00"],
    ["@every 1d", "Asia/Tokyo", "01-01 00:00, 01-02 00:00"],
  ] as const) {
    const state = { version: 1, cron, timezone, cursor: 0, next: 0, active: [], history: [] } as const;
    assert.equal(slotsOf(cron, 2, timezone), expected);
    assert.match(warningOf(state) ?? "", /two readings.*keeps the first reading/);
    const changed = withReschedule("", state, parseTiming("@every 1d", "", timezone, 0), 0);
    assert.deepEqual([warningOf(changed), changed.timezone], [null, timezone]);
  }
});

test("an interval with a start has its first slot there, and one text", () => {
  const text = "@every 7d from 2031-01-13T08:00:00.000Z";
  for (const when of [
    { everyMs: 604_800_000, startAt: new Date("2031-01-13T08:00Z") },
    "@every 168h from 2031-01-13T09:00+01:00",
  ])
    assert.equal(timingText(when), text);
  assert.equal(slotsOf(text, 3), "01-13 08:00, 01-20 08:00, 01-27 08:00");
  assert.equal(slotsOf("@every 7d from 2020-01-06T08:00:00.000Z", 2), "01-06 08:00, 01-13 08:00");
  for (const [when, message] of [
    [{ everyMs: 1_000, startAt: new Date(1_700_000_000_123) }, /whole second.*the same on every replica/],
    [{ everyMs: 1_000, startAt: new Date("soon") }, /not an invalid date/],
    [{ everyMs: 1_000, startAt: "2031-01-13" }, /must be a Date/],
    [{ everyMs: 1_000, timezone: "Asia/Tokyo" }, /has no option timezone/],
    ["@every 7d from 2031-02-29T09:00Z", /not in the calendar/],
    ["@every 7d from 2031-01-13T09:00", /UTC, or local time/],
  ] as const)
    assert.throws(() => timingText(when as never), { code: "invalid", message });
});

test("stored records of format 1 open whole: a schedule on request, and an interval with a start and a kept zone", () => {
  const rest = '"active":[],"history":[],"handler":"mail","argument":null';
  for (const [text, shown, next] of [
    [
      `{"version":1,"cron":"1 0 0 1 1 * 1970","timezone":"UTC","cursor":0,"next":null,${rest}}`,
      "@manual",
      null,
    ],
    [
      `{"version":1,"cron":"@every 7d from 1970-01-01T00:01:00.000Z","timezone":"Asia/Tokyo","cursor":0,"next":60000,${rest},"isZoneKept":true}`,
      "@every 7d from 1970-01-01T00:01:00.000Z",
      60_000,
    ],
  ] as const) {
    const state = parseState(text) ?? assert.fail();
    const { cron, warning } = infoOf("", state, new Map(), 0);
    assert.deepEqual(
      [
        formatState(state),
        timingText(shown),
        cron,
        warning,
        isFinished(state),
        new Slots(state.cron, state.timezone, 0).next(0),
      ],
      [text, state.cron, shown, undefined, false, next],
    );
  }
});

test("each interval and each date has one text", () => {
  for (const when of [{ everyMs: 5_400_000 }, "@every 1h30m", "@every 5400s\r\n"])
    assert.equal(timingText(when), "@every 90m");
  for (const when of [new Date("2030-01-31T11:59:59.001Z"), "@at 2030-01-31T13:00+01:00"])
    assert.equal(timingText(when), "@at 2030-01-31T12:00:00.000Z");
});

test("a record's interval ignores the time zone, and a date has one slot", () => {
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
