/**
 * Tracks how long a lease is still valid, by the client's own clock and independently of streams.
 *
 * The time counts from when the grant or renewal was sent, because the server cannot have started it earlier. Renewal
 * is due after a third of the TTL. Once the whole TTL may have passed the lease is lost, and a late response does not
 * revive it.
 */

import { type Clock, Deadline } from "@quorate/foundation";
import type { PeriodicTimers } from "../calls/periodic-timers.ts";
import { ClientError } from "../client-error.ts";
import { StallRecord, stallRemedy } from "../stall.ts";

/** The callbacks of a {@link LeaseExpiry}. */
export type LeaseExpiryListener = {
  /** Renewals are then due at shared moments. */
  readonly hasManyLeases?: boolean;
  /** The timers that the client's periodic work shares. Renewals are then due at their moments. */
  readonly timers?: PeriodicTimers | undefined;
  /** Time to renew. `isBusy`: the event loop has delayed this call. */
  onDue(expiry: LeaseExpiry, isBusy: boolean): void;
  /** When the stream last had a response. While it has some, a renewal is only waiting for its turn. */
  respondedAtMs?(): number;
  /** A renewal has no response, and there is still time to try another member. */
  onSilence(expiry: LeaseExpiry): void;
  /** The lease is lost. Not called when it was released. */
  onLost(expiry: LeaseExpiry, error: ClientError): void;
};

/** A response may take a sixth of the TTL, which allows four attempts before expiry. But no less than this … */
const patienceMsMin = 200;
/** … and no more. */
const patienceMsMax = 5_000;
/** A member's rate limit allows a burst of one second's requests, and a group must stay well below that. */
const groupMsMax = 250;
/** A timer that is late by this part of the TTL shows a busy event loop. */
const busyShare = 1 / 200;

/**
 * Rounds a time down by less than a sixtieth of a TTL. The periodic requests of many leases then leave together, and share one
 * confirmation of the leader, which costs far more than each of them.
 */
export function sharedMomentMs(atMs: number, ttlMs: number): number {
  return atMs - (atMs % Math.max(1, Math.min(groupMsMax, Math.floor(ttlMs / 60))));
}

/** One lease, as long as it is ours. */
export class LeaseExpiry {
  readonly id: bigint;
  /** Aborted when the lease may have expired, or was released. Its reason is a ClientError. */
  readonly signal: AbortSignal;

  /** Called after the signal's listeners, and much cheaper than one of them. */
  onEnded: (() => void) | null = null;

  private readonly clock: Clock;
  private readonly owner: LeaseExpiryListener;
  private readonly controller = new AbortController();
  private readonly trustedShare: number;
  private readonly stalls = new StallRecord();
  private ttlMs: number;
  /** When the request that holds now was sent. */
  heldSinceMs: number;
  /** When the outstanding renewal was sent; null if there is none. */
  private sentMs: number | null = null;
  /** Whether the owner was notified that a renewal is due. */
  private isDue = false;
  /** When it expires, the outstanding renewal counts as unanswered. */
  private patience: Deadline | null = null;
  private cancelTimer: () => void = () => {};

  /** `sentMs`: when the grant was sent. The lease counts as held for `trustedShare` of its TTL, which is Infinity until its grant. */
  constructor(
    id: bigint,
    ttlSeconds: number,
    sentMs: number,
    clock: Clock,
    owner: LeaseExpiryListener,
    trustedShare = 1,
  ) {
    this.id = id;
    this.signal = this.controller.signal;
    this.clock = clock;
    this.owner = owner;
    this.trustedShare = trustedShare;
    this.ttlMs = ttlSeconds * 1_000 * this.trustedShare;
    this.heldSinceMs = sentMs;
    this.arm();
  }

  /** Milliseconds until the lease may expire, by the clock alone. */
  remainingMs(): number {
    if (this.signal.aborted) return 0;
    const leftMs = this.heldSinceMs + this.ttlMs - this.clock.now();
    if (leftMs > 0) return leftMs;
    const stall = this.stalls.explain(this.clock.now(), this.heldSinceMs, this.ttlMs);
    if (stall === null) this.lose("its time to live has passed without a response");
    else this.lose(`it was not renewed within its TTL, because ${stall}`, stallRemedy);
    return 0;
  }

  /** Whether a regular renewal is due or outstanding. */
  get isRenewing(): boolean {
    return this.isDue;
  }

  /** Whether the lease is not granted yet. */
  get isReserved(): boolean {
    return this.ttlMs === Number.POSITIVE_INFINITY;
  }

