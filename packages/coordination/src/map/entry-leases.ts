/**
 * The leases that a map has granted for the TTLs of its entries.
 *
 * A write with a short TTL needs a new lease. From 100 s, writes share a lease that is up to 1 % longer, for as long as their whole
 * TTL is left of it. If unused leases were left to expire, an entry with a TTL of a day that is written every second could keep 86,400
 * leases in the cluster, so they are revoked.
 *
 * A map attaches entries only to leases that it has granted itself, and revokes no others.
 */

import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import { ClientError, toClientError } from "@quorate/etcd-client/error";
import { grantExpiringLease, leavesLeaseUnused } from "@quorate/etcd-client/expiring-lease";
import { revokeLease } from "@quorate/etcd-client/lease";
import type { CancelTimer } from "@quorate/foundation";
import type { Coordinator } from "../coordinator.ts";

/** A lease for one or more writes. */
export type EntryLease = {
  /** 0n until it is granted. */
  id: bigint;
  readonly granted: Promise<unknown>;
  readonly ttlSeconds: number;
  /** When the grant was requested, by the monotonic clock. The lease's time starts later. */
  readonly startMs: number;
  readonly startWallMs: number;
  /** The writes in flight and the entries that may have it. A write whose outcome is unknown counts for ever. */
  uses: number;
  /** Whether more than one write has taken it. */
  isShared: boolean;
  cancelLinger: CancelTimer | null;
};

const attemptsMax = 3;
const sharedTtlSecondsMin = 100;
/** The end of a lease is one atomic deletion. A member whose volume is full has room for that of 128 keys. */
const usesMax = 128;
/** The part of a lease's extra time in which writes may take it. The rest allows for the drift of clocks. */
const usableShare = 0.9;
/** The part of its timeout in which further writes may wait for a grant. */
const pendingShare = 0.05;
/** An unused lease waits this long for another write, as when replicas take turns at one key. */
const lingerMs = 1_000;
const offeredMax = 1_000;
const concurrentRevokesMax = 16;
/** Further leases are left to expire. */
const unusedMax = 10_000;

/** A TTL that is 0.5 to 1 % longer. It is rounded, so that similar TTLs share leases too. */
function sharedTtlSeconds(ttlSeconds: number): number {
  const step = 2 ** Math.max(0, Math.floor(Math.log2(ttlSeconds / 200)));
  return Math.floor((ttlSeconds + Math.floor(ttlSeconds / 100)) / step) * step;
}

/** Grants the leases, and revokes those that no entry uses any more. A failed revocation only leaves a lease to expire. */
export class EntryLeases {
  private readonly coordinator: Coordinator;
  /** The leases that further writes may take, by their TTL. The oldest is first. */
  private readonly offered = new Map<number, EntryLease>();
  private readonly used = new Map<string, EntryLease>();
  private readonly unused: EntryLease[] = [];
  private revoking = 0;
  private isClosed = false;

  constructor(coordinator: Coordinator) {
    this.coordinator = coordinator;
  }

