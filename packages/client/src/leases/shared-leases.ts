/**
 * One lease per TTL for all locks, permits and roles of a client.
 *
 * Such a lease may be renewed for ever, so it does not clean up after a single user. Three things do: a user repeats
 * its deletion until the outcome is known; a user that is in doubt retires the lease, which is then revoked after its
 * last use; and a regular audit deletes the keys that no user owns, such as those of a late request or a restored backup.
 * The audit also reports keys that a restore has removed, which no watch shows.
 */

import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import { onAbort } from "../abort.ts";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, toClientError } from "../client-error.ts";
import { type Bytes, keyId, toBytes } from "../keys/selection.ts";
import { deleteUnusedKey } from "./delete-key.ts";
import { type Lease, type LeaseHub, releaseTimeoutMs, revokeLease } from "./lease.ts";

/** One user's share of a lease, which is kept alive until all uses have ended. */
export type LeaseUse = {
  readonly lease: Lease;
  /**
   * Protects a key from the audit, from before it is put. The audit calls `onMissing` if it has not seen the key. Returns
   * the function that undoes this, as `end` does.
   */
  own(key: Bytes, onMissing?: () => Promise<void>): () => void;
  /** Keeps the lease from later users, and has it revoked after its last use. */
  retire(): void;
  /** If this is the only use, retires the lease and returns true: it may then get any other keys. */
  takeOver(): boolean;
  /** Ends the use, and waits briefly for the revocation that this may cause. Only the first call counts. Never rejects. */
  end(): Promise<void>;
};

/** An unused lease is suspended after this time, so that it does not keep the process alive. */
const lingerMs = 100;
/** A close waits no longer to revoke a lease that has no keys. */
const closeTimeoutMs = 500;

/** The shared leases of one {@link LeaseHub}. */
export class SharedLeases {
  private readonly caller: Caller;
  private readonly hub: LeaseHub;
  private readonly current = new Map<number, SharedLease>();
  private readonly granting = new Map<number, Promise<SharedLease>>();

  constructor(caller: Caller, hub: LeaseHub) {
    this.caller = caller;
    this.hub = hub;
  }

  /** Begins a use of the lease with this TTL, which is granted if necessary. Throws ClientError. */
  async use(ttlSeconds: number, options: Pick<CallOptions, "signal" | "timeoutMs">): Promise<LeaseUse> {
    const { clock, requestTimeoutMs } = this.caller.settings;
    const endMs = clock.now() + (options.timeoutMs ?? requestTimeoutMs);
    for (;;) {
      const current = this.current.get(ttlSeconds);
      if (current?.isUsable) return current.use();
      current?.retire();
      this.current.delete(ttlSeconds);
      const isJoining = this.granting.has(ttlSeconds);
      const granting = this.granting.get(ttlSeconds) ?? this.grant(ttlSeconds, endMs - clock.now());
      try {
        const granted = await this.within(granting, isJoining ? endMs : null, options.signal);
        if (!granted.isRetired) return granted.use();
      } catch (error) {
        // The grant had another user's timeout.
        if (!isJoining || !toClientError(error).isTransient || clock.now() >= endMs) throw error;
        if (this.granting.get(ttlSeconds) === granting) throw error;
      }
    }
  }

  /** Whether there is a lease without a user. */
  get hasUnused(): boolean {
    return [...this.current.values()].some(({ isUnused }) => isUnused);
  }

  /** Revokes the leases without a user. Never rejects. */
  async revokeUnused(): Promise<void> {
    await Promise.allSettled(
      [...this.current.values()].flatMap((shared) => (shared.isUnused ? shared.revoke() : [])),
    );
  }

  private grant(ttlSeconds: number, timeoutMs: number): Promise<SharedLease> {
    const granting = this.hub
      .grant({ ttlSeconds, timeoutMs })
      .then((lease) => {
        const shared = new SharedLease(this.caller, this.hub, lease);
        this.current.set(ttlSeconds, shared);
        return shared;
      })
      .finally(() => this.granting.delete(ttlSeconds));
    this.granting.set(ttlSeconds, granting);
    return granting;
  }

  private within<T>(promise: Promise<T>, endMs: number | null, signal: AbortSignal | undefined): Promise<T> {
    const { clock } = this.caller.settings;
    const { promise: limited, resolve, reject } = Promise.withResolvers<T>();
    const expire = (): void =>
      reject(new ClientError("timeout", "no lease was granted in time", { isTransient: true }));
    const cancelTimer = endMs === null ? null : clock.setTimer(expire, endMs - clock.now());
    const forget = onAbort(signal, () => signal && reject(canceledError(signal, null)));
    promise.then(resolve, reject);
    return limited.finally(() => {
      cancelTimer?.();
      forget();
    });
  }
}

