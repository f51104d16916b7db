/**
 * The default log of an embedded member, which shares standard error with the application.
 */

import type { LogFields } from "@quorate/daemon";
import { escapeText, valueText } from "@quorate/daemon/escape-text";
import type { ServerLog } from "@quorate/server";

const repeatAfterMs = 60_000;
const recentLinesMax = 100;
const ignore = (): void => undefined;

/** Such a line has the level `info`, but without it a start that cannot finish would hang in silence. */
export function isWaiting(fields: LogFields): boolean {
  return fields["event"] === "join-waiting" || fields["event"] === "bootstrap-waiting";
}

/** Writes warnings, errors and what a start waits for to standard error, each message at most once a minute. */
export function standardErrorLog(): ServerLog {
  const writtenMs = new Map<string, number>();
  return {
    write(level, message, fields = {}) {
      if (level !== "warn" && level !== "error" && !isWaiting(fields)) return;
      // The caller has seen a slow request itself, and the registry's lines repeat the member's in other terms.
      if (/^(?:request-slow|registry-)/.test(String(fields["event"]))) return;
      if (performance.now() < (writtenMs.get(message) ?? -repeatAfterMs) + repeatAfterMs) return;
      if (writtenMs.size >= recentLinesMax) writtenMs.clear();
      writtenMs.set(message, performance.now());
      process.stderr.write(
        `quorate: ${[escapeText(message), ...detailsOf(message, fields)].join(" ")}\n`,
        ignoreFailure,
      );
    },
  };
}

/** Without a listener, the stream's error would end the application, as when its log collector has closed the pipe. */
function ignoreFailure(error?: Error | null): void {
  if (error && process.stderr.listenerCount("error", ignore) === 0) process.stderr.once("error", ignore);
}

/** The fields as `name=value`, without IDs, and without the error text if the message has it already. */
function detailsOf(message: string, fields: LogFields): string[] {
  return Object.entries(fields)
    .filter(
      ([name, value]) =>
        value !== undefined &&
        !name.endsWith("Id") &&
        !(name === "error" && typeof value === "string" && message.includes(value)),
    )
    .map(([name, value]) => `${name}=${valueText(value)}`);
}
