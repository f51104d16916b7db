/**
 * The timeouts of calls. A timer costs more than a short call, so a call gets its own only if it is still running at the next sweep.
 */

import { hasFakeTimers, setWaitDeadline } from "@quorate/etcd-client/fake-timers";
import { type CancelTimer, type Clock, setDeadline } from "@quorate/foundation";
import { type Linked, LinkedList } from "../linked-list.ts";

export type Timeout = Linked<Timeout> & {
  readonly startMs: number;
  readonly timeoutMs: number;
  readonly onExpiry: () => void;
  cancelTimer: CancelTimer | null;
};

const sweepMs = 50;
/** A stall costs a deadline an eighth of its time at most, and a sweep must not cost more. */
const sweptMsMin = 8 * sweepMs;

/** Sets deadlines, which do not count the stalls of this process. */
export class CallTimeouts {
  private readonly clock: Clock;
  private readonly unarmed = new LinkedList<Timeout>();
  private cancelSweep: CancelTimer | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** A time that the program has chosen also follows a test's fake timers. */
  set(onExpiry: () => void, timeoutMs: number, isChosen: boolean): Timeout {
    const { clock } = this;
    const timeout: Timeout = {
      list: null,
      previous: null,
      next: null,
      startMs: clock.now(),
      timeoutMs,
      onExpiry,
      cancelTimer: null,
    };
    if (timeoutMs < sweptMsMin || (isChosen && hasFakeTimers(clock)))
      timeout.cancelTimer = setWaitDeadline(clock, onExpiry, timeoutMs);
    else {
      this.unarmed.add(timeout);
      this.cancelSweep ??= clock.setTimer(this.sweep, sweepMs);
    }
    return timeout;
  }

  cancel(timeout: Timeout | null): void {
    if (timeout !== null && !this.unarmed.delete(timeout)) timeout.cancelTimer?.();
  }

  /** Call it when all timeouts are canceled. */
  close(): void {
    this.cancelSweep?.();
    this.cancelSweep = null;
  }

  private readonly sweep = (): void => {
    const { clock, unarmed } = this;
    const nowMs = clock.now();
    this.cancelSweep = null;
    for (const timeout of unarmed.items()) {
      unarmed.delete(timeout);
      const leftMs = timeout.timeoutMs - Math.min(nowMs - timeout.startMs, sweepMs);
      timeout.cancelTimer = setDeadline(clock, timeout.onExpiry, leftMs);
    }
  };
}
