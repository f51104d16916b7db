/**
 * The Clock on Node.
 */

import { type Clock, timerMsMax } from "./clock.ts";

/** The system's clock. Its timers accept any delay, and keep the process alive. */
export const systemClock: Required<Clock> = createSystemClock({ keepsAlive: true });

/** Creates a system clock. `keepsAlive` says whether a pending timer prevents the process from exiting. */
export function createSystemClock({ keepsAlive }: { readonly keepsAlive: boolean }): Required<Clock> {
  return {
    now: () => performance.now(),
    setTimer(callback, delayMs) {
      let timer: NodeJS.Timeout;
      const wait = (leftMs: number): void => {
        timer =
          leftMs > timerMsMax
            ? setTimeout(wait, timerMsMax, leftMs - timerMsMax)
            : setTimeout(callback, Math.max(0, Math.ceil(leftMs)));
        if (!keepsAlive) timer.unref();
      };
      wait(delayMs);
      return () => clearTimeout(timer);
    },
    wallNow: () => Date.now(),
    defer: (callback) => void setImmediate(callback),
    afterTask: (callback) => process.nextTick(callback),
  };
}
