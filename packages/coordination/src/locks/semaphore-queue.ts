/**
 * The queue of one semaphore, as all of a client's holders and waiters see it.
 *
 * Each request is a key of its own. In the order of create revisions, requests are granted while their
 * weights add up to no more than the lowest limit that any of them names. Older keys only disappear, so a request that
 * fits in an outdated copy of the queue still fits.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { deleteKey } from "@quorate/etcd-client/delete-key";
import { closedError } from "@quorate/etcd-client/error";
import { LocalQueue } from "@quorate/etcd-client/local-queue";
import { op } from "@quorate/etcd-client/operation";
import type { Limits, Recipe } from "@quorate/etcd-client/place";
import { goneError, QueueKey } from "@quorate/etcd-client/queue-key";
import { toBytes } from "@quorate/etcd-client/selection";
import { ShortLivedMap } from "@quorate/etcd-client/short-lived";
import { beginTxn, compare, Txn } from "@quorate/etcd-client/txn";
import type { Coordinator } from "../coordinator.ts";
import { hasRoom, readRequest, readRequests } from "../key-layout.ts";
import { Mirror } from "../mirror.ts";
import { isLockOf } from "./owner-lock-keys.ts";

/** The minimum timeout for the requests that distinguish `busy` from `no-quorum`, however short the wait. */
export const callTimeoutMsMin = 2_000;
/** How long a late request waits for the watch to bring its key, before it asks the store. */
const watchWaitMs = 200;
const probeEveryMs = 5_000;
/** While a client has more keys in the queue, it follows a mirror instead of reading all keys with each put. */
const keysWithoutMirrorMax = 16;

/** What a key asks for. */
type Demand = {
  readonly kind: "semaphore" | "mutex";
  readonly weight: number;
  readonly limit: number;
  readonly ttlSeconds: number;
  /** The key may become this owner's lock; see `owner-lock-keys.ts`. */
  readonly owner: string | undefined;
};

/** Each client's queues, by prefix. */
const queues = new WeakMap<Coordinator, ShortLivedMap<string, SemaphoreQueue>>();
/** An empty queue still knows `roomAt`, so it is kept unless the client has more queues than this. */
const keptQueuesMax = 1_000;

/** One client's state of a semaphore. */
export class SemaphoreQueue {
  /** The queue with this prefix, if the client has one. A queue with a task always exists. */
  static find(coordinator: Coordinator, prefix: string): SemaphoreQueue | undefined {
    return queues.get(coordinator)?.get(prefix);
  }

  /** Finds or creates a queue. Add a task at once, because an empty queue may be replaced. */
  static open(coordinator: Coordinator, prefix: string): SemaphoreQueue {
    let byPrefix = queues.get(coordinator);
    if (byPrefix === undefined) queues.set(coordinator, (byPrefix = new ShortLivedMap()));
    let queue = byPrefix.get(prefix);
    if (queue === undefined) byPrefix.set(prefix, (queue = new SemaphoreQueue(coordinator, prefix)));
    return queue;
  }

  readonly local: LocalQueue;
  private readonly coordinator: Coordinator;
  private readonly prefix: string;
  /** A revision at which a request fitted, or 0. Unless a key was created since, the next one probably fits too. */
  private roomAt = 0;
  private latestRecipe: Recipe | null = null;
  private openMirror: Mirror | null = null;
  /** The create revision of the newest request that is granted, as of the mirror's revision `grantedAt`. */
  private lastGranted = 0;
  private grantedAt = 0;
  /** Whether the queue has had a request for an owner since this client's was last empty. */
  private hasOwners = false;

  private constructor(coordinator: Coordinator, prefix: string) {
    this.coordinator = coordinator;
    this.prefix = prefix;
    this.local = new LocalQueue(coordinator.clock, coordinator.budget, () => {
      this.openMirror?.close();
      this.openMirror = null;
      this.hasOwners = false;
      const byPrefix = queues.get(coordinator);
      if (byPrefix?.get(prefix) === this && byPrefix.size > keptQueuesMax) byPrefix.delete(prefix);
    });
  }

  /** The recipe of a request. Equal requests in a row share one, which keeps a long queue small. */
  recipeFor(demand: Demand): Recipe {
    const { caller } = this.coordinator;
    const id = `${demand.kind} ${demand.weight} ${demand.limit} ${demand.ttlSeconds} ${demand.owner ?? ""}`;
    if (this.latestRecipe?.id === id) return this.latestRecipe;
    this.latestRecipe = {
      caller,
      id,
      characters: this.prefix.length + id.length,
      createKey: (limits) => this.createKey(demand, limits),
      put: (key, isTry, limits) => this.put(key, demand, isTry, limits),
      wait: (key, signal) => this.wait(key, signal),
      isBlocked: (key, signal) => this.isBlocked(key, signal),
      // A place can be lost while it waits, as after a pause of the process.
      alwaysRejoins: true,
    };
    return this.latestRecipe;
  }

