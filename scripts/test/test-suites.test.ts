/** Every test file has one suite, and the gate's suites fit its time. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { recordedTimes } from "../test-records.ts";
import { batchesOf, hasDrills, soloDrills, testFolders, testsAt } from "../test-selection.ts";
import { isInGate, listedFiles, suiteOf, suites } from "../test-suites.ts";

const root = resolve(import.meta.dirname, "../..");
const all = testFolders.flatMap(testsAt);
const bySuite = Map.groupBy(all, suiteOf);

test("every test file of the repository runs in exactly one suite, once", (context) => {
  const args = ["ls-files", "--cached", "--others", "--exclude-standard", "*.test.ts"];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  if (status !== 0) return context.skip("this is not a Git checkout");
  const scheduled = suites.flatMap((suite) => batchesOf(bySuite.get(suite) ?? assert.fail(suite), 3).flat());
  const files = stdout
    .trim()
    .split("\n")
    .filter((file) => existsSync(join(root, file)));
  assert.deepEqual(scheduled.toSorted(), files.toSorted());
});

test("every listed file exists, and is listed for one suite", () => {
  for (const [file, suite] of listedFiles) {
    assert.ok(all.includes(file), file);
    assert.equal(suiteOf(file), suite, file);
  }
  for (const file of soloDrills) assert.ok(all.includes(file), file);
});

test("the drills run every file that no other suite has", () => {
  assert.deepEqual(
    bySuite.get("drills")?.filter((file) => !hasDrills(file)),
    [],
  );
});

test("a file in a new folder of tests/ is rejected until a part has that folder", () => {
  assert.throws(() => suiteOf("tests/new/one.test.ts"), /belongs to no suite; add its folder/);
});

test("the recorded times of the gate's files fit its budget", () => {
  // Two cores have 1,800 CPU seconds in 15 minutes. The rest is for installation, the static checks, the search and the seeds.
  const cpuSecondsMax = 1150;
  const times = recordedTimes();
  assert.deepEqual(
    bySuite.get("processes")?.filter((file) => times[file] === undefined),
    [],
    "run these files, and then npm test -- --record-times",
  );
  const cpuSeconds = all.filter(isInGate).reduce((sum, file) => sum + (times[file]?.[1] ?? 0), 0);
  assert.ok(cpuSeconds <= cpuSecondsMax, `they take ${cpuSeconds} s; move some to the release check`);
});
