/** `npm run mutants -- --shrink`. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { onlyInDrills } from "../support/drill.ts";
import { loadMutants } from "./mutant.ts";
import { isFaithful, shrinkMutant } from "./shrink-mutant.ts";

const mutant = loadMutants().find(({ id }) => id === 21) ?? assert.fail("mutant 21 is missing");
const skip = onlyInDrills("mutants run only at night");
const replay = "--seed 1 --flavour none --members 3 --no-faults";
const directory = mkdtempSync(join(tmpdir(), "quorate-shrink-"));
after(() => rmSync(directory, { recursive: true }));

test("shrinking: a run that passes is not shrunk", { skip }, () => {
  const harmless = { ...mutant, replace: `${mutant.search} ` };
  assert.deepEqual(shrinkMutant(harmless, replay, directory, 5), {
    isFaithful: false,
    text: "not shrunk: pass",
  });
});

test("shrinking: the result must fail in the same way with the mutant, and pass without it", () => {
  const outcomes = { original: "S6", mutated: "S6", unchanged: "pass" };
  assert.ok(isFaithful(outcomes));
  assert.ok(!isFaithful({ ...outcomes, mutated: "S1" }));
  assert.ok(!isFaithful({ ...outcomes, unchanged: "S6" }));
  assert.ok(!isFaithful({ ...outcomes, original: "pass", mutated: "pass" }));
});

test("shrinking: the report gives the sizes before and after, and the outcomes of both replays", {
  skip,
}, () => {
  const { text } = shrinkMutant(mutant, replay, directory, 5);
  assert.match(
    text,
    /^shrunk: 3 members, .* to \d members, .*\nreplayed: S9 with the mutant \(before: S9\), pass without$/,
  );
});
