/**
 * Runs one class of work in slices, so that the Raft loop and the other classes run in every event-loop iteration.
 */

import type { Clock } from "../clock.ts";
import { FairQueue } from "./fair-queue.ts";

/** A clock that can schedule work for the next event-loop iteration. */
export type LoopClock = Clock & Required<Pick<Clock, "defer">>;

/** Work is counted in units of one small request, one key that is read or written, or this many bytes. */
export const workUnitBytes = 2048;

/** A slice ends after this much work or time, whichever comes first. */
export const sliceUnits = 1024;
const sliceMs = 5;
/** Less work than this neither reads the clock nor schedules anything, so that a lone request pays nothing. */
const untimedUnits = 16;

/** The slices of one class. Work runs at once while the slice lasts, and otherwise waits in a fair queue. */
export class TimeSlices {
  /** The most work that one slice has done, in units. */
  peakUnits = 0;
  private readonly clock: LoopClock;
  private readonly queue = new FairQueue<() => void>();
  private spentUnits = 0;
  /** When the slice ends; null while it is not timed. */
  private endMs: number | null = null;
  private isScheduled = false;

  constructor(clock: LoopClock) {
    this.clock = clock;
  }

  /** The number of tasks that wait. */
  get waiting(): number {
    return this.queue.size;
  }

  /** Whether work may run now. If not, pass it to {@link enqueue}. */
  get isOpen(): boolean {
    return this.queue.size === 0 && this.lasts();
  }

  /** Counts work against the slice. */
  spend(units: number): void {
    this.spentUnits += units;
    if (this.endMs !== null || this.spentUnits < untimedUnits) return;
    this.endMs = this.clock.now() + sliceMs;
    this.schedule();
  }

  /** Runs a task in a later slice. It must not throw, and must call {@link spend}. */
  enqueue(client: object, units: number, task: () => void): void {
    this.queue.push(client, units, task);
    this.schedule();
  }

  private lasts(): boolean {
    return this.endMs === null || (this.spentUnits < sliceUnits && this.clock.now() < this.endMs);
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.clock.defer(this.nextSlice);
  }

  private readonly nextSlice = (): void => {
    this.isScheduled = false;
    this.peakUnits = Math.max(this.peakUnits, this.spentUnits);
    this.spentUnits = 0;
    this.endMs = null;
    while (this.queue.size > 0 && this.lasts()) this.queue.shift()?.();
  };
}
