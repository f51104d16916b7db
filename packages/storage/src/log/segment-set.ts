/**
 * The segments of an open log: the active one, the earlier ones, and a spare that becomes active next.
 */

import type { HardState, StorageFault } from "@quorate/raft";
import { type Disk, DiskError, type DiskFile, joinPath } from "../disk/disk.ts";
import type { StorageEvent } from "../event.ts";
import { segmentName, spareName } from "../layout.ts";
import { removeIfThere } from "../snapshots/snapshot-file.ts";
import { asStorageError, StorageError } from "../storage-error.ts";
import type { Volume } from "../volume.ts";
import type { LogStart } from "./batch-format.ts";
import { encodeSegmentHeader, segmentHeaderBytes, segmentSeed } from "./segment-header.ts";

/** An open segment. */
export type OpenSegment = {
  readonly id: number;
  readonly file: DiskFile;
  readonly sizeBytes: number;
  /** Index of the last entry before the segment's first batch. */
  readonly lastIndexBefore: number;
};

/** The state of the log, as recorded in a new segment's header. */
export type LogState = {
  readonly firstSequence: number;
  readonly last: LogStart;
  readonly hardState: HardState;
};

/** What a {@link SegmentSet} works with. */
export type SegmentSetOptions = {
  readonly disk: Disk;
  readonly directory: string;
  readonly logSeed: number;
  /** Size of a segment on a large volume; one that must hold a larger batch is larger. */
  readonly segmentBytes: number;
  /** Without it, all segments have that size, and a full disk is a failure. */
  readonly volume?: Volume | undefined;
  readonly emit: (event: StorageEvent) => void;
};

/** A segment takes this share of the available room. */
const segmentShare = 1 / 16;
/** The smallest regular segment takes this share of the whole volume, up to a limit. */
const floorShare = 1 / 64;
const floorBytesMax = 2 * 1024 * 1024;
/** Sizes are multiples of this. A spare leaves that much for the snapshot that lets the log be compacted. */
const stepBytes = 16 * 1024;

/** The size of a regular segment on a volume, and of the smallest one, which is the log's reserve. */
export function segmentSizes({ volume, segmentBytes }: Pick<SegmentSetOptions, "volume" | "segmentBytes">): {
  readonly regularBytes: number;
  readonly floorBytes: number;
  readonly availableBytes: number;
} {
  const availableBytes = volume?.availableBytes() ?? Infinity;
  const bounded = (bytes: number): number => Math.min(segmentBytes, Math.max(stepBytes, inSteps(bytes)));
  // The floor does not follow the free space, or another program that takes whatever is freed would wear the reserve down.
  const floorBytes = bounded(Math.min(floorBytesMax, (volume?.totalBytes ?? Infinity) * floorShare));
  return {
    regularBytes: Math.max(floorBytes, bounded(availableBytes * segmentShare)),
    floorBytes,
    availableBytes,
  };
}

function inSteps(bytes: number): number {
  return Math.floor(bytes / stepBytes) * stepBytes;
}

/** The segment files of one log. */
export class SegmentSet {
  private readonly options: SegmentSetOptions;
  private segments: OpenSegment[];
  private spare: Promise<boolean> | null = null;
  /** The size of the spare once it is ready, and otherwise 0. */
  spareBytes = 0;
  /** Why the latest attempt to prepare a spare has failed. */
  private failure: StorageError | null = null;
  private rolling: Promise<void> | null = null;
  /** The seed of the most recently used segment. */
  private seeded: { readonly id: number; readonly seed: number } | null = null;

  /** `segments`: all that are there, oldest first, the last one opened for writing; at least one. */
  constructor(options: SegmentSetOptions, segments: readonly OpenSegment[]) {
    this.options = options;
    this.segments = [...segments];
  }

  /** The segment that is written to. */
  get current(): OpenSegment {
    return this.segments.at(-1) as OpenSegment;
  }

  /** Oldest first. */
  get ids(): readonly number[] {
    return this.segments.map(({ id }) => id);
  }

  get count(): number {
    return this.segments.length;
  }

  /** The size of the segments whose IDs are in `[from, to)`. */
  readonly bytesOf = (from: number, to: number): number => {
    let bytes = 0;
    if (from < to)
      for (const { id, sizeBytes } of this.segments) if (id >= from && id < to) bytes += sizeBytes;
    return bytes;
  };

  /** What {@link removeUpTo} would free. */
  removableBytes(index: number): number {
    const kept = this.segments.findLast(({ lastIndexBefore }) => lastIndexBefore <= index);
    return this.bytesOf(0, kept?.id ?? 0);
  }

  get sizes(): ReturnType<typeof segmentSizes> {
    return segmentSizes(this.options);
  }

