/**
 * The exit codes of the `quorate` command; README.md lists them too.
 */

/** Exit codes. */
export const ExitCode = {
  /** Success, or a graceful shutdown of a server. */
  ok: 0,
  /** The command failed: the cluster rejected it or did not respond, a port is in use, or a file cannot be read. */
  failure: 1,
  /** Invalid usage: an unknown flag, a missing argument or an invalid value. */
  usage: 2,
  /** A member exited because continuing would be unsafe (`EX_SOFTWARE` of sysexits). */
  memberFailed: 70,
} as const;

export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];
