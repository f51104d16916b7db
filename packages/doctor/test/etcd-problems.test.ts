/**
 * etcd's lines that state a problem, in the wordings of 3.2 to 3.7, and those that look alarming and are not.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Diagnosis, type LogEvent, LogReader } from "../src/index.ts";
import { examineLogs, type Fields, found } from "./written-logs.ts";

/** A line of the given second. */
type Writer = (second: number) => string;

function zap(level: string, msg: string, fields: Fields = {}): Writer {
  return (second) =>
    JSON.stringify({
      level,
      ts: `2026-12-20T10:00:${10 + second}.000Z`,
      caller: "etcdserver/server.go:1",
      msg,
      ...fields,
    });
}

/** capnslog; `text` begins with the level. */
function plain(text: string): Writer {
  return (second) => `2026-12-20 10:00:${10 + second}.000000 ${text}`;
}

/** journald, which drops the level. */
function journal(text: string): Writer {
  return (second) => `Dec 20 10:00:${10 + second} m etcd[7]: ${text}`;
}

function raw(text: string): Writer {
  return () => text;
}

function fatal(error: string): Writer {
  return zap("fatal", "discovery failed", { error });
}

function examine(...lines: readonly Writer[]): Diagnosis {
  return examineLogs({ "m.log": lines.map((write, second) => write(second)) });
}

function eventsOf(write: Writer): readonly LogEvent[] {
  const reader = new LogReader();
  reader.file("m.log")(write(0));
  return reader.finish().events;
}

const db = "/data/member/snap/db";
const start = zap("info", "starting an etcd server");
const ready = zap("info", "ready to serve client requests");

