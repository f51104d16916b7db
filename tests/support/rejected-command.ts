/**
 * Runs commands that are expected to be rejected, in this process. Tests see what a shell would see, without the
 * start-up time of a process.
 */

import { CommanderError } from "commander";
import { registerCluster } from "../../packages/cli/src/cluster/register-cluster.ts";
import { makeProgram } from "../../packages/cli/src/program.ts";
import { registerLab } from "../../packages/cli/src/register-lab.ts";
import { CommandError } from "../../packages/terminal/src/command-error.ts";
import { ExitCode } from "../../packages/terminal/src/exit-code.ts";
import { registerSim } from "../../verification/commands/src/sim/register-sim.ts";

/**
 * The exit code and error output of `quorate sim`, `quorate lab` or `quorate cluster`.
 * @throws Error if the command succeeds
 */
export async function runRejected(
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
  throw new Error(`quorate ${args.join(" ")} was not rejected`);
}
