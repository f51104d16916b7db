/**
 * MemberError, the error that callers of a member see.
 */

/**
 * Why a call failed:
 *
 * - `no-leader`: an election is in progress.
 * - `no-quorum`: there has been no leader for so long that a majority must be unreachable.
 * - `too-many-requests`: a queue is full.
 * - `too-large`: the command exceeds `commandBytesMax`.
 * - `transferring`: a leadership transfer is in progress.
 * - `superseded`: another entry was committed at the proposal's index.
 * - `timeout`: no response arrived in time.
 * - `aborted`: the caller's signal was aborted.
 * - `stopped`: this member is stopping or has stopped.
 * - `failed`: this member stopped with an error.
 * - `isolated`: an administrator isolated this member.
 * - `removed`: this member was removed from the cluster.
 * - `session-expired`: the session is unknown or was evicted.
 * - `session-order`: an older serial number was reused.
 * - `refused`: a safety check failed; the message lists the reasons.
 * - `change-pending`: another membership change is in progress.
 * - `rolled-back`: the membership change timed out and was undone.
 * - `invalid`: a parameter is invalid.
 * - `command-failed`: a typed machine's command threw, and changed nothing.
 * - `version-inactive`: the cluster has not switched to this member's version of a typed machine.
 *
 * Membership errors, which etcd's clients expect to be specific:
 *
 * - `member-exists`, `address-exists`, `name-exists`: another member has the ID, address or name.
 * - `member-not-found`: no member has the ID or, in a look-up of one's own ID, any of the addresses.
 * - `not-learner`: only learners can be promoted.
 * - `learner-not-ready`: the learner lags too far behind.
 * - `too-many-learners`: the limit on learners is reached.
 * - `not-enough-started`: the members that have ever started could not form a quorum after the change.
 * - `unhealthy`: they could, but too few of them are reachable now.
 * - `not-leader`: only the leader serves this call.
 * - `bad-transferee`: that member cannot become the leader.
 * - `unreachable`: there is no link to the member.
 * - `wrong-cluster`: the member belongs to a cluster with another token.
 */
export type MemberErrorCode =
  | "no-leader"
  | "no-quorum"
  | "too-many-requests"
  | "too-large"
  | "transferring"
  | "superseded"
  | "timeout"
  | "aborted"
  | "stopped"
  | "failed"
  | "isolated"
  | "removed"
  | "session-expired"
  | "session-order"
  | "refused"
  | "change-pending"
  | "rolled-back"
  | "invalid"
  | "command-failed"
  | "version-inactive"
  | "member-exists"
  | "address-exists"
  | "name-exists"
  | "member-not-found"
  | "not-learner"
  | "learner-not-ready"
  | "too-many-learners"
  | "not-enough-started"
  | "unhealthy"
  | "not-leader"
  | "bad-transferee"
  | "unreachable"
  | "wrong-cluster";

/** Details of an error besides its message. */
export type MemberErrorOptions = ErrorOptions & {
  /** The individual reasons, if there is a list of them. */
  readonly reasons?: readonly string[];
};

/** A failed call. */
export class MemberError extends Error {
  readonly code: MemberErrorCode;
  /** The individual reasons; empty if the message is the only one. */
  readonly reasons: readonly string[];
  /** True: it did not happen and never will. False: unknown; do not repeat it blindly. */
  readonly definite: boolean;

  constructor(code: MemberErrorCode, definite: boolean, message: string, options?: MemberErrorOptions) {
    super(message, options);
    this.reasons = options?.reasons ?? [];
    this.name = "MemberError";
    this.code = code;
    this.definite = definite;
  }
}

/** Creates an error for an operation that certainly did not take effect. */
export function definiteError(
  code: MemberErrorCode,
  message: string,
  options?: MemberErrorOptions,
): MemberError {
  return new MemberError(code, true, message, options);
}

/** Creates an error for an operation that may have taken effect, or may still. */
export function indeterminateError(
  code: MemberErrorCode,
  message: string,
  options?: MemberErrorOptions,
): MemberError {
  return new MemberError(code, false, message, options);
}
