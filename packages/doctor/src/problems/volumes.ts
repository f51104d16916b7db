/**
 * Volumes of a running Quorate member that are full or nearly full.
 */

import { otherFiles } from "@quorate/foundation";
import { reclaimSpace } from "./limits.ts";
import type { Problems } from "./problem.ts";

const stepsByUse: Readonly<Record<string, readonly string[]>> = {
  [otherFiles]: ["delete or move other programs' files, but keep every file in the data directory"],
  database: ["delete the keys that you do not need", ...reclaimSpace("quorate", false)],
  backups: ["keep fewer backups, or move --backup-dir to another volume"],
  "set-aside data": ["move the data that the member has set aside to another volume"],
};

/** The steps against what takes the most room. `usages` are texts of `describeVolume`, which begin with that. */
export function volumeRemedy(usages: readonly string[]): readonly string[] {
  const steps = Object.entries(stepsByUse).flatMap(([use, ofUse]) =>
    usages.some((usage) => usage.startsWith(use)) ? ofUse : [],
  );
  if (usages.length === 0) return ["df -h DIR   # free space, or grow the volume"];
  return [...steps, `${steps.length > 0 ? "or " : ""}enlarge the volume; the member needs no restart`];
}

export const volumeProblems: Problems = {
  "volume-full": {
    rule: "disk-full",
    severity: "critical",
    endedBy: ["room-restored", "started"],
    title: "has a full volume, and rejects writes that need room",
    cause:
      "only the reserve is left, which keeps reads, lease renewals and deletes working. This is not the database quota",
    remedy: ({ error }) => volumeRemedy([error]),
  },
  "volume-low": {
    rule: "low-resources",
    severity: "warning",
    endedBy: ["room-restored", "started"],
    isOnlyWhileLasting: true,
    title: "is running out of disk space",
    cause:
      "its own data or other files fill the volume. When only the reserve is left, it rejects writes that need room",
    remedy: ({ error }) => volumeRemedy([error]),
  },
};
