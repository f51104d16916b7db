/**
 * Reads and writes what is too large for one key: checkpoints, and the parts of large entries.
 */

import type { Compare } from "@quorate/etcd-api";
import { type Operation, op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { ByteWriter } from "@quorate/foundation/bytes";
import { type CheckpointReader, Digest } from "@quorate/machine";
import type { MachineKeys } from "./machine-keys.ts";
import { type Checkpoint, checkpointId, chunkKey, endOf, machineKeys } from "./machine-layout.ts";

export const chunkBytes = 512 * 1024;

/** A transaction that is still to be committed. */
export type PendingWrite = {
  readonly guards: readonly Compare[];
  readonly operations: readonly Operation<unknown>[];
};

/** Writes chunks one at a time while the guards hold. The last one is left to the transaction that makes them count. */
export class ChunkWriter {
  count = 0;
  private readonly keys: MachineKeys;
  private readonly keyOf: (number: number) => string;
  private readonly guards: readonly Compare[];
  private readonly cleanUp: readonly Operation<unknown>[];
  private readonly pending = new ByteWriter();

  /** `cleanUp` deletes the chunks of writers that have died, or that this one replaces. `keyOf` includes the machine's prefix. */
  constructor(
    keys: MachineKeys,
    keyOf: (number: number) => string,
    { guards, operations: cleanUp }: PendingWrite,
  ) {
    this.keys = keys;
    this.keyOf = keyOf;
    this.guards = guards;
    this.cleanUp = cleanUp;
  }

  /** Resolves to false if a guard has failed. Throws ClientError. */
  async write(bytes: Uint8Array): Promise<boolean> {
    for (let at = 0; at < bytes.length;) {
      if (this.pending.length === chunkBytes) {
        const isFirst = this.count === 0;
        const { guards, operations } = this.finish();
        if (!(await this.keys.write(guards, ...operations, ...(isFirst ? this.cleanUp : [])))) return false;
      }
      const end = Math.min(bytes.length, at + chunkBytes - this.pending.length);
      this.pending.raw(bytes, at, end);
      at = end;
    }
    return true;
  }

  /** The write of the latest chunk. */
  finish(): PendingWrite {
    // Another writer deletes all chunks at once, so the latest one proves that the earlier ones exist.
    const guards =
      this.count === 0 ? this.guards : [...this.guards, compare.exists(this.keyOf(this.count - 1))];
    return { guards, operations: [op.put(this.keyOf(this.count++), this.pending.detach())] };
  }
}

export type CheckpointTarget = {
  /** The ID of the checkpoint that the head names, if there is a head. */
  readonly present: string | null;
  readonly guards: readonly Compare[];
  readonly signal?: AbortSignal | undefined;
};

/**
 * Stores a checkpoint, one step in each event-loop iteration. The caller commits the rest, together with the head. Resolves to null if a
 * guard has failed. Throws ClientError.
 */
export async function writeCheckpoint(
  keys: MachineKeys,
  reader: CheckpointReader,
  { present, guards, signal }: CheckpointTarget,
): Promise<(PendingWrite & { readonly checkpoint: Checkpoint }) | null> {
  const id = checkpointId(keys.uniqueName());
  const deleteExcept = (...ids: readonly string[]): Operation<unknown>[] => {
    const all = keys.prefix + machineKeys.checkpoints;
    const kept = ids.map((one) => keys.prefix + chunkKey(one)).sort();
    return [all, ...kept.map(endOf)].map((from, at) => op.delete({ from, to: kept[at] ?? endOf(all) }));
  };
  const operations = present === null ? deleteExcept(id) : deleteExcept(id, present);
  const writer = new ChunkWriter(keys, (number) => keys.prefix + chunkKey(id, number), {
    guards,
    operations,
  });
  const digest = new Digest();
  let bytes = 0;
  try {
    for (let piece = reader.next(); piece !== null; piece = reader.next()) {
      bytes += piece.length;
      digest.add(piece);
      if (!(await writer.write(piece))) return null;
      await keys.nextIteration();
      signal?.throwIfAborted();
    }
  } finally {
    reader.close();
  }
  const last = writer.finish();
  const checkpoint = { id, chunks: writer.count, bytes, ...reader.sizes(), digest: digest.text };
  return { checkpoint, guards: last.guards, operations: [...last.operations, ...deleteExcept(id)] };
}

/** Decodes a checkpoint, one chunk in each event-loop iteration. Returns its digest too. Throws ClientError. */
export async function readCheckpoint<Result>(
  keys: MachineKeys,
  { id }: Checkpoint,
  revision: number,
  decoder: { write(chunk: Uint8Array): void; finish(): Result },
): Promise<{ readonly result: Result; readonly digest: string }> {
  const digest = new Digest();
  for await (const { value } of keys.read({ prefix: keys.prefix + chunkKey(id) }, { revision })) {
    digest.add(value);
    // Small objects take long to decode.
    for (let at = 0; at < value.length; at += chunkBytes / 4) {
      decoder.write(value.subarray(at, at + chunkBytes / 4));
      await keys.nextIteration();
    }
  }
  return { result: keys.decode("its checkpoint", () => decoder.finish()), digest: digest.text };
}
