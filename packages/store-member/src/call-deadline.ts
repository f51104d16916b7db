import {
  type CallOptions,
  definiteError,
  indeterminateError,
  type MemberClock,
  nextIteration,
} from "@quorate/member";
/** Calls with a deadline: each ends with a response, a timeout, or its caller's abort. */

/** A call that waits. */
export type PendingCall<Value> = {
  readonly promise: Promise<Value>;
  readonly deadlineMs: number;
  readonly isSettled: () => boolean;
  resolve(value: Value): void;
  reject(error: Error): void;
};

/** Starts a call. `makeTimeout` creates the error when it times out. */
export function beginCall<Value>(
  clock: MemberClock,
  timeoutMs: number,
  options: CallOptions,
  makeTimeout: () => Error,
): PendingCall<Value> {
  const { promise, resolve, reject } = Promise.withResolvers<Value>();
  const { signal } = options;
  let isSettled = false;
  const abort = (): void => settle(() => reject(indeterminateError("aborted", "the signal was aborted")));
  const cancelTimer = clock.setTimer(() => settle(() => reject(makeTimeout())), timeoutMs);
  const settle = (end: () => void): void => {
    if (isSettled) return;
    isSettled = true;
    cancelTimer();
    signal?.removeEventListener("abort", abort);
    end();
  };
  if (signal?.aborted === true) {
    settle(() => reject(definiteError("aborted", "the signal was aborted before the call")));
  } else {
    signal?.addEventListener("abort", abort, { once: true });
  }
  return {
    promise,
    deadlineMs: clock.now() + timeoutMs,
    isSettled: () => isSettled,
    resolve: (value) => settle(() => resolve(value)),
    reject: (error) => settle(() => reject(error)),
  };
}

/** Runs work that yields periodically, one part per event-loop iteration. */
export async function doInTurns<Value>(
  clock: MemberClock,
  steps: Generator<void, Value, void>,
): Promise<Value> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    await nextIteration(clock);
  }
}
