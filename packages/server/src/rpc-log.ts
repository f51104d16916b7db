/**
 * Writes the RPC server's events to the server log.
 */

import type { RpcEvent, RpcEventSink } from "@quorate/rpc";
import { codeName, hostOf, type Now, type Rate, RateLimit } from "@quorate/rpc";
import { loggerFor, type ServerLine, type ServerLog, withFields } from "./server-log.ts";

export { hostOf, withFields };

/** Creates an event sink that writes to `target`. Lines that clients can trigger are rate-limited. */
export function logRpcEvents(target: ServerLog, now?: Now): RpcEventSink {
  const log = loggerFor(target);
  const limit = new LineLimit(now);
  const slowCalls = new LineLimit(now, { perSecond: 1, burst: 20 });
  const write = (event: RpcEvent, leftOut: number | null): void => {
    if (leftOut !== null) log(...(leftOut === 0 ? lineOf(event) : withFields(lineOf(event), { leftOut })));
  };
  return (event) => {
    const { kind } = event;
    if (kind === "slow-call") write(event, slowCalls.take(`${hostOf(event.peer)} ${event.path}`));
    else if (kind === "client-refused" || kind === "certificate-refused")
      write(event, limit.take(`${hostOf(event.peer)} ${event.what}`));
    else if (kind === "connections-full" || kind === "descriptors-low")
      write(event, limit.take(`${kind} ${event.url}`));
    else write(event, 0);
  };
}

function lineOf(event: RpcEvent): ServerLine {
  switch (event.kind) {
    case "listening":
      return ["listening", `listening for clients at ${event.url}`, { url: event.url }];
    case "client-refused":
      return ["client-rejected", "rejected a client connection", { peer: event.peer, cause: event.what }];
    case "certificate-refused": {
      const { peer, subject, what, remedy } = event;
      return [
        "client-certificate-rejected",
        `rejected a client: ${what}. ${remedy}`,
        { peer, ...(subject === null ? {} : { subject }), error: what },
      ];
    }
    case "descriptors-low": {
      const { url, connectionsMax } = event;
      return [
        "descriptor-limit",
        `rejecting connections at ${url}: ${connectionsMax} are open, and the remaining file descriptors are reserved for the log and for peers; raise ulimit -n (systemd: LimitNOFILE)`,
        { url, connectionsMax },
      ];
    }
    case "connections-full": {
      const { url, connectionsMax } = event;
      return [
        "connection-limit",
        `rejecting connections at ${url}: ${connectionsMax} are open, which is all that the limit or the member's memory allows`,
        { url, connectionsMax },
      ];
    }
    case "too-many-pings":
      return [
        "client-pings-too-often",
        "disconnected a client that sent too many pings",
        { peer: event.peer },
      ];
    case "keepalive-failed":
      return ["client-unresponsive", "a client is not responding to pings", { peer: event.peer }];
    case "slow-call": {
      const { path, peer, durationMs, code } = event;
      const fields = { path, peer, durationMs: Math.round(durationMs), code: codeName(code) };
      return ["request-slow", "slow request", fields];
    }
    case "handler-failed":
      return ["internal-error", "a request failed unexpectedly", failure(event.path, event.error)];
    case "tls-reloaded": {
      const { subject, validTo } = event;
      return ["certificate-reloaded", "using a new server certificate", { side: "client", subject, validTo }];
    }
    case "tls-reload-failed":
      return [
        "certificate-reload-failed",
        `keeping the previous server certificate: ${event.what}`,
        { side: "client", error: event.what },
      ];
    case "tls-warning":
      return [
        "certificate-warning",
        `server certificates: ${event.what}`,
        { side: "client", error: event.what },
      ];
  }
}

function failure(path: string, error: unknown): { path: string; error: string; stack?: unknown } {
  if (!(error instanceof Error)) return { path, error: String(error) };
  return { path, error: error.message, stack: error.stack };
}

/**
 * Keeps clients from flooding the log. Similar lines are limited to a burst of 5 and then one a minute; all lines
 * together to a burst of 100 and then two a second.
 */
export class LineLimit {
  private readonly alike: RateLimit;
  private readonly all: RateLimit;
  private leftOut = 0;

  /** `now` returns monotonic milliseconds. `rate` is that of similar lines. */
  constructor(now: Now = () => performance.now(), rate: Rate = { perSecond: 1 / 60, burst: 5 }) {
    this.alike = new RateLimit(rate, now);
    this.all = new RateLimit({ perSecond: 2, burst: 100 }, now);
  }

  /**
   * Returns null if the line should be dropped, and otherwise the number of lines dropped since the last one written.
   * Similar lines share a `name`.
   */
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
