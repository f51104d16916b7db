/**
 * The rules of a schedule: which slots run, given the options and the time.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  isFailing,
  isHung,
  nextStep,
  type ReplicaView,
  type RunOutcome,
  type ScheduleRules,
  withTiming,
} from "../src/schedule/schedule-rules.ts";
import {
  formatFinished,
  formatState,
  parseFinished,
  parseState,
  type ScheduleState,
  type Timing,
  withPause,
  withRequest,
} from "../src/schedule/schedule-state.ts";
import { Slots } from "../src/schedule/slots.ts";
import { Versions } from "../src/schedule/versions.ts";

const minute = 60_000;

/** One replica that applies the rules to a record of its own, with times in minutes. */
function scheduler(
  options: Partial<ScheduleRules> = {},
  stored: ScheduleState | null = null,
  sinceMinute = 0,
  doneMinute = 0,
) {
  const { cron = "*/10 * * * *" } = options;
  const defaults = {
    delivery: "at-most-once",
    missed: "skip",
    overlap: "skip",
    graceMs: minute,
    attemptsMax: 3,
  } as const;
  const rulesOf = (timing: Timing): ScheduleRules => ({
    ...{ ...defaults, ...options, rulesOf },
    ...{ cron: timing.cron, timezone: "UTC", slots: new Slots(timing.cron, "UTC", 0) },
  });
  const rules = rulesOf({ cron, timezone: "UTC" });
  let state = stored;
  function step(atMinute: number, view: Partial<ReplicaView>) {
    const base = {
      replica: "a",
      lease: "1",
      sinceMs: sinceMinute * minute,
      doneMs: doneMinute * minute,
      isRegistered: true,
      mayClaim: true,
    };
    const next = nextStep(state, rules, {
      ...base,
      nowMs: atMinute * minute,
      outcomeOf: () => null,
      isAlive: () => true,
      ...view,
    });
    state = parseState(formatState(next.state));
    return next.claimed === null
      ? null
      : `${next.claimed.slot % 1_000 === 0 ? "" : "~"}${Math.round(next.claimed.slot / minute)}#${next.claimed.attempt}`;
  }
  return {
    /** The attempt that starts at this time, as `SLOT#ATTEMPT`, with `~` in front if it was requested. */
    at: (atMinute: number, view: Partial<ReplicaView> = {}) => step(atMinute, view),
    /** The same, when the running attempts end at this time. */
    end: (atMinute: number, status: RunOutcome["status"] = "succeeded") =>
      step(
        atMinute,
        status === "lost"
          ? { isAlive: () => false }
          : { outcomeOf: () => ({ status, detail: "", endedAt: atMinute * minute }) },
      ),
    setPaused: (isPaused: boolean, atMinute?: number) => {
      state = withPause(state ?? assert.fail(), isPaused, atMinute && atMinute * minute);
    },
    isHungAt: (atMinute: number) => isHung(state ?? assert.fail(), rules, atMinute * minute),
    request: (atMinute: number) => {
      state = withRequest(state ?? assert.fail(), atMinute * minute);
    },
    state: () => state ?? assert.fail(),
  };
}

test("missed slots are skipped, reduced to the latest, or all run", () => {
  const late = scheduler({ missed: "skip" });
  assert.deepEqual([late.at(35), late.at(40)], [null, "40#1"]);
  assert.match(late.state().history[0]?.detail ?? "", /in time; all slots up to 1970-01-01T00:30/);
  assert.equal(scheduler({ missed: "skip" }).at(30.5), "30#1");
  assert.equal(scheduler({ missed: "latest" }).at(35), "30#1");
  const all = scheduler({ missed: "all" });
  assert.deepEqual([all.at(35), all.end(35), all.end(35), all.end(35)], ["10#1", "20#1", "30#1", null]);
});

test("slots that a pause has covered are no failure, but those missed after it are", () => {
  const { at, setPaused, state } = scheduler();
  at(1);
  setPaused(true);
  setPaused(false, 25);
  at(25);
  assert.match(state().history[0]?.detail ?? "", /^the schedule was paused/);
  assert.equal(isFailing(state()), false);
  at(35);
  assert.equal(isFailing(state()), true);
});