  /** The seed of the current segment's batches. */
  get seed(): number {
    const { id } = this.current;
    if (this.seeded?.id !== id) this.seeded = { id, seed: segmentSeed(this.options.logSeed, id) };
    return this.seeded.seed;
  }

  /** Reads at once from any segment. */
  readonly read = (id: number, buffer: Uint8Array, position: number): number | StorageFault => {
    const segment = this.segments.find((one) => one.id === id);
    if (segment === undefined) return "corrupt";
    try {
      return segment.file.readSync(buffer, position);
    } catch (error) {
      if (error instanceof DiskError) return "io";
      throw error;
    }
  };

  /**
   * Prepares the next segment, unless it exists. On failure, emits an event and resolves false; never rejects. After a
   * failure it tries again only with `retry`, because on a full disk each attempt uses up the remaining space.
   */
  prepareSpare(retry: boolean): Promise<boolean> {
    if (this.spare === null) {
      if (this.rolling !== null || (this.failure !== null && !retry)) return Promise.resolve(false);
      const sizeBytes = this.nextBytes();
      if (sizeBytes === 0) return Promise.resolve(false);
      this.spare = this.makeSpare(sizeBytes);
    }
    return this.spare;
  }

  /**
   * On a small volume, reuses the spare of an earlier process, whose room another program could take if it were removed. It may hold
   * anything, so it is zeroed. Resolves to whether it is the spare now.
   */
  async adoptSpare(): Promise<boolean> {
    const { disk, directory } = this.options;
    if (!this.isVolumeSmall) return false;
    try {
      const file = await disk.open(joinPath(directory, spareName), "write");
      try {
        const sizeBytes = inSteps(Math.min(await file.size(), floorBytesMax));
        if (sizeBytes === 0) return false;
        await file.truncate(sizeBytes);
        await file.write(new Uint8Array(sizeBytes), 0);
        await file.datasync();
        this.spareBytes = sizeBytes;
      } finally {
        await file.close();
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.spareBytes = 0;
      return false;
    }
    this.spare = Promise.resolve(true);
    return true;
  }

  /**
   * Cuts a spare that is far larger than the volume now allows. On a volume without any room, it keeps half of the floor: a commit and a
   * snapshot must be written before any segment can be removed. Never rejects.
   */
  async shrinkSpare(): Promise<void> {
    if (this.rolling !== null) return;
    const { regularBytes, floorBytes, availableBytes } = this.sizes;
    const halfBytes = Math.max(stepBytes, inSteps(floorBytes / 2));
    const isStarved = availableBytes < stepBytes || this.options.volume?.isAwaited === true;
    if (this.spareBytes > 2 * regularBytes) await this.resizeSpare(regularBytes);
    else if (isStarved && this.spareBytes > halfBytes) await this.resizeSpare(halfBytes);
  }

  /** Prepares the spare, or regrows one that was cut, so that {@link shrinkSpare} has room to give back. Never rejects. */
  async keepSpare(): Promise<void> {
    if (this.spareBytes === 0) return void (await this.prepareSpare(false));
    const { floorBytes, availableBytes } = this.sizes;
    if (this.rolling === null && this.spareBytes < floorBytes && availableBytes >= 2 * floorBytes)
      await this.resizeSpare(floorBytes);
  }

  /** Begins a new segment in which a batch of `bytes` has room; durable when it resolves. On a full volume, it waits for room. */
  async roll(bytes: number, log: LogState): Promise<void> {
    this.rolling = this.untilSpare(segmentHeaderBytes + bytes).then(() => this.begin(bytes, log));
    await this.rolling.finally(() => (this.rolling = null));
  }

  private get isVolumeSmall(): boolean {
    return this.sizes.availableBytes * segmentShare < this.options.segmentBytes;
  }

  private async resizeSpare(sizeBytes: number): Promise<void> {
    const { spareBytes } = this;
    this.spareBytes = 0;
    this.spare = this.makeSpare(sizeBytes, true, spareBytes < sizeBytes ? spareBytes : 0);
    await this.spare;
  }

  /** The size of the next segment; 0 if the volume has no room for one. */
  private nextBytes(): number {
    const { regularBytes, availableBytes } = this.sizes;
    return Math.max(0, Math.min(regularBytes, inSteps(availableBytes) - stepBytes));
  }

  /** A spare is not part of the log yet, so unlike any other write, a failed attempt to fill it can be repeated. */
  private async untilSpare(neededBytes: number): Promise<void> {
    const { volume } = this.options;
    await this.spare;
    if (volume === undefined || volume.availableBytes() === Infinity) return;
    // A commit or another program may have taken the step that the spare has left. Without it, no segment could ever be removed.
    const cutBytes = this.spareBytes - stepBytes;
    if (volume.availableBytes() < stepBytes / 2 && cutBytes >= neededBytes) await this.resizeSpare(cutBytes);
    while (this.spareBytes < neededBytes) {
      const { spareBytes } = this;
      const wantedBytes = volume.isAtHiddenLimit ? this.sizes.floorBytes : Infinity;
      const sizeBytes = Math.max(neededBytes, Math.min(wantedBytes, this.nextBytes()));
      if (sizeBytes <= spareBytes + volume.availableBytes()) {
        this.spareBytes = 0;
        this.spare = this.makeSpare(sizeBytes, spareBytes > 0);
        // Another failure is for `begin` to report.
        if ((await this.spare) || this.failure?.code !== "full") return;
      }
      if (!(await volume.untilRetry()))
        throw new DiskError("full", this.options.directory, "no space left for the log");
    }
  }

  private async begin(bytes: number, log: LogState): Promise<void> {
    const { disk, directory, logSeed, emit } = this.options;
    const { spareBytes } = this;
    const wasSpare = spareBytes > 0;
    [this.spare, this.spareBytes] = [null, 0];
    const sizeBytes = Math.max(spareBytes || this.sizes.regularBytes, segmentHeaderBytes + bytes);
    const id = this.current.id + 1;
    const path = joinPath(directory, spareName);
    const target = joinPath(directory, segmentName(id));
    const header = encodeSegmentHeader({ id, sizeBytes, ...log }, logSeed);
    let file = sizeBytes === spareBytes ? await disk.publish(path, header, target) : null;
    if (file === null) {
      const draft = wasSpare ? await disk.open(path, "write") : await this.createSpare();
      try {
        await draft.preallocate(sizeBytes);
        await draft.write(header, 0);
        await draft.datasync();
      } finally {
        await draft.close();
      }
      await disk.rename(path, target);
      await disk.syncDirectory(directory);
      file = await disk.open(target, "write");
    }
    this.segments.push({ id, file, sizeBytes, lastIndexBefore: log.last.index });
    emit({ kind: "segment-begun", id, bytes: sizeBytes, wasSpare });
  }

  /** Removes the segments whose entries all have an index of at most `index`. */
  async removeUpTo(index: number): Promise<void> {
    const { disk, directory, emit } = this.options;
    let removed = 0;
    while (this.segments.length > 1 && (this.segments[1] as OpenSegment).lastIndexBefore <= index) {
      const segment = this.segments.shift() as OpenSegment;
      await segment.file.close();
      await disk.remove(segment.file.path);
      emit({ kind: "segment-removed", id: segment.id });
      removed++;
    }
    if (removed > 0) await disk.syncDirectory(directory);
  }

  async close(): Promise<void> {
    await this.spare;
    for (const { file } of this.segments) await file.close();
  }

  /** `isResized`: the file of a ready spare is kept, so that no other program gets its room. `keptBytes` stay if it cannot grow. */
  private async makeSpare(sizeBytes: number, isResized = false, keptBytes = 0): Promise<boolean> {
    const { disk, directory, emit } = this.options;
    try {
      const file = isResized
        ? await disk.open(joinPath(directory, spareName), "write")
        : await this.createSpare();
      try {
        if (isResized && (await file.size()) > sizeBytes) await file.truncate(sizeBytes);
        await file.preallocate(sizeBytes);
        await file.datasync();
      } finally {
        await file.close();
      }
      // The reserve must outlast a power failure.
      if (this.isVolumeSmall) await disk.syncDirectory(directory);
      this.failure = null;
      this.spareBytes = sizeBytes;
      emit({ kind: "spare-ready" });
      return true;
    } catch (error) {
      const typed = asStorageError(error);
      if (!(typed instanceof StorageError)) throw error;
      if (keptBytes > 0 && typed.code === "full") return this.makeSpare(keptBytes, true);
      await removeIfThere(disk, joinPath(directory, spareName)).catch(() => undefined);
      this.spare = null;
      this.failure = typed;
      emit({ kind: "spare-failed", error: typed });
      return false;
    }
  }

  private async createSpare(): Promise<DiskFile> {
    const { disk, directory } = this.options;
    const path = joinPath(directory, spareName);
    await removeIfThere(disk, path);
    return await disk.open(path, "create");
  }
}

/** Makes the first segment of a new log; its name is durable after the directory's next sync. */
export async function createFirstSegment(options: SegmentSetOptions, log: LogState): Promise<void> {
  const { disk, directory, logSeed, segmentBytes } = options;
  const file = await disk.open(joinPath(directory, segmentName(1)), "create");
  try {
    await file.preallocate(segmentBytes);
    await file.write(encodeSegmentHeader({ id: 1, sizeBytes: segmentBytes, ...log }, logSeed), 0);
    await file.datasync();
  } finally {
    await file.close();
  }
}
