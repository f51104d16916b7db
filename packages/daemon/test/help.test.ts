/**
 * The help and the reference page match the schema. `QUORATE_UPDATE=1` regenerates both.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { assertFileHolds } from "@quorate/testkit";
import { serverSettingNames } from "../src/assembly/setting-names.ts";
import { flagTable } from "../src/config/flag-table.ts";
import { serveHelp } from "../src/config/serve-help.ts";
import { referencePage } from "./reference-page.ts";

const command = "npm test -- packages/daemon/test/help.test.ts";

test("the help matches its golden file, and fits 80 columns", () => {
  const help = serveHelp();
  assertFileHolds(new URL("help.txt", import.meta.url), help, command);
  for (const line of help.split("\n")) assert.ok(line.length <= 80, line);
});

test("every flag is in the help and on the reference page", () => {
  for (const text of [serveHelp(), referencePage()]) {
    const words = new Set(text.match(/--[\w-]+/g));
    for (const { name } of flagTable) assert.ok(words.has(`--${name}`), name);
  }
});

test("the reference page is up to date", () => {
  const page = new URL("../../../docs/reference/configuration.md", import.meta.url);
  assertFileHolds(page, referencePage(), command);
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
