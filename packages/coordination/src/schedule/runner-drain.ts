/**
 * How a runner stops, as a pure step function. It runs beside the passes of `runner-step.ts`, which go on recording the attempts.
 */

import { lastWriteMs } from "./listing.ts";

/** What a stop waits for. `endMs` is the end of `stopTimeoutMs`, on the monotonic clock. */
export type DrainState =
  /** For the runner to end. A claim that is in flight may still start a job. */
  | { readonly phase: "settling"; readonly timeoutMs: number; readonly endMs: number }
  | { readonly phase: "awaiting-jobs"; readonly timeoutMs: number; readonly endMs: number }
  /** For the runner to record the jobs, which have ended or have just been aborted. */
  | {
      readonly phase: "recording";
      readonly timeoutMs: number;
      readonly endMs: number;
      readonly isLate: boolean;
    }
  /** For jobs that ignore their signal, up to one TTL. The stop has returned, and they keep their claims. */
  | { readonly phase: "giving-up" }
  | { readonly phase: "recording-given-up"; readonly timeoutMs: number }
  | { readonly phase: "drained" };

/** The end of a phase's wait. */
export type DrainEvent = {
  readonly isInTime: boolean;
  readonly monotonicMs: number;
  /** Whether an attempt has yet to end, or to be recorded. */
  readonly hasAttempts: boolean;
  readonly hasJobs: boolean;
  readonly isClosed: boolean;
};

/** `return` resolves the call of `stop`. `close` ends the runner, whatever it waits for. */
export type DrainEffect =
  { readonly type: "abort-jobs" | "close" } | { readonly type: "return"; readonly hasEnded: boolean };

type DrainOutput = { readonly state: DrainState; readonly effects: readonly DrainEffect[] };

/** The state of a stop that begins at this time. */
export function newDrainState(monotonicMs: number, stopTimeoutMs: number): DrainState {
  return {
    phase: "settling",
    timeoutMs: Math.min(lastWriteMs, stopTimeoutMs),
    endMs: monotonicMs + stopTimeoutMs,
  };
}

/** Goes on after a wait. */
export function stepDrain(state: DrainState, event: DrainEvent): DrainOutput {
  switch (state.phase) {
    case "settling":
      return event.hasAttempts ? awaitJobs(state.endMs, event) : returnFromStop(event);
    case "awaiting-jobs": {
      const isLate = !event.isInTime;
      return {
        state: { phase: "recording", timeoutMs: lastWriteMs, endMs: state.endMs, isLate },
        effects: isLate ? [{ type: "abort-jobs" }] : [],
      };
    }
    case "recording":
      return event.hasJobs && !state.isLate ? awaitJobs(state.endMs, event) : returnFromStop(event);
    case "giving-up":
      return { state: { phase: "recording-given-up", timeoutMs: lastWriteMs }, effects: [] };
    case "recording-given-up":
    case "drained":
      return giveUpOrClose(event);
  }
}

function awaitJobs(endMs: number, { monotonicMs }: DrainEvent): DrainOutput {
  return {
    state: { phase: "awaiting-jobs", timeoutMs: Math.max(0, endMs - monotonicMs), endMs },
    effects: [],
  };
}

function returnFromStop(event: DrainEvent): DrainOutput {
  const { state, effects } = giveUpOrClose(event);
  return { state, effects: [...effects, { type: "return", hasEnded: !event.hasJobs }] };
}

function giveUpOrClose({ hasJobs, isClosed }: DrainEvent): DrainOutput {
  if (hasJobs && !isClosed) return { state: { phase: "giving-up" }, effects: [] };
  return { state: { phase: "drained" }, effects: [{ type: "close" }] };
}
