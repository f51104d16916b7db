/**
 * The errors of the coordination primitives.
 */

import { ClientError, type ClientErrorCode, toClientError } from "../client-error.ts";

const unreachable: ReadonlySet<ClientErrorCode> = new Set(["unavailable", "no-leader", "timeout", "learner"]);

/** Reports every way in which a majority can be out of reach as `no-quorum`. `subject` names the primitive. */
export function explain(cause: unknown, subject: string): ClientError {
  const error = toClientError(cause);
  if (!unreachable.has(error.code)) return error;
  const { outcome, endpoint } = error;
  return new ClientError("no-quorum", `${subject} cannot reach a majority of the cluster: ${error.message}`, {
    outcome,
    endpoint,
    isTransient: true,
    cause: error,
  });
}

/** The error for something that was held and may now belong to another replica. */
export function lostError(subject: string, cause: unknown): ClientError {
  const error = toClientError(cause);
  if (error.code === "lost" || error.code === "closed") return error;
  return new ClientError("lost", `${subject} is lost: ${error.message}`, { isTransient: true, cause: error });
}

/** The error for a request that other callers have kept from succeeding in time. */
export function busyError(text: string): ClientError {
  return new ClientError("busy", text, { isTransient: true });
}

/** The error for a primitive that was stopped. */
export function stoppedError(subject: string): ClientError {
  return new ClientError("closed", `${subject} was stopped`);
}
