/**
 * Reports peers that need an operator: one that is heard but exchanges no records, and one whose clock is far ahead.
 */

import { type Clock, errorMessage } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { RegistryEventSink } from "../event.ts";
import type { RegistryRecord } from "../records/instance.ts";
import type { Liveness } from "./liveness.ts";

/** Dependencies of {@link PeerWarnings}. */
export type PeerWarningsDeps = {
  readonly clock: Clock;
  readonly wallNow: () => number;
  readonly liveness: Liveness;
  readonly timing: { readonly compareMs: number; readonly suspicionMs: number };
  readonly emit: RegistryEventSink;
};

/** A series of failed exchanges with one peer. */
type Failures = { readonly sinceMs: number; lastMs: number; isReported: boolean };

/** How far a peer's fence may be ahead of this member's clock, in milliseconds. */
const clockAheadMs = 60_000;

/** Emits the events `exchange-failed` and `clock-ahead`. */
export class PeerWarnings {
  private readonly deps: PeerWarningsDeps;
  private readonly failures = new Map<NodeId, Failures>();

  constructor(deps: PeerWarningsDeps) {
    this.deps = deps;
  }

  /** An exchange failed. A series that lasts while the member is heard is reported once. */
  noteFailure(member: NodeId, error: unknown): void {
    const { clock, timing, liveness, emit } = this.deps;
    const nowMs = clock.now();
    let series = this.failures.get(member);
    if (series === undefined || nowMs - series.lastMs > timing.compareMs * 2) {
      series = { sinceMs: nowMs, lastMs: nowMs, isReported: false };
      this.failures.set(member, series);
    }
    series.lastMs = nowMs;
    if (series.isReported || nowMs - series.sinceMs < timing.suspicionMs || !liveness.isHeard(member)) return;
    series.isReported = true;
    emit({
      kind: "exchange-failed",
      member,
      message: errorMessage(error),
    });
  }

  /** A lost member is heard again, which ends its series of failures. */
  noteBack(member: NodeId): void {
    this.failures.delete(member);
  }

  /** Compares the fences of a peer's records with this member's clock. */
  checkClock(member: NodeId, records: readonly RegistryRecord[]): void {
    const latestMs = Math.max(...records.map(({ fence }) => fence / 1000));
    const aheadMs = Math.round(latestMs - this.deps.wallNow());
    if (aheadMs > clockAheadMs) this.deps.emit({ kind: "clock-ahead", member, aheadMs });
  }
}
