/**
 * This process's tasks that want the same lock or semaphore, and their places in the store's queue.
 */

import { type Clock, type Deadline, setDeadline } from "@quorate/foundation";
import type { Cancellation } from "../abort.ts";
import { type ClientError, isUnreachable, toClientError } from "../client-error.ts";
import { hasFakeTimers, setWaitDeadline, setWaitTimer } from "../fake-timers.ts";
import type { HeapBudget } from "../heap-budget.ts";
import { isLoss, Place, type PlaceListener, type Recipe } from "./place.ts";
import { QueueCharge } from "./queue-charge.ts";
import type { QueueKey } from "./queue-key.ts";

/** A task's request. A lock has a weight and a limit of 1. */
export type LocalRequest = {
  readonly recipe: Recipe;
  readonly weight: number;
  readonly limit: number;
  /** After this time the task gets `refusal()`. 0 is a try, which takes a place only if that is granted at once. */
  readonly waitMs: number;
  readonly refusal: () => ClientError;
  /** How long the task tries to reach the cluster. */
  readonly timeoutMs: number;
  /** Ends the wait with its reason. */
  readonly cancellation: Cancellation;
  /** Whether the program has passed a signal, and so may give up at any time. */
  readonly hasSignal: boolean;
};

/** A queue is crowded if it has this many more waiting tasks than permits, … */
const placesMax = 32;
/** … if its client has this many places that wait behind its own, over all names, … */
const sparePlacesMax = 256;
/** … or if this many more tasks have given up at its front than were served. */
const giveUpsMax = 8;
/** A wait for a free lock is extended so often if its place had to wait for the entry window. */
const delaysMax = 2;
/** An attempt with less time could fail on a cluster that has recovered. */
const attemptMsMin = 2_000;
/** A late task waits no longer for the outcome of another's request, and then makes its own. */
const stallMs = 500;

/** See `sparePlacesMax`. */
const sparePlaces = new WeakMap<Recipe["caller"], number>();

type Waiter = {
  readonly request: LocalRequest;
  readonly number: number;
  readonly sinceMs: number;
  readonly resolve: (key: QueueKey) => void;
  readonly reject: (error: unknown) => void;
  place: Place | null;
  cancelTimer?: () => void;
};

/**
 * Assigns this process's places in one queue of the store to its waiting tasks.
 *
 * The places belong to the queue, and a granted place goes to the oldest task. Normally every task has a place, so all
 * processes are served in the order of their requests. A queue is crowded if it is long, or if more of its tasks give up
 * than are served. It then keeps only a few places, so that processes take turns, and a task that gives up leaves its
 * place to the next one, so that the place reaches the front although no single task waits that long.
 */
export class LocalQueue {
  /** The number of places, granted or not. */
  places = 0;
  private readonly clock: Clock;
  private readonly onEmpty: () => void;
  private readonly hasOneKey: boolean;
  private readonly charge: QueueCharge | null;
  /** By number, from `first` to below `next`. All below `firstPlaceless` have a place. */
  private readonly waiters = new Map<number, Waiter>();
  private first = 0;
  private firstPlaceless = 0;
  private next = 0;
  /** The tasks whose `waitMs` is over. They wait only until others are known to be ahead. */
  private readonly late = new Set<Waiter>();
  /** The places that are not granted yet, and those of them whose keys are being put. */
  private readonly waiterAt = new Map<Place, Waiter>();
  private readonly entering = new Set<Place>();
  /** The weight of all places, and of those whose keys are known to be in the store and are not being deleted. */
  private placedWeight = 0;
  private storedWeight = 0;
  private giveUps = 0;
  private isCrowded = false;
  /** The number of other clients' keys that the latest put has found. */
  private otherKeys = 0;
  /** The number of the latest task that a newer one has passed. That happens to no task twice. */
  private passed = -1;
  private cancelStall: (() => void) | null = null;
  /** Since when all attempts to put a key have found the cluster out of reach. */
  private outageSinceMs: number | null = null;
  private isAdvancing = false;

