/**
 * The format of a snapshot, on disk and as sent to clients: the store's state in a file whose size is a multiple of 512, followed
 * by the SHA-256 of all of it. etcdctl accepts nothing else (total % 512 == 32).
 *
 * ```
 * state · registry · zeros · length of the state (8 bytes, big-endian) · SHA-256 of everything before (32 bytes)
 * └─────────────────────── a multiple of 512 bytes ──────────────────┘
 * ```
 *
 * The registry section (`registry-backup.ts`) is text without a zero byte, and may be empty. A reader that does not know it skips it as padding.
 * The state begins with its own magic number, `QSNP`, and carries its own checksums. A snapshot of etcd is a bbolt file with
 * the same SHA-256 behind it, or without, if it was copied from a data directory.
 */

import { equalBytes } from "@quorate/foundation/bytes";
import {
  asStorageError,
  type Disk,
  type DiskFile,
  NodeDisk,
  nodeSha256,
  StorageError,
} from "@quorate/storage";
import { SnapshotSurvey, StoreError, snapshotMagic } from "@quorate/store";
import { BoltFile } from "./bolt-file.ts";

/** Size of a message's blob, as etcd sends it. */
export const snapshotChunkBytes: number = 32 * 1024;
/** The file's size, without the SHA-256, is a multiple of this. */
export const snapshotBlockBytes = 512;
const lengthBytes = 8;
const digestBytes = 32;
/** The size of one read, small enough not to stall the event loop. */
const readBytes = 256 * 1024;

/** Splits a state and a registry section into the blobs of a snapshot file; the last one is the SHA-256. Blobs may be views of the chunks. */
export async function* snapshotBlobs(
  state: AsyncIterable<Uint8Array>,
  registry: AsyncIterable<Uint8Array> | Iterable<Uint8Array> = [],
): AsyncGenerator<Uint8Array, void, void> {
  const hash = nodeSha256();
  let blob = new Uint8Array(snapshotChunkBytes);
  let filled = 0;
  let stateBytes = 0;
  async function* sections(): AsyncGenerator<Uint8Array, void, void> {
    for await (const chunk of state) {
      stateBytes += chunk.length;
      yield chunk;
    }
    yield* registry;
  }
  for await (const chunk of sections()) {
    let at = 0;
    while (at < chunk.length) {
      const part = chunk.subarray(at, at + snapshotChunkBytes - filled);
      at += part.length;
      if (part.length === snapshotChunkBytes) {
        hash.update(part);
        yield part;
        continue;
      }
      blob.set(part, filled);
      filled += part.length;
      if (filled < snapshotChunkBytes) continue;
      hash.update(blob);
      yield blob;
      // Do not reuse the buffer: the receiver may hold it until it is sent.
      blob = new Uint8Array(snapshotChunkBytes);
      filled = 0;
    }
  }
  const end = Buffer.concat([blob.subarray(0, filled), trailer(stateBytes, filled)]);
  for (let at = 0; at < end.length; at += snapshotChunkBytes) {
    const part = new Uint8Array(end.subarray(at, at + snapshotChunkBytes));
    hash.update(part);
    yield part;
  }
  yield hash.digest();
}

function trailer(stateBytes: number, lastBlobBytes: number): Buffer {
  const paddingBytes =
    (snapshotBlockBytes - ((lastBlobBytes + lengthBytes) % snapshotBlockBytes)) % snapshotBlockBytes;
  const bytes = Buffer.alloc(paddingBytes + lengthBytes);
  bytes.writeBigUInt64BE(BigInt(stateBytes), paddingBytes);
  return bytes;
}

/** The format, hash, revision and size of a snapshot file. */
export type SnapshotSummary = {
  readonly kind: "quorate" | "etcd";
  /** The content's hash: as etcdctl computes it for etcd's files, and otherwise the state's CRC-32C. */
  readonly hash: number;
  readonly revision: number;
  /** Keys that live; of etcd's files all records, as etcdctl counts them. */
  readonly totalKeys: number;
  /** Without the SHA-256 at the end. */
  readonly totalBytes: number;
};

/** Called with the size in bytes of each chunk that was read. */
export type ReadProgress = (bytes: number) => void;

/** A snapshot file that is open for reading. Damage is reported as StorageError `corrupt`, with the file's name. */
export class SnapshotFile {
  readonly path: string;
  readonly kind: "quorate" | "etcd";
  /** Without the SHA-256. */
  readonly contentBytes: number;
  readonly hasDigest: boolean;
  private readonly file: DiskFile;

  private constructor(file: DiskFile, kind: SnapshotFile["kind"], sizeBytes: number) {
    this.file = file;
    this.path = file.path;
    this.kind = kind;
    this.hasDigest = sizeBytes % snapshotBlockBytes === digestBytes;
    this.contentBytes = this.hasDigest ? sizeBytes - digestBytes : sizeBytes;
  }

