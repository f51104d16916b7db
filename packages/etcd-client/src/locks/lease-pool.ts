/**
 * The leases of queue keys. Each key has a lease to itself, and is removed by revoking it.
 */

import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import { onAbort } from "../abort.ts";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { within } from "../calls/within.ts";
import { toClientError } from "../client-error.ts";
import { get } from "../keys/kv.ts";
import { deleteKey } from "../leases/delete-key.ts";
import {
  closeTimeoutMs,
  type Lease,
  type LeaseHub,
  releaseTimeoutMs,
  revokeLease,
  type SuspendedLease,
} from "../leases/lease.ts";
import type { LeaseKind } from "../settings.ts";
import { ShortLivedSet } from "../short-lived.ts";
import type { KeyLease, QueueKey } from "./queue-key.ts";

/** The lease of a key that has lived longer is revoked. Also the longest time between two checks for attached keys. */
const briefMs = 1_000;
/** A shorter hold adds little to the time for which its two writes leave the key visible. */
const instantMs = 0.5;
/** The same for a hold that has waited for no I/O. The holds of one batch of responses interleave, so each lasts as long as all. */
const sameTaskMs = 10;
const idleMax = 1_024;

type IdleLease = SuspendedLease & {
  /** When the lease was last known to have no other keys. */
  readonly checkedMs: number;
  /** The only queue that may use it, or null for any. */
  readonly boundTo: string | null;
};

/**
 * Provides a lease for each queue key, and keeps those that can safely serve another.
 *
 * A grant is a third log entry, so a key that has lived only briefly is deleted instead, and its lease serves the next
 * key. That is done only if the program has not asked for the lease, no other key is attached to it, and no request that
 * names it can still arrive. Another program may have read the ID from the key, and may yet revoke it, so the lease then
 * stays with that queue. An idle lease is not renewed.
 *
 * With an embedded member, a grant travels with the put, and a revocation reports whether the key was still there. A new lease then costs
 * no round, so a lease is reused only if that needs no read.
 */
export class LeasePool {
  readonly caller: Caller;
  readonly hub: LeaseHub;
  private readonly kind: LeaseKind;
  /** The most recently used lease is last. */
  private readonly idle: IdleLease[] = [];
  /** When the latest keys were removed, by queue. */
  private readonly removedMs = new Map<string, number>();
  private readonly removals = new ShortLivedSet<Promise<void>>();

  constructor(caller: Caller, hub: LeaseHub, kind: LeaseKind = "hold") {
    this.caller = caller;
    this.kind = kind;
    this.hub = hub;
  }

  /** Returns a lease for one key of a queue. Without a queue, no other key has it before or afterwards. Throws ClientError. */
  async take(ttlSeconds: number, queue: string | null, options: CallOptions): Promise<KeyLease> {
    const fits = (idle: IdleLease): boolean =>
      idle.requestedSeconds === ttlSeconds && (idle.boundTo ?? queue) === queue;
    const index = queue === null ? -1 : this.idle.findLastIndex(fits);
    const idle = index < 0 ? undefined : this.idle.splice(index, 1)[0];
    if (idle === undefined || !idle.isUsable()) {
      // A put can be committed after its call has failed. The member removes a hold's key after `close()`, but not that of a `lock()`.
      const reserved = this.kind === "hold" ? this.hub.reserve(this.kind, ttlSeconds) : null;
      const lease = reserved ?? (await this.hub.grantFor(this.kind, { ...options, ttlSeconds }));
      return new PooledLease(this, lease, queue, null, reserved === null);
    }
    const pooled = new PooledLease(this, idle.resume(), queue, idle, true);
    // The renewal runs beside the put, and is awaited at the grant.
    pooled.refresh().catch(() => undefined);
    return pooled;
  }

  /** Keeps a lease without keys for later. The oldest ones are left to expire. */
  keep(idle: IdleLease): void {
    if (this.idle.push(idle) > idleMax) this.idle.shift();
  }

  /** Ends the reuse of a released key's lease, and returns it for the program; see `LeaseHub.ended`. */
  takeBack(lease: Lease): Lease {
    const index = this.idle.findIndex(({ id }) => id === lease.id);
    if (index < 0) return this.hub.ended(lease);
    this.idle.splice(index, 1);
    void this.revokeLater(lease.id);
    return lease;
  }

  /** Revokes any lease, and makes a close wait for that. Never rejects: after a failure, the lease expires. */
  revokeLater(id: bigint): Promise<void> {
    return this.track(revokeLease(this.caller, id, { timeoutMs: releaseTimeoutMs })).catch(() => undefined);
  }

