/**
 * An operator's removal of timers and effects.
 */

import { TaskDraft } from "@quorate/machine";
import type { MachineKeys } from "../machine-keys.ts";
import { type LogReader, writeOperatorEntry } from "../operator-entry.ts";

/** Removes the tasks with these keys, and resolves to the keys that the machine has had. Throws ClientError. */
export async function dropTasks(
  keys: MachineKeys,
  wanted: readonly string[],
  readLog: LogReader,
): Promise<string[]> {
  const dropped = await writeOperatorEntry(keys, readLog, ({ state, nowMs }) => {
    const result = [...new Set(wanted)].filter((key) => state.tasks.get(key) !== null);
    const tasks = new TaskDraft(state.tasks, nowMs);
    for (const key of result) tasks.put(key, null);
    return result.length === 0 ? null : { result, tasks };
  });
  return dropped ?? [];
}
