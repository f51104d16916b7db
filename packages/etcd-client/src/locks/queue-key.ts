/**
 * A key in the queue of a lock or a semaphore, from its put until it is known to be deleted.
 */

import { pause } from "@quorate/foundation";
import { joinBytes } from "@quorate/foundation/bytes";
import { retryDelayMs } from "../backoff.ts";
import type { Caller, CallOptions, InnerOptions } from "../calls/caller.ts";
import { ClientError, toClientError } from "../client-error.ts";
import { get } from "../keys/kv.ts";
import type { Operation, ReadOptions } from "../keys/operation.ts";
import { toBytes } from "../keys/selection.ts";
import type { Txn } from "../keys/txn.ts";
import { deleteKey } from "../leases/delete-key.ts";
import { type Lease, releaseTimeoutMs } from "../leases/lease.ts";
import { sharedMomentMs } from "../leases/lease-expiry.ts";

/** A holder watches for the deletion of its key only after this time, which most never reach. */
export const watchAfterMs = 250;

/** A caller whose put has had no response waits for the clean-up until this long after the put. */
const cleanUpMs = 300;

type Operations = readonly Operation<unknown>[];

/** The lease of one queue key, which is the client's or the caller's. The asynchronous methods throw ClientError. */
export type KeyLease = {
  readonly lease: Lease;
  /** Whether an earlier key has had this lease. */
  readonly isReused: boolean;
  /** False for a lease that is granted together with the key's put, until that has succeeded. */
  readonly isGranted: boolean;
  /** Grants such a lease. */
  grant(options: CallOptions): Promise<void>;
  /** Resolves when the lease has its whole TTL; see `LeaseHub.refresh`. */
  refresh(signal?: AbortSignal, slackMs?: number): Promise<void>;
  /** Sets the listener for the end of the lease. Returns the function that removes it, unless the lease ends with the key. */
  whenEnded(listener: () => void): (() => void) | null;
  /** Returns the lease for the program, which may attach keys to it or revoke it. */
  expose(): Lease;
  /** Whether the removal of the key would end a lease that the program has read, or attached keys to. */
  hasOtherUses(key: QueueKey): Promise<boolean>;
  /** Records that the store may not have the lease. */
  discard(): void;
  /** Removes the key, and whatever ends with it. */
  remove(key: QueueKey, options: CallOptions): Promise<void>;
  /** Gives up a key whose removal has failed or was not tried. Returns the request that completes the removal. */
  abandon(key: QueueKey): () => Promise<unknown>;
  /** Deletes what earlier keys of the lease have left. */
  tidy(key: QueueKey): Promise<void>;
};

/** Owns one queue key and its lease, and makes sure that the key is deleted in the end. */
export class QueueKey {
  readonly key: Uint8Array;
  readonly keyLease: KeyLease;
  readonly lease: Lease;
  /** The key in a second queue, if there is one; see `twin.ts`. */
  twin: Uint8Array | null = null;
  /** The fencing token; 0 until the key is known to exist. */
  createRevision = 0;
  /** About how many keys the queue had after the put. */
  queueLength = 0;
  /** Since when the key has been waiting or held. */
  storedMs = 0;
  /** Whether the key was granted at once, in the task of the event loop that is running now. */
  isJustGranted = false;
  /** A put had an unknown outcome, so a copy of it may still arrive. */
  isInDoubt = false;
  /** Whether the removal must find out `wasGone`, even if that takes a request. */
  isVerified = false;
  /** The removal has found that somebody else had deleted the key. */
  wasGone = false;
  /** Why the key or its lease was lost before the removal. */
  lostWith: ClientError | null = null;
  /** Called when the removal begins, and when its first attempt has ended. */
  onLeaving: (() => void) | null = null;
  onLeft: (() => void) | null = null;
  /** Called when the lease of a put is granted. */
  onLeased: (() => void) | null = null;
  /** See `Watch.session`, for the watch that would show the key's deletion. */
  watchSession: (() => object | null) | null = null;
  /** Whether the client runs the holder's work, and removes the key when that ends. */
  isScoped = false;
  /** Whether the key may move to another lease. Only the end of its own lease removes it then. */
  isTransferable = false;
  /** Null until the grant. */
  private onOutdated: ((reason: ClientError) => void) | null = null;
  private tokenFloor = 0;
  private cancelEviction: (() => void) | null = null;
  private readonly caller: Caller;
  private readonly forgetLease: (() => void) | null;
  private cancelAudit: (() => void) | null = null;
  private cancelLasting: (() => void) | null = null;
  private onLost: ((reason: ClientError) => void) | null = null;
  /** The watch's session during the latest complete audit. */
  private auditedSession: object | null = null;
  private putMs = 0;
  private removal: Promise<void> | null = null;
  private isLeaving = false;
  /** Set while a failed removal is being repeated. */
  private completion: (() => Promise<unknown>) | null = null;

  constructor(caller: Caller, keyLease: KeyLease, prefix: Uint8Array) {
    const { lease } = keyLease;
    this.caller = caller;
    this.keyLease = keyLease;
    this.lease = lease;
    this.key = joinBytes(prefix, toBytes(lease.id.toString(16)));
    caller.queueKeys.add(this);
    this.forgetLease = keyLease.whenEnded(() => this.lose(toClientError(lease.signal.reason)));
  }

