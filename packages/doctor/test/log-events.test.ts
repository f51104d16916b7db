import assert from "node:assert/strict";
import { test } from "node:test";
import { failureReasons, lifeCycleReasons, logEvents } from "@quorate/foundation/log-events";
import { assertFileHolds } from "@quorate/testkit";
import { LogReader } from "../src/index.ts";
import { catalogue } from "../src/problems/catalogue.ts";
import { logEventsPage } from "./log-events-page.ts";
import { examineLogs, type Fields, found, type QuorateLine, quorate } from "./written-logs.ts";

function eventsOf(lines: readonly string[]) {
  const reader = new LogReader();
  const take = reader.file("a.log");
  for (const line of lines) take(line);
  return reader.finish().events;
}

const samples: Fields = { peer: "b", voters: ["a"], initialCluster: [], alarm: "NOSPACE", error: "an error" };

/** One line for each code, with its level and its required fields. */
function everyCode(message: (code: string) => string): readonly QuorateLine[] {
  return Object.entries(logEvents).map(([event, [level, ...names]], at) => {
    const fields = Object.fromEntries(names.map((name) => [name, samples[name] ?? 2000]));
    return [at, 1, message(event), { level, event, ...fields }];
  });
}

test("every warning or error code is classified, and its problems are in the catalogue", () => {
  for (const line of everyCode(() => "text")) {
    for (const { kind, problem } of eventsOf(quorate("a", [line]))) {
      assert.notEqual(kind, "unrecognized", JSON.stringify(line));
      if (kind === "problem") assert.ok(catalogue.has(problem), problem);
    }
  }
});

test("rewording every message changes neither the events nor the diagnosis", () => {
  const judged = (message: (code: string) => string) => {
    const lines = quorate("a", everyCode(message));
    const events = eventsOf(lines).map(({ text: _text, ...event }) => event);
    const { outcome, findings } = examineLogs({ "a.log": lines });
    return { events, outcome, findings: findings.map(({ evidence: _evidence, ...finding }) => finding) };
  };
  const original = judged((code) => code);
  assert.ok(original.events.length > 50 && original.findings.length > 0);
  for (const message of ["", "is leader now", "alarm CORRUPT for c"])
    assert.deepEqual(
      judged(() => message),
      original,
    );
});

test("a warning with a code of a later release is unrecognized, whatever its message", () => {
  const lines = quorate("a", [[0, 1, "is leader now", { level: "warn", event: "from-the-future" }]]);
  assert.deepEqual(
    eventsOf(lines).map(({ kind }) => kind),
    ["unrecognized"],
  );
});

test("a name that stays unresolved is found although the peer connects to this member", () => {
  const dial = { level: "warn", event: "peer-unreachable", peer: "b", error: "getaddrinfo ENOTFOUND b.test" };
  const lines = quorate("a", [
    [0, 1, "", dial],
    [3, 1, "", { event: "peer-active", peer: "b" }],
    [60, 1, "", { ...dial, ongoingMs: 60_000 }],
  ]);
  assert.deepEqual(found(examineLogs({ "a.log": lines })), ["warning dns: b"]);
});

const failures: readonly (readonly [text: string, reason: string, problem: string])[] = [
  ["d is in use by another running member; stop that one", "data-locked", "directory-locked"],
  [
    "cannot listen on 127.0.0.1:2379: the port is in use. Stop what uses it",
    "address-in-use",
    "address-in-use",
  ],
  ["d/log/log-01: ENOSPC: no space left on device, write", "disk-full", "disk-full"],
  ["d/log/log-01: Unknown system error -122: Unknown system error -122, write", "disk-full", "disk-full"],
  ["cannot open d/state/data.mdb: MDB_INVALID: File is not an LMDB file", "corrupt-state", "corrupt-state"],
  [
    "d/log/identity at byte 0: the identity is damaged. Do not start this member again with this data",
    "corrupt-log",
    "corrupt-log",
  ],
  [
    "d/log/identity: written in format version 9, and this program knows versions up to 2",
    "newer-format",
    "newer-format",
  ],
  [
    "--log-level loud: it must be debug, info, warn, error, dpanic, panic or fatal",
    "bad-configuration",
    "bad-settings",
  ],
];

