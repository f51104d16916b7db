/**
 * Initializes a member's data directory, and checks which member a directory belongs to.
 *
 * The file `identity-draft` exists from the first step until the last, which renames it to `identity`. So a directory
 * with a draft and no identity never belonged to a running member, wherever initialization was interrupted, and may be
 * initialized again.
 */

import { type ConfState, emptyConfState, emptyHardState } from "@quorate/raft";
import { type Disk, DiskError, type DiskFile, joinPath } from "../disk/disk.ts";
import {
  decodeIdentity,
  describeIdentity,
  encodeIdentity,
  type Identity,
  type IdentityFile,
  logSeedOf,
} from "../identity.ts";
import { identityDraftName, identityName, isOwnName, namesOfLog } from "../layout.ts";
import { createFirstSegment, type SegmentSetOptions } from "../log/segment-set.ts";
import { readSmallFile, StateFiles } from "../log/state-files.ts";
import { removeIfThere } from "../snapshots/snapshot-file.ts";
import { assertUse, corrupt, StorageError } from "../storage-error.ts";

/**
 * Longest first segment: a new member waits until it is written and synced. The next one is prepared beside the work, in its
 * full length.
 */
const firstSegmentBytesMax = 8 * 1024 * 1024;

/** Largest identity file that makes sense. */
const identityBytesMax = 1024 * 1024;

/** Makes a data directory for a new member. The caller holds the lock. */
export async function initializeDirectory(
  disk: Disk,
  directory: string,
  {
    identity,
    confState = emptyConfState,
  }: { readonly identity: Identity; readonly confState?: ConfState | undefined },
  segmentBytes: number,
): Promise<void> {
  const { clusterId, memberId } = identity;
  assertUse(
    Number.isSafeInteger(memberId) && memberId > 0,
    directory,
    `${memberId} is not a valid member ID`,
  );
  assertUse(clusterId >= 0n && clusterId < 1n << 64n, directory, "a cluster ID must fit in 64 bits");
  const names = namesOfLog(await disk.list(directory));
  const isRest = names.includes(identityDraftName) && !names.includes(identityName);
  if (names.length > 0 && !isRest) {
    throw new StorageError("exists", {
      file: directory,
      what: "the directory already contains data",
      remedy: "Open the directory if it belongs to this member; otherwise choose an empty directory",
    });
  }
  for (const name of names.filter(isOwnName))
    if (name !== identityDraftName) await disk.remove(joinPath(directory, name));
  // The draft marks the other files as unowned, so it stays until their removal is durable.
  if (isRest) await disk.syncDirectory(directory);
  const draftPath = joinPath(directory, identityDraftName);
  await removeIfThere(disk, draftPath);
  const draft = await disk.open(draftPath, "create");
  await disk.syncDirectory(directory);
  const logSeed = logSeedOf(identity);
  const states = await StateFiles.open(disk, directory, [], logSeed);
  const record = { hardState: emptyHardState, sequence: 0, durable: 0 };
  await states.write(record);
  await states.write(record);
  await states.close();
  const options: SegmentSetOptions = {
    disk,
    directory,
    logSeed,
    segmentBytes: Math.min(segmentBytes, firstSegmentBytesMax),
    emit: () => undefined,
  };
  await createFirstSegment(options, {
    firstSequence: 1,
    last: { index: 0, term: 0 },
    hardState: emptyHardState,
  });
  await commitIdentity(disk, directory, draft, { identity, confState });
}

/** Fills and closes the draft of the identity file, and gives it its name. */
export async function commitIdentity(
  disk: Disk,
  directory: string,
  draft: DiskFile,
  contents: IdentityFile,
): Promise<void> {
  await draft.write(encodeIdentity(contents), 0);
  await draft.datasync();
  await draft.close();
  await disk.syncDirectory(directory);
  await disk.rename(joinPath(directory, identityDraftName), joinPath(directory, identityName));
  await disk.syncDirectory(directory);
}

/**
 * Reads the identity of a data directory.
 * @throws StorageError `wiped` if it has none, `corrupt`, `version`
 */
export async function readIdentity(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<IdentityFile> {
  const path = joinPath(directory, identityName);
  if (!names.includes(identityName)) {
    const others = namesOfLog(names);
    if (others.length === 0 || names.includes(identityDraftName)) throw wiped(directory);
    if (!others.some(isOwnName))
      throw new StorageError("exists", {
        file: directory,
        what: `the directory has no log, but contains ${others.slice(0, 5).join(", ")}`,
        remedy:
          "Give a new member a directory of its own, and keep other files outside it. If this member ran before, check the path and its volume",
      });
    throw corrupt(path, null, "the identity is missing, although there is other data");
  }
  return decodeIdentity(path, await readSmallFile(disk, path, identityBytesMax));
}

/** Checks that a directory is the expected member's. */
export function checkIdentity(directory: string, found: Identity, expected: Identity): void {
  if (found.clusterId === expected.clusterId && found.memberId === expected.memberId) return;
  throw new StorageError("wrong-member", {
    file: directory,
    what: `this is the data of ${describeIdentity(found)}, not of ${describeIdentity(expected)}`,
    remedy:
      "Start the member with its own data directory; never rename or copy one member's data for another",
  });
}

/** There is nothing where a member's data should be. */
export function wiped(directory: string): StorageError {
  return new StorageError("wiped", {
    file: directory,
    what: "the directory is empty",
    remedy:
      "Initialize the directory first if this is a new member. A member that ran before must not start under its old ID: it has forgotten its votes and its log; remove it from the cluster and add a new one",
  });
}

/** Whether a directory is missing. */
export function isMissing(error: unknown): boolean {
  return error instanceof DiskError && error.code === "not-found";
}
