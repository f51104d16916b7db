/**
 * What the code for a machine's timers and effects gets from the machine.
 */

import type { Task } from "@quorate/machine";
import { ChangeReplica } from "../change-replica.ts";
import type { ClusterClock } from "../cluster-clock.ts";
import type { LogFollower } from "../log-follower.ts";
import type { MachineContext } from "../machine-context.ts";
import type { Proposer } from "../proposer.ts";
import type { RunningReplicas } from "../running-replicas.ts";

/** The parts of a shared machine that its timers and effects use. */
export type TaskDeps = {
  readonly context: MachineContext;
  readonly follower: LogFollower;
  readonly replicas: RunningReplicas;
  readonly proposer: Proposer;
  readonly clusterClock: ClusterClock;
};

/** The state, while it is current and this replica's code can use it. */
export function usableState({ follower }: Pick<TaskDeps, "follower">): ChangeReplica | null {
  const { state } = follower;
  return follower.isFollowing && state instanceof ChangeReplica && state.misfit === null ? state : null;
}

/** About the `nowMs` that an entry of this replica would get. */
export function machineTimeMs({ follower, clusterClock }: TaskDeps): number {
  return Math.max(follower.state?.nowMs ?? 0, clusterClock.estimateMs());
}

/** Whether no entry has changed a task. It is true without a task, so that a round which has found none backs off too. */
export function isWaiting({ follower }: TaskDeps, task: Task | undefined): boolean {
  return task === undefined || follower.state?.tasks.get(task.key) === task;
}
