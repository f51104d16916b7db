/**
 * Maps the daemon's errors to exit codes.
 */

import { DaemonError } from "@quorate/daemon/config";
import { ExitCode } from "@quorate/terminal/exit-code";

const exitCodes: Readonly<Record<DaemonError["kind"], ExitCode>> = {
  configuration: ExitCode.usage,
  environment: ExitCode.failure,
  corruption: ExitCode.memberFailed,
};

/** The exit code of a member that could not start because of this error. */
export function exitCodeOf(error: Error): ExitCode {
  return error instanceof DaemonError ? exitCodes[error.kind] : ExitCode.failure;
}
