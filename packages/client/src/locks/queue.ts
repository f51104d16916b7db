/**
 * The queue of keys on which locks and elections are built.
 *
 * Each contender puts a key `<name>/<lease in hex>` under a lease. The key with the lowest create revision is first,
 * and every other contender waits for the deletion of its predecessor. etcd's own packages and services use the same
 * layout, so they can share a queue with this client. The store cannot distinguish tasks with the same lease, so they
 * enter its queue one at a time.
 */

import { joinBytes } from "@quorate/bytes";
import type { Clock } from "@quorate/foundation";
import { Cancellation, onAbort } from "../abort.ts";
import { checkBytes, checkInteger, checkOptions, rule } from "../arguments.ts";
import type { Caller } from "../calls/caller.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, closedError, toClientError } from "../client-error.ts";
import { op } from "../keys/operation.ts";
import { type Bytes, keyId, toBytes } from "../keys/selection.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import { deleteKey } from "../leases/delete-key.ts";
import type { Lease } from "../leases/lease.ts";
import type { LeaseUse, SharedLeases } from "../leases/shared-leases.ts";
import { Watch } from "../watches/watch.ts";
import { useGivenLease } from "./given-lease.ts";
import { LocalQueue, type LocalRequest, type Turn } from "./local-queue.ts";
import { goneError, type HeldPosition, holdPosition, type PositionDeps } from "./position.ts";
import { QueueKey } from "./queue-key.ts";

/** The parts of a client that a queue uses. */
export type QueueDeps = PositionDeps & {
  readonly sharedLeases: SharedLeases;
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
  /** An existing lease to use instead of the client's. It is not revoked afterwards. */
  readonly lease?: Lease;
  /** Maximum time to wait; 0: do not wait. Default: no limit. */
  readonly waitMs?: number;
  /** Cancels the wait with ClientError `canceled`. */
  readonly signal?: AbortSignal;
};

const defaultTtlSeconds = 15;

/** The local queues that have tasks, by name: for each lease, and for each client's tasks that bring none. */
const localQueues = new WeakMap<Lease | SharedLeases, Map<string, LocalQueue>>();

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
  const settled = Promise.withResolvers<void>();
  // The key of a waiter that only disconnects would block everyone behind it until its lease expires.
  const remove = deps.beforeClose?.(() => {
    contender.abort(closedError());
    return settled.promise;
  });
  const contender = new Contender(deps, queuePrefix(name), value, options);
  try {
    return await contender.acquire();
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
    ttlSeconds: rule.integer,
    lease: true,
    waitMs: (_, waitMs: number) =>
      (typeof waitMs === "number" && !Number.isNaN(waitMs)) || checkInteger("waitMs", waitMs, 0),
    signal: rule.signal,
  });
  const { lease } = options;
  if (lease !== undefined && typeof lease?.throwIfLost !== "function")
    throw new ClientError("invalid", "the option lease must be a result of client.lease(), not its ID");
}

/** One task on its way to the first position. */
class Contender {
  private readonly deps: QueueDeps;
  private readonly caller: Caller;
  private readonly prefix: Uint8Array;
  private readonly value: Bytes;
  private readonly options: QueueOptions;
  /** Whether the caller asked not to wait. */
  private readonly isTry: boolean;
  /** Aborted with the error that ends the wait. */
  private readonly ending = new Cancellation();
  private readonly turns: Turn[] = [];

  constructor(deps: QueueDeps, prefix: Uint8Array, value: Bytes, options: QueueOptions) {
    this.deps = deps;
    this.caller = deps.caller;
    this.prefix = prefix;
    this.value = value;
    this.options = options;
    this.isTry = options.waitMs !== undefined && options.waitMs <= 0;
  }

  abort(reason: unknown): void {
    this.ending.abort(toClientError(reason));
  }

  async acquire(): Promise<HeldPosition> {
    const { waitMs = 0, signal, lease } = this.options;
    const { settings, lifetime } = this.caller;
    const stops = [
      onAbort(lease?.signal, () => this.abort(lease?.signal.reason)),
      onAbort(signal, () => signal && this.abort(canceledError(signal, null))),
      onAbort(lifetime, () => this.abort(closedError())),
    ];
    if (waitMs > 0 && Number.isFinite(waitMs))
      stops.push(settings.clock.setTimer(() => this.abort(this.lateError()), waitMs));
    try {
      if (lease === undefined) await this.takeTurn(this.deps.sharedLeases);
      for (;;) {
        const position = await this.attempt();
        if (position !== null) return position;
      }
    } catch (cause) {
      const error = this.explain(cause);
      for (const turn of this.turns.toReversed()) {
        turn.fail(error);
        turn.leave();
      }
      throw error;
    } finally {
      for (const stop of stops) stop();
    }
  }

