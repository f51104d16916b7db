/** Programs inside a checkout import the workspace packages by the names of past releases. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { pageOf } from "@quorate/dashboard";
import { rows } from "../compatibility/released.ts";

test("every value of the first releases, and of the root export, is importable by its workspace name", async () => {
  const missing: string[] = [];
  for (const [released = "", name = "", kind] of rows("exports.tsv")) {
    const module = released === "quorate" ? "@quorate/cli" : released;
    if (kind === "value" && module.startsWith("@") && !(name in (await import(module))))
      missing.push(`${module} ${name}`);
  }
  assert.deepEqual(missing, []);
  assert.match((await pageOf()).html, /<title>/);
});
