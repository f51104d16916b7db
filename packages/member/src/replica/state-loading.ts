/**
 * Chooses the state that a starting member resumes from: its machine's own disk, or a snapshot. Any combination that
 * could lose or repeat an entry is rejected; see "State on disk" in the README.
 */

import { isCausedBy } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import type { DurableState, PacedWriter, StateMachine } from "@quorate/foundation/state-machine";
import type { Snapshot } from "@quorate/raft";
import type { CompleteLog } from "../member-log.ts";
import type { Replica } from "./replica.ts";
import { type Head, HeadSplitter, sidecarNames } from "./replica-head.ts";
import { rosterOf } from "./roster.ts";

/** An in-memory machine builds objects from its snapshot, which is far more work per byte than copying it to a disk. */
const pieceBytes = 64 * 1024;

/**
 * Loads the replica from the stored data. Returns false for a member that never had any. `pause` is awaited between the
 * pieces of a large in-memory state. `onDisk` runs the restore of a durable one.
 * @throws MemberError `refused` if log and state do not fit together, `failed`; StorageError, FormatError
 */
export async function loadReplica(
  replica: Replica<unknown>,
  log: CompleteLog,
  pause: () => Promise<void> = () => Promise.resolve(),
  onDisk = (restore: (untilRetry?: StoredSnapshot["untilRetry"]) => Promise<number>): Promise<number> =>
    restore(),
): Promise<boolean> {
  const latest = latestSnapshot(log);
  const { durable } = replica;
  if (durable === null) {
    if (latest.metadata.index === 0) return false;
    await restoreReplica(replica, log, latest, (bytes) => (bytes === 0 ? pause() : Promise.resolve()));
    return true;
  }
  if (durable.appliedIndex === 0 && latest.metadata.index === 0) return false;
  const head = latest.metadata.index > 0 ? await readHead(log, latest) : null;
  if (head !== null) checkSameCluster(durable, log, head);
  checkAgainstLog(durable, log);
  const isLight = head?.kind === "light";
  if (isLight && durable.appliedIndex < latest.metadata.index) throw stateLost(durable, latest);
  if (durable.appliedIndex > 0 && isCovered(durable, log) && replica.resume()) return true;
  if (isLight || latest.metadata.index === 0) throw stateLost(durable, latest);
  await onDisk((untilRetry) => restoreReplica(replica, log, latest, undefined, untilRetry));
  return true;
}

/** Whether the log continues from the state's last entry. */
function isCovered({ appliedIndex }: DurableState, { storage }: CompleteLog): boolean {
  return appliedIndex >= storage.firstIndex() - 1;
}

/** The error starts no repair, which would replace a restored state with the former cluster's. @throws MemberError `refused` */
function checkSameCluster(durable: DurableState, { directory }: CompleteLog, head: Head): void {
  const stored = durable.sidecar(sidecarNames.roster);
  if (stored === null || rosterOf(head.roster).continues(rosterOf(stored))) return;
  throw definiteError(
    "refused",
    `the log${directory === undefined ? "" : ` in ${directory}`} and the state on disk belong to different clusters, as after a restore or a rescue; move that log away, and start with the log that was created with the state`,
  );
}

/** @throws MemberError if the state is of entries that the log does not have, or has otherwise */
function checkAgainstLog(durable: DurableState, log: CompleteLog): void {
  const { appliedIndex, appliedTerm } = durable;
  const last = log.storage.lastIndex();
  if (appliedIndex > last) {
    throw mismatch(
      `the state on disk has everything up to entry ${appliedIndex}, but the log ends at ${last}: acknowledged entries were lost from the log`,
      "replace this member with a new one with an empty directory",
    );
  }
  if (appliedIndex === 0 || !isCovered(durable, log)) return;
  const term = log.storage.term(appliedIndex);
  if (term !== appliedTerm) {
    throw mismatch(
      `the state on disk ends with entry ${appliedIndex} of term ${appliedTerm}, and the log has term ${term} there: they do not belong together`,
      "restore this member's own files, or replace it with a new member",
    );
  }
}

function stateLost({ appliedIndex }: DurableState, { metadata }: Snapshot): Error {
  const what = `the state on disk ends at entry ${appliedIndex}, but it had been durable up to entry ${metadata.index}, and the log was compacted up to there: the state's file was lost, or replaced by an older one`;
  return mismatch(what, "put it back, or replace this member with a new one with an empty directory");
}

