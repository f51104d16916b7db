/**
 * Bounds what pinned views keep from being reused.
 *
 * - The file: while a view is open, LMDB reuses no page, so the file needs the bytes that were in use when it was pinned plus all
 *   that are written since. A view is revoked before that sum exceeds the limit. The file's own size would be no measure: it never
 *   shrinks, so each further slow reader would add a commit to it.
 * - The volume: a view that a snapshot is sent from is revoked before the file takes more than its share of the free space.
 * - Memory: a view keeps the layers of the write buffer that it sees alive after their commit.
 *
 * A revoked view throws `busy` on every read. So that only slow readers lose their views, {@link PinnedViews.delayMs} slows the
 * writes down.
 */

import { noBytes } from "@quorate/foundation/bytes";
import { StoreError } from "../store-error.ts";
import type { Backend, BackendView, Cursor, PinnedView } from "./backend.ts";
import { type Layer, LayeredView } from "./layers.ts";

/** What may be written during a view however small the quota is. */
const allowanceBytesMin = 2 * 1024 * 1024;
/** A reader at a normal speed takes at most this long to start, and then reads 8 MB per second. */
const readerStartMs = 5000;
const readerBytesPerMs = 8000;
/** Essential writes wait behind the others, so no single delay is longer. */
const delayMsMax = 50;

/** The layers of a commit, and their size. */
type Commit = { readonly layers: readonly Layer[]; readonly bytes: number };

type Pin = {
  readonly view: RevocableView;
  layers: readonly Layer[];
  /** The sizes of the finished commits that it keeps alive. */
  readonly commits: { readonly bytes: number }[];
  readonly inUseBytes: number;
  /** What may be written while it is open, and what is left of that. */
  allowanceBytes: number;
  leftBytes: number;
  /** The free pages of the file when it was pinned, less what has been written since, in bytes. */
  freeBytes: number;
  /** Whether a snapshot is sent from it, and since when writes have met it then. */
  isShared: boolean;
  sharedAtMs: number | null;
  /** When a reader at a normal speed has finished; set by the first write. */
  dueMs: number | null;
};

/** The open views of one write buffer. */
export class PinnedViews {
  /** The size to which views may let the file grow. */
  fileBytesMax = Number.POSITIVE_INFINITY;
  /** The memory of finished commits that all views together may keep. A single view may keep more. */
  memoryBytesMax = Number.POSITIVE_INFINITY;
  /** How much a shared view may let the file grow from now on. */
  growthBytes: () => number = () => Number.POSITIVE_INFINITY;
  private readonly pins = new Set<Pin>();
  private readonly reads = { count: 0 };
  private writtenBytes = 0;
  /** What was written or buffered at the last call of {@link delayMs}. */
  private pacedBytes = 0;
  private resumeAtMs = 0;

  get size(): number {
    return this.pins.size;
  }

  /** Whether an open view reads a layer. */
  holds(layer: Layer): boolean {
    return [...this.pins].some(({ layers }) => layers.includes(layer));
  }

  /** Pins the backend as it is seen through `layers` now. */
  add(backend: Backend, layers: readonly Layer[]): PinnedView {
    const { inUseBytes, totalBytes } = backend.sizes();
    const base = backend.pin();
    const source = new LayeredView(
      layers.map((layer) => layer.clone()),
      base,
    );
    const view = new RevocableView(source, this.reads, () => {
      if (!this.pins.delete(pin)) return;
      pin.layers = [];
      base.close();
    });
    // A state that exceeds its quota still needs backups.
    const allowanceBytes = Math.max(this.fileBytesMax - inUseBytes, inUseBytes / 4, allowanceBytesMin);
    const pin: Pin = {
      view,
      layers,
      commits: [],
      inUseBytes,
      allowanceBytes,
      leftBytes: allowanceBytes,
      freeBytes: totalBytes - inUseBytes,
      isShared: false,
      sharedAtMs: null,
      dueMs: null,
    };
    this.pins.add(pin);
    return view.handle;
  }

  /** Declares that a snapshot is sent from a view that was just pinned: it keeps within the volume, and writes wait for it however long it takes. */
  share(handle: PinnedView): void {
    const pin = [...this.pins].find(({ view }) => view.handle === handle);
    if (pin === undefined || pin.isShared) return;
    pin.isShared = true;
    pin.allowanceBytes = Math.min(pin.allowanceBytes, pin.freeBytes + this.growthBytes());
    pin.leftBytes = Math.min(pin.leftBytes, pin.allowanceBytes);
  }

  revokeAll(message: string): void {
    for (const { view } of this.pins) view.revoke(message);
  }

