/**
 * Names, flags and data of the released commits. The repository has a small set in `releases/`; a larger one may be beside the
 * checkout.
 */

import { existsSync, globSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const compat = resolve(import.meta.dirname, "../../../shared/compat");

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

/** Pairs of a command and a flag that a release accepted. */
export function releasedFlags(): string[][] {
  const lines = globSync("releases/*/flags.txt", { cwd: import.meta.dirname }).flatMap((file) =>
    readFileSync(join(import.meta.dirname, file), "utf8")
      .trim()
      .split("\n"),
  );
  const recorded = lines.flatMap((line) => {
    const [command = "", flags = ""] = line.split(": ");
    return flags.split(" ").map((flag) => [command, flag]);
  });
  return skip === false ? [...recorded, ...rows("flags.tsv")] : recorded;
}
