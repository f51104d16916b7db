/**
 * The due tasks that this replica may take: its own, and those of an owner that makes no progress.
 *
 * An owner that has died, is paused, or whose handlers hang takes none of its due tasks. The next replica then takes them, until another
 * replica takes one again. The others count that as progress, so a backlog has one writer however late it is. All this only spreads the work
 * and saves writes: the log decides who gets a task, and replicas may disagree about its owner.
 */

import {
  DueQueue,
  isOrdered,
  isRetry,
  kindOf,
  type Task,
  type TaskKind,
  type TaskTable,
} from "@quorate/machine";
import type { RunningReplica } from "../running-replicas.ts";
import { machineTimeMs, type TaskDeps, usableState } from "./task-deps.ts";
import { findOwnership, type Ownership } from "./task-owners.ts";

/** The order of timers costs an entry at each change of their owner. Once they are this late, one replica fires those of several. */
const lateMs = 1_000;

/** So long before it takes over a retry, a replica logs its time. The owner's clock may be behind, and the log's time counts for all. */
const noticeMs = 1_000;

/** The queues whose first tasks are due and may be taken, and how long it is until a queue may be, or until a notice is due. */
type Survey = {
  readonly ordered: DueQueue[];
  readonly others: DueQueue[];
  readonly waitMs: number;
  readonly isNoticeDue: boolean;
};

/** Follows the owners' progress with a machine's timers, or with the effects of one name. */
export class TaskShare {
  private readonly deps: TaskDeps;
  private readonly kind: TaskKind;
  private readonly isWanted: (name: string) => boolean;
  private table: TaskTable | null = null;
  /** Since when each owner has had a due task without any progress, by the monotonic clock. */
  private readonly stalls = new Map<string, number>();
  /** The machine's time at this replica's latest notice. */
  private noticedMs = 0;
  private known = { serving: [] as readonly RunningReplica[], owners: new Map<string, Ownership>() };

  constructor(deps: TaskDeps, kind: TaskKind, isWanted: (name: string) => boolean) {
    this.deps = deps;
    this.kind = kind;
    this.isWanted = isWanted;
  }

  /** How long it is until this replica may take a task or a notice, if nothing changes. It is infinite without tasks. */
  findWaitMs(): number {
    return this.survey().waitMs;
  }

  /** Whether this replica should write an entry instead of taking a task, so that a retry becomes due for its owner too. True only once. */
  takeNotice(): boolean {
    const { isNoticeDue } = this.survey();
    if (isNoticeDue) this.noticedMs = machineTimeMs(this.deps);
    return isNoticeDue;
  }

  /** The tasks that this replica may take now, earliest first. It looks at most `limit` tasks ahead. The table must not change meanwhile. */
  *choose(limit: number): Generator<Task, void, undefined> {
    const { ordered, others } = this.survey();
    const nowMs = machineTimeMs(this.deps);
    const rest = dueOf(others, nowMs, limit);
    let other = rest.next().value;
    for (const timer of this.cut(dueOf(ordered, nowMs, limit), nowMs)) {
      for (; other && other.dueMs < timer.dueMs; other = rest.next().value) yield other;
      yield timer;
    }
    if (other) yield other;
    yield* rest;
  }

  /** Ends a run of ordered timers, of which this replica may take the first, where another replica is to continue. */
  private *cut(timers: Iterable<Task>, nowMs: number): Generator<Task, void, undefined> {
    let first: Task | undefined;
    const between: Task[] = [];
    for (const timer of timers) {
      first ??= timer;
      const isLate = nowMs - first.dueMs >= lateMs;
      // After a late takeover, the next owners may have died too, and there is no time to wait for each.
      const takesAll = isLate && this.ownershipOf(first).patienceMs > 0;
      between.push(timer);
      if (takesAll || this.patienceLeftMs(timer) <= 0) yield* between.splice(0);
      else if (!isLate) return;
    }
  }

  private survey(): Survey {
    const { deps, stalls } = this;
    this.follow(usableState(deps)?.tasks ?? null);
    const [ordered, others]: [DueQueue[], DueQueue[]] = [[], []];
    const queues = this.table?.queuesOf(this.kind);
    if (queues === undefined || queues.size === 0) {
      stalls.clear();
      return { ordered, others, waitMs: Number.POSITIVE_INFINITY, isNoticeDue: false };
    }
    const nowMs = machineTimeMs(deps);
    const waiting = new Set<string>();
    const loggedMs = Math.max(usableState(deps)?.nowMs ?? 0, this.noticedMs);
    let [waitMs, noticeInMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
    const mayTake = (task: Task): boolean => {
      if (task.dueMs <= nowMs) {
        const { ownerId, patienceMs } = this.ownershipOf(task);
        waiting.add(ownerId);
        if (!stalls.has(ownerId)) stalls.set(ownerId, deps.context.coordinator.clock.now());
        if (isRetry(task) && patienceMs > 0 && task.dueMs > loggedMs)
          noticeInMs = Math.min(noticeInMs, this.patienceLeftMs(task) - noticeMs);
      }
      const leftMs = task.dueMs > nowMs ? task.dueMs - nowMs : this.patienceLeftMs(task);
      waitMs = Math.min(waitMs, leftMs);
      return leftMs <= 0;
    };
    for (const queue of queues.values()) {
      const { first } = queue;
      if (first === undefined || !this.isWanted(first.name)) continue;
      if (isOrdered(first)) ordered.push(queue);
      else if (mayTake(first)) others.push(queue);
    }
    const next = DueQueue.firstOf(ordered);
    const mayBegin = next !== undefined && mayTake(next);
    // An owner's next timer may be behind another's.
    if (next === undefined || next.dueMs > nowMs)
      for (const ownerId of stalls.keys()) if (!waiting.has(ownerId)) stalls.delete(ownerId);
    return {
      ordered: mayBegin ? ordered : [],
      others,
      waitMs: Math.min(waitMs, noticeInMs),
      isNoticeDue: noticeInMs <= 0,
    };
  }

  private follow(table: TaskTable | null): void {
    if (table === this.table) return;
    this.table?.onTake.delete(this.noteTake);
    table?.onTake.add(this.noteTake);
    this.table = table;
    this.stalls.clear();
  }

  private readonly noteTake = (task: Task, replicaId: string): void => {
    const { stalls } = this;
    if (stalls.size === 0 || replicaId === this.deps.context.keys.id) return;
    if (kindOf(task) !== this.kind || !this.isWanted(task.name)) return;
    stalls.delete(this.ownershipOf(task).ownerId);
    stalls.delete(replicaId);
  };

  private patienceLeftMs(task: Task): number {
    const { ownerId, patienceMs } = this.ownershipOf(task);
    const sinceMs = this.stalls.get(ownerId);
    if (patienceMs === 0 || sinceMs === undefined) return patienceMs;
    return sinceMs + patienceMs - this.deps.context.coordinator.clock.now();
  }

  private ownershipOf(task: Task): Ownership {
    const { replicas, context } = this.deps;
    const { serving } = replicas;
    if (serving !== this.known.serving) this.known = { serving, owners: new Map() };
    const key = `${task.replicaId} ${isRetry(task)} ${task.name}`;
    const ownership = this.known.owners.get(key) ?? findOwnership(task, serving, context.keys.id);
    this.known.owners.set(key, ownership);
    return ownership;
  }
}

function* dueOf(queues: readonly DueQueue[], nowMs: number, limit: number): Generator<Task, void, undefined> {
  let count = 0;
  for (const task of DueQueue.inOrder(queues)) {
    if (task.dueMs > nowMs || ++count > limit) return;
    yield task;
  }
}
