/** Generated mutants and `--tests`, on the smallest package. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { test } from "node:test";
import { CoveringTests } from "./covering-tests.ts";
import { generate, isJudged } from "./generated.ts";
import { type Mutant, mutate, root } from "./mutant.ts";

test("generated mutants match their files, and the seed determines them", () => {
  const mutants = generate("foundation", 5, 7);
  assert.equal(mutants.length, 5);
  for (const mutant of mutants) {
    const text = readFileSync(resolve(root, mutant.file), "utf8");
    assert.notEqual(mutate(mutant, text), text, mutant.title);
  }
  assert.deepEqual(generate("foundation", 5, 7), mutants);
  assert.notDeepEqual(generate("foundation", 5, 8), mutants);
});

test("covering tests: report the test that kills a mutant, and the number of covering files", async () => {
  const tests = await CoveringTests.measured(1, ["packages/foundation/test/bytes"]);
  const found = await tests.judge(bugIn("byte-string.ts", "left.length === right.length &&", "false &&"), 60);
  assert.ok(found.killedBy?.includes(": (") === false && found.files > 0, `${found.files} files`);
  // The bound reader is tested where it is used.
  const missed = await tests.judge(bugIn("record-reader.ts", "text === null", "false"), 60);
  assert.deepEqual(missed, { killedBy: null, files: 0 });
});

test("covering tests: a test that skips an operator's right side covers the operator", async () => {
  const tests = await CoveringTests.measured(1, ["packages/foundation/test/bytes/records.test.ts"]);
  const bug = bugIn("byte-writer.ts", "> capacityKept &&", "> capacityKept ||");
  assert.equal((await tests.judge(bug, 0)).files, 1);
});

test("covering tests: another package's test kills a mutant", async () => {
  const path = "packages/transport/test/rate-limit.test.ts";
  const tests = await CoveringTests.measured(1, [path]);
  const bug = { ...bugIn("", "- count", "+ count"), file: "packages/foundation/src/token-bucket.ts" };
  const { killedBy } = await tests.judge(bug, 60);
  assert.ok(killedBy?.startsWith(path), String(killedBy));
});

test("a review applies only to a mutant with the same file, search text and replacement", () => {
  const bug = bugIn("duration.ts", "one", "other");
  const judgement = { ...bug, verdict: "harmless", why: "no visible effect" } as const;
  assert.equal(isJudged([judgement], { ...bug, id: 7, title: "elsewhere now" }), true);
  assert.equal(isJudged([judgement], { ...bug, replace: "another" }), false);
});

function bugIn(file: string, search: string, replace: string): Mutant {
  return {
    id: 1,
    title: "",
    file: `packages/foundation/src/bytes/${file}`,
    search,
    replace,
    expected: [],
    note: "",
  };
}
