/** Multi-process campaigns of `quorate sim`: determinism, worker crashes and interruption. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { Subprocess, scratch, until } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { runRejected } from "../support/rejected-command.ts";

const folder = scratch();

function sim(...args: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, "sim", ...args], {
    encoding: "utf8",
  });
  return { status, stdout, stderr };
}

// Cheap seeds: 318 to 322 take a fifth of the time of the first five.

type Report = {
  readonly title: string;
  readonly jobs: number;
  readonly summary: unknown;
  readonly runs: readonly { readonly seed: number; readonly problem: string | null }[];
};
const readReport = (directory: string): Report =>
  JSON.parse(readFileSync(join(directory, "report.json"), "utf8")) as Report;

/** Kills the process with the signal when the given seed runs. */
function deadly(seed: number): string {
  const path = join(folder, `deadly-${seed}.js`);
  const begin = `({ world }) => { if (world.plan.seed === ${seed}) process.kill(process.pid, "SIGKILL"); return () => {}; }`;
  writeFileSync(
    path,
    `export default { name: "deadly", faults: { "sudden-death": { weight: 100, begin: ${begin} } } };\n`,
  );
  return path;
}

test("a campaign has the same results on one process as on three", () => {
  const [one, three] = ["1", "3"].map((jobs) => {
    const report = join(folder, `jobs-${jobs}`);
    const { status, stdout, stderr } = sim(
      ...["--seeds", "319..322", "--members", "1", "--no-faults", "--jobs", jobs, "--report", report],
    );
    assert.equal(status, 0, stderr);
    assert.match(stdout, /^4 runs, all passed/);
    assert.match(stdout, /\ncontracts: safe 4\nflavours: none 4\ncoverage: \d+ of \d+ situations/);
    assert.match(readFileSync(join(report, "junit.xml"), "utf8"), /tests="4" failures="0"/);
    assert.match(readFileSync(join(report, "report.html"), "utf8"), /all 4 passed/);
    return readReport(report);
  });
  assert.ok(one !== undefined && three !== undefined);
  assert.deepEqual([one.jobs, three.jobs], [1, 3]);
  assert.deepEqual(
    one.runs.map(({ seed }) => seed),
    [319, 320, 321, 322],
  );
  assert.deepEqual(three.runs, one.runs);
  assert.deepEqual(three.summary, one.summary);
});

test("a worker's death is reported as a crash of its seed, and other seeds continue", () => {
  const report = join(folder, "death");
  const { status, stdout } = sim(
    ...["--seeds", "318..322", "--members", "1", "--jobs", "2", "--keep-going", "--report", report],
    ...["--plugin", deadly(319)],
  );
  assert.equal(status, 2, stdout);
  assert.match(stdout, /^seed 319, .* crash at 0\.000000 s: the simulator's process exited: SIGKILL/);
  assert.match(stdout, /\n5 runs, 1 failed \(1 crash\);/);
  assert.doesNotMatch(stdout, /shrunk/);
  const failed = readReport(report).runs.map(({ problem }) => problem !== null);
  assert.deepEqual(failed, [false, true, false, false, false]);
});

/** This mostly waits, so it runs concurrently with the other tests. */
const endless = simulateEndless();

/** A campaign in which one run hangs. */
async function simulateEndless(): Promise<{ readonly status: number | null; readonly stdout: string }> {
  const plugin = join(folder, "endless.js");
  // Blocks like an infinite loop, but without using the CPU.
  const sleep = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)";
  const user = `({ world }) => ({ start() { if (world.plan.seed === 320) ${sleep}; }, stop() {} })`;
  writeFileSync(plugin, `export default { name: "endless", workloads: { "no-way-out": ${user} } };\n`);
  // The other runs finish quickly, even on a busy machine.
  const seeds = ["--seeds", "319..322", "--members", "1", "--no-faults", "--jobs", "2", "--keep-going"];
  const args = [program, "sim", ...seeds, "--run-timeout", "25", "--plugin", plugin];
  const child = new Subprocess([process.execPath, ...args], { test: { after } });
  return { status: (await child.ended).code, stdout: child.stdout.join("\n") };
}

