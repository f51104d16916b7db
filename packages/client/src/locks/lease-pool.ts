/**
 * The leases of queue keys. Each key has a lease to itself, and is removed by revoking it.
 *
 * A grant is a third log entry, so a key that has lived only briefly is deleted instead, and its lease serves the next
 * key. That is done only if the program has not asked for the lease, no other key is attached to it, and no request that
 * names it can still arrive. An idle lease is not renewed.
 */

import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { toClientError } from "../client-error.ts";
import { get } from "../keys/kv.ts";
import { deleteKey } from "../leases/delete-key.ts";
import {
  closeTimeoutMs,
  type Lease,
  type LeaseHub,
  revokeLease,
  type SuspendedLease,
} from "../leases/lease.ts";
import type { KeyLease, QueueKey } from "./queue-key.ts";

/** The lease of a key that has lived longer is revoked. Also the longest time between two checks for attached keys. */
const briefMs = 1_000;
/** In less time, no other client can read a key and attach one to its lease. */
const instantMs = 0.5;
const idleMax = 1_024;

/** `checkedMs`: when the lease was last known to have no other keys. */
type IdleLease = SuspendedLease & { readonly checkedMs: number };

/** See the top of this file. */
export class LeasePool {
  readonly caller: Caller;
  readonly hub: LeaseHub;
  /** The most recently used lease is last. */
  private readonly idle: IdleLease[] = [];

  constructor(caller: Caller, hub: LeaseHub) {
    this.caller = caller;
    this.hub = hub;
  }

  /** Returns a lease for one key. Unless `mayReuse`, no other key has it before or afterwards. Throws ClientError. */
  async take(ttlSeconds: number, mayReuse: boolean, options: CallOptions): Promise<KeyLease> {
    const index = mayReuse ? this.idle.findLastIndex((idle) => idle.requestedSeconds === ttlSeconds) : -1;
    const [idle] = index < 0 ? [] : this.idle.splice(index, 1);
    if (idle === undefined || !idle.isUsable())
      return new PooledLease(this, await this.hub.grant({ ...options, ttlSeconds }), mayReuse, null);
    const pooled = new PooledLease(this, idle.resume(), true, idle.checkedMs);
    // The renewal runs beside the put, and is awaited at the grant.
    pooled.refresh({}).catch(() => undefined);
    return pooled;
  }

  /** Keeps a lease without keys for later. The oldest ones are left to expire. */
  keep(idle: IdleLease): void {
    if (this.idle.push(idle) > idleMax) this.idle.shift();
  }

  /** Leaves all idle leases to expire. */
  clear(): void {
    this.idle.length = 0;
  }

  /** Whether there is an idle lease. */
  get hasUnused(): boolean {
    return this.idle.some((idle) => idle.isUsable());
  }

  /** Revokes the idle leases. Never rejects. */
  async revokeUnused(): Promise<void> {
    const usable = this.idle.splice(0).filter((idle) => idle.isUsable());
    const options = { timeoutMs: closeTimeoutMs, once: true };
    await Promise.allSettled(usable.map(({ id }) => revokeLease(this.caller, id, options)));
  }
}

class PooledLease implements KeyLease {
  readonly lease: Lease;
  readonly isReused: boolean;
  private readonly pool: LeasePool;
  private mayReuse: boolean;
  private isTidy: boolean;
  private checkedMs: number;
  private isPassedOn = false;

  /** `checkedMs` is null for a new lease. */
  constructor(pool: LeasePool, lease: Lease, mayReuse: boolean, checkedMs: number | null) {
    this.pool = pool;
    this.lease = lease;
    this.mayReuse = mayReuse;
    this.isReused = checkedMs !== null;
    this.isTidy = !this.isReused;
    this.checkedMs = checkedMs ?? pool.caller.settings.clock.now();
  }

  refresh(options: CallOptions): Promise<void> {
    return this.pool.hub.refresh(this.lease, options);
  }

  expose(): Lease {
    this.mayReuse = false;
    return this.isPassedOn ? this.pool.hub.ended(this.lease) : this.lease;
  }

  discard(): void {
    this.mayReuse = false;
    this.pool.clear();
  }

  async remove(key: QueueKey, options: CallOptions): Promise<void> {
    const { pool, lease } = this;
    if (await this.isReusableAfter(key, options)) {
      await key.delete(options);
      const suspended = this.mayReuse && !key.wasGone ? pool.hub.suspend(lease) : null;
      if (suspended === null) return lease.revoke(options);
      this.isPassedOn = true;
      return pool.keep({ ...suspended, checkedMs: this.checkedMs });
    }
    // A revocation does not tell whether the key was still there.
    if (key.isVerified && key.lostWith === null) key.wasGone = !(await key.exists(options));
    await lease.revoke(options).catch((error: unknown) => {
      // Another user has attached a key that this one may not delete. It expires with the lease.
      if (toClientError(error).code !== "permission-denied") throw error;
      return key.delete(options);
    });
  }

  abandon({ createRevision, isInDoubt }: QueueKey): () => Promise<unknown> {
    const { pool, lease } = this;
    pool.hub.release(lease);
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

  private async isReusableAfter(key: QueueKey, options: CallOptions): Promise<boolean> {
    const nowMs = this.pool.caller.settings.clock.now();
    const livedMs = key.createRevision === 0 ? 0 : nowMs - key.storedMs;
    if (!this.mayReuse || key.isInDoubt || key.lostWith !== null || livedMs > briefMs) return false;
    if (livedMs < instantMs && nowMs - this.checkedMs < briefMs) return true;
    this.checkedMs = nowMs;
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
