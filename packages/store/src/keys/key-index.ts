/**
 * The key index: each key's newest version, in key order. A deleted key stays as a tombstone until its deletion is compacted.
 *
 * Writing a block for every put would cost most of the put. A new entry therefore goes to the delta in memory, and a block is
 * rewritten when many entries wait for it, or by a sweep in key order, which passes all blocks before the delta's oldest entry
 * reaches its bound. In that order a commit changes few pages of the directory and of the backend's tree. The delta is not stored:
 * opening a state rebuilds it from the version log.
 */

import { compareBytes, noBytes } from "@quorate/foundation/bytes";
import type { BackendView } from "../backend/backend.ts";
import { Block, BlockPacker, offsetBytes } from "../blocks/block.ts";
import { Directory, type DirectoryShape, nowhere, type Place, type Row } from "../blocks/directory.ts";
import { costOfBytes, writtenKeys } from "../steps.ts";
import type { BlockTables } from "./block-tables.ts";
import { type DeltaEntry, hashOf, IndexDelta } from "./index-delta.ts";
import {
  compareKey,
  entryBytesMax,
  type IndexEntry,
  isTombstoneAt,
  lowerBound,
  readEntry,
  readKey,
  writeEntry,
} from "./index-entry.ts";
import type { KeyRange } from "./key-range.ts";
import type { StorageTuning } from "./storage-tuning.ts";

const Column = {
  /** 0 while the block has no stored entries. */
  id: 0,
  size: 1,
  storedKeys: 2,
  /** The stored block reflects all versions before this sequence number. */
  mergedBefore: 3,
  /** The revision of the block's oldest stored tombstone; 0 if it has none. */
  oldestTombstone: 4,
  stamp: 5,
  /** Live keys, including the delta. */
  keys: 6,
  /** The block's list in the delta, and its length. */
  head: 7,
  waiting: 8,
} as const;

const shape: DirectoryShape = { columns: 9, storedColumns: 5, summed: Column.keys };

const emptyBlock = new Block();
const noEntries: readonly DeltaEntry[] = [];

/** The delta of a small index is bounded by this many entries per directory row, since more would save few writes. */
const deltaEntriesPerRow = 48;
/** One step of compaction rewrites this many blocks at most. */
const purgedBlocksMax = 64;
/** What it costs to rewrite a block, and to delete a key in it, relative to a put. */
const mergeCost = 2;
const deletionCost = 0.1;

const entryRoom = new Uint8Array(1024);

export class KeyIndex {
  directory: Directory;
  private readonly tables: BlockTables;
  private readonly view: BackendView;
  private readonly tuning: StorageTuning;
  private delta: IndexDelta;
  /** The sequence number after the newest entry. */
  private next: number;
  /** The last lookup, since a write of the same key usually follows. */
  private lastKey: Uint8Array | null = null;
  private lastPlace: Place = nowhere;
  private lastHash = 0;
  /** The fence at which the sweep continues, and the number of rows that it is behind. */
  private sweptTo: Uint8Array = noBytes;
  private dueRows = 0;
  /** For each page of the directory as it was opened, the versions that all its blocks reflect. */
  private pagesMergedBefore: readonly number[] = [];

  /** An index without blocks. Call {@link load} next. */
  constructor(tables: BlockTables, view: BackendView, tuning: StorageTuning, mergedBefore: number) {
    this.tables = tables;
    this.view = view;
    this.tuning = tuning;
    this.directory = new Directory(tables.indexPages, shape, tuning.pageRows);
    this.delta = new IndexDelta(mergedBefore);
    this.next = mergedBefore;
  }

  /** Reads the directory. Every version from {@link mergedBefore} on must be replayed next. Throws `corrupt`. */
  load(pages: number): void {
    const { directory } = this;
    if (pages === 0) directory.append([]);
    else directory.load(pages);
    for (let place = directory.first; place !== nowhere; place = directory.next(place))
      directory.set(place, Column.keys, directory.get(place, Column.storedKeys));
  }

  /** A copy of the index as it is now, which reads through `view`. */
  clone(view: BackendView): KeyIndex {
    const copy = new KeyIndex(this.tables, view, this.tuning, this.next);
    copy.directory = this.directory.clone();
    copy.delta = this.delta.clone();
    return copy;
  }

  /** The stored blocks reflect all versions before this sequence number. */
  get mergedBefore(): number {
    return this.delta.oldest;
  }

  get liveKeys(): number {
    return this.directory.sum(0, Number.POSITIVE_INFINITY);
  }

