/**
 * Maps the errors of `@quorate/operations` to exit codes, and adds remedies that name flags and commands.
 */

import type { OperationError, OperationErrorCode } from "@quorate/operations";
import { CommandFailure, clientExitCode } from "./command-failure.ts";

type Mapping = readonly [exitCode: number, describe?: (error: OperationError) => string];

const { failure, badArguments, badInput, io, signalled } = clientExitCode;

const mappings: Readonly<Record<OperationErrorCode, Mapping>> = {
  aborted: [signalled],
  io: [io],
  failed: [failure],
  rejected: [failure],
  "transfer-failed": [clientExitCode.interrupted],
  "invalid-argument": [badArguments],
  "invalid-input": [badInput],
  "not-an-export": [
    badInput,
    ({ message }) =>
      `${message}; import reads files of 'quorate export', and 'quorate snapshot restore' reads snapshots`,
  ],
  conflict: [failure, ({ message }) => `${message}; use --on-conflict overwrite or --on-conflict keep`],
  "same-cluster": [
    badArguments,
    ({ data }) =>
      `--from and --endpoints are the same cluster ${data["clusterId"]}; name the target cluster with --endpoints`,
  ],
  "concurrent-compaction": [failure, ({ message }) => `${message}: run the command again`],
  "no-leader": [
    failure,
    ({ message }) => `${message}; --consistency s exports one member's local state, without a leader`,
  ],
  "already-voter": [
    failure,
    ({ message, data }) =>
      `${message}. To remove it without a replacement: quorate member remove ${data["oldId"]}`,
  ],
  "only-learner": [
    failure,
    ({ message, data }) =>
      `${message}. Otherwise name the member to replace, or promote the learner: quorate member promote ${data["learnerId"]}`,
  ],
  "same-peer-urls": [failure],
  "unknown-service": [failure, ({ message }) => `${message}; see 'quorate registry list'`],
  "member-responding": [
    failure,
    ({ message }) => `${message}; if it is something else, add --despite-answers`,
  ],
};

/** Converts an OperationError to a CommandFailure, and returns any other value unchanged. */
export function toCommandFailure(error: unknown): unknown {
  if (!isOperationError(error)) return error;
  const [exitCode, describe] = mappings[error.code];
  return new CommandFailure(exitCode, describe?.(error) ?? error.message, {
    cause: error,
    details: error.details,
  });
}

/** Checks the name, so that the library need not be loaded. */
export function isOperationError(error: unknown): error is OperationError {
  return error instanceof Error && error.name === "OperationError";
}
