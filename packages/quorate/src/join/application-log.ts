/**
 * The loggers that an application can give to `join` and `startMember`.
 */

import type { ServerLog } from "@quorate/server";

/** A logger with a method for each level, such as `console`, pino's or winston's. */
export type LevelLog = Readonly<Record<"info" | "warn" | "error", (...parts: never[]) => unknown>>;

export const logRule =
  "log must be console, a pino logger, or an object with a method write(level, message, fields)";

/** Returns null if the value is no logger. */
export function toServerLog(log: ServerLog | LevelLog): ServerLog | null {
  const methods: Partial<ServerLog & LevelLog & Record<"child" | "pipe", unknown>> = log ?? {};
  const hasLevels = [methods.info, methods.warn, methods.error].every(
    (method) => typeof method === "function",
  );
  // winston's logger is a stream, whose `write` takes other arguments.
  const isStream = hasLevels && typeof methods.pipe === "function";
  if (typeof methods.write === "function" && !isStream) return log as ServerLog;
  if (!hasLevels) return null;
  return {
    write(level, message, fields = {}) {
      if (level === "debug") return;
      // pino takes the fields first. Both read their first text as a format.
      const parts = methods.child === undefined ? ["%s", message, fields] : [fields, "%s", message];
      Reflect.apply((log as LevelLog)[level], log, isStream ? [{ ...fields, message }] : parts);
    },
  };
}
