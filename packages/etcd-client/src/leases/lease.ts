/**
 * Leases: granting, keep-alive, revocation and notification of loss.
 */

import {
  LeaseGrantRequest,
  LeaseKeepAliveRequest,
  LeaseRevokeRequest,
  leaseService,
} from "@quorate/etcd-api";
import { pause, toError } from "@quorate/foundation";
import { checkOptions } from "../arguments.ts";
import { retryDelayMs } from "../backoff.ts";
import { type Caller, type CallOptions, callRules } from "../calls/caller.ts";
import { within } from "../calls/within.ts";
import { asUnknown, ClientError, closedError, toClientError } from "../client-error.ts";
import type { LeaseKind } from "../settings.ts";
import { ShortLivedMap, ShortLivedSet } from "../short-lived.ts";
import { LeaseExpiry, type LeaseExpiryListener } from "./lease-expiry.ts";
import { LeaseStream } from "./lease-stream.ts";

/** Options of `lease`. */
export type LeaseOptions = CallOptions & {
  /** How long the lease lives without a renewal. The server may grant a longer time. */
  readonly ttlSeconds: number;
  /** The ID that the lease should have. With this option, neither the grant nor the revocation is retried after an unknown outcome. Default: a new ID. */
  readonly id?: bigint;
  /**
   * Makes the client replace a lost lease as soon as possible, and call this function, which should put the keys again. If the
   * function fails, the client revokes the new lease and starts over. Default: a lost lease is not replaced.
   */
  readonly onRegrant?: (next: Lease, lost: Lease) => void | Promise<void>;
};

/** The timeout of a release whose failure is not reported. */
export const releaseTimeoutMs = 2_000;
/** A close waits no longer to revoke a lease that has no keys. */
export const closeTimeoutMs = 500;

/** A lease that exists in the store, and is not renewed. */
export type SuspendedLease = {
  readonly id: bigint;
  /** The TTL of the request that has granted it. */
  readonly requestedSeconds: number;
  /** Whether more than half of its TTL is left. */
  readonly isUsable: () => boolean;
  /** Continues the renewals, with a new object. */
  readonly resume: () => Lease;
};

/** A lease that this client keeps alive. */
export class Lease implements AsyncDisposable {
  /** The lease's ID. Pass it as the option `lease` of `put` to attach a key. */
  readonly id: bigint;
  /** The time to live that the server granted. */
  readonly ttlSeconds: number;
  /** Aborted when the lease may have expired or was revoked. The reason is a ClientError. */
  readonly signal: AbortSignal;

  private readonly hub: LeaseHub;
  private readonly expiry: LeaseExpiry;

  /** By the hub only. */
  constructor(hub: LeaseHub, expiry: LeaseExpiry, ttlSeconds: number) {
    this.id = expiry.id;
    this.ttlSeconds = ttlSeconds;
    this.signal = expiry.signal;
    this.hub = hub;
    this.expiry = expiry;
  }

  /** Whether the lease is certainly still valid. Reads the clock, so it is correct even if timers are delayed. */
  isHeld(): boolean {
    return this.expiry.remainingMs() > 0;
  }

  /** Milliseconds for which the lease is certainly still valid. */
  remainingMs(): number {
    return this.expiry.remainingMs();
  }

  /** Throws ClientError `lease-lost` or `closed` unless the lease is certainly still valid. */
  throwIfLost(): void {
    if (!this.isHeld()) throw toClientError(this.signal.reason);
  }

  /**
   * Revokes the lease and deletes its keys; succeeds if it has already ended. Also stops re-granting and revokes any
   * replacement lease. Throws ClientError, in which case the lease expires after its time to live, unless another
   * call succeeds. A lease that was lost is left to expire.
   */
  async revoke(options: CallOptions = {}): Promise<void> {
    checkOptions("revoke", options, callRules);
    return this.hub.revoke(this, options);
  }

