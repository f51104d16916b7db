/**
 * Graceful shutdown: drain the instances, finish running calls, then deregister.
 */

import type { ServerResponse } from "node:http";
import { Server } from "node:net";
import { promisify } from "node:util";
import { waitClock } from "@quorate/client";
import { type Clock, pause } from "@quorate/foundation";
import type { Registration } from "./registration.ts";
import { runAsWork } from "./role-work.ts";

/** Options of `leave` and `leaveOnSignal`. */
export type DepartureOptions = {
  /** How long to wait for clients to stop sending calls; default 10,000. */
  readonly drainMs?: number;
  /** Stops accepting calls and finishes the running ones, such as `() => server.close()`. A returned promise or server is awaited. Default: does nothing. */
  readonly finish?: () => unknown;
  /**
   * How long to wait for `finish` and for a role's callbacks. Default: unlimited if this process has held a role, otherwise 10,000.
   * If it passes, or `finish` throws, a role is left to expire.
   */
  readonly finishMs?: number;
};

/** The result of a graceful shutdown. */
export type Departure = {
  /** The clients that may still have been sending calls when the server finished. */
  readonly unconfirmed: readonly string[];
  /** Whether the running calls finished in time. */
  readonly isFinished: boolean;
};

/** The limit of `finish` where no role is at stake. */
const finishMsDefault = 10_000;

/**
 * Drains, finishes and deregisters. A role whose work has not ended is left to expire. `onFinish` gets the result as soon as `finish`
 * has ended, for a caller that is itself work under a role. Never throws, so that the shutdown always proceeds.
 */
export async function depart(
  registrations: readonly Registration[],
  { drainMs = 10_000, finish, finishMs }: DepartureOptions,
  clock: Clock,
  onFinish: (departure: Departure) => void,
): Promise<Departure> {
  const holders = registrations.filter(({ wasHolder }) => wasHolder);
  const works = holders.map(({ work }) => work);
  // Until the outcome is known, no other call may give a role up.
  const ends = works.map((work) => work.begin());
  for (const registration of registrations) registration.stopWork();
  const worksEnded = Promise.all(works.map((work) => work.ended()));
  const drains = registrations.map((registration) =>
    registration.drain({ limitMs: drainMs }).catch((error: unknown) => [(error as Error).message]),
  );
  const unconfirmed = (await Promise.all(drains)).flat();
  const over = new AbortController();
  const finishing = runAsWork(works, "finish", async () => {
    const result = await finish?.();
    if (result instanceof Server) await untilClosed(result, waitClock(clock), over.signal);
  }).then(
    async () => {
      onFinish({ unconfirmed, isFinished: true });
      for (const end of ends) end();
      await worksEnded;
      return true;
    },
    () => false,
  );
  const limitMs = finishMs ?? (holders.length > 0 ? Infinity : finishMsDefault);
  const limits =
    limitMs === Infinity ? [] : [pause(waitClock(clock), limitMs, over.signal).then(() => false)];
  const isFinished = await Promise.race([finishing, ...limits]);
  over.abort();
  if (!isFinished) for (const holder of holders) holder.abandon();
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
