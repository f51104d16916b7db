/**
 * Ends the wait for work that cannot be canceled, such as a call of the system's resolver.
 */

import type { Clock } from "./clock.ts";
import { setDeadline } from "./deadline.ts";

/** Settles as `work` does, or rejects with the result of `onExpiry` after `timeoutMs`. The work goes on. */
export function limitWait<Value>(
  clock: Clock,
  work: Promise<Value>,
  timeoutMs: number,
  onExpiry: () => Error,
): Promise<Value> {
  return new Promise((resolve, reject) => {
    const cancel = setDeadline(clock, () => reject(onExpiry()), timeoutMs);
    work.then(resolve, reject).then(cancel, cancel);
  });
}
