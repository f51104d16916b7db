/**
 * What Linux's /proc reports about the members' processes. Elsewhere, and for a process that has exited, the results are empty.
 */

import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import type { Socket } from "node:net";

/** Whether {@link dialerAmong} works on this machine. */
export const canIdentifyDialers = existsSync("/proc/net/tcp");

/** The index of the process that opened an accepted loopback connection, or −1. A proxy cannot read this from a TLS stream. */
export function dialerAmong(
  pids: readonly (number | null)[],
  { remotePort = 0, localPort = 0 }: Socket,
): number {
  const hex = (port: number): string => port.toString(16).toUpperCase().padStart(4, "0");
  const row = new RegExp(`:${hex(remotePort)} \\w+:${hex(localPort)}(?: +\\S+){6} +(\\d+)`);
  const inode = row.exec(orNull(() => readFileSync("/proc/net/tcp", "latin1")) ?? "")?.[1];
  const owns = (pid: number): boolean =>
    (orNull(() => readdirSync(`/proc/${pid}/fd`)) ?? []).some(
      (descriptor) => orNull(() => readlinkSync(`/proc/${pid}/fd/${descriptor}`)) === `socket:[${inode}]`,
    );
  return pids.findIndex((pid) => pid !== null && owns(pid));
}

/** The largest resident size that a process has had, or 0. */
export function peakResidentBytes(pid: number): number {
  const status = orNull(() => readFileSync(`/proc/${pid}/status`, "latin1")) ?? "";
  return 1024 * Number(/^VmHWM:\s*(\d+) kB/m.exec(status)?.[1] ?? 0);
}

function orNull<Value>(read: () => Value): Value | null {
  try {
    return read();
  } catch {
    return null;
  }
}
