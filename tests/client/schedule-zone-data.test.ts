/**
 * Replicas whose time zone data differ. Another zone stands for each replica's data: the replica reads the record with that zone's name.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { parseTiming, withReschedule } from "@quorate/coordination/schedule-changes";
import {
  claimableAt,
  nextStep,
  type ReplicaView,
  type ScheduleRules,
} from "@quorate/coordination/schedule-rules";
import {
  formatState,
  parseState,
  type ScheduleState,
  type Timing,
} from "@quorate/coordination/schedule-state";

const minute = 60_000;
const hour = 60 * minute;
const day = 24 * hour;
const monday = Date.UTC(2030, 0, 7);

type Replica = { readonly zone: string; readonly cron?: string };
type Run = { readonly slot: number; readonly attempt: number };

/** Local times come an hour earlier by the data of `early`. */
const [early, late] = [{ zone: "+01:00" }, { zone: "+00:00" }];
const orders = [
  ["later", early, late],
  ["earlier", late, early],
] as const;

/** One record, on which replicas take all due steps in turn, every half hour. A job ends at once. */
function schedule(cron: string, options: Partial<ScheduleRules> = {}, startMs = monday) {
  const defaults = {
    delivery: "at-most-once",
    missed: "latest",
    overlap: "skip",
    graceMs: minute,
    attemptsMax: 3,
  } as const;
  const known = new Map<string, ScheduleRules>();
  const rulesOf = ({ cron, timezone }: Timing): ScheduleRules =>
    known.getOrInsertComputed(`${cron} ${timezone}`, () => {
      const { slots } = parseTiming(cron, timezone, "UTC", startMs);
      return { ...defaults, ...options, cron, timezone, slots, rulesOf };
    });
  let text: string | null = null;
  let nowMs = startMs;
  const runs: Run[] = [];
  const skipped = new Set<number>();
  const read = ({ zone }: Replica): ScheduleState | null =>
    text === null ? null : (parseState(text.replaceAll("ZONE", zone)) ?? assert.fail(text));
  const write = ({ zone }: Replica, state: ScheduleState): void => {
    text = formatState(state).replaceAll(`"${zone}"`, '"ZONE"');
    for (const { status, slot } of state.history) if (status === "skipped") skipped.add(slot);
  };
  function settle(replica: Replica, view: Partial<ReplicaView>): void {
    const rules = rulesOf({ cron: replica.cron ?? cron, timezone: replica.zone });
    for (let steps = 0; steps < 500; steps++) {
      const before = read(replica);
      const { state, claimed } = nextStep(before, rules, {
        ...{
          replica: "a",
          lease: "1",
          nowMs,
          sinceMs: startMs,
          doneMs: 0,
          isRegistered: true,
          mayClaim: true,
        },
        outcomeOf: () => ({ status: "succeeded", detail: "", endedAt: nowMs }),
        isAlive: () => true,
        ...view,
      });
      if (state === before) return;
      write(replica, state);
      if (claimed !== null) runs.push({ slot: claimed.slot, attempt: claimed.attempt });
    }
    assert.fail("the replica keeps writing");
  }
  /** Runs these replicas until just before this many hours since the start. */
  const until = (hours: number, replicas: readonly Replica[], view: Partial<ReplicaView> = {}): void => {
    for (; nowMs < startMs + hours * hour; nowMs += hour / 2) for (const each of replicas) settle(each, view);
  };
  return {
    runs,
    skipped,
    read: (replica: Replica) => read(replica) ?? assert.fail(),
    write,
    text: () => text,
    /** The slots that have started, in hours since the start. */
    hours: () => runs.map(({ slot }) => (slot - startMs) / hour),
    until,
    /** As `until`, but leaves the record as releases before 0.8.0 did: they neither add its local times nor update them. */
    untilAsBefore: (hours: number, replicas: readonly Replica[]): void => {
      const { local } = JSON.parse(text ?? "{}") as { local?: unknown };
      until(hours, replicas);
      text = JSON.stringify({ ...(JSON.parse(text ?? "") as object), local });
    },
  };
}

test("a daily time that has run does not run again after a deploy or a rollback of the data", () => {
  for (const until of ["until", "untilAsBefore"] as const) {
    const job = schedule("0 9 * * *");
    job[until](15, [early]);
    job.until(40, [late]);
    job.until(72, [early]);
    assert.deepEqual(job.hours(), [8, 33, 56]);
  }
});

