import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { stripVTControlCharacters } from "node:util";
import type { SourcedEvent } from "@quorate/member";
import { Role } from "@quorate/raft";
import { AlarmType } from "@quorate/store";
import { eventLine, type LoggedEvent } from "../src/log/event-lines.ts";
import { EventLog } from "../src/log/event-log.ts";
import { consoleLine, openLog } from "../src/log/log.ts";
import { LogSink } from "../src/log/log-sink.ts";

function scratch(context: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), "quorate-daemon-"));
  context.after(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

const nameOf = (id: number): string => `m${id}`;
const line = (told: LoggedEvent, least: "debug" | "info" = "debug") =>
  eventLine(told, nameOf, least === "debug");

test("events are mapped to log lines", () => {
  const volume = { path: "/d", totalBytes: 100, freeBytes: 10, uses: { log: 20, database: 70, backups: 0 } };
  const table: readonly (readonly [SourcedEvent, string])[] = [
    [
      { source: "member", event: { kind: "leader-changed", lead: 2, term: 3, role: 0 } },
      'leader-changed {"peer":"m2"}',
    ],
    [{ source: "member", event: { kind: "leader-changed", lead: 0, term: 3, role: 0 } }, "debug {}"],
    [
      { source: "member", event: { kind: "paused", pausedMs: 20.4 } },
      'debug {"source":"member","pausedMs":20.4}',
    ],
    [
      { source: "member", event: { kind: "room-low", volume } },
      'disk-space-low {"freeBytes":10,"error":"database 70 B, log 20 B; 10 B of 100 B free at /d"}',
    ],
    [
      { source: "member", event: { kind: "room-exhausted", volume } },
      'disk-space-exhausted {"freeBytes":10,"error":"database 70 B, log 20 B; 10 B of 100 B free at /d"}',
    ],
    [{ source: "member", event: { kind: "room-restored", former: "full" } }, "disk-space-restored {}"],
    [{ source: "member", event: { kind: "paused", pausedMs: 2000 } }, 'process-stalled {"pausedMs":2000}'],
    [
      { source: "member", event: { kind: "peer-failed", peer: 3, silentMs: 1500.7 } },
      'peer-silent {"peer":"m3","silentMs":1501}',
    ],
    [
      { source: "member", event: { kind: "peer-suspected", peer: 3, silentMs: 300 } },
      'debug {"silentMs":300}',
    ],
    [
      { source: "member", event: { kind: "disk-write", entries: 3, durationMs: 2 } },
      'debug {"source":"member","entries":3,"durationMs":2}',
    ],
    [
      { source: "raft", event: { id: 1, term: 2, kind: "campaign-started", transfer: false } },
      "election-started {}",
    ],
    [
      {
        source: "transport",
        event: { kind: "messages-dropped", peer: 2, lane: "bulk", cause: "queue-full", count: 4 },
      },
      'messages-dropped {"peer":"m2","lane":"bulk","cause":"queue-full","count":4}',
    ],
  ];
  for (const [told, expected] of table) {
    const made = line(told);
    assert.equal(`${made?.[0]} ${JSON.stringify(made?.[2] ?? {})}`, expected);
  }
});

test("client data is never logged, even for an unknown event", () => {
  const secret = Buffer.from("secret");
  assert.equal(
    line({
      source: "raft",
      event: { kind: "message-received", message: { entries: [{ data: secret }] } } as LoggedEvent["event"],
    }),
    null,
  );
  const made = line({
    source: "store",
    event: { kind: "brand-new", count: 2, entry: { data: secret }, list: ["secret"] } as LoggedEvent["event"],
  });
  assert.deepEqual(made, ["debug", "brand new", { source: "store", count: 2 }]);
});

test("no line is built for an event below the log level", () => {
  assert.equal(line({ source: "member", event: { kind: "brand-new" } }, "info"), null);
});

test("the logger tracks term, commit index and leader", async () => {
  const log = new EventLog([{ id: 2, name: "b" }]);
  const tell = (told: SourcedEvent): void => log.take(told);
  assert.deepEqual(log.position, { term: 0, index: 0 });
  tell({ source: "raft", event: { id: 1, term: 4, kind: "commit-advanced", from: 1, commit: 9 } });
  assert.deepEqual(log.position, { term: 4, index: 9 });
  tell({ source: "raft", event: { id: 1, term: 5, kind: "campaign-started", transfer: false } });
  assert.deepEqual(log.position, { term: 5, index: 9 });
  tell({ source: "member", event: { kind: "leader-changed", lead: 2, term: 5, role: 0 } });
  await log.leaderKnown;
});

/** The log of member a, whose peers are b and c, with a clock that the test moves. */
function recordedLog() {
  const clock = { nowMs: 0 };
  const members = ["a", "b", "c"].map((name, at) => ({ id: at + 1, name }));
  const events = new EventLog(members, () => clock.nowMs);
  const lines: string[] = [];
  events.open({
    isEnabled: (level) => level !== "debug",
    write: (...[code, , fields = {}]) => void lines.push([code, ...Object.values(fields)].join("; ")),
    forServer: { write: () => undefined },
    lineCount: () => lines.length,
    reopen: () => undefined,
    drain: () => Promise.resolve(),
    flushNow: () => undefined,
  });
  return { clock, members, events, lines, tell: (told: SourcedEvent) => events.take(told) };
}

test("a persistent problem is logged again after a minute or 12 lines, with the latest error", () => {
  const { clock, events, lines, tell } = recordedLog();
  const remindAt = (nowMs: number): string[] => {
    clock.nowMs = nowMs;
    const before = lines.length;
    events.remind();
    return lines.slice(before);
  };
  tell({ source: "member", event: { kind: "peer-failed", peer: 2, silentMs: 900 } });
  const dial = {
    kind: "dial-failed",
    peer: 2,
    lane: "bulk",
    address: "b:1",
    cause: "error",
    retryMs: 1,
  } as const;
  tell({ source: "transport", event: { ...dial, text: "ECONNREFUSED" } });
  assert.deepEqual(remindAt(59_000), []);
  assert.deepEqual(remindAt(60_000), ["peer-silent; b; 900; ECONNREFUSED; refused; 60000"]);
  assert.deepEqual(remindAt(61_000), []);
  for (let count = 0; count < 12; count++)
    tell({ source: "member", event: { kind: "paused", pausedMs: 600 } });
  assert.equal(remindAt(62_000).length, 1);
  tell({ source: "member", event: { kind: "peer-alive", peer: 2, silentMs: 0 } });
  assert.deepEqual(remindAt(200_000), []);

  tell({ source: "transport", event: { ...dial, text: "ENOTFOUND" } });
  assert.deepEqual(remindAt(260_000), ["peer-unreachable; b; b:1; error; ENOTFOUND; dns; 60000"]);
  const link = {
    peer: 2,
    lane: "bulk",
    direction: "out",
    address: "b:1",
    version: 1,
    incarnation: 1,
  } as const;
  tell({ source: "transport", event: { kind: "connected", ...link } });
  assert.deepEqual(remindAt(400_000), []);

  // A restart or a snapshot changes the alarms without an event.
  let alarms = [{ alarm: AlarmType.noSpace, memberId: 3n }];
  events.watchAlarms(() => alarms);
  assert.deepEqual(remindAt(401_000), ["alarm-raised; NOSPACE; c"]);
  assert.deepEqual(remindAt(461_000), ["alarm-raised; NOSPACE; c; 60000"]);
  alarms = [];
  assert.deepEqual(remindAt(462_000), ["alarm-cleared; NOSPACE; c"]);
  assert.deepEqual(remindAt(600_000), []);
});

test("added and removed members are logged by name, but not when old changes are replayed", () => {
  const { clock, members, events, lines, tell } = recordedLog();
  const change = (voters: number[], updateNames: () => unknown = () => undefined): void => {
    const config = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    tell({ source: "raft", event: { id: 1, term: 1, kind: "config-switched", config } });
    updateNames();
    tell({ source: "member", event: { kind: "membership", step: "in-force", message: "" } });
  };
  change([1, 2]);
  change([1, 2, 3]);
  tell({ source: "member", event: { kind: "leader-changed", lead: 2, term: 1, role: Role.follower } });
  tell({ source: "member", event: { kind: "peer-failed", peer: 3, silentMs: 900 } });
  change([1, 2], () => members.pop());
  tell({ source: "member", event: { kind: "peer-failed", peer: 3, silentMs: 500 } });
  change([1, 2, 255], () => members.push({ id: 255, name: "c" }));
  clock.nowMs = 100_000;
  events.remind();
  assert.deepEqual(
    lines.filter((text) => /^(?:member-|peer-)/.test(text)),
    ["peer-silent; c; 900", "member-removed; c; 3", "member-added; c; ff"],
  );
});

test("role and leader changes are logged with their reasons, for every term", () => {
  const { lines, tell } = recordedLog();
  const led = (lead: number, term: number): SourcedEvent => ({
    source: "member",
    event: { kind: "leader-changed", lead, term, role: Role.follower },
  });
  const core = (term: number, role: Role): SourcedEvent => ({
    source: "raft",
    event: { id: 1, term, kind: "role-changed", role, lead: 0 },
  });
  tell(led(2, 1));
  tell({ source: "raft", event: { id: 1, term: 1, kind: "campaign-started", transfer: false } });
  for (const term of [2, 3]) {
    tell(core(term - 1, Role.preCandidate));
    tell(core(term, Role.candidate));
  }
  tell(core(3, Role.leader));
  tell(led(1, 3));
  tell({ source: "raft", event: { id: 1, term: 3, kind: "stepped-down", cause: "quorum-inactive" } });
  tell(core(3, Role.follower));
  assert.deepEqual(lines, [
    "leader-changed; b",
    "election-started; b; heartbeat timeout",
    "became-candidate; heartbeat timeout",
    "became-candidate; heartbeat timeout",
    "became-leader",
    "leader-changed; a; 2; b; heartbeat timeout",
    "stepped-down; quorum inactive",
    "became-follower; no quorum",
  ]);
});

test("repeatedly refused connections do not flood the log", async (context) => {
  const path = join(scratch(context), "log");
  const events = new EventLog([]);
  const log = openLog(
    { level: "info", format: "json", targets: [{ kind: "file", path }] },
    { node: "a", position: () => events.position, isColoured: () => false },
  );
  events.open(log);
  const refuse = (address: string): void =>
    events.take({
      source: "transport",
      event: { kind: "stranger-dropped", address, cause: "error", text: "TLS: its certificate was revoked" },
    } as LoggedEvent);
  for (let port = 1; port <= 20; port++) refuse(`10.0.0.1:${port}`);
  refuse("10.0.0.2:1");
  await log.drain();
  const lines = readFileSync(path, "utf8").trimEnd().split("\n");
  assert.equal(lines.length, 6);
  assert.match(lines[0] ?? "", /its certificate was revoked/);
  assert.match(lines[5] ?? "", /10\.0\.0\.2.*"leftOut":15/);
});

test("lines go to every target, in JSON with the fixed fields", async (context) => {
  const dir = scratch(context);
  const targets = ["one.log", "two/three.log"].map((name) => ({
    kind: "file" as const,
    path: join(dir, name),
  }));
  const log = openLog(
    { level: "info", format: "json", targets },
    { node: "a", position: () => ({ term: 3, index: 14 }), isColoured: () => false },
  );
  log.write("debug", "not this one");
  log.write("transfer-timed-out", "look", { peer: "b" });
  await log.drain();
  for (const { path } of targets) {
    const { ts, ...rest } = JSON.parse(readFileSync(path, "utf8")) as Record<string, unknown>;
    assert.match(String(ts), /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
    assert.deepEqual(rest, {
      level: "warn",
      service: "quorate",
      node: "a",
      term: 3,
      index: 14,
      event: "transfer-timed-out",
      peer: "b",
      msg: "look",
    });
  }
});

test("a log file that cannot be opened is named in the error", (context) => {
  const path = join(scratch(context), "file");
  const open = (at: string) =>
    openLog(
      { level: "info", format: "json", targets: [{ kind: "file", path: at }] },
      { node: "a", position: () => ({ term: 0, index: 0 }), isColoured: () => false },
    );
  open(path);
  assert.throws(
    () => open(join(path, "below")),
    /cannot write the log to .*\/below: .*; correct --log-outputs$/,
  );
});

test("the human-readable format has columns, and escapes client input", () => {
  const fields = {
    level: "warn",
    ts: "2026-11-21T08:03:07.202Z",
    service: "quorate",
    node: "a",
    term: 3,
    index: 14,
  };
  assert.equal(consoleLine({ ...fields, msg: "stopped" }, false), "08:03:07.202 WARN  a t3 i14   stopped");
  assert.equal(
    consoleLine(
      { ...fields, msg: "refused", peer: "b\u001b[31m", text: "two words", list: ["x"], empty: "" },
      false,
    ),
    `08:03:07.202 WARN  a t3 i14   ${"refused".padEnd(44)} peer=b\\u001b[31m text="two words" list=["x"] empty=""`,
  );
  assert.equal(
    stripVTControlCharacters(consoleLine({ ...fields, msg: "stopped" }, true)),
    "08:03:07.202 WARN  a t3 i14   stopped",
  );
});

test("lines are written in order, and reopening the file splits none", async (context) => {
  const path = join(scratch(context), "file");
  const sink = new LogSink(path);
  for (let number = 0; number < 1000; number++) {
    sink.write(`${number}\n`);
    if (number === 500) {
      renameSync(path, `${path}.1`);
      sink.reopen();
    }
  }
  await sink.drain();
  const text = readFileSync(`${path}.1`, "utf8") + readFileSync(path, "utf8");
  assert.equal(text, Array.from({ length: 1000 }, (_, number) => `${number}\n`).join(""));
  await sink.drain();
});

test("a full log sink drops lines and counts them", async (context) => {
  const sink = new LogSink(join(scratch(context), "file"));
  const megabyte = "x".repeat(1024 * 1024);
  for (let number = 0; number < 10; number++) sink.write(megabyte);
  assert.equal(sink.takeDropped(), 2);
  assert.equal(sink.takeDropped(), 0);
  await sink.drain();
  sink.write("there is room again\n");
  assert.equal(sink.takeDropped(), 0);
});

test("failed log writes are counted and do not throw", {
  skip: existsSync("/dev/full") ? false : "there is no /dev/full here",
}, async () => {
  const sink = new LogSink("/dev/full");
  sink.write("no room for this\n");
  await sink.drain();
  assert.equal(sink.takeDropped(), 1);
});

/** Runs a script with `sink` open on a path, in a process of its own, and returns the exit code. Null: it hung. */
function runWithSink(path: string, script: string): number | null {
  const source = `
    import { closeSync, constants, openSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
    import { LogSink } from ${JSON.stringify(import.meta.resolve("../src/log/log-sink.ts"))};
    const path = ${JSON.stringify(path)};
    const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const sink = new LogSink(path);
    ${script}`;
  const options = { timeout: 15_000, killSignal: "SIGKILL" } as const;
  return spawnSync(process.execPath, ["--input-type=module", "--eval", source], options).status;
}

for (const [what, script] of Object.entries({
  "does not read does not block process exit": `
    sink.write("x".repeat(1024 * 1024));
    sink.write("last words");
    setTimeout(() => { sink.flushNow(); process.exit(0); }, 50);`,
  "has gone does not block reopening": "closeSync(reader); sink.reopen();",
})) {
  test(`a named pipe whose reader ${what}`, { skip: process.platform === "win32" }, (context) => {
    const path = join(scratch(context), "pipe");
    execFileSync("mkfifo", [path]);
    assert.equal(runWithSink(path, script), 0);
  });
}
