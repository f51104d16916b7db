/**
 * The leases that a map has granted for the TTLs of its entries.
 *
 * Each write needs a new lease. If the previous one were left to expire, an entry with a TTL of a day that is written
 * every second would keep 86,400 leases in the cluster.
 */

import type { Caller } from "../calls/caller.ts";
import { revokeLease } from "../leases/lease.ts";

/** A lease of one write. It does not expire before `endMs` of the monotonic clock. */
export type EntryLease = { readonly id: bigint; readonly endMs: number };

const concurrentRevokesMax = 16;
/** Further leases are left to expire. */
const unusedMax = 10_000;

/** Revokes the leases that no entry uses any more. A failure only leaves a lease to expire. */
export class EntryLeases {
  private readonly caller: Caller;
  private readonly used = new Map<string, EntryLease>();
  private readonly unused: EntryLease[] = [];
  private revoking = 0;

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** Records the current lease of an entry. */
  track(key: string, lease: EntryLease): void {
    this.used.set(key, lease);
  }

  /** Records a later change of an entry, after which it has this lease, or 0n. */
  noteChange(key: string, id: bigint): void {
    const lease = this.used.get(key);
    if (lease === undefined || lease.id === id) return;
    this.used.delete(key);
    this.release(lease);
  }

  /** Revokes a lease that has no key, and never will. */
  release(lease: EntryLease): void {
    if (this.unused.length >= unusedMax) return;
    this.unused.push(lease);
    if (this.revoking < concurrentRevokesMax) void this.revokeAll();
  }

  private async revokeAll(): Promise<void> {
    const { caller } = this;
    this.revoking++;
    for (let lease = this.unused.pop(); lease !== undefined; lease = this.unused.pop()) {
      if (caller.settings.clock.now() >= lease.endMs) continue;
      await revokeLease(caller, lease.id, {}).catch(() => undefined);
    }
    this.revoking--;
  }
}
