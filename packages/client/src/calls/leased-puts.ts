/**
 * Keeps a revocation behind the same client's earlier puts with its lease. A member serves revocations first, which would fail them.
 */

import type { Clock } from "@quorate/foundation";
import { onAbort } from "../abort.ts";

/** A revocation stops waiting if no put ends for this long, so that a lost response does not delay it. */
const stalledMs = 3000;

/** The puts in progress, by lease. */
export class LeasedPuts {
  private readonly open = new Map<bigint, Set<Promise<unknown>>>();

  add(lease: bigint, put: Promise<unknown>): void {
    const puts = this.open.get(lease) ?? new Set();
    this.open.set(lease, puts.add(put));
    const remove = (): void => {
      puts.delete(put);
      if (puts.size === 0) this.open.delete(lease);
    };
    put.then(remove, remove);
  }

  has(lease: bigint): boolean {
    return this.open.has(lease);
  }

  /** Resolves when the lease's present puts have ended or stalled, after `waitMs`, or when the signal is aborted. */
  async ended(lease: bigint, clock: Clock, waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    const puts = this.open.get(lease) ?? new Set();
    const deadlineMs = clock.now() + waitMs;
    const { promise, resolve } = Promise.withResolvers<unknown>();
    let cancelTimer = (): void => undefined;
    const check = (formerSize: number): void => {
      const [{ size }, leftMs] = [puts, deadlineMs - clock.now()];
      if (size === formerSize || leftMs <= 0) resolve(null);
      else cancelTimer = clock.setTimer(() => check(size), Math.min(stalledMs, leftMs));
    };
    check(0);
    const release = onAbort(signal, () => resolve(null));
    await Promise.race([promise, Promise.allSettled(puts)]);
    cancelTimer();
    release();
  }
}
