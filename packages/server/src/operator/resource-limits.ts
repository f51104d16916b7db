/**
 * The resources of a member that can run out, for `/debug/report` and for plug-ins.
 */

import { descriptorLimit } from "@quorate/rpc";
import { memoryLimitBytes } from "../memory-limit.ts";
import { usedDescriptors } from "../metrics/process-metrics.ts";
import type { ServerCore } from "../services/core.ts";
import { effectiveQuotaBytes } from "../settings.ts";

/** The usage of a limited resource, in bytes except for `files`. */
type ResourceLimit = { readonly used: number; readonly max: number } & (
  | { readonly kind: "quota" | "memory" | "files" }
  | {
      readonly kind: "disk";
      /** A directory on the volume. */
      readonly path: string;
      /** The bytes of each thing that takes room. */
      readonly uses: Readonly<Record<string, number>>;
      /** Whether the member rejects writes because of it. */
      readonly isFull: boolean;
    }
);

/** Returns the quota and the volumes and, with `measuresProcess`, memory and file descriptors. */
export function resourceLimits(
  { storeMember, settings }: ServerCore,
  measuresProcess: boolean,
): readonly ResourceLimit[] {
  const dbBytes = storeMember.status().dbSizeBytes;
  const quotaBytes = effectiveQuotaBytes(settings);
  const quota = quotaBytes > 0 ? [{ kind: "quota", used: dbBytes, max: quotaBytes } as const] : [];
  const { member } = storeMember;
  const disks = member.volumeReports().map(
    ({ path, totalBytes, freeBytes, uses }, at): ResourceLimit => ({
      ...{ kind: "disk", used: totalBytes - freeBytes, max: totalBytes, path, uses },
      isFull: at === 0 && member.diskSpace.levels.own === "full",
    }),
  );
  if (!measuresProcess) return [...quota, ...disks];
  const memory = memoryLimitBytes();
  const files = { used: usedDescriptors(), max: descriptorLimit() };
  return [
    ...quota,
    ...disks,
    { kind: "memory", used: process.memoryUsage.rss(), max: memory },
    ...(files.used === null || files.max === null
      ? []
      : [{ kind: "files", used: files.used, max: files.max } as const]),
  ];
}
