/**
 * The program with all its commands, in the order of its help.
 */

import type { Command } from "commander";
import { registerClientCommands } from "./client-commands/register-client-commands.ts";
import { registerCluster } from "./cluster/register-cluster.ts";
import { registerCompletion } from "./completion/register-completion.ts";
import { registerLab } from "./lab/register-lab.ts";
import { makeProgram, registerVersion } from "./program.ts";
import { rejectInvalidText } from "./raw-arguments.ts";
import { registerServe } from "./serve/register-serve.ts";
import { registerSim } from "./sim/register-sim.ts";

/** Builds the program. */
export function makeWholeProgram(): Command {
  const program = makeProgram();
  registerServe(program);
  registerCluster(program);
  registerSim(program);
  registerLab(program);
  rejectInvalidText(program.commands);
  registerClientCommands(program);
  registerCompletion(program);
  registerVersion(program);
  return program;
}