/** By severity and rule: what the title must say, and the lines that each lead to it alone. */
const problems: readonly (readonly [string, RegExp, ...Writer[]])[] = [
  [
    "critical damaged-data",
    /damaged write-ahead log/,
    fatal("walpb: crc mismatch"),
    fatal(
      "wal: max entry size limit exceeded, recBytes: 90, fileSize(64) - offset(8) - padBytes(6) = entryLimit(50)",
    ),
    fatal("proto: Record: illegal tag 0 (wire type 0)"),
    zap("fatal", "failed to read WAL, cannot be repaired", { error: "unexpected EOF" }),
    plain("C | etcdserver: read wal error (walpb: crc mismatch) and cannot be repaired"),
    journal("walpb: crc mismatch"),
  ],
  [
    "critical damaged-data",
    /WAL and its snapshots/,
    zap("fatal", "failed to open WAL", { error: "wal: file not found" }),
    plain("C | etcdserver: read wal error (wal: snapshot not found) and cannot be repaired"),
  ],
  [
    "critical damaged-data",
    /damaged snapshot/,
    zap("warn", "snap file is corrupt", { path: "1.snap" }),
    plain("E | snap: corrupted snapshot file 1.snap: crc mismatch"),
  ],
  [
    "critical damaged-data",
    /older than its snapshot/,
    zap("panic", "failed to recover v3 backend from snapshot", {
      error: "failed to find database snapshot file (snap: snapshot file doesn't exist)",
    }),
    plain(`C | etcdmain: database file (${db}) of the backend is missing`),
  ],
  [
    "critical damaged-data",
    /damaged database/,
    raw("panic: freepages: failed to get all reachable pages (page 9: out of bounds: 4)"),
    raw("panic: assertion failed: Page expected to be: 25, but self identifies as 0"),
    raw("panic: invalid freelist page: 3, page type is leaf"),
    zap("panic", "failed to open database", { error: "invalid database" }),
    plain(`C | mvcc/backend: cannot open database at ${db} (checksum error)`),
  ],
  ["critical damaged-data", /probably damaged/, raw("fatal error: fault")],
  [
    "critical lost-entries",
    /tocommit\(80\)/,
    zap(
      "panic",
      "tocommit(80) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?",
    ),
  ],
  [
    "info repaired-log",
    /incomplete last record/,
    zap("info", "repaired WAL", { error: "unexpected EOF" }),
    plain("I | etcdserver: repaired WAL error (unexpected EOF)"),
  ],
  [
    "critical disk-full",
    /no space left/,
    zap("fatal", "failed to commit tx", { error: `write ${db}: no space left on device` }),
    zap("fatal", "failed to read WAL, cannot be repaired", { error: "no space left on device" }),
    zap("warn", "failed to defragment", { error: "no space left on device" }),
    journal("create wal error: no space left on device"),
  ],
  [
    "critical disk-error",
    /I\/O error/,
    zap("fatal", "failed to save Raft hard state and entries", { error: "input/output error" }),
  ],
  [
    "critical disk-error",
    /read-only/,
    fatal("cannot access data directory: open /data/.touch: read-only file system"),
  ],
  [
    "critical permissions",
    /permission/,
    zap("panic", "failed to open database", { error: `open ${db}: permission denied` }),
    journal("error listing data dir: open /data: permission denied"),
  ],
  [
    "critical data-directory",
    /cannot lock/,
    zap("fatal", "failed to open WAL", { error: "fileutil: file already locked" }),
  ],
  [
    "warning data-directory",
    /waiting for the lock/,
    zap("info", "db file is flocked by another process, or taking too long"),
    plain(`W | etcdserver: another etcd process is using "${db}" and holds the file lock.`),
  ],
  [
    "critical open-files",
    /run out/,
    plain("I | http: Accept error: accept tcp [::]:2379: accept4: too many open files; retrying in 1s"),
    zap("warn", "failed to get file descriptor usage", { error: "open /proc/self/fd: too many open files" }),
  ],
  ["warning open-files", /close to/, zap("warn", "80% of file descriptors are used")],
  ["critical out-of-memory", /memory/, raw("fatal error: runtime: out of memory")],
  [
    "critical listen-address",
    /in use/,
    fatal("listen tcp 10.0.0.1:2380: bind: address already in use"),
    journal("listen tcp 10.0.0.1:2380: bind: address already in use"),
  ],
  [
    "critical listen-address",
    /does not have/,
    fatal("listen tcp 10.0.0.1:2380: bind: cannot assign requested address"),
  ],
  ["critical configuration", /-enable-v2/, raw("flag provided but not defined: -enable-v2")],
  [
    "critical configuration",
    /ETCD_NAME/,
    zap("fatal", "conflicting environment variable is shadowed by corresponding command-line flag", {
      "environment-variable": "ETCD_NAME",
    }),
  ],
  [
    "critical configuration",
    /no advertised/,
    zap("warn", "failed to verify flags", {
      error: "--advertise-client-urls is required when --listen-client-urls is set explicitly",
    }),
  ],
  [
    "critical configuration",
    /not listed/,
    fatal('couldn\'t find local name "x" in the initial cluster configuration'),
  ],
  [
    "critical configuration",
    /peer URL/,
    fatal(
      "--initial-advertise-peer-urls has http://a:2380 but missing from --initial-cluster=m=http://b:2380",
    ),
  ],
  [
    "critical configuration",
    /invalid setting/,
    plain(
      "E | etcdmain: error verifying flags, --election-timeout[100ms] should be at least as 5 times as --heartbeat-interval[100ms]. See 'etcd --help'.",
    ),
  ],
  [
    "critical configuration",
    /architecture/,
    raw("etcd on unsupported platform without ETCD_UNSUPPORTED_ARCH=arm64 set"),
  ],
  [
    "critical version",
    /cannot use its data/,
    zap("fatal", "invalid downgrade; server version is lower than determined cluster version"),
    plain(
      "C | etcdserver/membership: cluster cannot be downgraded (current version: 3.3.15 is lower than determined cluster version: 3.4).",
    ),
  ],
  ["critical version", /incompatible/, fatal("incompatible with current running cluster")],
  ["critical version", /v2 data/, zap("error", "illegal v2store content")],
  [
    "critical no-space",
    /quota/,
    zap("warn", "failed to apply request", { error: "etcdserver: no space" }),
    zap("warn", "message exceeded backend quota; raising alarm"),
    zap("warn", "/health error", { output: '{"health":"false","reason":"ALARM NOSPACE"}' }),
    plain("W | etcdserver: alarm raised alarm:NOSPACE "),
  ],
  [
    "warning rejected-requests",
    /too large/,
    zap("warn", "failed to apply request", { error: "etcdserver: request is too large" }),
  ],
  [
    "warning rejected-requests",
    /membership change/,
    zap("warn", "rejecting member add request; not enough healthy members"),
  ],
  [
    "warning overloaded",
    /fast enough/,
    zap("warn", "failed to revoke lease", { error: "etcdserver: too many requests" }),
  ],
  [
    "info overloaded",
    /send buffer/,
    zap("warn", "dropped internal Raft message since sending buffer is full (overloaded network)", {
      "remote-peer-active": true,
    }),
  ],
  ["info auth-failures", /tokens/, zap("warn", "invalid auth token")],
];

