/**
 * Takes the names of a mutex without deadlock.
 *
 * Sorted order keeps lists from waiting for each other. It does not bind a nested lock, or an owner that widens its lock: either may
 * hold a later name and wait for an earlier one. So a call waits for a name with others in hand only for a while:
 *
 * 1. When its patience is over, it gives the others back. It stays in the queue, so a long hold causes no further writes.
 * 2. At the front of that queue, it only tries the earlier names, because waiting would break the order. If one is taken, it starts again.
 * 3. Its patience doubles each time that it runs out. So it comes to exceed the wait in queues that are never empty.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { ClientError } from "@quorate/etcd-client/error";
import type { Coordinator } from "../coordinator.ts";
import { busyError } from "../errors.ts";
import { releaseAll } from "./multi-permit.ts";
import type { AcquireOptions, Permit, PermitSource } from "./permit.ts";
import { lossOf, type Scope, type Taken } from "./scoped-work.ts";

/** The sorted names of one mutex. `subject` names the mutex in errors. */
export type NameList = {
  readonly coordinator: Coordinator;
  readonly subject: string;
  readonly sources: readonly PermitSource[];
};

/** The limits of one call, which all its names share. */
export type Wait = {
  readonly waitMs: number;
  readonly endMs: number;
  readonly signal: AbortSignal | undefined;
};

/** The first patience is between half of this and all of it: longer than a free name takes, and short for a nested lock. */
const firstPatienceMs = 1_000;

/** Resolves to the permit of a list's only name. Throws as `Mutex.acquire` does. */
export async function takeOne(list: NameList, wait: Wait, scope: Scope | null): Promise<Taken<Permit>> {
  try {
    for (;;) {
      const taken = await (list.sources[0] as PermitSource).take(
        optionsOf(leftMs(list, wait), wait.signal),
        scope,
      );
      if (lossOf(taken.permit) === null) return taken;
      await taken.permit.release();
    }
  } catch (error) {
    throw isTaken(error) ? refusal(list, wait) : error;
  }
}

function optionsOf(waitMs: number, signal: AbortSignal | undefined): AcquireOptions {
  return signal ? { waitMs, signal } : { waitMs };
}

/** Resolves to a permit for each name. Throws as `Mutex.acquire` does, and then holds none. */
export async function takeAll(list: NameList, wait: Wait, scope: Scope | null): Promise<Taken<Permit>[]> {
  const names = new TakenNames(list, wait, scope);
  try {
    for (;;) {
      if (names.isAnyLost()) await names.giveBack();
      const all = list.sources.map((_, at) => names.get(at));
      if (all.every((taken) => taken !== undefined)) return all;
      await names.take(all.indexOf(undefined));
    }
  } catch (error) {
    await names.giveBack();
    throw error;
  }
}

/** The permits that one call has taken so far, by their position in the list. */
export class TakenNames {
  private readonly list: NameList;
  private readonly wait: Wait;
  private readonly scope: Scope | null;
  private readonly taken = new Map<number, Taken<Permit>>();
  private patienceMs = firstPatienceMs;
  private givenBack: Promise<unknown> | null = null;

  constructor(list: NameList, wait: Wait, scope: Scope | null) {
    this.list = list;
    this.wait = wait;
    this.scope = scope;
  }

  get(at: number): Taken<Permit> | undefined {
    return this.taken.get(at);
  }

  isAnyLost(): boolean {
    return [...this.taken.values()].some(({ permit }) => lossOf(permit) !== null);
  }

  /**
   * Waits for one name, and may give the others back meanwhile. Resolves to false if the call must start again, and then holds none.
   * `forOwner.signal` replaces the call's signal. Throws as `Mutex.acquire` does.
   */
  async take(
    at: number,
    forOwner?: { readonly owner: string; readonly signal: AbortSignal },
  ): Promise<boolean> {
    const { list, wait } = this;
    const isInOrder = [...this.taken.keys()].every((other) => other < at);
    const waitMs = isInOrder ? leftMs(list, wait) : 0;
    const options = optionsOf(waitMs, forOwner?.signal ?? wait.signal);
    const endPatience = waitMs > 0 && this.taken.size > 0 ? this.beginPatience() : null;
    try {
      this.taken.set(at, await (list.sources[at] as PermitSource).take(options, this.scope, forOwner?.owner));
    } catch (error) {
      if (!isTaken(error)) throw error;
      if (isInOrder) throw refusal(list, wait);
      await this.giveBack();
      return false;
    } finally {
      endPatience?.();
    }
    // A try would fail at this call's own former key.
    if (this.givenBack !== null) await this.givenBack;
    return true;
  }

  /** Releases what this call has taken. A key that has become an owner's lock stays. Never rejects. */
  async giveBack(): Promise<void> {
    const all = [...this.taken.values()];
    this.taken.clear();
    this.givenBack = Promise.all([this.givenBack, releaseAll(all)]);
    await this.givenBack;
  }

  /** Gives the names back when the patience is over, or one of them is lost. Returns the function that cancels this. */
  private beginPatience(): () => void {
    const { clock, random } = this.list.coordinator;
    const giveUp = (): void => {
      this.patienceMs *= 2;
      void this.giveBack();
    };
    const cancelTimer = clock.setTimer(giveUp, (this.patienceMs * (1 + random())) / 2);
    const onEnded = (): void => {
      cancelTimer();
      void this.giveBack();
    };
    const listeners = [...this.taken.values()].map(({ permit }) => onAbort(permit.signal, onEnded));
    return () => {
      cancelTimer();
      for (const forget of listeners) forget();
    };
  }
}

/** What is left of a call's `waitMs`. */
export function leftMs({ coordinator }: NameList, { waitMs, endMs }: Wait): number {
  return Math.min(waitMs, Math.max(0, Math.ceil(endMs - coordinator.clock.now())));
}

/** The error of a call whose `waitMs` is over. */
export function refusal({ subject }: NameList, { waitMs }: Wait): ClientError {
  return busyError(`${subject} is busy: it did not become free within ${waitMs} ms`);
}

/** A client with too many permits reports `busy` too, but not as transient. */
export function isTaken(error: unknown): boolean {
  return error instanceof ClientError && error.code === "busy" && error.isTransient;
}
