/**
 * A store member's statistics, for Status, health checks and metrics.
 */

import type { Member } from "@quorate/member";
import { none } from "@quorate/raft";
import type { Alarm, Command, Outcome, Store } from "@quorate/store";

/** A member's state, for Status and metrics. */
export type StoreStatus = {
  readonly term: number;
  /** 0 while none is known. */
  readonly lead: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly durableIndex: number;
  readonly revision: number;
  /** −1 before the first compaction. */
  readonly compactRevision: number;
  readonly dbSizeBytes: number;
  readonly dbInUseBytes: number;
  readonly isLearner: boolean;
  readonly isLeader: boolean;
  readonly hasLeader: boolean;
  readonly alarms: readonly Alarm[];
  readonly leases: number;
  /** Open watches of clients, and the events handed to such watches since this member was started. */
  readonly watches: number;
  readonly watchEvents: number;
  /** The leases that this member has renewed as leader, and revoked on expiry, since it started. */
  readonly leasesRenewed: number;
  readonly leasesExpired: number;
};

/** The kinds of work that a store member measures: applied commands and its other operations. */
export type MeasuredWork =
  Command["kind"] | "range" | "read-txn" | "hash" | "defragment" | "snapshot" | "clean-up";

/**
 * Receives the duration of an operation in milliseconds, and whether it succeeded. It is called often, and during
 * apply, so it must only record the values.
 */
export type WorkSink = (work: MeasuredWork, durationMs: number, isOk: boolean) => void;

/** Builds the store's status. */
export function describeStore(
  member: Member<Outcome>,
  store: Store,
  watches: { readonly size: number; readonly sentEvents: number },
  leases: { readonly renewed: number; readonly expired: number },
): StoreStatus {
  const { term, lead, commitIndex, appliedIndex, isLeader } = member;
  const { totalBytes, inUseBytes } = store.sizes();
  return {
    term,
    lead,
    commitIndex,
    appliedIndex,
    durableIndex: store.durableIndex(),
    revision: store.revision,
    compactRevision: store.compactRevision,
    dbSizeBytes: totalBytes,
    dbInUseBytes: inUseBytes,
    isLearner: member.health().isLearner,
    isLeader,
    hasLeader: lead !== none,
    alarms: store.alarms,
    leases: store.leases.size,
    watches: watches.size,
    watchEvents: watches.sentEvents,
    leasesRenewed: leases.renewed,
    leasesExpired: leases.expired,
  };
}