  /** Records a removal, and returns whether the queue is used often enough for a lease to be kept for it. */
  isFrequent(queue: string, { ttlSeconds }: Lease): boolean {
    const nowMs = this.caller.settings.clock.now();
    const lastMs = this.removedMs.get(queue) ?? Number.NEGATIVE_INFINITY;
    if (this.removedMs.size >= idleMax) this.removedMs.clear();
    this.removedMs.set(queue, nowMs);
    return nowMs - lastMs < ttlSeconds * 500;
  }

  /** Makes a close wait for a removal, which can take two requests. */
  track(removal: Promise<void>): Promise<void> {
    this.removals.add(removal);
    const forget = (): unknown => this.removals.delete(removal);
    removal.then(forget, forget);
    return removal;
  }

  /** Leaves all idle leases to expire. */
  clear(): void {
    this.idle.length = 0;
  }

  /** Whether there is an idle lease, or one whose key is being removed. */
  get hasUnused(): boolean {
    return this.removals.size > 0 || this.idle.some((idle) => idle.isUsable());
  }

  /** Waits briefly for the removals in progress, and revokes the idle leases. Never rejects. */
  async revokeUnused(): Promise<void> {
    const removed = Promise.allSettled(this.removals);
    await within(this.caller, removed, "", { timeoutMs: releaseTimeoutMs }).catch(() => undefined);
    const usable = this.idle.splice(0).filter((idle) => idle.isUsable());
    const options = { timeoutMs: closeTimeoutMs, once: true };
    await Promise.allSettled(usable.map(({ id }) => revokeLease(this.caller, id, options)));
  }
}

class PooledLease implements KeyLease {
  readonly lease: Lease;
  readonly isReused: boolean;
  isGranted: boolean;
  /** Resolves when the grant has ended, to whether the lease may be this client's. Null until the grant is sent. */
  private granting: Promise<boolean> | null = null;
  private readonly pool: LeasePool;
  /** Null once the lease must not be reused. */
  private queue: string | null;
  private boundTo: string | null;
  private isTidy: boolean;
  private checkedMs: number;
  private isPassedOn = false;
  private isExposed = false;
  private onEnded: (() => void) | null = null;

  /** `idle` is null for a new lease. */
  constructor(
    pool: LeasePool,
    lease: Lease,
    queue: string | null,
    idle: IdleLease | null,
    isGranted: boolean,
  ) {
    this.isGranted = isGranted;
    this.pool = pool;
    this.lease = lease;
    this.queue = queue;
    this.boundTo = idle?.boundTo ?? null;
    this.isReused = idle !== null;
    this.isTidy = !this.isReused;
    this.checkedMs = idle?.checkedMs ?? pool.caller.settings.clock.now();
  }

  grant({ signal, timeoutMs }: CallOptions): Promise<void> {
    const { hub, caller } = this.pool;
    const granted = hub.grantReserved(this.lease, timeoutMs);
    this.granting = granted.then(
      () => (this.isGranted = true),
      (error: unknown) => toClientError(error).outcome === "unknown",
    );
    // The grant outlasts a cancellation, so that a revocation can wait for it.
    return within(caller, granted, "", { signal, timeoutMs: Number.POSITIVE_INFINITY });
  }

  refresh(signal?: AbortSignal, slackMs?: number): Promise<void> {
    return this.pool.hub.refresh(this.lease, signal, slackMs);
  }

  whenEnded(listener: () => void): null {
    this.onEnded = listener;
    this.pool.hub.whenEnded(this.lease, listener);
    return null;
  }

  expose(): Lease {
    // The program's own listeners must find the hold ended.
    if (this.onEnded !== null) onAbort(this.lease.signal, this.onEnded);
    this.queue = null;
    this.isExposed = true;
    return this.isPassedOn ? this.pool.takeBack(this.lease) : this.lease;
  }

  async hasOtherUses(key: QueueKey): Promise<boolean> {
    const others = this.isExposed ? [] : await this.otherKeys(key, { timeoutMs: releaseTimeoutMs });
    return this.isExposed || others.length > 0;
  }

  discard(): void {
    this.queue = null;
    this.pool.clear();
  }

  remove(key: QueueKey, options: CallOptions): Promise<void> {
    return this.pool.track(this.deleteOrRevoke(key, options));
  }

