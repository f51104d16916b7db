/**
 * What backup checks do with files: read, write and convert them, and restore a snapshot to see its keys.
 */

import { OperationError, restoreSnapshot } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import type { Disk } from "@quorate/storage";
import { rangeRequest, Store } from "@quorate/store";
import { type StoreHost, writeEtcdSnapshotOn } from "@quorate/store-member/node";
import type { StoredKey } from "./write-ledger.ts";

/** The state in a snapshot. `details` has the rest of it as text, for comparing two snapshots. */
export type SnapshotContents = {
  readonly revision: number;
  readonly keys: readonly StoredKey[];
  readonly details: string;
};

/** Restores a snapshot beside its file, reads the database and removes it again. @throws OperationError */
export async function contentsOf(
  host: StoreHost,
  path: string,
  skipHashCheck = false,
): Promise<SnapshotContents> {
  const dataDir = `${path}.restored`;
  const members = [{ name: "trial", addresses: ["127.0.0.1:1"] }];
  const options = { dataDir, members, skipHashCheck, name: "trial", token: "trial", bumpRevision: 0 };
  await restoreSnapshot(path, { ...options, host: operationHostOn(host) });
  const backend = await host.openBackend({ path: `${dataDir}/state/data.mdb` });
  try {
    const store = new Store({ backend });
    const at = (revision: number) => {
      const request = rangeRequest({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), revision });
      const result = store.range(request, { ignoresAlarm: true });
      if (!result.ok) throw new Error(`revision ${revision} of ${path} cannot be read: ${result.code}`);
      return result.response.kvs;
    };
    const { revision, compactRevision, alarms } = store;
    const text = (bytes: Uint8Array): string => decoder.decode(bytes);
    const keys = at(0).map(({ key, value, modRevision, sealed }) => ({
      key: text(key),
      value: sealed === true ? null : text(value),
      modRevision,
    }));
    const oldest = Math.max(1, compactRevision);
    // After a recovery, the revision in the middle has been skipped.
    const middle = revision > 1e15 ? Math.max(oldest, keys[0]?.modRevision ?? 0) : (oldest + revision) / 2;
    const history = [oldest, middle, revision].flatMap((each) =>
      at(Math.floor(each)).map((one) => [text(one.key), one.createRevision, one.version, one.lease].join()),
    );
    const raised = alarms.map(({ memberId, alarm }) => `${memberId}:${alarm}`).toSorted();
    return { revision, keys, details: [oldest, ...raised, ...history].join("\n") };
  } finally {
    await backend.close();
    await host.disk.removeTree(dataDir);
  }
}

const decoder = new TextDecoder();

/** Converts a snapshot to etcd's format; returns its revision, or null if it has encrypted values. */
export async function convertForEtcd(host: StoreHost, file: string, target: string): Promise<number | null> {
  await writeBytes(host.disk, target, new Uint8Array(0));
  try {
    return await writeEtcdSnapshotOn(host, { file, target });
  } catch (error) {
    if (error instanceof Error && error.message.includes("has encrypted values")) return null;
    throw error;
  }
}

/** The value of an operation, or its OperationError. */
export function orOperationError<Value>(operation: Promise<Value>): Promise<Value | OperationError> {
  return operation.catch((error: unknown) => {
    if (error instanceof OperationError) return error;
    throw error;
  });
}

export async function readBytes(disk: Disk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, "read");
  try {
    const bytes = new Uint8Array(await file.size());
    await file.read(bytes, 0);
    return bytes;
  } finally {
    await file.close();
  }
}

/** Creates a file and syncs its contents. */
export async function writeBytes(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(path, "create");
  try {
    await file.write(bytes, 0);
    await file.datasync();
  } finally {
    await file.close();
  }
}
