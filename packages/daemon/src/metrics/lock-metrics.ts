/**
 * Metrics of the locks and rate limits in the applications that a `join()` replica serves.
 */

import {
  type KindReport,
  lockKinds,
  type MeterReport,
  rateLimitsMax,
  reportValidMs,
  waitBoundsSeconds,
} from "@quorate/coordination/meter-report";
import { bucketsBy, countsBy, type MetricSet, type PlugIn } from "@quorate/server";

/** Adds up the reports of the processes. A member to which none has reported has no series. */
export class LockMetrics implements PlugIn {
  private readonly now: () => number;
  /** The latest report of each source. */
  private readonly latest = new Map<string, Pick<MeterReport, "kinds"> & { readonly atMs: number }>();
  private readonly waits = bucketsBy(["kind"], waitBoundsSeconds);
  private readonly lost = countsBy(["kind"], []);
  private readonly rejected = countsBy(["kind"], []);
  private readonly limited = countsBy(["name"], []);
  private readonly rateLimits = new Set<string>();

  constructor(now: () => number) {
    this.now = now;
  }

  addMetrics(metricSet: MetricSet): void {
    const gauge = (
      name: string,
      help: string,
      add: (sum: number, report: KindReport, ageMs: number) => number,
    ) =>
      metricSet.gauge(name, help, () => {
        this.dropExpired();
        return ([...this.lost].length === 0 ? [] : lockKinds).map((kind) => {
          let value = 0;
          for (const { kinds, atMs } of this.latest.values())
            if (kinds[kind] !== undefined) value = add(value, kinds[kind], this.now() - atMs);
          return [{ kind }, value] as const;
        });
      });
    gauge(
      "quorate_lock_holds",
      "Present holds of this replica's processes, without owners' locks. The kind is mutex, semaphore, lock, election or singleton.",
      (sum, { held }) => sum + held,
    );
    gauge(
      "quorate_lock_waiters",
      "Requests on this replica that wait for a hold.",
      (sum, { waiting }) => sum + waiting,
    );
    gauge(
      "quorate_lock_oldest_hold_seconds",
      "How long the oldest present hold on this replica has lasted, or 0.",
      (most, { held, heldMs }, ageMs) => (held === 0 ? most : Math.max(most, (heldMs + ageMs) / 1_000)),
    );
    gauge(
      "quorate_lock_oldest_wait_seconds",
      "How long the oldest waiting request on this replica has waited, or 0.",
      (most, { waiting, waitingMs }, ageMs) =>
        waiting === 0 ? most : Math.max(most, (waitingMs + ageMs) / 1_000),
    );
    metricSet.histogram(
      "quorate_lock_wait_seconds",
      "Time from a request on this replica until its grant. The count is the number of holds that have begun.",
      () => this.waits,
    );
    metricSet.counter(
      "quorate_lock_lost_total",
      "Holds that this replica has lost before their release, because their lease ended or their key was deleted.",
      () => this.lost,
    );
    metricSet.counter(
      "quorate_lock_rejections_total",
      "Requests on this replica that have failed with busy or lock-timeout, including tries that found the lock taken.",
      () => this.rejected,
    );
    metricSet.counter(
      "quorate_rate_limit_rejections_total",
      `Requests on this replica that a rate limit has not allowed. Rate limits beyond the first ${rateLimitsMax} share the empty name.`,
      () => this.limited,
    );
  }

  /** Adds a report's counts, and replaces the holds and waits of its source. */
  note({ source, kinds, limited }: MeterReport): void {
    this.dropExpired();
    this.latest.set(source, { kinds, atMs: this.now() });
    for (const kind of lockKinds) {
      const { waits = [], waitedMs = 0, lost = 0, rejected = 0 } = kinds[kind] ?? {};
      const buckets = this.waits.of(kind);
      buckets.counts.set(buckets.counts.map((count, at) => count + (waits[at] ?? 0)));
      buckets.sum += waitedMs / 1_000;
      this.lost.of(kind).count += lost;
      this.rejected.of(kind).count += rejected;
    }
    for (const [name, count] of limited) {
      if (this.rateLimits.size < rateLimitsMax) this.rateLimits.add(name);
      this.limited.of(this.rateLimits.has(name) ? name : "").count += count;
    }
  }

  private dropExpired(): void {
    for (const [source, { atMs }] of this.latest)
      if (this.now() - atMs > reportValidMs) this.latest.delete(source);
  }
}