  /** Tries briefly to revoke the lease, and otherwise lets it expire. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.revoke({ timeoutMs: releaseTimeoutMs }).catch(() => {});
  }
}

type Entry = {
  readonly lease: Lease;
  readonly expiry: LeaseExpiry;
  stream: LeaseStream;
  readonly requestedSeconds: number;
  /** How many IDs the hub had drawn when this lease was granted. */
  readonly drawnAt: number;
  /** The pending renewal of `refresh`. */
  renewal?: { readonly startMs: number; readonly done: Promise<void> } | undefined;
};

/** The gRPC library sends one message per stream and event-loop iteration, so a busy process needs several streams. */
const leasesPerStream = 16;
const leasesPerBusyStream = 2;
const streamsMax = 32;
/** After this many IDs that are taken, the server chooses one. */
const ownIdsMax = 3;
/** A suspended lease is given up after this many later IDs, so that {@link LeaseHub.reserve} never gets the ID of one that may resume. */
const laterIdsMax = 1_000_000;

/** All leases of a client. */
export class LeaseHub {
  private readonly caller: Caller;
  private readonly trustedShare: number;
  private readonly streams: LeaseStream[] = [];
  private readonly held = new ShortLivedMap<Lease, Entry>();
  private readonly heldIds = new ShortLivedSet<bigint>();
  private drawnIds = 0;
  /** How often all leases were reported as lost. */
  private losses = 0;
  /** Cancels the replacement of a lost lease. */
  private readonly regrants = new Map<Lease, AbortController>();
  /** Leases that were released while held, and whose revocation no server has confirmed yet. */
  private readonly revoking = new WeakSet<Lease>();
  /** Leases whose ID the program has chosen, and may choose again. A late copy of a revocation would end that later lease. */
  private readonly named = new WeakSet<Lease>();
  /** The lease that replaced another. */
  private readonly successors = new WeakMap<Lease, Lease>();

  /** Ends the objects of leases that the program has not seen. A stack trace for each would be expensive. */
  readonly unseenRelease = new ClientError("lease-lost", "the lease was released");

  /** `trustedShare`: the part of its TTL for which a lease counts as held. Less than 1 allows for clock drift. */
  constructor(caller: Caller, trustedShare = 1) {
    this.caller = caller;
    this.trustedShare = trustedShare;
  }

  /** Grants a lease and keeps it alive. */
  async grant(options: LeaseOptions, isNamed = options.id !== undefined): Promise<Lease> {
    const { id, ttl, sentMs } = await this.requestGrant(options);
    if (this.caller.lifetime.aborted) throw closedError();
    const lease = this.keepAlive(id, ttl, sentMs, options);
    if (isNamed) this.named.add(lease);
    return lease;
  }

  private async requestGrant(options: LeaseOptions): Promise<{ id: bigint; ttl: number; sentMs: number }> {
    const { clock } = this.caller.settings;
    let sentMs = clock.now();
    const request = LeaseGrantRequest.create({ ttl: options.ttlSeconds, id: options.id ?? 0n });
    const { id, ttl, error } = await this.caller.unary(leaseService.methods.leaseGrant, request, {
      ...options,
      // A grant whose response is lost leaves a lease without keys, which simply expires.
      repeatable: options.repeatable ?? options.id === undefined,
      onSend: () => {
        sentMs = clock.now();
      },
    });
    if (error !== "") throw new ClientError("internal", error, { serverText: error });
    return { id, ttl, sentMs };
  }

  /**
   * Returns a lease that is not granted yet, so that a write can name it at once. It protects nothing until {@link grantReserved} has
   * resolved. Null unless the member keeps the order of the calls. @internal
   */
  reserve(kind: LeaseKind, ttlSeconds: number): Lease | null {
    const { nextLeaseId, isEmbedded, clock } = this.caller.settings;
    if (nextLeaseId === undefined || isEmbedded !== true) return null;
    for (;;) {
      const id = nextLeaseId(kind);
      this.drawnIds++;
      if (this.heldIds.has(id)) continue;
      const lease = this.keepAlive(id, Number.POSITIVE_INFINITY, clock.now(), { ttlSeconds });
      return Object.assign(lease, { ttlSeconds });
    }
  }