  abandon(key: QueueKey): () => Promise<unknown> {
    const { pool, lease } = this;
    const { createRevision, isInDoubt } = key;
    pool.hub.release(lease);
    if (!this.isGranted) return () => this.removeUngranted(key, {});
    // A new leader extends all leases, so after an outage the key would block its queue for another TTL.
    return async () => (createRevision > 0 || isInDoubt) && revokeLease(pool.caller, lease.id, {});
  }

  async tidy(key: QueueKey): Promise<void> {
    if (this.isTidy) return;
    const { caller } = this.pool;
    for (const other of await this.otherKeys(key, { once: true })) {
      const found = await get(caller, other, {});
      if (found?.lease === this.lease.id && found.modRevision < key.createRevision)
        await deleteKey(caller, other, found.createRevision, {});
    }
    this.isTidy = true;
  }

  private async deleteOrRevoke(key: QueueKey, options: CallOptions): Promise<void> {
    const { pool, lease } = this;
    if (!this.isGranted) return this.removeUngranted(key, options);
    if (this.isReusableAfter(key) ?? (await this.hasOneKey(key, options))) {
      await key.delete(options);
      const suspended = this.queue !== null && !key.wasGone ? pool.hub.suspend(lease) : null;
      if (suspended === null) return lease.revoke(options);
      this.isPassedOn = true;
      return pool.keep({ ...suspended, checkedMs: this.checkedMs, boundTo: this.boundTo });
    }
    try {
      await this.revoke(key, options);
    } catch (error) {
      // Another user has attached a key that this one may not delete. It expires with the lease.
      if (toClientError(error).code !== "permission-denied") throw error;
      await key.delete(options);
    }
  }

  private async revoke(key: QueueKey, options: CallOptions): Promise<void> {
    const { pool, lease } = this;
    const { caller } = pool;
    if (key.isVerified && key.lostWith === null) {
      if (caller.holds.isAvailable) {
        this.stopRenewing();
        const held = { id: lease.id, key: key.key, createRevision: key.createRevision };
        key.wasGone = await caller.holds.release(held, options);
        return;
      }
      // etcd's revocation does not tell whether the key was still there.
      key.wasGone = !(await key.exists(options));
    }
    this.stopRenewing();
    await revokeLease(caller, lease.id, options);
  }

  private stopRenewing(): void {
    const { hub } = this.pool;
    hub.release(this.lease, this.isExposed ? undefined : hub.unseenRelease);
  }

  /** Removes what a put may have left whose grant has failed, or has not ended yet. */
  private async removeUngranted(key: QueueKey, options: CallOptions): Promise<void> {
    const { lease, granting } = this;
    const { caller, hub } = this.pool;
    if (granting === null || (key.createRevision === 0 && !key.isInDoubt)) return hub.release(lease);
    // A member serves revocations first, and one that overtakes the grant would remove nothing.
    const mayBeOwn = await within(caller, granting, "the grant of a lease has not ended", options);
    hub.release(lease);
    if (mayBeOwn) await revokeLease(caller, lease.id, options);
    else if (key.createRevision > 0) await deleteKey(caller, key.key, key.createRevision, options);
  }

  /** Null if that depends on {@link hasOneKey}. */
  private isReusableAfter(key: QueueKey): boolean | null {
    const nowMs = this.pool.caller.settings.clock.now();
    const livedMs = key.createRevision === 0 ? 0 : nowMs - key.storedMs;
    if (this.queue === null || key.isInDoubt || key.lostWith !== null || livedMs > briefMs) return false;
    const isInstant = livedMs < (key.isJustGranted ? sameTaskMs : instantMs);
    if (this.pool.caller.holds.isAvailable) return isInstant && nowMs - this.checkedMs < briefMs;
    const isFrequent = this.pool.isFrequent(this.queue, this.lease);
    if (!isInstant) {
      if (!isFrequent) return false;
      this.boundTo = this.queue;
    } else if (nowMs - this.checkedMs < briefMs) return true;
    this.checkedMs = nowMs;
    return null;
  }

  private async hasOneKey(key: QueueKey, options: CallOptions): Promise<boolean> {
    try {
      return (await this.otherKeys(key, options)).length === 0;
    } catch (error) {
      if (toClientError(error).isTransient) throw error;
      return false;
    }
  }

  private async otherKeys({ key }: QueueKey, options: CallOptions): Promise<Uint8Array[]> {
    const request = LeaseTimeToLiveRequest.create({ id: this.lease.id, keys: true });
    const { keys } = await this.pool.caller.unary(leaseService.methods.leaseTimeToLive, request, options);
    return keys.filter((other) => Buffer.compare(other, key) !== 0);
  }
}