  /** Revokes the views that leave no room for a commit of this size. */
  beforeCommit(bytes: number): void {
    for (const { view, leftBytes, inUseBytes, allowanceBytes, freeBytes, isShared } of this.pins) {
      // Another program may have taken the room since the view was pinned.
      if (isShared && bytes > Math.min(leftBytes, freeBytes + this.growthBytes())) {
        view.revoke(
          `the snapshot was given up, because concurrent writes would have grown the database file beyond the room for it (at most ${mebibytes(inUseBytes + allowanceBytes)}); it is repeated later. If that recurs, write less, enlarge the volume, or raise --quota-backend-bytes`,
        );
        continue;
      }
      if (bytes <= leftBytes) continue;
      view.revoke(
        `the read was cancelled, because concurrent writes would have grown the database file beyond ${mebibytes(inUseBytes + allowanceBytes)} while it was open; read faster, try again under less load, or raise --quota-backend-bytes`,
      );
    }
  }

  /** Accounts for a finished commit, for which the backend wrote `writtenBytes`. */
  afterCommit({ layers, bytes }: Commit, writtenBytes: number): void {
    this.writtenBytes += writtenBytes;
    const commit = { bytes };
    for (const pin of this.pins) {
      pin.leftBytes -= writtenBytes;
      pin.freeBytes = Math.max(0, pin.freeBytes - writtenBytes);
      if (layers.some((layer) => pin.layers.includes(layer))) pin.commits.push(commit);
    }
    const holders = [...this.pins].filter(({ commits }) => commits.length > 0);
    holders.sort((one, other) => other.view.lastRead - one.view.lastRead);
    const kept = new Set<{ readonly bytes: number }>();
    let keptBytes = 0;
    for (const { view, commits } of holders) {
      const addedBytes = commits.reduce((sum, held) => sum + (kept.has(held) ? 0 : held.bytes), 0);
      if (kept.size > 0 && addedBytes > 0 && keptBytes + addedBytes > this.memoryBytesMax) {
        view.revoke(
          `the read was cancelled, because long reads and snapshots held more than ${mebibytes(this.memoryBytesMax)} of memory during concurrent writes; read faster, or run fewer of them at once`,
        );
        continue;
      }
      keptBytes += addedBytes;
      for (const held of commits) kept.add(held);
    }
  }

  /**
   * How long the next writes should wait. Once a view has used half of its allowance, the rest is spread over the time that a reader
   * at a normal speed still needs.
   */
  delayMs(nowMs: number, bufferedBytes: number): number {
    const newBytes = this.writtenBytes + bufferedBytes - this.pacedBytes;
    this.pacedBytes += newBytes;
    if (this.pins.size === 0) return 0;
    for (const pin of this.pins) {
      pin.dueMs ??= nowMs + readerStartMs + pin.inUseBytes / readerBytesPerMs;
      if (pin.isShared) {
        // A peer may be slower. It is assumed to need as long again as it has taken so far.
        pin.sharedAtMs ??= nowMs;
        pin.dueMs = Math.max(pin.dueMs, 2 * nowMs - pin.sharedAtMs);
      }
      const leftBytes = pin.leftBytes - bufferedBytes;
      if (newBytes <= 0 || leftBytes >= pin.allowanceBytes / 2) continue;
      const delayMs = Math.min(delayMsMax, ((pin.dueMs - nowMs) * newBytes) / Math.max(1, leftBytes));
      this.resumeAtMs = Math.max(this.resumeAtMs, nowMs + delayMs);
    }
    return Math.max(0, Math.floor(this.resumeAtMs - nowMs));
  }
}

/** A view that can let go of its source, whatever its reader still refers to. */
class RevocableView {
  /** The number of reads of all views, at this one's last. */
  lastRead: number;
  private source: BackendView | StoreError;
  private readonly reads: { count: number };
  private readonly release: () => void;
  /** An open cursor keeps LMDB's transaction alive. */
  private readonly cursors = new Map<Cursor, Cursor>();

  readonly handle: PinnedView = {
    get: (key) => this.use().get(key),
    peek: (key) => this.use().peek(key),
    cursor: (low, high, reverse) => this.track(this.use().cursor(low, high, reverse)),
    count: (low, high) => this.use().count(low, high),
    close: () => this.release(),
  };

  constructor(source: BackendView, reads: { count: number }, release: () => void) {
    this.source = source;
    this.reads = reads;
    this.release = release;
    this.lastRead = ++reads.count;
  }

  revoke(message: string): void {
    this.source = new StoreError("busy", message);
    for (const cursor of this.cursors.values()) cursor.close();
    this.cursors.clear();
    this.release();
  }

  private use(): BackendView {
    if (this.source instanceof StoreError) throw this.source;
    this.lastRead = ++this.reads.count;
    return this.source;
  }

  private track(opened: Cursor): Cursor {
    const cursor = {
      key: noBytes,
      value: noBytes,
      next: (): boolean => {
        this.use();
        const inner = this.cursors.get(cursor);
        if (inner?.next() !== true) {
          cursor.close();
          return false;
        }
        cursor.key = inner.key;
        cursor.value = inner.value;
        return true;
      },
      skipDeleted: (): Uint8Array | null => this.cursors.get(cursor)?.skipDeleted() ?? null,
      close: (): void => {
        this.cursors.get(cursor)?.close();
        this.cursors.delete(cursor);
      },
    };
    this.cursors.set(cursor, opened);
    return cursor;
  }
}

function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 1024 / 1024)} MiB`;
}
