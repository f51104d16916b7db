/** The exit code, the terminal and every report of `quorate sim` and `quorate lab` show the same verdict. */

import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { RunRecord } from "@quorate/sim";
import { Subprocess, scratch, until } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { runRejected } from "../support/rejected-command.ts";

const folder = scratch();
const all = { mode: "all" };
const files = ["junit.xml", "report.html", "report.json"];

/** Writes a scenario, and an earlier report in the folder of the same name. Returns the flags for both. */
function prepare(name: string, fields: object): readonly string[] {
  const path = join(folder, name);
  writeFileSync(`${path}.json`, JSON.stringify({ name, members: 1, safetyMs: 1500, ...fields }));
  mkdirSync(path, { recursive: true });
  for (const file of files) writeFileSync(join(path, file), "passed");
  return ["--scenario", `${path}.json`, "--report", path, "--out", `${path}-runs`];
}

const start = (...words: readonly string[]) => new Subprocess([process.execPath, program, ...words]);

/** Asserts that everything shows `kinds`, the verdicts of the runs, the last of which is the worst. */
async function assertShown(child: Subprocess, name: string, code: number, kinds: readonly string[]) {
  const ending = await child.ended;
  const output = [...child.stdout, ...child.stderr].join("\n");
  assert.equal(ending.code, code, output);
  const [junit = "", html = "", json = ""] = files.map((file) =>
    readFileSync(join(folder, name, file), "utf8"),
  );
  const { verdict, summary, runs } = JSON.parse(json) as {
    verdict: string;
    summary: { verdicts: { pass: number } };
    runs: RunRecord[];
  };
  assert.deepEqual([verdict, ...runs.map((run) => run.verdict.kind)], [kinds.at(-1), ...kinds]);
  const passed = kinds.filter((kind) => kind === "pass").length;
  assert.equal(summary.verdicts.pass, passed);
  assert.equal(junit.match(/<testcase /g)?.length, kinds.length);
  assert.equal(junit.match(/<(?:failure|error) /g)?.length ?? 0, kinds.length - passed);
  assert.equal(html.includes('class="badge good"'), code === 0);
  return { output, html, runs };
}

for (const [name, fields, reason] of [
  ["threshold", { thresholds: { writeP99Ms: 0 } }, /above its threshold/],
  ["late", { faults: [{ kind: "pod-kill", atMs: 1000, when: "transferring" }] }, /fault \S+ \(pod-kill\)/],
  ["outage", { faults: [{ kind: "pod-failure", atMs: 1000, selector: all }] }, /did not recover .* 1000 ms/],
  ["stillborn", { faults: [{ kind: "pod-failure", atMs: 0, selector: all }] }, /no write was acknowledged/],
] as const)
  test(`sim: a run that fails only its scenario (${name}) is a pass nowhere`, async () => {
    const { output, html } = await assertShown(start("sim", ...prepare(name, fields)), name, 6, ["unmet"]);
    assert.match(output, reason);
    assert.match(html, reason);
  });

test("sim: an outage that the scenario allows passes, and the report says why", async () => {
  const fields = {
    faults: [{ kind: "pod-failure", atMs: 1000, selector: all }],
    thresholds: { unrecovered: 1 },
  };
  const { html } = await assertShown(start("sim", ...prepare("allowed", fields)), "allowed", 0, ["pass"]);
  assert.match(html, /passed although the cluster had not recovered/);
});

test("lab: checks expectations and thresholds, and names every problem", async () => {
  const flags = prepare("lab", {
    safetyMs: 2500,
    faults: [{ kind: "pod-failure", atMs: 2000, selector: all }],
    expect: {
      happened: ["fault pod-failure", "life paused"],
      never: ["life killed"],
      unansweredMs: { atLeast: 3500 },
    },
    thresholds: { writeP99Ms: 0 },
  });
  const { output } = await assertShown(start("lab", ...flags), "lab", 6, ["unmet"]);
  for (const reason of [
    /never happened: life paused;/,
    /happened, but must not: life killed/,
    /expected: 3500 to/,
    /above its threshold/,
    /^0 of 1 passed$/m,
  ])
    assert.match(output, reason);
});

test("lab: rejects an expectation that it cannot check, and removes the earlier report", async () => {
  for (const [expect, reason] of [
    [{ happened: ["raft conflict-found"] }, /cannot check expect\.happened: raft conflict-found/],
    [{ never: ["raft campaign-started"] }, /cannot check expect\.never: raft campaign-started/],
    [{ happened: ["life kiled"] }, /life kiled/],
    [{ invariant: "S99" }, /invariant/],
  ] as const) {
    assert.match((await runRejected("lab", ...prepare("rejected", { expect }))).stderr, reason);
    assert.deepEqual(readdirSync(join(folder, "rejected")), []);
  }
});

test("sim: a rejected scenario leaves no earlier report", async () => {
  await runRejected("sim", ...prepare("invalid", { members: 0 }));
  assert.deepEqual(readdirSync(join(folder, "invalid")), []);
});

test("lab: the report of an aborted run names the cause and every unfinished scenario", async () => {
  const flags = [...prepare("aborted", {}), "--scenario", "handover", "--program", join(folder, "none")];
  const child = start("lab", "--target", "etcd", ...flags);
  const { html } = await assertShown(child, "aborted", 1, ["aborted", "aborted"]);
  assert.match(html, /badge bad">aborted/);
  assert.match(html, /unavailable before any fault/);
});

test("lab: the report of an interrupted run includes the unfinished scenario", async () => {
  await using child = start("lab", ...prepare("stopped", { safetyMs: 60_000 }));
  await until(() => existsSync(join(folder, "stopped-runs")));
  assert.deepEqual(readdirSync(join(folder, "stopped")), [], "a killed lab would leave no report");
  await child.stop("SIGINT");
  const { output, html } = await assertShown(child, "stopped", 130, ["interrupted"]);
  assert.match(output, /^interrupted: 0 of 1 passed$/m);
  assert.match(html, /badge bad">interrupted/);
});
