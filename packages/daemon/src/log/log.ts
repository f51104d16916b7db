import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { type CodedLine, levelOfLine } from "@quorate/foundation/log-events";
import type { ServerLog } from "@quorate/server";
import pino from "pino";
import { environmentError } from "../daemon-error.ts";
import type { LogLevel, LogSettings, LogTarget } from "../settings/log-settings.ts";
import { waitAtMost } from "../wait-at-most.ts";
import { escapeText, valueText } from "./escape-text.ts";
import { LogSink } from "./log-sink.ts";

/**
 * The log: JSON lines by pino, or columns for people, to standard output, standard error or files. Writing never blocks the
 * member. Lines beyond each destination's queue limit are dropped, and the next line reports how many.
 */

/** The member's term and commit index at the time of a line, as far as they are known. */
export type LogPosition = { readonly term: number; readonly index: number };

/** Further fields of a line. Never a key's value, a password or a key of a certificate. */
export type LogFields = Readonly<Record<string, unknown>>;

/** A log of the server. */
export type Log = {
  isEnabled(level: LogLevel): boolean;
  /** Writes a line at the level of its code. */
  write(...line: CodedLine): void;
  /** The same log, for `startServer`, whose lines carry their codes already. */
  readonly forServer: ServerLog;
  /** The number of lines written so far, not counting `debug`. */
  lineCount(): number;
  /** Opens files again, after something moved them away. */
  reopen(): void;
  /** Resolves when all lines are written, or after a second: for the end of the process. */
  drain(): Promise<void>;
  /** Writes the queued lines synchronously, before an immediate exit. */
  flushNow(): void;
};

/** The context that a log adds to its lines. */
export type LogContext = {
  /** The member's name. */
  readonly node: string;
  readonly position: () => LogPosition;
  /** Names the request that a line is about, if there is one: `trace_id`, `span_id`. */
  readonly trace?: () => LogFields;
  /** The wall clock, in milliseconds since 1970; default: the process's. */
  readonly wallNow?: () => number;
  /** Gets every line as JSON, besides the targets. */
  readonly copy?: LineStream;
  /** Whether a target understands colours. */
  readonly isColoured: (target: LogTarget) => boolean;
};

/** The timeout for flushing the last lines when the process exits. */
const drainMs = 1000;

/** Opens the log. @throws DaemonError if a file cannot be written */
export function openLog(settings: LogSettings, context: LogContext): Log {
  const sinks = settings.targets.map((target) => openSink(target, "log", "--log-outputs"));
  const streams = sinks.map((sink, at) => {
    const target = settings.targets[at] ?? { kind: "stderr" };
    const isColoured = settings.format === "console" && context.isColoured(target);
    return settings.format === "json" ? jsonStream(sink) : consoleStream(sink, isColoured);
  });
  const logger = makeLogger(
    settings.level,
    context,
    context.copy === undefined ? streams : [...streams, context.copy],
  );
  return {
    ...writerFor(logger, () => sinks.reduce((sum, sink) => sum + sink.takeDropped(), 0)),
    reopen() {
      for (const sink of sinks) sink.reopen();
    },
    async drain() {
      await waitAtMost(Promise.all(sinks.map((sink) => sink.drain())), drainMs);
    },
    flushNow() {
      for (const sink of sinks) sink.flushNow();
    },
  };
}

/** The methods of a log that write lines. `takeDropped` returns how many were lost since its last call. */
export function writerFor(
  logger: pino.Logger,
  takeDropped: () => number,
): Pick<Log, "isEnabled" | "write" | "forServer" | "lineCount"> {
  let count = 0;
  const emit = (level: LogLevel, message: string, fields: LogFields = {}): void => {
    const lines = takeDropped();
    if (lines > 0)
      write("log-lines-dropped", "log lines were dropped: their target does not accept them", { lines });
    if (level !== "debug" && logger.isLevelEnabled(level)) count++;
    logger[level](fields, message);
  };
  const write: Log["write"] = (...[event, message, fields]) =>
    emit(levelOfLine(event, fields), message, { event, ...fields });
  return {
    isEnabled: (level) => logger.isLevelEnabled(level),
    write,
    forServer: { write: emit },
    lineCount: () => count,
  };
}

/** The destination of formatted JSON lines. */
export type LineStream = { write(text: string): void };

/** Makes the lines: the fields that each has, then its own, then the message. */
export function makeLogger(
  level: LogLevel,
  { node, position, trace, wallNow = Date.now }: LogContext,
  streams: readonly LineStream[],
): pino.Logger {
  return pino(
    {
      level,
      base: { service: "quorate", node },
      timestamp: () => `,"ts":"${new Date(wallNow()).toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
      mixin: () => ({ ...position(), ...trace?.() }),
    },
    pino.multistream(streams.map((stream) => ({ stream, level }))),
  );
}

/** Opens a destination. `name` and `flag` are for the error message. @throws DaemonError if a file cannot be written */
export function openSink(target: LogTarget, name: string, flag: string): LogSink {
  if (target.kind !== "file") return new LogSink(target.kind === "stdout" ? 1 : 2);
  try {
    mkdirSync(dirname(target.path), { recursive: true });
    return new LogSink(target.path);
  } catch (error) {
    const text = `cannot write the ${name} to ${target.path}: ${(error as Error).message}; correct ${flag}`;
    throw environmentError(text, { cause: error });
  }
}

function jsonStream(sink: LogSink): LineStream {
  return { write: (text) => sink.write(text) };
}

function consoleStream(sink: LogSink, isColoured: boolean): LineStream {
  return {
    write: (text) => sink.write(`${consoleLine(JSON.parse(text) as Record<string, unknown>, isColoured)}\n`),
  };
}

/**
 * A log line for people: time, level, member, term and index in columns, then the message and its fields.
 */

const colours: Readonly<Record<string, number>> = { debug: 90, info: 36, warn: 33, error: 31, fatal: 31 };
const inColumns: ReadonlySet<string> = new Set(["level", "ts", "service", "node", "term", "index", "msg"]);
const messageWidth = 44;

/** Formats the fields of a line. Control characters, which a client may have sent, are shown as escapes. */
export function consoleLine(line: Readonly<Record<string, unknown>>, isColoured: boolean): string {
  const paint = (text: string, colour: number): string =>
    isColoured ? `\u001b[${colour}m${text}\u001b[0m` : text;
  const level = String(line["level"]);
  const time = String(line["ts"]).slice(11, 23);
  const fields = Object.entries(line)
    .filter(([name]) => !inColumns.has(name))
    .map(([name, value]) => `${paint(`${name}=`, 90)}${valueText(value)}`);
  const head = [
    paint(time, 90),
    paint(level.toUpperCase().padEnd(5), colours[level] ?? 0),
    escapeText(String(line["node"])),
    paint(`t${String(line["term"])} i${String(line["index"])}`.padEnd(8), 90),
  ].join(" ");
  const message = escapeText(String(line["msg"]));
  return `${head} ${fields.length === 0 ? message : `${message.padEnd(messageWidth)} ${fields.join(" ")}`}`;
}