  /** Grants a reserved lease, unless it is released first. Throws ClientError, and `lease-lost` if it must be replaced. @internal */
  async grantReserved(lease: Lease, timeoutMs: number | undefined): Promise<void> {
    lease.throwIfLost();
    const entry = this.held.get(lease) as Entry;
    const { id, signal, ttlSeconds } = lease;
    const { losses } = this;
    const granted = await this.requestGrant({ id, ttlSeconds, signal, timeoutMs, repeatable: true }).catch(
      (cause: unknown) => {
        const { code, outcome } = toClientError(cause);
        if (code !== "already-exists") throw cause;
        if (outcome === "refused") throw new ClientError("lease-lost", "the ID of a new lease is taken");
        // It is the lease of a first attempt whose response was lost. A renewal shows how long it lasts.
        return this.requestRenewal(id, { signal, timeoutMs }).catch((error: unknown) => {
          throw asUnknown(toClientError(error));
        });
      },
    );
    if (this.losses !== losses || granted.ttl <= 0)
      throw new ClientError("lease-lost", "a new lease has ended during its grant", { outcome: "unknown" });
    Object.assign(lease, { ttlSeconds: granted.ttl });
    entry.expiry.extend(granted.ttl, granted.sentMs);
  }

  /** Like {@link grant}, for a lease that the client manages. @internal */
  async grantFor(kind: LeaseKind, options: LeaseOptions): Promise<Lease> {
    const { nextLeaseId } = this.caller.settings;
    for (let tries = 0; nextLeaseId !== undefined && tries < ownIdsMax; tries++) {
      try {
        this.drawnIds++;
        return await this.grant({ ...options, id: nextLeaseId(kind), repeatable: true }, false);
      } catch (error) {
        // It may be the lease of a first attempt whose response was lost. When its TTL began is unknown, so it is left to expire.
        if (toClientError(error).code !== "already-exists") throw error;
      }
    }
    return this.grant(options);
  }

  /**
   * Resolves when the lease has its whole TTL. A renewal within the last `slackMs` counts, unless that is over a fifteenth of
   * the TTL. Throws ClientError.
   */
  async refresh(lease: Lease, signal?: AbortSignal, slackMs = 100): Promise<void> {
    lease.throwIfLost();
    const entry = this.held.get(lease) as Entry;
    const startMs = this.caller.settings.clock.now();
    const sinceMs = startMs - Math.min(slackMs, (lease.ttlSeconds * 1_000) / 15);
    if ((entry.renewal?.startMs ?? entry.expiry.heldSinceMs) < sinceMs)
      entry.renewal = { startMs, done: this.renewOnce(entry, startMs) };
    if (entry.renewal === undefined) return;
    await within(this.caller, entry.renewal.done, "", { signal, timeoutMs: Number.POSITIVE_INFINITY });
    lease.throwIfLost();
  }

  /**
   * Stops renewing a lease, and ends its object. Returns null and does nothing if the lease is lost, or during a renewal,
   * whose response would be taken for that of a later one.
   */
  suspend(lease: Lease): SuspendedLease | null {
    const { settings, lifetime } = this.caller;
    const { id, ttlSeconds } = lease;
    const untilMs = settings.clock.now() + lease.remainingMs();
    const entry = this.held.get(lease);
    if (entry === undefined || entry.expiry.isRenewing) return null;
    const { requestedSeconds, drawnAt } = entry;
    const sinceMs = untilMs - ttlSeconds * 1_000 * this.trustedShare;
    this.release(lease, this.unseenRelease);
    return {
      id,
      requestedSeconds,
      isUsable: () =>
        !lifetime.aborted &&
        untilMs - settings.clock.now() > ttlSeconds * 500 &&
        this.drawnIds - drawnAt < laterIdsMax,
      resume: () => this.keepAlive(id, ttlSeconds, sinceMs, { ttlSeconds: requestedSeconds }, drawnAt),
    };
  }

