/**
 * The directory of one live run.
 */

import { mkdirSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { failure } from "@quorate/terminal/command-error";

/** Creates an empty directory in `--out`. @throws CommandError */
export function makeRunDirectory(out = tmpdir()): string {
  try {
    mkdirSync(out, { recursive: true });
    return mkdtempSync(join(out, "quorate-lab-"));
  } catch (error) {
    throw failure(`--out ${out} cannot be used: ${(error as Error).message}; name another`, { cause: error });
  }
}
