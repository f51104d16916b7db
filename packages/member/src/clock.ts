/**
 * The member's clock, and the scheduling of long work on it.
 */

import type { Clock, FullClock } from "@quorate/foundation";

/** The Clock seam of a member. A member calls only `now`, `setTimer` and `defer`. */
export type MemberClock = Clock & Partial<FullClock>;

/** The tasks that wait for an event-loop iteration of their own, by clock. */
const queues = new WeakMap<MemberClock, (() => void)[]>();

/**
 * For long work that is done in steps: resolves in a later event-loop iteration in which no other waiter of this
 * function resumes. However many such tasks there are, one iteration runs one step.
 */
export function nextIteration(clock: MemberClock): Promise<void> {
  const queue = queues.get(clock) ?? [];
  queues.set(clock, queue);
  const next = (): void => {
    queue.shift()?.();
    if (queue.length > 0) clock.defer(next);
  };
  if (queue.length === 0) clock.defer(next);
  return new Promise((resolve) => queue.push(resolve));
}
