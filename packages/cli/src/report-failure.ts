/**
 * Prints the exception that ended a command.
 */

import { errorStack } from "@quorate/foundation";
import { platformCauseOf } from "@quorate/foundation/platform-problems";
import { CommandError } from "./command-error.ts";
import { ExitCode } from "./exit-code.ts";
import { writeError } from "./terminal-text.ts";

/** Prints an expected failure on one line, and any other with its stack. Returns the exit code. */
export function reportFailure(error: unknown): ExitCode {
  if (error instanceof CommandError) {
    writeError(`quorate: ${error.message}\n`);
    return error.exitCode;
  }
  writeError(
    `quorate: ${platformCauseOf(error) ?? `internal error; please report it:\n${errorStack(error)}`}\n`,
  );
  return ExitCode.failure;
}