test("a run is hung if it holds up a slot, and takes twice as long as any success", () => {
  const { at, end, isHungAt } = scheduler();
  at(10);
  assert.deepEqual([isHungAt(19), isHungAt(21)], [false, true]);
  end(22);
  at(30);
  assert.deepEqual([isHungAt(53), isHungAt(55)], [false, true]);
});

test("a slot that is due during a run is skipped, queued or run concurrently", () => {
  const outcomes = (["skip", "wait", "allow"] as const).map((overlap) => {
    const { at, end } = scheduler({ overlap, missed: "all" });
    return [at(10), at(20), end(25)];
  });
  assert.deepEqual(outcomes, [
    ["10#1", null, null],
    ["10#1", null, "20#1"],
    ["10#1", "20#1", null],
  ]);
});

test("overlap skip drops the slots of retries and of a backlog, but not those of an outage", () => {
  const rules = { delivery: "at-least-once", missed: "all", overlap: "skip" } as const;
  const retried = scheduler(rules);
  assert.deepEqual(
    [retried.at(10), retried.end(25, "failed"), retried.at(25 + 1 / 30), retried.end(41), retried.at(50)],
    ["10#1", null, "10#2", null, "50#1"],
  );
  const behind = scheduler(rules);
  assert.deepEqual(
    [behind.at(25), behind.end(41), behind.end(57), behind.at(60)],
    ["10#1", "20#1", null, "60#1"],
  );
  const down = scheduler(rules);
  assert.deepEqual(
    [down.at(10), down.end(11, "failed"), down.at(35), down.end(36), down.end(37), down.end(38)],
    ["10#1", null, "10#2", "20#1", "30#1", null],
  );
});

test("at-least-once repeats a lost slot at once and a failed one later, until the attempts are used up", () => {
  const { at, end, state } = scheduler({ delivery: "at-least-once", missed: "all", overlap: "wait" });
  assert.deepEqual(
    [at(10), end(11, "lost"), end(12, "failed"), at(21), end(22, "failed")],
    ["10#1", "10#2", null, "10#3", "20#1"],
  );
  assert.deepEqual(
    state().history.map(({ status }) => status),
    ["failed", "failed", "lost"],
  );
});

test("the delivery of the replica that has started an attempt decides whether another follows", () => {
  const [once, again] = [{ delivery: "at-most-once" }, { delivery: "at-least-once" }] as const;
  const afterLoss = (runner: Partial<ScheduleRules>, recorder: Partial<ScheduleRules>, isFormer = false) => {
    const first = scheduler(runner);
    first.at(10);
    // Release 0.7.0 stored no delivery.
    const active = first
      .state()
      .active.map(({ delivery, ...run }) => ({ ...run, ...(!isFormer && delivery && { delivery }) }));
    return scheduler(recorder, { ...first.state(), active }).end(11, "lost");
  };
  assert.deepEqual([afterLoss(once, again), afterLoss(again, once)], [null, "10#2"]);
  assert.deepEqual([afterLoss(once, again, true), afterLoss(again, once, true)], ["10#2", null]);
});

test("a clock that is set back repeats no slot", () => {
  const { at, end } = scheduler();
  assert.deepEqual(
    [at(10), end(10), at(20), end(20), at(10), at(20), at(30)],
    ["10#1", null, "20#1", null, null, null, "30#1"],
  );
});

test("a changed cron expression has no missed slots from before its deploy", () => {
  const old = scheduler({ cron: "0 2 * * *" });
  old.at(0);
  const changed = scheduler({ missed: "all" }, old.state(), 55);
  assert.deepEqual([changed.at(56), changed.at(60)], [null, "60#1"]);
});

/** The skipped slots in minutes with their reasons, oldest first. */
function skipsOf({ history }: ScheduleState): string[] {
  return history
    .filter(({ status }) => status === "skipped")
    .map(({ slot, detail }) => `${slot / minute}: ${detail.split(";")[0]}`)
    .toReversed();
}

