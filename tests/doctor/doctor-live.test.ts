/**
 * The doctor on running members: hashes, authentication without a quorum, and members' recent logs.
 */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { RecentLines } from "@quorate/daemon";
import { scratch } from "@quorate/testkit";
import { onlyMember, quorate } from "@quorate/testkit/fixtures/processes";
import { Shell, startCluster } from "../support/command-cluster-fixture.ts";

type Report = {
  readonly outcome: string;
  readonly findings: readonly {
    readonly rule: string;
    readonly severity: string;
    readonly members: readonly string[];
  }[];
  readonly members: readonly {
    readonly status: { readonly version: string } | null;
    readonly hash: { readonly hash: number } | null;
  }[];
};

async function examine(shell: Shell, flags = ""): Promise<Report> {
  return JSON.parse((await shell.run(`doctor -w json ${flags}`.trim())).stdout) as Report;
}

function problems({ findings }: Report, rules: RegExp): readonly string[] {
  return findings
    .filter(({ rule }) => rules.test(rule))
    .map(({ rule, members }) => `${rule}: ${members.join(" ")}`);
}

describe("the live doctor", { concurrency: true, timeout: 60_000 }, () => {
  test("reports a lost quorum with authentication enabled, whatever the credentials", async () => {
    const timing = { heartbeatMs: 30, electionMinMs: 300, electionMaxMs: 450 };
    const { members, shell } = await startCluster(["a", "b"], timing);
    const [a, b] = members;
    await shell.ok("put k 1");
    await shell.ok("put k 2");
    const [first] = (await examine(shell)).members;
    // The doctor compares the hashes of one version: if this hash changes, the version must too.
    assert.deepEqual([first?.status?.version, first?.hash?.hash], ["3.7.4", 340_727_673]);
    await shell.ok("user add root:secret");
    await shell.ok("auth enable");
    const rejected = await shell.as("root:wrong").run("doctor");
    assert.match(rejected.stdout, /require valid credentials[^]*authentication failed/);
    assert.doesNotMatch(rejected.stdout, /not respond|HEALTHY/);

    await b.server.stop();
    await a.shell.eventually("why-slow -w json", /"isLeader":false/);
    const reports = await Promise.all([
      examine(a.shell.as("root:secret"), "--cluster --command-timeout 700ms"),
      examine(shell, "--command-timeout 700ms"),
    ]);
    assert.deepEqual(
      reports.map((report) => problems(report, /quorum|down/)),
      [["no-quorum: b"], [`no-quorum: ${b.shell.endpoints}`]],
    );
  });

  test("finds in a member's log what its status and metrics do not show", async (context) => {
    const dir = scratch(context);
    const { flags, client } = await onlyMember(dir);
    const file = join(dir, "member.log");
    const line = {
      level: "info",
      ts: new Date(Date.now() - 5000).toISOString(),
      service: "quorate",
      node: "a",
    };
    writeFileSync(
      file,
      `${JSON.stringify({ ...line, term: 1, index: 0, event: "became-leader", msg: "became leader" })}\n`,
    );
    const member = quorate(context, ["serve", ...flags, "--log-outputs", `${file},stderr`]);
    await member.line(/ready to serve client requests/);
    const { findings } = await examine(new Shell(client));
    assert.equal(findings.find(({ rule }) => rule === "killed")?.severity, "info", JSON.stringify(findings));
  });
});

test("a member keeps a bounded number of log lines, and recovers only its own", (context) => {
  const line = (node: string, level = "info", msg = ""): string =>
    JSON.stringify({ level, service: "quorate", node, msg });
  const file = join(scratch(context), "log");
  writeFileSync(
    file,
    [line("a"), line("b"), "password=1", line("a", "debug"), line("a", "info", "x".repeat(5000))].join("\n"),
  );
  const recent = new RecentLines();
  recent.recover(file, "a");
  recent.recover(`${file}.absent`, "a");
  assert.deepEqual(recent.lines(), [line("a")]);
  for (let at = 0; at < 1500; at++) recent.write(`${at}\n`);
  assert.deepEqual([recent.lines().length, recent.lines().at(-1)], [1000, "1499"]);
});
