/**
 * Bounds the texts of tasks' errors in total. A failure needs no room, so it must not grow a full machine.
 */

import type { Task } from "./task.ts";

/** The `failure` of a task whose error's text is not kept. A text of one character takes no memory of its own. */
const omittedFailure = "?";

const lengthMax = 200;
/** So many tasks keep their texts. As many again do if they are the only ones of their names, so that a flood hides no other error. */
const textsMax = 100;

export function hasFailureText({ failure }: Task): boolean {
  return failure !== null && failure !== omittedFailure;
}

/** A task's failure, for an operator. */
export function describeFailure({ failure }: Task): string | null {
  return failure === omittedFailure
    ? "its error is not stored, because many tasks fail; see onError"
    : failure;
}

/** Decides which of one entry's failures keep their texts. */
export class FailureTexts {
  private readonly stored: ReadonlyMap<string, Task>;
  /** The names of the tasks that get their first text in this entry. */
  private readonly added: string[] = [];

  /** `stored` has the table's tasks with a text, by key. */
  constructor(stored: ReadonlyMap<string, Task>) {
    this.stored = stored;
  }

  /** The `failure` to store for a task's error. */
  admit({ key, name }: Task, message: string): string {
    const { stored, added } = this;
    const count = stored.size + added.length - Number(stored.has(key));
    const isOnlyOfName = (): boolean =>
      !added.includes(name) && ![...stored.values()].some((one) => one.name === name && one.key !== key);
    if (count >= 2 * textsMax || (count >= textsMax && !isOnlyOfName())) return omittedFailure;
    if (!stored.has(key)) added.push(name);
    return message.slice(0, lengthMax).toWellFormed() || "an error without a message";
  }
}