function changed(state: ScheduleState, cron: string, atMinute: number): ScheduleState | null {
  return withTiming(state, { cron, timezone: "UTC" }, new Slots(cron, "UTC", 0), atMinute * minute);
}

const dateAt = (atMinute: number): string => `@at ${new Date(atMinute * minute).toISOString()}`;

test("missed: latest runs no slot of a pause, but the latest one of an outage after it", () => {
  for (const [atMinute, run, skips] of [
    [20.5, null, ["10: the schedule was paused"]],
    [45, "40#1", ["10: the schedule was paused", "30: no replica could run it in time"]],
  ] as const) {
    const { at, setPaused, state } = scheduler({ missed: "latest" });
    at(1);
    setPaused(true);
    setPaused(false, 20.5);
    assert.deepEqual([at(atMinute), skipsOf(state())], [run, skips]);
  }
});

test("a pause postpones a single date", () => {
  const { at, setPaused } = scheduler({ missed: "latest", cron: dateAt(10) });
  at(1);
  setPaused(true);
  setPaused(false, 25);
  assert.equal(at(25), "10#1");
});

test("missed: latest runs no slot from before a restore, and records it", () => {
  const backup = scheduler();
  backup.at(1);
  const skips = ["10: a replica that is gone may have run it"];
  for (const view of [{ lostUntilMs: 33 * minute }, { doneMs: 30 * minute }]) {
    const { at, state } = scheduler({ missed: "latest" }, backup.state());
    assert.deepEqual([at(35, view), skipsOf(state()), at(45, view)], [null, skips, "40#1"]);
  }
});

test("without a record of restores, the default runs a slot only within graceMs of when it could start", () => {
  const view = { hidesRestores: true };
  const options = { missed: "latest", needsRestoreRecord: true, overlap: "wait" } as const;
  assert.deepEqual(
    [scheduler(options).at(35, view), scheduler(options).at(30.5, view), scheduler(options).at(35)],
    [null, "30#1", "30#1"],
  );
  const delayed = scheduler(options);
  delayed.at(10);
  const outcomeOf = (): RunOutcome => ({ status: "succeeded", detail: "", endedAt: 25 * minute });
  assert.equal(delayed.at(25, { ...view, outcomeOf }), "20#1");
  // A backup may hold a claim whose run has long ended.
  assert.equal(delayed.at(35, { ...view, isAlive: () => false }), null);
  const postponed = scheduler({ ...options, cron: dateAt(10) });
  postponed.at(1);
  postponed.setPaused(true);
  postponed.setPaused(false, 25);
  assert.equal(postponed.at(25, view), "10#1");
});

test("the slots that were due at a change of times run by the usual rules, and no earlier slot of the new times", () => {
  const old = scheduler();
  old.at(1);
  const cron = "*/7 * * * *";
  for (const record of [old.state(), changed(old.state(), cron, 36)]) {
    const all = scheduler({ cron, missed: "all", overlap: "wait" }, record, 36);
    const runs = [all.at(36, { isRegistered: false }) ?? all.at(36), all.end(37), all.end(43), all.end(43)];
    assert.deepEqual([runs, all.state().backlog], [["10#1", "20#1", "30#1", "42#1"], undefined]);
    const latest = scheduler({ cron, missed: "latest" }, record, 36);
    assert.equal(latest.at(36, { isRegistered: false }) ?? latest.at(36), "30#1");
    assert.deepEqual(
      [latest.end(37), skipsOf(latest.state())],
      [null, ["10: no replica could run it in time"]],
    );
  }
});

test("a backlog is skipped and recorded after an overlap, a pause or a restore", () => {
  const options = { cron: "0 5 * * *", missed: "latest" } as const;
  const running = scheduler();
  running.at(10);
  const overlapped = scheduler(options, changed(running.state(), options.cron, 25));
  assert.deepEqual(
    [overlapped.end(26), skipsOf(overlapped.state())],
    [null, ["20: the previous run had not ended"]],
  );
  running.end(11);
  const record = changed(running.state(), options.cron, 25) ?? assert.fail();
  const paused = scheduler(options, withPause(withPause(record, true), false, 26 * minute));
  assert.deepEqual([paused.at(26), skipsOf(paused.state())], [null, ["20: the schedule was paused"]]);
  const restored = scheduler(options, record);
  assert.equal(restored.at(26, { lostUntilMs: 24 * minute }), null);
  assert.deepEqual(skipsOf(restored.state()), ["20: a replica that is gone may have run it"]);
});

