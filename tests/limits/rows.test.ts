/** rows.tsv names a test for every row of docs/limits.md. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { test } from "node:test";

const read = (file: string): string => readFileSync(resolve(import.meta.dirname, "../..", file), "utf8");
const listed = read("tests/limits/rows.tsv")
  .trim()
  .split(/\r?\n/)
  .slice(1)
  .map((line) => line.split("\t"));

test("rows.tsv lists every row of the tables in docs/limits.md, and no other", () => {
  const lines = read("docs/limits.md").split(/\r?\n/);
  const isRule = (line = ""): boolean => line.startsWith("|-");
  const rows = new Set(
    lines
      .filter((line, at) => line.startsWith("|") && !isRule(line) && !isRule(lines[at + 1]))
      .map((line) => line.split("|")[1]?.trim()),
  );
  const named = new Set(listed.map(([row]) => row));
  assert.deepEqual(
    {
      untested: [...rows].filter((row) => !named.has(row)),
      unknown: [...named].filter((row) => !rows.has(row)),
    },
    { untested: [], unknown: [] },
  );
});

test("each title in rows.tsv occurs in its file", () => {
  const missing = listed.filter(([, file = "", title = ""]) => title === "" || !read(file).includes(title));
  assert.deepEqual(missing, []);
});
