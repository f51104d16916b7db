/**
 * Graceful shutdown: drain the instances, finish running calls, then deregister.
 */

import type { ServerResponse } from "node:http";
import { Server } from "node:net";
import { promisify } from "node:util";
import { waitClock } from "@quorate/client";
import { type Clock, pause } from "@quorate/foundation";
import type { Registration } from "./registration.ts";

/** Options of `leave` and `leaveOnSignal`. */
export type DepartureOptions = {
  /** How long to wait for clients to stop sending calls; default 10,000. */
  readonly drainMs?: number;
  /** Stops accepting calls and finishes the running ones, such as `() => server.close()`. A returned promise or server is awaited. Default: does nothing. */
  readonly finish?: () => unknown;
  /** Timeout of `finish`; default 10,000. */
  readonly finishMs?: number;
};

/** The result of a graceful shutdown. */
export type Departure = {
  /** The clients that may still have been sending calls when the server finished. */
  readonly unconfirmed: readonly string[];
  /** Whether the running calls finished in time. */
  readonly isFinished: boolean;
};

/** Drains, finishes and deregisters. Never throws, so that the shutdown always proceeds. */
export async function depart(
  registrations: readonly Registration[],
  { drainMs = 10_000, finish, finishMs = 10_000 }: DepartureOptions,
  clock: Clock,
): Promise<Departure> {
  const drains = registrations.map((registration) =>
    registration.drain({ limitMs: drainMs }).catch((error: unknown) => [(error as Error).message]),
  );
  const unconfirmed = (await Promise.all(drains)).flat();
  const over = new AbortController();
  const isFinished = await Promise.race([
    Promise.resolve()
      .then(finish)
      .then((result) =>
        result instanceof Server ? untilClosed(result, waitClock(clock), over.signal) : undefined,
      )
      .then(
        () => true,
        () => false,
      ),
    pause(waitClock(clock), finishMs, over.signal).then(() => false),
  ]);
  over.abort();
  await Promise.all(registrations.map((registration) => registration[Symbol.asyncDispose]()));
  return { unconfirmed, isFinished };
}

/** Waits for the connections of a closing server. */
async function untilClosed(server: Server, clock: Clock, signal: AbortSignal): Promise<void> {
  const countConnections = promisify(server.getConnections.bind(server));
  if (server.listening) return;
  // HTTP's would stay open after their last response. `closeIdleConnections` would also cut a response that is still being sent.
  if ("keepAliveTimeout" in server) server.keepAliveTimeout = 1;
  server.prependListener("request", (_: unknown, response: ServerResponse) => {
    response.shouldKeepAlive = false;
  });
  while (!signal.aborted && (await countConnections()) > 0) await pause(clock, 20, signal);
}
