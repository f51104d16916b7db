/**
 * Fetching a snapshot into a file: under another name until it is whole, checked and on the disk.
 */

import { createHash } from "node:crypto";
import { maintenanceService, SnapshotRequest, StatusRequest } from "@quorate/etcd-api";
import { type WriteOutput, writeOutput } from "../../files/output-file.ts";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import type { Connection } from "../connection.ts";
import { byteSize } from "../output/go-text.ts";
import { ProgressBar } from "../output/progress-bar.ts";

/** Bytes of the SHA-256 that ends a snapshot, over everything before it. */
export const digestBytes = 32;
/** What a snapshot's size without the digest is a multiple of. */
export const blockBytes = 512;

/**
 * Saves a snapshot of the member that the connection asks and returns its size in bytes. What was under `path` before stays
 * until the new one is whole. Throws a CommandFailure.
 */
export async function saveSnapshot(
  connection: Connection,
  path: string,
  io: CommandIo,
  signal: AbortSignal,
): Promise<number> {
  const bar = new ProgressBar(io, "snapshot", 0, byteSize);
  let isOpen = false;
  try {
    return await writeOutput(path, { stdout: io.stdout, mode: 0o600, signal }, (write) => {
      isOpen = true;
      return fetchInto(write, connection, bar, signal);
    });
  } catch (cause) {
    if (signal.aborted)
      throw new CommandFailure(clientExitCode.signalled, "the snapshot was broken off; nothing was saved");
    if (cause instanceof CommandFailure) throw cause;
    const text = isOpen
      ? `the snapshot could not be saved: ${messageOf(cause)}`
      : `could not open ${path} (${messageOf(cause)}); choose a place that can be written to`;
    throw new CommandFailure(clientExitCode.interrupted, text, { cause });
  } finally {
    bar.finish();
  }
}

/** A member serves snapshots without a leader too, which is how a survivor is saved; but a scheduled backup should not look current then. */
export async function warnIfLeaderless(connection: Connection, io: CommandIo): Promise<void> {
  const status = await connection
    .call(maintenanceService.methods.status, StatusRequest.create())
    .catch(() => null);
  if (status?.leader === 0n)
    io.stderr.write("Warning: this member has no leader, so the snapshot may lack the latest writes.\n");
}

/** Writes what comes, and compares its last bytes with the SHA-256 of the rest. */
async function fetchInto(
  write: WriteOutput,
  connection: Connection,
  bar: ProgressBar,
  signal: AbortSignal,
): Promise<number> {
  const hash = createHash("sha256");
  let tail: Uint8Array = new Uint8Array(0);
  let size = 0;
  const request = SnapshotRequest.create();
  for await (const response of connection.serverStream(maintenanceService.methods.snapshot, request, {
    signal,
  })) {
    const { blob, remainingBytes } = response;
    bar.total = size + blob.length + remainingBytes;
    await write(blob);
    size += blob.length;
    // The last 32 bytes are the digest; which those are is known at the end only.
    const unhashed = Buffer.concat([tail, blob]);
    const split = Math.max(0, unhashed.length - digestBytes);
    hash.update(unhashed.subarray(0, split));
    tail = unhashed.subarray(split);
    bar.add(blob.length);
  }
  if (size % blockBytes !== digestBytes) {
    const text = `the snapshot came without its checksum (${size} bytes), so it may be cut short; take it again`;
    throw new CommandFailure(clientExitCode.failure, text);
  }
  if (!hash.digest().equals(tail)) {
    throw new CommandFailure(
      clientExitCode.failure,
      "the snapshot's SHA-256 does not fit its bytes; take it again",
    );
  }
  return size;
}
