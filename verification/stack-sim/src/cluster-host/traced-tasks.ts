/**
 * Wraps the timers and effects of a user's machine. The state lists them too, so that the simulator can check what becomes of each.
 */

import { findIdProblem } from "@quorate/machine";
import type { SharedCommandContext } from "@quorate/machine/define";

/** The input of a traced command. `timer` is the key of the timer that runs it. */
export type TracedCall = { readonly token: string; readonly input: unknown; readonly timer?: string };

/** The input of the one effect that a traced machine emits. A process cannot know the user's names when it opens the machine. */
export type TracedEffect = { readonly token: string; readonly name: string; readonly input: unknown };

export type TracedTasks = {
  /** The timers that are set, by key. */
  readonly timers: Map<string, { readonly token: string; readonly command: string; readonly dueMs: number }>;
  /** The tokens of all effects. */
  readonly effects: string[];
  /** The first timer that has fired when it must not. */
  problem: string | null;
};

/** Records that a timer's command runs. */
export function noteFiring(tasks: TracedTasks, key: string, token: string, nowMs: number): void {
  const timer = tasks.timers.get(key);
  if (timer?.token !== token)
    tasks.problem ??= `the timer ${key} has fired twice, or after it was cleared or replaced`;
  else if (nowMs < timer.dueMs)
    tasks.problem ??= `the timer ${key} has fired ${timer.dueMs - nowMs} ms early`;
  tasks.timers.delete(key);
}

/** The context for the user's command. The real one rejects bad arguments before anything is recorded. */
export function traceContext(
  { timers, effects }: TracedTasks,
  real: SharedCommandContext,
): SharedCommandContext {
  const { index, nowMs } = real;
  let count = 0;
  const setTimer: SharedCommandContext["setTimer"] = (key, timer) => {
    const token = `timer ${index}.${++count}`;
    const { afterMs, command, input } = { ...timer };
    real.setTimer(key, { ...timer, input: { token, input, timer: key } satisfies TracedCall });
    timers.set(key, { token, command, dueMs: nowMs + Math.max(0, afterMs) });
  };
  const clearTimer: SharedCommandContext["clearTimer"] = (key) => {
    real.clearTimer(key);
    timers.delete(key);
  };
  const emit: SharedCommandContext["emit"] = (name, input) => {
    const token = `${index}.${++count}`;
    real.emit(findIdProblem(name) === null ? "traced" : name, { token, name, input } satisfies TracedEffect);
    effects.push(token);
  };
  // As in the real context, the functions are not enumerable.
  return Object.defineProperties(
    { index, nowMs },
    { setTimer: { value: setTimer }, clearTimer: { value: clearTimer }, emit: { value: emit } },
  ) as SharedCommandContext;
}
