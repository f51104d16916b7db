/**
 * Reports the room on this member's volumes to operators. The events leave out the level `short`, which is temporary.
 */

import { lowVolumeBytes, otherFiles, type VolumeReport } from "@quorate/foundation";
import type { Volume } from "@quorate/storage";
import type { LoopContext } from "../context.ts";
import type { DiskSpace } from "./disk-space.ts";

const measureEveryMs = 1000;
/** A low volume needs this much more than the threshold to recover, so that a segment that comes and goes causes no events. */
const recoveryFactor = 1.25;

/** The monitor of one member. @internal */
export class VolumeMonitor {
  private readonly loop: LoopContext;
  private readonly space: DiskSpace;
  private state: "enough" | "low" | "full" = "enough";
  private measureAtMs = 0;

  constructor(loop: LoopContext, space: DiskSpace) {
    this.loop = loop;
    this.space = space;
  }

  /** The volumes whose size is known, the one with the fewest free bytes first. It costs system calls. */
  reports(): readonly (VolumeReport & { readonly reserveBytes: number })[] {
    return this.space.volumes
      .map((volume) => ({ ...reportOf(volume), reserveBytes: volume.reserveBytes() }))
      .filter(({ totalBytes }) => Number.isFinite(totalBytes) && totalBytes > 0)
      .sort((one, other) => one.freeBytes - other.freeBytes);
  }

  /** Called ten times per second. */
  poll(nowMs: number): void {
    const isFull = this.space.levels.own === "full";
    if (!isFull && nowMs < this.measureAtMs) return;
    // This also keeps a moment of room from counting as the end of a full volume.
    this.measureAtMs = nowMs + measureEveryMs;
    if (isFull && this.state === "full") return;
    const factor = this.state === "enough" ? 1 : recoveryFactor;
    const isLow = ({ freeBytes, totalBytes }: Pick<VolumeReport, "freeBytes" | "totalBytes">): boolean =>
      isFull || freeBytes < factor * lowVolumeBytes(totalBytes);
    const hasLow = this.space.volumes.some((one) => isLow(one.measure()));
    const volume = hasLow ? this.reports().find(isLow) : undefined;
    const former = this.state;
    const state = volume === undefined ? "enough" : isFull ? "full" : "low";
    if (state === former) return;
    this.state = state;
    if (former !== "enough" && state !== "full") this.loop.emit({ kind: "room-restored", former });
    if (volume !== undefined) this.loop.emit({ kind: isFull ? "room-exhausted" : "room-low", volume });
  }
}

/** What takes the room on a volume. It costs a system call. @internal */
export function reportOf(volume: Volume): VolumeReport {
  const { totalBytes, freeBytes } = volume.measure();
  const usage = volume.usage();
  let restBytes = totalBytes - freeBytes;
  for (const bytes of usage.values()) restBytes -= bytes;
  const uses = { ...Object.fromEntries(usage), [otherFiles]: Math.max(0, restBytes) };
  return { path: volume.path, totalBytes, freeBytes, uses };
}
