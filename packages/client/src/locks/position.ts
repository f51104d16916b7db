/**
 * The first position in the queue of a lock or an election, from its acquisition to its release or loss.
 */

import type { Compare } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import { onAbort } from "../abort.ts";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { ClientError, closedError, toClientError } from "../client-error.ts";
import { get } from "../keys/kv.ts";
import { type Operation, op } from "../keys/operation.ts";
import { beginTxn, compare, type Txn } from "../keys/txn.ts";
import type { Lease, LeaseHub } from "../leases/lease.ts";
import type { LeaseUse } from "../leases/shared-leases.ts";
import { Watch } from "../watches/watch.ts";
import type { WatchHub } from "../watches/watch-hub.ts";
import type { Turn } from "./local-queue.ts";
import { type QueueKey, watchAfterMs } from "./queue-key.ts";

/** The first position in a queue: a held lock or leadership. Disposing of it leaves the queue. */
export type QueuePosition = AsyncDisposable & {
  /** The key that represents the position. */
  readonly key: Uint8Array;
  /**
   * The key's create revision, which is higher than that of every earlier holder. A resource should reject requests
   * with a lower token than the highest that it has seen.
   */
  readonly fencingToken: number;
  /**
   * The lease of the key. Attach other keys to it that should be deleted with it. Positions share one lease, so reading
   * this property gives the position a lease of its own, at the cost of a grant.
   */
  readonly lease: Lease;
  /** Aborted when the position may have been lost or was released. The reason is a ClientError. */
  readonly signal: AbortSignal;
  /**
   * A comparison that is true while the position is held, so that the store itself rejects a former holder's writes.
   */
  readonly held: Compare;
  /** Whether the position is still held, as far as this process can know. Reads the clock. */
  isHeld(): boolean;
  /** Throws ClientError `lease-lost` unless the position is still held. */
  throwIfLost(): void;
  /** Returns the transaction with {@link held} added to its comparisons. */
  guard<Then extends readonly Operation<unknown>[], Else extends readonly Operation<unknown>[]>(
    txn: Txn<Then, Else>,
  ): Txn<Then, Else>;
};

/** A held position and its release. `leave` throws ClientError, in which case the key is deleted later. */
export type HeldPosition = {
  readonly position: QueuePosition;
  /** The lease under which the key was put, which others may share. */
  readonly lease: Lease;
  readonly leave: (options?: CallOptions) => Promise<void>;
  /** Throws ClientError `lease-lost` if the release has found the key gone, before any watch has shown that. */
  readonly throwIfWasGone: () => void;
};

/** The parts of a client that a position uses. */
export type PositionDeps = { readonly caller: Caller; readonly watches: WatchHub; readonly leases: LeaseHub };

/** The pause before a holder watches its key again. */
const rewatchMs = 1000;

/** Holds a key that is first in its queue. `shared` is null under the caller's lease. */
export function holdPosition(
  { caller, watches, leases }: PositionDeps,
  queueKey: QueueKey,
  turn: Pick<Turn, "setSettled" | "leave">,
  shared: LeaseUse | null,
): HeldPosition {
  const { key, lease, createRevision: fencingToken } = queueKey;
  const held = compare.createRevision(key).equals(fencingToken);
  const ended = new AbortController();
  const { signal } = ended;
  /** The lease that the program has asked for, and whether the key is known to be under it. */
  let own: Lease | null = null;
  let isUnderOwn = false;

  const lose = (reason: unknown): void => {
    if (signal.aborted) return;
    ended.abort(reason);
    queueKey.deleteLater();
    turn.leave();
  };
  const loseWith = ({ signal: lost }: Lease): void =>
    void onAbort(
      signal,
      onAbort(lost, () => lose(lost.reason)),
    );
  queueKey.onGone = () => {
    if (signal.aborted) return;
    ended.abort(goneError(key));
    void queueKey.forget();
    turn.leave();
  };
  let isWatching = false;
  const watchKey = (): void => {
    if (isWatching) return;
    isWatching = true;
    void isDeleted(caller, watches, key, fencingToken, signal).then((isGone) => isGone && queueKey.onGone());
  };
  const separateLease = (use: LeaseUse): Lease => {
    // A revocation does not tell whether the key was still there.
    watchKey();
    isUnderOwn = use.takeOver();
    if (isUnderOwn) return lease;
    const reserved = leases.reserve(lease.ttlSeconds, signal);
    if (signal.aborted) return reserved;
    loseWith(reserved);
    const move = op.put(key, "", { lease: reserved, keepValue: true });
    // After a failure the key stays under the shared lease, on which the position depends in any case.
    beginTxn(caller)
      .if(held)
      .do(move)
      .commit({ repeatable: true })
      .then(
        () => (isUnderOwn = true),
        () => undefined,
      );
    return reserved;
  };
  const leave = async (options: CallOptions = {}): Promise<void> => {
    ended.abort(new ClientError("lease-lost", `${text(key)} was released`));
    turn.setSettled(false);
    try {
      if (shared === null && caller.lifetime.aborted) throw closedError();
      const isRevoking = isUnderOwn && own?.isHeld() === true;
      await own?.revoke(options);
      await (isRevoking ? queueKey.forget() : queueKey.delete(options));
    } catch (error) {
      queueKey.deleteLater();
      throw error;
    } finally {
      turn.leave();
    }
  };
  const isHeld = (): boolean => lease.isHeld() && own?.isHeld() !== false && !signal.aborted;

  onAbort(signal, caller.settings.clock.setTimer(watchKey, watchAfterMs));
  loseWith(lease);
  const position: QueuePosition = {
    key,
    fencingToken,
    get lease() {
      if (shared === null) return lease;
      own ??= separateLease(shared);
      return own;
    },
    signal,
    held,
    isHeld,
    throwIfLost: () => {
      if (!isHeld()) throw toClientError(signal.reason);
    },
    guard: (txn) => txn.if(held),
    [Symbol.asyncDispose]: () => leave().catch(() => {}),
  };
  const throwIfWasGone = (): void => {
    // The revocation of its own lease may have deleted it.
    if (queueKey.wasGone && own === null) throw goneError(key);
  };
  return { position, lease, leave, throwIfWasGone };
}

/** Resolves to true when the key is deleted, and to false when the signal is aborted. Never throws. */
async function isDeleted(
  caller: Caller,
  watches: WatchHub,
  key: Uint8Array,
  fencingToken: number,
  signal: AbortSignal,
): Promise<boolean> {
  const from = { startRevision: fencingToken + 1, without: "puts", onCompacted: "restart" } as const;
  while (!signal.aborted) {
    try {
      for await (const { kind } of new Watch(watches, { key, ...from, signal })) {
        if (kind === "events") return true;
        if (kind === "gap" && (await get(caller, key, { signal }))?.createRevision !== fencingToken)
          return true;
      }
    } catch (error) {
      if (error instanceof ClientError && error.code === "closed") break;
    }
    // The server has ended the watch, for a limit or a permission. The next one begins at the same revision.
    await pause(caller.settings.clock, rewatchMs, signal);
  }
  return false;
}

/** The error for a queue key that this client has not deleted. */
export function goneError(key: Uint8Array): ClientError {
  const remedy = "its lease has ended, or another client has deleted it";
  return new ClientError("lease-lost", `the key ${text(key)} is gone`, { remedy });
}

function text(key: Uint8Array): string {
  return new TextDecoder().decode(key);
}
