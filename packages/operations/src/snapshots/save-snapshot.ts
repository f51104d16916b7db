/**
 * Saves a member's snapshot to a file or stream, and checks its SHA-256.
 */

import { createHash } from "node:crypto";
import type { Writable } from "node:stream";
import type { Client } from "@quorate/client";
import {
  clusterService,
  MemberListRequest,
  maintenanceService,
  SnapshotRequest,
  StatusRequest,
} from "@quorate/etcd-api";
import type { WriteOutput } from "../files/output-file.ts";
import { abortable, type OperationOptions } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { type HostOption, hostOf } from "../operation-host.ts";
import { messageOf } from "../text.ts";

/** The size of the SHA-256 that ends a snapshot and covers everything before it. */
const digestBytes = 32;
/** Without its digest, a snapshot's size is a multiple of this. */
const blockBytes = 512;

const quorumRemedy =
  "; with authentication, a snapshot needs a quorum: use another member, or run quorate rescue on this one's data directory";

/** What was saved. */
export type SavedSnapshot = {
  readonly bytes: number;
  /**
   * True if the member could not confirm with a leader that it is up to date. The snapshot may then lack the latest writes. If false,
   * a snapshot of Quorate has every write that was acknowledged before the save began.
   */
  readonly isLeaderless: boolean;
};

/**
 * Saves a snapshot of the member that the client is connected to; give the client one endpoint to choose the member. A file gets
 * mode 0600, and replaces an existing one only when it is complete. Progress has the phase `snapshot` and counts bytes.
 * @throws OperationError `aborted`, `transfer-failed`, or `failed` if the checksum is missing or wrong
 */
export async function saveSnapshot(
  client: Pick<Client, "rpc" | "rpcStream">,
  target: string | Writable,
  options: OperationOptions & HostOption = {},
): Promise<SavedSnapshot> {
  const isLeaderless = !(await catchUp(client, options));
  const bytes = await abortable(
    options,
    "the snapshot was interrupted; nothing was saved",
    async (signal) => {
      let isOpen = false;
      try {
        return await hostOf(options).writeOutput(target, { mode: 0o600, signal }, (write) => {
          isOpen = true;
          return fetchInto(write, client, options);
        });
      } catch (cause) {
        if (cause instanceof OperationError) throw cause;
        const remedy =
          isLeaderless && /no leader|timed out|isolated/.test(messageOf(cause)) ? quorumRemedy : "";
        const text =
          isOpen || typeof target !== "string"
            ? `the snapshot could not be saved: ${messageOf(cause)}${remedy}`
            : `could not open ${target} (${messageOf(cause)}); choose a writable location`;
        throw new OperationError("transfer-failed", text, { cause });
      }
    },
  );
  return { bytes, isLeaderless };
}

/** Waits until the member has applied every acknowledged write, and returns whether it could. A snapshot is only its local state. */
async function catchUp(client: Pick<Client, "rpc">, { signal }: OperationOptions): Promise<boolean> {
  try {
    const { leader } = await client.rpc(maintenanceService.methods.status, StatusRequest.create(), {
      signal,
    });
    if (leader === 0n) return false;
    // Unlike a read of keys, this needs no permission and works under every alarm.
    const request = MemberListRequest.create({ linearizable: true });
    await client.rpc(clusterService.methods.memberList, request, { signal });
    return true;
  } catch {
    return false;
  }
}

/** Writes the stream, and compares its last bytes with the SHA-256 of the rest. */
async function fetchInto(
  write: WriteOutput,
  client: Pick<Client, "rpcStream">,
  { signal, onProgress }: OperationOptions,
): Promise<number> {
  const hash = createHash("sha256");
  let tail: Uint8Array = new Uint8Array(0);
  let size = 0;
  const request = SnapshotRequest.create();
  for await (const response of client.rpcStream(maintenanceService.methods.snapshot, request, { signal })) {
    const { blob, remainingBytes } = response;
    await write(blob);
    size += blob.length;
    // The last 32 bytes are the digest; they are known only at the end.
    const unhashed = Buffer.concat([tail, blob]);
    const split = Math.max(0, unhashed.length - digestBytes);
    hash.update(unhashed.subarray(0, split));
    tail = unhashed.subarray(split);
    onProgress?.({ phase: "snapshot", unit: "bytes", done: size, total: size + remainingBytes });
  }
  if (size % blockBytes !== digestBytes) {
    const text = `the snapshot arrived without its checksum (${size} bytes), so it may be truncated; save it again`;
    throw new OperationError("failed", text);
  }
  if (!hash.digest().equals(tail)) {
    throw new OperationError("failed", "the snapshot's SHA-256 does not match its content; save it again");
  }
  return size;
}
