/**
 * How much address space is left for mapping a file, in a process that has a limit on it (`ulimit -v`, systemd's `LimitAS`).
 */

import { readFileSync, statSync } from "node:fs";

/** Sizes in bytes. */
export type AddressSpace = {
  /** What the process may still map. */
  readonly freeBytes: number;
  /** The size of the file; 0 if it does not exist. */
  readonly fileBytes: number;
};

/** The address space that is left for the file at `path`. Null: there is no limit, or the system does not report one (only Linux does). */
export function addressSpaceFor(path: string): AddressSpace | null {
  try {
    const limit = /^Max address space +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    if (limit === undefined) return null;
    const usedKib = /^VmSize:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1] ?? 0;
    const fileBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    return { freeBytes: Math.max(0, Number(limit) - Number(usedKib) * 1024), fileBytes };
  } catch {
    return null;
  }
}
