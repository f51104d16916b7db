/**
 * The queue of keys on which locks and elections are built.
 *
 * Each contender puts a key `<name>/<lease in hex>` under a lease. The key with the lowest create revision is first,
 * and every other contender waits for the deletion of its predecessor. etcd's own packages and services use the same
 * layout, so they can share a queue with this client.
 */

import { joinBytes } from "@quorate/bytes";
import type { Compare } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import { checkBytes, checkInteger, checkOptions, checkSignal } from "../arguments.ts";
import { backOffMs } from "../backoff.ts";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, closedError, toClientError } from "../client-error.ts";
import { get } from "../keys/kv.ts";
import { type Operation, op } from "../keys/operation.ts";
import { type Bytes, toBytes } from "../keys/selection.ts";
import { beginTxn, compare, type Txn } from "../keys/txn.ts";
import type { Lease, LeaseHub } from "../leases/lease.ts";
import { Watch } from "../watches/watch.ts";
import type { WatchHub } from "../watches/watch-hub.ts";
import { removeLateKey } from "./late-key.ts";
import { type Place, takePlace } from "./lease-queue.ts";

/** The parts of a client that a queue uses. */
export type QueueDeps = {
  readonly caller: Caller;
  readonly watches: WatchHub;
  readonly leases: LeaseHub;
  /**
   * Makes the client's `close` call `stop` and wait for it, and returns the function that undoes this. Throws ClientError
   * `closed`, `busy`. Absent for a singleton, which cancels its own wait.
   */
  readonly beforeClose?: (stop: () => Promise<void>) => () => void;
};

/** Options for waiting in the queue of a lock or an election. */
export type QueueOptions = {
  /** How long the queue position outlives this process; default 15. */
  readonly ttlSeconds?: number;
  /**
   * An existing lease to use instead of a new one. It is not revoked afterwards. Tasks that share a lease acquire one
   * after the other, so a task that requests a lock which it already holds deadlocks.
   */
  readonly lease?: Lease;
  /** Maximum time to wait; 0: do not wait. Default: no limit. */
  readonly waitMs?: number;
  /** Cancels the wait with ClientError `canceled`. */
  readonly signal?: AbortSignal;
};

