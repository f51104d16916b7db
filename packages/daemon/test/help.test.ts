/**
 * The help and the reference page match the schema. `QUORATE_UPDATE=1` regenerates both.
 */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { serverSettingNames } from "../src/assembly/setting-names.ts";
import { flagTable } from "../src/config/flag-table.ts";
import { serveHelp } from "../src/config/serve-help.ts";
import { referencePage } from "./reference-page.ts";

function assertFileHolds(path: string, text: string): void {
  const file = new URL(path, import.meta.url);
  if (process.env["QUORATE_UPDATE"] === "1") writeFileSync(file, text);
  assert.equal(
    readFileSync(file, "utf8"),
    text,
    `${path} is out of date; run this test with QUORATE_UPDATE=1`,
  );
}

test("the help matches its golden file, and fits 80 columns", () => {
  const help = serveHelp();
  assertFileHolds("help.txt", help);
  for (const line of help.split("\n")) assert.ok(line.length <= 80, line);
});

test("every flag is in the help and on the reference page", () => {
  for (const text of [serveHelp(), referencePage()]) {
    const words = new Set(text.match(/--[\w-]+/g));
    for (const { name } of flagTable) assert.ok(words.has(`--${name}`), name);
  }
});

test("the reference page is up to date", () => {
  assertFileHolds("../../../docs/reference/configuration.md", referencePage());
});

test("the schema names no option of startServer that does not exist", () => {
  const paths = flagTable
    .flatMap(({ option, feeds }) => option ?? feeds ?? [])
    // The archive checks the names of its own options, and rejects unknown ones.
    .map((path) => path.replace(/^archive\..*/, "archive").split("."));
  const known = new Map<string, unknown>(Object.entries(serverSettingNames));
  for (const [name = "", inner] of paths)
    assert.ok(inner === undefined || Object.keys(known.get(name) ?? {}).includes(inner), `${name}.${inner}`);
});
