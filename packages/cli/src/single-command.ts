/**
 * Builds a program with only the requested command, so that a start loads only the code that it uses. A member needs
 * none of the client commands, which take longer to load than the member itself.
 */

import { rejectInvalidText } from "@quorate/terminal/raw-arguments";
import type { Command } from "commander";
import { makeProgram } from "./program.ts";

/** Commands that run members. */
const memberCommands: ReadonlyMap<string, () => Promise<(program: Command) => void>> = new Map([
  ["serve", async () => (await import("./serve/register-serve.ts")).registerServe],
  ["cluster", async () => (await import("./cluster/register-cluster.ts")).registerCluster],
  ["sim", async () => (await import("@quorate/commands/register-sim")).registerSim],
  ["lab", async () => (await import("./register-lab.ts")).registerLab],
]);

/**
 * The program for these arguments. Null if they do not clearly name a command, or if the output covers all commands;
 * the whole program is needed then.
 */
export async function makeSingleCommand(args: readonly string[]): Promise<Command | null> {
  const loadMember = memberCommands.get(args[0] ?? "");
  if (loadMember === undefined) {
    const { makeSingleClientCommand } = await import("./client-commands/single-client-command.ts");
    return makeSingleClientCommand(args);
  }
  const program = makeProgram();
  (await loadMember())(program);
  rejectInvalidText(program.commands);
  return program;
}