type Owner = { readonly onMissing: (() => Promise<void>) | undefined };

class SharedLease {
  isRetired = false;
  private readonly caller: Caller;
  private readonly hub: LeaseHub;
  private lease: Lease;
  private suspended: { readonly untilMs: number; readonly resume: () => Lease } | null = null;
  private uses = 0;
  private readonly owners = new Map<string, Set<Owner>>();
  private isTakenOver = false;
  private auditAtMs: number;
  /** Cancels the next audit while the lease is in use, and otherwise its suspension. */
  private cancelTimer: () => void = () => undefined;

  constructor(caller: Caller, hub: LeaseHub, lease: Lease) {
    this.caller = caller;
    this.hub = hub;
    this.lease = lease;
    this.auditAtMs = caller.settings.clock.now() + lease.ttlSeconds * 1_000;
    onAbort(lease.signal, () => this.cancelTimer());
    this.linger();
  }

  /** A new user must not get a lease that is about to expire. */
  get isUsable(): boolean {
    const { suspended, lease, caller } = this;
    const leftMs = suspended === null ? lease.remainingMs() : suspended.untilMs - caller.settings.clock.now();
    return !this.isRetired && !caller.lifetime.aborted && leftMs > lease.ttlSeconds * 500;
  }

  use(): LeaseUse {
    if (this.suspended !== null) {
      this.lease = this.suspended.resume();
      this.suspended = null;
      onAbort(this.lease.signal, () => this.cancelTimer());
    }
    if (this.uses++ === 0) this.planAudit();
    const { lease, owners } = this;
    const owned = new Set<() => void>();
    let hasEnded = false;
    return {
      lease,
      own(key, onMissing) {
        const id = keyId(toBytes(key));
        const owner = { onMissing };
        const all = owners.get(id) ?? new Set();
        owners.set(id, all.add(owner));
        const disown = (): void => {
          if (owned.delete(disown) && all.delete(owner) && all.size === 0) owners.delete(id);
        };
        owned.add(disown);
        return disown;
      },
      retire: () => this.retire(),
      takeOver: () => {
        if (hasEnded || this.uses > 1) return false;
        this.isTakenOver = true;
        this.retire();
        return true;
      },
      end: async () => {
        if (hasEnded) return;
        hasEnded = true;
        for (const disown of owned) disown();
        if (--this.uses > 0) return;
        if (this.isRetired) await lease.revoke({ timeoutMs: releaseTimeoutMs }).catch(() => undefined);
        else this.linger();
      },
    };
  }

  retire(): void {
    this.isRetired = true;
  }

  get isUnused(): boolean {
    return this.uses === 0 && this.isUsable;
  }

  revoke(): Promise<void> {
    this.retire();
    const options = { timeoutMs: closeTimeoutMs, once: true };
    const { caller, lease } = this;
    return this.suspended === null ? lease.revoke(options) : revokeLease(caller, lease.id, options);
  }

  private linger(): void {
    this.setTimer(lingerMs, () => {
      const untilMs = this.caller.settings.clock.now() + this.lease.remainingMs();
      if (this.lease.isHeld()) this.suspended = { untilMs, resume: this.hub.suspend(this.lease) };
    });
  }

  private planAudit(): void {
    const { clock } = this.caller.settings;
    this.setTimer(Math.max(0, this.auditAtMs - clock.now()), () => {
      this.auditAtMs = clock.now() + this.lease.ttlSeconds * 1_000;
      this.planAudit();
      // The next audit tries again.
      this.audit().catch(() => undefined);
    });
  }

  private async audit(): Promise<void> {
    const { caller, lease } = this;
    const request = LeaseTimeToLiveRequest.create({ id: lease.id, keys: true });
    const missing = new Map(this.owners);
    const { keys } = await caller.unary(leaseService.methods.leaseTimeToLive, request, { once: true });
    for (const key of keys) {
      const isUsed = (): boolean => this.isTakenOver || this.owners.has(keyId(key));
      missing.delete(keyId(key));
      if (!isUsed()) await deleteUnusedKey(caller, lease, key, isUsed);
    }
    for (const all of missing.values()) for (const { onMissing } of all) await onMissing?.();
  }

  private setTimer(delayMs: number, callback: () => void): void {
    this.cancelTimer();
    if (!this.lease.signal.aborted) this.cancelTimer = this.caller.settings.clock.setTimer(callback, delayMs);
  }
}
