/**
 * A lock of one name or several, which a process or an owner holds. Each name is a semaphore with a limit of 1. This file checks
 * the arguments; `name-list.ts` takes the names, and `owner-lock-calls.ts` makes them an owner's.
 */

import {
  checkFunction,
  checkInteger,
  checkOptions,
  checkSignal,
  checkText,
  type Rules,
  rule,
} from "@quorate/etcd-client/arguments";
import { ClientError } from "@quorate/etcd-client/error";
import { type LockMessage, traceAcquire } from "@quorate/foundation/operation-trace";
import type { Coordinator } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { nameLengthMax } from "../key-layout.ts";
import { combinePermits, type MultiPermit, withFences } from "./multi-permit.ts";
import { isTaken, type NameList, takeAll, takeOne, type Wait } from "./name-list.ts";
import { deleteHolders, OwnerLock, readHolders } from "./owner-lock-calls.ts";
import { type Permit, PermitSource } from "./permit.ts";
import { runScoped, type Scope, type Taken } from "./scoped-work.ts";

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
   * A lock of up to 10 s ends on time if its replica still runs. Others can last 6 % and 3 s longer. The time pauses while
   * the cluster has no leader, and a crash or an election adds about 10 s at most.
   */
  readonly holdMs: number;
  /** Whether an owner that holds the lock gets it again, which never shortens it. Otherwise it waits like others. Default: `true`. */
  readonly reentrant?: boolean;
};

/**
 * The proof of an owner's lock: `fencingToken` and `held`, or `fencingTokens` and `held` for a list of names. They stay the same until
 * the lock ends. There is no signal, because no process watches the lock.
 */
export type OwnedLock<Held = Permit> = Pick<Held, keyof Held & ("fencingToken" | "fencingTokens" | "held")>;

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
  private readonly isList: boolean;
  private readonly list: NameList;
  private readonly message: LockMessage;

  /** Use `client.mutex`. */
  constructor(coordinator: Coordinator, names: string | readonly string[], options: MutexOptions) {
    this.isList = Array.isArray(names);
    this.names = Object.freeze(this.isList ? checkNames(names as string[]) : [checkName(names as string)]);
    checkOptions("mutex", options, optionNames);
    const ttlSeconds = coordinator.ttlSeconds(options.ttlSeconds);
    this.message = { kind: "mutex", names: this.names };
    this.list = {
      coordinator,
      subject: `mutex ${this.names.map((name) => `"${name}"`).join(", ")}`,
      sources: this.names.map(
        (name) => new PermitSource(coordinator, name, { kind: "mutex", limit: 1, ttlSeconds }),
      ),
    };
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
    return await runScoped(
      this.list.coordinator.shutdown,
      this.list.subject,
      this.message,
      (scope) => this.take(wait, scope),
      work,
    );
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
    return traceAcquire(this.message, () => this.acquireChecked(options));
  }

  /** Like `acquire` for an owner, but does not wait, and resolves to null if somebody else has the lock. */
  tryAcquire(options: OwnerOptions & Pick<MutexAcquireOptions, "signal">): Promise<OwnedLock<Held> | null>;
  /** Like `acquire`, but does not wait, and resolves to null if the lock is taken. */
  tryAcquire(options?: Pick<MutexAcquireOptions, "signal">): Promise<Held | null>;
  tryAcquire(
    options: Partial<OwnerOptions> & MutexAcquireOptions = {},
  ): Promise<Held | OwnedLock<Held> | null> {
    return traceAcquire(this.message, () => this.tryOnce(options));
  }

  /**
   * Makes an owner's lock last for `holdMs` from now, which may be shorter than before, on any replica. Resolves to false, and
   * changes nothing, unless the owner holds every name. Throws ClientError `no-quorum`.
   */
  async extend(options: Pick<OwnerOptions, "owner" | "holdMs">): Promise<boolean> {
    checkOptions("extend", options, { owner: true, holdMs: true });
    return new OwnerLock(this.list, checkOwner("extend", options.owner)).extend(checkHoldMs(options.holdMs));
  }

  /**
   * Releases the names that an owner holds, on any replica, however often it has taken them. Resolves to whether it held all of them.
   * Throws ClientError `no-quorum`.
   */
  async release(options: Pick<OwnerOptions, "owner">): Promise<boolean> {
    const owner = checkOwner("release", options?.owner);
    checkOptions("release", options, { owner: true });
    return new OwnerLock(this.list, owner).release();
  }

  /**
   * Releases the lock, whoever holds it, and resolves to whether anybody did. The next holder can start before the former one notices,
   * so only the fencing token protects its work. Throws ClientError `no-quorum`.
   */
  async forceRelease(): Promise<boolean> {
    return (await deleteHolders(this.list, () => true)).includes(true);
  }

  /** Whether anybody holds any of the names. Throws ClientError `no-quorum`. */
  async isLocked(): Promise<boolean> {
    try {
      return (await readHolders(this.list)).keys.some((key) => key !== null);
    } catch (error) {
      throw explain(error, this.list.subject);
    }
  }

  private async tryOnce(
    options: Partial<OwnerOptions> & MutexAcquireOptions,
  ): Promise<Held | OwnedLock<Held> | null> {
    if (options?.waitMs !== undefined) throw invalid("tryAcquire does not wait", "pass waitMs to acquire");
    checkOptions<OwnerOptions>("tryAcquire", options, tryNames);
    try {
      return await this.acquireChecked({ ...options, waitMs: 0 });
    } catch (error) {
      if (isTaken(error)) return null;
      throw error;
    }
  }

  private async acquireChecked(
    options: Partial<OwnerOptions> & MutexAcquireOptions,
  ): Promise<Held | OwnedLock<Held>> {
    const wait = this.beginWait(options);
    if (!hasOwner(options)) return (await this.take(wait, null)).permit;
    const lock = new OwnerLock(this.list, checkOwner("a lock with holdMs", options.owner));
    const fences = await lock.acquire(checkHoldMs(options.holdMs), options.reentrant ?? true, wait);
    return (this.isList ? withFences({}, this.names, fences) : fences[0]) as unknown as OwnedLock<Held>;
  }

  private take(wait: Wait, scope: Scope | null): Promise<Taken<Held>> {
    const { list, names } = this;
    const taken = this.isList
      ? takeAll(list, wait, scope).then((all) => combinePermits(names, all))
      : takeOne(list, wait, scope);
    return taken as Promise<Taken<Held>>;
  }

  private beginWait({ waitMs = Number.POSITIVE_INFINITY, signal }: MutexAcquireOptions): Wait {
    checkSignal(signal);
    if (waitMs !== Number.POSITIVE_INFINITY) checkInteger("waitMs", waitMs, 0);
    return { waitMs, endMs: this.list.coordinator.clock.now() + waitMs, signal };
  }
}

function checkNames(names: readonly string[]): string[] {
  const unique = [...new Set(names)];
  if (unique.length === 0 || unique.length > namesMax) {
    const remedy =
      unique.length === 0 ? "pass at least one" : "lock one name that stands for the whole group";
    throw invalid(`a mutex takes 1 to ${namesMax} names, not ${unique.length}`, remedy);
  }
  return unique.map(checkName).sort();
}

function checkName(name: string): string {
  return checkText("the name of a mutex", name, nameLengthMax);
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
