/**
 * The metrics of a member that has an archive.
 */

import type { Archiver } from "@quorate/archive";
import type { MetricSet } from "./metric-set.ts";

/** They have no samples while `read` returns null. */
export function exportArchive(metricSet: MetricSet, read: () => Archiver | null): void {
  const seconds = (ms: number | null | undefined): number | null =>
    typeof ms === "number" ? ms / 1000 : null;
  metricSet.gauge(
    "quorate_archive_lag_seconds",
    "Age of the oldest write that this member does not know to be archived; 0 if there is none.",
    () => seconds(read()?.lagMs),
  );
  metricSet.gauge("quorate_archive_lag_limit_seconds", "The value of --archive-lag.", () =>
    seconds(read()?.limits.lagMs),
  );
  metricSet.gauge(
    "quorate_archive_revision",
    "The last revision that is archived.",
    () => read()?.revision ?? null,
  );
  metricSet.counter(
    "quorate_archive_failures_total",
    "Attempts of this member to read or write the archive that failed.",
    () => read()?.failures ?? null,
  );
  metricSet.gauge(
    "quorate_archive_lease_seconds",
    "With automatic recovery, how much longer this member serves unless the lease on the archive is renewed.",
    () => seconds(read()?.leaseMs),
  );
  metricSet.gauge(
    "quorate_archive_outage_limit_seconds",
    "With automatic recovery, the value of --archive-outage-limit, which is the length of a full lease.",
    () => seconds(read()?.limits.leaseMs || null),
  );
}
