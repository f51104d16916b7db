/**
 * A task's key in the queue of a lock or a semaphore, from its put until it is known to be deleted.
 */

import { pause } from "@quorate/foundation";
import { backOffMs } from "../backoff.ts";
import type { Caller, CallOptions, InnerOptions } from "../calls/caller.ts";
import { toClientError } from "../client-error.ts";
import { get } from "../keys/kv.ts";
import { op } from "../keys/operation.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import { deleteKey } from "../leases/delete-key.ts";
import { type Lease, releaseTimeoutMs } from "../leases/lease.ts";
import type { LeaseUse } from "../leases/shared-leases.ts";

/** A holder watches for the deletion of its key only after this time, which most never reach. */
export const watchAfterMs = 250;

/** A caller whose put has had no response waits for the clean-up until this long after the put. */
const cleanUpMs = 300;

/** See the top of this file. */
export class QueueKey {
  readonly key: Uint8Array;
  readonly lease: Lease;
  /** The fencing token; 0 until the key is known to exist. */
  createRevision = 0;
  /** A put had an unknown outcome, so a copy of it may still arrive. */
  isInDoubt = false;
  /** The deletion has found that somebody else had deleted the key. */
  wasGone = false;
  /** Called if the lease's audit finds that the key no longer exists. */
  onGone: () => void = () => undefined;
  private readonly caller: Caller;
  private readonly use: LeaseUse;
  private isDeleting = false;
  private putMs = 0;

  /** Takes over the use of the lease. */
  constructor(caller: Caller, use: LeaseUse, key: Uint8Array) {
    this.caller = caller;
    this.use = use;
    this.key = key;
    this.lease = use.lease;
    use.own(key, () => this.verify());
  }

  /** The options of a transaction that puts the key if it is missing. */
  putOptions(options: CallOptions): InnerOptions {
    const onUnknown = (): void => {
      this.isInDoubt = true;
    };
    this.putMs = this.caller.settings.clock.now();
    return { ...options, repeatable: true, onUnknown };
  }

  /**
   * Deletes the key, and ends the use of the lease. Throws ClientError, in which case the deletion is repeated. Does
   * not wait if the lease is lost, because the key will expire.
   */
  async delete(options: CallOptions): Promise<void> {
    if (this.isInDoubt) this.use.retire();
    if (!this.lease.isHeld()) return this.deleteLater();
    try {
      const createRevision = this.createRevision || (this.isInDoubt ? await this.find(options) : 0);
      let isRepeated = false;
      const onUnknown = (): void => {
        isRepeated = true;
      };
      if (
        createRevision > 0 &&
        !(await deleteKey(this.caller, this.key, createRevision, { ...options, onUnknown }))
      )
        this.wasGone = !isRepeated;
    } catch (error) {
      this.deleteLater();
      throw error;
    }
    await this.forget();
  }

  /** {@link delete} with a short timeout. If `isHurried`, a member that has not answered the put holds nobody up. Never rejects. */
  async withdraw(isHurried: boolean): Promise<void> {
    const { clock } = this.caller.settings;
    const isUnanswered = this.isInDoubt && this.createRevision === 0;
    const deleted = this.delete({ timeoutMs: releaseTimeoutMs }).catch(() => undefined);
    if (!isHurried || !isUnanswered) return deleted;
    const ended = new AbortController();
    void deleted.then(() => ended.abort());
    await pause(clock, Math.max(0, this.putMs + cleanUpMs - clock.now()), ended.signal);
  }

  /** Repeats the deletion in the background until its outcome is known, or the client is closed. */
  deleteLater(): void {
    this.use.retire();
    if (this.isDeleting) return;
    this.isDeleting = true;
    void this.repeatDeletion().then(() => this.forget());
  }

  /** Ends the use of the lease for a key that is gone. Never rejects. */
  forget(): Promise<void> {
    this.createRevision = 0;
    if (this.isInDoubt) this.use.retire();
    // The key may be another task's from now on.
    this.isInDoubt = false;
    return this.use.end();
  }

  private async verify(): Promise<void> {
    const { createRevision } = this;
    if (createRevision > 0 && (await get(this.caller, this.key, {}))?.createRevision !== createRevision)
      this.onGone();
  }

  /** The create revision of the key, or 0. */
  private async find(options: CallOptions): Promise<number> {
    const { key } = this;
    // The deletion never has an effect. It makes this a write, which is ordered behind a canceled put that a read could overtake.
    const found = await beginTxn(this.caller)
      .if(compare.missing(key))
      .do(op.delete(key))
      .else(op.get(key))
      .commit({ ...options, repeatable: true });
    return found.succeeded ? 0 : (found.results[0]?.createRevision ?? 0);
  }

  private async repeatDeletion(): Promise<void> {
    const { caller } = this;
    const { clock, random } = caller.settings;
    for (let failures = 1; this.createRevision > 0; failures++) {
      await pause(clock, backOffMs(failures, random), caller.lifetime);
      if (caller.lifetime.aborted || this.createRevision === 0) return;
      try {
        await deleteKey(caller, this.key, this.createRevision, {});
        return;
      } catch (error) {
        if (toClientError(error).isTransient) continue;
        // As without a permission, only the end of the lease may help.
        await this.use.end();
        if (!this.lease.isHeld()) return;
      }
    }
  }
}
