/**
 * Decides when this replica should attend to a machine's tasks.
 *
 * The newest replica that can run a task does so when it is due, because in a deploy only that code surely knows the task's input. Each
 * older one waits a little longer, and so takes over from a replica that has died or is busy. This only saves writes: the log decides who
 * gets a task.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { setWaitTimer, wallSleepMs } from "@quorate/etcd-client/fake-timers";
import { pause, timerMsMax } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import type { DueQueue, TaskKind, TaskTable } from "@quorate/machine";
import { ChangeReplica } from "../change-replica.ts";
import type { ClusterClock } from "../cluster-clock.ts";
import type { LogFollower } from "../log-follower.ts";
import type { MachineContext } from "../machine-context.ts";
import type { ReplicaRecord } from "../machine-layout.ts";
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

/** Due tasks, with the table and the time by which they are due. */
export type DueTasks = {
  readonly table: TaskTable;
  readonly queues: readonly DueQueue[];
  readonly nowMs: number;
};

/** Each newer replica delays this one by so much, up to {@link rankMax} times. */
const takeOverMs = 400;
const rankMax = 5;
const checkRetryMs = 1_000;
const firstSleepMs = 100;

/** The state, while it is current and this replica's code can use it. */
export function usableState({ follower }: Pick<TaskDeps, "follower">): ChangeReplica | null {
  const { state } = follower;
  return follower.isFollowing && state instanceof ChangeReplica && state.misfit === null ? state : null;
}

/** About the `nowMs` that an entry of this replica would get. */
export function machineTimeMs({ follower, clusterClock }: TaskDeps): number {
  return Math.max(follower.state?.nowMs ?? 0, clusterClock.estimateMs());
}

/** Whether a replica has the command of a timer, or the handler of an effect. */
export function canRun({ commands, effects = [] }: ReplicaRecord, kind: TaskKind, name: string): boolean {
  return (kind === "timer" ? Object.values(commands) : [effects]).some((names) => names.includes(name));
}

/** Resolves when it is this replica's time for a task, of the names that it wants. Resolves to null once `stopping` is aborted. */
export async function untilDue(
  deps: TaskDeps,
  kind: TaskKind,
  isWanted: (name: string, state: ChangeReplica) => boolean,
  stopping: AbortSignal,
): Promise<DueTasks | null> {
  const { context, replicas, clusterClock } = deps;
  const { clock } = context.coordinator;
  const findQueues = (): (readonly [string, DueQueue])[] => {
    const state = usableState(deps);
    if (state === null || state.tasks.size === 0) return [];
    return [...state.tasks.queuesOf(kind)].filter(([name]) => isWanted(name, state));
  };
  const findWakeMs = (): number => {
    let wakeMs = Number.POSITIVE_INFINITY;
    for (const [name, { first }] of findQueues()) {
      const newer = replicas.serving.slice(replicas.serving.findIndex(({ isSelf }) => isSelf) + 1);
      const rank = Math.min(rankMax, newer.filter((one) => canRun(one, kind, name)).length);
      // Fake time would not pass while this replica waits for another.
      wakeMs = Math.min(wakeMs, (first?.dueMs ?? 0) + (clusterClock.hasFakeDate ? 0 : rank * takeOverMs));
    }
    return wakeMs;
  };
  // A test may install a fake Date just after it has set a timer. Sleeps that double notice that soon, and cost an idle machine nothing.
  let sleep = { wakeMs: Number.NaN, limitMs: 0 };
  while (!stopping.aborted && !context.serving.aborted) {
    const wakeMs = findWakeMs();
    if (Number.isFinite(wakeMs) && clusterClock.isCheckDue) {
      await clusterClock.check().catch(() => pause(clock, checkRetryMs, stopping));
      continue;
    }
    const nowMs = machineTimeMs(deps);
    const table = usableState(deps)?.tasks;
    if (wakeMs <= nowMs && table !== undefined)
      return { table, queues: findQueues().map(([, queue]) => queue), nowMs };
    let isOver = false;
    const wake = (): void => {
      isOver = true;
      context.notify();
    };
    const firstMs = clock === systemClock ? firstSleepMs : timerMsMax;
    sleep = { wakeMs, limitMs: wakeMs === sleep.wakeMs ? Math.min(2 * sleep.limitMs, timerMsMax) : firstMs };
    const sleepMs = wallSleepMs(clock, Math.min(wakeMs - nowMs, sleep.limitMs));
    const cancel = Number.isFinite(wakeMs) ? setWaitTimer(clock, wake, sleepMs, 0) : null;
    const forget = onAbort(stopping, wake);
    // The regular probe of the log also ends a sleep through which a clock has jumped.
    const hasClockMoved = (): boolean =>
      cancel !== null && (clusterClock.isCheckDue || wakeMs <= machineTimeMs(deps));
    await context.until(() => isOver || findWakeMs() < wakeMs || hasClockMoved());
    cancel?.();
    forget();
  }
  return null;
}
