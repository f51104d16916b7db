/**
 * Events: what log lines mean, independent of the product and the log format.
 */

/** The program that wrote a log. */
export type Product = "quorate" | "etcd";

/** The level of a log line. `fatal` includes panics. */
export type Level = "debug" | "info" | "warning" | "error" | "fatal";

/** Kinds of events. The subject is the member that wrote the line; `peer` is the other member involved. */
export type EventKind =
  // --- the process
  | "started"
  /** It was asked to shut down. */
  | "stopped"
  /** A warning that accompanies each start, or each shutdown (`detail` is `stopping`). A history has none of these. */
  | "lifecycle"
  /** It exited on an error, which is in `detail`. */
  | "failed"
  /** It opened its log, whose last entry has `index` and `term`. */
  | "opened"
  /** It stalled for `ms`. */
  | "held-up"
  /** It applied something that needs a quorum, such as a compaction: evidence that the cluster works. */
  | "progress"
  // --- roles and votes
  | "campaigns"
  | "candidate"
  | "leader"
  | "follower"
  /** It learned that `peer` is the leader. */
  | "follows"
  /** It has no leader, or a request failed for that reason. */
  | "leaderless"
  | "votes"
  | "refuses-vote"
  /** It ignored a vote request from `peer`, because it has a leader. */
  | "ignores-vote"
  /** It gave up leadership for the reason in `detail`. */
  | "steps-down"
  /** It began to transfer leadership to `peer`, or (no `peer`) was requested to take it over. */
  | "hands-over"
  | "no-quorum"
  | "quorum"
  // --- links; `detail` has the error
  /** It lost contact with `peer`. */
  | "unheard"
  /** It has contact with `peer` again. */
  | "heard"
  /** An attempt to connect to `peer` failed. */
  | "unreachable"
  /** It is connected to `peer`, whose host name does not resolve. */
  | "unresolved"
  /** It rejected a connection from `peer`. */
  | "refused"
  /** It `stopped`, `removed` or `added` (`detail`) its own connections to `peer`. A history has none of these. */
  | "transport"
  | "wrong-cluster"
  | "tls"
  // --- latency
  | "late-heartbeat"
  | "slow-disk"
  /** The request in `detail` took `ms`. */
  | "slow-request"
  /** The clock of `peer` differs from its own by `ms`; without `peer`, its own clock is wrong. */
  | "clock"
  // --- data and membership
  | "damaged"
  /** Its volume was full or nearly full, and has room again. */
  | "room-restored"
  /** A backup failed for the reason in `detail`. */
  | "backup-failed"
  /** It wrote to its archive, or has its lease there again. */
  | "archive-works"
  /** The voters changed: `detail` is a JSON array of their names, or of etcd's hexadecimal IDs. */
  | "config"
  /** `peer` was added to the cluster. */
  | "member-added"
  /** `peer` was removed from the cluster by a configuration change. */
  | "member-removed"
  /** It learned of its own removal, or it rejected `peer` as a removed member. */
  | "removed"
  | "sends-snapshot"
  | "alarm"
  /** The alarm in `detail` was disarmed. */
  | "alarm-cleared"
  | "hashes-differ"
  | "isolated"
  // --- other lines
  /** The line names the cause of a problem by itself: see `problem`. */
  | "problem"
  /** A recognized sign of trouble that has many possible causes, such as a request that timed out. */
  | "symptom"
  /** A warning or error that no vocabulary knows. */
  | "unrecognized";

/** The position of a line. */
export type Place = { readonly file: string; readonly line: number };

/** One event. Fields that its kind does not use are 0 or empty, so that all events have one shape. */
export type LogEvent = {
  readonly kind: EventKind;
  readonly level: Level;
  /** The member that wrote the line. */
  readonly member: string;
  /** Milliseconds since 1970 by the member's clock; in a history, corrected for that clock's offset. */
  readonly atMs: number;
  readonly place: Place;
  /** The message and its fields, without time, level or wrapping. */
  readonly text: string;
  readonly term: number;
  readonly index: number;
  readonly peer: string;
  readonly ms: number;
  readonly detail: string;
  /** The key of a known problem, if the vocabulary names one. */
  readonly problem: string;
  /** The number of similar lines that this event stands for. */
  readonly count: number;
  /** Milliseconds from the first to the last of those lines. */
  readonly repeatsForMs: number;
};
