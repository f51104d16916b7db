/**
 * The account of one volume. Whatever writes to the volume asks it first: see "Room on the volume" in the README.
 *
 * It keeps no total of its own. Every answer starts from the real free space, so another program's files and a grown volume count at once.
 */

import { DiskError, type HostDisk, type VolumeSize } from "./disk/disk.ts";

/** What a member keeps on a volume. @internal */
export type VolumeUse = "log" | "snapshots" | "database" | "set-aside data" | "backups";

/** Room that is promised to one task. @internal */
export type VolumeClaim = {
  /** Records that the task has written these bytes, which the free space then shows. */
  use(bytes: number): void;
  /** Gives back the rest. Further calls do nothing. */
  release(): void;
};

const mebibyte = 1024 * 1024;
/** The reserve is this share of what the member has or can get, within the bounds. */
const reserveShare = 1 / 16;
/** With many small keys it is up to this share, because deleting them writes nearly as much as they take. */
const reserveShareMax = 0.4;
const reserveBytesMin = 128 * 1024;
const reserveBytesMax = 64 * mebibyte;
const unknownSize: VolumeSize = { device: "", totalBytes: Infinity, freeBytes: Infinity };

const accounts = new WeakMap<object, Map<string, Volume>>();

/** Decides from a volume's free space whether a write fits. @internal */
export class Volume {
  /** A directory on the volume, for messages. */
  readonly path: string;
  private readonly disk: Pick<HostDisk, "measure">;
  private readonly uses = new Map<() => number, VolumeUse>();
  /** What a deletion of all keys in the database would write. */
  deletionBytes = (): number => 0;
  /** As last measured. */
  totalBytes = Infinity;
  private claimedBytes = 0;
  /** The number of running members that call {@link retry}. */
  private pollers = 0;
  /** Whether the latest {@link retry} has found a write, which may be about to wait again. */
  private isRetrying = false;
  /** Whether the writes that wait have found no room although the volume reported plenty. */
  private waitsDespiteRoom = false;
  private waiting: ((mayRetry: boolean) => void)[] = [];

  private constructor(disk: Volume["disk"], path: string) {
    this.disk = disk;
    this.path = path;
  }

  /** The account of the volume that holds `path`, or will hold it. Directories on one volume share it. */
  static of(disk: Volume["disk"], path: string): Volume {
    const fresh = new Volume(disk, path);
    const { device } = fresh.measure();
    const known = accounts.get(disk) ?? new Map<string, Volume>();
    if (!known.has(device)) accounts.set(disk, known.set(device, fresh));
    return known.get(device) ?? fresh;
  }

  /** The sizes are infinite if the volume reports none. It costs a system call. */
  measure(): VolumeSize {
    const { disk, path } = this;
    try {
      const size = disk.measure(path);
      this.totalBytes = size.totalBytes;
      return size;
    } catch {
      return unknownSize;
    }
  }

  /** The free bytes that are promised to no task. It costs a system call. */
  availableBytes(): number {
    return this.measure().freeBytes - this.claimedBytes;
  }

  /** The free bytes that are kept for deletions and compactions, which write before they make room. */
  reserveBytes(availableBytes = this.availableBytes()): number {
    if (availableBytes * reserveShare >= reserveBytesMax) return reserveBytesMax;
    let bytes = availableBytes + this.claimedBytes;
    for (const [sizeOf, use] of this.uses) if (use === "log" || use === "database") bytes += sizeOf();
    const wantedBytes = Math.min(bytes * reserveShareMax, bytes * reserveShare + this.deletionBytes());
    return Math.min(reserveBytesMax, Math.max(reserveBytesMin, Math.floor(wantedBytes)));
  }

  /** Counts the bytes that `sizeOf` reports, until the returned function is called. */
  track(use: VolumeUse, sizeOf: () => number): () => void {
    this.uses.set(sizeOf, use);
    return () => void this.uses.delete(sizeOf);
  }

  /** What the member keeps here, in bytes. */
  usage(): ReadonlyMap<VolumeUse, number> {
    const usage = new Map<VolumeUse, number>();
    for (const [sizeOf, use] of this.uses) usage.set(use, (usage.get(use) ?? 0) + sizeOf());
    return usage;
  }

  /**
   * Promises room to a task that can be refused, and leaves the reserve untouched. `task` is the subject of the error, such as "a backup".
   * A task may `borrow` the reserve if it replaces a file that is at least as large, or if no member runs.
   * @throws DiskError `full`
   */
  claim(task: string, bytes: number, reserve: "leave" | "borrow" = "leave"): VolumeClaim {
    const availableBytes = this.availableBytes();
    const roomBytes = Math.max(
      0,
      availableBytes - (reserve === "leave" ? this.reserveBytes(availableBytes) : 0),
    );
    if (bytes > roomBytes) {
      const sizes = `${task} needs ${Math.ceil(bytes / mebibyte)} MiB, and the volume has ${Math.floor(roomBytes / mebibyte)} MiB ${reserve === "leave" ? "beyond its reserve" : "free"}`;
      throw new DiskError("full", this.path, `${sizes}; free some space, or enlarge the volume`);
    }
    let leftBytes = bytes;
    this.claimedBytes += bytes;
    const use = (usedBytes: number): void => {
      this.claimedBytes -= Math.min(leftBytes, usedBytes);
      leftBytes = Math.max(0, leftBytes - usedBytes);
    };
    return { use, release: () => use(leftBytes) };
  }

  /** Whether a write that cannot be refused waits for room. */
  get isAwaited(): boolean {
    return this.isRetrying || this.waiting.length > 0;
  }

  /** Whether a write waits at a limit that the free space does not show, such as a disk quota. */
  get isAtHiddenLimit(): boolean {
    return this.isAwaited && this.waitsDespiteRoom;
  }

  /**
   * For a write that cannot be refused, and has found no room. Resolves to true when it should be tried again, and to false if it
   * must fail: no member runs, or the volume reports no size.
   */
  untilRetry(): Promise<boolean> {
    if (this.pollers === 0 || this.measure().freeBytes === Infinity) return Promise.resolve(false);
    if (!this.isAwaited) this.waitsDespiteRoom = this.measure().freeBytes > 2 * reserveBytesMax;
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  /** Lets writes wait, until the returned function is called. Meanwhile, the caller must call {@link retry} regularly. */
  allowWaiting(): () => void {
    this.pollers++;
    return () => {
      if (--this.pollers === 0) for (const resolve of this.waiting.splice(0)) resolve(false);
    };
  }

  retry(): void {
    this.isRetrying = this.waiting.length > 0;
    for (const resolve of this.waiting.splice(0)) resolve(true);
  }
}
