/** How the test runner selects files and reports results. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import {
  batchesOf,
  findTests,
  hasDrills,
  isIntegrationTest,
  longestFiles,
  longTests,
  soloDrills,
  testFolders,
  testsAt,
} from "../test-selection.ts";

const root = resolve(import.meta.dirname, "../..");
const passing = 'test("passes", () => {});';

/** Runs one test file for each source. */
function run(context: TestContext, sources: readonly string[], ...flags: string[]) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-runner-"));
  context.after(() => rmSync(folder, { recursive: true }));
  for (const [index, source] of sources.entries())
    writeFileSync(join(folder, `${index}.test.ts`), `import { test } from "node:test";\n${source}`);
  return spawnSync(process.execPath, [join(root, "scripts/run-tests.ts"), ...flags, folder], {
    encoding: "utf8",
    env: { ...process.env, NODE_TEST_CONTEXT: undefined, FORCE_COLOR: "0" },
  });
}

test("every test file of the repository runs in exactly one suite, once", (context) => {
  const args = ["ls-files", "--cached", "--others", "--exclude-standard", "*.test.ts"];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  if (status !== 0) return context.skip("this is not a Git checkout");
  const suites = Map.groupBy(testFolders.flatMap(testsAt), isIntegrationTest);
  const scheduled = [...suites.values()].flatMap((suite) => batchesOf(suite).flat());
  const files = stdout
    .trim()
    .split("\n")
    .filter((file) => existsSync(join(root, file)));
  assert.deepEqual(scheduled.toSorted(), files.toSorted());
});

test("every listed long test exists", () => {
  for (const file of [...longTests, ...longestFiles, ...soloDrills])
    assert.ok(existsSync(join(root, file)), file);
});

test("a name selects the package's tests and its integration tests", () => {
  const folders = new Set(findTests("member").map((file) => dirname(file)));
  assert.deepEqual([...folders], ["packages/member/test", "tests/member"]);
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

test("the longest file starts first, and a folder of quick tests last", () => {
  const files = [
    "tests/packaging/package.test.ts",
    "tests/sim/lab.test.ts",
    "tests/storage/sync-order.test.ts",
  ];
  assert.deepEqual(batchesOf(files.toReversed()).flat(), files);
});

test("a file that cannot be loaded fails the run, and the next file still runs", (context) => {
  const { status, stdout } = run(context, ['throw new Error("broken");', passing]);
  assert.equal(status, 1);
  assert.match(stdout, /✖ test runner: loading \S+0\.test\.ts.*ℹ pass 1\nℹ fail 1\n.*Error: broken/s);
});

test("a run fails if a check of the guarantees does not run", () => {
  const file = "packages/server/test/resent-writes.test.ts";
  const { status, stdout } = spawnSync(process.execPath, ["scripts/run-tests.ts", file], {
    cwd: root,
    encoding: "utf8",
    env: { ...process.env, NODE_TEST_CONTEXT: undefined, NODE_OPTIONS: "--test-skip-pattern=^a.write" },
  });
  assert.match(stdout, /a check of the guarantees has not run: a write whose deadline passes/);
  assert.equal(status, 1);
});
