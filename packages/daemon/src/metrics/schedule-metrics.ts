/**
 * Metrics of the schedules that run in the application of a `join()` replica.
 */

import type { PlugIn } from "@quorate/server";
import { bucketsBy, countsBy, type MetricSet } from "@quorate/server";

/** An attempt that has ended, skipped slots, the creation of a schedule, or its change to `failing` or `working`. */
export type ScheduleSample = {
  readonly schedule: string;
  readonly status: string;
  /** From the slot until the job's start; null unless it is a first attempt that ran in this application. */
  readonly latenessMs: number | null;
  /** The `coordination.prefix` of its process. */
  readonly prefix?: string;
};

const statuses = ["succeeded", "failed", "lost", "skipped", "canceled"];
const latenessBounds = [0.05, 0.25, 1, 5, 60];
/** Further schedules share the empty name. */
const namesMax = 200;
const prefixesMax = 16;
/** A process repeats `failing` every two seconds, so the report of one that has ended expires. */
const failingForMs = 30_000;

/** Collects the metrics of this replica's schedules. */
export class ScheduleMetrics implements PlugIn {
  /** The coordination prefix of the member's own application, and then those of the samples. */
  readonly prefixes = new Set<string>();
  private readonly names = new Set<string>();
  private readonly failingAtMs = new Map<string, number>();
  private unreported = new Set<string>();
  private readonly now: () => number;
  private readonly runs = countsBy(["schedule", "status"], []);
  private readonly lateness = bucketsBy(["schedule"], latenessBounds);

  constructor(now: () => number) {
    this.now = now;
  }

  addMetrics(metricSet: MetricSet): void {
    metricSet.counter(
      "quorate_schedule_runs_total",
      "Runs of scheduled jobs on this replica. The status is succeeded, failed, lost, skipped or canceled. Stored schedules count under their handler's name.",
      () => this.runs,
    );
    metricSet.gauge(
      "quorate_schedule_failing",
      "Whether a schedule is failing: its latest run or half of its last ten did not succeed, a run is stuck, or no replica has the job.",
      () =>
        [...new Set([...this.names, ...this.unreported])].map((schedule) => [
          { schedule },
          Number(
            this.unreported.has(schedule) ||
              this.now() - (this.failingAtMs.get(schedule) ?? Number.NEGATIVE_INFINITY) < failingForMs,
          ),
        ]),
    );
    metricSet.histogram(
      "quorate_schedule_lateness_seconds",
      "Time from a job's scheduled time until its first attempt started on this replica.",
      () => this.lateness,
    );
  }

  /** Whether a process has reported on this schedule. */
  has(name: string): boolean {
    return this.names.has(name);
  }

  /** Replaces the failing schedules on which no process reports. */
  setUnreported(names: readonly string[]): void {
    this.unreported = new Set(names.slice(0, namesMax));
  }

  /** Any status but those of an ended attempt only starts the series at zero, so that rates include the first increment. */
  note({ schedule, status, latenessMs, prefix }: ScheduleSample): void {
    if (prefix !== undefined && this.prefixes.size < prefixesMax) this.prefixes.add(prefix);
    if (this.names.size < namesMax) this.names.add(schedule);
    const label = this.names.has(schedule) ? schedule : "";
    if (status === "failing" && label !== "") this.failingAtMs.set(label, this.now());
    else if (status === "working") this.failingAtMs.delete(label);
    for (const known of statuses) this.runs.of(label, known).count += Number(known === status);
    const lateness = this.lateness.of(label);
    if (latenessMs !== null) lateness.observe(latenessMs / 1_000);
  }
}
