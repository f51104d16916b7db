/**
 * Inspects, restores and converts snapshot files, both Quorate's and etcd's.
 */

import { realpath } from "node:fs/promises";
import type { ProgressSettings, RestoreReport, SnapshotSummary } from "@quorate/store-member/node";
import type { FileInput } from "../files/input-file.ts";
import { checkWritable, removeAbandoned } from "../files/output-file.ts";
import { abortable, checkInteger, type OperationOptions } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { type HostOption, hostOf } from "../operation-host.ts";
import { messageOf } from "../text.ts";

/** Options of {@link restoreSnapshot}. Progress has the phase `restore` and counts bytes. */
export type RestoreOptions = OperationOptions &
  HostOption & {
    /** The new member's data directory, which must be empty or missing. */
    readonly dataDir: string;
    /** Its WAL directory, if that is not in the data directory. */
    readonly walDir?: string;
    /** The new member, one of `members`. */
    readonly name: string;
    /** All members of the new cluster, with their peer addresses as `host:port`. */
    readonly members: readonly { readonly name: string; readonly addresses: readonly string[] }[];
    /** The token of the new cluster. */
    readonly token: string;
    /** Accept a file whose SHA-256 is missing or wrong, such as a copy of etcd's `db`. Default false. */
    readonly skipHashCheck?: boolean;
    /**
     * Revisions to skip, as in etcd; any number but 0 also compacts all history. By default the new cluster continues above both the
     * snapshot's revision and the time in microseconds, and keeps the history.
     */
    readonly bumpRevision?: number;
  };

/**
 * Reads and checks a whole snapshot, and returns its hash, revision and size. Progress has the phase `snapshot` and counts bytes.
 * @throws OperationError `aborted`, `io`, or `failed` if the file is missing, corrupt or not a snapshot
 */
export function inspectSnapshot(
  input: FileInput,
  options: OperationOptions & HostOption = {},
): Promise<SnapshotSummary> {
  return readSnapshot(input, "snapshot", options, async (path, { onProgress, signal }) => {
    const { store, host } = await hostOf(options).loadStore();
    const file = await store.SnapshotFile.open(path, host.disk);
    let doneBytes = 0;
    try {
      return await file.summarize((bytes) => {
        signal.throwIfAborted();
        doneBytes += bytes;
        onProgress(doneBytes, file.contentBytes);
      });
    } finally {
      await file.close();
    }
  });
}

/**
 * Creates the data directory of one member of a new cluster from a snapshot. After a failure nothing is left.
 * @throws OperationError `aborted`, `io`, `invalid-argument`, `failed`
 */
export async function restoreSnapshot(input: FileInput, options: RestoreOptions): Promise<RestoreReport> {
  const { dataDir, walDir, name, members, token, skipHashCheck = false } = options;
  const { bumpRevision } = options;
  const leap = bumpRevision === undefined ? undefined : checkInteger("bumpRevision", bumpRevision, 0);
  const settings = {
    dataDir,
    name,
    members,
    token,
    leap,
    skipsDigest: skipHashCheck,
    ...(walDir === undefined ? {} : { walDir }),
  };
  return readSnapshot(input, "restore", options, async (file, progress) => {
    const { store, host } = await hostOf(options).loadStore();
    return store.restoreSnapshotOn(host, { file, ...settings, ...progress });
  });
}

/**
 * Converts a Quorate snapshot to a file that `etcdctl snapshot restore` accepts. Progress has the phase `convert` and counts bytes.
 * `omitsRegistry` is set if the snapshot has AP namespaces of the registry, which etcd cannot hold.
 * @throws OperationError `aborted`, `io`, `invalid-argument` if both paths name one file, `failed`
 */
export async function convertSnapshot(
  input: FileInput,
  target: string,
  options: OperationOptions = {},
): Promise<{ readonly revision: number; readonly omitsRegistry?: true }> {
  const source = typeof input === "string" ? await realpath(input).catch(() => null) : null;
  if (source !== null && source === (await realpath(target).catch(() => null)))
    throw new OperationError(
      "invalid-argument",
      `${target} is the snapshot that is being converted; name another file to write`,
    );
  await checkWritable(target).catch((cause: unknown) => {
    throw new OperationError("failed", `${target} cannot be written: ${messageOf(cause)}`, { cause });
  });
  await removeAbandoned(target);
  return readSnapshot(input, "convert", options, async (file, progress) => {
    const { convertToEtcd, SnapshotFile } = await import("@quorate/store-member/node");
    const revision = await convertToEtcd({ file, target, ...progress });
    const snapshot = await SnapshotFile.open(file);
    try {
      const { done } = await snapshot.registry().next();
      return done === true ? { revision } : { revision, omitsRegistry: true };
    } finally {
      await snapshot.close();
    }
  });
}

/** Calls `work` with the path of a regular, uncompressed file. */
function readSnapshot<Value>(
  input: FileInput,
  phase: string,
  options: OperationOptions & HostOption,
  work: (path: string, progress: Required<ProgressSettings>) => Promise<Value>,
): Promise<Value> {
  const onProgress = (done: number, total: number): void =>
    options.onProgress?.({ phase, unit: "bytes", done, total });
  return abortable(options, "interrupted; nothing was written", (signal) =>
    hostOf(options).withRegularFile(input, signal, (path) =>
      work(path, { signal, onProgress }).catch((cause: unknown) => {
        throw snapshotFailure(path, cause);
      }),
    ),
  );
}

/** Reports what is wrong with a file in etcdctl's words. */
function snapshotFailure(path: string, cause: unknown): unknown {
  if (!(cause instanceof Error && "code" in cause)) return cause;
  const isMissing = cause.code === "not-found" && "file" in cause && cause.file === path;
  const text = isMissing ? `${path}: there is no such file` : messageOf(cause);
  const line =
    cause.code === "corrupt" ? text.replace(`${path}: `, () => `${path}: invalid database: `) : text;
  return new OperationError("failed", line, { cause });
}
