/**
 * Bounds the reads that outlast one event-loop iteration. Each holds a pinned view of the store, and with it one of LMDB's 126
 * readers; when those run out, every read fails, those of apply included.
 *
 * Each kind of read has its own slots, so that no kind can starve another and clients cannot starve the member's own work. The slots
 * that pin a view add up to 44. Outside of them, the snapshot for a follower, a defragmentation and short reads take one reader each.
 *
 * A client connection runs one long read at a time, and takes each step only when there is memory for its response. It waits
 * for its client to read earlier responses before it takes a slot, never in one.
 */

import { type CallAccount, type ClientUsage, callEnded, restartResponse } from "@quorate/budget";
import { OverloadError } from "@quorate/foundation";
import {
  type CallOptions,
  definiteError,
  indeterminateError,
  type MemberClock,
  nextIteration,
} from "@quorate/member";
import type { DigestJob, Result, SnapshotReader } from "@quorate/store";
import type { StoreCallOptions } from "./auth-calls.ts";
import { BulkPause } from "./bulk-pause.ts";
import { beginCall, type PendingCall } from "./call-deadline.ts";

/** How many reads of each kind may run at once, and how many more may wait. */
export const longReadLimits = {
  /** Ranges, read-only transactions and lists of a lease's keys, for clients. */
  range: { slots: 16, waiting: 10_000 },
  /** The same for the member's own services, such as the registry. */
  "system-range": { slots: 8, waiting: 10_000 },
  /** Ranges that are read page by page. They pin nothing, but each gathers its whole response in memory. */
  "paged-range": { slots: 8, waiting: 10_000 },
  /** Hashes for clients. */
  hash: { slots: 4, waiting: 256 },
  /** Snapshots for clients. */
  download: { slots: 8, waiting: 64 },
  /** Backups and the hashes of the corruption check. */
  maintenance: { slots: 8, waiting: 64 },
} as const;

export type LongReadKind = keyof typeof longReadLimits;

/** How long the consumer of a snapshot may take for one chunk (1 MiB at most). A pinned view keeps the file from reusing pages. */
export const snapshotStallMs = 60_000;

/** How long a read waits for a slot, unless its call has a timeout. */
export const slotWaitMs = 30_000;

/** Versions that are read in one step: a few milliseconds. */
const stepVersions = 1000;

type Pool = { running: number; readonly waiting: Set<PendingCall<void>> };

/** Runs the long reads of one member. */
export class LongReads {
  readonly pause: BulkPause;
  private readonly clock: MemberClock;
  private readonly pools = new Map<LongReadKind, Pool>();
  /** The one slot of each client that has a long read, and the calls that hold those. */
  private readonly clients = new Map<ClientUsage, Pool>();
  private readonly running = new Set<CallAccount>();
  /** Ends the snapshots that are open. */
  private readonly snapshots = new Set<() => void>();
  private isStopped = false;

  constructor(clock: MemberClock) {
    this.clock = clock;
    this.pause = new BulkPause(clock);
  }

  /** Fails the reads that wait or run, and releases their views. */
  stop(): void {
    this.isStopped = true;
    for (const { waiting } of [...this.pools.values(), ...this.clients.values()])
      for (const call of waiting) call.reject(stopped());
    for (const end of this.snapshots) end();
  }

  /**
   * Runs a job in steps. One that ends with its first step needs no slot. If none is free for a longer one, it is closed, and
   * `start` is called again when there is one.
   * @throws MemberError `too-many-requests`, `aborted`, `stopped`
   */
  run<Value>(
    kind: LongReadKind,
    start: () => DigestJob<Value>,
    options: StoreCallOptions = {},
  ): Promise<Value> {
    const { account } = options;
    if (account === undefined) return this.runJob(kind, start, options);
    // A part of a read that has its slots.
    if (this.running.has(account)) return this.runJob(null, start, options);
    return this.inClientSlot(account, options, async () => {
      await this.nextStep(options);
      return this.runJob(kind, start, options);
    });
  }

  /** Does work in a slot. @throws MemberError `too-many-requests`, `aborted`, `stopped`; OverloadError */
  hold<Value>(kind: LongReadKind, work: () => Promise<Value>, options: StoreCallOptions): Promise<Value> {
    const { account } = options;
    const inSlot = async (): Promise<Value> => {
      if (!this.take(kind)) await this.wait(kind, options);
      try {
        this.check(options);
        return await work();
      } finally {
        this.release(kind);
      }
    };
    return account === undefined ? inSlot() : this.inClientSlot(account, options, inSlot);
  }

  /** Whether {@link hold} would start its work at once. */
  isFree(kind: LongReadKind, { client }: CallAccount): boolean {
    return !this.clients.has(client) && this.poolOf(kind).running < longReadLimits[kind].slots;
  }

  /** Resolves when a read may take its next step. @throws MemberError `aborted`, `stopped`; OverloadError */
  async nextStep(options: StoreCallOptions): Promise<void> {
    const { account } = options;
    await (account?.nextStep(this.running.has(account)) ?? nextIteration(this.clock));
    const paused = account?.isEssential === false ? this.pause.wait() : null;
    // It queues again, because the paused reads would otherwise all step in one iteration.
    if (paused !== null) await paused.then(() => account?.nextStep(this.running.has(account)));
    this.check(options);
  }