  /** Reports the loss of a granted key when it is deleted, from `watchAfterMs` on and until the signal is aborted. */
  watchSoon(key: QueueKey, signal: AbortSignal): void {
    key.whenLasting(() => {
      if (signal.aborted) return;
      // Only an embedded member's watch needs no probes; see `trustsWatch`.
      const isAlone = this.openMirror === null && this.local.places === 1 && !this.local.hasWaiters;
      if (isAlone && this.coordinator.caller.settings.isEmbedded === true) this.watchAlone(key, signal);
      else void this.watch(key, signal);
    });
  }

  /** A lone holder needs no copy of the queue, which would take a third of its memory. If the watch fails, the mirror takes over. */
  private watchAlone(key: QueueKey, signal: AbortSignal): void {
    const { watches, caller } = this.coordinator;
    const subscription = watches.subscribe({
      key: key.key,
      startRevision: key.createRevision + 1,
      without: "puts",
    });
    const close = (): void => watches.unsubscribe(subscription);
    const forget = onAbort(signal, close);
    const onEnd = (isDeleted: boolean): void => {
      forget();
      close();
      if (signal.aborted || caller.lifetime.aborted) return;
      if (isDeleted) key.lose();
      else void this.watch(key, signal);
    };
    key.watchSession = () => watches.sessionOf(subscription);
    subscription.next().then(
      ({ done }) => onEnd(done !== true),
      () => onEnd(false),
    );
  }

  private async watch(key: QueueKey, signal: AbortSignal): Promise<void> {
    const { mirror } = this;
    key.watchSession = () => mirror.session;
    await mirror.until(() => mirror.revision >= key.createRevision, Number.POSITIVE_INFINITY, signal);
    if (signal.aborted) return;
    if (await mirror.until(() => this.isGone(key), Number.POSITIVE_INFINITY, signal)) key.lose();
  }

  /** Resolves to true when the owner has the lock after `revision`, and to false at the signal. Call it only while a request waits. */
  untilOwned(owner: string, revision: number, signal: AbortSignal): Promise<boolean> {
    const { mirror } = this;
    const isOwned = (): boolean =>
      mirror.revision > revision && [...mirror.values()].some((key) => isLockOf(key, owner));
    return mirror.until(isOwned, Number.POSITIVE_INFINITY, signal);
  }

  /** A copy of the store's queue, which is opened on first use and closed when the local queue is empty. */
  private get mirror(): Mirror {
    this.openMirror ??= new Mirror(this.coordinator, this.prefix, {
      probeEveryMs,
      checks: this.coordinator.caller.checks,
      trustsWatch: () => this.coordinator.caller.settings.isEmbedded === true && !this.local.hasWaiters,
    });
    return this.openMirror;
  }

  private async createKey({ ttlSeconds, owner }: Demand, limits: Limits): Promise<QueueKey> {
    const { coordinator, prefix } = this;
    const { caller, leasePool } = coordinator;
    if (owner === undefined)
      return new QueueKey(caller, await leasePool.take(ttlSeconds, prefix, limits), toBytes(prefix));
    // This key can outlast its lease, whose ID may return. So no other key gets its lease or its name.
    const lease = await leasePool.take(ttlSeconds, null, limits);
    const key = new QueueKey(caller, lease, toBytes(`${prefix}${coordinator.nextNumber()}-`));
    key.isTransferable = true;
    return key;
  }

