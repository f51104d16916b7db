/**
 * A lock of one name or several, which a process or an owner holds. Each name is a semaphore with a limit of 1.
 */

import { onAbort } from "../abort.ts";
import {
  checkFunction,
  checkInteger,
  checkOptions,
  checkSignal,
  checkText,
  type Rules,
  rule,
} from "../arguments.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, toClientError } from "../client-error.ts";
import type { KeyValue } from "../keys/key-value.ts";
import { compare } from "../keys/txn.ts";
import { watchAfterMs } from "../locks/queue-key.ts";
import { type Coordinator, nameLengthMax } from "./coordinator.ts";
import { busyError, explain } from "./errors.ts";
import { readRequest } from "./key-layout.ts";
import { combinePermits, type MultiPermit, releaseAll, withFences } from "./multi-permit.ts";
import { deleteLock, isLockOf, readFirstKeys, writeLocks } from "./owned-locks.ts";
import { type AcquireOptions, type Permit, PermitSource } from "./permit.ts";
import { lossOf, runScoped, type Scope, type Taken } from "./scoped-work.ts";
import { callTimeoutMsMin } from "./semaphore-queue.ts";

/** Options of `mutex`. */
export type MutexOptions = {
  /**
   * How long the lock stays taken after its replica has died. A running replica renews it for as long as it needs it. An owner's lock
   * lasts for `holdMs` instead. Default: `coordination.ttlSeconds`, which is 10.
   */
  readonly ttlSeconds?: number;
};

/** Options of a mutex's `acquire` and `run`. */
export type MutexAcquireOptions = {
  /** How long to wait, for all names together, before the call fails with `busy`. 0 tries once. Default: no limit. */
  readonly waitMs?: number;
  /** Cancels the wait with ClientError `canceled`. Default: none. */
  readonly signal?: AbortSignal;
};

/** The options that take a mutex for an owner, so that it outlives the process. */
export type OwnerOptions = {
  /** Who holds the lock, such as a workflow's ID, in up to 200 characters. Any replica can extend or release it with this text. */
  readonly owner: string;
  /**
   * How long the lock lasts, up to a year, or `Infinity`. Nothing renews it. The time starts during the call, when the wait is over.
   * A lock of up to 10 s ends on time if its replica still runs. Others can last 6 % and 3 s longer, and a new leader restarts the time.
   */
  readonly holdMs: number;
  /** Whether an owner that holds the lock gets it again, which restarts the time. Otherwise it waits like others. Default: `true`. */
  readonly reentrant?: boolean;
};

/**
 * The proof of an owner's lock: `fencingToken` and `held`, or `fencingTokens` and `held` for a list of names. They stay the same until
 * the lock ends. There is no signal, because no process watches the lock.
 */
export type OwnedLock<Held = Permit> = Pick<Held, keyof Held & ("fencingToken" | "fencingTokens" | "held")>;

/** The limits of one call, which all its names share. */
type Wait = { readonly waitMs: number; readonly endMs: number; readonly signal: AbortSignal | undefined };

/** A transaction has at most 128 operations, and `held` should leave room for the caller's conditions. */
const namesMax = 64;
const holdMsMax = 365 * 86_400_000;

const optionNames: Rules<MutexOptions> = { ttlSeconds: true };
const waitNames: Rules<MutexAcquireOptions> = { waitMs: true, signal: true };
const ownerNames: Rules<OwnerOptions> = { owner: true, holdMs: true, reentrant: rule.flag };
const tryNames = { ...ownerNames, signal: true } as const;
const acquireNames = { ...ownerNames, ...waitNames };

/** A lock that all replicas share, and that callers get in the order of their requests. */
export class Mutex<Held extends Permit | MultiPermit = Permit> {
  /** The lock's names, sorted and without duplicates. */
  readonly names: readonly string[];
  private readonly coordinator: Coordinator;
  private readonly isList: boolean;
  private readonly subject: string;
  private readonly parts: readonly PermitSource[];
  private readonly prefixes: readonly string[];

