/**
 * Runs a map's updates. Those of one key that wait form a *batch*: their functions run in order, each on the result of the one before,
 * and one transaction stores the last result if the entry is unchanged.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError, isUnreachable, toClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { get } from "@quorate/etcd-client/kv";
import { op } from "@quorate/etcd-client/operation";
import { toBytes } from "@quorate/etcd-client/selection";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { type Deadline, pause, withDeadline } from "@quorate/foundation";
import type { Coordinator } from "../coordinator.ts";
import { busyError } from "../errors.ts";
import { earlierWriteError, type WriteOrder } from "./write-order.ts";

/** An entry's JSON, from the store or from an earlier update of the batch. */
export type StoredJson = Pick<KeyValue, "value" | "text" | "json">;

/** One call of `update`. */
export type Update<Value> = {
  /** Undefined keeps the entry's lifetime. */
  readonly ttlSeconds: number | undefined;
  /** Returns a copy of its own for each call. */
  readonly decode: (stored: StoredJson) => Promise<Value | undefined>;
  /** The program's function. */
  readonly change: (current: Value | undefined) => unknown;
  /** Checks what the function has returned. Returns null for a deletion. */
  readonly encode: (input: unknown) => Promise<Encoded<Value>> | null;
};

/** A value as it is stored, and as readers get it. */
export type Encoded<Value> = { readonly text: string; readonly value: Value };

/** The revision is null if the store has not changed. */
export type Updated<Value> = { readonly revision: number | null; readonly value: Value | undefined };

/** What the updates need from their map. */
export type MapUpdatesDeps = {
  readonly coordinator: Coordinator;
  readonly subject: string;
  readonly prefix: string;
  readonly order: WriteOrder;
  /** Calls `write` with a lease for the TTL, or with null if there is none. */
  readonly withLease: <Result extends { readonly succeeded: boolean; readonly revision: number }>(
    key: string,
    ttlSeconds: number | undefined,
    write: (lease: bigint | null) => Promise<Result>,
  ) => Promise<Result>;
};

/** What one call of an update's function has given. */
type Outcome<Value> = { readonly next: Encoded<Value> | null } | { readonly error: unknown };

/** A call that has outlasted its batch. `modRevision` is that of the value that it saw, once that value is stored. */
type CallAhead<Value> = { readonly outcome: Promise<Outcome<Value>>; modRevision: number | null };

type Waiter<Value> = {
  readonly update: Update<Value>;
  readonly result: PromiseWithResolvers<Updated<Value>>;
  /** Resolves when all earlier updates have ended. */
  readonly turn: PromiseWithResolvers<void>;
  /** Restores the caller's asynchronous context, such as its trace. */
  readonly inContext: <Result>(call: () => Result) => Result;
  ahead: CallAhead<Value> | null;
  /** Its error in an outage. It is held back until the queue is gone, or else the caller's next write would fail with it. */
  failure: Outcome<Value> | null;
  isAlone: boolean;
  hasEnded: boolean;
};

type Batch<Value> = {
  /** One for each of the first waiters. */
  readonly outcomes: Outcome<Value>[];
  /** How many of them come before the first change. The read alone confirms these. */
  unchanged: number;
  /** The last value; null for no entry. */
  text: string | null;
  ttlSeconds: number | undefined;
  keepsLease: boolean;
  ahead: CallAhead<Value> | null;
};

/** These limits end a batch. They bound its memory, and the time for which it blocks the event loop and risks a conflict. */
const batchUpdatesMax = 1_000;
const batchCharactersMax = 1_000_000;
const batchMsMax = 20;

/**
 * Queues a map's updates by key, and stores each batch with one compare-and-swap.
 *
 * - A caller gets its result, or the error of its function, only when the value that the function saw is known to be real.
 * - Only the first update of a batch may take time. A later one that does is left running *ahead*, and begins the next batch.
 * - If the store rejects a batch, its updates are repeated one by one, so that only the one at fault fails.
 */
export class MapUpdates<Value> {
  private readonly deps: MapUpdatesDeps;
  /** The latest queue of each key, with its place in the order of writes. */
  private readonly queues = new Map<string, { readonly waiters: Waiter<Value>[]; readonly place: unknown }>();

  constructor(deps: MapUpdatesDeps) {
    this.deps = deps;
  }