for (const [expected, title, ...lines] of problems) {
  test(`an etcd log line is diagnosed as ${expected}: ${title.source}`, () => {
    for (const line of lines) {
      const diagnosis = examine(line);
      assert.deepEqual(found(diagnosis), [`${expected}: m`], line(0));
      const [finding] = diagnosis.findings;
      assert.match(finding?.title ?? "", title, line(0));
      const remedy = finding?.remedy.join("\n") ?? "";
      assert.doesNotMatch(remedy, /quorate/);
      if (finding?.confidence !== "high") assert.doesNotMatch(remedy, /member remove|restore|aside/);
    }
  });
}

test("an exit on an unknown error gets no guessed cause", () => {
  for (const line of [fatal("something new"), raw("panic: send on closed channel")]) {
    const diagnosis = examine(start, line);
    assert.deepEqual(found(diagnosis), []);
    assert.equal(diagnosis.outcome, "unknown");
  }
});

test("the panic that repeats a fatal line without its error adds no second cause", () => {
  const message = "failed to recover v3 backend from snapshot";
  const diagnosis = examine(
    zap("panic", message, { error: "no space left on device" }),
    raw(`panic: ${message}`),
  );
  assert.deepEqual(found(diagnosis), ["critical disk-full: m"]);
});

test("a crash right after a repair of the log shows that the repair was not harmless", () => {
  const diagnosis = examine(
    zap("info", "repaired WAL"),
    zap("info", "restarting local member"),
    raw("panic: runtime error: invalid memory address"),
  );
  assert.deepEqual(found(diagnosis), ["critical damaged-data: m"]);
  assert.equal(diagnosis.findings[0]?.confidence, "medium");
});

test("a problem is over only when the member works again", () => {
  const full = fatal("no space left on device");
  assert.deepEqual(found(examine(start, full, start)), ["critical disk-full: m"]);
  assert.deepEqual(found(examine(start, full, start, ready)), ["warning disk-full: m"]);
  const locked = zap("info", "db file is flocked by another process, or taking too long");
  assert.deepEqual(found(examine(start, locked, ready)), ["info data-directory: m"]);
});

test("a quota alarm is resolved if its last event is a disarm", () => {
  const raised = zap("warn", "alarm raised", { alarm: "NOSPACE" });
  const disarmed = zap("warn", "alarm disarmed", { alarm: "NOSPACE" });
  assert.deepEqual(found(examine(raised, disarmed)), ["warning no-space: m"]);
  assert.deepEqual(found(examine(raised, disarmed, raised)), ["critical no-space: m"]);
});

/** The start of member 1a, with voters 1a, 1b and so on. */
function startWith(voters: number): readonly Writer[] {
  const ids = Array.from({ length: voters }, (_, at) => 26 + at);
  return [start, zap("info", `1a switched to configuration voters=(${ids.join(" ")})`)];
}

test("the remedy for a cluster's only member is restore, not removal", () => {
  const remedyOf = (voters: number): string =>
    examine(...startWith(voters), fatal("walpb: crc mismatch")).findings[0]?.remedy.join("\n") ?? "";
  assert.match(remedyOf(1), /^cp -a .*etcdutl snapshot restore/s);
  assert.doesNotMatch(remedyOf(1), /member remove/);
  assert.match(remedyOf(3), /^cp -a .*endpoint health.*snapshot save.*member remove/s);
});

