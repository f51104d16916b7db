import assert from "node:assert/strict";
import { test } from "node:test";
import { type Episode, judge } from "./judge.ts";
import type { Entry, HoldKind, LedgerEvent } from "./ledger.ts";
import type { RecipeName } from "./recipes.ts";
import { describeTable, summarize } from "./report.ts";

/** An event at a time in seconds. */
const at = (seconds: number, entry: Entry): LedgerEvent => ({ atMs: seconds * 1000, ...entry });
const start = (seconds: number, id: number) => at(seconds, { what: "start", id, pod: "app", bug: null });
const hold = (
  seconds: number,
  what: "enter" | "beat" | "leave" | "abort",
  id: number,
  token: number,
  kind: HoldKind = "singleton",
) => at(seconds, { what, id, kind, token });
const count = (sinceSeconds: number, seconds: number, value: number) =>
  at(seconds, { what: "count", id: 1, sinceMs: sinceSeconds * 1000, value });
const write = (seconds: number, key: string) =>
  at(seconds, { what: "write", id: 1, sinceMs: seconds * 1000 - 10, key });
const audit = (seconds: number, keys: string[]) =>
  at(seconds, { what: "audit", id: 1, sinceMs: seconds * 1000 - 500, keys });
const slot = (seconds: number, slotMs: number) => at(seconds, { what: "slot", id: 1, slotMs });

/** A process holds the singleton without a break. */
function singleton(fromSeconds: number, toSeconds: number, id: number, everySeconds = 0.2): LedgerEvent[] {
  const length = Math.round((toSeconds - fromSeconds) / everySeconds) + 1;
  return Array.from({ length }, (_, step) =>
    hold(fromSeconds + step * everySeconds, step === 0 ? "enter" : "beat", id, id),
  );
}

/** The lock is taken every second of the episode. */
const locks = Array.from({ length: 20 }, (_, second) => hold(second + 0.5, "enter", 1, second, "lock"));

/** Judges an episode of 20 s. */
function episodeOf(events: readonly LedgerEvent[], recipe: RecipeName = "deployment", name = "oom"): Episode {
  const ledger = [at(0, { what: "begin", name, recipe }), ...events, at(20, { what: "end" })];
  return judge(ledger)[0] ?? assert.fail("the episode is missing");
}

function findings(events: readonly LedgerEvent[], recipe?: RecipeName): string[] {
  return episodeOf(events, recipe).violations.map(({ kind, excuse }) =>
    excuse === null ? kind : `permitted ${kind}`,
  );
}

const stalled = [
  hold(1, "enter", 1, 1),
  at(2, { what: "pause", id: 1 }),
  hold(12, "enter", 2, 2),
  at(15, { what: "resume", id: 1 }),
];
const excuse = at(0, { what: "excuse", reason: "all stopped" });
const crash = at(9, { what: "exit", id: 1, code: null, isExpected: false });
const loss = (id: number) => at(2, { what: "lost", id, hasLostData: true });

const cases: readonly [title: string, events: LedgerEvent[], found: string[], recipe?: RecipeName][] = [
  [
    "a handover in order is no violation",
    [hold(1, "enter", 1, 1), hold(2, "abort", 1, 1), hold(3, "enter", 2, 2)],
    [],
  ],
  [
    "a claim after the next grant is two holders",
    [hold(1, "enter", 1, 1, "lock"), hold(2, "enter", 2, 2, "lock"), hold(3, "leave", 1, 1, "lock")],
    ["two holders"],
  ],
  [
    "an abort after the next grant is two holders",
    [hold(1, "enter", 1, 1), hold(2, "enter", 2, 2), hold(3, "abort", 1, 1)],
    ["two holders"],
  ],
  [
    "events count by their time, not their line",
    [hold(1, "enter", 1, 1), hold(3, "enter", 2, 2), hold(2, "beat", 1, 1)],
    [],
  ],
  [
    "a paused process may see its signal late",
    [...stalled, hold(15.01, "abort", 1, 1)],
    ["permitted two holders"],
  ],
  [
    "a paused process may not claim its hold afterwards",
    [...stalled, hold(15.01, "beat", 1, 1)],
    ["two holders"],
  ],
  [
    "a token must rise, even after a permitted loss",
    [excuse, hold(1, "enter", 1, 7), hold(2, "enter", 2, 7)],
    ["token"],
  ],
  [
    "a slot must not run twice, even after a permitted loss",
    [excuse, slot(1, 2000), slot(2, 2000)],
    ["slot"],
  ],
  [
    "a slot may run twice if an archive has lost its end",
    [excuse, slot(1, 2000), crash, slot(10, 2000)],
    ["permitted slot"],
    "archive",
  ],
  ["a counter must not repeat a value", [count(1, 3, 5), count(2, 4, 5)], ["counter"]],
  ["a counter must not fall", [count(1, 2, 5), count(3, 4, 4)], ["counter"]],
  ["overlapping counts may return in any order", [count(1, 2, 5), count(1, 3, 4)], []],
  [
    "a missing write is reported once",
    [write(1, "a"), write(2, "b"), audit(5, ["b"]), audit(6, ["b"])],
    ["lost write"],
  ],
  ["a write during the audit may be missing", [write(4.9, "a"), audit(5, [])], []],
  ["the loss of one disk must lose no write", [write(1, "a"), loss(1), audit(5, [])], ["lost write"]],
  [
    "the loss of two disks may lose writes",
    [write(1, "a"), loss(1), loss(2), audit(5, [])],
    ["permitted lost write"],
  ],
  [
    "an archive must lose nothing in an orderly stop",
    [excuse, write(8, "a"), audit(15, [])],
    ["lost write"],
    "archive",
  ],
  [
    "an archive may lose its last seconds in a crash",
    [excuse, write(4, "a"), write(8, "b"), crash, audit(15, [])],
    ["permitted lost write"],
    "archive",
  ],
  [
    "an archive must keep older writes in a crash",
    [excuse, write(1, "a"), write(8, "b"), crash, audit(15, [])],
    ["lost write"],
    "archive",
  ],
  ["a replica must be able to read the map", [at(19, { what: "unaudited" })], ["audit"]],
];