test("a hung run is killed and reported as a crash, and other seeds continue", async () => {
  const { status, stdout } = await endless;
  assert.equal(status, 2, stdout);
  assert.match(stdout, /^seed 320, .* crash at 0\.000000 s: the run did not finish within 25 s/);
  assert.match(stdout, /\n4 runs, 1 failed \(1 crash\);/);
});

test("without --keep-going, seeds after the first failure are not counted", () => {
  const { status, stdout } = sim(
    ...["--seeds", "318..322", "--members", "1", "--jobs", "3", "--plugin", deadly(319)],
  );
  assert.equal(status, 2);
  assert.match(stdout, /\n2 runs, 1 failed \(1 crash\);/);
});

test("Ctrl-C ends a campaign with the summary so far", async () => {
  const marker = join(folder, "begun");
  const plugin = join(folder, "marker.js");
  writeFileSync(
    plugin,
    `import { writeFileSync } from "node:fs";
if (process.send !== undefined) writeFileSync(${JSON.stringify(marker)}, "");
export default { name: "marker" };\n`,
  );
  const args = ["sim", "--minutes", "5", "--members", "1", "--jobs", "2", "--plugin", plugin];
  await using child = new Subprocess([process.execPath, program, ...args]);
  // Once a worker has loaded the plugin, the campaign handles signals.
  await until(() => existsSync(marker));
  assert.equal((await child.stop("SIGINT")).code, 130);
  assert.match(child.stdout.join("\n"), /^interrupted: \d+ runs?, all passed; /);
});

test("options that would have no effect are rejected", async () => {
  const cases: readonly (readonly [args: readonly string[], remedy: RegExp])[] = [
    [["--seed", "1", "--jobs", "2"], /--jobs 2 applies to campaigns: use it with --seeds A\.\.B/],
    [["--seeds", "1..2", "--jobs", "0"], /must be a number from 1 to 99/],
    [["--seeds", "1..2", "--trace"], /--trace applies to one run/],
    [["--seeds", "1..2", "--uncovered", "x"], /--uncovered needs .*--coverage/],
    [["--open", "4", "--flavour", "stack"], /--open cannot show whole-stack runs/],
    [["--list", "--report", "x"], /--report applies to seeds and scenarios/],
    [["--scenario", "bridge", "--members", "3"], /omit --members/],
    [["--seed", "1", "--flavour", "late-answer"], /unknown flavour late-answer; did you mean late-answers\?/],
  ];
  for (const [args, remedy] of cases) {
    const { code, stderr } = await runRejected("sim", ...args);
    assert.equal(code, 2, args.join(" "));
    assert.match(stderr, remedy);
    assert.equal(stderr.trimEnd().split("\n").length, 1);
  }
});

test("an unwritable report path fails before any run", () => {
  const file = join(folder, "a-file");
  writeFileSync(file, "");
  const { status, stdout, stderr } = sim("--seeds", "1..1000000", "--report", file);
  assert.equal(status, 1);
  assert.equal(stdout, "");
  assert.match(stderr, /^quorate: the report cannot be written to .*; choose another --report\n$/);
});

test("a scenario that exceeds a threshold fails, and the report shows the thresholds", () => {
  const path = join(folder, "strict.json");
  const thresholds = { writeP99Ms: 0, lagMaxEntries: 1000 };
  writeFileSync(
    path,
    JSON.stringify({ name: "strict", safetyMs: 800, workload: { clients: 2, thinkMs: 10 }, thresholds }),
  );
  const report = join(folder, "strict");
  const { status, stdout } = sim("--scenario", path, "--report", report);
  assert.equal(status, 6, stdout);
  assert.match(stdout, /^strict: above its threshold: acknowledged writes, 99th percentile: [\d.]+ ms/);
  const page = readFileSync(join(report, "report.html"), "utf8");
  assert.match(page, /<h2>Thresholds<\/h2>/);
  assert.match(readFileSync(join(report, "junit.xml"), "utf8"), /type="not as expected"/);
});

test("--flavour replays a run that targets a pair of state and fault", () => {
  const { status, stdout } = sim("--seed", "318", "--flavour", "transferring/killed", "--members", "3");
  assert.equal(status, 0);
  assert.match(stdout, /faults planned, pairs/);
});
