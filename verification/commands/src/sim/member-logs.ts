/**
 * The logs of simulated members: the lines that `quorate serve` would write, with the time of the machine's own wall clock.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { EventLog, type Log, makeLogger, writerFor } from "@quorate/daemon";
import { failureReasonOf } from "@quorate/daemon/config";
import type { BegunProcess, ListenToProcess, Plan, ProcessListener } from "@quorate/sim";
import { failure } from "@quorate/terminal/command-error";

/** Receives a member's complete log line. */
export type TakeLine = (member: string, line: string) => void;

/** Observes the members of a run, and writes their log lines. */
export function logMembers(take: TakeLine): ListenToProcess {
  const ids = new Map<string, number>();
  return (process) => {
    ids.set(process.name, process.id);
    return logProcess(
      process,
      take,
      process.members ?? (() => Array.from(ids, ([name, id]) => ({ name, id }))),
    );
  };
}

type Named = { readonly id: number; readonly name: string };

function logProcess(
  { name, peers, joins, nowMs, wallNowMs }: BegunProcess,
  take: TakeLine,
  members: () => readonly Named[],
): ProcessListener {
  const events = new EventLog([], nowMs);
  events.name(members);
  const stream = { write: (line: string) => take(name, line) };
  const context = {
    node: name,
    position: () => events.position,
    isColoured: () => false,
    wallNow: wallNowMs,
  };
  const logger = makeLogger("info", context, [stream]);
  const log: Log = {
    ...writerFor(logger, () => 0),
    reopen: () => undefined,
    drain: () => Promise.resolve(),
    flushNow: () => undefined,
  };
  events.open(log);
  log.write("starting", "starting", {
    initialCluster: Object.entries(peers).map(([peer, address]) => `${peer}=http://${address}`),
    clusterState: joins ? "existing" : "new",
  });
  return {
    event: (told) => events.take(told),
    line: (...line) => log.forServer.write(...line),
    ended: (error) =>
      log.write("member-failed", `the member failed: ${error}`, {
        reason: failureReasonOf(events.failureCause),
        error,
      }),
  };
}

/**
 * Writes each run's logs to one file per member: in `dir` itself, or in a directory per run if there are several. The
 * returned function throws a CommandError if they cannot be written.
 */
export function logFiles(dir: string, hasSeveralRuns: boolean): (plan: Plan) => ListenToProcess {
  return ({ name }) => {
    const folder = hasSeveralRuns ? join(dir, name.replace(/[^\w-]+/g, "-")) : dir;
    const begun = new Set<string>();
    attempt(() => mkdirSync(folder, { recursive: true }));
    return logMembers((member, line) => {
      const flag = begun.has(member) ? "a" : "w";
      begun.add(member);
      attempt(() => writeFileSync(join(folder, `${member}.log`), line, { flag }));
    });
  };
}

function attempt(write: () => void): void {
  try {
    write();
  } catch (error) {
    const text = `the members' logs cannot be written: ${(error as Error).message}; correct --logs`;
    throw failure(text, { cause: error });
  }
}
