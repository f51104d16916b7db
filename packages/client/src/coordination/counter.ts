/**
 * A durable counter whose concurrent additions share one write.
 *
 * The store adds where it can. A comparison of the value serves the rest: etcd, encrypted values, the batches of `next`,
 * and every addition that may be an error.
 */

import { lostRevisionOperand } from "@quorate/etcd-api";
import { additionMagnitudeMax, type Deadline, pause, withDeadline } from "@quorate/foundation";
import { checkInteger, checkOptions } from "../arguments.ts";
import { archivedWrite } from "../calls/caller.ts";
import { ClientError } from "../client-error.ts";
import type { KeyValue } from "../keys/key-value.ts";
import { get } from "../keys/kv.ts";
import { op } from "../keys/operation.ts";
import { toBytes } from "../keys/selection.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import type { Coordinator } from "./coordinator.ts";
import { busyError, explain } from "./errors.ts";

/** Options of a counter's `next`. */
export type NextOptions = {
  /** How many numbers to reserve when this process has none left. Default: 1,000. */
  readonly batchSize?: number;
};

type Addition = {
  readonly amount: number;
  /** Whether it reserves numbers for `next`. */
  readonly isBatch: boolean;
  readonly result: PromiseWithResolvers<number>;
};

/** The least time between two writes of concurrent additions, which bounds a replica's load on the log. */
const writeIntervalMs = 10;
const writeIntervalMsMax = 200;
/** How long a counter uses comparisons after the store has declined to add. */
const declinedMs = 1_000;
/** How often the store gets an addition that other writes overtake, before a comparison takes over. */
const triesMax = 4;
const waitingMax = 1_000_000;
/** The heap for a pending addition. */
const additionBytes = 700;
const stopTimeoutMs = 5_000;

/** An integer that all replicas share. It starts at 0. */
export class Counter {
  /** The counter's name. */
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly key: string;
  /** The state that this process saw last. A write from a wrong guess fails, and returns the right one. */
  private known: Stored = { value: 0, exists: false };
  private waiting: Addition[] = [];
  private writing: Promise<void> | null = null;
  private nextWriteMs = Number.NEGATIVE_INFINITY;
  private declinedUntilMs = Number.NEGATIVE_INFINITY;
  /** The reserved numbers that are left: `(reservedFrom, reservedTo]`. */
  private reservedFrom = 0;
  private reservedTo = 0;
  private reserving: Promise<void> | null = null;

  /** Use `client.counter`. */
  constructor(coordinator: Coordinator, name: string) {
    this.key = coordinator.keyOf("counter", name);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `counter "${name}"`;
  }

  /**
   * Adds an integer, which may be negative. Resolves to the value just after this addition, once the addition is durable.
   * @throws {ClientError} `no-quorum`, `busy` or `invalid`. If the error's `outcome` is `unknown`, the addition may have happened.
   */
  async add(amount = 1): Promise<number> {
    checkInteger("the amount", amount, Number.MIN_SAFE_INTEGER);
    return this.enqueue(amount, false);
  }

  private enqueue(amount: number, isBatch: boolean): Promise<number> {
    if (this.waiting.length >= waitingMax)
      throw busyError(`${this.subject} is busy: ${waitingMax} additions are waiting`);
    this.coordinator.budget.take(additionBytes, `an addition to ${this.subject}`);
    if (this.writing === null) {
      const { coordinator } = this;
      const remove = coordinator.shutdown.add("rest", {
        subject: this.subject,
        stop: async () => void (await coordinator.shutdown.settlesWithin(writing, stopTimeoutMs)),
      });
      const writing = this.writeAll(remove);
      this.writing = writing;
    }
    const result = Promise.withResolvers<number>();
    this.waiting.push({ amount, isBatch, result });
    return result.promise;
  }

  /** Reads the current value. Throws ClientError `no-quorum`. */
  async get(): Promise<number> {
    try {
      return this.read(await get(this.coordinator.caller, this.key, {})).value;
    } catch (error) {
      throw explain(error, this.subject);
    }
  }

  /**
   * Returns a number that no other call returns, for use as an ID. Each process reserves a batch of numbers, so the numbers have
   * gaps and increase only within one process. Never lower a counter that you use with `next`. A counter that does not exist starts
   * at 1, as it does when temporary replicas start empty.
   * @throws {ClientError} `failed-precondition` after the store has lost writes, as in a restore, until somebody raises the counter with
   * `add` or puts its key. Otherwise as `add`.
   */
  async next(options: NextOptions = {}): Promise<number> {
    checkOptions("a counter's next", options, { batchSize: true });
    const { batchSize = 1_000 } = options;
    checkInteger("batchSize", batchSize, 1, 1_000_000_000);
    while (this.reservedFrom === this.reservedTo) {
      this.reserving ??= this.enqueue(batchSize, true)
        .then((last) => {
          this.reservedFrom = last - batchSize;
          this.reservedTo = last;
        })
        .finally(() => {
          this.reserving = null;
        });
      await this.reserving;
    }
    return ++this.reservedFrom;
  }

  private async writeAll(remove: () => void): Promise<void> {
    const { clock, caller, budget } = this.coordinator;
    do {
      // Even without a wait, this lets the additions of the same task join.
      const waitMs = this.nextWriteMs - clock.now();
      await (waitMs > 0 ? pause(clock, waitMs, caller.lifetime) : Promise.resolve());
      const additions = this.waiting;
      this.waiting = [];
      try {
        if (!(await this.addInStore(additions))) await this.write(additions);
      } catch (cause) {
        const error = explain(cause, this.subject, { isWrite: true });
        for (const { result } of additions) result.reject(error);
      }
      budget.add(-additions.length * additionBytes);
    } while (this.waiting.length > 0);
    this.writing = null;
    remove();
  }

