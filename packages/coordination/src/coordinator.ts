/**
 * What the coordination primitives of one client share: their keys, their leases and error reports.
 */

import { inspect } from "node:util";
import { maintenanceService, StatusRequest } from "@quorate/etcd-api";
import { checkFunction, checkInteger, checkText } from "@quorate/etcd-client/arguments";
import type { Random } from "@quorate/etcd-client/backoff";
import type { Caller } from "@quorate/etcd-client/caller";
import { ClientError, closedError } from "@quorate/etcd-client/error";
import { hasFakeDate } from "@quorate/etcd-client/fake-timers";
import { HeapBudget, simulatedPool, threadPool } from "@quorate/etcd-client/heap-budget";
import { LeaseHub } from "@quorate/etcd-client/lease";
import { LeasePool } from "@quorate/etcd-client/lease-pool";
import type { LockMeter } from "@quorate/etcd-client/lock-meter";
import { emitWarning } from "@quorate/etcd-client/warning";
import { WatchHub } from "@quorate/etcd-client/watch-hub";
import { type FullClock, isError } from "@quorate/foundation";
import { AdditionBatcher } from "./addition-batcher.ts";
import type { CoordinationSettings } from "./coordination-options.ts";
import { messageWithCauses } from "./errors.ts";
import { HistoryLimit } from "./history-limit.ts";
import { escapeName, type Kind, nameLengthMax } from "./key-layout.ts";
import type { ShardCounts } from "./meter-report.ts";
import { ScheduleClock } from "./schedule/schedule-clock.ts";
import type { ProcessLinks } from "./shards/process-links.ts";
import { SharedLeases } from "./shared-leases.ts";
import { Shutdown } from "./shutdown.ts";

/** Receives the errors of background work. */
export type ErrorListener = (error: Error) => unknown;

/** Counts what a client's locks, rate limits and shards do. */
export type Meter = LockMeter & {
  /** The rate limit with this name has not allowed a request. */
  limit(name: string): void;
  /** Reads the totals of a name's shards for each report, so that a call costs nothing more. Returns the function that ends this. */
  followShards(name: string, read: () => ShardCounts): () => void;
};

/** How `join()` follows the background work of its client. */
export type Observer = {
  /** Called for an error that no listener takes. */
  readonly onUnhandled: (text: string, stack: string | undefined) => void;
  /** Whether the application's own log gets those errors, so that a process warning would only repeat them. */
  readonly replacesWarnings?: boolean;
  /** Called while a schedule's record shows that it is failing, and once when that ends. */
  readonly onScheduleHealth: (name: string, isFailing: boolean) => void;
  /** Called, in place of a process warning, when a close has been waiting for some seconds. */
  readonly onCloseWaits: (text: string) => void;
  readonly meter?: Meter;
};

/** A holder gives up after this share of its TTL, so that its clock may run 5 % slower than the leader's. */
export const trustedTtlShare = 0.95;
const sharedMax = 10_000;

/** The context of a client's primitives. */
export class Coordinator {
  readonly caller: Caller;
  readonly settings: CoordinationSettings;
  readonly watches: WatchHub;
  readonly leases: LeaseHub;
  readonly sharedLeases: SharedLeases;
  readonly leasePool: LeasePool;
  readonly history: HistoryLimit;
  readonly additions: AdditionBatcher;
  readonly shutdown: Shutdown;
  /** The memory for holds, schedules and calls, and that for maps and machines. */
  readonly budget: HeapBudget;
  readonly dataBudget: HeapBudget;
  readonly clock: FullClock;
  readonly scheduleClock: ScheduleClock;
  readonly random: Random;
  /** This process in the dashboard and in lists of holders and runs. */
  readonly replica: string;
  observer: Observer | null = null;
  /** Only the processes of `join()` can call each other. */
  links: ProcessLinks | null = null;
  /** How many runs each handler may have at once, and the declared schedules together. */
  runsMax = 1_000;
  /** A mirror with fewer keys scans them at each probe, which costs less than a second message or the wait for a shared probe. */
  largeCopyKeysMin = 1_000;
  /** When this client frees the brief locks that it has written for their owners, by lease; see `owner-lock-keys.ts`. */
  readonly briefLocks = new Map<bigint, { readonly endMs: number; readonly cancel: () => void }>();
  private originAtMs: number | null = null;
  /** Primitives whose state in memory is shared by all callers with the same arguments. */
  private readonly shared = new Map<string, object>();
  private readonly weaklyShared = new Map<string, WeakRef<object>>();
  private stopping: Promise<void> | null = null;
  private numbers = 0;