  /** Bytes of the stored blocks. */
  get storedBytes(): number {
    const { directory } = this;
    let bytes = 0;
    for (let place = 0; place !== nowhere; place = directory.next(place))
      bytes += directory.get(place, Column.size);
    return bytes;
  }

  /** A key's entry, which may be a tombstone. Throws `corrupt`. */
  get(key: Uint8Array): IndexEntry | null {
    const place = this.look(key);
    const head = this.directory.get(place, Column.head);
    const waiting =
      head === 0
        ? null
        : this.delta.find(head, this.directory.get(place, Column.mergedBefore), key, this.lastHash);
    if (waiting !== null) return waiting;
    const block = this.blockAt(place);
    const slot = lowerBound(block, key);
    if (slot === block.count || compareKey(block.bytes, block.start(slot), key) !== 0) return null;
    return readEntry(block.bytes, block.start(slot));
  }

  /** Records a key's new version. `wasLive`: the key existed before it. */
  set(key: Uint8Array, entry: IndexEntry, wasLive: boolean): void {
    const { directory, delta, tuning } = this;
    const place = key === this.lastKey ? this.lastPlace : this.look(key);
    this.lastKey = null;
    this.add(place, key, this.lastHash, entry, wasLive);
    if (directory.get(place, Column.waiting) >= tuning.blockDeltaEntries) this.merge(place);
    this.sweep();
    // Two at a time shrink a delta that is above its bound without a long pause.
    this.shrinkDelta(2);
    while (delta.bytes > tuning.deltaBytes) this.mergeOldest();
  }

  /** Speeds up a replay of so many versions, which must follow at once. */
  prepareReplay(versions: number): void {
    this.pagesMergedBefore = this.directory.pageMinimums(Column.mergedBefore);
    this.delta.reserve(Math.min(versions, this.tuning.deltaEntries));
  }

  /** Like {@link set}, for a version that was written before the state was opened. */
  replay(key: Uint8Array, entry: IndexEntry, wasLive: boolean): void {
    this.next = entry.sequence + 1;
    const page = this.directory.findPage(key);
    // The sweep has passed whole pages since about half of the versions were written.
    if (entry.sequence < (this.pagesMergedBefore[page] ?? 0)) return;
    const place = this.directory.find(key, page);
    if (entry.sequence >= this.directory.get(place, Column.mergedBefore))
      this.add(place, key, hashOf(key), entry, wasLive);
  }

  /** Whether so many neighbouring keys are better deleted by {@link deleteInBlock}. */
  fillsBlock(keys: number): boolean {
    return keys >= this.tuning.blockDeltaEntries;
  }

  /**
   * Deletes live keys of a range from the first block that has some, and rewrites that block at once, which is several times faster
   * than the delta. `bury` writes a key's tombstone to the log. Returns the cost, in keys, and where to continue; null at the end.
   */
  deleteInBlock(
    { low, high }: KeyRange,
    bury: (key: Uint8Array, before: IndexEntry) => IndexEntry,
  ): { cost: number; next: Uint8Array | null } {
    const { directory } = this;
    const place = directory.nextNonZero(directory.find(low), false);
    if (place === nowhere || (high !== null && place > directory.find(high))) return { cost: 0, next: null };
    if (directory.get(place, Column.waiting) > 0) {
      this.merge(place);
      return { cost: mergeCost, next: low };
    }
    const following = directory.next(place);
    let next = following === nowhere ? null : directory.fence(following);
    let cost = mergeCost;
    const nextBefore = this.next;
    this.rewrite(place, 1, this.tuning.blockBytes, (_, packer) => {
      const block = this.blockAt(place);
      const { bytes } = block;
      const end = high === null ? block.count : lowerBound(block, high);
      let slot = lowerBound(block, low);
      packer.addRun(block, 0, slot);
      for (; slot < end && cost < writtenKeys; slot++) {
        const start = block.start(slot);
        if (isTombstoneAt(bytes, start)) {
          packer.add(bytes, start, block.end(slot));
          continue;
        }
        const [key, before] = [readKey(bytes, start), readEntry(bytes, start)];
        const entry = bury(key, before);
        const room = entryBytesMax(key) <= entryRoom.length ? entryRoom : new Uint8Array(entryBytesMax(key));
        this.next = entry.sequence + 1;
        packer.add(room, 0, writeEntry(room, 0, key, entry));
        // A watch may need the value.
        cost += deletionCost + costOfBytes(key.length + before.valueBytes);
      }
      if (slot < end) next = readKey(bytes, block.start(slot));
      packer.addRun(block, slot, block.count);
    });
    cost += mergeCost * this.shrinkDelta(this.next - nextBefore + 1);
    return { cost, next: next === null || (high !== null && compareBytes(next, high) >= 0) ? null : next };
  }

