/**
 * Measures the latency of local writes by stage. Only one proposal at a time is sampled, so the others cost nothing.
 */

/** Milliseconds of one write, by stage. */
type WriteTime = { readonly queueMs: number; readonly commitMs: number };

/** Recent writes, in milliseconds: the median, and the slowest. */
export type WriteTimesReport = {
  /** Until it had its place in the leader's log. */
  readonly queueMs: number;
  readonly queueMsMax: number;
  /** From then until the entry was committed and applied here. */
  readonly commitMs: number;
  readonly commitMsMax: number;
};

const recentMax = 64;
/** A sampled proposal without a result after this time was lost or rejected, and another one is sampled. */
const lostAfterMs = 10_000;

/** The times of one member. */
export class WriteTimes {
  private readonly now: () => number;
  private readonly recent: WriteTime[] = [];
  /** The serial number of the sampled proposal; 0 if there is none. */
  private followed = 0;
  private startedAtMs = 0;
  private placedAtMs: number | null = null;

  /** `now`: monotonic milliseconds. */
  constructor(now: () => number) {
    this.now = now;
  }

  /** Records the start of a proposal. */
  begin(serial: number): void {
    if (this.followed !== 0) return;
    this.followed = serial;
    this.startedAtMs = this.now();
    this.placedAtMs = null;
  }

  /** Called now and then. */
  poll(nowMs: number): void {
    if (this.followed !== 0 && nowMs - this.startedAtMs > lostAfterMs) this.followed = 0;
  }

  /** A proposal has its place in the log. */
  place(serial: number): void {
    if (serial === this.followed) this.placedAtMs = this.now();
  }

  /** A proposal was applied. */
  end(serial: number): void {
    if (serial !== this.followed) return;
    this.followed = 0;
    const { startedAtMs, placedAtMs } = this;
    // The leader's response can arrive after the entry itself.
    const endedAtMs = this.now();
    const inLogAtMs = placedAtMs ?? endedAtMs;
    this.recent.push({ queueMs: inLogAtMs - startedAtMs, commitMs: endedAtMs - inLogAtMs });
    if (this.recent.length > recentMax) this.recent.shift();
  }

  /** Null before the first write. */
  report(): WriteTimesReport | null {
    if (this.recent.length === 0) return null;
    const sorted = (of: (time: WriteTime) => number): readonly number[] =>
      this.recent.map(of).toSorted((one, other) => one - other);
    const queue = sorted(({ queueMs }) => queueMs);
    const commit = sorted(({ commitMs }) => commitMs);
    const middle = queue.length >> 1;
    return {
      queueMs: queue[middle] ?? 0,
      queueMsMax: queue.at(-1) ?? 0,
      commitMs: commit[middle] ?? 0,
      commitMsMax: commit.at(-1) ?? 0,
    };
  }
}
