/**
 * How one loop waits for news.
 */

import type { Clock } from "@quorate/foundation";

/** The wake-ups of a loop that ends when `closed` is aborted. Its owner calls {@link wake} then. */
export class Wakeups {
  private readonly clock: Clock;
  private readonly closed: AbortSignal;
  private count = 0;
  /** Makes the waiting loop check its condition. */
  private check: (() => void) | null = null;

  constructor(clock: Clock, closed: AbortSignal) {
    this.clock = clock;
    this.closed = closed;
  }

  /** Returns the condition that there has been a wake-up since this call. */
  since(): () => boolean {
    const { count } = this;
    return () => this.count !== count;
  }

  wake(): void {
    this.count++;
    this.check?.();
  }

  /** Resolves when the condition holds after a wake-up, at the timeout, or when the loop is closed. */
  async until(condition: () => boolean, timeoutMs: number): Promise<void> {
    if (condition() || this.closed.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancelTimer = this.clock.setTimer(resolve, timeoutMs);
    this.check = () => {
      if (condition() || this.closed.aborted) resolve();
    };
    await promise;
    this.check = null;
    cancelTimer();
  }
}
