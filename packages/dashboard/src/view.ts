/**
 * The JSON that a member sends to its dashboard. Member IDs are hexadecimal strings; an empty one means no member.
 * Fields named `…Ms` are durations or ages, except that `atMs` is in milliseconds since 1970.
 */

import type { Limit } from "@quorate/doctor";

/** Why a leader was lost, as one member saw it. */
export type LossReason = "heartbeat-timeout" | "higher-term" | "no-quorum" | "stepdown" | "transfer";

/** The loss of a leader. */
export type LostLeaderView = {
  readonly lead: string;
  readonly reason: LossReason;
  /** The member that caused the loss, if any. */
  readonly by: string;
  readonly agoMs: number;
};

/** A member's view of its link to a peer. */
export type LinkView = {
  readonly to: string;
  readonly isConnected: boolean;
  readonly roundTripMs: number | null;
  /**
   * The time since the peer last sent a message of its own, which tests the inbound direction. Null if it never has.
   */
  readonly heardAgoMs: number | null;
  /** The time since the peer last responded, which tests both directions. */
  readonly answeredAgoMs: number | null;
  /** How far the peer's clock is ahead, if the offset exceeds the tolerance. */
  readonly clockOffMs: number | null;
  /** At the leader: present if the peer is unreachable or does not keep up with the log. */
  readonly isUnhealthy?: true;
  /** At the leader: the number of entries that the peer lacks. */
  readonly lag: number | null;
  /** Why the peer cannot be reached. */
  readonly trouble: string | null;
};

/** The usage of a limited resource, in bytes except for `files`. */
export type LimitView = Limit;

/** A member's status, as reported by that member. */
export type MemberView = {
  readonly id: string;
  readonly name: string;
  readonly version: string;
  /** The member's wall clock. */
  readonly nowMs: number;
  readonly upMs: number;
  readonly role: "follower" | "pre-candidate" | "candidate" | "leader";
  /** The leader that the member knows, which may be the member itself. */
  readonly lead: string;
  /** How long `lead` has been unchanged. */
  readonly leadMs: number;
  readonly lost: LostLeaderView | null;
  readonly term: number;
  readonly commit: number;
  readonly applied: number;
  readonly revision: number;
  readonly isLearner: boolean;
  readonly isIsolated: boolean;
  readonly isDiskStalled: boolean;
  readonly hasLostQuorum: boolean;
  readonly dbBytes: number;
  readonly dbInUseBytes: number;
  /** The number of keys; null while they are being counted. */
  readonly keys: number | null;
  readonly leases: number;
  readonly watches: number;
  /** The slowest log sync and the longest event-loop delay in the last seconds; null if there was none. */
  readonly syncMs: number | null;
  readonly delayMs: number;
  readonly links: readonly LinkView[];
  readonly limits: readonly LimitView[];
  /** Its heaviest clients, the heaviest first. */
  readonly clients: readonly {
    /** `address:port` of the heaviest of `connections`, which share an address and a user. */
    readonly peer: string;
    readonly user: string | null;
    readonly connections: number;
    readonly memoryBytes: number;
    readonly workPerSecond: number;
    readonly rejectionsPerSecond: number;
  }[];
  /** Absent if it has no archive. */
  readonly archive?: {
    readonly name: string;
    readonly isEncrypted: boolean;
    /** The last revision that is archived. */
    readonly revision: number;
    /** The age of the oldest unsaved write, or 0, and the age that is permitted. */
    readonly lagMs: number;
    readonly lagLimitMs: number;
    /** For how much longer it may serve; null without automatic recovery. */
    readonly leaseMs: number | null;
    /** Why the archive is not written. */
    readonly problem: string | null;
  };
};

/** What the responding member knows about one member. */
export type KnownMember = {
  readonly id: string;
  readonly name: string;
  readonly peerAddresses: readonly string[];
  readonly clientUrls: readonly string[];
  readonly role: "voter" | "learner" | "leaving";
  /** Whether it is a learner that will be promoted automatically. */
  readonly awaitsVote: boolean;
  /** Whether an administrator isolated it, as far as the responding member knows. */
  readonly isIsolated: boolean;
  /** Present if the autopilot manages the member. */
  readonly leaderPriority?: number;
  /** Its last reported status; null if there is none yet. */
  readonly view: MemberView | null;
  /** The age of `view`. */
  readonly ageMs: number | null;
  /** Why it does not respond; empty if it does. */
  readonly error: string;
  /** The member that relayed its status, if the direct link is down. */
  readonly via: string;
};

