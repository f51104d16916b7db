/**
 * Compares a member's log with the end of the archived one.
 */

import { crc32 } from "@quorate/foundation/bytes";
import type { LogAccess } from "@quorate/member";
import type { Tip } from "./format/head.ts";

/** Empty entries, one per election, that are searched for one with data. */
const emptyEntriesMax = 16;

/**
 * A checksum of the last entry with data up to `index`; null if the log does not have it. Copies of a cluster reach the same indexes and
 * terms, but every entry with data holds a random number of the process that proposed it.
 */
export function fingerprintAt(log: LogAccess, index: number): number | null {
  for (let at = index; at > Math.max(0, index - emptyEntriesMax); at--) {
    const [entry] = log.committedEntries(at, 0);
    if (entry === undefined) return null;
    if (entry.data.length > 0) return crc32(entry.data, at >>> 0);
  }
  return null;
}

/** Whether a log of the tip's cluster has the archive's last entry, or has compacted it. */
export function reachesTip(log: LogAccess, { index, term, fingerprint }: Tip): boolean {
  if (log.lastIndex() < index) return false;
  const own = fingerprintAt(log, index);
  return (
    [0, term].includes(log.termAt(index)) && (own === null || fingerprint === null || own === fingerprint)
  );
}

/** The index after which the log must be kept, for the next segment and for the comparison. */
export function keptAfter(archivedIndex: number): number {
  return Math.max(0, archivedIndex - emptyEntriesMax);
}