  /** Runs an update after the key's earlier writes. Rejects with the error of one of its functions, or with a ClientError. */
  run(key: string, update: Update<Value>): Promise<Updated<Value>> {
    const { order } = this.deps;
    const waiter: Waiter<Value> = {
      update,
      result: Promise.withResolvers(),
      turn: Promise.withResolvers(),
      inContext: AsyncLocalStorage.snapshot(),
      ahead: null,
      failure: null,
      isAlone: false,
      hasEnded: false,
    };
    const queue = this.queues.get(key);
    if (queue !== undefined && queue.waiters.length > 0 && queue.place === order.lastPlace(key))
      queue.waiters.push(waiter);
    else {
      const waiters = [waiter];
      void order
        .update(key, () => this.drain(key, waiters))
        .catch((error: unknown) => {
          for (const left of waiters.splice(0)) end(left, left.failure ?? { error }, null);
        })
        .finally(() => this.queues.get(key)?.waiters === waiters && this.queues.delete(key));
      this.queues.set(key, { waiters, place: order.lastPlace(key) });
    }
    return waiter.result.promise;
  }

  /** Rejects only without a quorum, which fails the remaining waiters and the writes behind them. */
  private async drain(key: string, waiters: Waiter<Value>[]): Promise<void> {
    const { clock, requestTimeoutMs } = this.deps.coordinator.caller.settings;
    for (let first = waiters[0]; first !== undefined; first = waiters[0]) {
      try {
        await withDeadline(clock, requestTimeoutMs, (deadline) => this.swap(key, waiters, deadline));
      } catch (error) {
        if (isOutage(error)) {
          first.failure ??= { error };
          throw earlierWriteError(error);
        }
        if (!first.hasEnded) endFirst(waiters, [{ error }], null);
      }
    }
  }

  /** Reads the entry, and writes one batch. An error belongs to the first waiter, unless that has ended. */
  private async swap(key: string, waiters: Waiter<Value>[], deadline: Deadline): Promise<void> {
    const { coordinator, prefix, subject } = this.deps;
    const { caller, clock, random } = coordinator;
    const first = waiters[0] as Waiter<Value>;
    first.turn.resolve();
    if (first.ahead !== null) await first.ahead.outcome;
    // A read can be too old for an update that was called after it.
    let count = waiters.length;
    let current = await get(caller, prefix + key, {});
    for (let conflicts = 0; ; conflicts++) {
      const batch = await this.evaluate(key, waiters.slice(0, Math.min(count, batchUpdatesMax)), current);
      endFirst(waiters, batch.outcomes.splice(0, batch.unchanged), null);
      if (batch.outcomes.length === 0) {
        if (batch.ahead !== null) batch.ahead.modRevision = current?.modRevision ?? 0;
        return;
      }
      count = waiters.length;
      const result = await this.write(key, batch, current).catch((error: unknown) =>
        failBatch(waiters, batch.outcomes, error),
      );
      if (result === null) return;
      if (result.succeeded) {
        if (batch.ahead !== null) batch.ahead.modRevision = batch.text === null ? 0 : result.revision;
        return endFirst(
          waiters,
          batch.outcomes,
          batch.text === null && current === null ? null : result.revision,
        );
      }
      // The next waiter has a time limit of its own.
      if (first.hasEnded) return;
      if (deadline.leftMs() <= 0)
        throw busyError(
          `${subject} is busy: other replicas have changed "${key}" ${conflicts + 1} times during one update; to make them take turns, run the updates of this key under a semaphore`,
        );
      current = result.results[0];
      if (conflicts === 0) continue;
      await pause(clock, retryDelayMs(1, random) * random(), caller.lifetime);
      count = waiters.length;
      current = await get(caller, prefix + key, {});
    }
  }

