/**
 * Configures the Raft core for this member, and converts the core's rejections to errors for callers.
 */

import { definiteError, indeterminateError, type MemberError } from "@quorate/foundation/member-error";
import type { RaftConfig, Refusal, Storage } from "@quorate/raft";
import type { EngineDeps } from "./context.ts";

/** Settings of the core over a view of the log. */
export function coreConfig(deps: EngineDeps, storage: Storage): RaftConfig {
  const { id, timing, limits, random, leaseReads, events, messageEvents } = deps;
  return {
    id,
    electionTicks: timing.electionTicks,
    electionSpreadTicks: timing.electionSpreadTicks,
    heartbeatTicks: timing.heartbeatTicks,
    restTicks: deps.restTicks,
    storage,
    // The log keeps entries from before what the replica was filled from.
    applied: deps.replica.applied,
    random,
    messageBytesMax: limits.messageBytesMax,
    uncommittedBytesMax: limits.uncommittedBytesMax,
    inflightMessagesMax: limits.inflightMessagesMax,
    inflightBytesMax: limits.inflightBytesMax,
    readMode: leaseReads ? "lease" : "safe",
    // Proposals are forwarded as requests, whose responses report the outcome.
    disableProposalForwarding: true,
    asyncStorageWrites: true,
    messageEvents,
    events: events === null ? undefined : (event) => events({ source: "raft", event }),
  };
}

/** Converts the core's rejection to a caller's error. Nothing was appended, or nothing that would take effect. */
export function toMemberError(refusal: Refusal): MemberError {
  const { code, message } = refusal;
  switch (code) {
    case "too-much-uncommitted":
      return definiteError("too-many-requests", message);
    case "transferring":
      return definiteError("transferring", message);
    case "conf-change-pending":
    case "conf-change-joint":
      return definiteError("change-pending", message);
    case "conf-change-not-joint":
    case "conf-change-invalid":
    case "transfer-invalid":
    case "lease-reads":
      return definiteError("refused", message);
    case "storage":
      return indeterminateError("failed", message);
    default:
      return definiteError("no-leader", message);
  }
}
