/**
 * The backup of a disk machine.
 *
 * ```
 * "QUORATE MACHINE BACKUP 1\n" · the cluster's ID (8 bytes) · the machine's identity (70 bytes, padded with zeros) · its snapshot · SHA-256 of all that
 * ```
 *
 * A backup is restored into `state/.trial` before it gets its name. The machine is known to work on that volume, unlike on the backup's,
 * and the member's lock covers it. A start removes what a crash has left.
 *
 * The backup itself is the user's file, outside the member's directory, so it does not go through the disk seam.
 */

import { type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { errorMessage } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import type { SnapshotReader } from "@quorate/foundation/state-machine";
import { concatenate, copyChunks, encodeHead, sidecarNames } from "@quorate/member";
import { DiskError, nodeSha256, replaceFile, Volume } from "@quorate/storage";
import type { DiskRunner } from "./disk-runner.ts";
import { type AnySpec, StateFiles } from "./state-files.ts";

const magic = Buffer.from("QUORATE MACHINE BACKUP 1\n");
const identityAt = magic.length + 8;
const headerBytes = identityAt + 70;
const digestBytes = 32;
export const trialName = ".trial";
/** The backups of one member run in turn, because they share the trial's directory. */
const lastBackups = new WeakMap<DiskRunner, Promise<unknown>>();

/** The cluster and the machine that a backup is of. */
export type BackupSource = { readonly clusterId: bigint; readonly machineIdentity: string };

/** @throws MemberError `failed` if the file does not restore, or the member's volume lacks the room; errors of `snapshot` and `node:fs` */
export function writeBackup(path: string, runner: DiskRunner, source: BackupSource): Promise<void> {
  const done = (lastBackups.get(runner) ?? Promise.resolve()).then(async () => {
    const { disk, stateDir } = runner.home;
    const trialDir = join(stateDir, trialName);
    await disk.removeTree(trialDir);
    await replaceFile(path, async (file, draftPath) => {
      const volume = Volume.of(disk, stateDir);
      const isOnOwnVolume = Volume.of(disk, draftPath) === volume;
      let isOnTrial = false;
      try {
        const headBytes = await writeDraft(runner, source, (bytes) => {
          if (isOnOwnVolume) volume.claim("the rest of the file", bytes.length).release();
          return file.appendFile(bytes);
        });
        isOnTrial = true;
        await restoreOnTrial(draftPath, headBytes, runner, trialDir);
      } catch (cause) {
        if (!isOnTrial && !(cause instanceof DiskError)) throw cause;
        const step = isOnTrial ? "its trial restore" : "writing it";
        const remedy =
          cause instanceof DiskError
            ? `A backup needs room for its file, and for a copy of the state in ${stateDir}`
            : "Check that the machine's snapshot has the whole last commit, and that its restore and open can read it";
        const message = `${path} is unchanged, and the new backup is discarded, because ${step} failed: ${errorMessage(cause)}. ${remedy}`;
        throw definiteError("failed", message, { cause });
      } finally {
        await disk.removeTree(trialDir).catch(() => undefined);
      }
    });
  });
  lastBackups.set(runner, Promise.allSettled([done]));
  return done;
}

/** Returns the length of the snapshot's head, which the machine's files follow. */
async function writeDraft(
  runner: DiskRunner,
  source: BackupSource,
  append: (bytes: Uint8Array) => Promise<void>,
): Promise<number> {
  const hash = nodeSha256();
  const write = (bytes: Uint8Array): Promise<void> => {
    hash.update(bytes);
    return append(bytes);
  };
  const header = Buffer.concat([magic], headerBytes);
  header.writeBigUInt64BE(source.clusterId, magic.length);
  header.write(source.machineIdentity, identityAt);
  await write(header);
  const { head, state } = await new Promise<ReturnType<typeof capture>>((resolve) =>
    runner.whenFree(() => resolve(capture(runner))),
  );
  await copyChunks(concatenate(head, state), write);
  await append(hash.digest());
  return head.length;
}

/** A full snapshot of the replica. */
function capture(runner: DiskRunner): { readonly head: Uint8Array; readonly state: SnapshotReader } {
  // This brings the position and the sidecars up to date.
  const state = runner.snapshot();
  const sidecar = (name: string): Uint8Array => runner.sidecar(name) ?? new Uint8Array(0);
  const place = { index: runner.appliedIndex, term: runner.appliedTerm };
  const [sessions, roster] = [sidecar(sidecarNames.sessions), sidecar(sidecarNames.roster)];
  return { head: encodeHead({ kind: "full", ...place, sessions, roster }), state };
}

/**
 * Runs the checks of `restoreMember`. Commands continue during the machine's `restore`, and wait while the copy is open.
 * The member's own state is closed then, because a machine may have only one connection.
 */
async function restoreOnTrial(
  path: string,
  headBytes: number,
  runner: DiskRunner,
  trialDir: string,
): Promise<void> {
  const { home } = runner;
  await using file = await open(path);
  const { chunks } = await readBackup(file, path);
  const volume = Volume.of(home.disk, home.stateDir);
  const claim = volume.claim("the copy", (await file.stat()).size);
  let fullError: unknown = null;
  async function* machineChunks(): AsyncGenerator<Uint8Array> {
    let skipBytes = headBytes;
    for await (const chunk of chunks) {
      claim.use(chunk.length);
      try {
        // The files may be larger than their snapshot, and the member writes too.
        volume.claim("the rest of the copy", chunk.length).release();
      } catch (error) {
        fullError = error;
        throw error;
      }
      if (chunk.length > skipBytes) yield chunk.subarray(skipBytes);
      skipBytes = Math.max(0, skipBytes - chunk.length);
    }
  }
  // The error stays in the stream while nobody reads.
  const stream = Readable.from(machineChunks(), { objectMode: false }).on("error", () => undefined);
  const closed = Promise.withResolvers<void>();
  let paused: Promise<unknown> = Promise.resolve();
  const spec: AnySpec = {
    ...home.spec,
    async open(directory) {
      await new Promise<void>((resolve, reject) => {
        paused = runner.whileClosed(() => (resolve(), closed.promise)).catch(reject);
      });
      return home.spec.open(directory);
    },
    async close(state) {
      try {
        await home.spec.close(state);
      } finally {
        closed.resolve();
      }
    },
  };
  try {
    await home.disk.createDirectory(trialDir, 0o700);
    await StateFiles.receive({ ...home, spec, stateDir: trialDir }, stream);
  } catch (error) {
    throw fullError ?? error;
  } finally {
    closed.resolve();
    stream.destroy();
    claim.release();
    await paused;
  }
}

/** Verifies the whole file. @throws MemberError `invalid` */
export async function readBackup(
  file: FileHandle,
  path: string,
): Promise<BackupSource & { readonly chunks: AsyncIterable<Uint8Array> }> {
  const end = (await file.stat()).size - digestBytes;
  const { buffer: header } = await file.read(Buffer.alloc(headerBytes), 0, headerBytes, 0);
  if (end <= headerBytes || !header.subarray(0, magic.length).equals(magic))
    throw definiteError("invalid", `${path} is not a file from backup(), or is of a later release`);
  const from = (start: number): AsyncIterable<Uint8Array> =>
    file.createReadStream({ start, end: end - 1, autoClose: false, highWaterMark: 1024 * 1024 });
  const hash = nodeSha256();
  for await (const chunk of from(0)) hash.update(chunk);
  const { buffer: digest } = await file.read(Buffer.alloc(digestBytes), 0, digestBytes, end);
  if (!digest.equals(hash.digest()))
    throw definiteError("invalid", `the backup ${path} is damaged or incomplete; use another`);
  const machineIdentity = header.toString("utf8", identityAt).replaceAll("\0", "");
  return { clusterId: header.readBigUInt64BE(magic.length), machineIdentity, chunks: from(headerBytes) };
}
