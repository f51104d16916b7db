/**
 * The record of a schedule in the store. Times are milliseconds since 1970.
 */

/** An attempt that a replica has claimed, or one that waits to be retried. */
export type ActiveRun = {
  readonly slot: number;
  /** From 1. While a retry waits, the number of the attempt that failed. */
  readonly attempt: number;
  readonly replica: string;
  readonly startedAt: number;
  /** The runner's lease in hexadecimal; null while a retry waits. */
  readonly lease: string | null;
  readonly retryAt: number | null;
};

/** How an attempt ended. `lost`: its replica died or was stopped, so the job may have done any part of its work. */
export type RunStatus = "succeeded" | "failed" | "lost" | "skipped";

/** An attempt that has ended, or slots that were skipped. */
export type PastRun = {
  readonly slot: number;
  /** 0 for skipped slots. */
  readonly attempt: number;
  readonly replica: string;
  readonly startedAt: number;
  readonly endedAt: number;
  readonly status: RunStatus;
  /** The error of a failed attempt, or why slots were skipped; otherwise empty. */
  readonly detail: string;
};

/** Format 1. Every change is a compare-and-swap of the whole record. */
export type ScheduleState = {
  readonly version: 1;
  readonly cron: string;
  readonly timezone: string;
  /** Every slot up to this time is claimed or skipped. It never decreases. */
  readonly cursor: number;
  /** The first slot after the cursor, for readers without a cron library. */
  readonly next: number | null;
  readonly active: readonly ActiveRun[];
  /** Newest first. */
  readonly history: readonly PastRun[];
};

/** Names an attempt in its key, which exists while its runner's lease does. */
export function runId({ slot, attempt }: Pick<ActiveRun, "slot" | "attempt">): string {
  return `${slot}-${attempt}`;
}

/** Returns null for a text that is damaged or has a later format. */
export function parseState(text: string): ScheduleState | null {
  try {
    const state = JSON.parse(text) as ScheduleState;
    const isRun = (run: ActiveRun | PastRun): boolean =>
      [run.slot, run.attempt, run.startedAt].every(Number.isSafeInteger);
    const isValid =
      state.version === 1 &&
      Number.isSafeInteger(state.cursor) &&
      !Number.isNaN(new Date(state.cursor).getTime());
    return isValid && state.active.every(isRun) && state.history.every(isRun) ? state : null;
  } catch {
    return null;
  }
}
