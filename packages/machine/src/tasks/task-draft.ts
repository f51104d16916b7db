/**
 * What one entry does to a machine's tasks, before it is in the log.
 *
 * Every decision is made on the table to which the entry applies. So replicas may ask for the same step at once, and a task is still
 * fired or claimed by one of them.
 */

import { backoffMs } from "@quorate/foundation";
import { noBytes } from "@quorate/foundation/bytes";
import { DueQueue } from "./due-queue.ts";
import { FailureTexts } from "./failure-texts.ts";
import { claimMs, type Task, type TaskKind, taskBytes, taskHeapBytes } from "./task.ts";
import type { TaskTable } from "./task-table.ts";

/** The tasks that the proposer may take now, earliest first. An entry calls it once. Without one, the proposer takes any. */
export type TaskChoice = () => Iterator<Task, void>;

/** What a replica asks of the tasks, in place of a command. `attempts` identifies a claim. */
export type TaskStep =
  /** Runs the command of the earliest timer that is due. */
  | { readonly kind: "fire"; readonly choose?: TaskChoice }
  /** Claims the earliest effect of a name that is due. Its result is a {@link Claim}. */
  | { readonly kind: "claim"; readonly name: string; readonly choose?: TaskChoice }
  | { readonly kind: "remove"; readonly key: string }
  /** Ends a claim. Without a failure, the effect is due again at once. */
  | {
      readonly kind: "release";
      readonly key: string;
      readonly attempts: number;
      readonly failure: string | null;
    };

/** An effect that a replica has claimed, and the entry's `nowMs`. */
export type Claim = { readonly key: string; readonly attempts: number; readonly nowMs: number };

/** Tasks by key. Null stands for one that is removed. */
export type TaskChanges = ReadonlyMap<string, Task | null>;

const retryLimits = { firstMs: 1_000, maxMs: 3_600_000 };

/** How long a task waits after so many failed attempts. */
export function retryAfterMs(attempts: number): number {
  return backoffMs(attempts, retryLimits);
}

/** Collects the changes of an entry's commands and steps to a table, which stays as it is. */
export class TaskDraft {
  /** By how much the tasks have grown in memory, and the size of those that were added. */
  heapBytes = 0;
  addedBytes = 0;
  private readonly table: TaskTable;
  private readonly nowMs: number;
  private readonly texts: FailureTexts;
  private readonly changed = new Map<string, Task | null>();
  /** Where the search for due tasks has stopped: for timers under null, and for effects by name. */
  private readonly searches = new Map<string | null, Iterator<Task, void>>();

  constructor(table: TaskTable, nowMs: number) {
    this.table = table;
    this.nowMs = nowMs;
    this.texts = new FailureTexts(table.explained);
  }

  /** By how many bytes these changes would grow a checkpoint, or the memory. */
  growthOf(changes: TaskChanges, sizeOf: (task: Task | null) => number): number {
    let bytes = 0;
    for (const [key, task] of changes) bytes += sizeOf(task) - sizeOf(this.get(key));
    return bytes;
  }

  put(key: string, task: Task | null): void {
    this.heapBytes += taskHeapBytes(task) - taskHeapBytes(this.get(key));
    if (task?.attempts === 0) this.addedBytes += taskBytes(task);
    this.changed.set(key, task);
  }

  /** The next timer that is due, of those whose command is among `commands`. */
  nextTimer(commands: object, choose: TaskChoice | undefined): Task | null {
    return this.nextDue("timer", null, (name) => Object.hasOwn(commands, name), choose);
  }

  /** Keeps a task for a later attempt. */
  fail(task: Task, attempts: number, failure: string): void {
    this.put(task.key, {
      ...task,
      attempts,
      failure: this.texts.admit(task, failure),
      dueMs: this.nowMs + retryAfterMs(attempts),
    });
  }

  /** Takes a step that runs no command. */
  take(step: Exclude<TaskStep, { kind: "fire" }>): Claim | undefined {
    if (step.kind === "claim") return this.claim(step.name, step.choose);
    if (step.kind === "remove") return void this.put(step.key, null);
    const task = this.get(step.key);
    if (task?.attempts !== step.attempts) return undefined;
    if (step.failure !== null) this.fail(task, task.attempts, step.failure);
    else this.put(task.key, { ...task, attempts: task.attempts - 1, dueMs: this.nowMs });
    return undefined;
  }

  encode(): Uint8Array {
    return this.changed.size === 0 ? noBytes : this.table.encode(this.changed);
  }

  private get(key: string): Task | null {
    return this.changed.has(key) ? (this.changed.get(key) ?? null) : this.table.get(key);
  }

  private claim(name: string, choose: TaskChoice | undefined): Claim | undefined {
    const { nowMs } = this;
    const task = this.nextDue("effect", name, (other) => other === name, choose);
    if (task === null) return undefined;
    const attempts = task.attempts + 1;
    const failure =
      task.failure ??
      (attempts > 1 ? this.texts.admit(task, "its replica has not reported an outcome") : null);
    // An effect that ends its process backs off too.
    const dueMs = nowMs + Math.max(claimMs, retryAfterMs(attempts));
    this.put(task.key, { ...task, attempts, failure, dueMs });
    return { key: task.key, attempts, nowMs };
  }

  /** A task that this entry has changed waits for the next one. */
  private nextDue(
    kind: TaskKind,
    search: string | null,
    isWanted: (name: string) => boolean,
    choose: TaskChoice | undefined,
  ): Task | null {
    const tasks =
      this.searches.get(search) ??
      choose?.() ??
      DueQueue.inOrder(
        [...this.table.queuesOf(kind).values()].filter(({ first }) => first && isWanted(first.name)),
      );
    this.searches.set(search, tasks);
    for (let task = tasks.next().value; task && task.dueMs <= this.nowMs; task = tasks.next().value)
      if (!this.changed.has(task.key)) return task;
    return null;
  }
}
