/**
 * The snapshots of a data directory: creating, receiving, reading, and retaining the newest few.
 */

import type { Snapshot, SnapshotMetadata } from "@quorate/raft";
import { type Disk, joinPath } from "../disk/disk.ts";
import type { StorageEvent } from "../event.ts";
import type { Fuse } from "../fuse.ts";
import { describeIdentity, type Identity, logSeedOf } from "../identity.ts";
import { snapshotName } from "../layout.ts";
import { assertUse, StorageError } from "../storage-error.ts";
import { removeIfThere, SnapshotFileReader, SnapshotFileWriter } from "./snapshot-file.ts";
import { encodeChecksum, type SnapshotContent } from "./snapshot-format.ts";

/** A snapshot that is being made. One call at a time. */
export type SnapshotDraft = {
  /** Adds content; the bytes may be used again when it resolves. */
  write(chunk: Uint8Array): Promise<void>;
  /** Makes it durable and the latest. If it cannot be written, it is thrown away. */
  commit(): Promise<Snapshot>;
  /** Throws it away. */
  abort(): Promise<void>;
};

/** A snapshot that a peer offers; the same shape as in the transport. */
export type SnapshotOffer = {
  readonly id: string;
  readonly totalBytes: number;
  readonly checksum: Uint8Array;
  readonly snapshot: Snapshot;
};

/** A snapshot that is being received; the same shape as in the transport. One call at a time. */
export type SnapshotReceiver = {
  /** The bytes already received; the transfer resumes there. */
  readonly receivedBytes: number;
  write(bytes: Uint8Array): Promise<void>;
  /**
   * Compares it with the offer and makes it durable; it becomes the latest when it is installed.
   * @throws StorageError `mismatch`: it is not what was offered; it is thrown away
   */
  finish(): Promise<void>;
  /** Ends without finishing; whole blocks are kept for a later attempt. */
  close(): Promise<void>;
};

/** The open content of a snapshot; the same shape as in the transport. */
export type SnapshotReader = {
  readonly metadata: SnapshotMetadata;
  readonly id: string;
  readonly totalBytes: number;
  readonly checksum: Uint8Array;
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  close(): Promise<void>;
};

type Place = { readonly index: number; readonly term: number };

/** The maximum chunk that a read returns, so that its consumer can do other work in between. */
const chunkBytesMax = 256 * 1024;

/** What a {@link SnapshotStore} works with. */
export type SnapshotStoreOptions = {
  readonly disk: Disk;
  readonly directory: string;
  readonly identity: Identity;
  readonly keep: number;
  /** The sizes of the files that are there, by name. @internal */
  readonly sizes?: ReadonlyMap<string, number>;
  readonly fuse: Fuse;
  readonly now: () => number;
  readonly emit: (event: StorageEvent) => void;
};

/** The snapshots of one member. */
export class SnapshotStore {
  private readonly options: SnapshotStoreOptions;
  private readonly logSeed: number;
  private readonly busy = new Set<string>();
  /** About how many bytes each file has, drafts and partial transfers included. */
  private readonly sizes: Map<string, number>;
  private completing = Promise.resolve();
  /** All durable ones, oldest first. */
  private durable: SnapshotMetadata[];
  private current: SnapshotMetadata | null;

  /** `durable`: the valid ones that are there, in order. `latest`: the one in force. */
  constructor(
    options: SnapshotStoreOptions,
    durable: readonly SnapshotMetadata[],
    latest: SnapshotMetadata | null,
  ) {
    this.options = options;
    this.logSeed = logSeedOf(options.identity);
    this.durable = [...durable];
    this.sizes = new Map(options.sizes);
    this.current = latest;
  }

  /** The snapshot in force: the newest made here, or installed. Durable. */
  get latest(): SnapshotMetadata | null {
    return this.current;
  }

  /** All that are there, oldest first. */
  get list(): readonly SnapshotMetadata[] {
    return this.durable;
  }

  /** Whether a snapshot is there and durable. */
  has({ index, term }: { readonly index: number; readonly term: number }): boolean {
    return this.durable.some((one) => one.index === index && one.term === term);
  }