  /** Sets the one function that is called when the lease is lost or released, or calls it if that has happened. @internal */
  whenEnded(lease: Lease, listener: () => void): void {
    const entry = this.held.get(lease);
    if (entry === undefined || lease.signal.aborted) listener();
    else entry.expiry.onEnded = listener;
  }

  /** Returns a released lease, or a stand-in with an unknown ID while a revocation of the real one would hit another user. */
  ended(released: Lease): Lease {
    const { id, ttlSeconds } = released;
    if (!this.heldIds.has(id)) return released;
    const lease = this.keepAlive(id ^ (1n << 62n), ttlSeconds, this.caller.settings.clock.now(), {
      ttlSeconds,
    });
    this.release(lease);
    return lease;
  }

  /** Renews on a stream of its own, which neither waits behind the regular renewals nor delays them. */
  private async renewOnce(entry: Entry, startMs: number): Promise<void> {
    const { id, signal } = entry.expiry;
    try {
      const { ttl, sentMs } = await this.requestRenewal(id, { signal });
      entry.expiry.extend(ttl, sentMs);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      if (entry.renewal?.startMs === startMs) entry.renewal = undefined;
    }
  }

  private async requestRenewal(id: bigint, limits: CallOptions): Promise<{ ttl: number; sentMs: number }> {
    const { caller } = this;
    let sentMs = caller.settings.clock.now();
    const onSend = (): void => {
      sentMs = caller.settings.clock.now();
    };
    const options = { ...limits, onSend, repeatable: true, requiresLeader: true };
    const request = LeaseKeepAliveRequest.create({ id });
    const { ttl } = await caller.unary(leaseService.methods.leaseKeepAlive, request, options);
    return { ttl, sentMs };
  }

  /** Renews a lease together with the others that are due, and on its stream if that fails. */
  private renewTogether(entry: Entry): void {
    const { expiry } = entry;
    this.caller.holds.renew({
      id: expiry.id,
      patienceMs: expiry.sentTogether(),
      onRenewed: (ttlSeconds, sentMs) => expiry.renewed(ttlSeconds, sentMs),
      onFailed() {
        expiry.unanswered();
        if (!expiry.signal.aborted) entry.stream.renew(expiry);
      },
    });
  }

  private pickStream(leasesMax = leasesPerStream): LeaseStream {
    const { streams } = this;
    const free = streams.find(({ leases }) => leases < leasesMax);
    if (free === undefined && streams.length < streamsMax) streams.push(new LeaseStream(this.caller));
    return free ?? streams.reduce((least, each) => (each.leases < least.leases ? each : least));
  }

  /** Moves a lease without an outstanding renewal to a stream with fewer, if there is one. */
  private spread(entry: Entry): void {
    if (entry.stream.leases <= leasesPerBusyStream) return;
    const stream = this.pickStream(leasesPerBusyStream);
    if (stream.leases + 1 >= entry.stream.leases) return;
    entry.stream.forget(entry.expiry);
    entry.stream = stream;
    stream.leases++;
  }

  private keepAlive(
    id: bigint,
    ttl: number,
    sentMs: number,
    options: LeaseOptions,
    drawnAt = this.drawnIds,
  ): Lease {
    const { settings, holds, timers } = this.caller;
    const { clock } = settings;
    const stream = this.pickStream();
    stream.leases++;
    const owner: LeaseExpiryListener = {
      hasManyLeases: this.held.size >= leasesPerStream,
      timers: holds.isAvailable ? timers : undefined,
      onDue: (expiry, isBusy) => {
        if (holds.isAvailable) return this.renewTogether(entry);
        if (isBusy) this.spread(entry);
        entry.stream.renew(expiry);
      },
      respondedAtMs: () => entry.stream.respondedAtMs,
      onSilence: (expiry) => entry.stream.giveUp(expiry),
      onLost: (_, cause) => this.onLost(lease, options, cause),
    };
    const expiry = new LeaseExpiry(id, ttl, sentMs, clock, owner, this.trustedShare);
    const lease = new Lease(this, expiry, ttl);
    const entry: Entry = { lease, expiry, stream, requestedSeconds: options.ttlSeconds, drawnAt };
    this.heldIds.add(id);
    this.held.set(lease, entry);
    return lease;
  }

