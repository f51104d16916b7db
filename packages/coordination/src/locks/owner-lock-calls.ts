/**
 * The calls on a lock that an owner holds for a time. `owner-lock-keys.ts` has its stored form.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { canceledError } from "@quorate/etcd-client/endpoint";
import { toClientError } from "@quorate/etcd-client/error";
import { asGuard } from "@quorate/etcd-client/guard";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { taskBytes } from "@quorate/etcd-client/queue-charge";
import { watchAfterMs } from "@quorate/etcd-client/queue-key";
import { compare } from "@quorate/etcd-client/txn";
import { busyError, explain, isBusy } from "../errors.ts";
import { readRequest } from "../key-layout.ts";
import type { Fence } from "./multi-permit.ts";
import { isTaken, leftMs, type NameList, refusal, TakenNames, type Wait } from "./name-list.ts";
import {
  deleteLock,
  type FirstKeys,
  type Fit,
  isLockOf,
  readFirstKeys,
  writeLocks,
} from "./owner-lock-keys.ts";
import { callTimeoutMsMin } from "./semaphore-queue.ts";

/** One owner's lock on the names of a mutex. The methods throw as those of `Mutex` do. */
export class OwnerLock {
  private readonly list: NameList;
  private readonly owner: string;

  constructor(list: NameList, owner: string) {
    this.list = list;
    this.owner = owner;
  }

  /** Resolves to the fence of each name. Only the call counts against the memory budget, because the lock is kept in the store. */
  async acquire(holdMs: number, isReentrant: boolean, wait: Wait): Promise<Fence[]> {
    const { coordinator, sources, subject } = this.list;
    const bytes = taskBytes * sources.length;
    coordinator.budget.take(bytes, subject);
    try {
      return await this.contend(holdMs, isReentrant, wait);
    } catch (error) {
      if (isBusy(error)) coordinator.meterOf()?.reject("mutex");
      throw error;
    } finally {
      coordinator.budget.add(-bytes);
    }
  }

  private async contend(holdMs: number, isReentrant: boolean, wait: Wait): Promise<Fence[]> {
    const requests = new TakenNames(this.list, wait, null);
    for (const contend = this.contention(); ; contend(wait.endMs)) {
      try {
        const keys = await this.reachFront(isReentrant, wait, requests);
        if (keys !== null && (await writing(this.list, () => this.write(keys, holdMs, "at-least")))) {
          // The keys have moved to other leases, so this only revokes empty ones.
          void requests.giveBack();
          return keys.map(fenceOf);
        }
      } catch (error) {
        await requests.giveBack();
        throw error;
      }
      await requests.giveBack();
    }
  }

  /** Resolves to false, and changes nothing, unless the owner holds every name. */
  extend(holdMs: number): Promise<boolean> {
    return writing(this.list, async () => {
      for (const contend = this.contention(); ; contend()) {
        const { keys } = await readHolders(this.list);
        if (!keys.every((key) => isLockOf(key, this.owner))) return false;
        if (await this.write(keys, holdMs, "exactly")) return true;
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
    requests: TakenNames,
  ): Promise<readonly KeyValue[] | null> {
    const { list, owner } = this;
    const isOwn = (key: KeyValue | null, at: number): boolean =>
      key !== null &&
      (isReentrant
        ? readRequest(key).owner === owner
        : key.createRevision === requests.get(at)?.permit.fencingToken);
    let refusedAt = -1;
    for (;;) {
      const { keys, revision } = await this.readWithin(wait);
      const next = keys.findIndex((key, at) => !isOwn(key, at));
      if (next < 0) return keys as KeyValue[];
      if (refusedAt >= 0 && !isOwn(keys[refusedAt] ?? null, refusedAt)) throw refusal(list, wait);
      if (next < refusedAt || requests.get(next) !== undefined || requests.isAnyLost()) return null;
      if (wait.waitMs === 0 && keys.some((key, at) => key !== null && !isOwn(key, at)))
        throw refusal(list, wait);
      refusedAt = -1;
      const ended = new AbortController();
      const { signal } = ended;
      onAbort(
        signal,
        onAbort(wait.signal, () => ended.abort(wait.signal?.reason)),
      );
      const watchQueue = async (): Promise<void> => {
        if (await list.sources[next]?.queue?.untilOwned(owner, revision, signal)) ended.abort();
      };
      if (isReentrant)
        onAbort(
          signal,
          list.coordinator.clock.setTimer(() => void watchQueue(), watchAfterMs),
        );
      try {
        if (!(await requests.take(next, { owner, signal }))) return null;
      } catch (error) {
        const isShared = toClientError(error).code === "canceled" && !wait.signal?.aborted;
        // The same owner may have come first.
        if (isReentrant && isTaken(error)) refusedAt = next;
        else if (!isShared) throw error;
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

  private write(keys: readonly KeyValue[], holdMs: number, fit: Fit): Promise<boolean> {
    return writeLocks(this.list.coordinator, keys, this.owner, holdMs, fit);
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
  return {
    fencingToken: createRevision,
    held: asGuard(compare.createRevision(key).equals(createRevision), "lost"),
  };
}
