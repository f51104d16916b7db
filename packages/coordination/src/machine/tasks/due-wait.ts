/**
 * Sleeps until this replica may take a task.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { setWaitTimer, wallSleepMs } from "@quorate/etcd-client/fake-timers";
import { pause, timerMsMax } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import type { TaskDeps } from "./task-deps.ts";
import type { TaskShare } from "./task-share.ts";

const checkRetryMs = 1_000;
const firstSleepMs = 100;

/** Resolves to true when the share has a task and this replica has room for it, and to false once `stopping` is aborted. */
export async function untilDue(
  { context, clusterClock, proposer }: TaskDeps,
  share: TaskShare,
  stopping: AbortSignal,
  hasRoom = (): boolean => true,
): Promise<boolean> {
  const { clock } = context.coordinator;
  const findWaitMs = (): number => {
    // The share observes the other replicas even while this one is full.
    const waitMs = share.findWaitMs();
    return hasRoom() ? waitMs : Number.POSITIVE_INFINITY;
  };
  // A test may install a fake Date just after it has set a timer. Sleeps that double notice that soon, and cost an idle machine nothing.
  const firstMs = clock === systemClock ? firstSleepMs : timerMsMax;
  let limitMs = firstMs;
  while (!stopping.aborted && !context.serving.aborted) {
    const waitMs = findWaitMs();
    if (Number.isFinite(waitMs) && clusterClock.isCheckDue) {
      await clusterClock.check().catch(() => pause(clock, checkRetryMs, stopping));
      continue;
    }
    if (waitMs <= 0) {
      if (!share.takeNotice()) return true;
      await proposer.proposeNothing().catch(() => undefined);
      continue;
    }
    let isOver = false;
    const wake = (): void => {
      isOver = true;
      context.notify();
    };
    const wakeAtMs = clock.now() + waitMs;
    const sleepMs = wallSleepMs(clock, Math.min(Math.ceil(waitMs), limitMs));
    const cancel = Number.isFinite(waitMs) ? setWaitTimer(clock, wake, sleepMs, 0) : null;
    const forget = onAbort(stopping, wake);
    const isSooner = (): boolean => {
      const leftMs = findWaitMs();
      // The wall clock has whole milliseconds.
      return leftMs <= 0 || clock.now() + leftMs < wakeAtMs - 2;
    };
    // The regular probe of the log also ends a sleep through which a clock has jumped.
    await context.until(() => isOver || isSooner() || (cancel !== null && clusterClock.isCheckDue));
    limitMs = isOver ? Math.min(2 * limitMs, timerMsMax) : firstMs;
    cancel?.();
    forget();
  }
  return false;
}
