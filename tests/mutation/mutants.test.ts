/**
 * The mutant files match the code, and the runner scores them correctly.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { describe, it } from "node:test";
import { makeExperiment, withTypedRuns } from "@quorate/sim";
import { stackInvariants } from "../../verification/stack-sim/src/all-workloads.ts";
import { onlyInDrills } from "../support/drill.ts";
import { killerOf } from "./campaigns.ts";
import { loadMutants, MutantError, mutantFlag, mutate, parseMutant, root } from "./mutant.ts";

/** Failures that no checker reports. */
const otherVerdicts = new Set(["crash", "linearizability"]);
const mutants = loadMutants();
const titles = new Map([...withTypedRuns(makeExperiment()).titles, ...stackInvariants]);

describe("mutants", () => {
  for (const mutant of mutants) {
    it(`${mutant.id} ${mutant.title}: its search text occurs once, and its invariants exist`, () => {
      const text = readFileSync(resolve(root, mutant.file), "utf8");
      assert.notEqual(mutate(mutant, text), text);
      for (const id of mutant.expected) assert.ok(titles.has(id) || otherVerdicts.has(id), id);
    });
  }

  it("have unique IDs", () => {
    const ids = mutants.map(({ id }) => id);
    assert.equal(new Set(ids).size, ids.length);
  });

  it("are rejected when their search text is missing or ambiguous", () => {
    const [mutant] = mutants;
    assert.ok(mutant !== undefined);
    assert.throws(() => mutate(mutant, ""), /occurs 0 times/);
    assert.throws(() => mutate(mutant, mutant.search + mutant.search), /occurs 2 times/);
  });

  it("are rejected when a field is missing", () => {
    assert.throws(() => parseMutant("1.json", "{}"), MutantError);
    assert.throws(() => parseMutant("1.json", '{"id":1,"expected":["S1"]}'), /"title"/);
  });
});

describe("npm run mutants", () => {
  const skip = onlyInDrills("mutants run only at night");
  const run = (...flags: string[]) =>
    spawnSync(process.execPath, ["tests/mutation/main.ts", ...flags], {
      cwd: root,
      encoding: "utf8",
    });

  it("rejects a mutant that does not match the code before it starts a process", () => {
    const [first] = mutants;
    assert.ok(first !== undefined);
    assert.throws(() => mutantFlag({ ...first, search: "no such text" }), /occurs 0 times/);
  });

  it("reports the invariant and the seed that kill a mutant", { skip }, () => {
    const { stdout, stderr, status } = run("--only", "21");
    assert.match(stdout, /^ 21 \w+ +seed \d+ +[\d.]+ s .*\nkilled 1 of 1 /, stderr);
    assert.equal(status, 0);
  });

  it("names a mutant that outlasts the budget as a survivor, and exits with 1", { skip }, () => {
    const { stdout, stderr, status } = run("--only", "21", "--seconds", "0.01");
    assert.match(stdout, /killed 0 of 1 .*\nsurvived: 21 /, stderr);
    assert.equal(status, 1);
  });
});

describe("a run's verdict", () => {
  const details = { node: "", atUs: 0, text: "" };

  it("kills a mutant if it is a violation, but not if it passes or is inconclusive", () => {
    assert.equal(killerOf({ kind: "violation", invariant: "S6", ...details }), "S6");
    assert.equal(killerOf({ kind: "pass" }), null);
    assert.equal(killerOf({ kind: "unknown", ...details }), null);
  });

  it("kills a mutant if it is a crash or a lack of progress", () => {
    assert.equal(killerOf({ kind: "crash", ...details }), "crash");
    assert.equal(killerOf({ kind: "liveness", invariant: "V1", ...details }), "V1");
  });
});
