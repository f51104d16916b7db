/**
 * Exits when the reader of standard output has closed the pipe.
 */

import { ExitCode } from "@quorate/terminal/exit-code";

/** 128 + SIGPIPE: what a shell reports for any program that is stopped by a closed pipe. */
const brokenPipeCode = 141;

/**
 * Exits when standard output cannot be written: quietly if its reader has gone, as in `quorate … | head`, else with a message.
 * The exit code is never 0, because the command has not finished and its result is unknown.
 */
export function endWithReader(): void {
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code === "EPIPE") process.exit(brokenPipeCode);
    process.stderr.write(`quorate: cannot write to standard output: ${error.message}\n`);
    process.exit(ExitCode.failure);
  });
}
