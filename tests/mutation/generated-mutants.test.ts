/** Bugs by machine, and a package's own tests against them: on the smallest package. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { test } from "node:test";
import { generate, isJudged } from "./generated.ts";
import { type Mutant, mutate } from "./mutant.ts";
import { PackageTests } from "./package-tests.ts";
import { ScratchCopy } from "./scratch-copy.ts";

const root = resolve(import.meta.dirname, "../..");

test("small changes fit their files, and are the same for the same seed", () => {
  const mutants = generate(root, "bytes", 5, 7);
  assert.equal(mutants.length, 5);
  for (const mutant of mutants) {
    const text = readFileSync(resolve(root, mutant.file), "utf8");
    assert.notEqual(mutate(mutant, text), text, mutant.title);
  }
  assert.deepEqual(generate(root, "bytes", 5, 7), mutants);
  assert.notDeepEqual(generate(root, "bytes", 5, 8), mutants);
});

test("a package's tests name the one that finds a bug, and those that touch its place are counted", async () => {
  const scratch = new ScratchCopy(root, []);
  try {
    const tests = await PackageTests.measured(scratch, "bytes");
    const found = await tests.judge(bugIn("byte-string.ts", "left.length === right.length &&", "false &&"));
    assert.ok(found.killedBy !== null && found.files > 0, `${found.files} files`);
    // Durations are tested where they are used.
    const missed = await tests.judge(bugIn("duration.ts", "let totalMs = 0;", "let totalMs = 1;"));
    assert.deepEqual(missed, { killedBy: null, files: 0 });
    const path = "packages/bytes/src/byte-string.ts";
    assert.equal(
      readFileSync(resolve(scratch.directory, path), "utf8"),
      readFileSync(resolve(root, path), "utf8"),
    );
  } finally {
    scratch.remove();
  }
});

test("a change is judged if it is the very same", () => {
  const bug = bugIn("duration.ts", "one", "other");
  const judgement = { ...bug, verdict: "harmless", why: "nobody minds" } as const;
  assert.equal(isJudged([judgement], { ...bug, id: 7, title: "elsewhere now" }), true);
  assert.equal(isJudged([judgement], { ...bug, replace: "another" }), false);
});

function bugIn(file: string, search: string, replace: string): Mutant {
  return {
    id: 1,
    title: "",
    file: `packages/bytes/src/${file}`,
    search,
    replace,
    expected: [],
    seeds: null,
    flavour: null,
    note: "",
  };
}
