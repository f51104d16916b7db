/**
 * Ends a start that waits for other members, after a timeout or on the caller's signal.
 */

import { definiteError, MemberError } from "@quorate/foundation/member-error";
import type { MemberClock } from "./clock.ts";

/** Limits how long a start waits for other members. */
export type StartLimits = {
  /** Aborts the start with MemberError `aborted`. It has no effect afterwards. */
  readonly signal?: AbortSignal | undefined;
  /** Milliseconds after which the start fails with MemberError `timeout`, which says what it waited for. Default: no limit. */
  readonly startTimeoutMs?: number | undefined;
};

/** Runs a start with one signal for both limits; see {@link throwIfAborted}. @internal */
export async function withStartSignal<Value>(
  clock: Pick<MemberClock, "setTimer">,
  { signal, startTimeoutMs }: StartLimits,
  start: (signal: AbortSignal | undefined) => Promise<Value>,
): Promise<Value> {
  if (startTimeoutMs === undefined) return start(signal);
  if (!(startTimeoutMs > 0))
    throw definiteError("invalid", `startTimeoutMs must be a positive number, not ${startTimeoutMs}`);
  const both = new AbortController();
  const abort = (): void => both.abort(signal?.reason);
  if (signal?.aborted === true) abort();
  signal?.addEventListener("abort", abort);
  const cancel = clock.setTimer(
    () => both.abort(definiteError("timeout", `the start took more than ${startTimeoutMs} ms`)),
    startTimeoutMs,
  );
  try {
    return await start(both.signal);
  } finally {
    cancel();
    signal?.removeEventListener("abort", abort);
  }
}

/** `waitingFor` says why the start has not finished. @throws MemberError `timeout`, `aborted` @internal */
export function throwIfAborted(signal: AbortSignal | undefined, waitingFor: string): void {
  if (signal?.aborted !== true) return;
  const cause: unknown = signal.reason;
  if (cause instanceof MemberError && cause.code === "timeout")
    throw definiteError("timeout", `${cause.message}: ${waitingFor}`);
  throw definiteError("aborted", `the start was aborted: ${waitingFor}`, { cause });
}
