/**
 * The server's log: what an embedder supplies, and the coded lines that are written to it.
 */

import { type CodeAt, type CodedLine, levelOfLine } from "@quorate/foundation/log-events";

/** The severity of a log line. */
export type LogLevel = "debug" | "info" | "warn" | "error";

/** Receives log lines. `fields.event` is a stable code (docs/reference/log-events.md). Fields never hold a key's value, a password or a token. */
export type ServerLog = {
  write(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void;
};

/** A line that a server may write. */
export type ServerLine = CodedLine<CodeAt<LogLevel>>;

/** Writes a line at the level of its code. */
export type Logger = (...line: ServerLine) => void;

/** Makes a logger that writes to `log`, or nowhere. */
export function loggerFor(log: ServerLog | undefined): Logger {
  return (...[event, message, fields]) =>
    log?.write(levelOfLine(event, fields), message, { event, ...fields });
}

/** Adds fields to a line. */
export function withFields<Line extends CodedLine>(
  line: Line,
  more: Readonly<Record<string, unknown>>,
): Line {
  const [code, message, fields] = line;
  // The code stays the same and no field is removed, which the compiler cannot see.
  return [code, message, { ...fields, ...more }] as CodedLine as Line;
}
