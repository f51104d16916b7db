/**
 * Keeps a file that is generated from the code up to date.
 */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Fails unless the file has exactly this text, and names the command that regenerates it. With `QUORATE_UPDATE=1`, writes the file first.
 * `command` runs the calling test.
 */
export function assertFileHolds(file: URL, text: string, command: string): void {
  if (process.env["QUORATE_UPDATE"] === "1") writeFileSync(file, text);
  const path = relative(process.cwd(), fileURLToPath(file));
  assert.equal(readFileSync(file, "utf8"), text, `${path} is out of date; run: QUORATE_UPDATE=1 ${command}`);
}
