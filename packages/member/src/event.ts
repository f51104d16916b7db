/**
 * The events that a member emits, as plain data, to one optional sink. Logs, metrics and dashboards are adapters over
 * it. Events of the core and the links use the same sink and are marked by `source`.
 */

import type { VolumeReport } from "@quorate/foundation";
import type { LifeCycleReason } from "@quorate/foundation/log-events";
import type { NodeId, RaftEvent, Role } from "@quorate/raft";
import type { RecoveryWarning, StorageEvent } from "@quorate/storage";
import type { TransportEvent } from "@quorate/transport";

/** The events of the member itself. */
export type MemberEvent =
  | { readonly kind: "leader-changed"; readonly lead: NodeId; readonly term: number; readonly role: Role }
  | { readonly kind: "quorum-lost"; readonly sinceMs: number }
  | { readonly kind: "quorum-regained"; readonly lostMs: number }
  /** The process stalled for at least this long. The leader lease is invalidated and missed ticks are skipped. */
  | { readonly kind: "paused"; readonly pausedMs: number }
  /** A leader's heartbeats were sent more than one interval late. Its followers may have timed out. */
  | { readonly kind: "heartbeat-late"; readonly peers: number; readonly lateMs: number }
  /** This member has begun or ended a rest; see `restWhenIdle`. A member that stops or fails ends its rest too. */
  | { readonly kind: "rest-started" | "rest-ended" }
  /** A ReadIndex request is retried for lack of a response; or reads have failed without one. */
  | { readonly kind: "read-index-slow"; readonly reads: number; readonly afterMs: number }
  | { readonly kind: "read-index-failed"; readonly reads: number; readonly cause: string }
  | { readonly kind: "disk-write"; readonly entries: number; readonly durationMs: number }
  | { readonly kind: "disk-stalled"; readonly forMs: number }
  | { readonly kind: "disk-recovered"; readonly afterMs: number }
  /** A volume is nearly full; or it is full, so that this member rejects writes that need room. */
  | { readonly kind: "room-low" | "room-exhausted"; readonly volume: VolumeReport }
  /** That has ended. If a full volume is still nearly full, `room-low` follows. */
  | { readonly kind: "room-restored"; readonly former: "low" | "full" }
  | {
      readonly kind: "peer-suspected" | "peer-failed" | "peer-alive";
      readonly peer: NodeId;
      readonly silentMs: number;
    }
  /** A peer's wall clock is certainly too far ahead of or behind this member's; or it no longer is. */
  | { readonly kind: "clock-offset" | "clock-agrees"; readonly peer: NodeId; readonly offsetMs: number }
  | { readonly kind: "election-window"; readonly lowMs: number; readonly highMs: number }
  | {
      readonly kind: "snapshot-begun" | "snapshot-done" | "snapshot-restored";
      readonly index: number;
      readonly bytes: number;
    }
  /** The leader's snapshot starts to replace the log and the state; `snapshot-restored` follows. */
  | { readonly kind: "snapshot-restoring"; readonly index: number }
  | { readonly kind: "snapshot-failed"; readonly index: number; readonly message: string }
  /** The state machine persists its own state; this snapshot only allows the log to be compacted. */
  | { readonly kind: "light-snapshot"; readonly index: number }
  | { readonly kind: "log-compacted"; readonly upTo: number }
  /** A durable state machine has persisted everything up to this index. */
  | { readonly kind: "state-flushed"; readonly index: number; readonly durationMs: number }
  /** Emitted by the leader. */
  | { readonly kind: "learner-promoted"; readonly peer: NodeId }
  | { readonly kind: "promotion-refused"; readonly peer: NodeId; readonly cause: string }
  | {
      readonly kind: "membership";
      readonly step: string;
      readonly message: string;
      readonly peer?: NodeId;
      readonly cause?: LifeCycleReason | undefined;
    }
  /** `by`: the operator, if that is known. */
  | { readonly kind: "isolated"; readonly on: boolean; readonly by?: string }
  | {
      readonly kind: "bootstrap-waiting";
      readonly unheard: readonly string[];
      /** Members that were given a different member list and so cannot bootstrap with this one. */
      readonly otherList: readonly string[];
      /**
       * The peer addresses that must respond as empty before a new cluster begins. Start those members or, at a first start, take them
       * off every member's list. Empty if this member was restored, or waits to join a cluster that exists.
       */
      readonly silent: readonly string[];
    }
  /** A node without data can neither join a cluster nor found one yet. */
  | { readonly kind: "join-waiting"; readonly reason: string; readonly cause?: LifeCycleReason }
  /** The data of this machine's former member now has names that match `paths`. */
  | { readonly kind: "data-set-aside"; readonly paths: readonly string[]; readonly cause?: LifeCycleReason }
  /** Temporary replicas have founded a cluster. */
  | { readonly kind: "started-empty" }
  /** This replica has given up temporary members that are gone. */
  | { readonly kind: "members-given-up"; readonly message: string }
  /** Emitted by the leader, when an action of the autopilot has taken effect. */
  | { readonly kind: "autopilot"; readonly reason: string }
  /** The log, a snapshot or the machine's own disk is damaged. The member keeps running, unless `repair-needed` follows. */
  | { readonly kind: "damage-found"; readonly message: string; readonly cause: unknown }
  /** The member has failed because of damage, which its next start repairs. */
  | { readonly kind: "repair-needed"; readonly message: string }
  /** `number` counts this member's repairs from 1; `message` describes the damage. */
  | { readonly kind: "repair-started"; readonly number: number; readonly message: string }
  /** What a repair lacks. It waits until a peer can supply that. */
  | { readonly kind: "repair-waiting"; readonly reason: string }
  | {
      readonly kind: "repaired";
      readonly number: number;
      /** The state is the member's `own`, is restored from its `own-snapshot` or a `peer`'s, or was `reconstructed` from damaged copies. */
      readonly from: "own" | "own-snapshot" | "peer" | "reconstructed";
      readonly fetchedEntries: number;
      /** The new paths of the damaged files. */
      readonly kept: readonly string[];
      readonly durationMs: number;
    }
  /** This restarted member delays an election, because these peers may have entries that the candidate lacks. */
  | { readonly kind: "tail-waiting"; readonly peers: readonly string[] }
  /** The log has lost acknowledged entries up to `index`. They are replicated again after an election. */
  | { readonly kind: "tail-lost"; readonly index: number }
  /** `damaged`: in how many of those three the round found damage. */
  | {
      readonly kind: "scrub-finished";
      readonly bytes: number;
      readonly damaged: number;
      readonly durationMs: number;
    }
  /** A repair made when the log was opened, such as a truncated torn tail or a damaged copy. */
  | { readonly kind: "recovered"; readonly message: string; readonly repair?: RecoveryWarning["kind"] }
  /** `cause`: the error that the member cannot continue after. */
  | { readonly kind: "failed"; readonly message: string; readonly cause?: unknown };

/** An event with its source. */
export type SourcedEvent =
  | { readonly source: "member"; readonly event: MemberEvent }
  | { readonly source: "raft"; readonly event: RaftEvent }
  | { readonly source: "transport"; readonly event: TransportEvent }
  /** An event of a log on a real disk. */
  | { readonly source: "storage"; readonly event: StorageEvent };

/** Receives events synchronously; must neither throw nor call back into the member. */
export type EventSink = (event: SourcedEvent) => void;
