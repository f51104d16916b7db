/**
 * The failure of a client command: a one-line message and one of etcdctl's exit codes.
 */

export { messageOf } from "@quorate/operations/text";

/** Exit codes, on which scripts rely: etcdctl's, and two more for commands that verify something. */
export const clientExitCode = {
  ok: 0,
  /** The cluster rejected the request, or did not respond in time. */
  failure: 1,
  /** No connection could be established. */
  badConnection: 2,
  /** Standard input is invalid. */
  badInput: 3,
  /** A flag's value is unknown or unsupported. */
  badFeature: 4,
  /** A wait or a transfer was interrupted. */
  interrupted: 5,
  /** A file or stream could not be read or written. */
  io: 6,
  /** A check found a problem that causes no failures. */
  imperfect: 7,
  /** A check found a problem that causes failures. */
  wrong: 8,
  /** Interrupted by Ctrl-C, as a shell reports it: 128 + SIGINT. */
  signalled: 130,
  /** Arguments that are missing, too many or wrong. */
  badArguments: 128,
} as const;

/** Ends a command. The message is one line that names the input and the remedy; empty if the error has been printed. */
export class CommandFailure extends Error {
  readonly exitCode: number;
  /** Further lines: reasons and remedies. */
  readonly details: readonly string[];

  constructor(
    exitCode: number,
    message: string,
    options?: ErrorOptions & { readonly details?: readonly string[] },
  ) {
    super(message, options);
    this.details = options?.details ?? [];
    this.name = "CommandFailure";
    this.exitCode = exitCode;
  }
}

/** Arguments that are missing, too many or wrong. */
export function badArguments(message: string): CommandFailure {
  return new CommandFailure(clientExitCode.badArguments, message);
}

/** A flag's value that is unknown or unsupported. */
export function badFeature(message: string): CommandFailure {
  return new CommandFailure(clientExitCode.badFeature, message);
}

/** Invalid content in a script or a file. */
export function badInput(message: string): CommandFailure {
  return new CommandFailure(clientExitCode.badInput, message);
}
