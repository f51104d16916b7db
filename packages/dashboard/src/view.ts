/**
 * What a member tells its dashboard: plain data, as JSON. IDs of members are texts in hexadecimal, as everywhere for people; an
 * empty one is nobody. Times named `…Ms` are durations or ages, those named `atMs` are milliseconds since 1970.
 */

/** Why a leader went, as one member saw it. */
export type LossReason = "heartbeat-timeout" | "higher-term" | "no-quorum" | "stepdown" | "transfer";

/** A leader that went. */
export type LostLeaderView = {
  readonly lead: string;
  readonly reason: LossReason;
  /** Who caused it, if it was somebody. */
  readonly by: string;
  readonly agoMs: number;
};

/** A member's link to another one, as it is seen here. */
export type LinkView = {
  readonly to: string;
  readonly isConnected: boolean;
  readonly roundTripMs: number | null;
  /** Since when the other has said nothing by itself: the way from there to here. Null: it never has. */
  readonly heardAgoMs: number | null;
  /** Since when it has answered nothing: both ways. */
  readonly answeredAgoMs: number | null;
  /** How far its clock is ahead, if that is more than is good. */
  readonly clockOffMs: number | null;
  /** At the leader: entries that it lacks. */
  readonly lag: number | null;
  /** Why it is not found. */
  readonly trouble: string | null;
};

/** Something that runs out. Bytes, except for `files`. */
export type LimitView = {
  readonly kind: "quota" | "disk" | "memory" | "files";
  readonly used: number;
  readonly max: number;
};

/** A member as it tells itself. */
export type MemberView = {
  readonly id: string;
  readonly name: string;
  readonly version: string;
  /** Its wall clock. */
  readonly nowMs: number;
  readonly upMs: number;
  readonly role: "follower" | "pre-candidate" | "candidate" | "leader";
  /** Whom it follows, or itself. */
  readonly lead: string;
  /** For how long that has been so. */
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
  /** Null: they are still being counted. */
  readonly keys: number | null;
  readonly leases: number;
  readonly watches: number;
  /** The slowest sync of the log, and the longest delay of the event loop, in the last seconds. Null: there was none. */
  readonly syncMs: number | null;
  readonly delayMs: number;
  readonly links: readonly LinkView[];
  readonly limits: readonly LimitView[];
};

/** A member as the one that was asked knows it. */
export type KnownMember = {
  readonly id: string;
  readonly name: string;
  readonly peerAddresses: readonly string[];
  readonly clientUrls: readonly string[];
  readonly role: "voter" | "learner" | "leaving";
  /** A learner that becomes a voter by itself. */
  readonly awaitsVote: boolean;
  /** Whether an administrator isolated it, as far as the one that was asked knows. */
  readonly isIsolated: boolean;
  /** What it told last; null: nothing yet. */
  readonly view: MemberView | null;
  /** How old that is. */
  readonly ageMs: number | null;
  /** Why it does not answer now; empty: it does. */
  readonly error: string;
  /** Who handed its answer on, where the direct way does not work. */
  readonly via: string;
};

/** The cluster as one member knows it. */
export type ClusterView = {
  /** Who tells this. */
  readonly self: string;
  readonly clusterId: string;
  readonly nowMs: number;
  /** Voters of the configuration in force; during a change of voters there are two sets, and each needs a majority. */
  readonly voters: readonly (readonly string[])[];
  readonly members: readonly KnownMember[];
  readonly alarms: readonly { readonly member: string; readonly alarm: string }[];
  /** Who asks; null: authentication is off. */
  readonly user: string | null;
  readonly mayAdminister: boolean;
};

/** Something that happened at a member. */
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
  /** Who leads, or did. */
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
  /** The slowest sync of the log since the sample before; null: there was none. */
  readonly syncMs: readonly (number | null)[];
  /** The longest delay of the event loop. */
  readonly delayMs: readonly number[];
};

/** What a member remembers of the last hour, or of the part that was asked for. */
export type HistoryView = { readonly samples: SamplesView; readonly events: readonly EventView[] };

/** The same of all members that answered, by ID. */
export type ClusterHistory = { readonly members: Readonly<Record<string, HistoryView>> };

/** What the doctor found. */
export type FindingView = {
  readonly rule: string;
  readonly severity: "info" | "warning" | "critical";
  readonly title: string;
  readonly members: readonly string[];
  readonly cause: string;
  readonly remedy: readonly string[];
  readonly evidence: readonly { readonly place: string; readonly member: string; readonly text: string }[];
};

/** A configuration that was in force. */
export type ConfigurationView = {
  readonly version: number;
  readonly index: number;
  readonly term: number;
  /** 0: the first one. */
  readonly atMs: number;
  readonly by: string;
  readonly members: readonly { readonly id: string; readonly name: string; readonly isVoter: boolean }[];
};

/** The page about a running cluster, or the one that simulates its own. */
export type PageName = "dashboard" | "playground";
