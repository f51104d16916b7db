/**
 * An operator's removal and retry of timers and effects. Many tasks take several entries, so an error may leave some of them changed.
 */

import { type DecodedEntry, type Task, TaskDraft, taskBytes } from "@quorate/machine";
import type { ChangeLog } from "../change-log.ts";
import type { MachineKeys } from "../machine-keys.ts";
import { writeOperatorEntry } from "../operator-entry.ts";
import { OpenClaims } from "./open-claims.ts";

/** Tasks by their keys, or all that run the command or handler of a name. */
export type TaskSelection = readonly string[] | { readonly name: string };

/** Gets a log before it applies further entries, and returns the listener for those. */
export type LogObserver = (log: ChangeLog) => (entry: DecodedEntry) => void;

/** Like `LogReader`. */
type ObservedReader = (known: ChangeLog | null, observe?: LogObserver) => Promise<ChangeLog>;

/** The keys of the failed tasks that are due now, and of the effects that are due when a claim ends, because a handler may have them. */
export type Retried = { readonly retried: string[]; readonly claimed: string[] };

/** A task, and what replaces it. */
type Edit = { readonly before: Task; readonly after: Task | null; readonly isClaimed?: boolean };

const entryTasksMax = 1_000;

/**
 * Removes tasks, and resolves to the keys that the machine has had. Throws ClientError.
 * @param confirm gets the number of the tasks, and may throw to keep them
 */
export async function dropTasks(
  keys: MachineKeys,
  selection: TaskSelection,
  readLog: ObservedReader,
  confirm?: (count: number) => Promise<void>,
): Promise<string[]> {
  const edits = await editTasks(keys, selection, readLog, (before) => ({ before, after: null }), confirm);
  return edits.map(({ before }) => before.key);
}

/** Makes the selected tasks due, if they have failed. They keep their numbers of attempts. Throws ClientError. */
export async function retryTasks(
  keys: MachineKeys,
  selection: TaskSelection,
  readLog: ObservedReader,
): Promise<Retried> {
  let claims: OpenClaims | undefined;
  const observe: LogObserver = (log) => {
    const open = (claims = claims?.log === log ? claims : new OpenClaims(log));
    return (entry) => open.note(entry);
  };
  const retry = (before: Task, nowMs: number): Edit | null => {
    if (before.failure === null) return null;
    // The machine's own time is never ahead of a replica's, as the operator's clock may be.
    const dueMs = Math.min(before.dueMs, Math.max(nowMs, claims?.endOf(before) ?? 0));
    return { before, after: { ...before, dueMs }, isClaimed: dueMs > nowMs };
  };
  const result: Retried = { retried: [], claimed: [] };
  for (const { before, isClaimed } of await editTasks(keys, selection, (log) => readLog(log, observe), retry))
    result[isClaimed === true ? "claimed" : "retried"].push(before.key);
  return result;
}

/** Takes only tasks that the machine has at the start, so that it ends. `edit` returns null for one that it leaves out. */
async function editTasks(
  keys: MachineKeys,
  selection: TaskSelection,
  readLog: ObservedReader,
  edit: (task: Task, nowMs: number) => Edit | null,
  confirm?: (count: number) => Promise<void>,
): Promise<Edit[]> {
  const editsOf = (wanted: readonly string[], { state, nowMs }: ChangeLog): Edit[] =>
    wanted.flatMap((key) => {
      const task = state.tasks.get(key);
      // A command may have set a timer's key anew.
      return task === null || ("name" in selection && task.name !== selection.name)
        ? []
        : (edit(task, nowMs) ?? []);
    });
  let latest = await readLog(null);
  const candidates =
    "name" in selection ? latest.state.tasks.list().map(({ key }) => key) : [...new Set(selection)];
  const wanted = editsOf(candidates, latest).map(({ before }) => before.key);
  if (wanted.length > 0) await confirm?.(wanted.length);
  const readLatest = async (): Promise<ChangeLog> => (latest = await readLog(latest));
  const done: Edit[] = [];
  for (let start = 0; start < wanted.length; start += entryTasksMax) {
    const edits = await writeOperatorEntry(keys, readLatest, (log) => {
      const result = editsOf(wanted.slice(start, start + entryTasksMax), log);
      const tasks = new TaskDraft(log.state.tasks, log.nowMs);
      for (const { before, after } of result) tasks.put(before.key, after);
      const freedBytes = result.reduce((sum, one) => sum + taskBytes(one.before) - taskBytes(one.after), 0);
      return result.length === 0 ? null : { result, tasks, freedBytes };
    });
    done.push(...(edits ?? []));
  }
  return done;
}
