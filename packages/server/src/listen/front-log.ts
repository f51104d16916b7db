/**
 * The front's events as lines of a log.
 */

import { codeName } from "../calls/rpc-error.ts";
import { hostOf, type Now, RateLimit } from "../rate-limit.ts";
import type { FrontEvent, FrontEventSink } from "./front-event.ts";

/** Levels of lines. */
export type LogLevel = "debug" | "info" | "warn" | "error";

/** Where lines go. Fields never hold a key's value, a password or a token. */
export type ServerLog = {
  write(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void;
};

/** Makes a sink that writes lines. */
export function logFrontEvents(log: ServerLog): FrontEventSink {
  const limit = new LineLimit();
  return (event) => {
    const { level, message, fields } = lineOf(event);
    const isFull = event.kind === "connections-full" || event.kind === "descriptors-low";
    if (event.kind !== "client-refused" && event.kind !== "certificate-refused" && !isFull) {
      log.write(level, message, fields);
      return;
    }
    const leftOut = limit.take(isFull ? message : `${hostOf(event.peer)} ${event.what}`);
    if (leftOut !== null) log.write(level, message, leftOut === 0 ? fields : { ...fields, leftOut });
  };
}

type Line = {
  readonly level: LogLevel;
  readonly message: string;
  readonly fields?: Readonly<Record<string, unknown>>;
};

function lineOf(event: FrontEvent): Line {
  switch (event.kind) {
    case "listening":
      return { level: "info", message: `listens for clients at ${event.url}` };
    case "client-refused":
      return {
        level: "info",
        message: "a client was sent away",
        fields: { peer: event.peer, cause: event.what },
      };
    case "certificate-refused": {
      const { peer, subject, what, remedy } = event;
      return {
        level: "warn",
        message: `a client did not get in: ${what}. ${remedy}`,
        fields: { peer, ...(subject === null ? {} : { subject }) },
      };
    }
    case "descriptors-low": {
      const { url, connectionsMax } = event;
      return {
        level: "warn",
        message: `refuses connections at ${url}: ${connectionsMax} are open, and the remaining file descriptors are reserved for the log and for peers; raise ulimit -n (systemd: LimitNOFILE)`,
        fields: {},
      };
    }
    case "connections-full": {
      const { url, connectionsMax } = event;
      return {
        level: "warn",
        message: `refuses connections at ${url}: ${connectionsMax} are open`,
        fields: {},
      };
    }
    case "too-many-pings":
      return {
        level: "warn",
        message: "a client pings too often and was sent away",
        fields: { peer: event.peer },
      };
    case "keepalive-failed":
      return { level: "info", message: "a client does not answer pings", fields: { peer: event.peer } };
    case "slow-call": {
      const { path, peer, durationMs, code } = event;
      const fields = { path, peer, durationMs: Math.round(durationMs), code: codeName(code) };
      return { level: "warn", message: "a request took long", fields };
    }
    case "handler-failed":
      return {
        level: "error",
        message: `a request failed unexpectedly`,
        fields: failure(event.path, event.error),
      };
    case "tls-reloaded": {
      const { subject, validTo } = event;
      return {
        level: "info",
        message: "uses a new certificate towards clients",
        fields: { subject, validTo },
      };
    }
    case "tls-reload-failed":
      return { level: "warn", message: `keeps its certificate towards clients: ${event.what}` };
    case "tls-warning":
      return { level: "warn", message: `certificates towards clients: ${event.what}` };
  }
}

function failure(path: string, error: unknown): Readonly<Record<string, unknown>> {
  if (!(error instanceof Error)) return { path, error: String(error) };
  return { path, error: error.message, stack: error.stack };
}

/**
 * Keeps what others can cause from filling a log: of lines that are alike some are written, then one a minute, and of all
 * together two a second.
 */
export class LineLimit {
  private readonly alike: RateLimit;
  private readonly all: RateLimit;
  private leftOut = 0;

  /** `now`: monotonic milliseconds. */
  constructor(now: Now = () => performance.now()) {
    this.alike = new RateLimit({ perSecond: 1 / 60, burst: 5 }, now);
    this.all = new RateLimit({ perSecond: 2, burst: 100 }, now);
  }

  /** Null: the line is left out. Otherwise how many were left out since the last one. `name`: the same for lines alike. */
  take(name: string): number | null {
    if (!this.alike.take(name) || !this.all.take("")) {
      this.leftOut++;
      return null;
    }
    const { leftOut } = this;
    this.leftOut = 0;
    return leftOut;
  }
}
