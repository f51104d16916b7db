/**
 * The write phase of recovery: prepares a data directory that passed the read phase for use by a running log.
 *
 * Order matters. Names are synced, then the log is repaired and synced, and only then do the state files record it as
 * durable. Any step may be interrupted; the read phase then reaches the same verdict as before.
 */

import { type Disk, type DiskFile, joinPath } from "../disk/disk.ts";
import { identityDraftName, spareName } from "../layout.ts";
import { StateFiles } from "../log/state-files.ts";
import { removeIfThere } from "../snapshots/snapshot-file.ts";
import type { Recovered } from "./recovery.ts";

/** Zeros per write when a torn tail is cleared. */
const clearBytes = 1024 * 1024;

/**
 * Clears a torn tail, writes again what is not proven to be on the disk (after a failed sync the page cache would show
 * it all the same), and syncs.
 */
export async function repairSegment(file: DiskFile, { torn, unproven }: Recovered): Promise<void> {
  if (torn !== null) {
    const zeros = new Uint8Array(Math.min(clearBytes, torn.end - torn.offset));
    for (let at = torn.offset; at < torn.end; at += zeros.length) {
      await file.write(zeros.subarray(0, Math.min(zeros.length, torn.end - at)), at);
    }
  }
  if (unproven !== null) await file.write(unproven.bytes, unproven.offset);
  await file.datasync();
}

/** Writes both state files, one after the other. */
export async function repairStates(
  disk: Disk,
  directory: string,
  found: Recovered,
  logSeed: number,
): Promise<StateFiles> {
  const states = await StateFiles.open(disk, directory, found.states, logSeed);
  const { hardState, sequence, segments, endOffset: offset, written: last } = found;
  const end = { segmentId: segments.at(-1)?.header.id ?? 0, offset, last };
  const record = { hardState, sequence, durable: sequence, end };
  await states.write(record);
  await states.write(record);
  return states;
}

/** Removes what interrupted work left: spare segments, drafts, parts of snapshots that are of no use any more. Returns their names. */
export async function removeLeftovers(
  disk: Disk,
  directory: string,
  names: readonly string[],
  { obsolete, snapshot }: Recovered,
): Promise<readonly string[]> {
  const useless = names.filter((name) => {
    if (name === spareName || name === identityDraftName || name.startsWith("draft-")) return true;
    if (obsolete.includes(name)) return true;
    const incoming = /^incoming-(\d+)-\d+$/.exec(name);
    return incoming !== null && Number(incoming[1]) <= (snapshot?.index ?? 0);
  });
  for (const name of useless) await removeIfThere(disk, joinPath(directory, name));
  if (useless.length > 0) await disk.syncDirectory(directory);
  return useless;
}
