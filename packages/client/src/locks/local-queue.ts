/**
 * Queues this process's tasks that want the same lock or semaphore.
 *
 * Only as many tasks enter the store's queue as could hold at once. The others wait here, in order, at no cost to the
 * cluster. So replicas take turns, however many tasks each has.
 */

import type { Clock } from "@quorate/foundation";
import type { Cancellation } from "../abort.ts";
import type { ClientError } from "../client-error.ts";

/** A task's request. A lock has a weight and a limit of 1. */
export type LocalRequest = {
  readonly weight: number;
  readonly limit: number;
  /** After this time the task waits only for requests in flight, and gets `refusal()` once others are known to be ahead. */
  readonly waitMs: number;
  readonly refusal: () => ClientError;
  /** How long the task would try to reach the cluster. */
  readonly timeoutMs: number;
  /** Ends the wait with its reason. */
  readonly cancellation: Cancellation;
};

/** A task's right to have a key in the store. What the task learns there also decides for those behind it. */
export type Turn = {
  /** Whether the key is known to be in the store, and is not being deleted. */
  setSettled(isSettled: boolean): void;
  /** The store has turned this task away. Refuses the tasks that were here when its turn began, and do not wait either. */
  refuse(): void;
  /** If the cluster was unavailable, fails the tasks that have waited for it long enough. */
  fail(error: ClientError): void;
  /** Lets the next tasks continue. Only the first call counts. */
  leave(): void;
};

type Waiter = {
  readonly request: LocalRequest;
  readonly number: number;
  readonly sinceMs: number;
  readonly resolve: (turn: Turn) => void;
  readonly reject: (error: unknown) => void;
  cancelTimer?: () => void;
};

/** See the top of this file. */
export class LocalQueue {
  private readonly clock: Clock;
  private readonly onEmpty: () => void;
  /** By number, from `first` to below `next`. */
  private readonly waiters = new Map<number, Waiter>();
  private readonly impatient = new Set<Waiter>();
  private first = 0;
  private next = 0;
  /** The weight of all turns, and of the settled ones. */
  private admitted = 0;
  private settled = 0;

  constructor(clock: Clock, onEmpty: () => void = () => undefined) {
    this.clock = clock;
    this.onEmpty = onEmpty;
  }

  /** The requests that wait here, oldest first. */
  waiting(): LocalRequest[] {
    return [...this.waiters.values()].map(({ request }) => request);
  }

  /** Resolves when it is the task's turn. Rejects with ClientError, or the reason of the cancellation. */
  enter(request: LocalRequest): Promise<Turn> {
    return new Promise((resolve, reject) => {
      const { waitMs, cancellation } = request;
      if (cancellation.reason !== null) {
        if (this.admitted === 0) this.onEmpty();
        return reject(cancellation.reason);
      }
      const waiter: Waiter = { request, number: this.next++, sinceMs: this.clock.now(), resolve, reject };
      this.waiters.set(waiter.number, waiter);
      cancellation.listener = (reason) => {
        this.reject(waiter, reason);
        this.advance();
      };
      if (waitMs <= 0) this.impatient.add(waiter);
      this.advance();
      if (waitMs <= 0 || !Number.isFinite(waitMs) || !this.waiters.has(waiter.number)) return;
      waiter.cancelTimer = this.clock.setTimer(() => {
        this.impatient.add(waiter);
        this.advance();
      }, waitMs);
    });
  }

  private advance(): void {
    const head = this.admit();
    if (head !== undefined && this.settled + head.weight > head.limit) this.refuse(() => true);
    if (this.admitted === 0) this.onEmpty();
  }

  /** Returns the first request that does not fit. */
  private admit(): LocalRequest | undefined {
    for (; this.first < this.next; this.first++) {
      const waiter = this.waiters.get(this.first);
      if (waiter === undefined) continue;
      const { request } = waiter;
      if (this.admitted + request.weight > request.limit) return request;
      this.remove(waiter);
      waiter.resolve(this.beginTurn(request));
    }
    return undefined;
  }

  private beginTurn({ weight, limit }: LocalRequest): Turn {
    const startMs = this.clock.now();
    const { next } = this;
    let settled = 0;
    let hasLeft = false;
    const settle = (now: number): void => {
      this.settled += now - settled;
      settled = now;
    };
    this.admitted += weight;
    return {
      setSettled: (isSettled) => {
        if (hasLeft) return;
        settle(isSettled ? weight : 0);
        if (isSettled) this.refuse(() => true);
      },
      refuse: () =>
        this.refuse(
          ({ number, request }) => number < next && request.limit - request.weight <= limit - weight,
        ),
      fail: (error) => {
        if (!error.isTransient) return;
        const nowMs = this.clock.now();
        for (const waiter of this.waiters.values())
          if (nowMs - Math.max(startMs, waiter.sinceMs) >= waiter.request.timeoutMs / 2)
            this.reject(waiter, error);
      },
      leave: () => {
        if (hasLeft) return;
        hasLeft = true;
        settle(0);
        this.admitted -= weight;
        this.advance();
      },
    };
  }

  private refuse(applies: (waiter: Waiter) => boolean): void {
    for (const waiter of this.impatient) {
      if (!applies(waiter)) continue;
      this.reject(waiter, waiter.request.refusal());
      // A lighter request may fit.
      this.admit();
    }
  }

  private reject(waiter: Waiter, error: unknown): void {
    this.remove(waiter);
    waiter.reject(error);
  }

  private remove(waiter: Waiter): void {
    this.waiters.delete(waiter.number);
    this.impatient.delete(waiter);
    waiter.cancelTimer?.();
    waiter.request.cancellation.listener = null;
  }
}