  private async runJob<Value>(
    kind: LongReadKind | null,
    start: () => DigestJob<Value>,
    options: StoreCallOptions,
  ): Promise<Value> {
    this.check(options);
    let job = start();
    let slot: LongReadKind | null = null;
    try {
      if (job.step(stepVersions)) return job.result();
      if (kind !== null && !this.take(kind)) {
        job.close();
        await this.wait(kind, options);
        slot = kind;
        this.check(options);
        job = start();
      }
      slot = kind;
      do await this.nextStep(options);
      while (!job.step(stepVersions));
      return job.result();
    } finally {
      job.close();
      if (slot !== null) this.release(slot);
    }
  }

  private async inClientSlot<Value>(
    account: CallAccount,
    options: StoreCallOptions,
    work: () => Promise<Value>,
  ): Promise<Value> {
    const { client } = account;
    const pool = this.clients.get(client) ?? { running: 0, waiting: new Set() };
    this.clients.set(client, pool);
    if (pool.running === 0) pool.running++;
    else
      await this.queue(pool, options, () => {
        const reason =
          "a connection runs one large read at a time, and this one waited too long for its turn; send fewer at once, and read their responses";
        return account.reject(new OverloadError("busy", reason), "bulk");
      });
    this.running.add(account);
    try {
      for (;;) {
        try {
          if (!account.hasRoom) await account.nextStep();
          return await work();
        } catch (error) {
          if (error !== restartResponse) throw error;
        }
      }
    } finally {
      this.running.delete(account);
      releaseSlot(pool);
      if (pool.running === 0) this.clients.delete(client);
    }
  }

  /**
   * The chunks of a snapshot; returns whether all were read, which is false only if `signal` was aborted. A consumer that stalls for
   * {@link snapshotStallMs} loses its view and its slot, and gets an error when it comes back.
   * @throws MemberError `too-many-requests`, `failed`, `stopped`
   */
  async *snapshot(
    kind: LongReadKind,
    start: () => SnapshotReader,
    signal?: AbortSignal,
  ): AsyncGenerator<Uint8Array, boolean, void> {
    if (!this.take(kind)) await this.wait(kind, signal === undefined ? {} : { signal });
    let reader: SnapshotReader | null = null;
    let cancelTimer = (): void => undefined;
    const end = (): void => {
      if (!this.snapshots.delete(end)) return;
      cancelTimer();
      reader?.close();
      this.release(kind);
    };
    this.snapshots.add(end);
    try {
      this.check({});
      reader = start();
      for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
        cancelTimer = this.clock.setTimer(end, snapshotStallMs);
        if (chunk.length > 0) yield chunk;
        cancelTimer();
        // A consumer that is always ready must not keep the loop to itself.
        await (this.pause.wait() ?? nextIteration(this.clock));
        if (signal?.aborted === true) return false;
        // A snapshot that simply ended would look complete.
        if (this.isStopped)
          throw indeterminateError("stopped", "this member is stopping; the snapshot is incomplete");
        if (!this.snapshots.has(end))
          throw definiteError(
            "failed",
            `the snapshot was not read for ${snapshotStallMs / 1000} s and is incomplete; request it again`,
          );
      }
      return true;
    } finally {
      end();
    }
  }

  private check({ signal }: CallOptions): void {
    if (this.isStopped) throw stopped();
    if (signal?.aborted === true) throw definiteError("aborted", "the signal was aborted");
  }

  private poolOf(kind: LongReadKind): Pool {
    const pool = this.pools.get(kind) ?? { running: 0, waiting: new Set() };
    this.pools.set(kind, pool);
    return pool;
  }

  private take(kind: LongReadKind): boolean {
    const pool = this.poolOf(kind);
    if (pool.running === longReadLimits[kind].slots) return false;
    pool.running++;
    return true;
  }

  /** Resolves when the caller has a slot: first come, first served. */
  private async wait(kind: LongReadKind, options: StoreCallOptions): Promise<void> {
    const pool = this.poolOf(kind);
    const limits = longReadLimits[kind];
    const reason = `${limits.slots} long reads (${kind}) are running; try again later`;
    const exhausted = () =>
      options.account?.reject(new OverloadError("busy", reason), "bulk") ??
      definiteError("too-many-requests", reason);
    if (pool.waiting.size >= limits.waiting) throw exhausted();
    await this.queue(pool, options, exhausted);
  }

  /** A call holds no response memory while it waits. */
  private async queue({ waiting }: Pool, options: StoreCallOptions, makeTimeout: () => Error): Promise<void> {
    const { account } = options;
    const call = beginCall<void>(this.clock, options.timeoutMs ?? slotWaitMs, options, makeTimeout);
    if (account !== undefined) {
      account.releaseBuilt();
      account.onClose = () => call.reject(callEnded());
      if (account.isClosed) account.onClose();
    }
    waiting.add(call);
    try {
      await call.promise;
    } finally {
      waiting.delete(call);
    }
  }

  private release(kind: LongReadKind): void {
    releaseSlot(this.poolOf(kind));
  }
}

/** Gives a slot to the call that has waited longest, or frees it. */
function releaseSlot(pool: Pool): void {
  for (const call of pool.waiting) {
    if (call.isSettled()) continue;
    call.resolve();
    return;
  }
  pool.running--;
}

/** A job that has nothing left to do. */
export function finishedJob<Value>(value: Value): DigestJob<Value> {
  return { step: () => true, result: () => value, close: () => undefined };
}

/** Wraps a job that the store may have rejected, so that the rejection becomes the job's result. */
export function resultJob<Value>(started: Result<DigestJob<Value>>): DigestJob<Result<Value>> {
  if (!started.ok) return finishedJob(started);
  const job = started.response;
  return { ...job, result: () => ({ ok: true, response: job.result() }) };
}

function stopped(): Error {
  return definiteError("stopped", "this member is stopping");
}
