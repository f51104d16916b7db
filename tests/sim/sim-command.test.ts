/** `quorate sim` as a process: its output, files and exit codes. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { makeExperiment } from "@quorate/sim";
import { scratch } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { loadScenarios } from "../../verification/commands/src/sim/run-scenarios.ts";
import { runRejected } from "../support/rejected-command.ts";

const folder = scratch();

function sim(...args: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, "sim", ...args], {
    encoding: "utf8",
  });
  return { status, stdout, stderr };
}

test("a single seed prints a detailed, deterministic report", () => {
  const first = sim("--seed", "364", "--no-faults", "--members", "3");
  assert.equal(first.status, 0, first.stderr);
  assert.match(first.stdout, /^3 members, \S+, 0 faults planned\n/);
  assert.match(first.stdout, /\n1 run, all passed; .* times real time, \d+ seeds per hour\n$/);
  const hash = /hash +(\d+)/.exec(first.stdout)?.[1];
  assert.ok(hash !== undefined);
  const second = sim("--seed", "364", "--no-faults", "--members", "3");
  assert.equal(/hash +(\d+)/.exec(second.stdout)?.[1], hash);
});

test("a campaign's summary lists what it never exercised", () => {
  const { status, stdout } = sim("--seeds", "215..216", "--no-faults", "--members", "1", "--coverage");
  assert.equal(status, 0);
  assert.match(stdout, /^2 runs, all passed/);
  assert.match(stdout, /\nnever happened: .*life crashed/);
  assert.match(stdout, /\n +\d+ {2}applied\n/);
  assert.match(stdout, /\npairs: \d+ of \d+ /);
  assert.match(stdout, /\nnever while joint: killed, /);
  assert.match(stdout, /\nproduction lines executed:(?: not counted; that needs a checkout|\npackage )/);
});

test("a whole-stack scenario is traced, logged, shrunk and replayed", () => {
  const path = join(folder, "stack.json");
  const workload = { kind: "stack", parameters: { authMode: "on", keys: true } };
  const settings = { "snapshot-count": "many", "lease-reads": true };
  writeFileSync(path, JSON.stringify({ name: "stack", members: 1, safetyMs: 100, workload, settings }));
  const logs = join(folder, "stack-logs");
  const { status, stdout } = sim("--scenario", path, "--out", folder, "--trace", "--logs", logs);
  assert.equal(status, 4, stdout);
  assert.equal(stdout.match(/^ +[\d.]+ a +ended --snapshot-count many/gm)?.length, 1);
  assert.match(readFileSync(join(logs, "a.log"), "utf8"), /the member failed: --snapshot-count many/);
  assert.match(stdout, /\n {2}invariant +X4, /);
  assert.match(
    stdout,
    /1 workloads, 1 features, 2 flags, .*\n +to 1 members, 0 workloads, 0 features, 1 flags/,
  );
  assert.equal(sim("--scenario", join(folder, "failure-stack.json")).status, 4);
});

test("scenarios are listed, and run by name", () => {
  assert.match(sim("--list").stdout, /^leader-lost +The leader is killed/m);
  const { status, stdout } = sim("--scenario", "bridge");
  assert.equal(status, 0);
  assert.match(stdout, /^bridge: pass, as expected, after \d+\.\d virtual seconds; hash \d+\n$/);
});

test("a scenario reports its faults, elections, commits and checks, and a command that opens it", () => {
  const { stderr } = sim("--scenario", "leader-lost");
  const [, first, killed, second] =
    /(\w) becomes the leader in term 2\n.* 2\.000 s {2}(\w) is killed\n.*(\w) becomes the leader in term 3\n/s.exec(
      stderr,
    ) ?? assert.fail(stderr);
  assert.equal(killed, first);
  assert.notEqual(second, first);
  assert.match(
    stderr,
    new RegExp(`${second} commits its first entry of term 3; the commit index is \\d+\\n`),
  );
  assert.match(stderr, new RegExp(`${killed} runs again\\n`));
  assert.match(stderr, /^Committed: [1-9]\d* log entries\./m);
  assert.match(stderr, /^Checked, among others:\n {2}S1 /m);
  const [, words = ""] = /^ {2}(?:npx )?quorate (sim --open .*)$/m.exec(stderr) ?? assert.fail(stderr);
  const opened = spawnSync(process.execPath, [program, ...words.split(" ")], {
    cwd: folder,
    encoding: "utf8",
  });
  assert.match(
    readFileSync(new URL(opened.stdout.trim()), "utf8"),
    /<meta name="run" content="[^"]*leader-lost/,
  );
});

test("a scenario's timeline names the sides of a partition, and the invariants that it waives", () => {
  const { stderr } = sim("--scenario", "clock-beyond-bound");
  assert.match(stderr, /the network is partitioned: \w \| \w( \w)+\n/);
  assert.match(stderr, /^Not checked in this scenario: R3 \(lease read\)$/m);
});

test("in the scenario split-vote, a term has several candidates and no leader", () => {
  const { stderr } = sim("--scenario", "split-vote");
  const contested = stderr.matchAll(/requests votes in term (\d+)\n.* requests votes in term \1\n/g);
  assert.ok(
    [...contested].some(([, term]) => !stderr.includes(`becomes the leader in term ${term}\n`)),
    stderr,
  );
});

test("a registry scenario, which the playground cannot show, points to the report", () => {
  const { stderr } = sim("--scenario", "registry-last-instance");
  assert.match(stderr, /quorate sim --scenario registry-last-instance --report report\n$/);
});

test("a long timeline is shortened, and a scenario from standard input gets no command that cannot work", () => {
  const { stderr } = spawnSync(process.execPath, [program, "sim", "--scenario", "-"], {
    input:
      "name: storm\nmembers: 3\nsafetyMs: 3000\nfaults: [{kind: x-restart-storm, atMs: 100, everyMs: 100}]",
    encoding: "utf8",
  });
  assert.match(stderr, /\(\d+ more events\)/);
  assert.ok(stderr.split("\n").length < 50, stderr);
  assert.doesNotMatch(stderr, /--open -/);
  assert.match(stderr, /save the scenario as a file/);
});

test("a failure is reported, shrunk and saved, and the file replays it", () => {
  const path = join(folder, "stuck.yaml");
  const faults = "faults:\n  - {kind: network-delay, atMs: 100, latencyMs: 20}\n";
  writeFileSync(path, `name: stuck\nmembers: 3\nsafetyMs: 1000\nlivenessMs: 1\n${faults}`);
  const { status, stdout } = sim("--scenario", path, "--out", folder);
  assert.equal(status, 3, stdout);
  const written = join(folder, "failure-stuck.json");
  assert.match(stdout, /seed 1, commit \S+: no progress \(V\d\)/);
  assert.match(stdout, /\n {2}invariant +V\d, /);
  assert.match(stdout, /\n {2}virtual time +\d\.\d{6} s\n/);
  assert.match(
    stdout,
    /\n {2}shrunk +3 members, 3 clients, 1 faults, 1\.0 s\n +to \d members, 0 clients, 0 faults/,
  );
  assert.ok(stdout.includes(`quorate sim --scenario ${written}`));
  assert.equal((JSON.parse(readFileSync(written, "utf8")) as { name: string }).name, "stuck");
  assert.equal(sim("--scenario", written).status, 3);
});

test("a scenario whose expected event never happens exits with code 6", () => {
  const path = join(folder, "eager.json");
  const workload = { clients: 1 };
  const expect = { happened: ["life wiped"] };
  writeFileSync(path, JSON.stringify({ name: "eager", safetyMs: 500, workload, expect }));
  const { status, stdout } = sim("--scenario", path);
  assert.equal(status, 6);
  assert.equal(stdout, "eager: never happened: life wiped\n");
});

test("an invalid argument or file is reported in one line", async () => {
  assert.match(sim().stderr, /^quorate: give one of --seed N, .*\n$/);
  assert.match((await runRejected("sim", "--seed", "1", "--list")).stderr, /^quorate: give one of/);
  assert.match((await runRejected("sim", "--seeds", "9..1")).stderr, /It must be a range such as 1\.\.2000/);
  const unknown = await runRejected("sim", "--scenario", "bridg");
  assert.equal(unknown.code, 2);
  assert.match(unknown.stderr, /^quorate: there is no scenario or file bridg; did you mean bridge\?/);
  const path = join(folder, "wrong.json");
  writeFileSync(path, '{ "name": "wrong", "members": "five" }');
  const wrong = await runRejected("sim", "--scenario", path);
  assert.equal(wrong.code, 2);
  assert.ok(wrong.stderr.includes('members is "five": write a whole number from 1 to 9'));
});

test("any invalid YAML is a one-line usage error", async () => {
  const path = join(folder, "bad.yaml");
  for (const text of [
    "name: [a",
    "name: a\n\tmembers: 3",
    "name: *none",
    "a: &a [*a]",
    "name: a\n---\nname: b",
    "name: a\nname: b",
  ]) {
    writeFileSync(path, text);
    for (const args of [
      ["sim", "--scenario"],
      ["sim", "--open"],
      ["lab", "--scenario"],
    ]) {
      const { code, stderr } = await runRejected(...args, path);
      assert.equal(code, 2, text);
      assert.match(stderr, /^quorate: \S+bad\.yaml: .*it is not valid YAML: .+\n$/);
    }
  }
  // The bundled command loads the parser differently.
  const { status, stderr } = sim("--scenario", path);
  assert.equal(status, 2);
  assert.match(stderr, /^quorate: .*not valid YAML: .* at line 2, column 1\n$/);
});

test("a scenario is read as editors save it, and from standard input", async () => {
  const load = (path: string) => loadScenarios(path, makeExperiment());
  const yaml = "name: saved\nmembers: 1\nsafetyMs: 200\n";
  const json = '{\n"name": "saved", "members": 1, "safetyMs": 200\n}\n';
  writeFileSync(join(folder, "plain.json"), json);
  const expected = await load(join(folder, "plain.json"));
  for (const [name, text] of [
    ["A.YAML", yaml],
    ["b.Yml", yaml],
    ["C.JSON", json],
    ["d.txt", yaml],
    ["e", json],
  ] as const) {
    writeFileSync(join(folder, name), `\ufeff${text}\n\n`.replaceAll("\n", "\r\n"));
    assert.deepEqual(await load(join(folder, name)), expected, name);
    writeFileSync(join(folder, name), text, "utf16le");
    await assert.rejects(load(join(folder, name)), /not UTF-8 text/);
  }
  const piped = spawnSync(process.execPath, [program, "sim", "--scenario", "-"], {
    input: yaml,
    encoding: "utf8",
  });
  assert.match(piped.stdout, /^saved: pass, as expected/, piped.stderr);
});

test("a lab that cannot start reports the abort, and leaves no data behind", async () => {
  const [report, out] = [join(folder, "report"), join(folder, "runs")];
  const args = [
    "--scenario",
    "leader-lost",
    "--program",
    join(folder, "none"),
    "--report",
    report,
    "--out",
    out,
  ];
  assert.equal((await runRejected("lab", ...args)).code, 1);
  assert.match(readFileSync(join(report, "junit.xml"), "utf8"), /<error message="aborted: .*ENOENT/);
  assert.deepEqual(readdirSync(out), []);
});

test("the election study prints percentiles and a histogram", () => {
  const { status, stdout } = sim("--election-study", "--kills", "3");
  assert.equal(status, 0);
  assert.match(stdout, /^5 members, leader killed 3 times, seed 1: pass\n/);
  assert.match(stdout, /\na new leader +\d+ +\d+ +\d+ +\d+ +\d+\.\d %\n/);
});