for (const [direction, first, second] of orders) {
  for (const [cron, count] of [
    ["0 9 * * *", 2],
    ["0 9,10 * * *", 4],
    ["0,30 9-11 * * *", 12],
    ["*/30 9 * * *", 4],
    ["0 3-21/2 * * *", 20],
    ["0 0 9 7 1 * 2030", 1],
  ] as const)
    test(`"${cron}": each local time runs once, whenever the data move it ${direction}`, () => {
      for (const missed of ["skip", "latest", "all"] as const)
        for (let hours = 7; hours <= 12; hours += 0.5) {
          const job = schedule(cron, { missed });
          job.until(hours, [first]);
          job.until(48, [second]);
          const slots = job.hours();
          const context = `${missed}, changed at ${hours}: ${slots.join()}`;
          assert.deepEqual([slots.length, new Set(slots).size, job.skipped.size], [count, count, 0], context);
          const alone = schedule(cron);
          alone.until(48, [second]);
          const secondDay = (each: number): boolean => each > 24;
          assert.deepEqual(slots.filter(secondDay), alone.hours().filter(secondDay), context);
        }
    });

  test(`an expression for every hour keeps its pace when the data move it ${direction}`, () => {
    const job = schedule("*/30 * * * *");
    job.until(2, [first]);
    job.until(3, [first, second]);
    job.until(4, [second]);
    assert.deepEqual(job.hours(), [0.5, 1, 1.5, 2, 2.5, 3, 3.5]);
  });

  test(`missed slots run once each when the data have moved them ${direction}`, () => {
    for (const until of ["until", "untilAsBefore"] as const) {
      const job = schedule("0 9,10 * * *", { delivery: "at-least-once", missed: "all", overlap: "wait" });
      job[until](12, [first]);
      job.until(84, []);
      job.until(96, [second]);
      assert.equal(new Set(job.hours()).size, 8);
      assert.equal(job.runs.length, 8);
    }
  });

  test(`a retry keeps its slot when the data move it ${direction}`, () => {
    const job = schedule("0 9 * * *", { delivery: "at-least-once", missed: "all", overlap: "wait" });
    const slot = first === early ? 8 : 9;
    job.until(slot + 0.5, [first], { outcomeOf: () => null });
    job.until(slot + 1, [second], { outcomeOf: () => null, isAlive: ({ attempt }) => attempt > 1 });
    job.until(24, [second]);
    assert.deepEqual(job.hours(), [slot, slot]);
    assert.deepEqual(
      job.runs.map(({ attempt }) => attempt),
      [1, 2],
    );
  });

  test(`slots that were due at a change of times run when the data have moved them ${direction}`, () => {
    const job = schedule("0 9,10 * * *", { missed: "all", overlap: "wait" });
    job.until(1, [first]);
    job.until(36, []);
    const timing = parseTiming("0 20 * * *", first.zone, "UTC", monday);
    job.write(first, withReschedule("job", { ...job.read(first), handler: "h" }, timing, monday + 36 * hour));
    job.until(37, [{ ...second, cron: "0 20 * * *" }]);
    assert.deepEqual(job.hours(), first === early ? [8, 9, 32, 33] : [9, 10, 33, 34]);
    assert.equal(job.skipped.size, 0);
  });

  test(`a restore skips a local time that may have run, when the data move it ${direction}`, () => {
    const job = schedule("0 9 * * *");
    job.until(1, [first]);
    job.until(8.5, []);
    job.until(48, [second], { lostUntilMs: monday + 8.25 * hour });
    assert.deepEqual([job.hours(), [...job.skipped]], [[second === early ? 32 : 33], [monday + 8 * hour]]);
  });
}

