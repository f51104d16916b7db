/**
 * Commands that are refused, in this process: tests see what a shell would see, without the time that a process takes to start.
 */

import { CommanderError } from "commander";
import { registerCluster } from "../src/cluster/register-cluster.ts";
import { CommandError } from "../src/command-error.ts";
import { ExitCode } from "../src/exit-code.ts";
import { registerLab } from "../src/lab/register-lab.ts";
import { makeProgram } from "../src/program.ts";
import { registerSim } from "../src/sim/register-sim.ts";

/** How `quorate sim`, `quorate lab` or `quorate cluster` ends, and what it says. @throws Error if it is not refused */
export async function refuse(
  ...args: readonly string[]
): Promise<{ readonly code: number; readonly stderr: string }> {
  let stderr = "";
  const program = makeProgram().configureOutput({
    writeErr: (text) => {
      stderr += text;
    },
  });
  for (const register of [registerCluster, registerLab, registerSim]) register(program);
  try {
    await program.parseAsync(args, { from: "user" });
  } catch (error) {
    if (error instanceof CommandError) return { code: error.exitCode, stderr: `quorate: ${error.message}\n` };
    if (error instanceof CommanderError) return { code: ExitCode.usage, stderr };
    throw error;
  }
  throw new Error(`quorate ${args.join(" ")} was not refused`);
}
