/**
 * Runs the command that this process's arguments name.
 */

import { rawArguments } from "@quorate/terminal/raw-arguments";
import { runProgram } from "./program.ts";
import { makeSingleCommand } from "./single-command.ts";

/** Sets the exit code. */
export async function runCommand(): Promise<void> {
  const args = rawArguments();
  const single = await makeSingleCommand(args);
  await runProgram(single ?? (await import("./whole-program.ts")).makeWholeProgram(), args);
}
