/**
 * What a member reports about one of its volumes. The log, the metrics and the doctor share it.
 */

import { bytesText } from "./measurements.ts";

/** The room on one volume, in bytes. @internal */
export type VolumeReport = {
  /** A directory on the volume. */
  readonly path: string;
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** What takes the room, by name. {@link otherFiles} stands for all that is not the member's. */
  readonly uses: Readonly<Record<string, number>>;
};

/** @internal */
export const otherFiles = "other files";

/**
 * A volume is low on room below this many free bytes. That is well above the reserve on a volume of any size. The alert
 * `QuorateVolumeLow` has the same formula. @internal
 */
export function lowVolumeBytes(totalBytes: number): number {
  return Math.min(totalBytes / 5, 2 ** 30);
}

/** `database 50.0 MB, log 8.0 MB; 6.0 MB of 64.0 MB free at /data`, with the largest use first. @internal */
export function describeVolume({ path, totalBytes, freeBytes, uses }: VolumeReport): string {
  const sizeOf = (bytes: number): string => bytesText(bytes, 1024);
  const parts = Object.entries(uses)
    .filter(([, bytes]) => bytes > 0)
    .sort(([, one], [, other]) => other - one)
    .map(([use, bytes]) => `${use} ${sizeOf(bytes)}`);
  return `${parts.join(", ")}; ${sizeOf(freeBytes)} of ${sizeOf(totalBytes)} free at ${path}`;
}