test("a change to a past date is rejected, or recorded if it is declared", () => {
  const old = scheduler({ cron: "0 5 * * *" });
  old.at(1);
  assert.equal(changed(old.state(), dateAt(9.9), 10), null);
  const { at, state } = scheduler({ cron: dateAt(9.9), missed: "latest" }, old.state(), 10);
  assert.equal(at(10, { isRegistered: false }), null);
  assert.deepEqual(skipsOf(state()), ["9.9: its date was past when the times were changed"]);
});

test("stored data open: a record with a backlog, and a finished name", () => {
  const record =
    '{"version":1,"cron":"0 5 * * *","timezone":"UTC","cursor":1500000,"next":18000000,"active":[],"history":[],"backlog":[{"cron":"*/10 * * * *","timezone":"UTC","next":600000,"until":1500000}],"timedAt":1500000}';
  const old = scheduler();
  old.at(1);
  assert.equal(formatState(changed(old.state(), "0 5 * * *", 25) ?? assert.fail()), record);
  assert.equal(scheduler({ cron: "0 5 * * *", missed: "all" }, parseState(record)).at(26), "10#1");
  const finished = '{"version":1,"until":"1970-01-01T00:10:00.000Z"}';
  assert.deepEqual([formatFinished(10 * minute), parseFinished(finished)], [finished, 10 * minute]);
  assert.equal(parseFinished(finished.replace("1", "2")), null);
});

test("stored data open: a candidate key with its times, and a record that reschedule has moved past them", () => {
  const key =
    '{"replica":"a","candidate":"0001-1f-1","version":3,"cron":"3 * * * *","timezone":"UTC","since":60000}';
  const record =
    '{"version":1,"cron":"9 * * * *","timezone":"UTC","cursor":240000,"next":540000,"active":[],"history":[],"passed":{"cron":"5 * * * *","timezone":"UTC","cursor":120000,"next":300000,"until":240000}}';
  const versions = new Versions().update([{ json: (): unknown => JSON.parse(key) }], 0, 4 * minute);
  const { at, end } = scheduler({ cron: "9 * * * *", missed: "all" }, parseState(record));
  assert.deepEqual([at(4, { versions }), end(5), at(5, { versions })], ["3#1", null, null]);
});

test("the latest slot of a per-second schedule is found after a ten-year gap", () => {
  const untilMs = Date.parse("2030-06-01T12:00:00.500Z");
  assert.equal(new Slots("* * * * * *", "UTC", 0).last(Date.parse("2020-01-01"), untilMs), untilMs - 500);
});

for (const [what, cron, from, expected] of [
  ["a skipped time runs at the change", "30 2 * * *", "2026-03-28T12:00Z", ["03-29T01:00", "03-30T00:30"]],
  ["a skipped interval does not run", "*/30 30 2 * * *", "2026-03-28T12:00Z", ["03-30T00:30"]],
  ["a repeated time runs once", "30 2 * * *", "2026-10-24T12:00Z", ["10-25T00:30", "10-26T01:30"]],
  ["a skipped time in a list runs", "0 2,14 * * *", "2026-03-28T14:00Z", ["03-29T01:00", "03-29T12:00"]],
  [
    "a repeated time in a list runs once",
    "0 2,14 * * *",
    "2026-10-24T14:00Z",
    ["10-25T00:00", "10-25T13:00"],
  ],
  [
    "an interval follows elapsed time",
    "*/30 * * * *",
    "2026-10-25T00:15Z",
    ["10-25T00:30", "10-25T01:00", "10-25T01:30", "10-25T02:00"],
  ],
] as const) {
  test(`daylight saving time: ${what}`, () => {
    const slots = new Slots(cron, "Europe/Berlin", 0);
    let atMs = Date.parse(from);
    const found = expected.map(() => new Date((atMs = slots.next(atMs) ?? 0)).toISOString().slice(5, 16));
    assert.deepEqual(found, expected);
  });
}

