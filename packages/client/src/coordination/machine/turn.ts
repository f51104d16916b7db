/**
 * One writer's place among those that wait for the log. A writer whose entry is rejected takes a turn, and nobody writes while an older
 * turn exists. So each gets its share, and its commands rarely run twice.
 *
 * Turns serve only fairness. Deleting one is always safe, so they have no lease, and a writer deletes the first one if it is not used.
 */

import type { Compare } from "@quorate/etcd-api";
import type { InnerOptions } from "../../calls/caller.ts";
import type { KeyValue } from "../../keys/key-value.ts";
import { type Operation, op } from "../../keys/operation.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import { releaseTimeoutMs } from "../../leases/lease.ts";
import type { LogFollower } from "./log-follower.ts";
import type { MachineContext } from "./machine-context.ts";
import { machineKeys, positionAt, readHead, readTurn, type TurnRecord } from "./machine-layout.ts";
import type { RunningReplicas } from "./running-replicas.ts";
import type { PendingWrite } from "./stored-chunks.ts";

/** How often a writer that waits reads the turns, and the least time that it gives the first one. */
const patienceMsMin = 250;
const patienceMsMax = 600_000;

type Queue = readonly [
  KeyValue | null,
  KeyValue | null,
  { readonly keyValues: readonly KeyValue[] },
  ...unknown[],
];

/** See the top of this file. Its calls throw ClientError, and must not overlap. */
export class Turn {
  /** How long the work took the last time, from the start of the turn to the write. */
  workMs = 0;
  private readonly context: MachineContext;
  private readonly follower: LogFollower;
  private readonly replicas: RunningReplicas;
  private readonly turns: string;
  private readonly key: string;
  /** Of this writer's key; 0 if it is not known to have one. */
  private createRevision = 0;
  private mayHaveKey = false;
  /** The oldest turn ahead of this one, and since when that has been first. */
  private first: (TurnRecord & { readonly stored: KeyValue; readonly sinceMs: number }) | null = null;
  /** The log's position once each writer ahead has written. */
  private duePosition = 0;
  /** When other writers were last known to wait. */
  private contendedAtMs = Number.NEGATIVE_INFINITY;
  private writeMs = 0;
  /** How often others have deleted this turn since it was last used. */
  private evictions = 0;

  constructor(context: MachineContext, follower: LogFollower, replicas: RunningReplicas) {
    this.context = context;
    this.follower = follower;
    this.replicas = replicas;
    this.turns = context.prefix + machineKeys.turns;
    this.key = this.turns + context.keys.uniqueName();
  }

  /** Whether a write is likely to succeed now. */
  get isDue(): boolean {
    if (this.createRevision === 0)
      return this.context.coordinator.clock.now() - this.contendedAtMs > patienceMsMin;
    return this.first === null || (this.follower.state?.position ?? 0) >= this.duePosition;
  }

  /** Takes a turn, or waits a while for it. */
  async wait(): Promise<void> {
    if (this.createRevision === 0) return this.join();
    if (!(await this.context.until(() => this.isDue, patienceMsMin))) await this.poll();
  }

  /** Resolves when no other writer is ahead. */
  async acquire(signal: AbortSignal | undefined): Promise<void> {
    while (this.createRevision === 0 || this.first !== null) {
      signal?.throwIfAborted();
      const wasDue = this.createRevision > 0 && this.isDue;
      await (wasDue ? this.poll() : this.wait());
    }
  }

  async join(): Promise<void> {
    const check = this.follower.beginCheck();
    const { results } = await this.send(
      beginTxn(this.context.coordinator.caller).do(this.put(), ...this.reads()),
    );
    await this.note(results.slice(1) as unknown as Queue, check);
  }

  /** Commits a write if no other writer is ahead, and resolves to its revision. Otherwise it takes a turn, and resolves to null. */
  async commit({ guards, operations }: PendingWrite, onUnknown: () => void): Promise<number | null> {
    const { caller, clock } = this.context.coordinator;
    const all = { prefix: this.turns };
    const isFirst: Compare =
      this.createRevision === 0
        ? compare.createRevision(all).equals(0)
        : compare.createRevision(all).greaterThan(this.createRevision - 1);
    const leaving: readonly Operation<unknown>[] =
      this.createRevision === 0 ? [] : [op.delete(this.key), op.range(all, { countOnly: true })];
    const check = this.follower.beginCheck();
    const txn = beginTxn(caller)
      .if(...guards, isFirst)
      .do(...leaving, ...operations)
      .else(this.put(), ...this.reads());
    const { succeeded, results, revision } = await this.send(txn, onUnknown);
    if (!succeeded) return this.note(results.slice(1) as unknown as Queue, check).then(() => null);
    const isContended = leaving.length > 0 && (results[1] as { readonly count: number }).count > 0;
    this.contendedAtMs = isContended ? clock.now() : Number.NEGATIVE_INFINITY;
    [this.createRevision, this.mayHaveKey, this.evictions] = [0, false, 0];
    return revision;
  }