  /** @throws StorageError `not-found`, `io`; `corrupt` if it is no snapshot */
  static async open(path: string, disk: Pick<Disk, "open"> = new NodeDisk()): Promise<SnapshotFile> {
    const file = await disk.open(path, "read").catch((error: unknown) => {
      throw asStorageError(error);
    });
    try {
      const sizeBytes = await file.size();
      const head = new Uint8Array(32);
      await file.read(head, 0);
      if (equalBytes(head.subarray(0, snapshotMagic.length), snapshotMagic))
        return new SnapshotFile(file, "quorate", sizeBytes);
      if (!BoltFile.isOne(head)) throw damagedSnapshot(path, "it is neither a Quorate nor an etcd snapshot");
      const snapshot = new SnapshotFile(file, "etcd", sizeBytes);
      await snapshot.explain(async () => checkBuckets(snapshot.bolt()));
      return snapshot;
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  close(): Promise<void> {
    return this.file.close();
  }

  /**
   * The SHA-256 of the content, compared with the one at the end if `isChecked`.
   * @throws StorageError `corrupt`
   */
  async digest(isChecked: boolean, onRead: ReadProgress = () => undefined): Promise<Uint8Array> {
    if (!this.hasDigest && (isChecked || this.kind === "quorate")) {
      const orCopied =
        this.kind === "etcd" ? ", or it is a copy of member/snap/db and needs --skip-hash-check" : "";
      throw damagedSnapshot(this.path, `its SHA-256 is missing at the end, so it is truncated${orCopied}`);
    }
    const hash = nodeSha256();
    for await (const chunk of this.read(this.contentBytes)) {
      hash.update(chunk);
      onRead(chunk.length);
    }
    const found = hash.digest();
    if (!isChecked) return found;
    const stored = new Uint8Array(digestBytes);
    await this.file.read(stored, this.contentBytes);
    if (!equalBytes(found, stored))
      throw damagedSnapshot(this.path, "its contents do not match the SHA-256 at its end");
    return found;
  }

  /** The state of a snapshot of Quorate, chunk by chunk. */
  async *state(): AsyncGenerator<Uint8Array, void, void> {
    yield* this.read(await this.stateBytes());
  }

  /** The section with the registry's AP namespaces, chunk by chunk; nothing if the snapshot has none. */
  async *registry(): AsyncGenerator<Uint8Array, void, void> {
    if (this.kind === "etcd") return;
    for await (const chunk of this.read(this.contentBytes - lengthBytes, await this.stateBytes())) {
      const end = chunk.indexOf(0);
      if (end !== 0) yield end < 0 ? chunk : chunk.subarray(0, end);
      if (end >= 0) return;
    }
  }

  private async stateBytes(): Promise<number> {
    const length = new Uint8Array(lengthBytes);
    await this.file.read(length, this.contentBytes - lengthBytes);
    const stateBytes = Number(Buffer.from(length).readBigUInt64BE());
    if (stateBytes > this.contentBytes - lengthBytes)
      throw damagedSnapshot(this.path, "the state is longer than the file");
    return stateBytes;
  }

  /** The pages of a snapshot of etcd. */
  bolt(): BoltFile {
    return new BoltFile(this.file, this.contentBytes);
  }

  /** Verifies the whole file, and counts its contents. @throws StorageError `corrupt` */
  async summarize(onRead?: ReadProgress): Promise<SnapshotSummary> {
    if (this.kind === "quorate" || this.hasDigest) await this.digest(true, onRead);
    const { kind, contentBytes: totalBytes } = this;
    return this.explain(async () => {
      if (kind === "etcd") return { kind, ...this.bolt().summarize(), totalBytes };
      const survey = new SnapshotSurvey(nodeSha256());
      for await (const chunk of this.state()) survey.write(chunk);
      const { crc, revision, keys } = survey.finish();
      return { kind, hash: crc, revision, totalKeys: keys, totalBytes };
    });
  }

  /** Adds the file's name to corruption errors. */
  async explain<Value>(work: () => Promise<Value>): Promise<Value> {
    try {
      return await work();
    } catch (error) {
      const isDamage =
        error instanceof RangeError || (error instanceof StoreError && error.code === "corrupt");
      throw isDamage ? damagedSnapshot(this.path, error.message, error) : error;
    }
  }

  private async *read(end: number, start = 0): AsyncGenerator<Uint8Array, void, void> {
    for (let at = start; at < end; at += readBytes) {
      const chunk = new Uint8Array(Math.min(readBytes, end - at));
      if ((await this.file.read(chunk, at)) < chunk.length)
        throw damagedSnapshot(this.path, "it became shorter while it was read");
      yield chunk;
    }
  }
}

/** Many programs use bbolt; without this check their files would restore as an empty cluster. */
function checkBuckets(bolt: BoltFile): void {
  const names = new Set<string>();
  for (const { key, isBucket } of bolt.elements()) if (isBucket) names.add(key.toString());
  const missing = ["key", "meta"].find((name) => !names.has(name));
  if (missing !== undefined)
    throw new RangeError(`it is a bbolt file, but not a snapshot of etcd: it has no bucket "${missing}"`);
}

function damagedSnapshot(file: string, what: string, cause?: unknown): StorageError {
  const remedy = "Take another snapshot, or use an older one";
  return new StorageError("corrupt", { file, what, remedy, cause });
}
