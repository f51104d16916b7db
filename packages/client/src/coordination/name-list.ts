/**
 * Takes the names of a mutex one after another, in sorted order.
 */

import { onAbort } from "../abort.ts";
import { ClientError, toClientError } from "../client-error.ts";
import type { Coordinator } from "./coordinator.ts";
import { busyError } from "./errors.ts";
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

/** Resolves to a permit for each name. Throws as `Mutex.acquire` does, and then holds none. */
export async function takeAll(list: NameList, wait: Wait, scope: Scope | null): Promise<Taken<Permit>[]> {
  for (;;) {
    const all: Taken<Permit>[] = [];
    try {
      for (const source of list.sources) {
        const taken = await takeName(list, source, wait, all, scope);
        if (taken === null) break;
        all.push(taken);
      }
    } catch (error) {
      await releaseAll(all);
      throw error;
    }
    if (all.length === list.sources.length && !isAnyLost(all)) return all;
    // Taking only the lost name again would break the order.
    await releaseAll(all);
  }
}

/** Waits for one name. Resolves to null if one of the `earlier` permits ends, or at the signal of `forOwner`. */
export async function takeName(
  list: NameList,
  source: PermitSource,
  wait: Wait,
  earlier: readonly Taken<Permit>[],
  scope: Scope | null,
  forOwner?: { readonly owner: string; readonly signal: AbortSignal },
): Promise<Taken<Permit> | null> {
  const interruptions = [
    ...earlier.map(({ permit }) => permit.signal),
    ...(forOwner ? [forOwner.signal] : []),
  ];
  const canceled = interruptions.length === 0 ? null : new AbortController();
  const listeners =
    canceled === null
      ? []
      : [wait.signal, ...interruptions].map((each) => onAbort(each, () => canceled.abort(each?.reason)));
  const signal = canceled?.signal ?? wait.signal;
  const options: AcquireOptions = { waitMs: leftMs(list, wait), ...(signal && { signal }) };
  try {
    return await source.take(options, scope, forOwner?.owner);
  } catch (error) {
    if (isTaken(error)) throw refusal(list, wait);
    if (toClientError(error).code !== "canceled" || wait.signal?.aborted) throw error;
    return null;
  } finally {
    for (const forget of listeners) forget();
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

export function isAnyLost(all: readonly Taken<Permit>[]): boolean {
  return all.some(({ permit }) => lossOf(permit) !== null);
}
