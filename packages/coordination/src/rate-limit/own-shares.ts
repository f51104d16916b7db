/** The shares that one limiter holds, in memory: it uses them, and closes a key before the store counts it. */

import type { Coordinator } from "../coordinator.ts";
import type { PoolContext } from "./pool-context.ts";
import { newShare, type Share, type ShareUse, shareKeyBytes } from "./share.ts";
import { clockSkewMsMax } from "./window-lease.ts";

/** A close writes each key. A share that reaches this many ends, as does one that fills twice as many with earlier windows. */
const keysMax = 25_000;

/** Keeps each share until no replica's clock is in its window. */
export class OwnShares {
  /** Oldest first. Only this class changes it. */
  all: readonly Share[] = [];
  private readonly coordinator: Coordinator;
  private readonly windowMs: number;
  private readonly onDue: () => void;
  private keys = 0;

  /** `onDue` is called when a share has something to write. */
  constructor({ coordinator, settings }: PoolContext, onDue: () => void) {
    this.coordinator = coordinator;
    this.windowMs = settings.windowMs;
    this.onDue = onDue;
  }

  /** Whether the store may have a claim of this limiter that still matters. */
  get hasClaims(): boolean {
    return this.all.some(({ state }) => state !== "released");
  }

  find(startMs: number): Share | undefined {
    return this.all.findLast((share) => share.startMs === startMs);
  }

  add(startMs: number): Share {
    const share = newShare(startMs);
    this.all = [...this.all, share];
    return share;
  }

  /** Uses credits of a key, and returns how many the share has given to it. Returns null if it cannot give them. */
  take(startMs: number, key: string, cost: number): number | null {
    const share = this.find(startMs);
    const use = share?.state === "open" ? this.useOf(share, key) : null;
    if (share === undefined || use === null) return null;
    if (use.isClosed || use.used + cost > share.size) return null;
    return (use.used += cost);
  }

  /** Stops using the share for a key, and returns what it has given to it. */
  close(share: Share, key: string): number {
    const use = this.useOf(share, key);
    if (use !== null) use.isClosed = true;
    return use?.used ?? 0;
  }

  /** Closes keys, and has their use written in place of their covers. */
  recall(share: Share, keys: readonly string[]): void {
    for (const key of keys) {
      const used = this.close(share, key);
      // A written use is not covered again.
      if (used === 0 || !share.uses.get(key)?.isCounted) share.due.add(key);
    }
    this.onDue();
  }

  /** Gives back up to `cost` used credits, and returns their number. */
  refund(startMs: number, key: string, cost: number): number {
    const share = this.find(startMs);
    const use = share?.uses.get(key);
    if (share === undefined || use === undefined) return 0;
    const credits = Math.min(cost, use.used);
    use.used -= credits;
    if (credits > 0 && (use.isClosed || share.state !== "open")) this.rewrite(share, key);
    return credits;
  }

  /** Applies the reset of a key at `revision`. It has deleted the covers, which other replicas may not write again, so the key closes. */
  forget(startMs: number, key: string, revision: number): void {
    const share = this.find(startMs);
    const use = share !== undefined && share.revision < revision ? this.useOf(share, key) : null;
    if (share === undefined || use === null) return;
    // The former use may have been written after the reset.
    if (use.used > 0) this.rewrite(share, key);
    Object.assign(use, { used: 0, isClosed: true, coveredRevision: 0 });
  }

  /** Stops using a share, and has all of its use written. */
  end(share: Share): void {
    if (share.state === "ending" || share.state === "released") return;
    share.state = "ending";
    for (const [key, { used, isCounted }] of share.uses) if (used > 0 && !isCounted) share.due.add(key);
    this.onDue();
  }

  endAll(): void {
    for (const share of this.all) this.end(share);
  }

  /** Frees the shares of windows that have ended on all replicas. */
  dropEnded(): void {
    const untilMs = this.coordinator.wallMs() - clockSkewMsMax - this.windowMs;
    const ended = this.all.filter(({ startMs }) => startMs < untilMs);
    if (ended.length === 0) return;
    this.all = this.all.slice(ended.length);
    for (const share of ended) {
      share.state = "released";
      this.keys -= share.uses.size;
      this.coordinator.budget.add(-share.bytes);
    }
    this.onDue();
  }

  private rewrite(share: Share, key: string): void {
    share.due.add(key);
    this.onDue();
  }

  /** Returns null if the key has no entry, and the share gives nothing any more. */
  private useOf(share: Share, key: string): ShareUse | null {
    const known = share.uses.get(key);
    if (known !== undefined) return known;
    if (share.state === "ending" || share.state === "released") return null;
    const { budget } = this.coordinator;
    const bytes = shareKeyBytes(key);
    if (share.uses.size >= keysMax || this.keys >= 2 * keysMax || !budget.hasRoom(bytes)) {
      this.end(share);
      return null;
    }
    const use = { used: 0, isClosed: false, isCounted: false, coveredRevision: 0 };
    share.uses.set(key, use);
    share.bytes += bytes;
    budget.add(bytes);
    this.keys++;
    return use;
  }
}