  /** Calls the functions of as many waiters as fit into a batch, and at least one. */
  private async evaluate(
    key: string,
    waiters: readonly Waiter<Value>[],
    current: KeyValue | null,
  ): Promise<Batch<Value>> {
    const { clock } = this.deps.coordinator;
    const batch: Batch<Value> = {
      outcomes: [],
      unchanged: 0,
      text: null,
      ttlSeconds: undefined,
      keepsLease: current !== null && current.lease !== 0n,
      ahead: null,
    };
    const startMs = clock.now();
    let stored: StoredJson | null = current;
    let nextIteration: Promise<null> | undefined;
    let characters = 0;
    for (const waiter of waiters) {
      let outcome: Outcome<Value> | null;
      const { ahead } = waiter;
      if (batch.outcomes.length === 0) {
        waiter.ahead = null;
        const isCalled = ahead !== null && ahead.modRevision === (current?.modRevision ?? 0);
        outcome = await (isCalled ? ahead.outcome : this.call(key, waiter, stored, null));
      } else {
        if (ahead !== null || waiter.isAlone) break;
        const calling: Promise<Outcome<Value>> = this.call(key, waiter, stored, waiter.turn.promise);
        nextIteration ??= new Promise((resolve) => clock.defer(() => resolve(null)));
        outcome = await Promise.race([calling, nextIteration]);
        if (outcome === null) {
          batch.ahead = waiter.ahead = { outcome: calling, modRevision: null };
          break;
        }
        // The room that the batch has reserved may be what this value lacks.
        if ("error" in outcome && outcome.error instanceof ClientError && outcome.error.code === "busy")
          break;
      }
      if ("next" in outcome && (outcome.next !== null || stored !== null)) {
        batch.text = outcome.next?.text ?? null;
        batch.ttlSeconds = batch.text === null ? undefined : (waiter.update.ttlSeconds ?? batch.ttlSeconds);
        batch.keepsLease &&= batch.text !== null;
        stored = batch.text === null ? null : storedJson(batch.text);
        characters += batch.text?.length ?? 0;
      } else if (batch.unchanged === batch.outcomes.length) batch.unchanged++;
      batch.outcomes.push(outcome);
      if (waiter.isAlone || characters > batchCharactersMax || clock.now() - startMs > batchMsMax) break;
    }
    return batch;
  }

  /** Never rejects. `turn` is null for the first waiter. */
  private call(
    key: string,
    waiter: Waiter<Value>,
    stored: StoredJson | null,
    turn: Promise<void> | null,
  ): Promise<Outcome<Value>> {
    const { decode, change, encode } = waiter.update;
    return waiter.inContext(async () => {
      try {
        const value = stored === null ? undefined : await decode(stored);
        const input = await this.deps.order.change(key, () => change(value), turn);
        // The caller of a failed update has given its room back, so nothing may be reserved for it.
        return { next: waiter.hasEnded ? null : await encode(input) };
      } catch (error) {
        return { error };
      }
    });
  }

  private write(key: string, { text, ttlSeconds, keepsLease }: Batch<Value>, current: KeyValue | null) {
    const storeKey = this.deps.prefix + key;
    const modRevision = current?.modRevision ?? 0;
    return this.deps.withLease(key, ttlSeconds, (lease) => {
      const lifetime = lease === null ? { keepLease: keepsLease } : { lease };
      return beginTxn(this.deps.coordinator.caller)
        .if(compare.modRevision(storeKey).equals(modRevision))
        .do(text === null ? op.delete(storeKey) : op.put(storeKey, text, lifetime))
        .else(op.get(storeKey))
        .commit();
    });
  }
}

function storedJson(text: string): StoredJson {
  return { value: toBytes(text), text: () => text, json: () => JSON.parse(text) as never };
}

/** A write that was slower than its own TTL says nothing about the others. */
function isOutage(error: unknown): boolean {
  if (!(error instanceof ClientError) || !isUnreachable(error)) return false;
  return !(error.cause instanceof ClientError && error.cause.code === "lease-not-found");
}

/** Handles the failure of a batch's write. Throws the error if the majority is out of reach. */
function failBatch<Value>(
  waiters: Waiter<Value>[],
  outcomes: readonly Outcome<Value>[],
  error: unknown,
): null {
  const { outcome, code } = toClientError(error);
  // A close can end the wait for a write that is still on its way.
  if (outcomes.length > 1 && outcome === "refused" && code !== "closed" && !isOutage(error)) {
    for (const waiter of waiters.slice(0, outcomes.length)) waiter.isAlone = true;
    return null;
  }
  // A function that has thrown has written nothing, but its error may be about a value that never existed.
  const unwritten = code === "closed" ? error : earlierWriteError(error);
  const failures = outcomes.map((one) => ({ error: "error" in one ? unwritten : error }));
  if (isOutage(error)) {
    for (const [at, failure] of failures.entries()) (waiters[at] as Waiter<Value>).failure = failure;
    throw error;
  }
  endFirst(waiters, failures, null);
  return null;
}

function endFirst<Value>(
  waiters: Waiter<Value>[],
  outcomes: readonly Outcome<Value>[],
  revision: number | null,
): void {
  for (const [at, waiter] of waiters.splice(0, outcomes.length).entries())
    end(waiter, outcomes[at] as Outcome<Value>, revision);
}

function end<Value>(waiter: Waiter<Value>, outcome: Outcome<Value>, revision: number | null): void {
  waiter.hasEnded = true;
  waiter.turn.resolve();
  if ("error" in outcome) waiter.result.reject(outcome.error);
  else waiter.result.resolve({ revision, value: outcome.next?.value });
}
