/**
 * The backup of a disk machine.
 *
 * ```
 * "QUORATE MACHINE BACKUP 1\n" · the cluster's ID (8 bytes) · the machine's identity (70 bytes, padded with zeros) · its snapshot · SHA-256 of all that
 * ```
 */

import type { FileHandle } from "node:fs/promises";
import { definiteError } from "@quorate/foundation/member-error";
import type { SnapshotReader } from "@quorate/machine";
import { nodeSha256, replaceFile } from "@quorate/storage";
import { concatenate, copyChunks, encodeHead, sidecarNames } from "../replica/replica-head.ts";
import type { DiskRunner } from "./disk-runner.ts";

const magic = Buffer.from("QUORATE MACHINE BACKUP 1\n");
const identityAt = magic.length + 8;
const headerBytes = identityAt + 70;
const digestBytes = 32;

/** The cluster and the machine that a backup is of. */
export type BackupSource = { readonly clusterId: bigint; readonly machineIdentity: string };

export function writeBackup(path: string, runner: DiskRunner, source: BackupSource): Promise<void> {
  return replaceFile(path, async (file) => {
    const hash = nodeSha256();
    const write = (bytes: Uint8Array): Promise<void> => {
      hash.update(bytes);
      return file.appendFile(bytes);
    };
    const header = Buffer.concat([magic], headerBytes);
    header.writeBigUInt64BE(source.clusterId, magic.length);
    header.write(source.machineIdentity, identityAt);
    await write(header);
    const reader = await new Promise<SnapshotReader>((resolve) =>
      runner.whenFree(() => resolve(capture(runner))),
    );
    await copyChunks(reader, write);
    await file.appendFile(hash.digest());
  });
}

/** A full snapshot of the replica. */
function capture(runner: DiskRunner): SnapshotReader {
  // This brings the position and the sidecars up to date.
  const state = runner.snapshot();
  const sidecar = (name: string): Uint8Array => runner.sidecar(name) ?? new Uint8Array(0);
  const place = { index: runner.appliedIndex, term: runner.appliedTerm };
  const [sessions, roster] = [sidecar(sidecarNames.sessions), sidecar(sidecarNames.roster)];
  return concatenate(encodeHead({ kind: "full", ...place, sessions, roster }), state);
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
