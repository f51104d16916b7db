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
import { DueQueue, type Place } from "./due-queue.ts";
import { kindOf, type Task, type TaskKind } from "./task.ts";

const ChangeKind = { remove: 0, add: 1, defer: 2 } as const;

/** The tasks by key, and by due time. Each name has a queue of its own, so tasks that nobody can run delay no others. */
export class TaskTable {
  /** The tasks that have a failure, by key. */
  readonly failing = new Map<string, Task>();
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

  /** The queues that have tasks, by name. */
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
  apply(changes: Uint8Array): void {
    for (const reader = new ByteReader(changes); reader.remaining > 0;) {
      const [kind, key] = [reader.u8(), reader.exactText()];
      if (kind > ChangeKind.defer) throw new FormatError(`a change of a task has the unknown kind ${kind}`);
      const before = this.remove(key);
      const base =
        kind === ChangeKind.add
          ? { name: reader.exactText(), input: new Uint8Array(reader.block()), index: reader.varint() }
          : before;
      if (base === null) throw new FormatError("a change refers to a task that the machine lacks");
      if (kind === ChangeKind.remove) continue;
      const [dueMs, attempts, failure] = [reader.varint(), reader.varint(), reader.exactText() || null];
      this.add({ key, name: base.name, input: base.input, index: base.index, dueMs, attempts, failure });
    }
  }

  private add(task: Task): void {
    const queues = this.queues[kindOf(task)];
    const queue = queues.get(task.name) ?? new DueQueue();
    queues.set(task.name, queue);
    this.places.set(task.key, queue.add(task));
    if (task.failure !== null) this.failing.set(task.key, task);
  }

  private remove(key: string): Task | null {
    const place = this.places.get(key);
    if (place === undefined) return null;
    const { queue, task } = place;
    this.places.delete(key);
    this.failing.delete(key);
    queue.remove(place);
    if (queue.first === undefined) this.queues[kindOf(task)].delete(task.name);
    return task;
  }
}