  /** Resolves to false if nothing was written, and a comparison must decide. */
  private async addInStore(additions: readonly Addition[]): Promise<boolean> {
    const { clock, history, additions: batcher } = this.coordinator;
    const sentMs = clock.now();
    if (sentMs < this.declinedUntilMs || !batcher.isAvailable) return false;
    let [sum, magnitude] = [0, 0];
    for (const { amount, isBatch } of additions) {
      if (isBatch) return false;
      sum += amount;
      magnitude += Math.abs(amount);
    }
    // A put of the same value would count as a raise for `next`.
    if (magnitude === 0 || magnitude > additionMagnitudeMax) return false;
    const key = toBytes(this.key);
    let sent = await batcher.add(key, sum);
    for (let tries = 1; sent?.result.isOvertaken === true && tries < triesMax; tries++)
      sent = await batcher.add(key, sum);
    if (sent?.result.isAdded !== true) {
      if (sent?.result.isOvertaken !== true) this.declinedUntilMs = clock.now() + declinedMs;
      return false;
    }
    let value = sent.result.previous;
    for (const { amount, result } of additions) result.resolve((value += amount));
    this.known = { value, exists: true };
    history.noteWrite(this.key, sent.revision);
    if (sent.result.isContended) this.yieldToOthers(sentMs);
    // Only concurrent additions gain from a pause.
    else if (additions.length + this.waiting.length > 1) this.nextWriteMs = clock.now() + writeIntervalMs;
    return true;
  }

  /** Without a pause longer than a write, the replica nearest to the leader would win every race. */
  private yieldToOthers(sentMs: number): void {
    const { clock, random } = this.coordinator;
    const writeMs = Math.min(clock.now() - sentMs, writeIntervalMsMax);
    this.nextWriteMs = clock.now() + Math.max(writeIntervalMs, writeMs * (1 + 2 * random()));
  }

  private write(additions: readonly Addition[]): Promise<void> {
    const { clock, requestTimeoutMs } = this.coordinator.caller.settings;
    return withDeadline(clock, requestTimeoutMs, (deadline) => this.writeWithin(deadline, additions));
  }

  private async writeWithin(deadline: Deadline, all: readonly Addition[]): Promise<void> {
    const { caller, clock, random, history } = this.coordinator;
    const { key } = this;
    let additions = all;
    for (let conflicts = 0; ; conflicts++) {
      const { value, exists } = this.known;
      // An addition that would leave the safe range fails alone.
      let total = value;
      const totals = additions.map(({ amount }) =>
        Number.isSafeInteger(total + amount) ? (total += amount) : null,
      );
      const unchanged = exists ? compare.value(key).equals(String(value)) : compare.missing(key);
      const hasBatch = additions.some(({ isBatch }) => isBatch);
      // The store decides, so a batch cannot land in a restored store that this process does not know of yet.
      const needsRaised = exists && hasBatch;
      const raised = needsRaised ? [compare.modRevision(key).greaterThan(lostRevisionOperand)] : [];
      // Any put counts as a raise.
      const isRead = exists && additions.every(({ amount }) => amount === 0);
      const sentMs = clock.now();
      const result = await beginTxn(caller)
        .if(unchanged, ...raised)
        .do(isRead ? op.get(key) : op.put(key, String(total)))
        .else(op.get(key))
        .commit(hasBatch ? archivedWrite : {});
      if (result.succeeded) {
        this.known = { value: total, exists: true };
        this.yieldToOthers(sentMs);
        history.noteWrite(key, result.revision);
        for (const [index, addition] of additions.entries()) {
          const after = totals[index] ?? null;
          if (after !== null) addition.result.resolve(after);
          else
            addition.result.reject(
              new ClientError(
                "invalid",
                `adding ${addition.amount} would take ${this.subject} beyond the safe integers`,
              ),
            );
        }
        return;
      }
      this.known = this.read(result.results[0]);
      if (needsRaised && this.known.exists && this.known.value === value) {
        for (const { isBatch, result: batch } of additions)
          if (isBatch) batch.reject(this.unraisedError(value));
        additions = additions.filter(({ isBatch }) => !isBatch);
        if (additions.length === 0) return;
      } else if (deadline.leftMs() <= 0)
        throw busyError(
          `${this.subject} is busy: other replicas have changed it ${conflicts + 1} times during one write`,
        );
      if (conflicts < 4 || random() < 0.5) continue;
      await pause(clock, random() * writeIntervalMs * 2, caller.lifetime);
      this.known = this.read(await get(caller, key, {}));
    }
  }

  private unraisedError(value: number): ClientError {
    const text = `${this.subject} is at ${value}, but the store may have lost writes in a restore or recovery, so next() could repeat numbers`;
    const remedy = `raise the counter above every number in use, once: counter(${JSON.stringify(this.name)}).add(AMOUNT), or put its key ${this.key}`;
    return new ClientError("failed-precondition", text, { remedy });
  }

  private read(keyValue: KeyValue | null): Stored {
    if (keyValue === null) return { value: 0, exists: false };
    const value = Number(keyValue.text());
    if (Number.isSafeInteger(value) && String(value) === keyValue.text()) return { value, exists: true };
    throw new ClientError("invalid", `the key ${this.key} of ${this.subject} does not hold an integer`, {
      remedy: "write or delete the key",
    });
  }
}

type Stored = { readonly value: number; readonly exists: boolean };
