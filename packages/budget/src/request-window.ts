/**
 * Decides which large requests their clients may send now. The others stay with their clients, held back by flow control.
 */

import type { CancelTimer, Clock } from "@quorate/foundation";
import { FairQueue, type QueueEntry } from "./fair-queue.ts";

/** If no admitted request ends for this long, they stop counting: their clients have stalled, or they wait for a lock. */
const stalledMs = 1000;
/**
 * Slow uploads can fill the window for long. Requests of this many windows may therefore pass it, and each client may take one part in
 * {@link passingParts} of what is left of them, so a smaller request always finds room.
 */
const passingWindows = 6;
const passingParts = 8;

/** A request that found the window full. */
type Excess = { readonly client: object; readonly bytes: number; readonly hasPassed: boolean };

/** A window of requests, from their first bytes to their status, and the fair queue before it. A request is any object. */
export class RequestWindow {
  private readonly clock: Clock;
  private readonly bytesMax: number;
  private readonly queue = new FairQueue<() => void>();
  private readonly waiting = new Map<object, QueueEntry<() => void>>();
  private readonly admitted = new Map<object, number>();
  private readonly excess = new Map<object, Excess>();
  private readonly excessBytes = new WeakMap<object, number>();
  private passingBytes = 0;
  private bytes = 0;
  private hasMoved = false;
  private cancelCheck: CancelTimer | null = null;

  constructor(clock: Clock, bytesMax: number) {
    this.clock = clock;
    this.bytesMax = bytesMax;
  }

  get waitingCalls(): number {
    return this.waiting.size;
  }

  /** Returns whether the request is admitted at once. Otherwise `onAdmitted` is called in its turn, and must not throw. */
  enter(request: object, client: object, bytes: number, onAdmitted: () => void): boolean {
    if (this.bytes < this.bytesMax) {
      this.admit(request, bytes);
      return true;
    }
    const clientBytes = (this.excessBytes.get(client) ?? 0) + bytes;
    const hasPassed = clientBytes * passingParts <= passingWindows * this.bytesMax - this.passingBytes;
    this.excessBytes.set(client, clientBytes);
    this.excess.set(request, { client, bytes, hasPassed });
    if (hasPassed) {
      this.passingBytes += bytes;
      return true;
    }
    const entry = this.queue.push(client, bytes, () => {
      this.waiting.delete(request);
      this.admit(request, bytes);
      onAdmitted();
    });
    this.waiting.set(request, entry);
    this.cancelCheck ??= this.clock.setTimer(this.check, stalledMs);
    return false;
  }

  /** Removes a request, whether it was admitted or still waits. */
  leave(request: object): void {
    const excess = this.excess.get(request);
    if (excess !== undefined) {
      this.excess.delete(request);
      this.excessBytes.set(excess.client, (this.excessBytes.get(excess.client) ?? 0) - excess.bytes);
      if (excess.hasPassed) this.passingBytes -= excess.bytes;
    }
    const entry = this.waiting.get(request);
    if (entry !== undefined) entry.item = null;
    this.waiting.delete(request);
    this.bytes -= this.admitted.get(request) ?? 0;
    if (this.admitted.delete(request)) this.hasMoved = true;
    this.admitWaiting();
  }

  private admit(request: object, bytes: number): void {
    this.admitted.set(request, bytes);
    this.bytes += bytes;
  }

  private admitWaiting(): void {
    while (this.queue.size > 0 && (this.bytes < this.bytesMax || this.waiting.size === 0))
      this.queue.shift()?.();
    if (this.waiting.size > 0) return;
    this.cancelCheck?.();
    this.cancelCheck = null;
  }

  private readonly check = (): void => {
    if (!this.hasMoved) {
      this.admitted.clear();
      this.bytes = 0;
    }
    this.hasMoved = false;
    this.cancelCheck = this.clock.setTimer(this.check, stalledMs);
    this.admitWaiting();
  };
}
