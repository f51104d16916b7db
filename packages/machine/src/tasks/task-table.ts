/**
 * A machine's timers and effects. Only entries of the log change the table.
 *
 * ```
 *  changes  for each task: kind, key, and then for kind 1 (add) name, input as a block, index; for kinds 1 and 2 (defer) due time,
 *           attempts, failure or an empty text. Kind 0 removes the task.
 * ```
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import type { ChangeEntry } from "../change-entry.ts";
import { DueQueue, type Place } from "./due-queue.ts";
import { hasFailureText } from "./failure-texts.ts";
import { isOrdered, isRetry, kindOf, type Task, type TaskKind } from "./task.ts";

const ChangeKind = { remove: 0, add: 1, defer: 2 } as const;

/**
 * The tasks by key, and by due time. Each name has queues of its own, so tasks that nobody can run delay no others. Ordered tasks share
 * one. The others are divided by `replicaId`, and into first attempts and retries, so that all tasks of a queue have one owner.
 */
export class TaskTable {
  /** The tasks that have a failure, by key. */
  readonly failing = new Map<string, Task>();
  /** Called when a replica's entry takes the first task of a queue, and that task is due. */
  readonly onTake = new Set<(task: Task, replicaId: string) => void>();
  /** Those of them that have kept their errors' texts. */
  readonly explained = new Map<string, Task>();
  private readonly places = new Map<string, Place>();
  private readonly queues = { timer: new Map<string, DueQueue>(), effect: new Map<string, DueQueue>() };

  constructor(tasks: Iterable<Task> = []) {
    for (const task of tasks) this.add(task);
  }

  get size(): number {
    return this.places.size;
  }

  get(key: string): Task | null {
    return this.places.get(key)?.task ?? null;
  }

  /** All tasks, in an order that only the log decides. */
  list(): Task[] {
    return Array.from(this.places.values(), ({ task }) => task);
  }

  /** The queues that have tasks. */
  queuesOf(kind: TaskKind): ReadonlyMap<string, DueQueue> {
    return this.queues[kind];
  }

  /** Encodes the changes that replace these tasks. Null removes one. */
  encode(changed: ReadonlyMap<string, Task | null>): Uint8Array {
    const writer = new ByteWriter();
    for (const [key, task] of changed) {
      const before = this.get(key);
      if (task === null) {
        if (before !== null) writer.u8(ChangeKind.remove).text(key);
        continue;
      }
      if (task.input === before?.input) writer.u8(ChangeKind.defer).text(key);
      else writer.u8(ChangeKind.add).text(key).text(task.name).block(task.input).varint(task.index);
      writer
        .varint(task.dueMs)
        .varint(task.attempts)
        .text(task.failure ?? "");
    }
    return writer.view();
  }

  /** Applies what {@link encode} has returned for the same table. @throws FormatError, and the table is then unusable */
  apply({ tasks: changes, proposer, nowMs }: Pick<ChangeEntry, "tasks" | "proposer" | "nowMs">): void {
    // A proposer's name is its replica's ID, a dot and a revision.
    const [writer = ""] = proposer.split(".");
    for (const reader = new ByteReader(changes); reader.remaining > 0;) {
      const [kind, key] = [reader.u8(), reader.exactText()];
      if (kind > ChangeKind.defer) throw new FormatError(`a change of a task has the unknown kind ${kind}`);
      const place = this.places.get(key);
      if (place?.at === 0 && place.task.dueMs <= nowMs)
        for (const listener of this.onTake) listener(place.task, writer);
      const before = this.remove(key);
      const base =
        kind === ChangeKind.add
          ? { name: reader.exactText(), input: new Uint8Array(reader.block()), index: reader.varint() }
          : before;
      if (base === null) throw new FormatError("a change refers to a task that the machine lacks");
      if (kind === ChangeKind.remove) continue;
      const [dueMs, attempts, failure] = [reader.varint(), reader.varint(), reader.exactText() || null];
      const isNewWork = kind === ChangeKind.add || attempts > (before?.attempts ?? 0);
      const replicaId = isNewWork ? writer : before?.replicaId;
      const { name, input, index } = base;
      this.add({ key, name, input, index, dueMs, attempts, failure, replicaId });
    }
  }

  private add(task: Task): void {
    const [queues, queueKey] = [this.queues[kindOf(task)], queueKeyOf(task)];
    const queue = queues.get(queueKey) ?? new DueQueue();
    queues.set(queueKey, queue);
    this.places.set(task.key, queue.add(task));
    if (task.failure !== null) this.failing.set(task.key, task);
    if (hasFailureText(task)) this.explained.set(task.key, task);
  }

  private remove(key: string): Task | null {
    const place = this.places.get(key);
    if (place === undefined) return null;
    const { queue, task } = place;
    this.places.delete(key);
    this.failing.delete(key);
    this.explained.delete(key);
    queue.remove(place);
    if (queue.first === undefined) this.queues[kindOf(task)].delete(queueKeyOf(task));
    return task;
  }
}

function queueKeyOf(task: Task): string {
  return isOrdered(task) ? task.name : `${task.name}\0${task.replicaId ?? ""}\0${isRetry(task)}`;
}
