/**
 * The calls on a lock that an owner holds for a time. `owned-locks.ts` has its stored form.
 */

import { onAbort } from "../abort.ts";
import { canceledError } from "../calls/endpoint.ts";
import type { KeyValue } from "../keys/key-value.ts";
import { compare } from "../keys/txn.ts";
import { watchAfterMs } from "../locks/queue-key.ts";
import { busyError, explain } from "./errors.ts";
import { readRequest } from "./key-layout.ts";
import { type Fence, releaseAll } from "./multi-permit.ts";
import { isAnyLost, isTaken, leftMs, type NameList, refusal, takeName, type Wait } from "./name-list.ts";
import { deleteLock, type FirstKeys, isLockOf, readFirstKeys, writeLocks } from "./owned-locks.ts";
import type { Permit, PermitSource } from "./permit.ts";
import type { Taken } from "./scoped-work.ts";
import { callTimeoutMsMin } from "./semaphore-queue.ts";

/** One owner's lock on the names of a mutex. The methods throw as those of `Mutex` do. */
export class OwnerLock {
  private readonly list: NameList;
  private readonly owner: string;

  constructor(list: NameList, owner: string) {
    this.list = list;
    this.owner = owner;
  }

  /** Resolves to the fence of each name. */
  async acquire(holdMs: number, isReentrant: boolean, wait: Wait): Promise<Fence[]> {
    for (const contend = this.contention(); ; ) {
      const requests: Taken<Permit>[] = [];
      try {
        const keys = await this.reachFront(isReentrant, wait, requests);
        if (keys !== null && (await writing(this.list, () => this.write(keys, holdMs)))) {
          // The keys have moved to other leases, so this only revokes empty ones.
          void releaseAll(requests);
          return keys.map(fenceOf);
        }
      } catch (error) {
        await releaseAll(requests);
        throw error;
      }
      await releaseAll(requests);
      contend(wait.endMs);
    }
  }

  /** Resolves to false, and changes nothing, unless the owner holds every name. */
  extend(holdMs: number): Promise<boolean> {
    return writing(this.list, async () => {
      for (const contend = this.contention(); ; contend()) {
        const { keys } = await readHolders(this.list);
        if (!keys.every((key) => isLockOf(key, this.owner))) return false;
        if (await this.write(keys, holdMs)) return true;
      }
    });
  }

  /** Resolves to whether the owner held every name. */
  async release(): Promise<boolean> {
    return !(await deleteHolders(this.list, (key) => isLockOf(key, this.owner))).includes(false);
  }

  /**
   * Waits until the first key of every name is the owner's, and adds the requests that this takes to `requests`. Another replica's
   * request for the same owner counts too, so that neither waits for the other. Resolves to null if the caller must start again.
   */
  private async reachFront(
    isReentrant: boolean,
    wait: Wait,
    requests: Taken<Permit>[],
  ): Promise<readonly KeyValue[] | null> {
    const { list, owner } = this;
    const tokens = new Map<number, number>();
    let passed = 0;
    let isRefused = false;
    for (;;) {
      const { keys, revision } = await this.readWithin(wait);
      const isOwn = (key: KeyValue | null, at: number): boolean =>
        key !== null &&
        (isReentrant ? readRequest(key).owner === owner : key.createRevision === tokens.get(at));
      const next = keys.findIndex((key, at) => !isOwn(key, at));
      if (next < 0) return keys as KeyValue[];
      if (next < passed || isAnyLost(requests)) return null;
      if (isRefused && next === passed) throw refusal(list, wait);
      if (wait.waitMs === 0 && keys.some((key, at) => key !== null && !isOwn(key, at)))
        throw refusal(list, wait);
      [passed, isRefused] = [next, false];
      const source = list.sources[next] as PermitSource;
      const ended = new AbortController();
      const shared = new AbortController();
      const watchQueue = async (): Promise<void> => {
        if (await source.queue.untilOwned(owner, revision, ended.signal)) shared.abort();
      };
      if (isReentrant)
        onAbort(
          ended.signal,
          list.coordinator.clock.setTimer(() => void watchQueue(), watchAfterMs),
        );
      try {
        const taken = await takeName(list, source, wait, requests, null, { owner, signal: shared.signal });
        if (taken === null) continue;
        requests.push(taken);
        tokens.set(next, taken.permit.fencingToken);
        passed++;
      } catch (error) {
        if (!isReentrant || !isTaken(error)) throw error;
        // The same owner may have come first.
        isRefused = true;
      } finally {
        ended.abort();
      }
    }
  }

  private async readWithin(wait: Wait): Promise<FirstKeys> {
    const { list } = this;
    const { signal } = wait;
    if (signal?.aborted) throw canceledError(signal, null);
    const { requestTimeoutMs } = list.coordinator.caller.settings;
    const timeoutMs = Math.min(requestTimeoutMs, Math.max(callTimeoutMsMin, leftMs(list, wait)));
    try {
      return await readHolders(list, { timeoutMs, ...(signal && { signal }) });
    } catch (error) {
      throw explain(error, list.subject);
    }
  }

  private write(keys: readonly KeyValue[], holdMs: number): Promise<boolean> {
    return writeLocks(this.list.coordinator, keys, this.owner, holdMs);
  }

  /** Returns the function to call before each further attempt. It throws once attempts have failed for a request timeout. */
  private contention(): (waitEndMs?: number) => void {
    const { clock, caller } = this.list.coordinator;
    let endMs: number | null = null;
    return (waitEndMs = 0) => {
      endMs ??= clock.now() + caller.settings.requestTimeoutMs;
      if (clock.now() > Math.max(endMs, waitEndMs))
        throw busyError(`${this.list.subject} is busy: other calls have changed it during every attempt`);
    };
  }
}

/** Reads the holder of each name. Throws ClientError. */
export function readHolders(
  { coordinator, sources }: NameList,
  options?: Parameters<typeof readFirstKeys>[2],
): Promise<FirstKeys> {
  return readFirstKeys(
    coordinator,
    sources.map(({ prefix }) => prefix),
    options,
  );
}

/** Resolves to whether each name's holder was deleted. Throws ClientError `no-quorum`. */
export function deleteHolders(list: NameList, applies: (key: KeyValue) => boolean): Promise<boolean[]> {
  return writing(list, async () => {
    const { keys } = await readHolders(list);
    return Promise.all(
      keys.map(async (key) => key !== null && applies(key) && deleteLock(list.coordinator, key)),
    );
  });
}

function writing<Result>({ subject }: NameList, action: () => Promise<Result>): Promise<Result> {
  return action().catch((error: unknown) => {
    throw explain(error, subject, { isWrite: true });
  });
}

function fenceOf({ key, createRevision }: KeyValue): Fence {
  return { fencingToken: createRevision, held: compare.createRevision(key).equals(createRevision) };
}
