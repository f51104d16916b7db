/** Runs `npm run explore` on a mutant of the Raft core. */

import { Subprocess } from "@quorate/testkit";
import { type Mutant, mutantFlag, root } from "./mutant.ts";

/**
 * Resolves to the output of a run that has found a violation, or else to null, as when its CPU time is up.
 * @param args those of `npm run explore`
 */
export async function exploreMutant(
  mutant: Mutant,
  args: readonly string[],
  cpuSecondsMax: number,
): Promise<string | null> {
  const command = [
    process.execPath,
    mutantFlag(mutant, cpuSecondsMax),
    "packages/raft/explore/main.ts",
    ...args,
  ];
  await using explore = new Subprocess(command, { cwd: root });
  const { code } = await explore.ended;
  return code === 1 && explore.stdout.length > 0 ? `${explore.stdout.join("\n")}\n` : null;
}