  /** Moves {@link mergedBefore} on by one version. Returns whether that took a merge. */
  mergeOldest(): boolean {
    const key = this.delta.oldestKey();
    if (key !== null) this.merge(this.directory.find(key));
    this.delta.dropOldest();
    return key !== null;
  }

  /**
   * Removes some of the tombstones from before a revision, starting at the block of `from`, and joins blocks that become small.
   * Returns where to continue, or null at the end. Those tombstones must be older than {@link mergedBefore}.
   */
  purge(from: Uint8Array, revision: number): Uint8Array | null {
    const { directory } = this;
    const isDue = (place: Place): boolean => {
      const oldest = directory.get(place, Column.oldestTombstone);
      return oldest !== 0 && oldest < revision;
    };
    let first = directory.find(from);
    while (first !== nowhere && !isDue(first)) first = directory.next(first);
    if (first === nowhere) return null;
    let count = 1;
    while (count < Math.min(directory.rowsFrom(first), purgedBlocksMax) && isDue(first + count)) count++;
    const isSmall = (place: Place): boolean => directory.get(place, Column.size) < this.tuning.blockBytes / 2;
    if (count < directory.rowsFrom(first) && isSmall(first + count)) count++;
    if (!directory.isFirstOfPage(first) && isSmall(first - 1)) [first, count] = [first - 1, count + 1];
    const fence = directory.fence(first);
    this.rewrite(first, count, this.tuning.blockBytes, (place, packer) => {
      const waiting = this.takeWaiting(place);
      const block = this.blockAt(place);
      const isKept = (start: number): boolean =>
        !isTombstoneAt(block.bytes, start) || readEntry(block.bytes, start).modRevision >= revision;
      mergeInto(packer, block, waiting, locate(block, waiting), (low, high) => {
        for (let slot = low; slot < high; slot++)
          if (isKept(block.start(slot))) packer.add(block.bytes, block.start(slot), block.end(slot));
      });
    });
    return fence;
  }

  /** The stored block of a row, valid until the next block is read. */
  blockAt(place: Place): Block {
    const id = this.directory.get(place, Column.id);
    if (id === 0) return emptyBlock;
    return this.tables.indexBlocks.read(this.view, id, this.directory.get(place, Column.stamp));
  }

  /** The stored block of a row reflects all versions before this sequence number. */
  mergedBeforeAt(place: Place): number {
    return this.directory.get(place, Column.mergedBefore);
  }

  /** The entries of a range that wait for a row's block, in key order. */
  waitingAt(place: Place, range: KeyRange): readonly DeltaEntry[] {
    const head = this.directory.get(place, Column.head);
    return head === 0 ? noEntries : this.delta.sorted(head, range);
  }

  private get entriesMax(): number {
    return Math.min(
      this.tuning.deltaEntries,
      Math.max(this.tuning.pageRows, this.directory.rowCount) * deltaEntriesPerRow,
    );
  }

  /** Does one version's share of the sweep. */
  private sweep(): void {
    const { directory } = this;
    // A little faster than necessary, since the index may grow meanwhile.
    this.dueRows += Math.min(1, (1.1 * directory.rowCount) / this.entriesMax);
    if (this.dueRows < 1) return;
    this.dueRows--;
    const place = directory.find(this.sweptTo);
    const following = directory.next(place);
    this.sweptTo = following === nowhere ? noBytes : directory.fence(following);
    if (directory.get(place, Column.waiting) > 0) this.merge(place);
  }

  /** Drops up to `versions` of the oldest versions while the delta is above its bound. Returns the number of merges. */
  private shrinkDelta(versions: number): number {
    const { delta, entriesMax } = this;
    let merges = 0;
    for (let left = versions; left > 0 && this.next - delta.oldest > entriesMax; left--)
      if (this.mergeOldest()) merges++;
    return merges;
  }

  /** Finds a key's row, and remembers it with the key's hash. */
  private look(key: Uint8Array): Place {
    this.lastKey = key;
    this.lastHash = hashOf(key);
    this.lastPlace = this.directory.find(key);
    return this.lastPlace;
  }

  private add(place: Place, key: Uint8Array, hash: number, entry: IndexEntry, wasLive: boolean): void {
    const { directory } = this;
    this.delta.add(key, hash, entry, directory.get(place, Column.head));
    this.next = entry.sequence + 1;
    directory.set(place, Column.head, entry.sequence);
    directory.set(place, Column.waiting, directory.get(place, Column.waiting) + 1);
    if (wasLive !== entry.version > 0)
      directory.set(place, Column.keys, directory.get(place, Column.keys) + (wasLive ? -1 : 1));
  }