  /**
   * Calls `write` with a lease, and again with a new one if the lease is the reason for its rejection. If `write` resolves, its
   * use of the lease must be passed to {@link track} or {@link release}, or else the lease is left to expire.
   */
  async use<Result>(ttlSeconds: number, write: (lease: EntryLease) => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      const mayShare = attempt === 1 && ttlSeconds >= sharedTtlSecondsMin;
      const lease = mayShare ? this.share(ttlSeconds) : this.grant(ttlSeconds);
      if (lease.id === 0n) await lease.granted;
      try {
        return await write(lease);
      } catch (cause) {
        const { code } = toClientError(cause);
        const isUnused = leavesLeaseUnused(cause);
        const isLost = code === "lease-not-found";
        // A write needs the permission for all keys of its lease.
        const isBarred = code === "permission-denied" && lease.isShared && isUnused;
        if (isLost || isBarred) this.withdraw(lease);
        if (isUnused) this.abandon(lease);
        if (!isLost && !isBarred) throw cause;
        if (attempt < attemptsMax) continue;
        const text = `${attemptsMax} writes took longer than the TTL of ${ttlSeconds} s`;
        throw new ClientError("timeout", text, { cause });
      }
    }
  }

  /** Records the current lease of an entry. */
  track(key: string, lease: EntryLease): void {
    const previous = this.used.get(key);
    this.used.set(key, lease);
    if (previous !== undefined) this.release(previous);
  }

  /** Records a later change of an entry, after which it has this lease, or 0n. */
  noteChange(key: string, id: bigint): void {
    const lease = this.used.get(key);
    if (lease === undefined || lease.id === id) return;
    this.used.delete(key);
    this.release(lease);
  }

  /** Ends a use that has no key on the lease, and never will. */
  release(lease: EntryLease): void {
    if (--lease.uses > 0) return;
    if (this.offered.get(lease.ttlSeconds) !== lease) this.discard(lease);
    else lease.cancelLinger = this.coordinator.clock.setTimer(() => this.withdraw(lease), lingerMs);
  }

  /** Ends the sharing, and its timers. */
  close(): void {
    this.isClosed = true;
    for (const lease of this.offered.values()) this.withdraw(lease);
  }

  private share(ttlSeconds: number): EntryLease {
    const leaseSeconds = sharedTtlSeconds(ttlSeconds);
    const lease = this.offered.get(leaseSeconds);
    if (lease === undefined || !this.suits(lease, ttlSeconds)) return this.offer(this.grant(leaseSeconds));
    lease.uses++;
    lease.isShared = true;
    lease.cancelLinger?.();
    lease.cancelLinger = null;
    return lease;
  }

  private suits(lease: EntryLease, ttlSeconds: number): boolean {
    const { clock, requestTimeoutMs } = this.coordinator.caller.settings;
    // The monotonic clock stops while the machine is suspended, and the wall clock can be set back.
    const ageMs = Math.max(clock.now() - lease.startMs, clock.wallNow() - lease.startWallMs);
    // A write that waits for an old request would fail long before its own timeout.
    if (lease.id === 0n && ageMs > requestTimeoutMs * pendingShare) return false;
    return lease.uses < usesMax && ageMs <= (lease.ttlSeconds - ttlSeconds) * 1_000 * usableShare;
  }

  private grant(ttlSeconds: number): EntryLease {
    const { caller, clock } = this.coordinator;
    const [startMs, startWallMs] = [clock.now(), clock.wallNow()];
    const lease: EntryLease = {
      id: 0n,
      granted: grantExpiringLease(caller, ttlSeconds, {}).then(
        (id) => (lease.id = id),
        (error: unknown) => {
          this.withdraw(lease);
          throw error;
        },
      ),
      ttlSeconds,
      startMs,
      startWallMs,
      uses: 1,
      isShared: false,
      cancelLinger: null,
    };
    return lease;
  }

  private offer(lease: EntryLease): EntryLease {
    const { offered } = this;
    const oldest = offered.size >= offeredMax ? offered.values().next().value : undefined;
    const replaced = offered.get(lease.ttlSeconds) ?? oldest;
    if (replaced !== undefined) this.withdraw(replaced);
    if (!this.isClosed) offered.set(lease.ttlSeconds, lease);
    return lease;
  }

  /** Keeps a lease from further writes. */
  private withdraw(lease: EntryLease): void {
    if (this.offered.get(lease.ttlSeconds) !== lease) return;
    this.offered.delete(lease.ttlSeconds);
    lease.cancelLinger?.();
    if (lease.uses === 0) this.discard(lease);
  }

  /** Ends the use by a rejected write. A close waits for the revocation of a lease that only this write had. */
  private abandon(lease: EntryLease): void {
    if (lease.isShared) return this.release(lease);
    this.withdraw(lease);
    void this.coordinator.leasePool.revokeLater(lease.id);
  }

  private discard(lease: EntryLease): void {
    if (this.unused.length >= unusedMax) return;
    this.unused.push(lease);
    if (this.revoking < concurrentRevokesMax) void this.revokeAll();
  }

  private async revokeAll(): Promise<void> {
    this.revoking++;
    for (let lease = this.unused.pop(); lease !== undefined; lease = this.unused.pop())
      await this.revoke(lease).catch(() => undefined);
    this.revoking--;
  }

  private async revoke({ id, startMs, ttlSeconds, isShared }: EntryLease): Promise<void> {
    const { caller, clock } = this.coordinator;
    if (clock.now() >= startMs + ttlSeconds * 1_000) return;
    if (isShared) {
      // A restore can bring back an entry that had left the lease.
      const request = LeaseTimeToLiveRequest.create({ id, keys: true });
      const { keys } = await caller.unary(leaseService.methods.leaseTimeToLive, request, {});
      if (keys.length > 0) return;
    }
    await revokeLease(caller, id, {});
  }
}
