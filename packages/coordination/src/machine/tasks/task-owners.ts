/**
 * Which replica owns a task's next attempt, and how long each other one waits before it takes over.
 *
 * The first attempt belongs to the replica that has made the task, because in a deploy only its code surely knows the input. If that has
 * left or cannot run the task, the newest one that can inherits it. A retry belongs to the replica that follows the latest attempt's in the
 * order of their IDs. That is a ring, so the retries reach every replica that can run the task.
 */

import { isRetry, kindOf, type Task, type TaskKind } from "@quorate/machine";
import type { ReplicaRecord } from "../machine-layout.ts";
import type { RunningReplica } from "../running-replicas.ts";

/** `patienceMs` is how long the owner must make no progress before this replica takes the task. It is 0 only for the owner. */
export type Ownership = { readonly ownerId: string; readonly patienceMs: number };

/** By a replica's rank after the owner. A retry waits longer, because the others may be those on which it has failed. */
const patiencesMs = { first: [0, 400, 800, 1_200, 1_600], retry: [0, 1_500, 1_600, 1_700, 1_800] } as const;

/** Whether a replica has the command of a timer, or the handler of an effect. */
export function canRun({ commands, effects = [] }: ReplicaRecord, kind: TaskKind, name: string): boolean {
  return (kind === "timer" ? Object.values(commands) : [effects]).some((names) => names.includes(name));
}

/** For a task that this replica can run. `serving` has the oldest replica first. One without a record ranks last. */
export function findOwnership(task: Task, serving: readonly RunningReplica[], selfId: string): Ownership {
  const { replicaId = "", name } = task;
  const ids = serving.filter((one) => canRun(one, kindOf(task), name)).map(({ id }) => id);
  const [ordered, goesFirst] = isRetry(task)
    ? [ids.sort(), (id: string) => id > replicaId]
    : [ids.toReversed(), (id: string) => id === replicaId];
  const ranked = [...ordered.filter(goesFirst), ...ordered.filter((id) => !goesFirst(id)), selfId];
  const patiences = patiencesMs[isRetry(task) ? "retry" : "first"];
  return { ownerId: ranked[0] ?? selfId, patienceMs: patiences[ranked.indexOf(selfId)] ?? patiences[4] };
}
