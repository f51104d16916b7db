/**
 * Tracks how long a lease is still valid, by the client's own clock and independently of streams.
 *
 * The time counts from when the grant or renewal was sent, because the server cannot have started it earlier. Renewal
 * is due after a third of the TTL. Once the whole TTL may have passed the lease is lost, and a late response does not
 * revive it.
 */

import type { Clock } from "@quorate/foundation";
import { ClientError } from "../client-error.ts";
import { StallRecord, stallRemedy } from "../stall.ts";

/** The callbacks of a {@link LeaseExpiry}. */
export type LeaseExpiryListener = {
  /** Renewals are then due at shared moments. */
  readonly hasManyLeases?: boolean;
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
  /** When the outstanding renewal counts as unanswered, and whether a stall of this process has put that off. */
  private silentAtMs = 0;
  private wasPutOff = false;
  private cancelTimer: () => void = () => {};

  /** `sentMs`: when the grant was sent. The lease counts as held for `trustedShare` of its TTL. */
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

  /** A renewal is about to be sent. */
  sent(): void {
    this.sentMs = this.clock.now();
    this.silentAtMs = this.sentMs + this.patienceMs();
    this.wasPutOff = false;
    this.arm();
  }

  /** Handles the response to a renewal. A TTL of zero means that the lease no longer exists. */
  answered(ttlSeconds: number): void {
    const sentMs = this.sentMs;
    if (sentMs === null) return;
    this.sentMs = null;
    this.isDue = false;
    this.extend(ttlSeconds, sentMs);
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
    this.sentMs = null;
    this.arm();
  }

  /** Releases the lease: renewals stop, and the owner is not notified. */
  release(error: ClientError): void {
    this.cancelTimer();
    if (!this.signal.aborted) this.controller.abort(error);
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
    if (this.signal.aborted) return;
    const times = [this.heldSinceMs + this.ttlMs];
    if (!this.isDue) times.push(this.dueAtMs());
    if (this.sentMs !== null) times.push(this.silentAtMs);
    const delayMs = Math.max(0, Math.min(...times) - this.clock.now());
    this.stalls.noteTimer(this.clock.now(), Math.min(...times), this.heldSinceMs);
    this.cancelTimer = this.clock.setTimer(() => this.tick(), delayMs);
  }

  private tick(): void {
    if (this.remainingMs() <= 0) return;
    const nowMs = this.clock.now();
    const isSilent = this.sentMs !== null && this.isSilent(nowMs);
    if (isSilent) this.sentMs = null;
    const isDue = !this.isDue && nowMs >= this.dueAtMs();
    this.isDue ||= isDue;
    this.arm();
    if (isSilent) this.owner.onSilence(this);
    if (isDue) this.owner.onDue(this, nowMs - this.dueAtMs() > this.ttlMs * busyShare);
  }

  private isSilent(nowMs: number): boolean {
    const heardUntilMs = (this.owner.respondedAtMs?.() ?? Number.NEGATIVE_INFINITY) + this.patienceMs();
    if (heardUntilMs > this.silentAtMs) [this.silentAtMs, this.wasPutOff] = [heardUntilMs, false];
    const lateMs = nowMs - this.silentAtMs;
    // After a stall, timers run before the responses are read.
    if (lateMs > this.ttlMs * busyShare && !this.wasPutOff)
      [this.silentAtMs, this.wasPutOff] = [nowMs + this.ttlMs / 6, true];
    return nowMs >= this.silentAtMs;
  }

  private dueAtMs(): number {
    const dueAtMs = this.heldSinceMs + this.ttlMs / 3;
    return this.owner.hasManyLeases === true ? sharedMomentMs(dueAtMs, this.ttlMs) : dueAtMs;
  }

  private patienceMs(): number {
    return Math.min(patienceMsMax, Math.max(patienceMsMin, this.ttlMs / 6));
  }
}
