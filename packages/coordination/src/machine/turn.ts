/**
 * One writer's place among those that wait for the log. A writer whose entry is rejected takes a turn, and nobody writes while an older
 * turn exists. So each gets its share, and its commands rarely run twice. A busy writer takes its next turn together with its entry.
 */

import type { InnerOptions } from "@quorate/etcd-client/caller";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { releaseTimeoutMs } from "@quorate/etcd-client/lease";
import { type Operation, op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import type { LogFollower } from "./log-follower.ts";
import type { MachineContext } from "./machine-context.ts";
import { machineKeys, positionAt, readHead, readTurn, type TurnRecord } from "./machine-layout.ts";
import type { RunningReplicas } from "./running-replicas.ts";
import type { PendingWrite } from "./stored-chunks.ts";

/** How often a writer that waits reads the turns, and the least time that it gives the first one. */
const patienceMsMin = 250;
const patienceMsMax = 600_000;

type Turns = { readonly keyValues: readonly KeyValue[] };

/**
 * Takes, waits for and gives up one writer's position in the queue for the log. Its calls throw ClientError, and must not overlap.
 *
 * A writer counts the entries of those ahead of it, so it needs no watch of the turns. Turns serve only fairness. Deleting one is always
 * safe, so they have no lease, and a writer deletes the first one if it is not used.
 */
export class Turn {
  /** How long the work took the last time, from the start of the turn to the write. */
  workMs = 0;
  private readonly context: MachineContext;
  private readonly follower: LogFollower;
  private readonly replicas: RunningReplicas;
  private readonly all: { readonly prefix: string };
  private readonly key: string;
  /** That of the key's latest write, which orders the turns; 0 if the key is not known to exist. */
  private revision = 0;
  private mayHaveKey = false;
  /** The oldest turn ahead of this one, and since when that has been first. */
  private first: { readonly stored: KeyValue; readonly sinceMs: number } | null = null;
  /** The log's position once each writer ahead has written. */
  private duePosition = 0;
  /** The follower's count of passes when the turns were last read. */
  private passes = 0;
  /** When other writers were last known to wait. */
  private contendedAtMs = Number.NEGATIVE_INFINITY;
  private writeMs = 0;
  /** How often others have deleted this turn since it was last used. */
  private evictions = 0;

  constructor(context: MachineContext, follower: LogFollower, replicas: RunningReplicas) {
    this.context = context;
    this.follower = follower;
    this.replicas = replicas;
    this.all = { prefix: context.prefix + machineKeys.turns };
    this.key = this.all.prefix + context.keys.uniqueName();
  }

  /** Whether a write is likely to succeed now. */
  get isDue(): boolean {
    if (this.revision === 0) return this.context.coordinator.clock.now() - this.contendedAtMs > this.neededMs;
    return this.first === null || (this.follower.state?.position ?? 0) >= this.duePosition;
  }

  /** Takes a turn, or waits a while for it. */
  async wait(): Promise<void> {
    if (this.revision === 0) return this.join();
    await this.context.until(() => this.isDue || this.follower.passes !== this.passes, patienceMsMin);
    if (!this.isDue) await this.poll();
  }

  /** Resolves when no other writer is ahead. */
  async acquire(signal: AbortSignal | undefined): Promise<void> {
    while (this.revision === 0 || this.first !== null) {
      signal?.throwIfAborted();
      await (this.revision > 0 && this.isDue ? this.poll() : this.wait());
    }
  }

  /** Takes a turn, or keeps the one that it has, and waits for the entries that the state lacks. */
  join(): Promise<void> {
    this.mayHaveKey = true;
    const { caller } = this.context.coordinator;
    return this.refresh([beginTxn(caller).if(compare.missing(this.key)).do(this.put()).nested()]);
  }

  /**
   * Commits the entry for a position if no other writer is ahead, and resolves to its revision. Otherwise it resolves to null.
   * `expectsMore` says whether the writer will probably have another entry at once.
   */
  async commit(
    write: PendingWrite,
    position: number,
    expectsMore: boolean,
    onUnknown: () => void,
  ): Promise<number | null> {
    const { coordinator, serving } = this.context;
    const { key, all, mayHaveKey } = this;
    const { passes } = this.follower;
    const oldest = compare.modRevision(all);
    const isFirst = this.revision === 0 ? oldest.equals(0) : oldest.greaterThan(this.revision - 1);
    // Only a read that has found no other turn ends that.
    const continues = expectsMore && this.contendedAtMs > Number.NEGATIVE_INFINITY;
    const turnSteps = mayHaveKey ? [continues ? this.put() : op.delete(key), op.range(all)] : [];
    const startMs = coordinator.clock.now();
    const options: InnerOptions = { signal: serving, onUnknown };
    const { succeeded, results, revision } = await beginTxn(coordinator.caller)
      .if(...write.guards, isFirst)
      .do(...write.operations, ...turnSteps)
      .commit(options);
    // One write that has waited out an election says little about the next.
    this.writeMs = Math.min(coordinator.clock.now() - startMs, 2 * this.writeMs + patienceMsMin / 4);
    if (!succeeded) return null;
    [this.revision, this.evictions, this.mayHaveKey] = [0, 0, mayHaveKey && continues];
    this.note(mayHaveKey ? (results.at(-1) as Turns).keyValues : [], position, passes);
    return revision;
  }

  /** Gives up the turn, and tells those who count on its entry. Never rejects: others delete a turn that is left. */
  async leave(): Promise<void> {
    if (!this.mayHaveKey) return;
    [this.revision, this.mayHaveKey] = [0, false];
    const { coordinator, prefix } = this.context;
    // A machine that was removed gets no key again.
    await beginTxn(coordinator.caller)
      .if(compare.exists(prefix + machineKeys.head))
      .do(op.delete(this.key), op.put(prefix + machineKeys.pass, ""))
      .else(op.delete(this.key))
      .commit({ timeoutMs: releaseTimeoutMs, repeatable: true })
      .catch(() => undefined);
  }

  private get neededMs(): number {
    return Math.max(patienceMsMin, 4 * this.writeMs + 2 * this.workMs);
  }

  /** Reads the turns again, and deletes the first one if its time is up. */
  private poll(): Promise<void> {
    const { caller, clock } = this.context.coordinator;
    if (this.first === null) return this.refresh([]);
    const { stored, sinceMs } = this.first;
    const { holder, patienceMs } = readTurn(stored.text());
    // The record of a replica that has died expires sooner than a long patience.
    const limitMs = Math.max(
      patienceMsMin,
      4 * this.writeMs,
      this.replicas.isRunning(holder) ? patienceMs : 0,
    );
    if (clock.now() - sinceMs < limitMs) return this.refresh([]);
    const isSame = compare.modRevision(stored.key).equals(stored.modRevision);
    return this.refresh([beginTxn(caller).if(isSame).do(op.delete(stored.key)).nested()]);
  }

  private async refresh(writes: readonly Operation<unknown>[]): Promise<void> {
    const { coordinator, serving, keys } = this.context;
    const [check, { passes }] = [this.follower.beginCheck(), this.follower];
    const { results } = await beginTxn(coordinator.caller)
      .do(...writes, ...keys.getEnds(), op.range(this.all))
      .commit({ signal: serving, repeatable: true });
    const [head, tip, { keyValues }] = results.slice(-3) as [KeyValue | null, KeyValue | null, Turns];
    const parsed = head && readHead(head.text());
    const position =
      parsed === null ? 0 : positionAt(parsed, tip && { value: tip.text(), version: tip.version });
    this.note(keyValues, position, passes);
    // The entry may have lost to a writer without a turn.
    this.contendedAtMs = coordinator.clock.now();
    await check({ head, tip });
  }

  /** Takes in the turns that the store has had while its log was at a position. */
  private note(turns: readonly KeyValue[], position: number, passes: number): void {
    const nowMs = this.context.coordinator.clock.now();
    const sorted = turns.toSorted((one, other) => one.modRevision - other.modRevision);
    const at = sorted.findIndex((one) => one.keyText() === this.key);
    const [own, stored] = [sorted[at], at > 0 ? sorted[0] : undefined];
    if (this.revision > 0 && own?.modRevision !== this.revision) this.evictions++;
    this.revision = own?.modRevision ?? 0;
    this.contendedAtMs = sorted.length > (own === undefined ? 0 : 1) ? nowMs : Number.NEGATIVE_INFINITY;
    if (stored?.modRevision !== this.first?.stored.modRevision)
      this.first = stored === undefined ? null : { stored, sinceMs: nowMs };
    [this.duePosition, this.passes] = [position + Math.max(0, at), passes];
  }

  /** A writer that others have overtaken asks for more time, so that no command is too slow to ever take effect. */
  private put(): Operation<unknown> {
    const patienceMs = Math.ceil(Math.min(patienceMsMax, this.neededMs * 2 ** this.evictions));
    return op.put(
      this.key,
      JSON.stringify({ holder: this.context.keys.id, patienceMs } satisfies TurnRecord),
    );
  }
}