  private takeWaiting(place: Place): readonly DeltaEntry[] {
    return this.delta.sorted(this.directory.get(place, Column.head), null);
  }

  private merge(place: Place): void {
    const { blockBytes } = this.tuning;
    const waiting = this.takeWaiting(place);
    const block = this.blockAt(place);
    const slots = locate(block, waiting);
    let size = block.size;
    for (const [at, { start, end }] of waiting.entries()) {
      const slot = slots[at] as number;
      size += end - start - (slot < 0 ? -offsetBytes : block.end(slot) - block.start(slot));
    }
    // Where keys arrive in order, the blocks behind them keep only the room that their entries may grow by. Elsewhere a split leaves
    // each part about half full.
    const slackBytes = blockBytes / 16;
    const isAppended = slots[0] === ~block.count;
    const splitSize = isAppended ? blockBytes - slackBytes : size / Math.ceil(size / blockBytes) + slackBytes;
    const sizeMax = size <= blockBytes ? blockBytes : Math.min(blockBytes, splitSize);
    this.rewrite(place, 1, sizeMax, (_, packer) =>
      mergeInto(packer, block, waiting, slots, (low, high) => packer.addRun(block, low, high)),
    );
  }

  /** Replaces consecutive blocks of one page with what `pack` makes of each. It must read a block before it adds anything. */
  private rewrite(
    first: Place,
    count: number,
    sizeMax: number,
    pack: (place: Place, packer: BlockPacker) => void,
  ): void {
    const { directory } = this;
    const blocks = this.tables.indexBlocks;
    const rows: Row[] = [];
    const freeIds: number[] = [];
    let lastKey = noBytes;
    const packer = new BlockPacker(sizeMax, (block) => {
      const { bytes } = block;
      const fence = rows.length === 0 ? directory.fence(first) : separator(lastKey, readKey(bytes, 0));
      lastKey = readKey(bytes, block.start(block.count - 1));
      let [keys, oldestTombstone] = [block.count, 0];
      for (let slot = 0; slot < block.count; slot++) {
        if (!isTombstoneAt(bytes, block.start(slot))) continue;
        const { modRevision } = readEntry(bytes, block.start(slot));
        if (oldestTombstone === 0 || modRevision < oldestTombstone) oldestTombstone = modRevision;
        keys--;
      }
      const id = freeIds.shift() ?? blocks.nextId++;
      const stamp = blocks.write(id, block);
      rows.push({ fence, values: [id, block.size, keys, this.next, oldestTombstone, stamp, keys] });
    });
    for (let place = first; place < first + count; place++) {
      const id = directory.get(place, Column.id);
      if (id !== 0) freeIds.push(id);
      pack(place, packer);
    }
    packer.finish();
    for (const id of freeIds) blocks.remove(id);
    // The keys of a row that disappears belong to its predecessor, which the first row does not have.
    if (rows.length === 0 && first === 0) rows.push({ fence: noBytes, values: [0, 0, 0, this.next] });
    directory.splice(first, count, rows);
    this.lastKey = null;
  }
}

/** For each entry, the slot that it replaces, or the complement (`~`) of the slot before which it is inserted. */
function locate(block: Block, entries: readonly DeltaEntry[]): number[] {
  let slot = 0;
  return entries.map(({ bytes, keyStart, keyEnd }) => {
    const orderAt = (at: number): number =>
      at === block.count ? 1 : compareKey(block.bytes, block.start(at), bytes, keyStart, keyEnd);
    let order = orderAt(slot);
    if (order < 0) {
      slot = lowerBound(block, bytes, slot + 1, keyStart, keyEnd);
      order = orderAt(slot);
    }
    return order === 0 ? slot++ : ~slot;
  });
}

/** Packs a block with its new entries. `addStored` packs the slots `[low, high)` between them. */
function mergeInto(
  packer: BlockPacker,
  block: Block,
  entries: readonly DeltaEntry[],
  slots: readonly number[],
  addStored: (low: number, high: number) => void,
): void {
  let next = 0;
  for (const [at, { bytes, start, end }] of entries.entries()) {
    const slot = slots[at] as number;
    addStored(next, slot < 0 ? ~slot : slot);
    packer.add(bytes, start, end);
    next = slot < 0 ? ~slot : slot + 1;
  }
  addStored(next, block.count);
}

/** The shortest key above `low` that is at most `high`. */
function separator(low: Uint8Array, high: Uint8Array): Uint8Array {
  let shared = 0;
  while (shared < low.length && low[shared] === high[shared]) shared++;
  return high.slice(0, shared + 1);
}
