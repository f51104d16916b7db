/**
 * Counts a member's failed attempts to use the bucket, spaces the retries, and logs what lasts.
 */

import { backoffMs, errorMessage } from "@quorate/foundation";
import { MemberError } from "@quorate/member";
import { hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";

const repeatLogMs = 300_000;

export function describeFailure(message: string): string {
  return `the archive cannot be written: ${message}`;
}

export class FailureLog {
  /** Attempts that have failed since the start. */
  total = 0;
  /** No attempt begins earlier, on the monotonic clock. */
  retryAtMs = 0;
  private readonly context: ArchiveContext;
  private readonly describe: (message: string) => string;
  private series: {
    readonly sinceMs: number;
    count: number;
    message: string;
    loggedAtMs: number | null;
  } | null = null;

  /** `describe` turns the message of an error into a line of the log. */
  constructor(context: ArchiveContext, describe = describeFailure) {
    this.context = context;
    this.describe = describe;
  }

  /** The latest error; null if an attempt has succeeded since. */
  get message(): string | null {
    return this.series?.message ?? null;
  }

  /** Notes an attempt that began at `startMs`. Returns for how long attempts have been failing, in milliseconds. */
  noteFailure(error: unknown, startMs: number): number {
    const { host, settings, objects, log } = this.context;
    const { tickMs, lagMs, leaseMs } = settings;
    const nowMs = host.clock.now();
    this.retryAtMs = nowMs + tickMs;
    // Leadership was lost, which is no fault of the archive.
    if (error instanceof MemberError && error.code !== "failed") return 0;
    const message = errorMessage(error);
    this.total++;
    this.series ??= { sinceMs: startMs, count: 0, message, loggedAtMs: null };
    const { series } = this;
    series.message = message;
    const maxMs = Math.min(lagMs, leaseMs / 10 || lagMs);
    this.retryAtMs = nowMs + backoffMs(++series.count, { firstMs: tickMs, maxMs });
    const isLasting = !hasCode(error, "unreachable") || nowMs - series.sinceMs >= lagMs;
    if (isLasting && nowMs - (series.loggedAtMs ?? Number.NEGATIVE_INFINITY) >= repeatLogMs) {
      series.loggedAtMs = nowMs;
      log("archive-failed", this.describe(message), {
        archive: objects.bucket.name,
        error: message,
      });
    }
    return nowMs - series.sinceMs;
  }

  noteSuccess(): void {
    const { objects, log } = this.context;
    if (this.series !== null && this.series.loggedAtMs !== null)
      log("archive-resumed", "the archive works again", { archive: objects.bucket.name });
    this.forget();
  }

  /** For a member that no longer uses the bucket. */
  forget(): void {
    this.series = null;
  }
}