test("different hashes blame a member only if a majority disagrees with it", () => {
  const differs = (peer: string, hash: number): Writer =>
    zap("warn", "found different hash values from remote peer", {
      "remote-peer-id": peer,
      "remote-peer-hash": hash,
    });
  const compaction = (hasQuorum: boolean): Writer =>
    zap("error", "Detected compaction hash mismatch", { "peer-ids": "1c", "quorum-exist": hasQuorum });
  const cases: readonly (readonly [voters: number, lines: readonly Writer[], blamed: string | null])[] = [
    [3, [differs("1b", 7), differs("1c", 7)], "1a"],
    [3, [differs("1b", 7), differs("1c", 8)], null],
    [3, [differs("1b", 7)], null],
    [5, [differs("1b", 7), differs("1c", 7)], null],
    [3, [compaction(true)], "1c"],
    [3, [compaction(false)], null],
    [3, [plain("W | etcdserver: alarm CORRUPT raised by peer 1b")], null],
  ];
  for (const [voters, lines, blamed] of cases) {
    const finding = examine(...startWith(voters), ...lines).findings.find(
      ({ rule }) => rule === "different-data",
    );
    assert.equal(finding?.confidence, blamed === null ? "medium" : "high");
    assert.equal(finding.remedy.join().includes("member remove"), blamed !== null);
    if (blamed !== null) assert.deepEqual(finding.members, [blamed]);
  }
});

test("warnings and errors of healthy members yield no event", () => {
  const lines = [
    zap("warn", "simple token is not cryptographically signed"),
    zap("warn", "check file permission", {
      error: 'directory "d" exist, but the permission is "drwxr-xr-x"',
    }),
    zap("warn", "failed to apply request", { error: "auth: permission denied" }),
    zap("warn", "failed to revoke lease", { error: "lease not found" }),
    zap("warn", "failed hash kv request", { error: "connection refused" }),
    zap("warn", "found different compact revision values from remote peer"),
    zap("warn", "failed to process Raft message", { error: "raft: stopped" }),
    zap("error", "failed to update storage version", { error: "missing term information" }),
    zap("error", "setting up serving from embedded etcd failed.", { error: "http: Server closed" }),
    plain("W | etcdserver: the local etcd version 3.3.15 is not up-to-date"),
  ];
  for (const line of lines) assert.deepEqual(eventsOf(line), [], line(0));
});

const meanings: readonly (readonly [Writer, Partial<LogEvent>])[] = [
  [plain("E | rafthttp: failed to find member 1b in cluster 2c"), { kind: "symptom" }],
  [plain("I | etcdmain: etcd Version: 3.2.32"), { kind: "started" }],
  [plain("I | etcdserver: saved snapshot at index 9"), { kind: "progress" }],
  [
    plain("I | etcdserver/membership: added member 1b [http://b:2380] to cluster 2c"),
    { kind: "member-added", peer: "1b" },
  ],
  [zap("info", "removed member", { "removed-remote-peer-id": "1b" }), { kind: "member-removed", peer: "1b" }],
  [
    zap("info", "1a switched to configuration voters=(26 18446744073709551615) learners=(28)"),
    { kind: "config", detail: '["1a","ffffffffffffffff"]' },
  ],
  [
    zap("info", "1a [term 2] received MsgTimeoutNow from 1b and starts an election to get leadership."),
    { kind: "hands-over", peer: "" },
  ],
  [zap("info", "1a no leader at term 2; dropping index reading msg"), { kind: "leaderless", term: 2 }],
  [
    plain("E | rafthttp: failed to dial 1b on stream MsgApp v2 (dial tcp: i/o timeout)"),
    { kind: "unheard", peer: "1b", detail: "dial tcp: i/o timeout" },
  ],
  [
    plain('W | rafthttp: health check for peer 1b could not connect: EOF (prober "ROUND_TRIPPER_SNAPSHOT")'),
    { kind: "unreachable", peer: "1b", detail: "EOF" },
  ],
  [
    journal("failed to send out heartbeat on time (deadline exceeded for 1.5s)"),
    { kind: "late-heartbeat", ms: 1500 },
  ],
  [
    plain("W | etcdserver: apply entries took too long [250ms for 1 entries]"),
    { kind: "slow-request", ms: 250 },
  ],
  [
    plain(
      `W | etcdserver: request "${"x".repeat(60_000)}" with result "size:4" took too long (2s) to execute`,
    ),
    { kind: "slow-request", ms: 2000 },
  ],
  [
    zap("warn", "failed to apply request", { request: "no space left on device", error: "timed out" }),
    { kind: "symptom" },
  ],
];

test("event fields are extracted from log lines", () => {
  for (const [line, parts] of meanings)
    assert.partialDeepStrictEqual(eventsOf(line), [parts], line(0).slice(0, 200));
});
