/**
 * The third argument of a command. Its functions are not enumerable, so a command can store or return its context as plain data.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { findIdProblem, idLengthMax } from "../command-ledger.ts";
import type { SharedCommandContext } from "../define-machine.ts";
import type { Transaction } from "../transaction.ts";
import { Encoder } from "../value-codec.ts";
import { type Task, taskHeapBytes, taskKey } from "./task.ts";
import type { TaskIds } from "./task-ids.ts";

const inputBytesMax = 1024 * 1024;
/** A hundred years. */
const afterMsMax = 100 * 366 * 24 * 3_600_000;

const rejecting = (name: string): PropertyDescriptor => ({
  value(): never {
    throw new Error(`${name} works only in cluster.machine, and not with startMember`);
  },
});
const rejections = {
  setTimer: rejecting("setTimer"),
  clearTimer: rejecting("clearTimer"),
  emit: rejecting("emit"),
};

/** The context of a command that every member or replica runs. Its `setTimer`, `clearTimer` and `emit` throw. */
export function contextWithoutTasks(fields: {
  readonly index: number;
  readonly nowMs?: number;
}): SharedCommandContext {
  // Each member pays for this in each command, and `defineProperties` takes almost twice as long.
  Object.defineProperty(fields, "setTimer", rejections.setTimer);
  Object.defineProperty(fields, "clearTimer", rejections.clearTimer);
  return Object.defineProperty(fields, "emit", rejections.emit) as SharedCommandContext;
}

/** What a command needs to leave tasks. */
export type TaskScope = Pick<SharedCommandContext, "index" | "nowMs"> & {
  readonly transaction: Transaction;
  /** The commands that a timer may name. */
  readonly commands: object;
  readonly ids: TaskIds;
  /** Gets the timers that the command sets or clears and the effects that it emits, by key. */
  readonly changes: Map<string, Task | null>;
  /** Gets the memory of the tasks so far, and throws to end a command that has too many. */
  readonly checkMemory: (heapBytes: number) => void;
};

/** The context of one run of a command in the log of changes. Its functions throw TypeError or RangeError for a bad argument. */
export function contextWithTasks(scope: TaskScope): SharedCommandContext {
  const { index, nowMs, transaction, commands, changes, ids } = scope;
  let heapBytes = 0;
  const put = (key: string, task: Task | null): void => {
    if (!transaction.isRunning)
      throw new TypeError("setTimer, clearTimer and emit work only until their command returns");
    scope.checkMemory((heapBytes += taskHeapBytes(task)));
    changes.set(key, task);
  };
  const encode = (name: string, value: unknown): ByteWriter => {
    const writer = new ByteWriter();
    if (
      !new Encoder(writer, [[`the input of ${name}`, value]], transaction.presentRules).writeAll(
        inputBytesMax,
      )
    )
      throw new RangeError(`the input of ${name} exceeds 1 MiB; keep the data in the state, and pass a key`);
    return writer;
  };
  const add = (key: string, name: string, input: Uint8Array, afterMs: number): void =>
    put(key, { key, name, input, index, dueMs: nowMs + afterMs, attempts: 0, failure: null });
  const setTimer: SharedCommandContext["setTimer"] = (key, timer) => {
    const { afterMs, command, input, ...others } = { ...timer };
    const [unknown] = Object.keys(others);
    if (unknown !== undefined)
      throw new TypeError(`setTimer has no option ${unknown}; there are afterMs, command, input`);
    if (typeof afterMs !== "number" || !(afterMs <= afterMsMax))
      throw new RangeError(
        `afterMs must be a number of milliseconds, up to 100 years, not ${String(afterMs)}`,
      );
    if (typeof command !== "string" || !Object.hasOwn(commands, command))
      throw new TypeError(
        `a timer's command must be one of ${Object.keys(commands).join(", ")}, not ${command}`,
      );
    checkText("a timer's key", key);
    const seeded = encode(command, input).raw(ids.ofTimer(key, command)).copy();
    add(taskKey("timer", key), command, seeded, Math.max(0, Math.ceil(afterMs)));
  };
  const clearTimer: SharedCommandContext["clearTimer"] = (key) =>
    put(taskKey("timer", checkText("a timer's key", key)), null);
  const emit: SharedCommandContext["emit"] = (name, input) => {
    const encoded = encode(checkText("an effect's name", name), input).copy();
    add(taskKey("effect", ids.ofEffect(name, encoded)), name, encoded, 0);
  };
  return Object.defineProperties(
    { index, nowMs },
    { setTimer: { value: setTimer }, clearTimer: { value: clearTimer }, emit: { value: emit } },
  ) as SharedCommandContext;
}

function checkText(what: string, text: string): string {
  if (findIdProblem(text) === null) return text;
  throw new TypeError(`${what} must be a string of 1 to ${idLengthMax} characters`);
}
