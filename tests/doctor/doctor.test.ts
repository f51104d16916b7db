import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { LogReader } from "@quorate/doctor";
import type { SourcedEvent } from "@quorate/member";
import { MessageType, Role } from "@quorate/raft";
import type { Plan } from "@quorate/sim";
import { scratch, until } from "@quorate/testkit";
import { etcdIsAbsent, runEtcdctl } from "@quorate/testkit/fixtures/etcd";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { logFiles, logMembers } from "../../verification/commands/src/sim/member-logs.ts";
import { onlyInDrills } from "../support/drill.ts";
import { runCommand } from "../support/run-client-command.ts";

/** Events that a member logs, and how the doctor must classify them. */
const told: readonly (readonly [SourcedEvent, string])[] = [
  [
    {
      source: "raft",
      event: {
        id: 1,
        term: 2,
        kind: "started",
        members: [1, 2, 3],
        commit: 5,
        applied: 5,
        lastIndex: 7,
        lastTerm: 1,
      },
    },
    "opened 7",
  ],
  [{ source: "raft", event: { id: 1, term: 2, kind: "campaign-started", transfer: false } }, "campaigns"],
  [
    { source: "raft", event: { id: 1, term: 3, kind: "role-changed", role: Role.candidate, lead: 0 } },
    "candidate",
  ],
  [{ source: "raft", event: { id: 1, term: 3, kind: "role-changed", role: Role.leader, lead: 1 } }, "leader"],
  [{ source: "member", event: { kind: "leader-changed", lead: 1, term: 3, role: Role.leader } }, "follows a"],
  [
    { source: "raft", event: { id: 1, term: 3, kind: "stepped-down", cause: "quorum-inactive" } },
    "steps-down",
  ],
  [
    { source: "raft", event: { id: 1, term: 3, kind: "role-changed", role: Role.follower, lead: 0 } },
    "follower",
  ],
  [{ source: "member", event: { kind: "peer-failed", peer: 2, silentMs: 900 } }, "unheard b"],
  [{ source: "member", event: { kind: "peer-alive", peer: 2, silentMs: 10 } }, "heard b"],
  [{ source: "member", event: { kind: "quorum-lost", sinceMs: 3000 } }, "no-quorum"],
  [{ source: "member", event: { kind: "quorum-regained", lostMs: 4000 } }, "quorum"],
  [{ source: "member", event: { kind: "paused", pausedMs: 2000 } }, "held-up"],
  [{ source: "member", event: { kind: "disk-write", entries: 1, durationMs: 900 } }, "slow-disk"],
  [{ source: "member", event: { kind: "disk-stalled", forMs: 900 } }, "slow-disk"],
  [{ source: "member", event: { kind: "clock-offset", peer: 2, offsetMs: 90 } }, "clock b"],
  [{ source: "raft", event: { id: 1, term: 3, kind: "transfer-started", transferee: 2 } }, "hands-over b"],
  [{ source: "member", event: { kind: "recovered", message: "a torn tail was cut" } }, "damaged"],
  [{ source: "member", event: { kind: "failed", message: "the disk is gone" } }, "failed"],
  [vote("vote-granted"), "votes b"],
  [vote("vote-refused"), "refuses-vote b"],
  [vote("vote-ignored"), "ignores-vote b"],
];

function vote(kind: "vote-granted" | "vote-refused" | "vote-ignored"): SourcedEvent {
  return {
    source: "raft",
    event: {
      ...{ id: 1, term: 4, kind, type: MessageType.MsgVote, candidate: 2, candidateTerm: 4 },
      ...{ candidateLastIndex: 7, candidateLastTerm: 1, vote: 2, refusal: 0, leaseTicks: 0 },
      ...{ lastIndex: 7, lastTerm: 1 },
    },
  };
}

test("the doctor understands the lines that members write", () => {
  const reader = new LogReader();
  const take = reader.file("all.log");
  const listen = logMembers((_member, line) => take(line.trimEnd()));
  const clocks = { nowMs: () => 0, wallNowMs: () => 0 };
  listen({ name: "b", id: 2, peers: {}, joins: false, ...clocks });
  const { event: tell } = listen({ name: "a", id: 1, peers: {}, joins: false, ...clocks });
  for (const [event] of told) tell(event);
  const events = reader.finish().events.filter(({ member, kind }) => member === "a" && kind !== "started");
  assert.deepEqual(
    events.map(({ kind, peer, index }) =>
      [kind, peer, kind === "opened" ? index : ""].filter(Boolean).join(" "),
    ),
    told.map(([, meaning]) => meaning),
  );
});

const line = (node: string, ts: string, term: number, event: string, fields = {}): string =>
  `${JSON.stringify({ level: "info", ts: `2026-12-20T10:00:${ts}Z`, service: "quorate", node, term, index: 9, event, ...fields, msg: event })}\n`;

