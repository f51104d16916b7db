/**
 * Prints the exception that ended a command.
 */

import { errorStack } from "@quorate/foundation";
import { platformCauseOf } from "@quorate/foundation/platform-problems";
import { CommandError } from "@quorate/terminal/command-error";
import { ExitCode } from "@quorate/terminal/exit-code";
import { writeError } from "@quorate/terminal/terminal-text";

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
