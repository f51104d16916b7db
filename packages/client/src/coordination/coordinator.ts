/**
 * What the coordination primitives of one client share: their keys, their leases, error reports and shutdown.
 */

import { inspect } from "node:util";
import { type Clock, isError, pause } from "@quorate/foundation";
import { checkFunction, checkInteger, checkText } from "../arguments.ts";
import type { Random } from "../backoff.ts";
import type { Caller } from "../calls/caller.ts";
import { ClientError, closedError } from "../client-error.ts";
import { hasFakeDate, waitClock } from "../fake-timers.ts";
import { LeaseHub } from "../leases/lease.ts";
import { SharedLeases } from "../leases/shared-leases.ts";
import { LeasePool } from "../locks/lease-pool.ts";
import { ShortLivedSet } from "../short-lived.ts";
import { emitWarning } from "../warning.ts";
import { WatchHub } from "../watches/watch-hub.ts";
import { messageWithCauses } from "./errors.ts";
import { HistoryLimit } from "./history-limit.ts";
import { escapeName, type Kind } from "./key-layout.ts";
import { type JobOwner, RunningJobs } from "./running-jobs.ts";

/** Receives the errors of background work. */
export type ErrorListener = (error: Error) => unknown;

/** How `join()` follows the background work of its client. */
export type Observer = {
  /** Called for an error that no listener takes. */
  readonly onUnhandled: (text: string, stack: string | undefined) => void;
  /** Called while a schedule's record shows that it is failing, and once when that ends. */
  readonly onScheduleHealth: (name: string, isFailing: boolean) => void;
};

/** A primitive with background work, which ends before the client closes. `stop` never rejects. */
export type Task = { stop(): Promise<void> };

/** Jobs stop first, and may use the other primitives until they have ended. */
type Phase = "jobs" | "rest";

/** A holder gives up after this share of its TTL, so that its clock may run 5 % slower than the leader's. */
export const trustedTtlShare = 0.95;
export const nameLengthMax = 200;
const tasksMax = 250_000;
const sharedMax = 10_000;

/** The context of a client's primitives. */
export class Coordinator {
  readonly caller: Caller;
  readonly watches: WatchHub;
  readonly leases: LeaseHub;
  readonly sharedLeases: SharedLeases;
  readonly leasePool: LeasePool;
  readonly history: HistoryLimit;
  readonly jobs: RunningJobs;
  readonly clock: Clock;
  readonly random: Random;
  /** This process in the dashboard and in lists of holders and runs. */
  readonly replica: string;
  observer: Observer | null = null;
  /** When this client frees the brief locks that it has written for their owners, by lease; see `owned-locks.ts`. */
  readonly briefLocks = new Map<bigint, { readonly endMs: number; readonly cancel: () => void }>();
  private originAtMs: number | null = null;
  private readonly tasks = { jobs: new ShortLivedSet<Task>(), rest: new ShortLivedSet<Task>() };
  private readonly stopped = new Set<Phase>();
  /** Primitives whose state in memory is shared by all callers with the same arguments. */
  private readonly shared = new Map<string, object>();
  private readonly weaklyShared = new Map<string, WeakRef<object>>();
  private stopping: Promise<void> | null = null;
  private numbers = 0;

  constructor(caller: Caller) {
    const { clock, random, coordination } = caller.settings;
    this.caller = caller;
    // After a restore the primitives read everything again, so they can continue in the new cluster.
    this.watches = new WatchHub(caller, { followsNewCluster: true });
    this.leases = new LeaseHub(caller, trustedTtlShare);
    this.sharedLeases = new SharedLeases(caller, this.leases);
    this.leasePool = new LeasePool(caller, this.leases);
    this.history = new HistoryLimit(caller);
    this.jobs = new RunningJobs(clock);
    this.clock = clock;
    this.random = random;
    this.replica = coordination.replica;
  }

  /** Notes when the store has begun. Returns whether this client has known another. */
  noteOrigin(atMs: number): boolean {
    const isChange = this.originAtMs !== null && atMs !== this.originAtMs;
    this.originAtMs = atMs;
    return isChange;
  }

  /** The store may lack what was written up to this time, in milliseconds since 1970. A test's fake date is unrelated to it. */
  get lostUntilMs(): number {
    return hasFakeDate(this.clock) ? 0 : this.caller.lostUntilMs;
  }

  /** Milliseconds since 1970. */
  wallMs(): number {
    return Math.floor(this.clock.wallNow?.() ?? Date.now());
  }

  /** The key of a primitive, without a final slash. Throws ClientError `invalid`, `closed`. */
  keyOf(kind: Kind, name: string): string {
    if (this.caller.lifetime.aborted) throw closedError();
    checkText(`the name of a ${kind}`, name, nameLengthMax);
    return `${this.caller.settings.coordination.prefix}${kind}/${escapeName(name)}`;
  }