  /** Commits a transaction that puts the key if its conditions hold. Resolves only once the lease is granted. Throws ClientError. */
  commit<Then extends Operations, Else extends Operations>(
    txn: Txn<Then, Else>,
    options: CallOptions,
  ): ReturnType<Txn<Then, Else>["commit"]> {
    const put = (): ReturnType<typeof txn.commit> => txn.commit(this.putOptions(options));
    return this.keyLease.isGranted ? put() : this.putWithGrant(put, options);
  }

  /** Sends the grant and the put together, so that they share one round of the log. */
  private async putWithGrant<Result extends { readonly succeeded: boolean; readonly revision: number }>(
    put: () => Promise<Result>,
    options: CallOptions,
  ): Promise<Result> {
    const granting = this.keyLease.grant(options).then(() => this.onLeased?.());
    const [granted, result] = await Promise.allSettled([granting, put()]);
    if (granted.status === "rejected") {
      // The lease may be somebody else's, so only a key that this put has created is ours to remove.
      if (result.status === "fulfilled" && result.value.succeeded)
        this.createRevision = result.value.revision;
      throw granted.reason;
    }
    if (result.status === "fulfilled") return result.value;
    // The put has overtaken the grant.
    if (toClientError(result.reason).code === "lease-not-found") return put();
    throw result.reason;
  }

  private putOptions({ timeoutMs, signal }: CallOptions): InnerOptions {
    const onUnknown = (): void => {
      this.isInDoubt = true;
    };
    this.putMs = this.caller.settings.clock.now();
    return { timeoutMs, signal, repeatable: true, onUnknown };
  }

  /** Records that the key exists. */
  setStored(createRevision: number): void {
    this.createRevision = createRevision;
    this.storedMs = this.caller.settings.clock.now();
  }

  /** Records that the stored key has to wait. */
  setWaiting(): void {
    this.planAudit();
  }

  /** Calls the listener if the granted key is still held after `watchAfterMs`. Until then, a key that has not waited has no other timer. */
  whenLasting(listener: () => void): void {
    if (this.isOver()) return;
    this.cancelLasting = this.caller.settings.clock.setTimer(() => {
      if (this.cancelAudit === null) this.planAudit(this.storedMs);
      listener();
    }, watchAfterMs);
  }

  /** Records the grant of a key that has not waited. */
  setGranted(): void {
    const { clock } = this.caller.settings;
    this.storedMs = clock.now();
    this.isJustGranted = true;
    clock.afterTask(() => (this.isJustGranted = false));
  }

  /** Whether outside resources may reject the token of this stored key. */
  get isOutdated(): boolean {
    return this.createRevision < this.tokenFloor;
  }

  /** Whether the hold has ended, or must end, for another reason than its release or the client's close. */
  get isLost(): boolean {
    return this.wasGone || this.isOutdated || (this.lostWith !== null && this.lostWith.code !== "closed");
  }

  /**
   * Tells a holder with a lower token to stop. Its key stays, so that no successor starts beside it. A program need not release
   * what it has lost, so a key that is not scoped is removed after one TTL.
   */
  noteTokenFloor(floor: number): void {
    this.tokenFloor = Math.max(this.tokenFloor, floor);
    if (this.onOutdated === null || !this.isOutdated || !this.caller.queueKeys.delete(this)) return;
    const reason = new ClientError("lease-lost", "another cluster may have issued higher fencing tokens");
    const evict = (): void => {
      this.lose(reason);
      void this.withdraw(false);
    };
    if (!this.isScoped)
      this.cancelEviction = this.caller.settings.clock.setTimer(evict, this.lease.ttlSeconds * 1_000);
    this.onOutdated(reason);
  }

  /** Sets the listener that tells the holder to stop because its token is outdated. */
  whenOutdated(listener: (reason: ClientError) => void): void {
    this.onOutdated = listener;
  }

  /** Replaces the listener for the loss of the key or its lease. It is called at once if that has happened. */
  whenLost(listener: (reason: ClientError) => void): void {
    this.onLost = listener;
    if (this.lostWith !== null) listener(this.lostWith);
  }

  /** Reports the loss of the key, unless it is being removed. */
  lose(reason = goneError(this.key)): void {
    // After a stall, the key's deletion can arrive before the lease's timer runs. The lease knows the cause, and reports it first.
    if (!this.isLeaving) this.lease.isHeld();
    if (this.isLeaving || this.lostWith !== null) return;
    this.lostWith = reason;
    this.stopChecks();
    this.onLost?.(reason);
  }

  /**
   * Removes the key. Throws ClientError, in which case the removal is repeated in the background. Does not wait if the
   * lease is lost, because the key will expire.
   */
  remove(options: CallOptions): Promise<void> {
    if (this.removal !== null) return this.removal.catch(() => this.complete());
    this.removal = this.tryToRemove(options);
    return this.removal;
  }