/** The first position in a queue: a held lock or leadership. Disposing of it leaves the queue. */
export type QueuePosition = AsyncDisposable & {
  /** The key that represents the position. */
  readonly key: Uint8Array;
  /**
   * The key's create revision, which is higher than that of every earlier holder. A resource should reject requests
   * with a lower token than the highest that it has seen.
   */
  readonly fencingToken: number;
  /** The lease of the key. Attach other keys to it that should be deleted with it. */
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
export type HeldPosition = { readonly turn: QueuePosition; readonly leave: () => Promise<void> };

const defaultTtlSeconds = 15;
/** Time limit for cleaning up after an unsuccessful wait. */
const tidyMs = 2_000;
/** The pause before a holder watches its key again. */
const rewatchMs = 1000;

/** The key prefix of all contenders for `name`. */
export function queuePrefix(name: Bytes): Uint8Array {
  return joinBytes(toBytes(name, "the name of a lock or an election"), toBytes("/"));
}

/** Joins the queue and resolves when first in it. Throws ClientError after leaving the queue. */
export async function acquireFirstPosition(
  deps: QueueDeps,
  name: Bytes,
  value: Bytes,
  options: QueueOptions,
): Promise<HeldPosition> {
  checkArguments(name, value, options);
  const closing = new AbortController();
  const settled = Promise.withResolvers<void>();
  // The key of a waiter that only disconnects would block everyone behind it until its lease expires.
  const remove = deps.beforeClose?.(() => {
    closing.abort();
    return settled.promise;
  });
  try {
    return await joinAndWait(deps, name, value, options, new Wait(deps.caller, options, closing.signal));
  } finally {
    remove?.();
    settled.resolve();
  }
}

/** Nothing may be rejected later, when a lease has been granted. */
function checkArguments(name: Bytes, value: Bytes, options: QueueOptions): void {
  checkBytes("the name of a lock or an election", name);
  checkBytes("a leader's value", value);
  checkOptions<QueueOptions>("a lock or an election", options, {
    ttlSeconds: true,
    lease: true,
    waitMs: true,
    signal: true,
  });
  checkSignal(options.signal);
  const { waitMs = 0, lease } = options;
  if (typeof waitMs !== "number" || Number.isNaN(waitMs)) checkInteger("waitMs", waitMs, 0);
  if (lease !== undefined && typeof lease?.throwIfLost !== "function")
    throw new ClientError("invalid", "the option lease must be a result of client.lease(), not its ID");
}

async function joinAndWait(
  deps: QueueDeps,
  name: Bytes,
  value: Bytes,
  options: QueueOptions,
  wait: Wait,
): Promise<HeldPosition> {
  const { ttlSeconds = defaultTtlSeconds } = options;
  let lease: Lease;
  try {
    lease = options.lease ?? (await deps.leases.grant({ ttlSeconds, signal: wait.signal }));
  } catch (error) {
    wait.stop();
    wait.check(null);
    throw error;
  }
  const isOwn = options.lease === undefined;
  const key = joinBytes(queuePrefix(name), toBytes(lease.id.toString(16)));
  const place = takePlace(lease, key);
  let isKeyLeft: boolean;
  try {
    isKeyLeft = await reach(place, lease, wait);
  } catch (error) {
    place.leave();
    wait.stop();
    throw error;
  }
  const leavePlace = (isKeyLeft: boolean): void => {
    place.leave(isKeyLeft);
    if (isKeyLeft && !isOwn) void deleteLater(deps.caller, lease, key);
  };
  let fencingToken = 0;
  const giveBack = async (): Promise<void> => {
    if (isOwn) return lease.revoke();
    if (deps.caller.lifetime.aborted) throw closedError();
    await beginTxn(deps.caller)
      .if(compare.createRevision(key).equals(fencingToken))
      .do(op.delete(key))
      .commit({ repeatable: true });
  };
  try {
    if (isKeyLeft)
      await deleteLeftKey(deps.caller, key, { signal: wait.signal }).catch((error: unknown) => {
        wait.check(lease);
        throw error;
      });
    fencingToken = await enqueue(deps.caller, key, value, lease, isOwn, wait);
    await waitUntilFirst(deps, queuePrefix(name), key, fencingToken, lease, wait);
  } catch (error) {
    leavePlace(!(await tidy(isOwn, lease, deps.caller, key)));
    throw error;
  } finally {
    wait.stop();
  }
  return holdPosition(deps, key, fencingToken, lease, leavePlace, giveBack);
}

/** Waits for the other tasks that use the same lease; see `Place.reached`. */
async function reach(place: Place, lease: Lease, wait: Wait): Promise<boolean> {
  if (!place.isBehind) return place.reached;
  if (wait.isImpatient) throw wait.lateError();
  const signal = AbortSignal.any([wait.signal, lease.signal]);
  const aborted = Promise.withResolvers<boolean>();
  const abort = (): void => aborted.resolve(false);
  signal.addEventListener("abort", abort);
  const isKeyLeft = !signal.aborted && (await Promise.race([place.reached, aborted.promise]));
  signal.removeEventListener("abort", abort);
  wait.check(lease);
  return isKeyLeft;
}

/**
 * Deletes a key that a task of this process has left behind. By its create revision: a late copy of the request must not delete
 * the key of the next task.
 */
async function deleteLeftKey(caller: Caller, key: Uint8Array, options: CallOptions): Promise<void> {
  // The deletion never has an effect. It makes this a write, which is ordered behind a canceled put that a read could overtake.
  const found = await beginTxn(caller)
    .if(compare.missing(key))
    .do(op.delete(key))
    .else(op.get(key))
    .commit({ ...options, repeatable: true });
  const left = found.succeeded ? null : found.results[0];
  if (left === null) return;
  await beginTxn(caller)
    .if(compare.createRevision(key).equals(left.createRevision))
    .do(op.delete(key))
    .commit({ ...options, repeatable: true });
}

/**
 * Retries the deletion of a key under the caller's lease, which may be renewed for ever and would block every other
 * contender. Stops when the lease or the client ends, or when another task needs the key and deletes it itself. Never
 * throws.
 */
async function deleteLater(caller: Caller, lease: Lease, key: Uint8Array): Promise<void> {
  const { clock, random } = caller.settings;
  const signal = AbortSignal.any([lease.signal, caller.lifetime]);
  for (let failures = 1; ; failures++) {
    await pause(clock, backOffMs(failures, random), signal);
    if (signal.aborted) return;
    const place = takePlace(lease, key);
    try {
      if (place.isBehind) return place.leave();
      if (await place.reached) await deleteLeftKey(caller, key, { signal });
      return place.leave(false);
    } catch {
      place.leave(true);
    }
  }
}

/** Combines the limits of a wait into one signal, and records which one was reached. */
class Wait {
  readonly signal: AbortSignal;
  private readonly caller: Caller;
  private readonly closing: AbortSignal;
  private readonly options: QueueOptions;
  private readonly late = new AbortController();
  private readonly cancelTimer: () => void;

  constructor(caller: Caller, options: QueueOptions, closing: AbortSignal) {
    this.caller = caller;
    this.closing = closing;
    this.options = options;
    const { waitMs, signal } = options;
    const hasLimit = waitMs !== undefined && waitMs > 0 && Number.isFinite(waitMs);
    this.cancelTimer = hasLimit ? caller.settings.clock.setTimer(() => this.late.abort(), waitMs) : () => {};
    const signals = [this.late.signal, closing, caller.lifetime];
    this.signal = AbortSignal.any(signal === undefined ? signals : [...signals, signal]);
  }

  /** Whether the caller asked not to wait. */
  get isImpatient(): boolean {
    return this.options.waitMs !== undefined && this.options.waitMs <= 0;
  }

  stop(): void {
    this.cancelTimer();
  }

  /** Throws the error that ended the wait, if any. */
  check(lease: Lease | null): void {
    lease?.throwIfLost();
    const { signal } = this.options;
    if (signal?.aborted) throw canceledError(signal, null);
    if (this.late.signal.aborted) throw this.lateError();
    if (this.closing.aborted || this.caller.lifetime.aborted) throw closedError();
  }

  lateError(): ClientError {
    return new ClientError(
      "lock-timeout",
      `not first in the queue after ${this.options.waitMs} ms: another client is ahead, or the cluster is slow to respond`,
    );
  }
}

/** Puts the key, and returns its create revision. */
async function enqueue(
  caller: Caller,
  key: Uint8Array,
  value: Bytes,
  lease: Lease,
  isOwn: boolean,
  wait: Wait,
): Promise<number> {
  const txn = beginTxn(caller)
    .if(compare.missing(key))
    .do(op.put(key, value, { lease }))
    .else(op.get(key));
  const explain = (error: unknown): never => {
    wait.check(lease);
    throw error;
  };
  for (;;) {
    wait.check(lease);
    // A late copy of the request finds our own lease revoked, but under the caller's lease it could recreate the key.
    const result = await txn.commit({ repeatable: isOwn, signal: wait.signal }).catch((error: unknown) => {
      if (!isOwn && toClientError(error).outcome === "unknown") void removeLateKey(caller, lease, key);
      return explain(error);
    });
    if (result.succeeded) return result.revision;
    if (isOwn) return result.results[0]?.createRevision ?? 0;
    // The key is an earlier task's, from a late request or a restored backup. Its token and its value are out of date.
    await deleteLeftKey(caller, key, { signal: wait.signal }).catch(explain);
  }
}

/** Waits until one revision shows both that our key exists and that no key in the queue is older. */
async function waitUntilFirst(
  deps: QueueDeps,
  prefix: Uint8Array,
  key: Uint8Array,
  fencingToken: number,
  lease: Lease,
  wait: Wait,
): Promise<void> {
  const older = {
    maxCreateRevision: fencingToken - 1,
    sortBy: "createRevision",
    order: "descending",
  } as const;
  const look = beginTxn(deps.caller).do(
    op.get(key),
    op.range({ prefix }, { ...older, limit: 1, keysOnly: true }),
  );
  const signal = AbortSignal.any([wait.signal, lease.signal]);
  for (;;) {
    wait.check(lease);
    const seen = await look.commit({ signal }).catch((error: unknown) => {
      wait.check(lease);
      throw error;
    });
    if (!seen.succeeded) throw new ClientError("internal", "an unconditional transaction did not succeed");
    const [own, { keyValues }] = seen.results;
    wait.check(lease);
    if (own?.createRevision !== fencingToken) throw goneError(key);
    const [before] = keyValues;
    if (before === undefined) return;
    if (wait.isImpatient) throw wait.lateError();
    await deletion(deps.watches, before.key, seen.revision + 1, signal);
  }
}

/** Resolves when the key may have been deleted, or the signal is aborted. */
async function deletion(
  watches: WatchHub,
  key: Uint8Array,
  startRevision: number,
  signal: AbortSignal,
): Promise<void> {
  const watch = new Watch(watches, { key, startRevision, without: "puts", onCompacted: "restart", signal });
  for await (const { kind } of watch) if (kind !== "progress") return;
}

function holdPosition(
  { caller, watches }: QueueDeps,
  key: Uint8Array,
  fencingToken: number,
  lease: Lease,
  leavePlace: (isKeyLeft: boolean) => void,
  giveBack: () => Promise<void>,
): HeldPosition {
  const ended = new AbortController();
  const { signal } = ended;
  const end = (): void => {
    if (!signal.aborted) ended.abort(lease.signal.reason);
  };
  lease.signal.addEventListener("abort", end);
  if (lease.signal.aborted) end();
  void watchOwnKey(caller, watches, key, fencingToken, signal).then((isGone) => {
    if (!isGone || signal.aborted) return;
    ended.abort(goneError(key));
    leavePlace(false);
  });
  const isHeld = (): boolean => lease.isHeld() && !signal.aborted;
  const held = compare.createRevision(key).equals(fencingToken);
  const leave = async (): Promise<void> => {
    lease.signal.removeEventListener("abort", end);
    if (!signal.aborted) ended.abort(new ClientError("lease-lost", `${text(key)} was released`));
    try {
      await giveBack();
      leavePlace(false);
    } catch (error) {
      leavePlace(true);
      throw error;
    }
  };
  const turn: QueuePosition = {
    key,
    fencingToken,
    lease,
    signal,
    held,
    isHeld,
    throwIfLost: () => {
      if (!isHeld()) throw toClientError(signal.reason ?? lease.signal.reason);
    },
    guard: (txn) => txn.if(held),
    // On failure, our own lease expires; under the caller's lease the deletion is retried.
    [Symbol.asyncDispose]: () => leave().catch(() => {}),
  };
  return { turn, leave };
}

/**
 * Resolves to true when the key is deleted, and to false when the signal is aborted or the watch fails. Never throws.
 */
async function watchOwnKey(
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

/** Leaves the queue after an unsuccessful wait. Returns false if that failed. */
function tidy(isOwn: boolean, lease: Lease, caller: Caller, key: Uint8Array): Promise<boolean> {
  const options = { timeoutMs: tidyMs };
  return (isOwn ? lease.revoke(options) : deleteLeftKey(caller, key, options)).then(
    () => true,
    () => false,
  );
}

function goneError(key: Uint8Array): ClientError {
  const remedy = "its lease has ended, or another client has deleted it";
  return new ClientError("lease-lost", `the key ${text(key)} is gone`, { remedy });
}

function text(key: Uint8Array): string {
  return new TextDecoder().decode(key);
}
