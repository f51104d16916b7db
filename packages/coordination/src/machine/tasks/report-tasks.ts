/**
 * Puts a machine's overdue and failing tasks into the newest replica's record. Operators' tools and a member's metrics then need not load
 * the state, and healthy tasks cost no write. Every replica warns of tasks that none can run.
 */

import { DueQueue, describeFailure, kindOf, type Task, type TaskTable } from "@quorate/machine";
import { overdueMs, type TaskReport } from "../machine-layout.ts";
import { machineTimeMs, type TaskDeps, usableState } from "./task-deps.ts";
import { canRun } from "./task-owners.ts";

const everyMs = 1_000;
const examplesMax = 3;

/** Resolves when the replica stops serving the machine. */
export async function reportTasks(deps: TaskDeps): Promise<void> {
  const { context, replicas } = deps;
  const { clock } = context.coordinator;
  const findTable = (): TaskTable | null => {
    const table = usableState(deps)?.tasks ?? null;
    return table !== null && table.size > 0 ? table : null;
  };
  let [nextMs, hasReported] = [Number.NEGATIVE_INFINITY, false];
  // Each entry and each regular probe of the log checks this.
  while (await context.until(() => (findTable() === null ? hasReported : clock.now() >= nextMs))) {
    const table = findTable();
    if (table !== null) warnOfUnrunnable(table, deps);
    const report = table !== null && replicas.serving.at(-1)?.isSelf === true ? reportOf(table, deps) : null;
    replicas.noteTasks(report ?? undefined);
    [nextMs, hasReported] = [clock.now() + everyMs, report !== null];
  }
}

/** A replica with the code may be about to start, so only overdue tasks count. */
function warnOfUnrunnable(table: TaskTable, deps: TaskDeps): void {
  const { context, replicas } = deps;
  // A list without this replica is outdated.
  if (!replicas.isRunning(context.keys.id)) return;
  const untilMs = machineTimeMs(deps) - overdueMs;
  for (const [kind, need, remedy] of [
    ["timer", "command", "deploy code that has it"],
    ["effect", "handler", "add it to the option effects"],
  ] as const)
    for (const { first } of table.queuesOf(kind).values()) {
      if (first === undefined || first.dueMs > untilMs) continue;
      if (replicas.serving.some((one) => canRun(one, kind, first.name))) continue;
      context.warn(
        `${need} ${first.name}`,
        `${kind}s of ${context.subject} are waiting, because no running replica has the ${need} ${first.name}; ${remedy}, or remove them with quorate machine drop-task`,
      );
    }
}

function reportOf(table: TaskTable, deps: TaskDeps): TaskReport | null {
  const untilMs = machineTimeMs(deps) - overdueMs;
  const [overdue, failing] = [
    { timer: 0, effect: 0 },
    { timer: 0, effect: 0 },
  ];
  const examples: TaskReport["examples"][number][] = [];
  const note = (task: Task, failure: string | null): void => {
    const { key, name, attempts } = task;
    const isRunnable = deps.replicas.serving.some((one) => canRun(one, kindOf(task), name));
    examples.push({ key, name, attempts, failure, isRunnable });
  };
  const shown = table.explained.size > 0 ? table.explained : table.failing;
  for (const task of shown.values()) {
    if (examples.length === examplesMax) break;
    note(task, describeFailure(task));
  }
  for (const task of table.failing.values()) failing[kindOf(task)]++;
  for (const kind of ["timer", "effect"] as const) {
    const queues = [...table.queuesOf(kind).values()];
    for (const queue of queues) overdue[kind] += queue.countDue(untilMs, Number.POSITIVE_INFINITY);
    const [first] = DueQueue.inOrder(queues);
    if (first !== undefined && overdue[kind] > 0) note(first, null);
  }
  return examples.length === 0 ? null : { overdue, failing, examples };
}
