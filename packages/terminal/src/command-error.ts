/**
 * The expected failure of a command: a one-line message and an exit code. Any other exception is a bug, and is printed
 * with its stack.
 */

import { ExitCode } from "./exit-code.ts";

/** A command's failure and its exit code. The message names the problem and the remedy, on one line. */
export class CommandError extends Error {
  readonly exitCode: ExitCode;

  constructor(exitCode: ExitCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "CommandError";
    this.exitCode = exitCode;
  }
}

/** A mistake in the command itself. */
export function usageError(message: string): CommandError {
  return new CommandError(ExitCode.usage, message);
}

/** An argument with invalid UTF-8, given to a command that takes only text. */
export function invalidTextError(command: string): CommandError {
  return usageError(`${command}: an argument is not valid UTF-8; this command accepts only text`);
}

/** A problem in the environment that keeps a valid command from succeeding. */
export function failure(message: string, options?: ErrorOptions): CommandError {
  return new CommandError(ExitCode.failure, message, options);
}
