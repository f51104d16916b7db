/** The search of the Raft core finds a known bug, and its script shows that bug again. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { exploreMutant } from "./explore-mutant.ts";
import { loadMutants } from "./mutant.ts";

test("the search finds a leader without a committed entry if votes are requested early, and prints a script for it", async (context) => {
  const mutant = loadMutants().find(({ id }) => id === 2400) ?? assert.fail();
  const script =
    (await exploreMutant(mutant, ["lost-entry"], 100)) ?? assert.fail("the search has found nothing");
  assert.match(
    script,
    /^# leader completeness: member 2 leads term 3 without the committed entry 3 of term 2\nstart /,
  );
  assert.equal(script.trimEnd().split("\n").length, 12, script);
  const file = join(scratch(context), "script.txt");
  writeFileSync(file, script);
  assert.match((await exploreMutant(mutant, ["--script", file], 100)) ?? "", /^leader completeness: /);
});