  /** `budget` is null if the tasks are paid for already. `hasOneKey`: all places would have the same key, so there is only one at a time. */
  constructor(clock: Clock, budget: HeapBudget | null, onEmpty: () => void, hasOneKey = false) {
    this.charge = budget && new QueueCharge(budget);
    this.clock = clock;
    this.onEmpty = onEmpty;
    this.hasOneKey = hasOneKey;
  }

  /** Whether any task waits. */
  get hasWaiters(): boolean {
    return this.waiters.size > 0;
  }

  /** The tasks that wait, and the places that are held or being removed. */
  private get tasks(): number {
    return this.waiters.size + this.places - this.waiterAt.size;
  }

  /** The requests that have no place, oldest first. */
  placeless(): LocalRequest[] {
    return [...this.waiters.values()].flatMap(({ request, place }) => (place === null ? [request] : []));
  }

  /** Resolves to a granted key, which the task must remove. Rejects with ClientError, or the reason of the cancellation. */
  acquire(request: LocalRequest): Promise<QueueKey> {
    return new Promise((resolve, reject) => {
      const { waitMs, cancellation } = request;
      this.advanceSoon();
      if (cancellation.reason !== null) return reject(cancellation.reason);
      this.charge?.admit(this.tasks + 1, request.limit + placesMax, request.recipe.characters);
      const sinceMs = this.clock.now();
      const waiter: Waiter = { request, number: this.next++, sinceMs, resolve, reject, place: null };
      this.waiters.set(waiter.number, waiter);
      const giveUp = (reason: Error): void => this.giveUp(waiter, reason);
      cancellation.listener = giveUp;
      if (waitMs <= 0) this.late.add(waiter);
      else if (Number.isFinite(waitMs)) waiter.cancelTimer = this.setDeadline(waiter);
    });
  }

  /** Advances after the current task, so that a burst of requests or cancellations is judged as a whole. */
  private advanceSoon(): void {
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    void Promise.resolve().then(() => {
      this.isAdvancing = false;
      this.advance();
    });
  }

  private advance(): void {
    const blocked = this.openPlaces()?.request;
    if (blocked !== undefined && this.storedWeight + blocked.weight > blocked.limit) this.refuseLate();
    if (blocked === undefined || this.late.size === 0 || this.hasOneKey) this.endStall();
    else this.cancelStall ??= this.clock.setTimer(() => this.openLate(), stallMs);
    this.charge?.settle(this.tasks);
    if (this.waiters.size > 0) return;
    this.outageSinceMs = null;
    if (this.places === 0) this.onEmpty();
  }

  /** Returns the first task that has to wait for its place. */
  private openPlaces(): Waiter | undefined {
    const isOverloaded = this.giveUps >= giveUpsMax;
    for (let oldest = this.oldestPlaceless(); oldest !== undefined; oldest = this.oldestPlaceless()) {
      const { limit, recipe } = oldest.request;
      const isLong =
        this.waiters.size > limit + placesMax || (sparePlaces.get(recipe.caller) ?? 0) >= sparePlacesMax;
      this.isCrowded ||= this.hasOneKey || isOverloaded || isLong;
      // Under overload the oldest task is about to give up, and may have no heir. The newest has its whole wait left.
      const newest =
        isOverloaded && this.passed !== oldest.number ? this.waiters.get(this.next - 1) : undefined;
      const waiter = newest?.place === null && !this.late.has(newest) ? newest : oldest;
      if (!this.mayOpen(waiter)) return oldest;
      if (waiter !== oldest) this.passed = oldest.number;
      this.open(waiter);
    }
    this.isCrowded = false;
    return undefined;
  }

