/**
 * Puts the size of a machine's IDs into this replica's record, with the limit that its memory leaves them. The head has the size only
 * at the latest checkpoint, and cannot know that limit. Steady numbers cost no write.
 */

import { pause } from "@quorate/foundation";
import { ChangeReplica } from "./change-replica.ts";
import type { LogFollower } from "./log-follower.ts";
import type { MachineContext } from "./machine-context.ts";
import { checkpointIds, type IdReport, idBytesMax } from "./machine-layout.ts";
import type { RunningReplicas } from "./running-replicas.ts";

const everyMs = 2_000;

/** Resolves when the replica stops serving the machine. */
export async function reportIds(
  context: MachineContext,
  follower: LogFollower,
  replicas: RunningReplicas,
): Promise<void> {
  let reported: IdReport | null = null;
  const findNews = (): IdReport | null => {
    const { state } = follower;
    if (!(state instanceof ChangeReplica) || !follower.isFollowing) return null;
    const report = reportOf(state, context);
    return differs(report, reported ?? checkpointIds(state.head)) ? report : null;
  };
  // Each entry and each regular probe of the log checks this.
  while (await context.until(() => findNews() !== null)) {
    reported = findNews() ?? reported;
    if (reported !== null) replicas.noteIds(reported);
    await pause(context.coordinator.caller.timers.periodClock, everyMs, context.serving);
  }
}

/** The limit assumes that further IDs are like the present ones. */
function reportOf({ ledger }: ChangeReplica, { memory }: MachineContext): IdReport {
  const { bytes, heapBytes } = ledger.idUsage;
  const heapBytesMax = Math.max(heapBytes + memory.roomBytes, memory.spareBytes / 2);
  const bytesMax = bytes === 0 ? idBytesMax : Math.ceil((bytes * heapBytesMax) / heapBytes);
  return { bytes, bytesMax: Math.min(idBytesMax, bytesMax) };
}

/** By an eighth of the size, or by a hundredth of the limit. */
function differs(one: IdReport, other: IdReport): boolean {
  return (
    Math.abs(one.bytes - other.bytes) > other.bytes / 8 ||
    Math.abs(one.bytes / one.bytesMax - other.bytes / other.bytesMax) >= 0.01
  );
}