  /** {@link remove} with a short timeout. If `isHurried`, a member that has not answered the put holds nobody up. Never rejects. */
  withdraw(isHurried: boolean): Promise<void> {
    const isUnanswered = this.isInDoubt && this.createRevision === 0;
    const removed = this.remove({ timeoutMs: releaseTimeoutMs }).catch(() => undefined);
    return isHurried && isUnanswered ? this.waitBriefly(removed) : removed;
  }

  private async waitBriefly(removed: Promise<void>): Promise<void> {
    const { clock } = this.caller.settings;
    const ended = new AbortController();
    void removed.then(() => ended.abort());
    await pause(clock, Math.max(0, this.putMs + cleanUpMs - clock.now()), ended.signal);
    this.reportLeft();
  }

  /** Frees the place of a holder's lost key. A lease with other uses lasts until {@link remove}. Never rejects. */
  async vacate(): Promise<void> {
    this.reportLeaving();
    // A late copy of the put could bring the key back, and block the queue for as long as the lease lasts.
    const mayLast = this.lease.isHeld() && !this.isInDoubt;
    if (mayLast && (await this.keyLease.hasOtherUses(this).catch(() => false))) this.reportLeft();
    else await this.withdraw(false);
  }

  /** Deletes the key alone, if it is known to exist. Throws ClientError. */
  async delete(options: CallOptions): Promise<void> {
    if (this.isTransferable) return;
    const { caller, key, createRevision } = this;
    let isRepeated = false;
    const onUnknown = (): void => {
      isRepeated = true;
    };
    if (createRevision > 0 && !(await deleteKey(caller, key, createRevision, { ...options, onUnknown })))
      this.wasGone ||= !isRepeated;
  }

  /** Whether the store still has the key. Throws ClientError. */
  async exists(options: ReadOptions & CallOptions): Promise<boolean> {
    return (await get(this.caller, this.key, options))?.createRevision === this.createRevision;
  }

  private async tryToRemove(options: CallOptions): Promise<void> {
    this.isLeaving = true;
    this.forgetLease?.();
    this.stopChecks();
    this.reportLeaving();
    try {
      if (this.lease.isHeld()) await this.keyLease.remove(this, options);
      else void this.removeLater();
    } catch (error) {
      void this.removeLater();
      throw error;
    } finally {
      this.reportLeft();
    }
  }

  private isOver(): boolean {
    return this.isLeaving || this.lostWith !== null || this.caller.lifetime.aborted;
  }

  private stopChecks(): void {
    this.cancelAudit?.();
    this.cancelLasting?.();
    this.cancelEviction?.();
    this.caller.queueKeys.delete(this);
  }

  private reportLeaving(): void {
    this.onLeaving?.();
    this.onLeaving = null;
  }

  private reportLeft(): void {
    this.onLeft?.();
    this.onLeft = null;
  }

  /** Repeats the removal until its outcome is known, or the client is closed. */
  private async removeLater(): Promise<void> {
    const { lifetime, settings } = this.caller;
    const expiryMs = settings.clock.now() + this.lease.ttlSeconds * 1_000;
    this.completion = this.keyLease.abandon(this);
    for (let failures = 1; this.completion !== null; failures++) {
      await pause(settings.clock, retryDelayMs(failures, settings.random), lifetime);
      if (lifetime.aborted) return;
      try {
        await this.complete();
      } catch (error) {
        // As without a permission, only the end of the lease may help.
        const hasEnded = !this.lease.isHeld() && settings.clock.now() > expiryMs;
        if (hasEnded && !toClientError(error).isTransient) return;
      }
    }
  }

  private async complete(): Promise<void> {
    await this.completion?.();
    this.completion = null;
  }

  /**
   * Reads the key once per TTL, because a restore can remove it, or bring back earlier ones, and no watch shows that. A restore does
   * end an embedded member's streams, so its client reads a watched key only once for each session of the watch.
   */
  private planAudit(sinceMs = this.caller.settings.clock.now()): void {
    const { caller } = this;
    const audit = async (): Promise<void> => {
      const session = caller.settings.isEmbedded === true ? (this.watchSession?.() ?? null) : null;
      try {
        if (session !== null && session === this.auditedSession) return this.planAudit();
        if (!this.isOver() && !(await this.exists({ once: true }))) this.lose();
        if (!this.isOver()) await this.keyLease.tidy(this);
        this.auditedSession = session;
      } catch {
        // The next audit tries again.
      }
      this.planAudit();
    };
    if (this.isOver()) return;
    const ttlMs = this.lease.ttlSeconds * 1_000;
    const atMs =
      caller.settings.isEmbedded === true
        ? caller.timers.momentMs(sinceMs + ttlMs, ttlMs)
        : sharedMomentMs(sinceMs + ttlMs, ttlMs);
    this.cancelAudit = caller.timers.setAt(() => void caller.checks.run(audit), atMs);
  }
}

/** The error for a queue key that this client has not deleted. */
export function goneError(key: Uint8Array): ClientError {
  const remedy = "its lease has ended, or another client has deleted it";
  return new ClientError("lease-lost", `the key ${new TextDecoder().decode(key)} is gone`, { remedy });
}
