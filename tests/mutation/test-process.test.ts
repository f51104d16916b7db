/** The coverage of test files that share a process. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import type { Coverage } from "./covering-tests.ts";
import { root } from "./mutant.ts";

test("coverage includes a function that was optimized during an earlier file", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-coverage-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const source = "packages/registry/src/records/digest.ts";
  const files = [200_000, 1].map((calls) => {
    const file = join(folder, `${calls}.mjs`);
    writeFileSync(
      file,
      `import { bucketOf } from "${pathToFileURL(join(root, source)).href}";
      for (let at = 0; at < ${calls}; at++) bucketOf("key");`,
    );
    return file;
  });
  const output = join(folder, "coverage.jsonl");
  const program = join(import.meta.dirname, "test-process.ts");
  execFileSync(process.execPath, ["--no-concurrent-recompilation", program, ...files], {
    env: { NODE_DISABLE_COMPILE_CACHE: "1", QUORATE_COVERAGE_FILE: output },
    timeout: 60_000,
  });
  const lines = readFileSync(output, "utf8").trim().split("\n");
  const [first, second] = lines.map((line) => (JSON.parse(line) as Coverage).touched[source]);
  assert.ok(first !== undefined && first.length > 0);
  assert.deepEqual(second, first);
});