test("daylight saving time: a skipped time in the last hour of a day runs at the change", () => {
  for (const [cron, expected] of [
    ["30 23 * * *", ["03-28T01:00", "03-29T00:30"]],
    ["0 0,30 23 * * 6", ["03-28T01:00", "04-04T00:00"]],
  ] as const) {
    const slots = new Slots(cron, "America/Nuuk", 0);
    let atMs = Date.parse("2027-03-27T12:00Z");
    const found = expected.map(() => new Date((atMs = slots.next(atMs) ?? 0)).toISOString().slice(5, 16));
    assert.deepEqual(found, expected);
  }
});

test("a step may begin at a number, as in 2/5", () => {
  assert.equal(new Slots("2/5 * * * *", "UTC", 0).next(3 * minute), 7 * minute);
});

test("a damaged record, or one of a later format, is not read", () => {
  const { at, state } = scheduler();
  at(10);
  const changes = [{ version: 2 }, { cursor: "1" }, { cursor: 9e15 }, { active: null }, { history: [null] }];
  for (const change of changes) assert.equal(parseState(JSON.stringify({ ...state(), ...change })), null);
  assert.equal(parseState("null"), null);
});

test("after a restore, only at-least-once repeats the slots that a replica has seen run", () => {
  const backup = scheduler();
  assert.deepEqual([backup.at(10), backup.end(10)], ["10#1", null]);
  const once = scheduler({ missed: "all" }, backup.state(), 0, 30);
  assert.deepEqual([once.at(35), once.state().cursor, once.at(40)], [null, 30 * minute, "40#1"]);
  assert.equal(scheduler({ missed: "all", delivery: "at-least-once" }, backup.state(), 0, 30).at(35), "20#1");
});

test("a pause holds back slots and further attempts, and missed: all runs its slots afterwards", () => {
  const { at, end, setPaused } = scheduler({ delivery: "at-least-once", missed: "all", overlap: "wait" });
  assert.equal(at(10), "10#1");
  setPaused(true);
  assert.deepEqual([end(11, "failed"), at(25)], [null, null]);
  setPaused(false);
  assert.deepEqual([at(25), end(25), end(25)], ["10#2", "20#1", null]);
});

test("requests that wait together share one run, which follows the run in progress, also during a pause", () => {
  const { at, end, request, setPaused } = scheduler({ overlap: "wait" });
  assert.equal(at(10), "10#1");
  setPaused(true);
  request(11);
  request(12);
  assert.deepEqual([at(13), end(14), end(15), at(20)], [null, "~11#1", null, null]);
});

test("requests get different slots even if the clock is set back, and none of the expression's", () => {
  const { at, end, request, state } = scheduler();
  at(0);
  for (const atMinute of [5, 5, 4]) {
    request(atMinute);
    at(5);
    end(5);
  }
  assert.deepEqual(
    state().history.map(({ slot }) => slot - 5 * minute),
    [3, 2, 1],
  );
});

test("stored records open whole: one of release 557648e, and a paused one with a request", () => {
  const run = '"slot":600000,"attempt":1,"replica":"a","startedAt":600002';
  const fields = (cursor: number, next: number | null): string =>
    `"version":1,"cron":"*/10 * * * *","timezone":"UTC","cursor":${cursor},"next":${next},"active":[],"history":[{${run},"status":"failed","detail":"no luck","endedAt":600009}]`;
  const released = `{${fields(600_000, 1_200_000)}}`;
  const paused = `{${fields(253_370_764_800_000, null)},"request":{"slot":660001,"isClaimed":false},"paused":{"cursor":600000,"next":1200000}}`;
  const state = parseState(released) ?? assert.fail();
  assert.equal(formatState(state), released);
  assert.equal(formatState(withPause(withRequest(state, 11 * minute), true)), paused);
  assert.deepEqual(parseState(paused), { ...withRequest(state, 11 * minute), isPaused: true });
});
