/**
 * How the test runner selects drills.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

test("an import in the text of a fixture does not stop the search for drills", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-drills-"));
  context.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "one.test.ts"), 'const fixture = `\nimport { a } from "./absent.ts";\n`;\n');
  const args = [join(import.meta.dirname, "../run-tests.ts"), "--drills", folder];
  const { stderr } = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 60_000 });
  assert.match(stderr, /^no drill under /);
});
