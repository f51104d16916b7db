/**
 * The errors of the coordination primitives.
 */

import { inspect } from "node:util";
import { unknownOutcomeRemedy } from "@quorate/etcd-client/call-failure";
import { ClientError, isUnreachable, problemOf, toClientError } from "@quorate/etcd-client/error";
import { isError } from "@quorate/foundation";

const causesMax = 4;

/**
 * Reports every way in which a majority can be out of reach as `no-quorum`, and names the primitive, `subject`, if a
 * permission is missing. Only the caller of a write is advised to find out whether it has happened.
 */
export function explain(cause: unknown, subject: string, { isWrite = false } = {}): ClientError {
  const error = toClientError(cause);
  const { code, outcome, endpoint, grpcCode, serverText } = error;
  const problem = problemOf(error);
  if (code === "permission-denied") {
    const remedy = "let the user read and write the keys under coordination.prefix, by default /quorate/";
    const details = { outcome, endpoint, grpcCode, serverText, remedy, cause: error };
    return new ClientError(code, `${subject} cannot use its keys: ${problem}`, details);
  }
  if (!isUnreachable(error)) return error;
  const remedy = outcome === "unknown" ? unknownOutcomeRemedy(isWrite) : error.remedy;
  const details = { outcome, endpoint, remedy, isTransient: true, cause: error };
  return new ClientError(
    "no-quorum",
    `${subject} cannot reach a majority of the cluster: ${problem}`,
    details,
  );
}

/** The text of any thrown value. Some libraries replace an error's message with an object. */
export function messageOf(thrown: unknown): string {
  const message: unknown = isError(thrown) ? thrown.message : thrown;
  return typeof message === "string" ? message : inspect(message);
}

/** The text of a thrown value and its causes. Other properties are left out, because they may hold a request's credentials. */
export function messageWithCauses(thrown: unknown): string {
  let text = messageOf(thrown);
  for (let error = thrown, depth = 0; isError(error) && depth < causesMax; depth++) {
    // A connection to a name with several addresses fails with one error for each.
    error = error.cause ?? (error instanceof AggregateError ? (error.errors[0] as unknown) : undefined);
    const message = isError(error) || typeof error === "string" ? messageOf(error) : "";
    if (!text.includes(message)) text += `: ${message}`;
  }
  return text;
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

/** Whether a request was rejected because others hold what it wants, or because its client has too many. */
export function isBusy(error: unknown): boolean {
  return error instanceof ClientError && error.code === "busy";
}
