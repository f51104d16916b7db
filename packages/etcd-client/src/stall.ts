/**
 * Evidence that this process, and not the cluster, has missed a deadline. It changes the text of an error, never a decision.
 */

/** How to keep a hold that a stall has cost. */
export const stallRemedy = "move blocking work to a worker thread, or raise the TTL (ttlSeconds)";

/** Describes a stall. A late timer cannot tell a blocked event loop from a paused process. */
export function stallText(stallMs: number): string {
  return `this process's event loop was blocked, or the process was paused, for at least ${Math.round(stallMs)} ms`;
}

/** Finds the longest stall since a hold's last renewal, from the lateness of the timer that renews it. */
export class StallRecord {
  private timerAtMs = Number.POSITIVE_INFINITY;
  private fromMs = Number.NEGATIVE_INFINITY;
  private lengthMs = 0;

  /** Notes that the timer is set anew at `nowMs`, for `atMs`. `sinceMs`: when the last confirmed renewal was sent. */
  noteTimer(nowMs: number, atMs: number, sinceMs: number): void {
    if (this.fromMs + this.lengthMs <= sinceMs) this.lengthMs = 0;
    const lateMs = nowMs - this.timerAtMs;
    if (lateMs > this.lengthMs) [this.fromMs, this.lengthMs] = [this.timerAtMs, lateMs];
    this.timerAtMs = Math.max(nowMs, atMs);
  }

  /**
   * Describes the stall that took at least a quarter of the `holdMs` after `sinceMs`; null if none did. A stall after the
   * expiry does not count, because an outage had used up the time before.
   */
  explain(nowMs: number, sinceMs: number, holdMs: number): string | null {
    const isCause = (fromMs: number, lengthMs: number): boolean =>
      Math.min(fromMs + lengthMs, sinceMs + holdMs) - Math.max(fromMs, sinceMs) >= holdMs / 4;
    const lateMs = nowMs - this.timerAtMs;
    if (isCause(this.timerAtMs, lateMs)) return stallText(lateMs);
    return isCause(this.fromMs, this.lengthMs) ? stallText(this.lengthMs) : null;
  }
}
