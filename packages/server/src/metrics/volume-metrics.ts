/**
 * Metrics of the room on a member's volumes. A volume that reports no size has no series.
 */

import type { StoreMember } from "@quorate/store-member";
import type { MetricSet } from "./metric-set.ts";

/** Registers the metrics. */
export function exportVolumes(metricSet: MetricSet, { member }: StoreMember): void {
  const perVolume = (name: string, help: string, field: "totalBytes" | "freeBytes" | "reserveBytes"): void =>
    metricSet.gauge(name, help, () =>
      member.volumeReports().map((report) => [{ path: report.path }, report[field]] as const),
    );
  perVolume(
    "quorate_volume_size_bytes",
    "Size of the volume that holds the log or the database.",
    "totalBytes",
  );
  perVolume("quorate_volume_free_bytes", "Free space on the volume, including the reserve.", "freeBytes");
  perVolume(
    "quorate_volume_reserved_bytes",
    "Free space that is kept for deletions and compactions. Other writes cannot use it.",
    "reserveBytes",
  );
  metricSet.gauge(
    "quorate_volume_used_bytes",
    "What takes the room on the volume. The use `other files` is all that is not the member's.",
    () =>
      member
        .volumeReports()
        .flatMap(({ path, uses }) =>
          Object.entries(uses).map(([use, bytes]) => [{ path, use }, bytes] as const),
        ),
  );
  metricSet.gauge("quorate_volume_full", "Whether a volume of this member has only its reserve left.", () =>
    Number(member.diskSpace.levels.own === "full"),
  );
  metricSet.gauge(
    "quorate_volume_writes_rejected",
    "Whether this member rejects writes that need room, because its volume is full or no majority has room.",
    () => Number(member.diskSpace.levels.forWrites === "full"),
  );
}
