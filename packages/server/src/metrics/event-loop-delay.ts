/**
 * Measures how late the event loop runs a timer. Node's `monitorEventLoopDelay` wakes the process at its resolution for every
 * histogram, which was most of an idle member's CPU time. Here one timer serves all histograms, and slows down while the
 * process is idle. It then runs with the member's periodic work, so a stall that interrupts an idle period can be understated by up
 * to 150 ms, or 600 ms while the member rests.
 */

import { createHistogram, performance } from "node:perf_hooks";
import { sharedTimers } from "@quorate/foundation/shared-timers";

const busyIntervalMs = 10;
const idleIntervalMs = 100;
/** The process is busy if the event loop has worked for this share of the last interval. */
const busyShare = 0.1;

const measuring = new Set<EventLoopDelay>();
let cancelTimer = (): void => undefined;

function sampleNext(isBusy: boolean): void {
  const startMs = performance.now();
  const idleBeforeMs = performance.nodeTiming.idleTime;
  const sample = (lateMs?: number): void => {
    const elapsedMs = performance.now() - startMs;
    for (const delay of measuring) delay.record(lateMs ?? elapsedMs - busyIntervalMs);
    const workedMs = elapsedMs - (performance.nodeTiming.idleTime - idleBeforeMs);
    sampleNext(workedMs > busyShare * elapsedMs);
  };
  if (isBusy) {
    const timer = setTimeout(sample, busyIntervalMs).unref();
    cancelTimer = () => clearTimeout(timer);
  } else cancelTimer = sharedTimers.setTimer(sample, idleIntervalMs);
}

/** The delays since the last {@link reset}, in milliseconds. Every figure is 0 while there are no samples. */
export class EventLoopDelay {
  /** In microseconds. */
  private readonly histogram = createHistogram({ figures: 2 });

  start(): this {
    if (measuring.size === 0) sampleNext(true);
    measuring.add(this);
    return this;
  }

  stop(): void {
    measuring.delete(this);
    if (measuring.size === 0) cancelTimer();
  }

  record(delayMs: number): void {
    this.histogram.record(Math.max(1, Math.round(delayMs * 1000)));
  }

  reset(): void {
    this.histogram.reset();
  }

  figureMs(name: "min" | "max" | "mean" | "stddev"): number {
    return this.histogram.count === 0 ? 0 : this.histogram[name] / 1000;
  }

  /** `percentile` is above 0 and at most 100. */
  percentileMs(percentile: number): number {
    return this.histogram.count === 0 ? 0 : this.histogram.percentile(percentile) / 1000;
  }
}
