/** Logs that are wrapped, merged, truncated or in other time zones give the same diagnosis. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { examineLogs, found, killedLeader, type Logs } from "./written-logs.ts";

const expected = found(examineLogs(killedLeader));

/** Each line of each file, made anew. */
function rewritten(make: (line: string, member: string) => string): Logs {
  return Object.fromEntries(
    Object.entries(killedLeader).map(([file, lines]) => [
      file,
      lines.map((line) => make(line, file.slice(0, 1))),
    ]),
  );
}

const iso = (line: string): string => (JSON.parse(line) as { ts: string }).ts;

/** As Quorate's own columns. */
function inColumns(line: string): string {
  const { ts, level, node, term, index, msg, ...others } = JSON.parse(line) as Record<string, string>;
  const rest = Object.entries(others)
    .filter(([name]) => name !== "service")
    .map(([name, value]) => `${name}=${typeof value === "string" ? JSON.stringify(value) : value}`);
  return `${ts?.slice(11, 23)} ${level?.toUpperCase().padEnd(5)} ${node} t${term} i${index}   ${`${msg}`.padEnd(44)} ${rest.join(" ")}`.trimEnd();
}

const forms: Readonly<Record<string, Logs>> = {
  "Docker log files": rewritten((line) =>
    JSON.stringify({ log: `${line}\n`, stream: "stderr", time: iso(line) }),
  ),
  "container runtime logs": rewritten((line) => `${iso(line)} stderr F ${line}`),
  "kubectl logs --timestamps": rewritten((line) => `${iso(line)} ${line}`),
  journald: rewritten((line, member) => `Dec 20 10:00:00 host-${member} quorate[7]: ${line}`),
  "journald's JSON": rewritten((line) =>
    JSON.stringify({ MESSAGE: line, _HOSTNAME: "host", __REALTIME_TIMESTAMP: "1" }),
  ),
  "human-readable columns": rewritten(inColumns),
  "colour codes and carriage returns": rewritten((line) => `\u001b[36m${inColumns(line)}\u001b[0m\r`),
  "logs merged by kubectl logs --prefix": {
    all: Object.values(rewritten((line, member) => `[pod/quorate-${member}/quorate] ${line}`)).flat(),
  },
  "logs merged by docker compose": {
    all: Object.values(rewritten((line, member) => `quorate-${member}-1  | ${line}`)).flat(),
  },
  "a truncated file with unrelated lines": rewritten((line) => line),
  "rotated files, the newest first": Object.fromEntries(
    Object.entries(killedLeader).flatMap(([file, lines]) => [
      [file, lines.slice(4)],
      [`${file}.1`, lines.slice(0, 4)],
    ]),
  ),
};

for (const [form, logs] of Object.entries(forms)) {
  test(`the diagnosis is the same for ${form}`, () => {
    const cut = Object.fromEntries(
      Object.entries(logs).map(([file, lines]) => [
        file,
        form.includes("cut") ? ['t":0,"msg":"x"}', "hello", ...lines, '{"level":"in'] : lines,
      ]),
    );
    assert.deepEqual(found(examineLogs(cut)), expected);
  });
}

/** etcd 3.4's plain text: times have no zone, and raft's no fractions. */
function plainEtcd(hours: number): Logs {
  const at = (time: string): string => `2026-12-20 ${String(10 + hours).padStart(2, "0")}:${time}`;
  return {
    "n1.log": [
      "2026-12-20 10:00:00.000000 I | etcdserver: name = n1",
      "raft2026/12/20 10:00:01 INFO: aa became candidate at term 2",
      "raft2026/12/20 10:00:01 INFO: aa became leader at term 2",
      "raft2026/12/20 10:00:01 INFO: raft.node: aa elected leader aa at term 2",
    ],
    "n2.log": [
      `${at("00:00.000000")} I | etcdserver: name = n2`,
      `raft${at("00:01").replaceAll("-", "/")} INFO: bb [logterm: 1, index: 3, vote: 0] cast MsgVote for aa [logterm: 1, index: 3] at term 2`,
      `raft${at("00:01").replaceAll("-", "/")} INFO: raft.node: bb elected leader aa at term 2`,
      `${at("00:05.000000")} W | rafthttp: lost the TCP streaming connection with peer aa (stream MsgApp v2 reader)`,
      `${at("00:05.000100")} I | rafthttp: peer aa became inactive (message send to peer failed)`,
      `raft${at("00:06").replaceAll("-", "/")} INFO: bb became candidate at term 3`,
      `raft${at("00:06").replaceAll("-", "/")} INFO: bb became leader at term 3`,
      `${at("00:20.000000")} I | rafthttp: something else`,
    ],
  };
}

test("the doctor reads etcd's plain-text format, and a log in another time zone", () => {
  for (const hours of [0, 5]) {
    const diagnosis = examineLogs(plainEtcd(hours));
    assert.deepEqual(found(diagnosis), ["warning killed: n1"]);
    assert.ok(diagnosis.toMs - diagnosis.fromMs < 60_000, "the logs are laid side by side");
  }
});
