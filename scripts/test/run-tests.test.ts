/** How the test runner selects files and reports results. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { batchesOf, findTests, hasDrills } from "../test-selection.ts";

const root = resolve(import.meta.dirname, "../..");
const passing = 'test("passes", () => {});';

function makeFolder(context: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-runner-"));
  context.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** Runs one test file for each source. The folder also keeps the results. */
function runIn(folder: string, sources: readonly string[], ...flags: string[]) {
  for (const [index, source] of sources.entries())
    writeFileSync(join(folder, `${index}.test.ts`), `import { test } from "node:test";\n${source}`);
  return spawnSync(process.execPath, [join(root, "scripts/run-tests.ts"), ...flags, folder], {
    encoding: "utf8",
    env: {
      ...process.env,
      NODE_TEST_CONTEXT: undefined,
      FORCE_COLOR: "0",
      TEST_RESULTS: join(folder, "results"),
    },
  });
}

function run(context: TestContext, sources: readonly string[], ...flags: string[]) {
  return runIn(makeFolder(context), sources, ...flags);
}

test("a name selects the package's tests and its integration tests", () => {
  const folders = new Set(findTests("member").map((file) => dirname(file)));
  assert.deepEqual([...folders], ["packages/member/test", "tests/member"]);
});

test("an unknown suite is rejected with the names of all", (context) => {
  const { status, stderr } = run(context, [passing], "--suite", "unti");
  assert.equal(status, 2);
  assert.match(stderr, /^--suite unti is none of unit, simulated, processes, long, /);
});

test("a drill is found through a module in another folder", () => {
  assert.ok(hasDrills("tests/sim/lab.test.ts"));
  assert.ok(!hasDrills("scripts/test/lockfile.test.ts"));
});

test("an import in the text of a fixture does not stop the search for drills", (context) => {
  const { stderr } = run(context, ['const fixture = `\nimport { a } from "./absent.ts";\n`;\n'], "--drills");
  assert.match(stderr, /^no drill under /);
});

test("the summary counts only real tests, and follows the files' times", (context) => {
  const { status, stdout } = run(context, [passing, passing]);
  assert.equal(status, 0);
  assert.match(stdout, /\d s +[\d.]+ s {2}all 2 files\n\nℹ tests 2\nℹ suites 0\nℹ pass 2\nℹ fail 0\n/);
  assert.doesNotMatch(stdout, /test runner/);
});

test("the longest batch starts first, and short files of one folder share a process", () => {
  const [long, short, shorter, other] = [
    "sim/lab",
    "sim/sim-guide",
    "sim/sim-open",
    "storage/sync-order",
  ].map((name) => `tests/${name}.test.ts`) as [string, string, string, string];
  const times = { [long]: [90, 1], [short]: [3, 1], [shorter]: [2, 1], [other]: [4, 1] } as const;
  assert.deepEqual(batchesOf([other, shorter, short, long], 1, times).slice(0, 1), [[long]]);
  assert.deepEqual(batchesOf([other, shorter, short], 1, times), [[short, shorter], [other]]);
});

test("--failed runs only the files that have not passed, until they do", (context) => {
  const folder = makeFolder(context);
  const failing = 'test("fails", () => Promise.reject(new Error("broken")));';
  assert.match(runIn(folder, [passing, failing, passing]).stdout, /files again:\n {2}\S+1\.test\.ts\n$/);
  const again = runIn(folder, [passing, passing, passing], "--failed");
  assert.match(again.stdout, /1\.test\.ts\n\nℹ tests 1\n/);
  assert.equal(again.status, 0);
  assert.equal(runIn(folder, [], "--failed").stdout, "none of these files has failed\n");
});

for (const [what, source] of [
  ["exits", 'test("exits", () => process.exit(3));'],
  ["throws outside its tests", 'test("passes", () => void setImmediate(() => JSON.parse("{")));'],
] as const)
  test(`--failed includes a file whose process ${what}`, (context) => {
    const { status, stdout } = run(context, [source]);
    assert.equal(status, 1);
    assert.match(stdout, /files again:\n {2}\S+0\.test\.ts\n$/);
  });

test("a file that cannot be loaded fails the run, and the next file still runs", (context) => {
  const { status, stdout } = run(context, ['throw new Error("broken");', passing]);
  assert.equal(status, 1);
  assert.match(stdout, /✖ test runner: loading \S+0\.test\.ts.*ℹ pass 1\nℹ fail 1\n.*Error: broken/s);
});

test("a run fails if a check of the guarantees does not run", (context) => {
  const file = "packages/server/test/resent-writes.test.ts";
  const { status, stdout } = spawnSync(process.execPath, ["scripts/run-tests.ts", file], {
    cwd: root,
    encoding: "utf8",
    env: {
      ...process.env,
      NODE_TEST_CONTEXT: undefined,
      NODE_OPTIONS: "--test-skip-pattern=^a.write",
      TEST_RESULTS: makeFolder(context),
    },
  });
  assert.match(stdout, /a check of the guarantees has not run: a write whose deadline passes/);
  assert.equal(status, 1);
});