  /** Resolves to null if the shared lease no longer exists. */
  private async attempt(): Promise<HeldPosition | null> {
    const { caller, deps, options, turns } = this;
    const { ttlSeconds = defaultTtlSeconds } = options;
    const shared =
      options.lease === undefined
        ? await deps.sharedLeases.use(ttlSeconds, { signal: this.ending.signal })
        : null;
    const lease = (shared?.lease ?? options.lease) as Lease;
    const key = joinBytes(this.prefix, toBytes(lease.id.toString(16)));
    const isUsed = (): boolean => localQueues.get(lease)?.has(keyId(this.prefix)) ?? false;
    const use: LeaseUse = shared ?? useGivenLease(caller, lease, key, isUsed);
    const queueKey = new QueueKey(caller, use, key);
    queueKey.onGone = () => this.abort(goneError(key));
    const forget = onAbort(lease.signal, () => this.abort(lease.signal.reason));
    const turn = {
      setSettled: (isSettled: boolean) => turns.forEach((each) => each.setSettled(isSettled)),
      leave: () => turns.toReversed().forEach((each) => each.leave()),
    };
    try {
      await this.takeTurn(lease);
      const isFirst = await this.enqueue(queueKey, shared !== null);
      turn.setSettled(true);
      if (!isFirst) await this.waitUntilFirst(queueKey);
      this.check(lease);
      return holdPosition(deps, queueKey, turn, shared);
    } catch (cause) {
      const error = this.explain(cause);
      const isLeaseGone = shared !== null && error.code === "lease-not-found";
      if (isLeaseGone) shared.retire();
      forget();
      turn.setSettled(false);
      // Under the caller's lease the next task has the same key, and a close would end the clean-up.
      await queueKey.withdraw(shared !== null && error.code !== "closed");
      if (!isLeaseGone) throw error;
      turns.pop()?.leave();
      return null;
    } finally {
      forget();
    }
  }

  private async takeTurn(owner: Lease | SharedLeases): Promise<void> {
    const { clock, requestTimeoutMs } = this.caller.settings;
    const request: LocalRequest = {
      weight: 1,
      limit: 1,
      waitMs: this.isTry ? 0 : Number.POSITIVE_INFINITY,
      refusal: () => this.lateError(),
      timeoutMs: requestTimeoutMs,
      cancellation: this.ending,
    };
    this.turns.push(await localQueue(owner, keyId(this.prefix), clock).enter(request));
  }

  /** Puts the key, which a try does only if the queue is empty. Resolves to whether it is known to be first. */
  private async enqueue(queueKey: QueueKey, isShared: boolean): Promise<boolean> {
    const { caller, prefix } = this;
    const { key, lease } = queueKey;
    const { signal } = this.ending;
    const txn = beginTxn(caller)
      .if(this.isTry ? compare.createRevision({ prefix }).equals(0) : compare.missing(key))
      .do(op.put(key, this.value, { lease }), op.range({ prefix }, { countOnly: true }))
      .else(op.get(key));
    for (;;) {
      this.check(lease);
      const result = await txn.commit(queueKey.putOptions({ signal }));
      if (result.succeeded) {
        queueKey.createRevision = result.revision;
        return result.results[1].count === 1;
      }
      const [found] = result.results;
      if (found === null) {
        for (const turn of this.turns) turn.refuse();
        throw this.lateError();
      }
      // A shared lease is retired after any doubt, so this is the key of our own first attempt.
      if (isShared && queueKey.isInDoubt) {
        queueKey.createRevision = found.createRevision;
        return false;
      }
      // The key may be an earlier task's, from a late request or a restored backup, with an old token and an old value.
      await deleteKey(caller, key, found.createRevision, { signal });
    }
  }

  /** Waits until one revision shows both that our key exists and that no key in the queue is older. */
  private async waitUntilFirst({ key, lease, createRevision }: QueueKey): Promise<void> {
    const { signal } = this.ending;
    const older = {
      maxCreateRevision: createRevision - 1,
      sortBy: "createRevision",
      order: "descending",
    } as const;
    const look = beginTxn(this.caller).do(
      op.get(key),
      op.range({ prefix: this.prefix }, { ...older, limit: 1, keysOnly: true }),
    );
    for (;;) {
      this.check(lease);
      const seen = await look.commit({ signal });
      if (!seen.succeeded) throw new ClientError("internal", "an unconditional transaction did not succeed");
      const [own, { keyValues }] = seen.results;
      this.check(lease);
      if (own?.createRevision !== createRevision) throw goneError(key);
      const [before] = keyValues;
      if (before === undefined) return;
      if (this.isTry) throw this.lateError();
      const from = { startRevision: seen.revision + 1, without: "puts", onCompacted: "restart" } as const;
      for await (const { kind } of new Watch(this.deps.watches, { key: before.key, ...from, signal }))
        if (kind !== "progress") break;
    }
  }

  /** Throws the error that has ended the wait, if any. Reads the clock. */
  private check(lease: Lease): void {
    lease.throwIfLost();
    this.ending.signal.throwIfAborted();
  }

  /** A request that was canceled reports why. */
  private explain(cause: unknown): ClientError {
    const error = toClientError(cause);
    const { reason } = this.ending;
    return reason !== null && (error.code === "canceled" || error.code === "closed")
      ? toClientError(reason)
      : error;
  }

  private lateError(): ClientError {
    return new ClientError(
      "lock-timeout",
      `not first in the queue after ${this.options.waitMs} ms: another client is ahead, or the cluster is slow to respond`,
    );
  }
}

function localQueue(owner: Lease | SharedLeases, id: string, clock: Clock): LocalQueue {
  const byName = localQueues.get(owner) ?? new Map<string, LocalQueue>();
  localQueues.set(owner, byName);
  const queue = byName.get(id) ?? new LocalQueue(clock, () => byName.delete(id));
  byName.set(id, queue);
  return queue;
}
