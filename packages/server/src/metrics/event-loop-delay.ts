/**
 * Measures how late the event loop runs a timer. Node's `monitorEventLoopDelay` wakes the process at its resolution for every
 * histogram, which was most of an idle member's CPU time. Here one timer serves all histograms, and slows down while the
 * process is idle. A stall that interrupts an idle period can therefore be understated by up to {@link idleIntervalMs}, or
 * {@link restIntervalMs} while a member rests.
 */

import { createHistogram, performance } from "node:perf_hooks";
import { alignedDelayMs } from "@quorate/foundation/system-clock";

const busyIntervalMs = 10;
const idleIntervalMs = 100;
/** The directory lock wakes the process at multiples of this anyway. */
const restIntervalMs = 400;
/** The process is busy if the event loop has worked for this share of the last interval. */
const busyShare = 0.1;

const measuring = new Set<EventLoopDelay>();
let timer: NodeJS.Timeout | undefined;

function sampleAfter(intervalMs: number): void {
  const startMs = performance.now();
  const idleBeforeMs = performance.nodeTiming.idleTime;
  timer = setTimeout(() => {
    const elapsedMs = performance.now() - startMs;
    for (const delay of measuring) delay.record(elapsedMs - intervalMs);
    const workedMs = elapsedMs - (performance.nodeTiming.idleTime - idleBeforeMs);
    sampleAfter(workedMs > busyShare * elapsedMs ? busyIntervalMs : idleDelayMs());
  }, intervalMs).unref();
}

function idleDelayMs(): number {
  return alignedDelayMs([...measuring].some(({ isResting }) => isResting) ? restIntervalMs : idleIntervalMs);
}

/** The delays since the last {@link reset}, in milliseconds. Every figure is 0 while there are no samples. */
export class EventLoopDelay {
  /** Whether the member that this measures for rests. */
  isResting = false;
  /** In microseconds. */
  private readonly histogram = createHistogram({ figures: 2 });

  start(): this {
    if (measuring.size === 0) sampleAfter(busyIntervalMs);
    measuring.add(this);
    return this;
  }

  stop(): void {
    measuring.delete(this);
    if (measuring.size === 0) clearTimeout(timer);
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
