/**
 * A task is a timer or an effect: work that a command has left for later. It is a row beside the machine's state.
 */

import { objectHeapBytes, primitiveHeapBytes } from "../heap-size.ts";

export type TaskKind = "timer" | "effect";

/** A row never changes: an entry replaces it. Checkpoints store these fields. */
export type Task = {
  /** `timer/KEY` or `effect/ID`. */
  readonly key: string;
  /** Of the timer's command, or of the effect's handler. */
  readonly name: string;
  /** From `writeValue`. */
  readonly input: Uint8Array;
  /** That of the command that has left the task. */
  readonly index: number;
  /** By the machine's `nowMs`: the time of the next attempt, which for a claimed effect is the end of the claim. */
  readonly dueMs: number;
  /** How often a timer has failed, or an effect was claimed. */
  readonly attempts: number;
  /** Why the latest attempt that has ended has failed; null if none has. See also `failure-texts.ts`. */
  readonly failure: string | null;
  /** The replica that has made the task, or its latest attempt. The table adds it, and checkpoints of release 0.8.0 lack it. */
  readonly replicaId?: string | undefined;
};

/** How long the handler of an effect may run. */
export const handlerMs = 30_000;
/** A claim keeps other replicas from an effect for this long. The margin lets its replica log a timeout before the next one takes it. */
export const claimMs = handlerMs + 400;

/** The row, its fields, and its places in the table and the queue. */
const rowHeapBytes = objectHeapBytes.plain + objectHeapBytes.bytes + 280;
/** In a checkpoint: the names of the fields, and the numbers. */
const rowOverheadBytes = 100;

export function taskKey(kind: TaskKind, id: string): string {
  return `${kind}/${id}`;
}

export function kindOf({ key }: Task): TaskKind {
  return key.startsWith("timer/") ? "timer" : "effect";
}

/** Whether the task has had an attempt. */
export function isRetry({ attempts, failure }: Task): boolean {
  return attempts > 0 || failure !== null;
}

/** Whether the task must wait for those that are due before it, whichever replica has made them. */
export function isOrdered(task: Task): boolean {
  return kindOf(task) === "timer" && !isRetry(task);
}

/** The key that `setTimer` has got, or the ID of an effect. */
export function idOf({ key }: Task): string {
  return key.slice(key.indexOf("/") + 1);
}

/** About the size of a row in a checkpoint; 0 for none. */
export function taskBytes(task: Task | null): number {
  return task === null ? 0 : rowOverheadBytes + task.key.length + task.name.length + task.input.length;
}

/** An estimate of the memory of a row; 0 for none. */
export function taskHeapBytes(task: Task | null): number {
  if (task === null) return 0;
  const { key, name, input, failure } = task;
  return rowHeapBytes + primitiveHeapBytes(key) + name.length + input.length + primitiveHeapBytes(failure);
}