  /** About how many bytes all the files have. @internal */
  get totalBytes(): number {
    return [...this.sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  /** About how many bytes a snapshot has, or its partial transfer; 0 if there is none. @internal */
  bytesOf(place: Place, part: "whole" | "partial"): number {
    return (
      this.sizes.get(part === "whole" ? snapshotName(place.index, place.term) : incomingName(place)) ?? 0
    );
  }

  /** Begins to make one. */
  async begin(metadata: SnapshotMetadata): Promise<SnapshotDraft> {
    const name = `draft-${metadata.index}-${metadata.term}`;
    this.claim(name);
    const path = this.path(name);
    const { now } = this.options;
    const beganMs = now();
    const writer = await this.guard(() =>
      SnapshotFileWriter.create(this.options.disk, path, { metadata, content: null }, this.logSeed),
    ).catch((error: unknown) => {
      this.busy.delete(name);
      throw error;
    });
    let open = true;
    const end = async (): Promise<void> => {
      if (!open) return;
      open = false;
      this.busy.delete(name);
      await writer.close();
    };
    const discard = async (): Promise<void> => {
      if (!open) return;
      try {
        await end();
      } finally {
        await this.remove(name);
      }
    };
    return {
      write: (chunk) => this.write(name, writer, chunk),
      commit: () =>
        this.guard(async () => {
          const writtenMs = now();
          const { totalBytes } = await writer.seal().catch(async (error: unknown) => {
            await discard().catch(() => undefined);
            throw error;
          });
          open = false;
          await this.complete(name, writer, async () => {
            await this.publish(name, metadata, totalBytes);
            this.current =
              this.current !== null && this.current.index > metadata.index ? this.current : metadata;
            this.tell(metadata, totalBytes, false, beganMs, writtenMs);
            await this.retain();
          });
          return this.reference(metadata);
        }),
      abort: () => this.guard(discard),
    };
  }

  /** Starts receiving a snapshot, or resumes a partial transfer of the same one. */
  async receive(offer: SnapshotOffer): Promise<SnapshotReceiver> {
    const { metadata } = offer.snapshot;
    const content: SnapshotContent = {
      id: offer.id,
      totalBytes: offer.totalBytes,
      checksum: decodeChecksum(offer.checksum),
    };
    const name = incomingName(metadata);
    this.claim(name);
    const path = this.path(name);
    const header = { metadata, content };
    const { disk } = this.options;
    const writer = await this.guard(
      async () =>
        (await SnapshotFileWriter.resume(disk, path, header, this.logSeed)) ??
        (await SnapshotFileWriter.create(disk, path, header, this.logSeed)),
    ).catch((error: unknown) => {
      this.busy.delete(name);
      throw error;
    });
    this.sizes.set(name, writer.totalBytes);
    return this.receiver({ name, path, metadata, content, writer });
  }

  private receiver(incoming: {
    readonly name: string;
    readonly path: string;
    readonly metadata: SnapshotMetadata;
    readonly content: SnapshotContent;
    readonly writer: SnapshotFileWriter;
  }): SnapshotReceiver {
    const { name, path, metadata, content, writer } = incoming;
    const { now } = this.options;
    const beganMs = now();
    let open = true;
    const end = async (): Promise<void> => {
      if (!open) return;
      open = false;
      this.busy.delete(name);
      await writer.close();
    };
    return {
      receivedBytes: Math.min(writer.totalBytes, content.totalBytes),
      write: (bytes) => this.write(name, writer, bytes),
      finish: () =>
        this.guard(async () => {
          const writtenMs = now();
          const trailer = await writer.seal();
          open = false;
          await this.complete(name, writer, async () => {
            if (trailer.totalBytes !== content.totalBytes || trailer.checksum !== content.checksum) {
              await this.remove(name);
              throw new StorageError("mismatch", {
                file: path,
                what: "the snapshot received is not the one that was offered",
                remedy: "The snapshot was discarded; the transfer will restart",
              });
            }
            await this.publish(name, metadata, trailer.totalBytes);
            this.tell(metadata, trailer.totalBytes, true, beganMs, writtenMs);
          });
        }),
      close: () => this.guard(end),
    };
  }

  /** Puts a received snapshot in force; the log calls it when its reset is durable. */
  adopt(metadata: SnapshotMetadata): void {
    this.current = metadata;
  }

  /** Opens a snapshot, from any byte. Its file stays readable until the reader is closed, even if it is removed. */
  async open({
    metadata,
  }: {
    readonly metadata: { readonly index: number; readonly term: number };
  }): Promise<SnapshotReader> {
    const path = this.path(snapshotName(metadata.index, metadata.term));
    const reader = await this.guard(() => SnapshotFileReader.open(this.options.disk, path, this.logSeed));
    const { totalBytes, checksum } = reader.trailer;
    const owner = describeIdentity(this.options.identity);
    return {
      metadata: reader.metadata,
      id: `snapshot ${reader.metadata.index}/${reader.metadata.term} of ${owner}, ${checksum.toString(16)}`,
      totalBytes,
      checksum: encodeChecksum(checksum),
      read: (offset, bytesMax) => this.guard(() => reader.read(offset, bytesMax)),
      close: () => reader.close(),
    };
  }

  /** The content of a snapshot, chunk by chunk, checked. */
  async *read(snapshot: {
    readonly metadata: { readonly index: number; readonly term: number };
  }): AsyncGenerator<Uint8Array> {
    const reader = await this.open(snapshot);
    try {
      for (let offset = 0; offset < reader.totalBytes;) {
        const chunk = await reader.read(offset, chunkBytesMax);
        offset += chunk.length;
        yield chunk;
      }
    } finally {
      await reader.close();
    }
  }

  /**
   * Reads the latest snapshot again, and yields the bytes of each read. An error does not stop the log.
   * @throws StorageError `corrupt`; DiskError
   * @internal
   */
  async *scrub(): AsyncGenerator<number, void> {
    const { current } = this;
    if (current === null) return;
    const path = this.path(snapshotName(current.index, current.term));
    const reader = await SnapshotFileReader.open(this.options.disk, path, this.logSeed).catch(
      (error: unknown) => {
        // A newer snapshot may have replaced it meanwhile.
        if (this.current === current) throw error;
      },
    );
    if (reader === undefined) return;
    try {
      for (let offset = 0; offset < reader.trailer.totalBytes;) {
        const { length } = await reader.read(offset, chunkBytesMax);
        offset += length;
        yield length;
      }
    } finally {
      await reader.close();
    }
  }

  /** The snapshot as a message carries it: the reference is its file's name, for people; it is found by index and term. */
  reference(metadata: SnapshotMetadata): Snapshot {
    return { metadata, data: new TextEncoder().encode(snapshotName(metadata.index, metadata.term)) };
  }

  /** Removes all but the newest few; the one in force and everything newer stays. */
  retain(): Promise<void> {
    return this.removeOlder(this.options.keep);
  }

  /**
   * Removes the snapshots before the one in force, and the partial transfers that are not in progress, except that of `spared`.
   * Resolves to whether there were any. @internal
   */
  prune(spared: Place | null): Promise<boolean> {
    return this.guard(async () => {
      const { size } = this.sizes;
      for (const name of [...this.sizes.keys()]) {
        if (!name.startsWith("incoming-") || this.busy.has(name)) continue;
        if (spared !== null && name === incomingName(spared)) continue;
        this.claim(name);
        await this.remove(name).finally(() => this.busy.delete(name));
      }
      await this.removeOlder(1);
      return this.sizes.size < size;
    });
  }

  private async removeOlder(keep: number): Promise<void> {
    const { disk, directory } = this.options;
    const before = this.current?.index ?? 0;
    const removable = this.durable.filter((one) => one.index < before);
    const surplus = removable.slice(0, Math.max(0, removable.length - (keep - 1)));
    if (surplus.length === 0) return;
    for (const one of surplus) {
      await this.remove(snapshotName(one.index, one.term));
      this.options.emit({ kind: "snapshot-removed", snapshot: one });
    }
    this.durable = this.durable.filter((one) => !surplus.includes(one));
    await disk.syncDirectory(directory);
  }

  /**
   * Closes a sealed file and publishes it. Its name stays claimed until then, or a second transfer could put a partial file in its place.
   * One file is published at a time, because a local and a received snapshot of the same index get the same name.
   */
  private async complete(
    name: string,
    writer: SnapshotFileWriter,
    publish: () => Promise<void>,
  ): Promise<void> {
    const completed = this.completing.then(async () => {
      await writer.close();
      // After a failed sync of the directory, a later one proves nothing.
      await this.guard(publish);
    });
    this.completing = completed.catch(() => undefined);
    await completed.finally(() => this.busy.delete(name));
  }

  /** From here on it is durable: the file was synced, now its name. */
  private async publish(name: string, metadata: SnapshotMetadata, bytes: number): Promise<void> {
    const { disk, directory } = this.options;
    const published = snapshotName(metadata.index, metadata.term);
    await disk.rename(this.path(name), this.path(published));
    this.sizes.delete(name);
    this.sizes.set(published, bytes);
    await disk.syncDirectory(directory);
    const others = this.durable.filter((one) => one.index !== metadata.index || one.term !== metadata.term);
    this.durable = [...others, metadata].toSorted(
      (one, other) => one.index - other.index || one.term - other.term,
    );
  }

  private write(name: string, writer: SnapshotFileWriter, bytes: Uint8Array): Promise<void> {
    this.sizes.set(name, writer.totalBytes + bytes.length);
    return this.guard(() => writer.write(bytes));
  }

  private async remove(name: string): Promise<void> {
    await removeIfThere(this.options.disk, this.path(name));
    this.sizes.delete(name);
  }

  private tell(
    snapshot: SnapshotMetadata,
    bytes: number,
    isReceived: boolean,
    beganMs: number,
    writtenMs: number,
  ): void {
    const endMs = this.options.now();
    const times = { saveMs: endMs - beganMs, syncMs: endMs - writtenMs };
    this.options.emit({ kind: "snapshot-durable", snapshot, bytes, isReceived, ...times });
  }

  private claim(name: string): void {
    if (this.busy.has(name)) {
      throw new StorageError("busy", {
        file: this.path(name),
        what: "this snapshot is already being written",
        remedy: "Wait until that write finishes",
      });
    }
    this.busy.add(name);
  }

  /** A full disk is only this snapshot's failure, a failed sync or read is the whole storage's. */
  private guard<T>(work: () => Promise<T>): Promise<T> {
    return this.options.fuse.guard(work, ["io"]);
  }

  private path(name: string): string {
    return joinPath(this.options.directory, name);
  }
}

function incomingName({ index, term }: Place): string {
  return `incoming-${index}-${term}`;
}

function decodeChecksum(bytes: Uint8Array): number {
  assertUse(bytes.length === 4, "snapshot", `an offered checksum has ${bytes.length} bytes instead of 4`);
  return new DataView(bytes.buffer, bytes.byteOffset, 4).getUint32(0, true);
}
