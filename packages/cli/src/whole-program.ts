/**
 * The program with all its commands, in the order of its help.
 */

import { registerSim } from "@quorate/commands/register-sim";
import { rejectInvalidText } from "@quorate/terminal/raw-arguments";
import type { Command } from "commander";
import { registerClientCommands } from "./client-commands/register-client-commands.ts";
import { registerCluster } from "./cluster/register-cluster.ts";
import { registerCompletion } from "./completion/register-completion.ts";
import { makeProgram, registerVersion } from "./program.ts";
import { registerLab } from "./register-lab.ts";
import { registerServe } from "./serve/register-serve.ts";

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
