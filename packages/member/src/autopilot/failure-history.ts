/**
 * One member's current series of failures. A member in a crash loop works for a moment after every start, so a series ends only
 * after a longer time without a failure.
 */

import type { AutopilotTiming } from "../peer-discovery/settings.ts";

/** Fewer failures can be a join followed by a deploy. */
const flappingFailures = 3;
const recoveryMsMax = 60_000;

export class FailureHistory {
  private readonly recoveryMs: number;
  private series: { readonly firstAtMs: number; lastAtMs: number; failures: number } | null = null;
  private incarnation: number | null = null;
  /** Whether the latest observation found the member stalled or restarted. */
  isFailing = false;

  constructor({ stableMs, deadVoterMs }: AutopilotTiming) {
    this.recoveryMs = Math.max(stableMs, Math.min(deadVoterMs, recoveryMsMax));
  }

  /** `incarnation` identifies the member's process; null while unknown. */
  observe(nowMs: number, isStalled: boolean, incarnation: number | null): void {
    const wasFailing = this.isFailing;
    const hasRestarted = incarnation !== null && incarnation !== (this.incarnation ?? incarnation);
    this.incarnation = incarnation ?? this.incarnation;
    this.isFailing = isStalled || hasRestarted;
    if (this.isFailing) {
      this.series ??= { firstAtMs: nowMs, lastAtMs: nowMs, failures: 0 };
      this.series.lastAtMs = nowMs;
      if (!wasFailing) this.series.failures++;
    } else if (this.series !== null && nowMs - this.series.lastAtMs >= this.recoveryMs) {
      this.series = null;
    }
  }

  /** The time from the first failure of the series to the latest; null if the member works and is not flapping. */
  get failingMs(): number | null {
    const { series } = this;
    if (series === null || (!this.isFailing && series.failures < flappingFailures)) return null;
    return series.lastAtMs - series.firstAtMs;
  }
}