/** The cause's code starts a repair; the remedy is for a member that cannot have one. */
function mismatch(what: string, remedy: string): Error {
  const cause = Object.assign(new Error(what), { code: "state-lost" });
  return definiteError("refused", `${what}; ${remedy}`, { cause });
}

/** Rejects a state on disk that has no log. @throws MemberError `refused` */
export function checkNewMember({ durable }: StateMachine): void {
  if ((durable?.appliedIndex ?? 0) === 0) return;
  throw mismatch(
    `there is no log, but a state on disk up to entry ${durable?.appliedIndex}: the log was lost, or the state belongs to another member`,
    "remove the state's file if this member is new, or replace the member",
  );
}

/** @throws MemberError `failed` */
export function latestSnapshot(log: Pick<CompleteLog, "storage">): Snapshot {
  const latest = log.storage.snapshot();
  if (typeof latest === "string")
    throw definiteError("failed", `the latest snapshot cannot be opened: ${latest}`);
  return latest;
}

/** Reads a snapshot's header. @throws StorageError, FormatError */
export async function readHead(log: CompleteLog, snapshot: Snapshot): Promise<Head> {
  const splitter = new HeadSplitter();
  for await (const chunk of log.read(snapshot)) {
    splitter.take(chunk);
    if (splitter.head !== null) return splitter.head;
  }
  throw definiteError(
    "failed",
    `the snapshot of index ${snapshot.metadata.index} is truncated within its header`,
  );
}

/**
 * Restores a replica from a snapshot and returns the snapshot's size in bytes. `rest` is called with the length of each
 * chunk, so that a running member can do other work, and with 0 where it must end the event-loop iteration.
 */
export function restoreReplica(
  replica: Replica<unknown>,
  log: CompleteLog,
  snapshot: Snapshot,
  rest: (bytes: number) => Promise<void> = () => Promise.resolve(),
  untilRetry?: StoredSnapshot["untilRetry"],
): Promise<number> {
  const bytes = log.snapshotBytes(snapshot.metadata, "whole");
  return loadChunks(replica, log.read(snapshot), rest, { bytes, untilRetry });
}

/** The snapshot that is in force in the log. */
type StoredSnapshot = {
  readonly bytes: number;
  /** Resolves to whether the last commit of the restore, which has found no room, is tried again. */
  readonly untilRetry: (() => Promise<boolean>) | undefined;
};

/** Like {@link restoreReplica}, from the chunks of a snapshot. */
export async function loadChunks(
  replica: Replica<unknown>,
  chunks: AsyncIterable<Uint8Array>,
  rest: (bytes: number) => Promise<void>,
  stored?: StoredSnapshot,
): Promise<number> {
  const writer = replica.restore();
  let bytes = 0;
  try {
    if (stored !== undefined && replica.durable !== null) await madeRoom(writer, stored.bytes);
    for await (const chunk of chunks) {
      bytes += chunk.length;
      let left = chunk;
      while (replica.durable === null && left.length >= pieceBytes) {
        writer.write(left.subarray(0, pieceBytes));
        left = left.subarray(pieceBytes);
        await settled(writer, false);
        await rest(0);
      }
      writer.write(left);
      await settled(writer, false);
      await rest(chunk.length);
    }
    await settled(writer, true);
  } catch (error) {
    writer.abort();
    throw error;
  }
  for (;;) {
    try {
      writer.finish();
      return bytes;
    } catch (error) {
      // A commit without room has changed nothing.
      if (!isCausedBy(error, "full")) throw error;
      if ((await stored?.untilRetry?.()) === true) continue;
      writer.abort();
      throw error;
    }
  }
}

function madeRoom(writer: PacedWriter, bytes: number): Promise<void> {
  return new Promise((resolve, reject) => {
    if (writer.makeRoom === undefined) resolve();
    else writer.makeRoom(bytes, (error) => (error === null ? resolve() : reject(error)));
  });
}

/** Resolves when a writer can take more. */
function settled(writer: PacedWriter, isLast: boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    if (writer.settle === undefined) resolve();
    else writer.settle(isLast, (error) => (error === null ? resolve() : reject(error)));
  });
}