  /** Gives up the turn. Never rejects: others delete a turn that is left. */
  async leave(): Promise<void> {
    if (!this.mayHaveKey) return;
    [this.createRevision, this.mayHaveKey] = [0, false];
    const txn = beginTxn(this.context.coordinator.caller).do(op.delete(this.key));
    await txn.commit({ timeoutMs: releaseTimeoutMs, repeatable: true }).catch(() => undefined);
  }

  /** Reads the turns again, and deletes the first one if its time is up. */
  private async poll(): Promise<void> {
    const { coordinator, serving } = this.context;
    const { first } = this;
    const reads = this.reads();
    let txn = beginTxn(coordinator.caller)
      .do(...reads)
      .else(...reads);
    // The record of a replica that has died expires sooner than a long patience.
    const patienceMs = first !== null && this.replicas.isRunning(first.holder) ? first.patienceMs : 0;
    if (
      first !== null &&
      coordinator.clock.now() - first.sinceMs >= Math.max(patienceMsMin, 4 * this.writeMs, patienceMs)
    ) {
      const { key, createRevision } = first.stored;
      txn = beginTxn(coordinator.caller)
        .if(compare.createRevision(key).equals(createRevision))
        .do(op.delete(key), ...reads)
        .else(...reads) as unknown as typeof txn;
    }
    const check = this.follower.beginCheck();
    const { results } = await txn.commit({ signal: serving, repeatable: true });
    await this.note(results.slice(-reads.length) as unknown as Queue, check);
  }

  private async note(
    [head, tip, { keyValues }]: Queue,
    check: ReturnType<LogFollower["beginCheck"]>,
  ): Promise<void> {
    const nowMs = this.context.coordinator.clock.now();
    const createRevision = keyValues.find((one) => one.keyText() === this.key)?.createRevision ?? 0;
    if (this.createRevision > 0 && createRevision !== this.createRevision) this.evictions++;
    const ahead = keyValues.filter((one) => one.createRevision < createRevision);
    const [stored] = ahead.sort((one, other) => one.createRevision - other.createRevision);
    const sinceMs =
      stored?.createRevision === this.first?.stored.createRevision ? this.first?.sinceMs : undefined;
    const parsed = head && readHead(head.text());
    this.createRevision = createRevision;
    this.contendedAtMs = nowMs;
    this.first =
      stored === undefined ? null : { ...readTurn(stored.text()), stored, sinceMs: sinceMs ?? nowMs };
    this.duePosition =
      (parsed === null ? 0 : positionAt(parsed, tip && { value: tip.text(), version: tip.version })) +
      ahead.length;
    await check({ head, tip });
  }

  private reads(): readonly Operation<unknown>[] {
    return [...this.context.keys.getEnds(), op.range({ prefix: this.turns })];
  }

  /** A writer that others have overtaken asks for more time, so that no command is too slow to ever take effect. */
  private put(): Operation<unknown> {
    const neededMs = Math.max(patienceMsMin, 4 * this.writeMs + 2 * this.workMs);
    const patienceMs = Math.ceil(Math.min(patienceMsMax, neededMs * 2 ** this.evictions));
    return op.put(
      this.key,
      JSON.stringify({ holder: this.context.keys.id, patienceMs } satisfies TurnRecord),
    );
  }

  private async send<Result>(
    txn: { commit(options: InnerOptions): Promise<Result> },
    onUnknown = (): void => undefined,
  ): Promise<Result> {
    const { coordinator, serving } = this.context;
    const startMs = coordinator.clock.now();
    this.mayHaveKey = true;
    const result = await txn.commit({ signal: serving, onUnknown });
    // One write that has waited out an election says nothing about the next.
    this.writeMs = Math.min(coordinator.clock.now() - startMs, 2 * this.writeMs + patienceMsMin / 4);
    return result;
  }
}