  /** A try that would not fit is refused without a key, which would turn other tries away. */
  private async put(
    queueKey: QueueKey,
    { kind, weight, limit, owner }: Demand,
    isTry: boolean,
    limits: Limits,
  ): ReturnType<Recipe["put"]> {
    const { prefix } = this;
    const { caller, replica, history } = this.coordinator;
    const { key, lease } = queueKey;
    const isLong = this.local.places > keysWithoutMirrorMax;
    // Only a refusal needs a current copy, for which the store scans all keys.
    if (isLong && isTry && (this.mirror.revision === 0 || !hasRoom(this.mirror.values(), weight, limit))) {
      await this.mirror.sync(limits.timeoutMs, limits.signal);
      if (!hasRoom(this.mirror.values(), weight, limit)) return "refused";
    }
    const read = op.range(isLong ? { key } : { prefix });
    // Any other limit shows that this is no mutex.
    const mark = kind === "semaphore" && limit === 1 ? kind : undefined;
    const requestedAt = this.coordinator.wallMs();
    const value = JSON.stringify({ replica, weight, limit, owner, kind: mark, requestedAt });
    const txn = new Txn(
      caller,
      [compare.missing(key)],
      [read, op.put(key, value, { lease })] as const,
      [read] as const,
    );
    const hadRoom = isTry && !isLong ? compare.createRevision({ prefix }).lessThan(this.roomAt + 1) : null;
    for (let next = hadRoom === null ? txn : txn.if(hadRoom); ; next = txn) {
      const result = await queueKey.commit(next, limits);
      const { keyValues } = result.results[0];
      const own = keyValues.find((keyValue) => Buffer.compare(keyValue.key, key) === 0);
      const revision = result.succeeded ? result.revision : own?.createRevision;
      this.roomAt = 0;
      if (revision === undefined) {
        if (!hasRoom(keyValues, weight, limit)) return "refused";
      } else if (own !== undefined && queueKey.keyLease.isReused) {
        // The key may be an earlier request's, from a restored backup, with an old token and another weight.
        await deleteKey(caller, key, revision, limits);
      } else {
        queueKey.setStored(revision);
        queueKey.queueLength = 1 + (isLong ? (this.openMirror?.size ?? 0) : keyValues.length);
        history.noteWrite(revision);
        this.hasOwners ||= keyValues.some((keyValue) => readRequest(keyValue).owner !== null);
        if (isLong) return "waiting";
        const older = keyValues.filter(({ createRevision }) => createRevision < revision);
        if (!hasRoom(older, weight, limit)) return isTry ? "refused" : "waiting";
        this.roomAt = revision;
        return "granted";
      }
    }
  }

  private async wait(key: QueueKey, signal: AbortSignal): Promise<void> {
    const { mirror } = this;
    const isDenied = (): boolean => mirror.error?.code === "permission-denied" || mirror.tooLarge !== null;
    await mirror.until(() => this.isDecided(key) || isDenied(), Number.POSITIVE_INFINITY, signal);
    signal.throwIfAborted();
    if (mirror.signal.aborted) throw closedError();
    // Throws if the permission is still missing.
    if (!this.isDecided(key)) await mirror.sync(callTimeoutMsMin, signal);
    if (!this.isDecided(key) || this.isGone(key)) throw goneError(key.key);
    if (this.hasOwners && !key.isTransferable) await this.confirmFirst(key, signal);
  }

  /**
   * An owner would get its lock back if an automatic recovery lost the release. For a long hold, the server responds to this read only
   * once the release is archived.
   */
  private async confirmFirst({ createRevision }: QueueKey, signal: AbortSignal): Promise<void> {
    const older = { maxCreateRevision: createRevision - 1, sortBy: "createRevision", limit: 1 } as const;
    await beginTxn(this.coordinator.caller)
      .do(op.range({ prefix: this.prefix }, older))
      .commit({ signal });
  }

  private async isBlocked(key: QueueKey, signal: AbortSignal): Promise<boolean> {
    const { mirror } = this;
    // A key that fits is granted as soon as the watch brings it, which saves a scan of all keys.
    if (this.local.places > keysWithoutMirrorMax) {
      await mirror.until(() => mirror.revision >= key.createRevision, watchWaitMs, signal);
      if (this.isDecided(key)) return false;
    }
    await mirror.sync(callTimeoutMsMin, signal);
    return !signal.aborted && !this.isDecided(key);
  }

  private isDecided(key: QueueKey): boolean {
    const { createRevision } = key;
    return (
      (this.openMirror?.revision ?? 0) >= createRevision &&
      (this.isGone(key) || this.isGranted(createRevision))
    );
  }

  private isGone({ key, createRevision }: QueueKey): boolean {
    return this.openMirror?.get(key)?.createRevision !== createRevision;
  }

  /** Whether the request with this create revision, which must be in the mirror, is granted. */
  private isGranted(fencingToken: number): boolean {
    const { mirror } = this;
    if (this.grantedAt !== mirror.revision) {
      this.grantedAt = mirror.revision;
      const requests = readRequests(mirror.values());
      this.hasOwners ||= requests.some(({ owner }) => owner !== undefined);
      this.lastGranted = requests.findLast(({ isHeld }) => isHeld)?.fencingToken ?? 0;
    }
    return fencingToken <= this.lastGranted;
  }
}
