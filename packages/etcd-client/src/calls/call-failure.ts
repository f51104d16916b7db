/**
 * What the error of a call says beyond the connection's report: the advice for a read or a write, and a stall of this process.
 */

import { ClientError, isUnreachable, problemOf } from "../client-error.ts";
import { stallText } from "../stall.ts";

/** A timeout that stalls have delayed this much mentions them. */
const stallMsMin = 500;

/** The advice after an unknown outcome. A read has no effect, so its caller has nothing to find out. */
export function unknownOutcomeRemedy(isWrite: boolean): string {
  return isWrite
    ? "it may have happened: read before you try again"
    : "check the cluster's health, and the connections to its members";
}

/** Completes the error of one attempt. `stalledMs` is the time that the call's deadline has not counted. */
export function explainFailure(error: ClientError, isWrite: boolean, stalledMs: number): ClientError {
  const { code, outcome, grpcCode, serverText, endpoint, isTransient, cause } = error;
  const needsRemedy =
    outcome === "unknown" && error.remedy === "" && (isUnreachable(error) || (isWrite && grpcCode !== null));
  const isStalled = code === "timeout" && stalledMs >= stallMsMin;
  if (!needsRemedy && !isStalled) return error;
  const problem = isStalled ? `${problemOf(error)}; ${stallText(stalledMs)}` : problemOf(error);
  const remedy = needsRemedy ? unknownOutcomeRemedy(isWrite) : error.remedy;
  return new ClientError(code, problem, {
    outcome,
    grpcCode,
    serverText,
    endpoint,
    isTransient,
    remedy,
    cause,
  });
}

/** A time limit in a message. A step can begin after the deadline of its call, so its limit can be negative. */
export function withinText(timeoutMs: number): string {
  return timeoutMs >= 1 ? `within ${Math.round(timeoutMs)} ms` : "before the deadline";
}
