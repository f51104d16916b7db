/**
 * What a singleton, a scheduled run, a permit, a lock, an election and a registry role give to the code that they protect.
 */

import type { Compare } from "@quorate/etcd-api";
import { onAbort } from "@quorate/etcd-client/abort";
import type { ClientError } from "@quorate/etcd-client/error";
import { asGuard } from "@quorate/etcd-client/guard";
import type { Lease } from "@quorate/etcd-client/lease";
import { dependOnLease } from "@quorate/etcd-client/leased-writes";
import type { Bytes } from "@quorate/etcd-client/selection";
import { compare } from "@quorate/etcd-client/txn";
import { isError } from "@quorate/foundation";
import { lostError } from "./errors.ts";

/**
 * The right to do some work. A process can be paused and resume after its right has passed on, so only `fencingToken`
 * and `held` exclude a former holder with certainty.
 */
export type Hold = {
  /**
   * Aborted when the work must stop. The reason is a ClientError with the code `lost`, or `closed` after a stop or a release. Locks,
   * elections and registry roles use `lease-lost` instead of `lost`. Locks and elections also use `lease-lost` after a release.
   */
  readonly signal: AbortSignal;
  /**
   * A number that is higher than the token of every earlier holder of the same name. Your database can reject a write whose token is
   * below the highest that it has seen.
   */
  readonly fencingToken: number;
  /** A condition for `client.txn().if(held)`. The store then applies the writes of either branch only while this hold lasts. */
  readonly held: Compare;
  /**
   * Throws the signal's error if the hold has ended. The function reads the clock, so it notices a pause of the process before the
   * signal does.
   */
  readonly throwIfLost: () => void;
};

/** A hold, and the function that aborts its signal. */
export type OwnedHold = { readonly hold: Hold; readonly end: (reason: ClientError) => void };

/** Creates the hold that `key` represents. It is lost when `ended` is aborted, by default with the lease; with null, only by `end`. */
export function createHold(
  subject: string,
  key: Bytes,
  fencingToken: number,
  lease: Lease,
  ended: AbortSignal | null = lease.signal,
): OwnedHold {
  const controller = new AbortController();
  const { signal } = controller;
  const forget = ended && onAbort(ended, () => controller.abort(lostError(subject, ended.reason)));
  const hold: Hold = {
    signal,
    fencingToken,
    held: heldCondition(key, fencingToken, lease),
    throwIfLost() {
      // Reading the clock aborts the signal of a lease that has expired.
      lease.isHeld();
      signal.throwIfAborted();
    },
  };
  const end = (reason: ClientError): void => {
    forget?.();
    controller.abort(reason);
  };
  return { hold, end };
}

/** The `held` of the hold that `key` represents. */
export function heldCondition(key: Bytes, fencingToken: number, lease: Lease): Compare {
  return dependOnLease(asGuard(compare.createRevision(key).equals(fencingToken), "lost"), lease.id);
}

/** Whether an error is how code reacts to the signal, as `fetch` and Node's timers do, and so not a failure to report. */
export function isCausedByAbort(error: unknown, signal: AbortSignal): boolean {
  if (error === signal.reason) return true;
  return isError(error) && (error.name === "AbortError" || error.cause === signal.reason);
}