for (const [name, startMs, zones] of [
  ["in winter", monday, ["America/Winnipeg", "-05:00"]],
  ["by half an hour", monday, ["+05:30", "+05:00"]],
  ["until the clocks go forward", Date.UTC(2030, 2, 8), ["America/New_York", "-04:00"]],
  ["after the clocks go forward", Date.UTC(2030, 2, 8), ["America/New_York", "-05:00"]],
  ["until the clocks go back", Date.UTC(2030, 10, 1), ["America/New_York", "-05:00"]],
  ["after the clocks go back", Date.UTC(2030, 10, 1), ["America/New_York", "-04:00"]],
] as const)
  test(`replicas whose data differ ${name} run each local time once, side by side or in turns`, () => {
    const replicas = zones.map((zone) => ({ zone }));
    for (const [cron, daily] of [
      ["30 1 * * *", 1],
      ["30 2 * * *", 1],
      ["0 3 * * *", 1],
      ["0 9-11 * * *", 3],
    ] as const)
      for (const turnHours of [0, 0.5, 2.5, 7])
        for (const order of [replicas, replicas.toReversed()]) {
          const job = schedule(cron, {}, startMs - 6 * hour);
          for (let hours = 0.5; hours <= 96; hours += 0.5)
            job.until(
              hours,
              turnHours === 0 ? order : order.slice(Math.floor(hours / turnHours) % 2).slice(0, 1),
            );
          const days = job.runs.map(({ slot }) => Math.floor((slot - startMs + 6 * hour) / day));
          const expected = [0, 1, 2, 3].flatMap((each) => Array.from({ length: daily }, () => each));
          assert.deepEqual(
            [days, job.skipped.size],
            [expected, 0],
            `${cron}, ${turnHours}: ${job.hours().join()}`,
          );
        }
  });

test("a local time does not run again when a deploy changes the expression and the data", () => {
  for (const until of ["until", "untilAsBefore"] as const) {
    const job = schedule("0 9 * * *");
    job[until](8.5, [early]);
    const versions = [
      { cron: "0 9 * * *", timezone: late.zone, sinceMs: monday, untilMs: monday + 10 * hour },
    ];
    const view = { sinceMs: monday + 8.5 * hour, isRegistered: false, versions };
    job.until(36, [{ ...late, cron: "0 9,21 * * *" }], view);
    assert.deepEqual([job.hours(), job.skipped.size], [[8, 21, 33], 0]);
  }
});

test("a single local date that an earlier release has run does not run again", () => {
  const job = schedule("0 0 9 7 1 * 2030");
  job.untilAsBefore(8.5, [early]);
  job.until(24, [late]);
  assert.deepEqual(job.hours(), [8]);
});

test("local times in a record do not count after an earlier release has moved its cursor", () => {
  const job = schedule("0 9 * * *");
  job.until(24, [early]);
  job.untilAsBefore(48, [early]);
  job.until(72, [late]);
  job.untilAsBefore(96, [late]);
  job.until(120, [early]);
  assert.deepEqual(job.hours(), [8, 32, 57, 81, 104]);
});

test("local times in a record count after an earlier release has only recorded a run, with its own next slot", () => {
  const job = schedule("0 9 * * *");
  job.until(8.5, [early], { outcomeOf: () => null });
  job.untilAsBefore(9, [late]);
  job.write(late, { ...job.read(late), next: monday + 9 * hour });
  job.until(48, [late]);
  assert.deepEqual(job.hours(), [8, 33]);
});

test("a record does not show a slot as overdue that the data have moved later", () => {
  const job = schedule("0 9 * * *");
  job.until(1, [early]);
  job.until(9, [late]);
  assert.deepEqual([job.read(late).next, job.hours()], [monday + 9 * hour, []]);
});

test("a handler wakes for a stored schedule at the earlier of the record's moment and its own", () => {
  const job = schedule("0 9 * * *");
  job.until(1, [late]);
  const wakeMs = (replica: Replica): number => claimableAt(job.read(replica), { overlap: "skip" }, monday);
  assert.deepEqual(
    [wakeMs(early), wakeMs(late), wakeMs({ zone: "-01:00" })],
    [8, 9, 9].map((hours) => monday + hours * hour),
  );
});

test("a record with local times keeps its stored form", () => {
  const job = schedule("0 9 * * *");
  job.until(1, [early]);
  assert.equal(
    job.text(),
    '{"version":1,"cron":"0 9 * * *","timezone":"ZONE","cursor":1893974400000,"next":1894003200000,"active":[],"history":[],' +
      '"local":{"timezone":"ZONE","cursor":1893974400000,"cursorTime":1893978000000,"next":1894003200000,"nextTime":1894006800000}}',
  );
});