/** The state of the cluster, as known to one member. */
export type ClusterView = {
  /** The responding member. */
  readonly self: string;
  readonly clusterId: string;
  readonly nowMs: number;
  /** For the preconditions of a change that follows at once. */
  readonly deadline: string;
  /** The voters of the current configuration. During joint consensus there are two sets, and each needs a majority. */
  readonly voters: readonly (readonly string[])[];
  readonly members: readonly KnownMember[];
  /** The wanted number of voters. Absent if the cluster has no autopilot. */
  readonly autopilot?: { readonly voters: number; readonly isPaused: boolean };
  /** Whether the responding member runs in an application, through `join()`. */
  readonly isReplica?: boolean;
  readonly alarms: readonly { readonly member: string; readonly alarm: string }[];
  /** The authenticated user; null if authentication is disabled. */
  readonly user: string | null;
  readonly mayAdminister: boolean;
};

/** The keys that the user may read and write: disjoint ranges `[low, high)` in order, in base64. A null `high` is no bound. */
export type ReadableView = {
  /** Null if the user may read everything. */
  readonly ranges: readonly { readonly low: string; readonly high: string | null }[] | null;
  /** Null if the user may write everything. */
  readonly writable: ReadableView["ranges"];
};

/** An event at a member. */
export type EventView = {
  readonly atMs: number;
  readonly kind:
    | "leader"
    | "leader-lost"
    | "campaign"
    | "quorum-lost"
    | "quorum-regained"
    | "isolated"
    | "reinstated"
    | "disk-stalled"
    | "disk-recovered"
    | "paused"
    | "restored";
  readonly term: number;
  /** The new or the lost leader. */
  readonly lead: string;
  readonly reason: LossReason | null;
  readonly by: string;
  readonly forMs: number;
};

/** Samples of a member, oldest first; each column has one value for each of `atMs`. */
export type SamplesView = {
  readonly atMs: readonly number[];
  readonly term: readonly number[];
  readonly commit: readonly number[];
  /** The slowest log sync since the previous sample; null if there was none. */
  readonly syncMs: readonly (number | null)[];
  /** The longest delay of the event loop. */
  readonly delayMs: readonly number[];
};

/** A member's history of the last hour, or of the requested part of it. */
export type HistoryView = { readonly samples: SamplesView; readonly events: readonly EventView[] };

/** The histories of all members that responded, by ID. */
export type ClusterHistory = { readonly members: Readonly<Record<string, HistoryView>> };

/** A finding of the doctor. */
export type FindingView = {
  readonly rule: string;
  readonly severity: "info" | "warning" | "critical";
  readonly title: string;
  readonly members: readonly string[];
  readonly cause: string;
  readonly remedy: readonly string[];
  readonly evidence: readonly { readonly place: string; readonly member: string; readonly text: string }[];
};

/** A past or current membership configuration. */
export type ConfigurationView = {
  readonly version: number;
  readonly index: number;
  readonly term: number;
  /** 0 for the bootstrap configuration, and for one that ends a joint configuration. */
  readonly atMs: number;
  readonly by: string;
  readonly members: readonly { readonly id: string; readonly name: string; readonly isVoter: boolean }[];
};

/** The dashboard of a running cluster, or the playground, which simulates one. */
export type PageName = "dashboard" | "playground";

/** The keys in the queues of locks and elections that the viewer may read. @internal */
export type LockKeysView = {
  /** In base64, in the order of the keys. */
  readonly keys: readonly string[];
  /** False if the search has stopped at a limit, so that locks, and even the holder of a listed one, may be missing. */
  readonly isComplete: boolean;
  /** Oldest first. */
  readonly revisionTimes: readonly RevisionTime[];
};

/** A revision, and a time at which the member's store had no later one. @internal */
export type RevisionTime = readonly [revision: number, atMs: number];

/** A time shortly before a key was created; null if that was before the member's start. @internal */
export function createdAfterMs({ revisionTimes }: LockKeysView, createRevision: number): number | null {
  return revisionTimes.findLast(([revision]) => revision < createRevision)?.[1] ?? null;
}

/** The request header with the token of `quorate dashboard`. `authorization` is taken by the cluster's own login. */
export const portTokenHeader = "quorate-dashboard-token";
/** What precedes that token in the address. A browser sends a fragment to no server, not even in `Referer`. */
export const portTokenFragment = "#token=";
