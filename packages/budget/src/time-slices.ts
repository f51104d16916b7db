/**
 * Runs one class of work in slices, so that the Raft loop and the other classes run in every event-loop iteration.
 */

import type { Clock } from "@quorate/foundation";
import { FairQueue } from "./fair-queue.ts";

/** Work is counted in units of one small request, one key that is read or written, or this many bytes. */
export const workUnitBytes = 2048;

/** A slice ends after this much work or time, whichever comes first. */
export const sliceUnits = 2048;
const sliceMs = 5;
/** The time of a slice without a large task. Small requests are cheaper in large batches, and cost less to run than to queue. */
const smallTasksMs = 25;
/** The work of a large task. Less work than this neither reads the clock nor schedules anything, so a lone request pays nothing. */
const largeUnits = 16;
/** After a slice has ended, clients that have nothing in the queue may still run small tasks of this much work together. */
const passingUnitsMax = 64;

/** The slices of one class. Work runs at once while the slice lasts, and otherwise waits in a fair queue. */
export class TimeSlices {
  /** The most work that one slice has done, in units. */
  peakUnits = 0;
  private readonly clock: Clock;
  private readonly queue = new FairQueue<() => void>();
  private spentUnits = 0;
  /** When the slice ends; null while it is not timed. */
  private endMs: number | null = null;
  /** The work that was done when the clock was last read. */
  private timedUnits = 0;
  /** The work at which tasks stop passing the queue; null until the first one has. */
  private passingEndUnits: number | null = null;
  private isScheduled = false;
  private wantsBreak = false;
  /** When the present break must end; null outside of one. */
  private breakEndMs: number | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The number of tasks that wait. */
  get waiting(): number {
    return this.queue.size;
  }

  /** Whether a task may run now. If not, pass it to {@link enqueue}. */
  admit(client: object, units: number): boolean {
    if (this.queue.size === 0 && this.lasts()) return true;
    // It would be among the first of the next slice, one iteration later.
    if (units >= largeUnits || this.queue.has(client)) return false;
    this.passingEndUnits ??= this.spentUnits + passingUnitsMax;
    return this.spentUnits < this.passingEndUnits;
  }

  /** Counts work against the slice. */
  spend(units: number): void {
    this.spentUnits += units;
    const isLarge = units >= largeUnits;
    if (!isLarge && (this.endMs !== null || this.spentUnits < largeUnits)) return;
    const endMs = this.clock.now() + (isLarge ? sliceMs : smallTasksMs);
    this.endMs = Math.min(endMs, this.endMs ?? endMs);
    this.schedule();
  }

  /** Runs a task in a later slice. It must not throw, and must call {@link spend}. */
  enqueue(client: object, units: number, task: () => void): void {
    this.queue.push(client, units, task);
    this.schedule();
  }

  /** Skips the next slice, unless the break has lasted as long as a slice. */
  takeBreak(): void {
    this.wantsBreak = true;
  }

  private lasts(): boolean {
    if (this.breakEndMs !== null) return false;
    if (this.endMs === null || this.spentUnits < this.timedUnits + largeUnits) return true;
    if (this.spentUnits >= sliceUnits || this.clock.now() >= this.endMs) return false;
    this.timedUnits = this.spentUnits;
    return true;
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
    this.timedUnits = 0;
    this.passingEndUnits = null;
    this.endMs = null;
    if (this.wantsBreak && this.clock.now() < (this.breakEndMs ??= this.clock.now() + smallTasksMs))
      this.schedule();
    else this.breakEndMs = null;
    this.wantsBreak = false;
    while (this.queue.size > 0 && this.lasts()) this.queue.shift()?.();
  };
}
