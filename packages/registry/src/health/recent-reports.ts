/**
 * The latest heartbeat or registration that this member received from each instance, whichever member checks it. An
 * instance that reported here is not silent, even if another member has not heard it.
 */

import type { Beat } from "../peers/messages.ts";
import type { AwakeTime } from "./awake-time.ts";

/** An accepted heartbeat, or a registration (`beat` is null). */
export type RecentReport = { readonly atMs: number; readonly fence: number; readonly beat: Beat | null };

/** An older report proves little: the process may have died since, and its member's probe found nothing. */
const freshMs = 30_000;

/** The latest report of each instance. */
export class RecentReports {
  private readonly awake: AwakeTime;
  private readonly recentReports = new Map<string, RecentReport>();
  /** The end of the stream on which each instance has last reported. */
  private readonly streamEnds = new Map<string, AbortSignal>();

  constructor(awake: AwakeTime) {
    this.awake = awake;
  }

  /** Records a report of the incarnation with this fence, received at `atMs`. */
  note(key: string, fence: number, beat: Beat | null, atMs: number): void {
    this.recentReports.set(key, { atMs, fence, beat });
  }

  /** The latest report of an incarnation, if it is fresh and arrived within the given time. */
  within(key: string, fence: number, ms: number): RecentReport | null {
    const sign = this.recentReports.get(key);
    return sign?.fence === fence && this.awake.now - sign.atMs < Math.min(ms, freshMs) ? sign : null;
  }

  /** Records that an instance reports on a stream, which is open until `ended` is aborted. */
  noteStream(key: string, ended: AbortSignal): void {
    if (this.recentReports.has(key)) this.streamEnds.set(key, ended);
  }

  /** Whether the instance has an open stream here. The death of its process would break that stream. */
  hasOpenStream(key: string): boolean {
    return this.streamEnds.get(key)?.aborted === false;
  }

  /** This member has itself found that the instance is gone. */
  forget(key: string): void {
    this.recentReports.delete(key);
    this.streamEnds.delete(key);
  }

  /** Drops reports that are no longer fresh. */
  sweep(): void {
    for (const [key, { atMs }] of this.recentReports) if (this.awake.now - atMs >= freshMs) this.forget(key);
  }
}