  private mayOpen(waiter: Waiter): boolean {
    const { weight, limit, recipe } = waiter.request;
    if (this.placedWeight + weight <= limit) return true;
    if (this.late.has(waiter) || (this.isCrowded && this.placedWeight >= this.crowdedWeight(limit)))
      return false;
    // Concurrent puts can arrive in any order, which matters unless their tasks can exchange places.
    for (const place of this.entering) if (!place.suits(recipe)) return false;
    return true;
  }

  /**
   * The weight of a crowded queue's places: what can hold at once, or half of the others' waiting keys, because a process
   * with a place for every task would otherwise get almost all grants.
   */
  private crowdedWeight(limit: number): number {
    if (this.hasOneKey) return limit;
    return Math.max(limit, Math.floor(Math.min(placesMax, this.otherKeys - limit) / 2));
  }

  /** Opens places for the late tasks that wait for a put with a longer timeout than their own. */
  private openLate(): void {
    this.endStall();
    let longestMs = 0;
    for (const place of this.entering)
      longestMs = Math.max(longestMs, this.waiterAt.get(place)?.request.timeoutMs ?? 0);
    for (const waiter of this.late) {
      const { timeoutMs, limit } = waiter.request;
      if (waiter.place === null && timeoutMs < longestMs && this.entering.size < limit + placesMax)
        this.open(waiter);
    }
  }

  private endStall(): void {
    this.cancelStall?.();
    this.cancelStall = null;
  }

  private open(opener: Waiter): void {
    const { recipe, weight, limit, timeoutMs } = opener.request;
    const { next, outageSinceMs } = this;
    const startMs = this.clock.now();
    const isSpare = this.placedWeight >= limit;
    const { onLeaving, onLeft } = this.countPlace(recipe.caller, weight, isSpare);
    const place = new Place(recipe, this.late.has(opener), {
      onStored: (keys) => {
        this.storedWeight += weight;
        this.outageSinceMs = null;
        this.entering.delete(place);
        this.otherKeys = keys - this.places;
        this.endStall();
        this.openPlaces();
        this.refuseLate();
        this.refuseIfBlocked(place);
      },
      onLeaving,
      onLeft,
    });
    place.requestsBefore = next;
    this.entering.add(place);
    this.assign(opener, place);
    const onRefused = (): void => {
      this.outageSinceMs = null;
      this.fail(opener, opener.request.refusal());
      // The store had no room while these tasks were waiting.
      this.refuseLate(
        ({ number, request }) => number < next && request.limit - request.weight <= limit - weight,
      );
    };
    const onError = (error: ClientError): void => {
      const waiter = this.waiterAt.get(place) as Waiter;
      if (this.entering.has(place) && isUnreachable(error)) {
        // One failed request is no outage.
        if (outageSinceMs !== null) this.failOverdue(recipe, error);
        this.outageSinceMs ??= startMs;
      }
      const rejoins = isLoss(error) && (isSpare || recipe.alwaysRejoins === true);
      if (waiter === opener && !rejoins) return this.fail(waiter, error);
      this.rejoin(waiter, place);
    };
    place.enter(Math.min(timeoutMs, Math.max(attemptMsMin, this.patienceMs(opener)))).then(
      (key) => this.waiterAt.has(place) && (key === null ? onRefused() : this.grant(place, key)),
      (cause: unknown) => this.waiterAt.has(place) && onError(toClientError(cause)),
    );
  }

  /** Counts a new place. A held key keeps the returned functions, so they refer to neither the place nor its task. */
  private countPlace(
    caller: Recipe["caller"],
    weight: number,
    isSpare: boolean,
  ): Pick<PlaceListener, "onLeaving" | "onLeft"> {
    const count = (change: 1 | -1): void => {
      this.places += change;
      this.placedWeight += change * weight;
      if (isSpare) sparePlaces.set(caller, (sparePlaces.get(caller) ?? 0) + change);
    };
    count(1);
    return {
      onLeaving: () => (this.storedWeight -= weight),
      onLeft: () => {
        count(-1);
        // The task may use the room as soon as its release resolves.
        this.charge?.settle(this.tasks);
        this.advanceSoon();
      },
    };
  }

