/**
 * A durable counter whose concurrent additions share one write.
 *
 * The store adds where it can. A comparison of the value serves the rest: etcd, encrypted values, the batches of `next`, raises,
 * and every addition that may be an error.
 */

import { checkInteger, checkOptions } from "@quorate/etcd-client/arguments";
import { archivedWrite } from "@quorate/etcd-client/caller";
import { ClientError, toClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { get } from "@quorate/etcd-client/kv";
import { op } from "@quorate/etcd-client/operation";
import { toBytes } from "@quorate/etcd-client/selection";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { additionMagnitudeMax, type Deadline, pause, withDeadline } from "@quorate/foundation";
import { BatchGuard, type Ground, noFloor } from "./batch-guard.ts";
import type { Coordinator } from "./coordinator.ts";
import { busyError, explain } from "./errors.ts";

/** Options of a counter's `next`. */
export type NextOptions = {
  /** How many numbers to reserve when this process has none left. Default: 1,000. */
  readonly batchSize?: number;
};

type Addition = {
  /** A batch reserves numbers for `next`. The amount of a raise is the least value after it. */
  readonly kind: "add" | "batch" | "raise";
  readonly amount: number;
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
  private readonly guard: BatchGuard;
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
    this.guard = new BatchGuard(coordinator.caller, coordinator.settings.prefix, name, this.key);
  }

  /**
   * Adds an integer, which may be negative. Resolves to the value just after this addition, once the addition is durable.
   * @throws {ClientError} `no-quorum`, `busy` or `invalid`. If the error's `outcome` is `unknown`, the addition may have happened.
   */
  async add(amount = 1): Promise<number> {
    checkInteger("the amount", amount, Number.MIN_SAFE_INTEGER);
    return this.enqueue("add", amount);
  }

  /**
   * Sets the counter to `to`, unless it is higher, and lets `next` continue after a restore, recovery or import. Resolves to the value just
   * after that. Pass a number above every ID in use, and above the batches that running processes still hold. The call states that
   * you have checked this, so never make it routinely, as at each start. It is safe to repeat after an error.
   * @throws {ClientError} `no-quorum`, `busy` or `invalid`.
   */
  async raise(to: number): Promise<number> {
    checkInteger("the number", to, 0);
    const value = await this.enqueue("raise", to);
    this.reservedFrom = Math.min(Math.max(this.reservedFrom, to), this.reservedTo);
    return value;
  }

  private enqueue(kind: Addition["kind"], amount: number): Promise<number> {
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
    this.waiting.push({ kind, amount, result });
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
   * gaps and increase only within one process. Never lower a counter that you use with `next`. In a new cluster a counter starts
   * at 1, also when temporary replicas start empty.
   * @throws {ClientError} `failed-precondition` after the store has lost writes, as in a restore, or an import has written the counter, until somebody calls
   * {@link raise}. For a counter that the restored data lack, even a new one, `quorate counter raise --missing` is enough. Otherwise as `add`.
   */
  async next(options: NextOptions = {}): Promise<number> {
    checkOptions("a counter's next", options, { batchSize: true });
    const { batchSize = 1_000 } = options;
    checkInteger("batchSize", batchSize, 1, 1_000_000_000);
    while (this.reservedFrom === this.reservedTo) {
      this.reserving ??= this.enqueue("batch", batchSize)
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
    for (const { kind, amount } of additions) {
      if (kind !== "add") return false;
      sum += amount;
      magnitude += Math.abs(amount);
    }
    // `add(0)` must not become a put.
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
    history.noteWrite(sent.revision);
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
    const { caller, clock, random } = this.coordinator;
    const grounds = this.guard.listGrounds();
    let additions = all;
    const reject = (kinds: readonly Addition["kind"][], error: ClientError): void => {
      for (const { kind, result } of additions) if (kinds.includes(kind)) result.reject(error);
      additions = additions.filter(({ kind }) => !kinds.includes(kind));
    };
    for (let conflicts = 0; additions.length > 0;) {
      const ground = additions.some(({ kind }) => kind === "batch") ? grounds[0] : null;
      if (ground === undefined) {
        reject(["batch"], this.guard.rejection(this.known.exists ? this.known.value : null));
        continue;
      }
      const outcome = await this.tryWrite(additions, ground).catch((error: unknown) => {
        // A user may be allowed to add, but not to use the guard's keys.
        const isGuards = additions.some(({ kind }) => kind !== "add");
        if (!isGuards || toClientError(error).code !== "permission-denied") throw error;
        reject(["batch", "raise"], explain(error, this.subject, { isWrite: true }));
        return "denied";
      });
      if (outcome === "written") return;
      if (outcome === "groundless") grounds.shift();
      if (outcome !== "conflict") continue;
      conflicts++;
      if (deadline.leftMs() <= 0)
        throw busyError(
          `${this.subject} is busy: other replicas have changed it ${conflicts} times during one write`,
        );
      if (conflicts <= 4 || random() < 0.5) continue;
      await pause(clock, random() * writeIntervalMs * 2, caller.lifetime);
      this.known = this.read(await get(caller, this.key, {}));
    }
  }

  /** One transaction from the known value. `ground` is null if no addition is a batch. */
  private async tryWrite(
    additions: readonly Addition[],
    ground: Ground | null,
  ): Promise<"written" | "conflict" | "groundless"> {
    const { caller, clock, history } = this.coordinator;
    const { key, guard } = this;
    const { value, exists } = this.known;
    const hasBatch = ground !== null;
    const terms = hasBatch ? await guard.termsOf(ground, exists) : { conditions: [], floor: noFloor };
    if (terms === null) return "groundless";
    let total = value;
    const totals = additions.map(({ kind, amount }) => {
      const base = kind === "batch" ? Math.max(total, terms.floor) : total;
      const after = kind === "raise" ? Math.max(total, amount) : base + amount;
      // An addition that would leave the safe range fails alone.
      return Number.isSafeInteger(after) ? (total = after) : null;
    });
    const unchanged = exists ? compare.value(key).equals(String(value)) : compare.missing(key);
    const hasRaise = additions.some(({ kind }) => kind === "raise");
    // Migration: in data that release 0.7.0 has restored, any put counts as a raise, and `add(0)` is none.
    const isRead = exists && !hasRaise && additions.every(({ amount }) => amount === 0);
    const marks = hasRaise ? [op.put(guard.raiseKey, String(total)), op.delete(guard.importKey)] : [];
    const sentMs = clock.now();
    const result = await beginTxn(caller)
      .if(unchanged, ...terms.conditions)
      .do(isRead ? op.get(key) : op.put(key, String(total)), ...marks)
      .else(op.get(key))
      .commit(hasBatch || hasRaise ? archivedWrite : {});
    if (!result.succeeded) {
      this.known = this.read(result.results[0]);
      return hasBatch && this.known.exists === exists && this.known.value === value
        ? "groundless"
        : "conflict";
    }
    this.known = { value: total, exists: true };
    if (hasBatch) guard.noteHeld(ground);
    this.yieldToOthers(sentMs);
    history.noteWrite(result.revision);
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
    return "written";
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
