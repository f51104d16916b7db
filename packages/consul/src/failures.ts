/**
 * Isolates the member from failures of Consul's API and DNS: they are logged, and the process continues.
 */

import { errorStack } from "@quorate/foundation";
import type { MemberClock } from "@quorate/member";
import { LineLimit, loggerFor, type ServerLog } from "@quorate/server";

/** Logs a failure that nothing expected. Never throws. */
export type ReportFailure = (
  what: string,
  error: unknown,
  fields?: Readonly<Record<string, unknown>>,
) => void;

/** A log that never throws; a line that cannot be written is lost. */
export function safeLog(log: ServerLog | undefined): ServerLog {
  return {
    write(...line) {
      try {
        log?.write(...line);
      } catch {
        // There is nowhere else to report it.
      }
    },
  };
}

/** Reports failures to a log, at a limited rate for each kind. */
export function failureReporter(log: ServerLog | undefined): ReportFailure {
  const lines = new LineLimit();
  const write = loggerFor(safeLog(log));
  return (what, error, fields = {}) => {
    const leftOut = lines.take(what);
    if (leftOut === null) return;
    const text = errorStack(error);
    write("internal-error", what, { ...fields, error: text, ...(leftOut > 0 && { leftOut }) });
  };
}

/** A clock whose callbacks may throw. */
export function guardedClock(clock: MemberClock, report: ReportFailure): MemberClock {
  const guarded = (callback: () => void) => (): void => {
    try {
      callback();
    } catch (error) {
      report("a background task of Consul's API failed", error);
    }
  };
  return {
    now: () => clock.now(),
    setTimer: (callback, delayMs) => clock.setTimer(guarded(callback), delayMs),
    defer: (callback) => clock.defer(guarded(callback)),
  };
}
