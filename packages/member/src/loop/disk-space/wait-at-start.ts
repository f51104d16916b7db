/**
 * Lets a start that must unpack a snapshot wait for room, as a running member does.
 */

import type { Clock } from "@quorate/foundation";
import type { Volume } from "@quorate/storage";
import type { MemberEvent } from "../../event.ts";
import { throwIfAborted } from "../../start-signal.ts";
import { reportOf } from "./volume-monitor.ts";

const retryEveryMs = 100;

type Deps = {
  readonly clock: Pick<Clock, "setTimer">;
  readonly signal: AbortSignal | undefined;
  readonly emit: (event: MemberEvent) => void;
};

/** Repeats the writes of `load` that wait for room on the volume. @throws what `load` throws; MemberError if the signal ends the wait */
export async function waitingForRoom<Value>(
  volume: Volume | undefined,
  { clock, signal, emit }: Deps,
  load: (untilRetry?: () => Promise<boolean>) => Promise<Value>,
): Promise<Value> {
  if (volume === undefined) return load();
  const endWaiting = volume.allowWaiting();
  const wait = { isReported: false, isEnded: false };
  const poll = (): void => {
    if (volume.isAwaited && !wait.isReported) {
      wait.isReported = true;
      emit({ kind: "room-exhausted", volume: reportOf(volume) });
    }
    volume.retry();
    wait.isEnded = signal?.aborted === true;
    if (wait.isEnded) endWaiting();
    else cancel = clock.setTimer(poll, retryEveryMs);
  };
  let cancel = clock.setTimer(poll, retryEveryMs);
  try {
    const value = await load(() => volume.untilRetry());
    if (wait.isReported) emit({ kind: "room-restored", former: "full" });
    return value;
  } catch (error) {
    if (wait.isReported) throwIfAborted(signal, `it was waiting for room on the volume of ${volume.path}`);
    throw error;
  } finally {
    cancel();
    // The last retry is over.
    volume.retry();
    if (!wait.isEnded) endWaiting();
  }
}
