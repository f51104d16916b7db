/**
 * Keeps clients from exhausting the process's file descriptors. The write-ahead log needs one for its next segment,
 * and a member that cannot write its log stops.
 */

import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { ConnectionLimit } from "./connection-limit.ts";

/** Descriptors reserved for files, peers and health checks: half of the limit, within these bounds. */
const reservedMin = 96;
const reservedMax = 1024;
/** Client connections that are accepted however low the limit is. */
const connectionsMin = 4;
/** Extra connections for the metrics listeners, so that health probes pass while clients are rejected. */
const probeConnections = 8;

/** The number of client connections that a process with this limit on open files accepts. Null stands for an unknown limit. */
function connectionsWithin(limit: number | null): number {
  if (limit === null) return Number.POSITIVE_INFINITY;
  const reserved = Math.min(reservedMax, Math.max(reservedMin, Math.ceil(limit / 2)));
  return Math.max(connectionsMin, limit - reserved);
}

/** Descriptors belong to the process, so all listeners in it share one count. */
const open = new ConnectionLimit();
let budget: number | null = null;

/** The number of connections that all listeners together accept. */
export function connectionBudget(): number {
  budget ??= connectionsWithin(descriptorLimit());
  return budget;
}

/** Counts a new connection until it closes. False: it is over the budget, and the caller closes it. */
export function admitConnection(socket: Socket, isForProbes: boolean): boolean {
  return open.admit(socket, connectionBudget() + (isForProbes ? probeConnections : 0));
}

/** Returns the process's open-file limit, or null if the system does not report it. */
export function descriptorLimit(): number | null {
  try {
    const limit = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return limit === undefined ? null : Number(limit);
  } catch {
    return null;
  }
}
