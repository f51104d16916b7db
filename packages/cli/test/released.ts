/**
 * The released commits: lists of what they offered, and data that they stored. They lie outside of the repository, beside it.
 */

import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const compat = resolve(import.meta.dirname, "../../../../shared/compat");

/** Their folders, oldest first. */
export const releases: readonly string[] = ["6300047", "cbdfdf0"].map((commit) => join(compat, commit));
/** Why tests of them are left out; false: they run. */
export const skip: string | false = releases.every(existsSync)
  ? false
  : "the releases are not beside the repository";

/** The distinct rows of a table without a head, over all releases. */
export function rows(file: string): string[][] {
  const lines = releases.flatMap((release) => readFileSync(join(release, file), "utf8").trim().split("\n"));
  return Array.from(new Set(lines), (line) => line.split("\t"));
}
