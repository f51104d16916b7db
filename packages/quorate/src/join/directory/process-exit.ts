/**
 * Lets members hand over when the process exits without `close()`. Their threads still run during the `exit` event, also after an
 * uncaught exception, so the application's thread blocks there until they are done.
 */

import { systemClock } from "@quorate/foundation/system-clock";

export type ExitTask = {
  begin(): void;
  /** Blocks for at most this long. */
  finish(timeoutMs: number, exitCode: number): void;
};

const exitTimeoutMs = 5000;
const tasks = new Set<ExitTask>();

/** Returns a function that cancels the task. */
export function atExit(task: ExitTask): () => void {
  if (tasks.add(task).size === 1) process.on("exit", runTasks);
  return () => {
    if (tasks.delete(task) && tasks.size === 0) process.off("exit", runTasks);
  };
}

/** All begin first, because members in one process may wait for each other. */
function runTasks(exitCode: number): void {
  const endMs = systemClock.now() + exitTimeoutMs;
  for (const task of tasks) task.begin();
  for (const task of tasks) {
    try {
      task.finish(Math.max(0, endMs - systemClock.now()), exitCode);
    } catch {
      // An exception would change the exit code, and skip the application's listeners.
    }
  }
}
