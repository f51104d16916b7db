/**
 * Reads the IDs of a member and its cluster from a data directory.
 */

import type { NodeId } from "@quorate/raft";
import {
  DataPaths,
  type Disk,
  DiskError,
  type Identity,
  joinPath,
  NodeDisk,
  readIdentity,
  StorageError,
} from "@quorate/storage";
import { peerSpecs } from "./assemble.ts";
import { clusterIdOf, memberIdOf } from "./ids.ts";
import type { NodeSettings } from "./node-settings.ts";
import { readForming } from "./peer-discovery/settings.ts";
import { idInState } from "./repair/local-data.ts";
import type { RepairableState } from "./repair/repairable-state.ts";

/**
 * Returns the given ID, else the one stored in the directory, else the derived one. The ID in another named member's
 * directory is ignored, and opening the log then reports the mistake.
 */
export async function ownId(disk: Disk, settings: NodeSettings, token: string): Promise<NodeId> {
  if (settings.id !== undefined) return settings.id;
  const derived = memberIdOf(token, settings.name);
  const stored = (await readMemberIdentityOn(disk, settings.dataDir))?.memberId ?? derived;
  const isOther = peerSpecs(settings.peers).some(
    ({ id, name }) => name !== settings.name && (id ?? memberIdOf(token, name)) === stored,
  );
  return isOther ? derived : stored;
}

/**
 * Reads the identity stored in a data directory of `startMember` or `startStoreMember`. Null if no member has used the
 * directory yet.
 * @throws StorageError `corrupt`, `version`, `io`
 */
export async function readMemberIdentity(dataDir: string): Promise<Identity | null> {
  return readMemberIdentityOn(new NodeDisk(), dataDir);
}

/** {@link readMemberIdentity} on the given disk. */
export async function readMemberIdentityOn(disk: Disk, dataDir: string): Promise<Identity | null> {
  try {
    const names = await disk.list(dataDir);
    const has = (path: string): boolean => names.some((name) => joinPath(dataDir, name) === path);
    const { logDir } = new DataPaths({ dataDir });
    if (has(logDir) && !has(new DataPaths({ dataDir, walDir: dataDir }).identityFile))
      return await readMemberIdentityOn(disk, logDir);
    return (await readIdentity(disk, dataDir, names)).identity;
  } catch (error) {
    if (error instanceof StorageError && error.code === "wiped") return null;
    if (error instanceof DiskError && error.code === "not-found") return null;
    throw error;
  }
}

/** Null for a damaged identity too, which the start repairs or reports. @internal */
export function readIntactIdentity(disk: Disk, dataDir: string): Promise<Identity | null> {
  return readMemberIdentityOn(disk, dataDir).catch((error: unknown) => {
    if (error instanceof StorageError && error.code === "corrupt") return null;
    throw error;
  });
}

/** Takes the ID from the state if the log has lost it. Null if neither has one. */
export async function readOwnIdentity(
  disk: Disk,
  settings: NodeSettings,
  machine: RepairableState | null,
): Promise<Identity | null> {
  const stored = await readIntactIdentity(disk, settings.dataDir);
  const token = settings.token ?? "quorate";
  const clusterId = settings.clusterId ?? clusterIdOf(token);
  const memberId =
    stored === null
      ? await idInState(machine, settings.name)
      : readForming(settings) === null
        ? await ownId(disk, settings, token)
        : stored.memberId;
  return memberId === undefined ? null : { clusterId, memberId };
}
