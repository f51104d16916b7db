/**
 * A place in the store's queue of a lock or a semaphore, from the request for its lease until it is granted or withdrawn.
 * It depends on no task, so it can outlast the one for which it was opened.
 */

import type { Caller, CallOptions } from "../calls/caller.ts";
import type { EntryWindow } from "../calls/entry-window.ts";
import { type ClientError, toClientError } from "../client-error.ts";
import type { QueueKey } from "./queue-key.ts";

/** The limits of one request to the store. */
export type Limits = CallOptions & { readonly timeoutMs: number; readonly signal: AbortSignal };

/** How a lock or a semaphore uses the store. The methods throw ClientError. */
export type Recipe = {
  readonly caller: Caller;
  /** Recipes of one caller and one queue with the same ID make equal keys. */
  readonly id: string;
  /** The length of the name and the value, for the memory budget. */
  readonly characters: number;
  /** Gets the lease of a key that is not put yet. */
  createKey(limits: Limits): Promise<QueueKey>;
  /** Puts the key. Only a try is refused. */
  put(key: QueueKey, isTry: boolean, limits: Limits): Promise<"granted" | "waiting" | "refused">;
  /** Resolves when the key is granted. */
  wait(key: QueueKey, signal: AbortSignal): Promise<void>;
  /** Confirms that others are ahead. With this method, a task is refused only after that, and not as soon as its time is over. */
  isBlocked?(key: QueueKey, signal: AbortSignal): Promise<boolean>;
  /** A task whose place is lost takes a new one if it waited behind its own process. With this, every task does. */
  readonly alwaysRejoins?: boolean;
};

/** The stages of a place, which continue after the grant. Each is reported at most once. */
export type PlaceListener = {
  /** The key is in the store, whose queue has about this many keys. */
  onStored(keys: number): void;
  /** The removal of a stored key has begun. */
  readonly onLeaving: () => void;
  /** The key is gone, or its removal continues in the background. */
  readonly onLeft: () => void;
};

/** The TTL of a free lock counts from its request, unless the put has taken longer than this. */
const slowPutMs = 1_000;

/** Whether the error means that a place's key or lease is gone. */
export function isLoss({ code }: ClientError): boolean {
  return code === "lease-not-found" || code === "lease-lost";
}

/** Puts one key into a queue, and waits until it is granted or withdrawn. */
export class Place {
  readonly isTry: boolean;
  /** The number of requests that the local queue had received when the place was last known not to be granted. */
  requestsBefore = 0;
  /** When the place got its lease, and then when it became first. One more request follows each. */
  progressMs = Number.NEGATIVE_INFINITY;
  /** Whether it has had to wait behind this client's requests for other places. */
  wasDelayed = false;
  private readonly recipe: Recipe;
  private readonly listener: PlaceListener;
  /** Ends the present attempt. */
  private attempt = new AbortController();
  private entered: Promise<unknown> = Promise.resolve();
  private key: QueueKey | null = null;
  /** Set while the place has room in it. */
  private window: EntryWindow | null = null;
  private isGranted = false;
  private isWithdrawn = false;

  constructor(recipe: Recipe, isTry: boolean, listener: PlaceListener) {
    this.recipe = recipe;
    this.isTry = isTry;
    this.listener = listener;
  }

  /** Whether the key is stored, and not known to be granted. */
  get isWaiting(): boolean {
    return Boolean(this.key?.createRevision) && !this.isGranted;
  }

  /** Whether a task with this recipe can take the place over. */
  suits({ caller, id }: Recipe): boolean {
    return !this.isTry && caller === this.recipe.caller && id === this.recipe.id;
  }

  /** Resolves to the granted key, or to null for a refused try. Throws ClientError. Without a grant, call `withdraw`. */
  enter(timeoutMs: number): Promise<QueueKey | null> {
    const entered = this.run(timeoutMs);
    this.entered = entered.catch(() => this.leaveWindow(false));
    return entered;
  }

  /** Whether the store confirms that others are ahead of the stored key. Throws ClientError. */
  async isBlocked(): Promise<boolean> {
    const { key, recipe, attempt } = this;
    if (key === null || this.isGranted) return false;
    if (recipe.isBlocked === undefined) return !this.isTry;
    try {
      return (await recipe.isBlocked(key, attempt.signal)) && !this.isGranted;
    } catch (error) {
      // `enter` reports these outcomes.
      if (attempt.signal.aborted || this.isGranted) return false;
      throw error;
    }
  }

  /** Ends the wait, and removes the key; see {@link QueueKey.withdraw}. Never rejects. */
  async withdraw(isHurried: boolean): Promise<void> {
    this.isWithdrawn = true;
    this.attempt.abort();
    // The canceled request records whether it may still put the key.
    await this.entered;
    if (this.key === null) this.listener.onLeft();
    else await this.key.withdraw(isHurried);
  }

  private async run(timeoutMs: number): Promise<QueueKey | null> {
    const { clock } = this.recipe.caller.settings;
    const window = this.recipe.caller.entryWindow;
    this.wasDelayed = !window.tryToEnter();
    const leftMs = this.wasDelayed ? await window.enter(timeoutMs, this.attempt.signal) : timeoutMs;
    this.window = window;
    for (; ; this.attempt = new AbortController()) {
      const { attempt } = this;
      const limits = { timeoutMs: Math.max(1, leftMs), signal: attempt.signal };
      const key = await this.recipe.createKey(limits);
      this.key = key;
      const onLeased = (): void => void (this.progressMs = clock.now());
      if (key.keyLease.isGranted) onLeased();
      else key.onLeased = onLeased;
      key.onLeft = this.listener.onLeft;
      key.whenLost((reason) => attempt.abort(reason));
      try {
        return await this.contend(key, limits);
      } catch (cause) {
        const error = key.lostWith ?? toClientError(cause);
        if (isLoss(error)) key.keyLease.discard();
        // An idle lease may have been revoked, or lost in a restore, and a new one's ID may be taken. That is no concern of the task.
        const isReplaceable = !key.keyLease.isGranted || (key.keyLease.isReused && key.createRevision === 0);
        if (this.isWithdrawn || !isLoss(error) || !isReplaceable) throw error;
        this.key = null;
        key.onLeft = null;
        const withdrawn = key.withdraw(true);
        if (key.createRevision === 0) continue;
        // The next key would wait behind this one.
        await withdrawn;
        if (this.isWithdrawn) throw error;
      }
    }
  }

  private leaveWindow(hasResponse: boolean): void {
    this.window?.leave(hasResponse);
    this.window = null;
  }

  private async contend(key: QueueKey, limits: Limits): Promise<QueueKey | null> {
    const { recipe, listener } = this;
    const check = (): void => {
      key.lease.throwIfLost();
      limits.signal.throwIfAborted();
    };
    check();
    const outcome = await recipe.put(key, this.isTry, limits);
    this.leaveWindow(true);
    check();
    if (outcome === "refused") return null;
    this.isGranted = outcome === "granted";
    if (!this.isGranted) key.setWaiting();
    key.onLeaving = listener.onLeaving;
    listener.onStored(key.queueLength);
    if (!this.isGranted) await recipe.wait(key, limits.signal);
    this.isGranted = true;
    this.progressMs = recipe.caller.settings.clock.now();
    await key.keyLease.refresh(limits.signal, outcome === "granted" ? slowPutMs : undefined);
    if (outcome === "granted") key.setGranted();
    check();
    // The listener would keep this place in memory for as long as the key is held.
    key.onLeased = null;
    return key;
  }
}
