/**
 * Lets `quorate sim` shrink the run that killed a mutant, and replays the result with and without the mutant.
 */

import { spawnSync } from "node:child_process";
import { join, resolve } from "node:path";
import { type Mutant, mutantFlag, root } from "./mutant.ts";

/** The outcomes of the original run, and of the shrunk scenario with and without the mutant. Each is `pass` or names a failure. */
export type Outcomes = { readonly original: string; readonly mutated: string; readonly unchanged: string };

/** Whether the shrunk scenario shows the mutant's bug, and nothing else. */
export function isFaithful({ original, mutated, unchanged }: Outcomes): boolean {
  return original !== "pass" && mutated === original && unchanged === "pass";
}

/** Shrinks the run with the arguments `replay` to a scenario file in `directory`. */
export function shrinkMutant(
  mutant: Mutant,
  replay: string,
  directory: string,
  runsMax: number,
): { isFaithful: boolean; text: string } {
  const flags = [mutantFlag(mutant)];
  const out = resolve(directory, `mutant-${mutant.id}`);
  const { outcome: original, stdout } = simulate(
    flags,
    ...replay.split(" "),
    `--out=${out}`,
    `--shrink-runs=${runsMax}`,
  );
  const [, before, after, file] = /shrunk +(.*)\n +(.*)\n.*(failure-seed-\d+\.json)/.exec(stdout) ?? [];
  if (file === undefined) return { isFaithful: false, text: `not shrunk: ${original}` };
  const scenario = ["--scenario", join(out, file), "--no-shrink", `--out=${out}`];
  const mutated = simulate(flags, ...scenario).outcome;
  const unchanged = simulate([], ...scenario).outcome;
  return {
    isFaithful: isFaithful({ original, mutated, unchanged }),
    text: `shrunk: ${before} ${after}\nreplayed: ${mutated} with the mutant (before: ${original}), ${unchanged} without`,
  };
}

function simulate(nodeFlags: readonly string[], ...flags: string[]): { outcome: string; stdout: string } {
  const command = [...nodeFlags, "packages/cli/bin/quorate.js", "sim", ...flags];
  const { stdout, status } = spawnSync(process.execPath, command, { cwd: root, encoding: "utf8" });
  const failure = /^ +invariant +(\w+)/m.exec(stdout)?.[1] ?? `exit code ${status}`;
  return { outcome: status === 0 ? "pass" : failure, stdout };
}
