/**
 * The queue of keys on which locks and elections are built.
 *
 * Each contender puts a key `<name>/<lease in hex>` under a lease. The key with the lowest create revision is first,
 * and every other contender waits for the deletion of its predecessor. etcd's own packages and services use the same
 * layout, so they can share a queue with this client. The store cannot distinguish tasks with the same lease, so they
 * enter its queue one at a time.
 */

import { pause } from "@quorate/foundation";
import { joinBytes } from "@quorate/foundation/bytes";
import { Cancellation, onAbort } from "../abort.ts";
import { checkInteger, checkOptions, rule } from "../arguments.ts";
import type { Caller } from "../calls/caller.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, closedError, toClientError } from "../client-error.ts";
import type { HeapBudget } from "../heap-budget.ts";
import { range } from "../keys/kv.ts";
import { op } from "../keys/operation.ts";
import { type Bytes, keyId, toBytes } from "../keys/selection.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import { deleteKey } from "../leases/delete-key.ts";
import type { Lease } from "../leases/lease.ts";
import { ShortLivedMap } from "../short-lived.ts";
import { Watch } from "../watches/watch.ts";
import type { OpenWaits, WaitQueue } from "../work/open-waits.ts";
import { useGivenLease } from "./given-lease.ts";
import type { LeasePool } from "./lease-pool.ts";
import { LocalQueue } from "./local-queue.ts";
import type { LockMeter } from "./lock-meter.ts";
import type { Limits, Recipe } from "./place.ts";
import { type HeldPosition, holdPosition, type PositionDeps } from "./position.ts";
import { goneError, QueueKey } from "./queue-key.ts";
import { type Twin, twinOf } from "./twin.ts";

/** The parts of a client that a queue uses. */
export type QueueDeps = PositionDeps & {
  readonly leasePool: LeasePool;
  /**
   * Makes the client's `close` call `stop` and wait for it, and returns the function that undoes this. Throws ClientError
   * `closed`, `busy`. Absent for a singleton, which cancels its own wait.
   */
  readonly beforeClose?: (stop: () => Promise<void>) => () => void;
  /** Where requests and holds are registered for the close. Absent for a singleton too. */
  readonly waits?: OpenWaits;
  /** What the tasks count against. Absent for a singleton, which is charged for its whole life. */
  readonly taskBudget?: HeapBudget;
  readonly meterOf: () => LockMeter | undefined;
};

/** Options for waiting in the queue of a lock or an election. */
export type QueueOptions = {
  /** How long the lock or the leadership stays taken after this process has died. Default: 15. */
  readonly ttlSeconds?: number;
  /**
   * A lease of your own to hold the lock or the leadership with. The client does not revoke your lease afterwards. Default: a lease
   * that the client manages.
   */
  readonly lease?: Lease;
  /**
   * How long to wait for other holders. 0 tries once. While no other holder is known, each request to the cluster may take this
   * long, up to 2 s. Default: no limit.
   */
  readonly waitMs?: number;
  /** Cancels the wait with ClientError `canceled`. Default: none. */
  readonly signal?: AbortSignal;
};

const defaultTtlSeconds = 15;

/** The local queues that have tasks, by name: for each lease, and for each client's tasks that bring none. */
const localQueues = new WeakMap<Lease | LeasePool, ShortLivedMap<string, LocalQueue>>();

/** The key prefix of all contenders for `name`. */
export function queuePrefix(name: Bytes): Uint8Array {
  return joinBytes(toBytes(name, "the name of a lock or an election"), toBytes("/"));
}

/**
 * Joins the queue and resolves when first in it. `value` is a leader's, or null for a lock. Throws ClientError after leaving
 * the queue. `onKey` gets each key before it is put.
 */