  /** A renewal with a timeout of its own is about to be sent. Returns that timeout. {@link renewed} or {@link unanswered} follows. */
  sentTogether(): number {
    const [nowMs, patienceMs] = [this.clock.now(), this.patienceMs()];
    this.stalls.noteTimer(nowMs, nowMs + patienceMs, this.heldSinceMs);
    return patienceMs;
  }

  /** Handles the response to a regular renewal, which was sent at `sentMs`. */
  renewed(ttlSeconds: number, sentMs: number): void {
    this.isDue = false;
    this.extend(ttlSeconds, sentMs);
  }

  /** A renewal is about to be sent. */
  sent(): void {
    this.sentMs = this.clock.now();
    this.awaitResponse(this.patienceMs());
    this.arm();
  }

  /** Handles the response to a renewal. A TTL of zero means that the lease no longer exists. */
  answered(ttlSeconds: number): void {
    const sentMs = this.sentMs;
    if (sentMs === null) return;
    this.endRenewal();
    this.renewed(ttlSeconds, sentMs);
  }

  /** {@link answered} for any renewal, which was sent at `sentMs`. */
  extend(ttlSeconds: number, sentMs: number): void {
    if (this.remainingMs() <= 0) return;
    if (ttlSeconds <= 0) {
      this.lose("it no longer exists on the server");
      return;
    }
    this.heldSinceMs = Math.max(this.heldSinceMs, sentMs);
    this.ttlMs = ttlSeconds * 1_000 * this.trustedShare;
    this.arm();
  }

  /** The outstanding renewal will get no response. The owner sends another when it can. */
  unanswered(): void {
    this.endRenewal();
    this.arm();
  }

  /** Releases the lease: renewals stop, and the owner is not notified. */
  release(error: ClientError): void {
    this.cancelTimer();
    this.patience?.cancel();
    if (this.signal.aborted) return;
    this.controller.abort(error);
    this.onEnded?.();
  }

  /** Ends the lease, and notifies the owner. */
  lose(why: string, advice?: string): void {
    const danger = "another client may now hold what the lease protected";
    const remedy = advice === undefined ? danger : `${danger}; ${advice}`;
    const error = new ClientError("lease-lost", `lease ${this.id.toString(16)} is lost: ${why}`, { remedy });
    this.release(error);
    this.owner.onLost(this, error);
  }

  private arm(): void {
    this.cancelTimer();
    if (this.signal.aborted || this.isReserved) return;
    const nowMs = this.clock.now();
    const atMs = this.isDue ? this.heldSinceMs + this.ttlMs : this.dueAtMs();
    const silentAtMs = nowMs + (this.patience?.leftMs() ?? Number.POSITIVE_INFINITY);
    this.stalls.noteTimer(nowMs, Math.min(atMs, silentAtMs), this.heldSinceMs);
    const tick = (): void => this.tick();
    this.cancelTimer =
      this.owner.timers?.setAt(tick, atMs) ?? this.clock.setTimer(tick, Math.max(0, atMs - nowMs));
  }

  private tick(): void {
    if (this.remainingMs() <= 0) return;
    const nowMs = this.clock.now();
    const isDue = !this.isDue && nowMs >= this.dueAtMs();
    this.isDue ||= isDue;
    this.arm();
    if (isDue) this.owner.onDue(this, nowMs - this.dueAtMs() > this.ttlMs * busyShare);
  }

  private awaitResponse(timeoutMs: number): void {
    this.patience?.cancel();
    if (this.signal.aborted) return;
    this.patience = new Deadline(this.clock, timeoutMs, (deadline) => this.checkSilence(deadline));
  }

  private checkSilence(deadline: Deadline): void {
    if (this.remainingMs() <= 0) return;
    const respondedAtMs = this.owner.respondedAtMs?.() ?? Number.NEGATIVE_INFINITY;
    const leftMs = this.patienceMs() - deadline.runningMsSince(respondedAtMs);
    if (leftMs >= 1) this.awaitResponse(leftMs);
    else this.endRenewal();
    this.arm();
    if (this.sentMs === null) this.owner.onSilence(this);
  }

  private endRenewal(): void {
    this.sentMs = null;
    this.patience?.cancel();
    this.patience = null;
  }

  private dueAtMs(): number {
    const dueAtMs = this.heldSinceMs + this.ttlMs / 3;
    if (this.owner.timers !== undefined) return this.owner.timers.momentMs(dueAtMs, this.ttlMs / 3);
    return this.owner.hasManyLeases === true ? sharedMomentMs(dueAtMs, this.ttlMs) : dueAtMs;
  }

  private patienceMs(): number {
    return Math.min(patienceMsMax, Math.max(patienceMsMin, this.ttlMs / 6));
  }
}