test("a line of join()'s default log means what its code says, not a failed start", () => {
  const kindsOf = (last: string) =>
    eventsOf([...quorate("a", [[0, 0, "starting"]]), last]).map(({ kind }) => kind);
  const [asJson = ""] = quorate("a", [
    [1, 0, "slow", { level: "warn", event: "disk-slow", durationMs: 900 }],
  ]);
  assert.deepEqual(kindsOf("quorate: slow event=disk-slow durationMs=900"), kindsOf(asJson));
  assert.equal(kindsOf("quorate: no space event=member-failed reason=disk-full").at(-1), "failed");
});

test("a failed start names its problem by its reason, or by its text if the reason is other", () => {
  const problemOf = (last: string) => eventsOf([...quorate("a", [[0, 0, "starting"]]), last]).at(-1)?.problem;
  for (const [text, reason, problem] of failures) {
    assert.equal(problemOf(`quorate: reworded (event=start-failed reason=${reason})`), problem);
    assert.equal(problemOf(`quorate: ${text} (event=start-failed reason=other)`), problem);
    assert.ok(catalogue.has(problem));
  }
});

test("logs without event codes are never healthy, and the verdict says that nothing was recognized", () => {
  const logs = Object.fromEntries(
    ["a", "b", "c"].map((name) => [`${name}.log`, quorate(name, [[1, 1, "the leader is a"]])]),
  );
  const { outcome, verdict } = examineLogs(logs);
  assert.equal(outcome, "unknown");
  assert.match(verdict, /no line of Quorate has an event code, so none was recognized/);
  const coded = quorate("d", [[0, 0, "starting"]]);
  assert.doesNotMatch(examineLogs({ ...logs, "d.log": coded }).verdict, /event code/);
});

test("docs/reference/log-events.md is up to date, and lists every code and every reason", () => {
  const command = "npm test -- packages/doctor/test/log-events.test.ts";
  const page = logEventsPage(command);
  assertFileHolds(new URL("../../../docs/reference/log-events.md", import.meta.url), page, command);
  const reasons = [failureReasons, lifeCycleReasons].flatMap((table) => Object.entries(table));
  for (const [reason, meaning] of reasons)
    assert.ok(page.includes(`\n| \`${reason}\` | ${meaning}. |\n`), reason);
  const rows = page.matchAll(/^\| `([\w-]+)` \| (debug|info|warn|error|fatal) \| .+ \| (.*) \|$/gm);
  assert.deepEqual(
    Array.from(rows, ([, code, level, fields = ""]) => [code, [level, ...(fields.match(/\w+/g) ?? [])]]),
    Object.entries(logEvents),
    "every code needs a docstring of one line",
  );
});

test("a finding has the reason of the life cycle, and a wait that has ended is no finding", () => {
  const reasons = (...lines: QuorateLine[]) =>
    examineLogs({ "a.log": quorate("a", lines) }).findings.flatMap(({ reason }) => reason ?? []);
  const waiting: QuorateLine = [
    0,
    0,
    "text",
    { level: "info", event: "join-waiting", reason: "archive-unknown", error: "503" },
  ];
  const ready: QuorateLine = [9, 1, "text", { level: "info", event: "ready" }];
  assert.doesNotMatch(
    JSON.stringify(examineLogs({ "a.log": quorate("a", [waiting, ready]) })),
    /no rule explains/,
  );
  assert.deepEqual(reasons(waiting), ["archive-unknown"]);
  assert.deepEqual(reasons(waiting, ready), []);
  assert.deepEqual(
    reasons([0, 1, "text", { level: "warn", event: "identity-conflict", reason: "copy", error: "text" }]),
    ["copy"],
  );
});