  /** Use `client.mutex`. */
  constructor(coordinator: Coordinator, names: string | readonly string[], options: MutexOptions) {
    this.isList = Array.isArray(names);
    this.names = Object.freeze(checkNames(this.isList ? (names as string[]) : [names as string]));
    checkOptions("mutex", options, optionNames);
    const ttlSeconds = coordinator.ttlSeconds(options.ttlSeconds);
    this.coordinator = coordinator;
    this.subject = `mutex ${this.names.map((name) => `"${name}"`).join(", ")}`;
    this.parts = this.names.map(
      (name) => new PermitSource(coordinator, name, { kind: "mutex", limit: 1, ttlSeconds }),
    );
    this.prefixes = this.parts.map(({ prefix }) => prefix);
  }

  /**
   * Waits for the lock, runs `work` with its permit, and releases it. Rejects with the error of `work`, or as `acquire` does. Rejects
   * with `lost` if the lock was lost before `work` ended. If `work` has thrown too, its error is the `cause`.
   */
  async run<Result>(
    work: (permit: Held) => Result | Promise<Result>,
    options: MutexAcquireOptions = {},
  ): Promise<Result> {
    checkFunction("the work of a mutex", work);
    if (hasOwner(options)) throw invalid("run cannot take a lock for an owner", "use acquire and release");
    checkOptions("run", options, waitNames);
    const wait = this.beginWait(options);
    return runScoped(this.coordinator.shutdown, this.subject, (scope) => this.take(wait, scope), work);
  }

  /**
   * Waits for the lock, and takes it for an owner, so that it outlives this process. Resolves to its `fencingToken` and `held`. A
   * failed call takes no name, unless the error's `outcome` is `unknown`: then repeat the call, or release the lock.
   * @throws {ClientError} `busy` after `waitMs`, or `no-quorum`, `canceled`, `closed` or `invalid`.
   */
  acquire(options: OwnerOptions & MutexAcquireOptions): Promise<OwnedLock<Held>>;
  /**
   * Waits for the lock, and resolves to a permit, which you must release. Closing the client releases it too. It is not reentrant.
   * @throws {ClientError} `busy` after `waitMs`, or `no-quorum`, `canceled`, `closed` or `invalid`.
   */
  acquire(options?: MutexAcquireOptions): Promise<Held>;
  async acquire(options: Partial<OwnerOptions> & MutexAcquireOptions = {}): Promise<Held | OwnedLock<Held>> {
    checkOptions("acquire", options, acquireNames);
    const wait = this.beginWait(options);
    return hasOwner(options) ? this.takeForOwner(options, wait) : (await this.take(wait, null)).permit;
  }

  /** Like `acquire` for an owner, but does not wait, and resolves to null if somebody else has the lock. */
  tryAcquire(options: OwnerOptions & Pick<MutexAcquireOptions, "signal">): Promise<OwnedLock<Held> | null>;
  /** Like `acquire`, but does not wait, and resolves to null if the lock is taken. */
  tryAcquire(options?: Pick<MutexAcquireOptions, "signal">): Promise<Held | null>;
  async tryAcquire(
    options: Partial<OwnerOptions> & MutexAcquireOptions = {},
  ): Promise<Held | OwnedLock<Held> | null> {
    if (options?.waitMs !== undefined) throw invalid("tryAcquire does not wait", "pass waitMs to acquire");
    checkOptions<OwnerOptions>("tryAcquire", options, tryNames);
    const wait = this.beginWait({ ...options, waitMs: 0 });
    try {
      return hasOwner(options)
        ? await this.takeForOwner(options, wait)
        : (await this.take(wait, null)).permit;
    } catch (error) {
      if (isTaken(error)) return null;
      throw error;
    }
  }

  /**
   * Makes an owner's lock last for `holdMs` from now, on any replica. Resolves to false, and changes nothing, unless the owner holds
   * every name. Throws ClientError `no-quorum`.
   */
  async extend(options: Pick<OwnerOptions, "owner" | "holdMs">): Promise<boolean> {
    checkOptions("extend", options, { owner: true, holdMs: true });
    const [owner, holdMs] = [checkOwner("extend", options.owner), checkHoldMs(options.holdMs)];
    return this.write(async () => {
      for (const contend = this.contention(); ; contend()) {
        const { keys } = await readFirstKeys(this.coordinator, this.prefixes);
        if (!keys.every((key) => isLockOf(key, owner))) return false;
        if (await writeLocks(this.coordinator, keys, owner, holdMs)) return true;
      }
    });
  }

