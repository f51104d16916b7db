/**
 * The log reader by itself: formats, times, who wrote what, and its memory budget.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { LogReader, type LogReaderOptions, type ReadLogs } from "../src/log-reader.ts";
import { type EtcdLine, etcd, type Logs, quorate } from "./written-logs.ts";

const startMs = Date.UTC(2026, 11, 20, 10);

function read(logs: Logs, options: LogReaderOptions = {}): ReadLogs {
  const reader = new LogReader({ nowMs: startMs + 1e9, ...options });
  for (const [name, lines] of Object.entries(logs)) {
    const take = reader.file(name);
    for (const line of lines) take(line);
  }
  return reader.finish();
}

const names = (logs: Logs): readonly string[] =>
  read(logs)
    .members.map(({ name }) => name)
    .sort();
const kinds = (...lines: string[]): readonly string[] => read({ m: lines }).events.map(({ kind }) => kind);
const secondsOf = ({ events }: ReadLogs): readonly number[] =>
  events.map(({ atMs }) => (atMs - startMs) / 1000);

const ts = "2026-12-20T10:00:01.500Z";
const fields = { caller: "wal/wal.go:1", took: "2s" };
const record = { level: "warn", ts, msg: "slow fdatasync", ...fields };
const zap = JSON.stringify(record);
const plain = "sync duration of 2s, expected less than 1s";
const json = JSON.stringify;

const formats: Readonly<Record<string, string>> = {
  "console with spaces": `${ts}  WARN  bbolt@v1.5.0/db.go:1  slow fdatasync  {"took": "2s"}`,
  "console with Unix time": `1.7977608015e+09\twarn\twal/wal.go:1\tslow fdatasync\t{"took": "2s"}`,
  capnslog: `2026-12-20 10:00:01.500000 W | wal: ${plain}\r`,
  "journald without a level": `Dec 20 10:00:01.500000 host etcd[1]: wal: ${plain}`,
  "journald in another locale": `12月 20 10:00:01.500 host etcd[1]: ${plain}`,
  "indented journald JSON": json(
    { MESSAGE: plain, PRIORITY: "4", __REALTIME_TIMESTAMP: `${startMs + 1500}000` },
    null,
    2,
  ),
  "no-break spaces": zap.replaceAll(" ", "\u00a0"),
  "RFC 5424": `<28>1 ${ts} host etcd 1 - - ${plain}`,
  rsyslog: `${ts} host etcd[1]: ${ts}#011warn#011wal/wal.go:1#011slow fdatasync#011{"took": "2s"}`,
  "a split CRI line": `${ts} stderr P ${zap.slice(0, 60)}\n${ts} stderr F ${zap.slice(60)}`,
  Talos: `192.0.2.1: ${zap}`,
  stern: `etcd-0 etcd ${zap}`,
  k0s: `time="2026-12-20 10:00:01" level=info msg=${json(zap)} component=etcd stream=stderr`,
  fluentd: json({ kubernetes: { pod_name: "etcd-0" }, log: `${zap}\n` }),
  Elasticsearch: json({ _source: { "@timestamp": ts, message: zap } }),
  "Google Cloud": json({
    severity: "WARNING",
    timestamp: ts,
    jsonPayload: { message: record.msg, ...fields },
  }),
  Datadog: json({ date: ts, status: "warn", message: record.msg, attributes: fields }),
  "a quoted paste": `>   \`${zap}`,
  "a JSON string": json(zap),
  "truncated JSON": `${zap.slice(0, -1)},"expected-dur>`,
  "a very long line": json({ ...record, more: "x".repeat(200_000) }),
};

for (const [format, text] of Object.entries(formats)) {
  test(`the log reader parses: ${format}`, () => {
    const { events } = read({ m: text.split("\n") });
    assert.deepEqual(
      events.map(({ kind, ms, atMs }) => [kind, ms, atMs]),
      [["slow-disk", 2000, startMs + 1500]],
    );
  });
}

test("a crash is one event, whatever follows it", () => {
  const lines = ["panic: boom", "\tpanic: again", "", "goroutine 1 [running]:", "panic({0x1, 0x2})"];
  lines.push("\t/go/src/runtime/panic.go:1 +0x1", "go.etcd.io/bbolt.(*DB).error(0xc0)");
  const exit =
    "Dec 20 10:00:01 host systemd[1]: etcd.service: Main process exited, code=exited, status=2/INVALIDARGUMENT";
  const { events } = read({ m: [...lines.map((line) => `Dec 20 10:00:01 host etcd[1]: ${line}`), exit] });
  assert.deepEqual(
    events.map(({ level, text }) => [level, text]),
    [["fatal", "panic: boom"]],
  );
});

test("systemd journal lines about the member are used, and those of other programs are ignored", () => {
  const journal = (line: string): readonly string[] =>
    kinds(`Dec 20 10:00:01 host k3s[1]: ${zap}`, `Dec 20 10:00:02 host ${line}`).slice(1);
  assert.deepEqual(journal("sshd[2]: error: connection closed"), []);
  assert.deepEqual(journal("k3s[1]: E1220 10:00:02.000000 1 a.go:1] x509: certificate has expired"), []);
  assert.deepEqual(
    journal("systemd[1]: cron.service: Main process exited, code=exited, status=1/FAILURE"),
    [],
  );
  assert.deepEqual(journal("systemd[1]: etcd.service: Main process exited, code=killed, status=15/TERM"), [
    "stopped",
  ]);
  assert.equal(
    journal("systemd[1]: etcd.service: Main process exited, code=killed, status=9/KILL").length,
    1,
  );
  assert.equal(journal("kernel: [12.5] Out of memory: Killed process 1 (etcd) total-vm:9kB").length, 1);
  assert.deepEqual(kinds("Error: something odd"), ["unrecognized"]);
  assert.deepEqual(names({ m: ["hello"] }), []);
});

test("timestamps in mixed formats are placed on one timeline", () => {
  const logs = read({
    m: [
      `Dec 20 12:00:00 host etcd[1]: ${plain}`,
      `Dec 20 12:00:01 host etcd[1]: ${zap}`,
      "Dec 20 12:00:01 host etcd[1]: raft2026/12/20 12:00:01 INFO: aa became leader at term 2",
      "Dec 20 12:00:07 host etcd[1]: panic: boom",
    ],
  });
  assert.deepEqual(secondsOf(logs), [0, 1.5, 1.5, 7]);
  const newYear = read({
    m: ["Dec 31 23:59:59", "Jan  1 00:00:01"].map((time) => `${time} h etcd[1]: ${plain}`),
  });
  assert.equal((newYear.events[1]?.atMs ?? 0) - (newYear.events[0]?.atMs ?? 0), 2000);
});

const slow = (at: number): EtcdLine => [at, "slow fdatasync", { level: "warn", took: "2s" }];
const role = (at: number, id: string, term = 2): EtcdLine => [at, `${id} became follower at term ${term}`];
const life = (at: number, name: string, id: string): readonly string[] =>
  etcd([[at, "starting an etcd server", { name }], role(at + 1, id), slow(at + 5)]);

test("members are distinguished by ID, whatever the file names", () => {
  assert.deepEqual(names({ "e.log": life(0, "a", "aa"), "e.log.1": life(10, "b", "bb") }), ["a", "b"]);
  assert.deepEqual(names({ x: life(0, "a", "aa"), y: etcd([role(20, "aa")]) }), ["a"]);
  assert.deepEqual(names({ m: [...life(0, "a", "aa"), ...life(10, "a", "bb")] }), ["a", "a-aa"]);
  const truncated = `${zap.slice(0, -1)},"local-member-id":"a`;
  assert.deepEqual(names({ m: [...etcd([role(1, "aa")]), truncated] }), ["aa"]);
  const starts = (at: number, memberId: string) =>
    quorate("a", [
      [at, 0, "starting"],
      [at, 0, "log-opened", { memberId }],
    ]);
  assert.deepEqual(names({ m: [...starts(0, "aa"), ...starts(5, "aa"), ...starts(9, "bb")] }), ["a", "a-aa"]);
});

test("without IDs, numbered files are members if their times overlap, and rotations otherwise", () => {
  const [early, also, late] = [etcd([slow(0), slow(9)]), etcd([slow(1), slow(8)]), etcd([slow(20)])];
  assert.deepEqual(names({ "etcd-0.log": early, "etcd-1.log": also, "etcd-2.log": late }), [
    "etcd-0",
    "etcd-1",
    "etcd-2",
  ]);
  assert.deepEqual(names({ "etcd-0.log": early, "etcd-1.log": late }), ["etcd-0"]);
  assert.deepEqual(names({ "a/etcd/0.log": early, "b/etcd/0.log": also }), ["a", "b"]);
  assert.equal(read({ "a.log": early, "copy.log": early }).events.length, 2);
});

test("concatenated and merged logs never mix members", () => {
  const slowAt = (lines: readonly string[]): readonly string[] =>
    read({ m: lines })
      .events.filter(({ kind }) => kind === "slow-disk")
      .map(({ member }) => member);
  assert.deepEqual(slowAt([...life(0, "a", "aa"), ...life(0, "b", "bb")]), ["a", "b"]);
  assert.deepEqual(slowAt(etcd([role(0, "aa"), slow(5), slow(1), role(6, "bb")])), ["aa", "bb"]);
  assert.deepEqual(slowAt(etcd([role(0, "aa"), role(1, "bb"), slow(2), role(3, "aa")])), ["unidentified"]);
});

test("rotated files in the wrong order, and an export with the newest line first, are put in order", () => {
  assert.deepEqual(
    secondsOf(read({ m: etcd([role(20, "aa", 3), slow(25), role(0, "aa"), slow(5)]) })),
    [0, 5, 20, 25],
  );
  const reversed = read({ m: etcd([slow(30), slow(20), slow(10), slow(0)]) });
  assert.deepEqual([reversed.members.length, secondsOf(reversed)], [1, [0, 10, 20, 30]]);
});

test("a peer without a log gets its name from the initial cluster", () => {
  const { events, ids } = read({
    m: etcd([
      [0, "starting an etcd server", { name: "a", "initial-cluster": "a=http://a:1,b=http://b:1" }],
      [
        1,
        "added member",
        { "local-member-id": "aa", "added-peer-id": "bb", "added-peer-peer-urls": ["http://b:1"] },
      ],
      [2, "peer became active", { "peer-id": "bb" }],
    ]),
  });
  assert.deepEqual([events.at(-1)?.peer, ids.get("b")], ["b", "bb"]);
});

test("repeated lines are merged across ports, keeping the first, the latest and distinct errors", () => {
  const rejected = (at: number, error = "tls: bad certificate"): EtcdLine => [
    at / 10,
    "rejected connection",
    { level: "warn", "remote-addr": `10.0.0.1:${40_000 + at}`, error },
  ];
  const lines = Array.from({ length: 500 }, (_, at) =>
    rejected(at, at === 250 ? "x509: certificate has expired" : undefined),
  );
  const logs = read({ m: etcd(lines) });
  assert.deepEqual(secondsOf(logs), [0, 0.1, 0.2, 0.3, 25, 49.9]);
  assert.equal(
    logs.events.reduce((sum, { count }) => sum + count, 0),
    500,
  );
});

test("over the memory budget, the oldest span is dropped as a whole, except for fatal errors", () => {
  const restarts = Array.from({ length: 200 }, (_, at): EtcdLine[] => [
    [10 * at, "starting local member", { "local-member-id": "aa" }],
    at === 3
      ? [10 * at + 5, "panic: boom", { level: "fatal" }]
      : [10 * at + 5, "received signal; shutting down"],
  ]).flat();
  const { events, detailFromMs } = read({ m: etcd(restarts) }, { eventsMax: 100 });
  assert.ok(events.length <= 100 && detailFromMs !== null);
  const [fatal, ...others] = events;
  assert.equal(fatal?.text, "panic: boom");
  for (const [at, { kind }] of others.entries()) assert.notEqual(kind, others[at + 1]?.kind);
  const early = read(
    { m: etcd(restarts) },
    { eventsMax: 100, sinceMs: startMs + 5000, untilMs: startMs + 15_000 },
  );
  assert.deepEqual([early.detailFromMs, secondsOf(early)], [null, [5, 10, 15]]);
});
