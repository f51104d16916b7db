/**
 * Counts a client's locks, shards and rejected requests in its own thread, and reports them in batches, so that no request costs a message.
 */

import type { LockKind, MeteredRequest } from "@quorate/etcd-client/lock-meter";
import { ShortLivedSet } from "@quorate/etcd-client/short-lived";
import type { Clock } from "@quorate/foundation";
import type { Meter } from "./coordinator.ts";
import {
  type KindReport,
  type MeterReport,
  rateLimitsMax,
  repeatReportMs,
  type ShardCounts,
  type ShardReport,
  shardNamesMax,
  waitBoundsSeconds,
} from "./meter-report.ts";

/** How long after a change the report follows. */
const batchMs = 5_000;

/** What a meter needs. The clock's timers should not keep the process alive. */
export type BatchingMeterDeps = {
  readonly clock: Clock;
  readonly source: string;
  readonly send: (report: MeterReport) => void;
};

/** Has no timer while nothing changes, is held or waits, and no shards are in use. */
export class BatchingMeter implements Meter {
  private readonly deps: BatchingMeterDeps;
  private readonly tallies = new Map<LockKind, Tally>();
  private readonly limited = new Map<string, number>();
  private readonly shards = new Set<ShardTally>();
  private hasChanges = false;
  private isClosed = false;
  private cancelTimer: () => void = () => undefined;

  constructor(deps: BatchingMeterDeps) {
    this.deps = deps;
  }

  begin(kind: LockKind): MeteredRequest {
    return new Request(this.tallyOf(kind));
  }

  reject(kind: LockKind): void {
    this.tallyOf(kind).rejected++;
    this.noteChange();
  }

  limit(name: string): void {
    const { limited } = this;
    const label = limited.size < rateLimitsMax || limited.has(name) ? name : "";
    limited.set(label, (limited.get(label) ?? 0) + 1);
    this.noteChange();
  }

  followShards(name: string, read: () => ShardCounts): () => void {
    const tally = new ShardTally(name, read);
    if (this.shards.size < shardNamesMax) this.shards.add(tally);
    this.noteChange();
    return () => void (tally.isEnded = true);
  }

  /** Reports at once. */
  report(): void {
    const { source, send } = this.deps;
    const kinds = Object.fromEntries([...this.tallies].map(([kind, tally]) => [kind, tally.takeReport()]));
    const shards = Array.from(this.shards, (tally) => tally.takeReport());
    send({ source, kinds, limited: [...this.limited], shards });
    for (const tally of this.shards) if (tally.isEnded) this.shards.delete(tally);
    this.limited.clear();
    this.hasChanges = false;
    this.cancelTimer();
    if (this.shards.size > 0) this.noteChange();
    else if ([...this.tallies.values()].some(({ open }) => open.size > 0)) this.reportAfter(repeatReportMs);
  }

  /** Sends the last report, which has no holds, waits or objects. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const tally of this.tallies.values()) tally.open = new ShortLivedSet();
    for (const tally of this.shards) tally.isEnded = true;
    this.report();
  }

  private tallyOf(kind: LockKind): Tally {
    let tally = this.tallies.get(kind);
    if (tally === undefined)
      this.tallies.set(kind, (tally = new Tally(this.deps.clock, () => this.noteChange())));
    return tally;
  }

  private noteChange(): void {
    if (this.hasChanges) return;
    this.hasChanges = true;
    this.reportAfter(batchMs);
  }

  private reportAfter(delayMs: number): void {
    this.cancelTimer();
    if (!this.isClosed) this.cancelTimer = this.deps.clock.setTimer(() => this.report(), delayMs);
  }
}

/** The requests of one kind. */
class Tally {
  readonly clock: Clock;
  readonly onChange: () => void;
  open = new ShortLivedSet<Request>();
  lost = 0;
  rejected = 0;
  private readonly waits = [...waitBoundsSeconds, 0].fill(0);
  private waitedMs = 0;

  constructor(clock: Clock, onChange: () => void) {
    this.clock = clock;
    this.onChange = onChange;
  }

  noteWait(waitedMs: number): void {
    let at = 0;
    while (waitedMs > 1_000 * (waitBoundsSeconds[at] ?? Number.POSITIVE_INFINITY)) at++;
    this.waits[at] = (this.waits[at] ?? 0) + 1;
    this.waitedMs += waitedMs;
  }

  /** Restarts the counts. */
  takeReport(): KindReport {
    const { waits, waitedMs, lost, rejected } = this;
    const report = {
      waits: [...waits],
      waitedMs,
      lost,
      rejected,
      held: 0,
      heldMs: 0,
      waiting: 0,
      waitingMs: 0,
    };
    const nowMs = this.clock.now();
    for (const { isHeld, sinceMs } of this.open) {
      const [count, age] = isHeld ? (["held", "heldMs"] as const) : (["waiting", "waitingMs"] as const);
      report[count]++;
      report[age] = Math.max(report[age], nowMs - sinceMs);
    }
    waits.fill(0);
    this.waitedMs = this.lost = this.rejected = 0;
    return report;
  }
}

/** The shards of one name. */
class ShardTally {
  isEnded = false;
  private readonly name: string;
  private readonly read: () => ShardCounts;
  private reported: ShardCounts;

  constructor(name: string, read: () => ShardCounts) {
    this.name = name;
    this.read = read;
    this.reported = read();
  }

  takeReport(): ShardReport {
    const [before, now] = [this.reported, this.read()];
    this.reported = now;
    return {
      name: this.name,
      objects: this.isEnded ? 0 : now.objects,
      claims: now.claims - before.claims,
      succeeded: now.succeeded - before.succeeded,
      refused: now.refused - before.refused,
      unknown: now.unknown - before.unknown,
    };
  }
}

class Request implements MeteredRequest {
  isHeld = false;
  /** The start of the wait, and then of the hold. */
  sinceMs: number;
  private readonly tally: Tally;

  constructor(tally: Tally) {
    this.tally = tally;
    this.sinceMs = tally.clock.now();
    tally.open.add(this);
    tally.onChange();
  }

  grant(): void {
    const nowMs = this.tally.clock.now();
    this.tally.noteWait(nowMs - this.sinceMs);
    this.isHeld = true;
    this.sinceMs = nowMs;
    this.tally.onChange();
  }

  end(isLost: boolean): void {
    if (!this.tally.open.delete(this)) return;
    if (isLost) this.tally.lost++;
    this.tally.onChange();
  }
}
