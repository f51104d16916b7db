/**
 * Orders a map's writes of each key by their calls.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { warnOnce } from "@quorate/etcd-client/arguments";
import { ClientError } from "@quorate/etcd-client/error";
import type { CancelTimer, Clock } from "@quorate/foundation";
import { explain } from "../errors.ts";

/** What the next write waits for, by key. */
type Queues = Map<string, Promise<unknown>>;

/** A running function of an update, with the writes that it makes. */
type Change = { readonly key: string; readonly writes: Queues; isRunning: boolean };

const stallMs = 5_000;

/** The error of a write that was not sent, because the one before it has failed. */
export function earlierWriteError(cause: unknown): ClientError {
  return new ClientError("unavailable", "the write before this one has failed", { cause });
}

/**
 * Makes each write of a map's key wait for the writes that were called before it.
 *
 * An update calls the program's function, which may wait for a later write. So a set or a delete goes first if that function
 * makes it, or has stalled. The update stays atomic: its comparison fails, and it calls the function again.
 */
export class WriteOrder {
  private readonly clock: Clock;
  private readonly subject: string;
  private readonly writes: Queues = new Map();
  /** Updates always wait for each other, because they would only make each other fail. */
  private readonly updates: Queues = new Map();
  /** The running function of each key's first update. */
  private readonly firsts = new Map<string, { readonly change: Change; readonly startMs: number }>();
  private readonly calling = new AsyncLocalStorage<Change>();

  constructor(clock: Clock, subject: string) {
    this.clock = clock;
    this.subject = subject;
  }

  /** Runs a set or a delete. */
  write<Result>(key: string, start: () => Promise<Result>): Promise<Result> {
    const change = this.calling.getStore();
    const isNested = change?.key === key && change.isRunning;
    return this.enqueue(isNested ? change.writes : this.writes, key, start);
  }

  /** Identifies the last write that later writes of the key wait for. */
  lastPlace(key: string): unknown {
    return this.writes.get(key);
  }

  /** Runs updates, which call the program's functions through {@link change}. */
  async update<Result>(key: string, start: () => Promise<Result>): Promise<Result> {
    const { updating } = await this.enqueue(this.writes, key, async () => {
      const started = { updating: this.enqueue(this.updates, key, start) };
      const stalled = Promise.withResolvers<void>();
      await Promise.race([started.updating, stalled.promise]).finally(this.onStall(key, stalled.resolve));
      return started;
    });
    return updating;
  }

  /** Calls the function of an update. If earlier updates have not ended, its writes wait for `turn`, and it cannot stall before. */
  async change<Result>(
    key: string,
    call: () => Result | Promise<Result>,
    turn: Promise<void> | null,
  ): Promise<Result> {
    const change: Change = { key, writes: new Map(), isRunning: true };
    const begin = (): void => {
      if (change.isRunning) this.firsts.set(key, { change, startMs: this.clock.now() });
    };
    if (turn === null) begin();
    else change.writes.set(key, turn.then(begin));
    try {
      return await this.calling.run(change, call);
    } finally {
      change.isRunning = false;
      if (this.firsts.get(key)?.change === change) this.firsts.delete(key);
    }
  }

  private onStall(key: string, listener: () => void): CancelTimer {
    let cancel: CancelTimer | undefined;
    const check = (): void => {
      const nowMs = this.clock.now();
      const leftMs = (this.firsts.get(key)?.startMs ?? nowMs) + stallMs - nowMs;
      if (leftMs >= 1) {
        cancel = this.clock.setTimer(check, leftMs);
        return;
      }
      warnOnce(
        `the function of an update of ${this.subject} has taken ${stallMs} ms; later sets and deletes of its key go first, and later updates keep waiting`,
      );
      listener();
    };
    check();
    return () => cancel?.();
  }

  /** Without a quorum, the writes of a key fail together, not one by one. */
  private async enqueue<Result>(queues: Queues, key: string, start: () => Promise<Result>): Promise<Result> {
    const writing = (queues.get(key) ?? Promise.resolve()).then(start, (cause: unknown) => {
      if (!(cause instanceof ClientError) || explain(cause, this.subject).code !== "no-quorum")
        return start();
      throw earlierWriteError(cause);
    });
    queues.set(key, writing);
    try {
      return await writing;
    } finally {
      if (queues.get(key) === writing) queues.delete(key);
    }
  }
}