  /**
   * Releases the names that an owner holds, on any replica, however often it has taken them. Resolves to whether it held all of them.
   * Throws ClientError `no-quorum`.
   */
  async release(options: Pick<OwnerOptions, "owner">): Promise<boolean> {
    const owner = checkOwner("release", options?.owner);
    checkOptions("release", options, { owner: true });
    return !(await this.deleteHolders((key) => isLockOf(key, owner))).includes(false);
  }

  /**
   * Releases the lock, whoever holds it, and resolves to whether anybody did. The next holder can start before the former one notices,
   * so only the fencing token protects its work. Throws ClientError `no-quorum`.
   */
  async forceRelease(): Promise<boolean> {
    return (await this.deleteHolders(() => true)).includes(true);
  }

  /** Whether anybody holds any of the names. Throws ClientError `no-quorum`. */
  async isLocked(): Promise<boolean> {
    try {
      return (await readFirstKeys(this.coordinator, this.prefixes)).keys.some((key) => key !== null);
    } catch (error) {
      throw explain(error, this.subject);
    }
  }

  private async take(wait: Wait, scope: Scope | null): Promise<Taken<Held>> {
    for (;;) {
      const all: Taken<Permit>[] = [];
      try {
        for (const part of this.parts) {
          const taken = await this.takePart(part, wait, all, scope);
          if (taken === null) break;
          all.push(taken);
        }
      } catch (error) {
        await releaseAll(all);
        throw error;
      }
      if (!this.isList) return all[0] as Taken<Held>;
      if (all.length === this.parts.length && !isAnyLost(all))
        return combinePermits(this.names, all) as Taken<Held>;
      // Taking only the lost name again would break the order.
      await releaseAll(all);
    }
  }

  private async takeForOwner(options: Partial<OwnerOptions>, wait: Wait): Promise<OwnedLock<Held>> {
    const [owner, holdMs] = [checkOwner("a lock with holdMs", options.owner), checkHoldMs(options.holdMs)];
    const isReentrant = options.reentrant ?? true;
    for (const contend = this.contention(); ; ) {
      const requests: Taken<Permit>[] = [];
      try {
        const keys = await this.reachFront(owner, isReentrant, wait, requests);
        if (keys !== null && (await this.write(() => writeLocks(this.coordinator, keys, owner, holdMs)))) {
          // The keys have moved to other leases, so this only revokes empty ones.
          void releaseAll(requests);
          return this.ownedLock(keys);
        }
      } catch (error) {
        await releaseAll(requests);
        throw error;
      }
      await releaseAll(requests);
      contend(wait.endMs);
    }
  }

