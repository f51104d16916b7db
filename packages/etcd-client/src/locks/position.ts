/**
 * The first position in the queue of a lock or an election, from its acquisition to its release or loss.
 */

import type { Compare } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { dependOnLease } from "../calls/leased-writes.ts";
import { ClientError, releasedError, toClientError } from "../client-error.ts";
import { asGuard } from "../keys/guard.ts";
import { get } from "../keys/kv.ts";
import type { Operation } from "../keys/operation.ts";
import { compare, type Txn } from "../keys/txn.ts";
import type { Lease } from "../leases/lease.ts";
import { Watch } from "../watches/watch.ts";
import type { WatchHub } from "../watches/watch-hub.ts";
import { goneError, type QueueKey } from "./queue-key.ts";

/** The first position in a queue: a held lock or leadership. Disposing of it leaves the queue. */
export type QueuePosition = AsyncDisposable & {
  /** The key in the store that represents this hold. */
  readonly key: Uint8Array;
  /**
   * The key's create revision, which is higher than that of every earlier holder. Your database can reject a write whose token is
   * below the highest that it has seen.
   */
  readonly fencingToken: number;
  /** The lease of the key. Other keys that you attach to this lease are deleted when the lease ends. */
  readonly lease: Lease;
  /** Aborted when the hold was released or may have been lost. The reason is a ClientError. */
  readonly signal: AbortSignal;
  /** A condition for `client.txn().if(held)`. The store then applies the writes of either branch only while this hold's key exists. */
  readonly held: Compare;
  /** Whether the hold still lasts, as far as this process can know. The result stays correct after a pause of the process. */
  isHeld(): boolean;
  /** Throws ClientError `lease-lost` if the hold has ended. */
  throwIfLost(): void;
  /**
   * Returns the transaction with {@link held} added to its conditions. After a loss or the release, it writes nothing: its `succeeded` is
   * false, or, if its `else` has writes, `commit` throws ClientError `lease-lost`.
   */
  guard<Then extends readonly Operation<unknown>[], Else extends readonly Operation<unknown>[]>(
    txn: Txn<Then, Else>,
  ): Txn<Then, Else>;
};

/** A held position and its release. `leave` throws ClientError, in which case the key is deleted later. */
export type HeldPosition = {
  readonly position: QueuePosition;
  readonly queueKey: QueueKey;
  readonly leave: (options?: CallOptions) => Promise<void>;
  /** Aborts the signal, and keeps the key. */
  readonly interrupt: (reason: ClientError) => void;
};

/** The parts of a client that a position uses. */
export type PositionDeps = { readonly caller: Caller; readonly watches: WatchHub };

/** The pause before a holder watches its key again. */
const rewatchMs = 1000;

const decoder = new TextDecoder();
const readLease = Symbol("readLease");

/** All positions share it. V8 keeps an object's own accessors, and all that they refer to, until a full garbage collection. */
const leaseProperty: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { readonly [readLease]: () => Lease }) {
    return this[readLease]();
  },
};

/** Holds a key that is first in its queue. `onEnd` is called at its release or loss. */
export function holdPosition(
  { caller, watches }: PositionDeps,
  queueKey: QueueKey,
  onEnd: () => void,
): HeldPosition {
  const { key, lease, createRevision: fencingToken } = queueKey;
  const held = dependOnLease(
    asGuard(compare.createRevision(key).equals(fencingToken), "lease-lost"),
    lease.id,
  );
  // Creating the signal on first use would save a few percent, but programs replace this property, which fails for a getter.
  const ended = new AbortController();
  const { signal } = ended;
  let exposed: Lease | null = null;
  let isWatching = false;
  let isReleased = false;
  const watchKey = (): void => {
    if (isWatching) return;
    isWatching = true;
    for (const own of queueKey.twin === null ? [key] : [key, queueKey.twin])
      void isDeleted(caller, watches, queueKey, own, signal).then(
        (isGone) => isGone && queueKey.lose(goneError(own)),
      );
  };
  const leave = (options: CallOptions = {}): Promise<void> => {
    isReleased = true;
    onEnd();
    ended.abort(releasedError("lease-lost", decoder.decode(key)));
    return queueKey.remove(options);
  };
  const isHeld = (): boolean => lease.isHeld() && !signal.aborted;

  queueKey.whenLasting(watchKey);
  queueKey.whenOutdated((reason) => ended.abort(reason));
  queueKey.whenLost((reason) => {
    onEnd();
    ended.abort(reason);
    void queueKey.vacate();
  });
  const expose = (): Lease => {
    // Whoever gets the ID can revoke it.
    watchKey();
    exposed ??= queueKey.keyLease.expose();
    return exposed;
  };
  const plain: Omit<QueuePosition, "lease"> = {
    key,
    fencingToken,
    signal,
    held,
    isHeld,
    throwIfLost: () => {
      if (!isHeld()) throw toClientError(signal.reason);
    },
    // The key outlasts a release that has failed, or that has found the lease lost.
    guard: (txn) =>
      txn.if(isReleased ? asGuard(compare.createRevision(key).lessThan(0), "lease-lost") : held),
    [Symbol.asyncDispose]: () => leave().catch(() => {}),
  };
  Object.defineProperty(plain, readLease, { value: expose, configurable: true });
  const position = Object.defineProperty(plain, "lease", leaseProperty) as QueuePosition;
  return { position, queueKey, leave, interrupt: (reason) => ended.abort(reason) };
}

/** Resolves to true when the key is deleted, and to false when the signal is aborted. Never throws. */
async function isDeleted(
  caller: Caller,
  watches: WatchHub,
  queueKey: QueueKey,
  key: Uint8Array,
  signal: AbortSignal,
): Promise<boolean> {
  const { createRevision: fencingToken } = queueKey;
  const from = { startRevision: fencingToken + 1, without: "puts", onCompacted: "restart" } as const;
  while (!signal.aborted) {
    try {
      const watch = new Watch(watches, { key, ...from, signal });
      queueKey.watchSession = () => watch.session;
      for await (const { kind } of watch) {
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
