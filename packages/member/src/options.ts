/**
 * The limits and intervals of a member, with their defaults and reasons.
 */

import { definiteError } from "@quorate/foundation/member-error";

/** All limits; each comment ends with the default. Times are milliseconds of the monotonic clock. */
export type MemberLimits = {
  /** Pending proposals of this member's callers; 10 000. */
  readonly proposalsMax: number;
  /** Total size of the pending proposals; 64 MiB. */
  readonly proposalBytesMax: number;
  /** Size of one command; 1.5 MiB. At most 512 MiB, the limit of a log record and of a snapshot's. */
  readonly commandBytesMax: number;
  /** Pending reads; 100 000. */
  readonly readsMax: number;
  /**
   * Queued messages from peers, at least one per peer. Beyond it, new appends are dropped, or else the oldest messages;
   * 100 000.
   */
  readonly inboxMax: number;
  /** Bytes that a leader may have appended and not committed; 128 MiB. */
  readonly uncommittedBytesMax: number;
  /** Bytes of one append message, and of one batch to apply; 1 MiB. */
  readonly messageBytesMax: number;
  /** Unacknowledged append messages and bytes per follower; 256 and 32 MiB. */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** Open sessions; must be equal on all members; 10 000. */
  readonly sessionsMax: number;
  /** Entries since the last snapshot that trigger a new one; 10 000. */
  readonly snapshotEntries: number;
  /** Age of the last snapshot that triggers a new one, if anything was applied since; 30 min. */
  readonly snapshotAgeMs: number;
  /** Entries kept behind a snapshot for followers that lag a little; 5 000. */
  readonly catchUpEntries: number;
  /** For a durable state machine: bytes of log kept behind a light snapshot for slightly lagging followers; 64 MiB. */
  readonly catchUpBytes: number;
  /** While all members are up, caps what the two limits above keep; no cap. @internal */
  readonly unneededLogBytesMax?: number;
  /**
   * Bytes of log kept for a follower that is known to need them or is receiving a snapshot. If more is written during the
   * transfer, the follower needs another snapshot; 1 GiB.
   */
  readonly laggardBytesMax: number;
  /** Entries, or bytes, applied since a durable state machine's last commit that trigger the next; 10 000, 16 MiB. */
  readonly flushEntries: number;
  readonly flushBytes: number;
  /** The longest time for which applied entries wait for such a commit; 1000. The log has made them durable already. */
  readonly flushIntervalMs?: number;
  /** Time between two background scans of everything on disk for damage; 0 disables them; 6 h. */
  readonly scrubIntervalMs?: number;
  /** Uncommitted bytes that a durable state machine may hold in memory before applying pauses; 128 MiB. */
  readonly bufferedBytesMax: number;
  /** Default timeout of a call, excluding the time spent on commands that are applied in parts; 5 s. */
  readonly requestTimeoutMs: number;
  /** Time without a leader after which the quorum counts as lost and calls fail immediately; 3 s. */
  readonly quorumLossMs: number;
  /** Duration of a disk write after which a leader transfers leadership; 1 s. */
  readonly diskStallMs: number;
  /** Time after which an incomplete membership change is rolled back; 60 s. */
  readonly changeTimeoutMs: number;
  /** How far a learner may lag to become a voter, in entries; 1000. */
  readonly promotionLagMax: number;
  /** How far a successor may lag for a checked step-down, in entries; 1000. */
  readonly stepDownLagMax: number;
};

/** The largest command that fits into a log segment, a message and a snapshot, with any framing. */
const commandBytesBound = 512 * 1024 * 1024;

/** The default limits of a member. */
export const memberLimitsDefault: MemberLimits = Object.freeze({
  proposalsMax: 10_000,
  proposalBytesMax: 64 * 1024 * 1024,
  commandBytesMax: 1536 * 1024,
  readsMax: 100_000,
  inboxMax: 100_000,
  uncommittedBytesMax: 128 * 1024 * 1024,
  messageBytesMax: 1024 * 1024,
  inflightMessagesMax: 256,
  inflightBytesMax: 32 * 1024 * 1024,
  sessionsMax: 10_000,
  snapshotEntries: 10_000,
  snapshotAgeMs: 30 * 60 * 1000,
  catchUpEntries: 5_000,
  catchUpBytes: 64 * 1024 * 1024,
  unneededLogBytesMax: Number.MAX_SAFE_INTEGER,
  laggardBytesMax: 1024 * 1024 * 1024,
  flushEntries: 10_000,
  flushBytes: 16 * 1024 * 1024,
  flushIntervalMs: 1000,
  scrubIntervalMs: 6 * 3_600_000,
  bufferedBytesMax: 128 * 1024 * 1024,
  requestTimeoutMs: 5_000,
  quorumLossMs: 3_000,
  diskStallMs: 1_000,
  changeTimeoutMs: 60_000,
  promotionLagMax: 1_000,
  stepDownLagMax: 1_000,
});

/**
 * Fills in the default limits.
 * @throws MemberError `invalid` if a limit is not a positive number or two limits contradict each other.
 */
export function completeLimits(limits: Partial<MemberLimits>): MemberLimits {
  const all: MemberLimits = { ...memberLimitsDefault, ...limits };
  for (const [name, value] of Object.entries(all)) {
    if (!(name in memberLimitsDefault)) throw definiteError("invalid", `there is no limit called ${name}`);
    if (!Number.isFinite(value) || value < 0)
      throw definiteError("invalid", `${name} must be a number of at least 0, not ${value}`);
  }
  if (all.commandBytesMax > commandBytesBound) {
    throw definiteError(
      "invalid",
      `commandBytesMax (${all.commandBytesMax}) must be at most ${commandBytesBound}, the capacity of a log record; split larger values`,
    );
  }
  if (all.inflightBytesMax !== 0 && all.inflightBytesMax < all.messageBytesMax) {
    throw definiteError(
      "invalid",
      `inflightBytesMax (${all.inflightBytesMax}) must be at least messageBytesMax (${all.messageBytesMax})`,
    );
  }
  return all;
}