  /** Gives up a place, so that its task takes a new one at the back. */
  private rejoin(waiter: Waiter, place: Place): void {
    this.assign(waiter, null);
    void this.withdraw(place, true);
  }

  private grant(place: Place, key: QueueKey): void {
    const assigned = this.waiterAt.get(place) as Waiter;
    if (key.isOutdated) return this.rejoin(assigned, place);
    const oldest = this.oldest() as Waiter;
    const mayExchange = mayTake(oldest, place) && (oldest.place === null || mayTake(assigned, oldest.place));
    const winner = mayExchange ? oldest : assigned;
    if (winner !== assigned) this.assign(assigned, winner.place);
    this.waiterAt.delete(place);
    this.giveUps = Math.max(0, this.giveUps - 1);
    this.remove(winner);
    winner.resolve(key);
  }

  /** Returns the function that cancels the deadline. */
  private setDeadline(waiter: Waiter): () => void {
    const { clock } = this;
    const { waitMs, refusal } = waiter.request;
    if (!hasFakeTimers(clock)) return setDeadline(clock, (deadline) => this.expire(waiter, deadline), waitMs);
    const cancel = setWaitDeadline(clock, () => this.expire(waiter, null), waitMs);
    // After a jump of fake time, only a request that may be about to succeed gets real time for its response.
    const refuseIfWaiting = (): unknown =>
      (waiter.place?.isWaiting ?? this.storedWeight >= waiter.request.limit) &&
      this.giveUp(waiter, refusal());
    const cancelAtOnce = setWaitTimer(clock, refuseIfWaiting, waitMs, 0);
    return () => {
      cancel();
      cancelAtOnce();
    };
  }

  private expire(waiter: Waiter, deadline: Deadline | null, delays = 0): void {
    const { request, place } = waiter;
    if (request.recipe.isBlocked === undefined) {
      // Only some requests need a new lease or a renewal, so these must not use up the time for a free lock.
      const mayBeFree =
        place !== null && (this.entering.has(place) ? this.storedWeight === 0 : !place.isWaiting);
      const progressMs = place?.progressMs ?? Number.NEGATIVE_INFINITY;
      // Nor must this client's requests for other places.
      const isDelayed = place?.wasDelayed === true && delays < delaysMax;
      const usedMs = isDelayed ? 0 : (deadline?.runningMsSince(progressMs) ?? this.clock.now() - progressMs);
      const leftMs = mayBeFree ? Math.min(request.waitMs, attemptMsMin) - usedMs : 0;
      if (leftMs < 1) return this.giveUp(waiter, request.refusal());
      waiter.cancelTimer?.();
      waiter.cancelTimer = setDeadline(
        this.clock,
        (next) => this.expire(waiter, next, delays + Number(isDelayed)),
        leftMs,
      );
    }
    this.late.add(waiter);
    if (place === null) this.advanceSoon();
    else this.refuseIfBlocked(place);
  }

  /** If the task of a place is late, asks the store whether others are ahead. */
  private refuseIfBlocked(place: Place): void {
    const waiter = this.waiterAt.get(place);
    if (waiter === undefined || !this.late.has(waiter) || this.entering.has(place)) return;
    const end = (error: unknown): unknown =>
      this.waiterAt.get(place) === waiter && this.giveUp(waiter, error);
    const { next } = this;
    place.isBlocked().then((isBlocked) => {
      if (isBlocked) place.requestsBefore = Math.max(place.requestsBefore, next);
      return isBlocked && end(waiter.request.refusal());
    }, end);
  }

  private refuseLate(applies: (waiter: Waiter) => boolean = () => true): void {
    for (const waiter of this.late) {
      if (waiter.place !== null || !applies(waiter)) continue;
      this.giveUp(waiter, waiter.request.refusal());
      // A lighter request may fit.
      this.openPlaces();
    }
  }