test("a folder of plain or compressed logs yields a report, JSON and an exit code by severity", async (context) => {
  const dir = scratch(context);
  mkdirSync(join(dir, "logs"), { recursive: true });
  writeFileSync(join(dir, "logs", "a.log.1.gz"), gzipSync(line("a", "01.000", 2, "became-leader")));
  writeFileSync(join(dir, "logs", "b.log"), `\ufeff${line("b", "01.000", 2, "became-leader")}`);
  const report = await runCommand(["doctor", "--logs", join(dir, "logs")]);
  assert.equal(report.code, 2);
  assert.match(report.stdout, /^CRITICAL {2}a and b both became leader in term 2/);
  assert.match(report.stdout, /a\.log\.1\.gz:1/);
  const json = await runCommand(["doctor", join(dir, "logs", "b.log"), "-w", "json"]);
  assert.equal(json.code, 3);
  assert.match((JSON.parse(json.stdout) as { verdict: string }).verdict, /^cannot tell: the log of b alone/);
  const calm = ["a", "b", "c"]
    .map((name) => line(name, "01.000", 2, "leader-changed", { peer: "a" }))
    .join("");
  const healthy = await runCommand(["doctor", "--logs", "-", "-w", "json"], { stdin: calm });
  assert.equal(healthy.code, 0);
  assert.equal((JSON.parse(healthy.stdout) as { verdict: string }).verdict, "nothing is wrong");
  const piped = await runCommand(["doctor", "--logs", "-"], {
    stdin: line("a", "01.000", 2, "alarm-raised", { alarm: "NOSPACE", peer: "a" }),
  });
  assert.equal(piped.code, 2);
  const empty = await runCommand(["doctor", "--logs", "-"], { stdin: "hello\n" });
  assert.deepEqual([empty.code, empty.stdout], [3, ""]);
  writeFileSync(join(dir, "c.log.xz"), Buffer.from("fd377a585a00", "hex"));
  assert.match((await runCommand(["doctor", "--logs", join(dir, "c.log.xz")])).stderr, /xz -dc FILE/);
  const absent = await runCommand(["doctor", "--logs", join(dir, "absent.log")]);
  assert.match(absent.stderr, /there is no file .*absent\.log/);
});

test("simulated members write log files, in one folder per run", (context) => {
  const dir = scratch(context);
  const clocks = { nowMs: () => 0, wallNowMs: () => Date.UTC(2026, 11, 20) };
  for (const isOneOfSeveral of [false, true]) {
    const listen = logFiles(dir, isOneOfSeveral)({ name: "seed 7, cuts" } as Plan);
    listen({ name: "a", id: 1, peers: { a: "a:7000" }, joins: false, ...clocks }).ended("no disk");
    const lines = readFileSync(join(dir, isOneOfSeveral ? "seed-7-cuts" : "", "a.log"), "utf8")
      .trimEnd()
      .split("\n");
    assert.equal(lines.length, 2);
    assert.match(
      lines[0] ?? "",
      /^\{"level":"info","ts":"2026-12-20T00:00:00\.000Z","service":"quorate","node":"a"/,
    );
    assert.match(lines[1] ?? "", /"event":"member-failed","reason":"other","error":"no disk"/);
  }
});

/** Polls the members until one that is not excluded is the leader, and returns its position. */
async function leaderOf({ endpoints }: ProcessTestbed, leftOut: readonly number[] = []): Promise<number> {
  const asked = endpoints.filter((_, at) => !leftOut.includes(at)).join(",");
  for (;;) {
    const { stdout } = await runEtcdctl(asked, ["endpoint", "status"]);
    const leader = stdout.split("\n").find((line) => line.split(", ")[4] === "true");
    const at = endpoints.findIndex((endpoint) => leader?.startsWith(endpoint));
    if (at >= 0) return at;
  }
}

for (const logger of ["capnslog", "zap"] as const) {
  test(`the doctor detects a paused and a killed etcd leader (${logger})`, {
    skip: etcdIsAbsent || (logger === "zap" && onlyInDrills("log fixtures cover both formats")),
  }, async () => {
    const names = ["n1", "n2", "n3"];
    await using etcds = await startTestbed("etcd", { names, args: ["--logger", logger] });
    const { machines, directory: dir } = etcds;
    const paused = await leaderOf(etcds);
    machines[paused]?.signal("SIGSTOP");
    const killed = await leaderOf(etcds, [paused]);
    // The others close a connection after five idle seconds.
    await until(() => machines[killed]?.output.includes("became inactive"));
    machines[paused]?.signal("SIGCONT");
    // It is a follower again once it serves a read.
    await runEtcdctl(etcds.endpoints[paused] ?? "", ["get", "a"]);
    await machines[killed]?.stop("kill");
    await leaderOf(etcds, [killed]);
    for (const { name, output } of machines) writeFileSync(join(dir, `${name}.log`), `${output}\n`);
    const files = names.map((name) => join(dir, `${name}.log`));
    const { stdout } = await runCommand(["doctor", "--logs", ...files, "-w", "json"]);
    const { findings } = JSON.parse(stdout) as { findings: { rule: string; members: string[] }[] };
    const accused = (rule: string): readonly string[] =>
      findings.filter((finding) => finding.rule === rule).flatMap(({ members }) => members);
    assert.deepEqual(accused("held-up"), [names[paused]]);
    assert.deepEqual(accused("killed"), [names[killed]]);
  });
}
