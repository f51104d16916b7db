/**
 * Receives the leader's snapshot, once the volumes have room for its file and for the state in it.
 */

import { DiskError, StorageError, type Volume, type VolumeClaim } from "@quorate/storage";
import type { SnapshotOffer, SnapshotWriter } from "@quorate/transport";
import type { CompleteLog } from "../member-log.ts";
import type { StateVolume } from "./disk-space/disk-space.ts";

const mebibyte = 1024 * 1024;

/** What {@link receiveSnapshot} works with. */
export type IntakeDeps = {
  readonly log: CompleteLog;
  readonly state: StateVolume | null;
  /** Deletes the log that the snapshot would replace, as far as the state on disk covers it. Never rejects. */
  dropLog(): Promise<void>;
};

/**
 * Starts or resumes a transfer. The room stays claimed until the writer is closed.
 * @throws DiskError `full`, with the sizes and the remedy; StorageError
 */
export async function receiveSnapshot(deps: IntakeDeps, offer: SnapshotOffer): Promise<SnapshotWriter> {
  const { log } = deps;
  const { volume } = log;
  if (volume === undefined) return log.receiveSnapshot(offer);
  const claims = await claimRoom(deps, volume, offer);
  const release = (): void => {
    for (const claim of claims) claim.release();
  };
  const filled = (): DiskError =>
    new DiskError(
      "full",
      volume.path,
      `the volume ran out of room for a snapshot of ${mebibytes(offer.totalBytes)}, and has ${mebibytes(volume.measure().freeBytes)} left; free some space, or enlarge the volume`,
    );
  // The storage's own remedy is for a member that has stopped.
  const explain = (error: unknown): never => {
    throw error instanceof StorageError && error.code === "full" ? filled() : error;
  };
  const writer = await log.receiveSnapshot(offer).catch((error: unknown) => {
    release();
    return explain(error);
  });
  return {
    receivedBytes: writer.receivedBytes,
    async write(bytes) {
      // Another program has taken the reserve, and some of what was claimed.
      if (volume.availableBytes() < 0) throw filled();
      await writer.write(bytes).catch(explain);
      claims[0]?.use(bytes.length);
    },
    finish: () => writer.finish().catch(explain),
    close() {
      release();
      return writer.close();
    },
  };
}

/**
 * What the snapshot would replace anyway goes first, if there is no room beside it. After that, a snapshot that frees at
 * least its own size in the database may borrow the reserve. A full member that has missed a deletion has no other way to
 * get its room back.
 */
async function claimRoom(deps: IntakeDeps, volume: Volume, offer: SnapshotOffer): Promise<VolumeClaim[]> {
  const steps = [() => deps.log.pruneSnapshots(offer.snapshot.metadata), () => deps.dropLog()];
  for (const step of steps) {
    try {
      return claimNow(deps, volume, offer);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    }
    await step();
  }
  const { state } = deps;
  const freesRoom = state?.volume === volume && 2 * offer.totalBytes <= state.fileBytes();
  return claimNow(deps, volume, offer, freesRoom ? "borrow" : "leave");
}

/** The file's claim comes first. */
function claimNow(
  { log, state }: IntakeDeps,
  volume: Volume,
  offer: SnapshotOffer,
  reserve: "leave" | "borrow" = "leave",
): VolumeClaim[] {
  const task = `a snapshot of ${mebibytes(offer.totalBytes)}`;
  const fileBytes = Math.max(0, offer.totalBytes - log.snapshotBytes(offer.snapshot.metadata, "partial"));
  // If need be, the old state is deleted before the new one is written, so every page of the database counts as free.
  const stateBytes = state === null ? 0 : Math.max(0, offer.totalBytes - state.fileBytes());
  if (state === null || state.volume === volume)
    return [volume.claim(`receiving and installing ${task}`, fileBytes + stateBytes, reserve)];
  const file = volume.claim(`receiving ${task}`, fileBytes);
  try {
    return [file, state.volume.claim(`installing ${task}`, stateBytes)];
  } catch (error) {
    file.release();
    throw error;
  }
}

function mebibytes(bytes: number): string {
  return `${Math.round(bytes / mebibyte)} MiB`;
}
