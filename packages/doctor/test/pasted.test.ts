/** Excerpts as people paste them into a report: a few lines of one member, often truncated, wrapped or without their prefix. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Diagnosis } from "../src/index.ts";
import { examineLogs, type Fields, found } from "./written-logs.ts";

function zap(level: string, msg: string, fields: Fields = {}): string {
  return JSON.stringify({
    level,
    ts: "2026-12-20T10:00:00.000Z",
    caller: "etcdmain/etcd.go:1",
    msg,
    ...fields,
  });
}

function plain(text: string, second = 10): string {
  return `2026-12-20 10:00:${second}.000000 ${text}`;
}

function examine(...lines: readonly string[]): Diagnosis {
  return examineLogs({ "m.log": lines });
}

function slowRead(response: string, took: string, second: number): string {
  return plain(
    `W | etcdserver: read-only range request "key:\\"/a\\" " with result "${response}" took too long (${took}) to execute`,
    second,
  );
}

const full = zap("fatal", "failed to commit tx", { error: "no space left on device" });
const notListed = 'tls: "10.0.0.2" does not match any of DNSNames ["a" "b"]';
const unmatched = "failed to resolve http://m:2380 to match --initial-cluster=m=http://m:2380";
const unresolved = '(failed to resolve "http://m:2380" (lookup m on 10.0.0.53:53: no such host))';
const small = "range_response_count:1 size:90";

/** What the lines show, the only finding without its members, what its title says, and the lines. */
const cases: readonly (readonly [string, string, RegExp, ...string[]])[] = [
  [
    "a rejected peer in the wording of 3.2",
    "critical certificate",
    /10\.0\.0\.2 does not match/,
    plain(`I | etcdmain: rejected connection from "10.0.0.2:4000" (${notListed})`),
  ],
  [
    "a rejected peer whose error lost its escapes",
    "critical certificate",
    /10\.0\.0\.2 does not match/,
    plain(`I | embed: rejected connection from "10.0.0.2:4000" (error "${notListed}", ServerName "")`),
  ],
  [
    "both sides of the gateway's handshake",
    "warning certificate",
    /key usage/,
    plain(
      `I | embed: rejected connection from "127.0.0.1:4000" (error "x509: certificate specifies an incompatible key usage", ServerName "")`,
    ),
    'WARNING: 2026/12/20 10:00:10 Failed to dial 0.0.0.0:2379: connection error: desc = "remote error: tls: bad certificate"',
  ],
  [
    "a failed lookup at startup",
    "critical dns",
    /does not resolve/,
    zap("fatal", "discovery failed", { error: `${unmatched} ${unresolved}` }),
  ],
  [
    "a failed lookup while joining",
    "critical dns",
    /does not resolve/,
    plain(
      `C | etcdmain: error validating peerURLs {}: unmatched member while checking PeerURLs ${unresolved}`,
    ),
  ],
  [
    "URLs that resolve to different addresses",
    "critical configuration",
    /does not match/,
    zap("fatal", "discovery failed", { error: `${unmatched} (resolved urls: "a" != "b")` }),
  ],
  [
    "a file system without locks",
    "critical data-directory",
    /file system/,
    zap("panic", "failed to open database", { error: "no locks available" }),
  ],
  [
    "a file system without mmap",
    "critical data-directory",
    /file system/,
    plain("C | mvcc/backend: cannot open database at /data/member/snap/db (invalid argument)"),
  ],
  [
    "a WAL directory that is a mount point",
    "critical data-directory",
    /mount point/,
    zap("panic", "failed to create WAL", { error: "unlinkat /wal: device or resource busy" }),
  ],
  [
    "a commit index beyond the log",
    "critical damaged-data",
    /do not fit together/,
    plain("C | raft: 1a state.commit 90 is out of range [10, 20]"),
  ],
  [
    "a token that another key signed",
    "warning auth-failures",
    /another key/,
    plain("W | auth: failed to parse jwt token: crypto/rsa: verification error"),
  ],
  [
    "a journal without time and host",
    "critical disk-full",
    /full/,
    "etcd[7]: open wal error: no space left on device",
  ],
  [
    "a line that syslog counted",
    "critical disk-full",
    /full/,
    `Dec 20 10:00:00 m etcd[7]: message repeated 3 times: [ ${full}]`,
  ],
  [
    "JSON fields without braces",
    "warning removed-member",
    /removed/,
    '"msg":"server error","error":"the member has been permanently removed from the cluster"',
  ],
  [
    "the level of a JSON fragment",
    "critical disk-full",
    /full/,
    '"error":"no space left on device","level":"fatal","msg":"failed to commit tx"}',
  ],
  ["JSON that a terminal wrapped", "critical disk-full", /full/, ...(full.match(/.{1,40}/g) ?? [])],
  ["JSON without line endings", "critical disk-full", /full/, `${zap("info", "purged")}${full}`],
  [
    "a crash after a truncated line",
    "critical out-of-memory",
    /memory/,
    zap("info", "purged").slice(0, -4),
    "fatal error: runtime: out of memory",
  ],
  [
    "a k3s server whose address changed",
    "critical configuration",
    /member list/,
    'time="2026-12-20T10:00:00Z" level=info msg="Failed to test data store connection: this server is a not a member of the etcd cluster. Found [m=https://10.0.0.1:2380], expect: m=10.0.0.2"',
  ],
  [
    "very slow applies between compactions, in the wording of 3.2",
    "warning slow-requests",
    /slow to serve/,
    plain("I | mvcc: finished scheduled compaction at 9 (took 2s)"),
    ...[11, 15, 19].map((second) =>
      plain("W | etcdserver: apply entries took too long [3s for 1 entries]", second),
    ),
  ],
  [
    "nothing but slow small requests",
    "warning slow-requests",
    /slow to serve/,
    ...[10, 11, 12].map((second) => slowRead(small, "300ms", second)),
  ],
];

for (const [name, expected, title, ...lines] of cases) {
  test(`diagnoses a pasted excerpt: ${name}`, () => {
    const diagnosis = examine(...lines);
    assert.deepEqual(
      found(diagnosis).map((finding) => finding.split(":")[0]),
      [expected],
    );
    assert.match(diagnosis.findings[0]?.title ?? "", title);
  });
}

test("the doctor infers no cause from one slow request or from failed requests", () => {
  assert.equal(examine(slowRead(small, "300ms", 10)).outcome, "unknown");
  const failed = [10, 11, 12].map((second) => slowRead("error:context canceled", "5s", second));
  assert.equal(examine(...failed).outcome, "unknown");
});

test("the report quotes the log line of a member that keeps rejecting an unknown peer", () => {
  const { verdict } = examine(zap("warn", "failed to find remote peer in cluster"));
  assert.match(verdict, /failed to find remote peer/);
});

test("Bitnami's advice at every start is not reported", () => {
  const advice = "etcd 10:00:00.10 WARN  ==> You set the environment variable ALLOW_NONE_AUTHENTICATION=yes.";
  assert.deepEqual(examine(advice).unexplained, []);
});

test("a TCP probe in the wording of 3.2 is not reported", () => {
  const { findings, unexplained } = examine(
    plain('I | etcdmain: rejected connection from "10.0.0.2:4000" (EOF)'),
  );
  assert.deepEqual([...findings, ...unexplained], []);
});
