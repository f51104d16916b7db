/**
 * One lease per TTL for all schedules and machines of a client. No API returns it to the program.
 *
 * Such a lease may be renewed for ever, so it does not clean up after a single user. Three things do: a user repeats
 * its deletion until the outcome is known; a user that is in doubt retires the lease, which is then revoked after its
 * last use; and a regular audit deletes their keys that no user owns, as after a late request or a restore.
 */

import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import { onAbort } from "@quorate/etcd-client/abort";
import type { Caller, CallOptions } from "@quorate/etcd-client/caller";
import { deleteUnusedKey } from "@quorate/etcd-client/delete-key";
import { toClientError } from "@quorate/etcd-client/error";
import {
  closeTimeoutMs,
  type Lease,
  type LeaseHub,
  releaseTimeoutMs,
  revokeLease,
  type SuspendedLease,
} from "@quorate/etcd-client/lease";
import { type Bytes, keyId, toBytes } from "@quorate/etcd-client/selection";
import { within } from "@quorate/etcd-client/within";
import { type Deadline, withDeadline } from "@quorate/foundation";

/** One user's share of a lease, which is kept alive until all uses have ended. */
export type LeaseUse = {
  readonly lease: Lease;
  /** Protects a key from the audit, from before it is put. Returns the function that undoes this, as `end` does. */
  own(key: Bytes): () => void;
  /** Keeps the lease from later users, and has it revoked after its last use. */
  retire(): void;
  /** Ends the use, and waits briefly for the revocation that this may cause. Only the first call counts. Never rejects. */
  end(): Promise<void>;
};

/** An unused lease is suspended after this time, so that it does not keep the process alive. */
const lingerMs = 100;

/** The shared leases of one {@link LeaseHub}. */
export class SharedLeases {
  private readonly caller: Caller;
  private readonly hub: LeaseHub;
  private readonly prefix: string;
  private readonly current = new Map<number, SharedLease>();
  private readonly granting = new Map<number, Promise<SharedLease>>();

  constructor(caller: Caller, hub: LeaseHub, prefix: string) {
    this.prefix = prefix;
    this.caller = caller;
    this.hub = hub;
  }

  /** Begins a use of the lease with this TTL, which is granted if necessary. Throws ClientError. */
  async use(ttlSeconds: number, options: Pick<CallOptions, "signal" | "timeoutMs">): Promise<LeaseUse> {
    const { clock, requestTimeoutMs } = this.caller.settings;
    const current = this.current.get(ttlSeconds);
    if (current?.isUsable) return current.use();
    return withDeadline(clock, options.timeoutMs ?? requestTimeoutMs, (deadline) =>
      this.useWithin(deadline, ttlSeconds, options),
    );
  }

  private async useWithin(
    deadline: Deadline,
    ttlSeconds: number,
    options: Pick<CallOptions, "signal">,
  ): Promise<LeaseUse> {
    for (;;) {
      const current = this.current.get(ttlSeconds);
      if (current?.isUsable) return current.use();
      current?.retire();
      this.current.delete(ttlSeconds);
      const isJoining = this.granting.has(ttlSeconds);
      const granting = this.granting.get(ttlSeconds) ?? this.grant(ttlSeconds, deadline.leftMs());
      try {
        const timeoutMs = isJoining ? deadline.leftMs() : Number.POSITIVE_INFINITY;
        const granted = await within(this.caller, granting, "no lease was granted in time", {
          ...options,
          timeoutMs,
        });
        if (!granted.isRetired) return granted.use();
      } catch (error) {
        // The grant had another user's timeout.
        if (!isJoining || !toClientError(error).isTransient || deadline.leftMs() <= 0) throw error;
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
      .grantFor("hold", { ttlSeconds, timeoutMs })
      .then((lease) => {
        const shared = new SharedLease(this.caller, this.hub, this.prefix, lease);
        this.current.set(ttlSeconds, shared);
        return shared;
      })
      .finally(() => this.granting.delete(ttlSeconds));
    this.granting.set(ttlSeconds, granting);
    return granting;
  }
}

class SharedLease {
  isRetired = false;
  private readonly caller: Caller;
  private readonly hub: LeaseHub;
  private readonly prefix: string;
  private lease: Lease;
  private suspended: SuspendedLease | null = null;
  private uses = 0;
  private readonly owners = new Map<string, Set<object>>();
  private auditAtMs: number;
  /** Cancels the next audit while the lease is in use, and otherwise its suspension. */
  private cancelTimer: () => void = () => undefined;

  constructor(caller: Caller, hub: LeaseHub, prefix: string, lease: Lease) {
    this.prefix = prefix;
    this.caller = caller;
    this.hub = hub;
    this.lease = lease;
    this.auditAtMs = caller.settings.clock.now() + lease.ttlSeconds * 1_000;
    onAbort(lease.signal, () => this.cancelTimer());
    this.linger();
  }

  /** A new user must not get a lease that is about to expire. */
  get isUsable(): boolean {
    const { suspended, lease } = this;
    return !this.isRetired && (suspended?.isUsable() ?? lease.remainingMs() > lease.ttlSeconds * 500);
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
      own(key) {
        const id = keyId(toBytes(key));
        const owner = {};
        const all = owners.get(id) ?? new Set();
        owners.set(id, all.add(owner));
        const disown = (): void => {
          if (owned.delete(disown) && all.delete(owner) && all.size === 0) owners.delete(id);
        };
        owned.add(disown);
        return disown;
      },
      retire: () => this.retire(),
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
      this.suspended = this.hub.suspend(this.lease);
      if (this.suspended === null) this.linger();
    });
  }

  private planAudit(): void {
    const { clock } = this.caller.settings;
    const { timers } = this.caller;
    const audit = (): void => {
      this.auditAtMs = clock.now() + this.lease.ttlSeconds * 1_000;
      this.planAudit();
      // The next audit tries again.
      this.audit().catch(() => undefined);
    };
    this.cancelTimer();
    if (!this.lease.signal.aborted)
      this.cancelTimer = timers.setAt(audit, timers.momentMs(this.auditAtMs, this.lease.ttlSeconds * 1_000));
  }

  private async audit(): Promise<void> {
    const { caller, lease } = this;
    const request = LeaseTimeToLiveRequest.create({ id: lease.id, keys: true });
    const prefixes = ["schedule/", "stored-schedule/", "machine/"].map((kind) =>
      keyId(toBytes(this.prefix + kind)),
    );
    const { keys } = await caller.unary(leaseService.methods.leaseTimeToLive, request, { once: true });
    for (const key of keys) {
      const isUsed = (): boolean => this.owners.has(keyId(key));
      if (prefixes.some((prefix) => keyId(key).startsWith(prefix)) && !isUsed())
        await deleteUnusedKey(caller, lease, key, isUsed);
    }
  }

  private setTimer(delayMs: number, callback: () => void): void {
    this.cancelTimer();
    if (!this.lease.signal.aborted) this.cancelTimer = this.caller.settings.clock.setTimer(callback, delayMs);
  }
}