  /**
   * Waits until the first key of every name is the owner's, and adds the requests that this takes to `requests`. Another replica's
   * request for the same owner counts too, so that neither waits for the other. Resolves to null if the caller must start again.
   */
  private async reachFront(
    owner: string,
    isReentrant: boolean,
    wait: Wait,
    requests: Taken<Permit>[],
  ): Promise<readonly KeyValue[] | null> {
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
      if (isRefused && next === passed) throw this.busy(wait);
      if (wait.waitMs === 0 && keys.some((key, at) => key !== null && !isOwn(key, at))) throw this.busy(wait);
      [passed, isRefused] = [next, false];
      const part = this.parts[next] as PermitSource;
      const ended = new AbortController();
      const shared = new AbortController();
      const watchQueue = async (): Promise<void> => {
        if (await part.queue.untilOwned(owner, revision, ended.signal)) shared.abort();
      };
      if (isReentrant)
        onAbort(
          ended.signal,
          this.coordinator.clock.setTimer(() => void watchQueue(), watchAfterMs),
        );
      try {
        const taken = await this.takePart(part, wait, requests, null, { owner, signal: shared.signal });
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

  /** Waits for one name. Resolves to null if one of the `earlier` permits ends, or at the signal of `forOwner`. */
  private async takePart(
    part: PermitSource,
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
    const options: AcquireOptions = { waitMs: this.leftMs(wait), ...(signal && { signal }) };
    try {
      return await part.take(options, scope, forOwner?.owner);
    } catch (error) {
      if (isTaken(error)) throw this.busy(wait);
      if (toClientError(error).code !== "canceled" || wait.signal?.aborted) throw error;
      return null;
    } finally {
      for (const forget of listeners) forget();
    }
  }

  private async readWithin(wait: Wait): ReturnType<typeof readFirstKeys> {
    const { coordinator, prefixes } = this;
    const { signal } = wait;
    if (signal?.aborted) throw canceledError(signal, null);
    const { requestTimeoutMs } = coordinator.caller.settings;
    const timeoutMs = Math.min(requestTimeoutMs, Math.max(callTimeoutMsMin, this.leftMs(wait)));
    try {
      return await readFirstKeys(coordinator, prefixes, { timeoutMs, ...(signal && { signal }) });
    } catch (error) {
      throw explain(error, this.subject);
    }
  }

  /** Resolves to whether each name's holder was deleted. */
  private deleteHolders(applies: (key: KeyValue) => boolean): Promise<boolean[]> {
    return this.write(async () => {
      const { keys } = await readFirstKeys(this.coordinator, this.prefixes);
      return Promise.all(
        keys.map(async (key) => key !== null && applies(key) && deleteLock(this.coordinator, key)),
      );
    });
  }

  private write<Result>(action: () => Promise<Result>): Promise<Result> {
    return action().catch((error: unknown) => {
      throw explain(error, this.subject, { isWrite: true });
    });
  }

  /** Returns the function to call before each further attempt. It throws once attempts have failed for a request timeout. */
  private contention(): (waitEndMs?: number) => void {
    const { clock, caller } = this.coordinator;
    let endMs: number | null = null;
    return (waitEndMs = 0) => {
      endMs ??= clock.now() + caller.settings.requestTimeoutMs;
      if (clock.now() > Math.max(endMs, waitEndMs))
        throw busyError(`${this.subject} is busy: other calls have changed it during every attempt`);
    };
  }

  private ownedLock(keys: readonly KeyValue[]): OwnedLock<Held> {
    const fences = keys.map(({ key, createRevision }) => ({
      fencingToken: createRevision,
      held: compare.createRevision(key).equals(createRevision),
    }));
    return (this.isList ? withFences({}, this.names, fences) : fences[0]) as unknown as OwnedLock<Held>;
  }

  private beginWait({ waitMs = Number.POSITIVE_INFINITY, signal }: MutexAcquireOptions): Wait {
    checkSignal(signal);
    if (waitMs !== Number.POSITIVE_INFINITY) checkInteger("waitMs", waitMs, 0);
    return { waitMs, endMs: this.coordinator.clock.now() + waitMs, signal };
  }

  private leftMs({ waitMs, endMs }: Wait): number {
    return Math.min(waitMs, Math.max(0, Math.ceil(endMs - this.coordinator.clock.now())));
  }

  private busy({ waitMs }: Wait): ClientError {
    return busyError(`${this.subject} is busy: it did not become free within ${waitMs} ms`);
  }
}

function checkNames(names: readonly string[]): string[] {
  const unique = [...new Set(names)];
  if (unique.length === 0 || unique.length > namesMax) {
    const remedy =
      unique.length === 0 ? "pass at least one" : "lock one name that stands for the whole group";
    throw invalid(`a mutex takes 1 to ${namesMax} names, not ${unique.length}`, remedy);
  }
  return unique.map((name) => checkText("the name of a mutex", name, nameLengthMax)).sort();
}

function hasOwner(options: MutexAcquireOptions & Partial<OwnerOptions>): boolean {
  return options?.owner !== undefined || options?.holdMs !== undefined;
}

function checkOwner(subject: string, owner: string | undefined): string {
  if (owner !== undefined) return checkText("owner", owner, nameLengthMax);
  const remedy = "pass the text that names the holder, or use a permit and its release()";
  throw invalid(`${subject} needs the option owner`, remedy);
}

function checkHoldMs(holdMs: number | undefined): number {
  if (holdMs === undefined)
    throw invalid(
      "an owner's lock needs the option holdMs",
      "pass its duration in milliseconds, or Infinity",
    );
  return holdMs === Number.POSITIVE_INFINITY ? holdMs : checkInteger("holdMs", holdMs, 1, holdMsMax);
}

function invalid(text: string, remedy: string): ClientError {
  return new ClientError("invalid", text, { remedy });
}

/** A client with too many permits reports `busy` too, but not as transient. */
function isTaken(error: unknown): boolean {
  return error instanceof ClientError && error.code === "busy" && error.isTransient;
}

function isAnyLost(all: readonly Taken<Permit>[]): boolean {
  return all.some(({ permit }) => lossOf(permit) !== null);
}