  /** A number that this client has not used before, to make a key unique. */
  nextNumber(): number {
    return ++this.numbers;
  }

  /** Checks a primitive's `ttlSeconds`, and applies the client's default. */
  ttlSeconds(given: number | undefined): number {
    return checkInteger("ttlSeconds", given ?? this.caller.settings.coordination.ttlSeconds, 1, 86_400);
  }

  /** Returns the primitive with this ID, which is created on first use. */
  share<Primitive extends object>(id: string, create: () => Primitive): Primitive {
    if (!this.shared.has(id)) {
      if (this.shared.size >= sharedMax) this.weakenShared();
      this.shared.set(id, this.weaklyShared.get(id)?.deref() ?? create());
    }
    return this.shared.get(id) as Primitive;
  }

  /** A primitive that a caller still has must stay the only one: two would each reserve numbers or permits. */
  private weakenShared(): void {
    for (const [id, weak] of this.weaklyShared) if (weak.deref() === undefined) this.weaklyShared.delete(id);
    for (const [id, primitive] of this.shared) this.weaklyShared.set(id, new WeakRef(primitive));
    this.shared.clear();
  }

  /** Registers background work, and returns the function that removes it. Throws ClientError `closed`, `busy`. */
  add(phase: Phase, task: Task): () => void {
    if (this.stopped.has(phase) || this.caller.lifetime.aborted) throw closedError();
    const tasks = this.tasks[phase];
    if (tasks.size >= tasksMax) {
      const remedy = "release permits, and stop what is no longer needed";
      throw new ClientError("busy", `this client has ${tasksMax} running primitives or permits`, { remedy });
    }
    tasks.add(task);
    return () => tasks.delete(task);
  }

  /** Stops all background work gracefully, and revokes unused leases, the locks' too. Returns null if there is nothing to do. */
  stop(lockLeases: LeasePool): Promise<void> | null {
    const leases = [this.sharedLeases, this.leasePool, lockLeases];
    const hasWork =
      this.tasks.jobs.size + this.tasks.rest.size > 0 || leases.some(({ hasUnused }) => hasUnused);
    if (this.stopping === null && hasWork)
      this.stopping = this.stopAll("jobs")
        .then(() => this.stopAll("rest"))
        .then(async () => void (await Promise.all(leases.map((each) => each.revokeUnused()))));
    return this.stopping;
  }

  private async stopAll(phase: Phase): Promise<void> {
    this.stopped.add(phase);
    await Promise.all([...this.tasks[phase]].map((task) => task.stop()));
  }

  /** Passes an error to the listener. Without one it becomes a client event, or else a process warning. Never throws. */
  report(subject: string, cause: unknown, listener?: ErrorListener): void {
    const error = isError(cause) ? cause : new Error(typeof cause === "string" ? cause : inspect(cause));
    const { emit, hasEventListener } = this.caller.settings;
    if (listener !== undefined) {
      const call = async (): Promise<unknown> => listener(error);
      call().catch((thrown: unknown) => this.report(`onError of ${subject}`, thrown));
    } else if (hasEventListener) emit({ type: "callback-failed", callback: subject, error });
    else {
      const detail = error instanceof ClientError ? undefined : error.stack;
      const message = error instanceof ClientError ? error.message : messageWithCauses(error);
      const text = message.includes(subject) ? message : `${subject}: ${message}`;
      emitWarning(text, { code: "QUORATE_COORDINATION", detail });
      this.observer?.onUnhandled(text, detail);
    }
  }

  /** Whether the promise settles within the time. */
  async settlesWithin(promise: Promise<unknown>, timeoutMs: number): Promise<boolean> {
    const settled = new AbortController();
    const end = (): void => settled.abort();
    promise.then(end, end);
    await pause(waitClock(this.clock), timeoutMs, settled.signal);
    return settled.signal.aborted;
  }

  /** Like {@link settlesWithin}, for the jobs of `owner`. The time for which the client's close has held one of them does not count. */
  async jobsEndWithin(owner: JobOwner, ended: Promise<unknown>, timeoutMs: number): Promise<boolean> {
    if (await this.settlesWithin(ended, timeoutMs)) return true;
    const delayMs = await this.jobs.delayOf(owner);
    return delayMs > 0 && this.settlesWithin(ended, Math.min(delayMs, timeoutMs));
  }
}

/** Checks a primitive's `onError`. Throws ClientError `invalid`. */
export function checkErrorListener(listener: ErrorListener | undefined): ErrorListener | undefined {
  if (listener !== undefined) checkFunction("onError", listener);
  return listener;
}
