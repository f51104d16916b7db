/**
 * Backup metrics: successes, failures, and the age of the last good backup.
 */

import { countsBy, type MetricSet } from "../metrics/metric-set.ts";
import type { BackupEvent } from "./backups.ts";

/** The metrics of one member's backups. */
export class BackupMetrics {
  private readonly counts = countsBy(["result"], [["made"], ["failed"]]);
  private last: { readonly atMs: number; readonly bytes: number } = { atMs: 0, bytes: 0 };

  private hasFailed = false;

  constructor(metricSet: MetricSet) {
    metricSet.counter(
      "quorate_backups_total",
      "Scheduled backups of this member. The result is made, for a backup that was saved and read back, or failed.",
      () => this.counts,
    );
    metricSet.gauge(
      "quorate_backup_last_timestamp_seconds",
      "Unix time at which the last successful backup began; 0 if there has been none since the member started.",
      () => this.last.atMs / 1000,
    );
    metricSet.gauge(
      "quorate_backup_last_size_bytes",
      "Size of the last successful backup.",
      () => this.last.bytes,
    );
    metricSet.gauge("quorate_backup_last_failed", "Whether the last attempt at a backup failed.", () =>
      Number(this.hasFailed),
    );
  }

  /** Records the outcome of a backup. */
  note(event: BackupEvent): void {
    this.counts.of(event.kind === "backup-made" ? "made" : "failed").count++;
    this.hasFailed = event.kind !== "backup-made";
    if (event.kind === "backup-made") this.last = event;
  }
}