  /** See {@link Lease.revoke}. */
  async revoke(lease: Lease, options: CallOptions): Promise<void> {
    this.regrants.get(lease)?.abort();
    this.regrants.delete(lease);
    if (this.held.has(lease)) this.revoking.add(lease);
    this.release(lease);
    if (this.revoking.has(lease)) {
      const repeatable = options?.repeatable ?? !this.named.has(lease);
      await revokeLease(this.caller, lease.id, { ...options, repeatable });
      this.revoking.delete(lease);
    }
    const successor = this.successors.get(lease);
    if (successor !== undefined) await this.revoke(successor, options);
  }

  /** Reports all leases as lost. */
  loseAll(why: string): void {
    this.losses++;
    for (const { expiry } of this.held.values())
      if (!expiry.signal.aborted && !expiry.isReserved) expiry.lose(why);
  }

  /** Stops renewing all leases without revoking them. `reason` aborts their signals. */
  close(reason: ClientError): void {
    for (const controller of this.regrants.values()) controller.abort();
    this.regrants.clear();
    for (const { lease } of this.held.values()) this.release(lease, reason);
  }

  /** Stops renewing a lease without revoking it. `error` aborts its signal. */
  release(lease: Lease, error?: ClientError): void {
    const entry = this.held.get(lease);
    if (entry === undefined) return;
    this.held.delete(lease);
    this.heldIds.delete(lease.id);
    entry.expiry.release(
      error ?? new ClientError("lease-lost", `lease ${lease.id.toString(16)} was released`),
    );
    entry.stream.forget(entry.expiry);
  }

  private onLost(lease: Lease, options: LeaseOptions, error: ClientError): void {
    this.release(lease, error);
    this.caller.settings.emit({ type: "lease-lost", leaseId: lease.id, error });
    if (options.onRegrant === undefined || this.caller.lifetime.aborted) return;
    const controller = new AbortController();
    this.regrants.set(lease, controller);
    void this.regrant(lease, options, options.onRegrant, controller.signal).finally(() =>
      this.regrants.delete(lease),
    );
  }

  /**
   * Retries until a new lease is granted and the callback has put its keys, or the replacement is canceled. Never
   * throws.
   */
  private async regrant(
    lost: Lease,
    options: LeaseOptions,
    callback: NonNullable<LeaseOptions["onRegrant"]>,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, random, emit } = this.caller.settings;
    const ended = AbortSignal.any([signal, this.caller.lifetime]);
    for (let failures = 0; !ended.aborted; failures += 1) {
      if (failures > 0) await pause(clock, retryDelayMs(failures, random), ended);
      if (ended.aborted) return;
      let next: Lease;
      try {
        next = await this.grant({ ...options, signal });
      } catch {
        continue;
      }
      try {
        await callback(next, lost);
        if (ended.aborted) throw closedError();
        this.successors.set(lost, next);
        emit({ type: "lease-regranted", leaseId: next.id, lostId: lost.id });
        return;
      } catch (cause) {
        const error = toError(cause);
        if (!ended.aborted) emit({ type: "callback-failed", callback: "onRegrant", error });
        await this.revoke(next, { timeoutMs: releaseTimeoutMs }).catch(() => {});
      }
    }
  }
}

/** Revokes a lease by its ID; succeeds if it does not exist. The call is `repeatable` by default. Throws ClientError. */
export async function revokeLease(caller: Caller, id: bigint, options: CallOptions): Promise<void> {
  try {
    const request = LeaseRevokeRequest.create({ id });
    const repeatable = options.repeatable ?? true;
    await caller.unary(leaseService.methods.leaseRevoke, request, { ...options, repeatable });
  } catch (error) {
    if (error instanceof ClientError && error.code === "lease-not-found") return;
    throw error;
  }
}