  /** Fails the tasks without a place that have spent their own timeout in the outage. */
  private failOverdue({ caller }: Recipe, error: ClientError): void {
    for (const waiter of this.waiters.values())
      if (waiter.place === null && waiter.request.recipe.caller === caller && this.patienceMs(waiter) <= 0)
        this.fail(waiter, error);
  }

  /** What the present outage has left of a task's timeout. */
  private patienceMs({ request, sinceMs }: Waiter): number {
    const nowMs = this.clock.now();
    return request.timeoutMs - (nowMs - Math.max(sinceMs, this.outageSinceMs ?? nowMs));
  }

  private giveUp(waiter: Waiter, reason: unknown): void {
    const { place, request, sinceMs } = waiter;
    const wasOldest = this.oldest() === waiter;
    const heir = place === null ? undefined : this.heirOf(place, request);
    if (heir !== undefined) {
      waiter.place = null;
      this.assign(heir, place);
    }
    this.fail(waiter, reason);
    const next = this.oldest();
    if (!wasOldest || request.waitMs <= 0 || next === undefined) return;
    // A task that will wait much longer is served without any help.
    const isAtRisk = next.request.hasSignal || next.request.waitMs <= 2 * (this.clock.now() - sinceMs);
    this.giveUps = isAtRisk ? Math.min(2 * giveUpsMax, this.giveUps + 1) : 0;
  }

  /** The task that takes over a place, if the queue would otherwise open a new one at the back. */
  private heirOf(place: Place, { weight, limit }: LocalRequest): Waiter | undefined {
    if (!this.isCrowded || this.placedWeight - weight >= this.crowdedWeight(limit)) return undefined;
    const from = this.oldestPlaceless()?.number ?? this.next;
    for (let number = from; number < Math.min(this.next, from + placesMax); number++) {
      const waiter = this.waiters.get(number);
      if (waiter?.place === null && !this.late.has(waiter) && mayTake(waiter, place)) return waiter;
    }
    return undefined;
  }

  /** Rejects a task once its place is withdrawn. */
  private fail(waiter: Waiter, error: unknown): void {
    this.remove(waiter);
    if (waiter.place === null) return waiter.reject(error);
    // A close would end the clean-up, so it waits for all of it.
    void this.withdraw(waiter.place, toClientError(error).code !== "closed").then(() => waiter.reject(error));
  }

  private withdraw(place: Place, isHurried: boolean): Promise<void> {
    this.waiterAt.delete(place);
    this.entering.delete(place);
    this.advanceSoon();
    return place.withdraw(isHurried && !this.hasOneKey);
  }

  private assign(waiter: Waiter, place: Place | null): void {
    waiter.place = place;
    if (place === null) this.firstPlaceless = Math.min(this.firstPlaceless, waiter.number);
    else {
      this.waiterAt.set(place, waiter);
      this.refuseIfBlocked(place);
    }
  }

  private remove(waiter: Waiter): void {
    this.waiters.delete(waiter.number);
    this.late.delete(waiter);
    waiter.cancelTimer?.();
    waiter.request.cancellation.listener = null;
    if (this.waiters.size === 0) this.giveUps = 0;
    this.advanceSoon();
  }

  private oldest(): Waiter | undefined {
    while (this.first < this.next && !this.waiters.has(this.first)) this.first++;
    return this.waiters.get(this.first);
  }

  private oldestPlaceless(): Waiter | undefined {
    while (this.firstPlaceless < this.next && this.waiters.get(this.firstPlaceless)?.place !== null)
      this.firstPlaceless++;
    return this.waiters.get(this.firstPlaceless);
  }
}

/**
 * Whether a task can use another's place. Its token must exceed all that were granted before its request, and a place that
 * leaves room for others may be granted, along with later ones, before this process learns of it.
 */
function mayTake({ request, number }: Waiter, place: Place): boolean {
  return place.suits(request.recipe) && (request.weight === request.limit || number < place.requestsBefore);
}
