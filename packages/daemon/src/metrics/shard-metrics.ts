/**
 * Metrics of the shards in the applications that a `join()` replica serves.
 */

import {
  type MeterReport,
  reportValidMs,
  shardNamesMax,
  shardOutcomes,
} from "@quorate/coordination/meter-report";
import { countsBy, type MetricSet, type PlugIn } from "@quorate/server";

/** Adds up the reports of the processes. */
export class ShardMetrics implements PlugIn {
  private readonly now: () => number;
  /** The latest report of each source that uses shards. */
  private readonly latest = new Map<string, Pick<MeterReport, "shards"> & { readonly atMs: number }>();
  private readonly names = new Set<string>();
  private readonly moves = countsBy(["name"], []);
  private readonly calls = countsBy(["name", "outcome"], []);

  constructor(now: () => number) {
    this.now = now;
  }

  addMetrics(metricSet: MetricSet): void {
    metricSet.counter(
      "quorate_shards_moves_total",
      "Shards that this replica's processes have taken, also at their start.",
      () => this.moves,
    );
    metricSet.gauge(
      "quorate_shards_objects",
      "Objects of keys that are open or opening on this replica.",
      () => Array.from(this.countObjects(), ([name, count]) => [{ name }, count] as const),
    );
    metricSet.counter(
      "quorate_shards_calls_total",
      "Calls that this replica's processes have made, without streams. The outcome is succeeded, refused (the method has not begun) or unknown (it may have run, or has thrown).",
      () => this.calls,
    );
  }

  /** Adds a report's counts, and replaces the objects of its source. */
  note({ source, shards }: MeterReport): void {
    this.dropExpired();
    if (shards.length === 0) this.latest.delete(source);
    else this.latest.set(source, { shards, atMs: this.now() });
    for (const report of shards) {
      if (this.names.size < shardNamesMax) this.names.add(report.name);
      const { name } = report;
      if (!this.names.has(name)) continue;
      this.moves.of(name).count += report.claims;
      for (const outcome of shardOutcomes) this.calls.of(name, outcome).count += report[outcome];
    }
  }

  private countObjects(): ReadonlyMap<string, number> {
    this.dropExpired();
    const counts = new Map(Array.from(this.names, (name) => [name, 0]));
    for (const { shards } of this.latest.values())
      for (const { name, objects } of shards) {
        const count = counts.get(name);
        if (count !== undefined) counts.set(name, count + objects);
      }
    return counts;
  }

  private dropExpired(): void {
    for (const [source, { atMs }] of this.latest)
      if (this.now() - atMs > reportValidMs) this.latest.delete(source);
  }
}