  constructor(caller: Caller, settings: CoordinationSettings) {
    const { clock, random } = caller.settings;
    this.settings = settings;
    this.caller = caller;
    // After a restore the primitives read everything again, so they can continue in the new cluster.
    this.watches = new WatchHub(caller, { followsNewCluster: true });
    this.leases = new LeaseHub(caller, trustedTtlShare);
    this.sharedLeases = new SharedLeases(caller, this.leases, settings.prefix);
    this.leasePool = new LeasePool(caller, this.leases);
    this.history = new HistoryLimit(caller, settings.keepRevisions);
    this.additions = new AdditionBatcher(caller);
    this.shutdown = new Shutdown(caller, (text) => {
      if (this.observer === null) emitWarning(text, { code: "QUORATE_CLOSE_WAITS" });
      else this.observer.onCloseWaits(text);
    });
    const pool = caller.settings.isSimulated ? simulatedPool() : threadPool;
    this.budget = new HeapBudget(pool, caller.lifetime);
    this.dataBudget = new HeapBudget(pool, caller.lifetime, "data");
    this.clock = clock;
    this.scheduleClock = new ScheduleClock({
      clock,
      readStatus: () => caller.unary(maintenanceService.methods.status, StatusRequest.create(), {}),
      onAhead: (problem) => {
        const text = `${problem}, so schedules use the members' time`;
        this.report(
          "schedules",
          new ClientError("failed-precondition", text, { remedy: "synchronize the clocks" }),
        );
      },
    });
    this.random = random;
    this.replica = settings.replica;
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

  /** Whether no response has said if the store was restored. etcd never does. */
  get hidesRestores(): boolean {
    return this.caller.lostUntilMs === 0;
  }

  meterOf(): Meter | undefined {
    return this.observer?.meter;
  }

  /** Milliseconds since 1970. */
  wallMs(): number {
    return Math.floor(this.clock.wallNow());
  }

  /** The key of a primitive, without a final slash. Throws ClientError `invalid`, `closed`. */
  keyOf(kind: Kind, name: string): string {
    if (this.caller.lifetime.aborted) throw closedError();
    checkText(`the name of a ${kind}`, name, nameLengthMax);
    return `${this.settings.prefix}${kind}/${escapeName(name)}`;
  }

  /** A number that this client has not used before, to make a key unique. */
  nextNumber(): number {
    return ++this.numbers;
  }

  /** Checks a primitive's `ttlSeconds`, and applies the client's default. */
  ttlSeconds(given: number | undefined): number {
    return checkInteger("ttlSeconds", given ?? this.settings.ttlSeconds, 1, 86_400);
  }

  /** Returns the primitive with this ID, which is created on first use. */
  share<Primitive extends object>(id: string, create: () => Primitive): Primitive {
    if (!this.shared.has(id)) {
      if (this.shared.size >= sharedMax) this.weakenShared();
      this.shared.set(id, this.weaklyShared.get(id)?.deref() ?? create());
    }
    return this.shared.get(id) as Primitive;
  }

  /** A primitive that a caller still has must stay the only one: two would each reserve numbers or credits. */
  private weakenShared(): void {
    for (const [id, weak] of this.weaklyShared) if (weak.deref() === undefined) this.weaklyShared.delete(id);
    for (const [id, primitive] of this.shared) this.weaklyShared.set(id, new WeakRef(primitive));
    this.shared.clear();
  }

  /** Stops all background work gracefully, and revokes unused leases, the locks' too. Returns null if there is nothing to do. */
  stop(lockLeases: LeasePool): Promise<void> | null {
    const leases = [this.sharedLeases, this.leasePool, lockLeases];
    if (this.stopping !== null || !(this.shutdown.hasTasks || leases.some(({ hasUnused }) => hasUnused)))
      return this.stopping;
    // The listener of a signal may close the client again.
    const { promise, resolve } = Promise.withResolvers<void>();
    this.stopping = promise;
    const revokeUnused = async () => void (await Promise.all(leases.map((each) => each.revokeUnused())));
    resolve(this.shutdown.stopAll().then(revokeUnused));
    return promise;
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
      if (this.observer?.replacesWarnings !== true)
        emitWarning(text, { code: "QUORATE_COORDINATION", detail });
      // A member logs missed slots from their records.
      if (!(error instanceof ClientError && error.code === "skipped"))
        this.observer?.onUnhandled(text, detail);
    }
  }
}

/** Checks a primitive's `onError`. Throws ClientError `invalid`. */
export function checkErrorListener(listener: ErrorListener | undefined): ErrorListener | undefined {
  if (listener !== undefined) checkFunction("onError", listener);
  return listener;
}