export async function acquireFirstPosition(
  deps: QueueDeps,
  name: Bytes,
  value: Bytes | null,
  options: QueueOptions,
  onKey?: (key: QueueKey) => void,
): Promise<HeldPosition> {
  checkQueueOptions(options);
  const prefix = queuePrefix(name);
  const recipe = new FirstPosition(deps, prefix, value, options);
  recipe.onKey = onKey;
  const { waitMs = Number.POSITIVE_INFINITY, signal, lease } = options;
  const cancellation = new Cancellation();
  const settled = Promise.withResolvers<void>();
  const stops = [
    // The key of a waiter that only disconnects would block everyone behind it until its lease expires.
    deps.beforeClose?.(() => {
      cancellation.abort(closedError());
      return settled.promise;
    }),
    onAbort(lease?.signal, () => cancellation.abort(toClientError(lease?.signal.reason))),
    onAbort(signal, () => signal && cancellation.abort(canceledError(signal, null))),
    onAbort(deps.caller.lifetime, () => cancellation.abort(closedError())),
  ];
  const { waits } = deps;
  let held: HeldPosition | null = null;
  let granted: QueueKey | null = null;
  const end = (): void => (held === null ? cancellation.abort(closedError()) : void interrupt(deps, held));
  const wait = waits?.add(end, signal, waitQueueOf(deps.caller, prefix));
  const kind = value === null ? "lock" : waits === undefined ? "singleton" : "election";
  const metered = deps.meterOf()?.begin(kind);
  const forget = (): void => {
    if (wait !== undefined) waits?.delete(wait);
    metered?.end(granted?.isLost === true);
  };
  try {
    const key = await recipe.localQueue().acquire({
      recipe,
      weight: 1,
      limit: 1,
      waitMs,
      refusal: () => lateError(waitMs),
      timeoutMs: deps.caller.settings.requestTimeoutMs,
      cancellation,
      hasSignal: Boolean(signal),
    });
    granted = key;
    metered?.grant();
    held = holdPosition(deps, key, forget);
    if (wait !== undefined) waits?.noteGrant(wait, held.position.held);
    return held;
  } catch (error) {
    if (error instanceof ClientError && (error.code === "lock-timeout" || error.code === "busy"))
      deps.meterOf()?.reject(kind);
    throw error;
  } finally {
    if (held === null) forget();
    for (const stop of stops) stop?.();
    settled.resolve();
  }
}

/** Aborts a hold's signal during a close. A job may wait for a lock that nobody releases, so that lock passes on after a TTL. */
async function interrupt({ caller, waits }: QueueDeps, held: HeldPosition): Promise<void> {
  const { queueKey, position } = held;
  held.interrupt(closedError());
  if (queueKey.isScoped || waits?.haveJobsEnded) return;
  await pause(caller.settings.clock, queueKey.lease.ttlSeconds * 1_000, caller.lifetime);
  if (!caller.lifetime.aborted && !waits?.haveJobsEnded) await position[Symbol.asyncDispose]();
}

function waitQueueOf(caller: Caller, prefix: Uint8Array): WaitQueue {
  const hasWaiter = async (signal: AbortSignal): Promise<boolean> =>
    (await range(caller, { prefix }, { countOnly: true, signal })).count > 1;
  return { prefix: keyId(prefix), hasWaiter };
}

function checkQueueOptions(options: QueueOptions): void {
  checkOptions<QueueOptions>("a lock or an election", options, {
    ttlSeconds: options?.lease ? true : rule.integer,
    lease: (_, lease: Lease) => {
      if (typeof lease.throwIfLost !== "function")
        throw new ClientError("invalid", "the option lease must be a result of client.lease(), not its ID");
    },
    waitMs: (_, waitMs: number) =>
      (waitMs as unknown) === false ||
      (typeof waitMs === "number" && !Number.isNaN(waitMs)) ||
      checkInteger("waitMs", waitMs, 0),
    signal: rule.signal,
  });
}

function lateError(waitMs: number): ClientError {
  return new ClientError(
    "lock-timeout",
    `not first in the queue after ${Math.max(0, waitMs)} ms: another client is ahead, or the cluster is slow to respond`,
  );
}

/** The way to the first position. */
class FirstPosition implements Recipe {
  readonly caller: Caller;
  readonly id: string;
  readonly characters: number;
  onKey: ((key: QueueKey) => void) | undefined = undefined;
  private readonly deps: QueueDeps;
  private readonly prefix: Uint8Array;
  private readonly value: Uint8Array | null;
  private readonly ttlSeconds: number;
  private readonly given: Lease | null;
  private readonly twin: Twin | null;

  constructor(deps: QueueDeps, prefix: Uint8Array, value: Bytes | null, options: QueueOptions) {
    this.deps = deps;
    this.caller = deps.caller;
    this.prefix = prefix;
    this.value = value === null ? null : toBytes(value, "a leader's value");
    this.ttlSeconds = options.ttlSeconds ?? defaultTtlSeconds;
    this.given = options.lease ?? null;
    this.twin = twinOf(options);
    this.id = `${this.ttlSeconds}${this.value === null ? "" : ` ${keyId(this.value)}`}`;
    this.characters = prefix.length + this.id.length;
  }

