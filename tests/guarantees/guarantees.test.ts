/** The rows of docs/guarantees.md, their checks and their planted bugs match each other. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { guaranteeChecks as checks, sourcesOf } from "../../scripts/test-selection.ts";
import { isInGate, suiteOf } from "../../scripts/test-suites.ts";
import { loadMutants, mutate, root } from "../mutation/mutant.ts";

const read = (file: string): string => readFileSync(join(root, file), "utf8");
const bugs = loadMutants(join(import.meta.dirname, "bugs"));

/** The first cell of each row of every table, without the headers. */
function rowsOf(page: string): string[] {
  const tables = page.matchAll(/^\|---.*\n((?:\|.*\n)+)/gm);
  return [...tables]
    .flatMap(([, body = ""]) => body.trimEnd().split("\n"))
    .map((line) => line.split("|")[1]?.replaceAll("**", "").trim() ?? "");
}

test("every row of the guarantees has checks, and every check has a row", () => {
  assert.deepEqual(Object.keys(checks), rowsOf(read("docs/guarantees.md")));
  for (const [row, files] of Object.entries(checks)) assert.ok(Object.values(files).flat().length > 0, row);
});

test("the gate runs a check of every row, and the release check runs the others", () => {
  for (const [row, titles] of Object.entries(checks)) {
    const files = Object.keys(titles);
    assert.ok(files.some(isInGate), `.ci/run has no check of "${row}"; see scripts/test-suites.ts`);
    for (const file of files) assert.notEqual(suiteOf(file), "drills", file);
  }
});

test("every check is a test of its file", () => {
  for (const [file, titles] of Object.values(checks).flatMap((files) => Object.entries(files))) {
    assert.match(file, /\.test\.ts$/);
    const source = sourcesOf(file).join("\n");
    for (const title of titles) assert.ok(source.includes(JSON.stringify(title)), `${file}: ${title}`);
  }
});

test("every row has at least three planted bugs, and every bug matches a row and the code", () => {
  for (const row of Object.keys(checks))
    assert.ok(bugs.filter(({ expected }) => expected.includes(row)).length >= 3, row);
  for (const bug of bugs) {
    mutate(bug, read(bug.file));
    for (const row of bug.expected) assert.ok(row in checks, `bug ${bug.id}: ${row}`);
  }
});