for (const [title, events, found, recipe] of cases)
  test(`judge: ${title}`, () => assert.deepEqual(findings(events, recipe), found));

test("judge: a later episode must keep earlier writes, and inherits no excuse", () => {
  const begin = (seconds: number) => at(seconds, { what: "begin", name: "deploy", recipe: "deployment" });
  const ledger = [
    begin(0),
    excuse,
    write(1, "a"),
    at(2, { what: "end" }),
    begin(3),
    audit(5, []),
    at(6, { what: "end" }),
  ];
  assert.deepEqual(judge(ledger)[1]?.violations, [
    { kind: "lost write", text: "1 of 1 writes are missing", excuse: null },
  ]);
});

test("judge: a violation between two episodes belongs to the earlier one", () => {
  assert.deepEqual(findings([slot(19, 2000), slot(21, 2000)]), ["slot"]);
});

const withGaps = [
  ...locks,
  start(0, 1),
  ...singleton(0, 2, 1),
  ...singleton(3, 5, 2),
  ...singleton(11, 13, 3),
  ...singleton(15, 20, 4),
];

test("judge: a pause is the sum of the gaps over 1.5 s", () => {
  assert.deepEqual(episodeOf(withGaps).pausesMs, { lock: 0, singleton: 8000, write: 20_000 });
});

test("judge: a pause leaves out the time in which no working release runs", () => {
  const doomed = at(9, { what: "start", id: 4, pod: "app", bug: "after-join" });
  const events = [
    start(0, 1),
    ...singleton(0, 8, 1),
    crash,
    doomed,
    start(12, 2),
    start(13, 3),
    ...singleton(14, 20, 2),
  ];
  assert.equal(episodeOf(events).pausesMs.singleton, 3000);
});

test("judge: counts missed slots and failed calls, and finds the longest write", () => {
  const failure = at(3, { what: "error", id: 1, message: "no-leader" });
  const { missedSlots, failedCalls, longestWriteMs } = episodeOf([
    slot(1, 2000),
    slot(7, 8000),
    failure,
    count(1, 3, 1),
    write(4, "a"),
  ]);
  assert.deepEqual([missedSlots, failedCalls, longestWriteMs], [2, 1, 2000]);
});

test("report: a pause fails the run only if it exceeds its operation's target", () => {
  const [oom, partition] = [episodeOf(withGaps), episodeOf(withGaps, "vms", "partition:15@0")];
  assert.match(
    describeTable([oom, partition]),
    /\| oom \| 1 \| 8.0 s \| 4 s, MISSED .*\n\| partition \| 1 \| 8.0 s \| 11 s, met /,
  );
  assert.equal(summarize([oom], true).outcome, "failed");
  assert.equal(summarize([partition], true).outcome, "passed");
  assert.equal(summarize([partition], false).outcome, "inconclusive");
});

test("report: only a bad deploy is forgiven the back-off, and only that of a process that was ready", () => {
  const backOff = at(6, { what: "back-off", id: 2, forMs: 4000 });
  const events = [...withGaps, at(1, { what: "ready", id: 2 }), backOff];
  assert.match(
    describeTable([episodeOf(events, "deployment", "bad-deploy:late")]),
    /8.0 s \| 5 s, met without the back-off/,
  );
  assert.match(describeTable([episodeOf([...withGaps, backOff], "deployment", "bad-deploy:late")]), /MISSED/);
  assert.match(describeTable([episodeOf(events, "deployment", "deploy")]), /MISSED/);
});

test("report: a disturbed episode proves no pause, but a violation or a person fails it", () => {
  const outcomeWith = (...events: LedgerEvent[]) =>
    summarize([episodeOf([start(0, 1), ...singleton(0, 5, 1, 0.25), ...events])], true).outcome;
  assert.equal(outcomeWith(), "inconclusive");
  assert.equal(outcomeWith(slot(1, 2000), slot(2, 2000)), "failed");
  assert.equal(outcomeWith(at(9, { what: "person", action: "restarted all replicas" })), "failed");
});