  localQueue(): LocalQueue {
    const { given, caller } = this;
    const { taskBudget = null } = this.deps;
    const [owner, id] = [given ?? this.deps.leasePool, keyId(this.prefix)];
    const byName = localQueues.get(owner) ?? new ShortLivedMap<string, LocalQueue>();
    localQueues.set(owner, byName);
    const onEmpty = (): unknown => byName.get(id) === queue && byName.delete(id);
    const queue: LocalQueue =
      byName.get(id) ?? new LocalQueue(caller.settings.clock, taskBudget, onEmpty, given !== null);
    byName.set(id, queue);
    return queue;
  }

  async createKey(limits: Limits): Promise<QueueKey> {
    const { caller, given, prefix, twin } = this;
    // Observers see a leader's lease, so only a lock's may be reused.
    const isReusable = this.value === null && twin === null;
    const keyLease =
      given === null
        ? await this.deps.leasePool.take(this.ttlSeconds, isReusable ? keyId(prefix) : null, limits)
        : useGivenLease(caller, given, () => localQueues.get(given)?.has(keyId(prefix)) ?? false);
    const key = new QueueKey(caller, keyLease, prefix);
    if (twin !== null) key.twin = toBytes(twin.prefix + keyLease.lease.id.toString(16));
    this.onKey?.(key);
    return key;
  }

  /** A try puts its key only if the queue is empty. */
  async put(queueKey: QueueKey, isTry: boolean, limits: Limits): ReturnType<Recipe["put"]> {
    const { caller, prefix } = this;
    const { key, lease, twin } = queueKey;
    const putTwin = twin === null ? [] : [op.put(twin, this.twin?.value ?? "", { lease })];
    const txn = beginTxn(caller)
      .if(isTry ? compare.createRevision({ prefix }).equals(0) : compare.missing(key))
      .do(op.put(key, this.value ?? "", { lease }), op.range({ prefix }, { countOnly: true }), ...putTwin)
      .else(op.get(key));
    for (;;) {
      const result = await queueKey.commit(txn, limits);
      if (result.succeeded) {
        queueKey.setStored(result.revision);
        queueKey.queueLength = result.results[1].count;
        return queueKey.queueLength === 1 && twin === null ? "granted" : "waiting";
      }
      const [found] = result.results;
      if (found === null) return "refused";
      // No earlier key has had a new lease, so this is the key of our own first attempt.
      if (this.given === null && !queueKey.keyLease.isReused) {
        queueKey.setStored(found.createRevision);
        return "waiting";
      }
      // The key may be an earlier task's, from a late request or a restored backup, with an old token and an old value.
      await deleteKey(caller, key, found.createRevision, limits);
    }
  }

  async wait(queueKey: QueueKey, signal: AbortSignal): Promise<void> {
    const { key, twin } = queueKey;
    await this.waitIn(this.prefix, key, queueKey, signal);
    if (twin === null || this.twin === null) return;
    await this.waitIn(this.twin.prefix, twin, queueKey, signal);
    // Somebody may have deleted the first key meanwhile.
    await this.waitIn(this.prefix, key, queueKey, signal);
  }

  /** Waits until one revision shows both that our key exists and that no key in the queue is older. */
  private async waitIn(
    prefix: Bytes,
    key: Uint8Array,
    { keyLease, createRevision }: QueueKey,
    signal: AbortSignal,
  ): Promise<void> {
    const older = {
      maxCreateRevision: createRevision - 1,
      sortBy: "createRevision",
      order: "descending",
    } as const;
    const look = beginTxn(this.caller).do(
      op.get(key),
      op.range({ prefix }, { ...older, limit: 1, keysOnly: true }),
    );
    for (;;) {
      const seen = await look.commit({ signal });
      if (!seen.succeeded) throw new ClientError("internal", "an unconditional transaction did not succeed");
      const [own, { keyValues }] = seen.results;
      if (own?.createRevision !== createRevision) throw goneError(key);
      const [before] = keyValues;
      if (before === undefined) return;
      const from = { startRevision: seen.revision + 1, without: "puts", onCompacted: "restart" } as const;
      await nextChange(new Watch(this.deps.watches, { key: before.key, ...from, signal }));
      signal.throwIfAborted();
      // The renewal runs beside the read, and is awaited at the grant.
      keyLease.refresh().catch(() => undefined);
    }
  }
}

/** Resolves when a queue must be read again, which includes a restore of the cluster. Throws ClientError. */
export async function nextChange(watch: Watch): Promise<void> {
  try {
    for await (const { kind } of watch) if (kind !== "progress") return;
  } catch (error) {
    if (!(error instanceof ClientError && error.code === "cluster-changed")) throw error;
  }
}
