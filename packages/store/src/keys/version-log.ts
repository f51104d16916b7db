/**
 * The version log: every put and deletion, written once, in the order of revisions. A version is addressed by its *sequence number*,
 * which is local to one state: members need not agree on it. Watches read the log directly.
 *
 * Versions that a state already had before its compacted revision when it was migrated come first, in any order.
 */

import { noBytes, partOf } from "@quorate/foundation/bytes";
import type { BackendView } from "../backend/backend.ts";
import { checksumBytes, damagedState } from "../backend/checked-records.ts";
import { Block, BlockPacker, copyBytes, pageHeaderBytes } from "../blocks/block.ts";
import { Directory, type DirectoryShape, nowhere, type Place, type Row } from "../blocks/directory.ts";
import type { ValueMemory } from "../steps.ts";
import type { BlockTables } from "./block-tables.ts";
import { records } from "./key-layout.ts";
import { deletedKeyValue, type KeyValue } from "./key-value.ts";
import { followLinks, notCached } from "./link-cache.ts";
import type { StorageTuning } from "./storage-tuning.ts";
import {
  isApartAt,
  revisionAt,
  sequenceAt,
  type VersionHead,
  VersionRecord,
  versionBytesMax,
  writeVersion,
} from "./version-record.ts";

/** `sequence` and `revision` are those of a block's first version. `bytes` includes the values that are stored apart. */
const Column = { sequence: 0, revision: 1, id: 2, size: 3, bytes: 4, stamp: 5 } as const;

const shape: DirectoryShape = {
  columns: 6,
  storedColumns: 5,
  summed: Column.bytes,
};

/** A stored block, with the sequence number and the revision of its first version. */
export type ListedBlock = {
  readonly id: number;
  readonly size: number;
  readonly sequence: number;
  readonly revision: number;
};

/** The place of the unfinished block, which has no row. */
const tailPlace: Place = -2;
/** A longer value is not split, because the unused end of its last page matters less than another copy. */
const splitPagesMax = 8;
/** The links of this many versions on either side are cached with one that was read: keys that were written together are read together. */
const linkedNeighbours = 16;
/** What it costs to follow a cached link, in versions that are read. */
const cachedLinkCost = 1 / 32;

export class VersionLog {
  directory: Directory;
  /** The newest versions. They are stored with the state's header until they fill a block. */
  tail: Block = new Block().clear();
  nextSequence = 1;
  /** What {@link lastBefore} has cost so far, in versions, for callers that pace their work. */
  searchCost = 0;
  private readonly tables: BlockTables;
  private readonly view: BackendView;
  private readonly tuning: StorageTuning;
  private readonly record = new VersionRecord();
  private readonly scanned = new VersionRecord();
  /** The stored block of the last {@link seek} and its sequence numbers, because the next one usually needs it again. */
  private readonly sought = { id: 0, stamp: 0, first: 0, last: -1 };

  constructor(tables: BlockTables, view: BackendView, tuning: StorageTuning) {
    this.tables = tables;
    this.view = view;
    this.tuning = tuning;
    this.directory = new Directory(tables.versionPages, shape, tuning.pageRows);
  }

  /** A copy of the log as it is now, which reads through `view`. */
  clone(view: BackendView): VersionLog {
    const copy = new VersionLog(this.tables, view, this.tuning);
    copy.directory = this.directory.clone();
    copy.tail = this.tail.clone();
    copy.nextSequence = this.nextSequence;
    return copy;
  }

  /** Bytes of the stored blocks and their values. */
  get storedBytes(): number {
    return this.directory.sum(this.directory.first, Number.POSITIVE_INFINITY);
  }

  /** The stored blocks, in order. */
  listBlocks(): ListedBlock[] {
    const { directory } = this;
    const blocks: ListedBlock[] = [];
    for (let place = directory.first; place !== nowhere; place = directory.next(place))
      blocks.push({
        id: directory.get(place, Column.id),
        size: directory.get(place, Column.size),
        sequence: directory.get(place, Column.sequence),
        revision: directory.get(place, Column.revision),
      });
    return blocks;
  }

  /** Appends the version with the sequence number {@link nextSequence}. */
  append(key: Uint8Array, head: VersionHead, value: Uint8Array, isEncrypted: boolean): void {
    const { tail } = this;
    const apartBytes = this.storeApart(head.sequence, value);
    const bytesMax = versionBytesMax(key, head, value.length - apartBytes);
    if (!tail.fits(bytesMax, this.tuning.blockBytes)) this.closeTail();
    tail.begin(bytesMax);
    tail.used = writeVersion(tail.bytes, tail.used, key, head, value, apartBytes, isEncrypted);
    this.nextSequence++;
  }

  /** The first version from a sequence number on, or null. The record is valid until the next read. Throws `corrupt`. */
  seek(sequence: number): VersionRecord | null {
    const { sought } = this;
    if (sequence < sought.first || sequence > sought.last) return this.seekBlock(sequence);
    const block = this.tables.versionBlocks.read(this.view, sought.id, sought.stamp);
    const isDense = sought.last - sought.first === block.count - 1;
    return this.record.open(block, isDense ? sequence - sought.first : slotOf(block, sequence));
  }

  private seekBlock(sequence: number): VersionRecord | null {
    const { directory, sought } = this;
    let place = this.placeOf(sequence);
    if (place === nowhere) place = this.orTail(directory.first);
    const block = this.blockAt(place);
    if (place !== tailPlace) {
      sought.id = directory.get(place, Column.id);
      sought.stamp = directory.get(place, Column.stamp);
      sought.first = sequenceAt(block, 0);
      sought.last = sequenceAt(block, block.count - 1);
    }
    const slot = slotOf(block, sequence);
    if (slot < block.count) return this.record.open(block, slot);
    if (place === tailPlace) return null;
    const following = this.blockAt(this.orTail(this.directory.next(place)));
    return following.count === 0 ? null : this.record.open(following, 0);
  }

  /** Like {@link seek}, but null if compaction has removed that version. */
  find(sequence: number): VersionRecord | null {
    const record = sequence === 0 ? null : this.seek(sequence);
    return record?.sequence === sequence ? record : null;
  }

  /** Like {@link seek}, for a version that must exist. */
  read(sequence: number): VersionRecord {
    const record = this.find(sequence);
    if (record === null) throw damagedState(`version ${sequence} is missing`);
    return record;
  }

  /** The last version before `floor` of the key that has the version `sequence`, or 0. Throws `corrupt`. */
  lastBefore(sequence: number, floor: number): number {
    const { links } = this.tables;
    let at = links.resultOf(sequence, floor);
    if (at !== notCached) return at;
    for (at = sequence; at >= floor;) {
      const cached = links.follow(at, floor);
      this.searchCost += cached === notCached ? 1 : cachedLinkCost;
      at = cached === notCached ? followLinks(this.readLinks(at), floor) : cached;
    }
    links.addResult(sequence, floor, at);
    return at;
  }

  private readLinks(sequence: number): VersionRecord {
    const record = this.read(sequence);
    const block = this.blockAt(this.placeOf(sequence));
    const own = slotOf(block, sequence);
    const end = Math.min(block.count, own + linkedNeighbours + 1);
    for (let slot = Math.max(0, own - linkedNeighbours); slot < end; slot++)
      this.tables.links.add(this.scanned.open(block, slot));
    return record;
  }

  /** Calls `visit` for the versions `[lo, hi)`, which must exist. It must not read this log. Throws `corrupt`. */
  scan(lo: number, hi: number, visit: (record: VersionRecord) => void): void {
    const { record } = this;
    for (let sequence = lo; sequence < hi;) {
      this.read(sequence);
      const block = this.blockAt(this.placeOf(sequence));
      for (let slot = slotOf(block, sequence); slot < block.count && sequence < hi; slot++, sequence++) {
        if (record.open(block, slot).sequence !== sequence)
          throw damagedState(`version ${sequence} is missing`);
        visit(record);
      }
    }
  }

  /** The version that was just read, with its value. `key` is its key. Throws `corrupt`. */
  keyValue(record: VersionRecord, key: Uint8Array, memory?: ValueMemory): KeyValue {
    const { createRevision, modRevision, version, lease } = record;
    if (version === 0) return deletedKeyValue(key, modRevision);
    const value = this.readValue(record, memory);
    if (!record.isEncrypted) return { key, value, createRevision, modRevision, version, lease };
    return { key, value, createRevision, modRevision, version, lease, sealed: true };
  }

  /** Copies the value of the version that was just read, and returns the position after it. Throws `corrupt`. */
  copyValue(record: VersionRecord, target: Uint8Array, at: number): number {
    const { apartBytes } = record;
    if (apartBytes > 0)
      copyBytes(this.tables.values.peek(this.view, record.sequence), 0, apartBytes, target, at);
    return record.copyInlineValue(target, at + apartBytes);
  }

  /**
   * The sequence number of the first version above a revision, or {@link nextSequence}. The revision must be at least the compacted
   * revision minus one. That number need not follow the last one up to the revision: a bumped revision has no versions of its own,
   * so compaction can remove tombstones between the two.
   */
  after(revision: number): number {
    const { tail, directory } = this;
    const isInTail = tail.count > 0 && revisionAt(tail, 0) <= revision;
    const place = isInTail ? tailPlace : directory.findBy(Column.revision, revision);
    if (place !== nowhere) {
      const block = this.blockAt(place);
      let slot = block.count;
      while (revisionAt(block, slot - 1) > revision) slot--;
      if (slot < block.count) return sequenceAt(block, slot);
      if (isInTail) return this.nextSequence;
    }
    const following = place === nowhere ? directory.first : directory.next(place);
    if (following !== nowhere) return directory.get(following, Column.sequence);
    return tail.count > 0 ? sequenceAt(tail, 0) : this.nextSequence;
  }

  /**
   * Among the revisions in `(floor, from]` that have versions, the one that `count` others follow; 0 if there are too few. `floor` must be
   * at least the compacted revision. A block is not read if it has a version for each revision that it spans, so a skip that is shorter
   * than one block may be counted.
   */
  countBack(from: number, count: number, floor: number): number {
    const { directory } = this;
    if (from <= floor) return 0;
    let left = count;
    let [later, laterSequence] = [from + 1, this.after(from)];
    const previous = (place: Place): Place =>
      place === tailPlace ? directory.last : directory.previous(place);
    for (let place = this.placeOf(laterSequence - 1); place !== nowhere; place = previous(place)) {
      if (place !== tailPlace && later <= from) {
        const [revision, sequence] = [
          directory.get(place, Column.revision),
          directory.get(place, Column.sequence),
        ];
        if (revision > floor && later - revision <= Math.min(left, laterSequence - sequence)) {
          left -= later - revision;
          [later, laterSequence] = [revision, sequence];
          continue;
        }
      }
      const block = this.blockAt(place);
      for (let slot = block.count - 1; slot >= 0; slot--) {
        const revision = revisionAt(block, slot);
        if (revision <= floor) return 0;
        if (revision < later && left-- === 0) return revision;
        later = Math.min(later, revision);
      }
      laterSequence = sequenceAt(block, 0);
    }
    return 0;
  }

  /** About the bytes of the versions from a sequence number on, with their values. */
  bytesFrom(sequence: number): number {
    const { directory } = this;
    const bytesIn = (block: Block): number => {
      let bytes = 0;
      for (let slot = slotOf(block, sequence); slot < block.count; slot++)
        bytes +=
          block.size / block.count + (isApartAt(block, slot) ? this.scanned.open(block, slot).apartBytes : 0);
      return bytes;
    };
    const place = this.placeOf(sequence);
    if (place === tailPlace) return bytesIn(this.tail);
    if (place === nowhere) return this.storedBytes + bytesIn(this.tail);
    const following = directory.sum(directory.next(place), Number.POSITIVE_INFINITY);
    return bytesIn(this.blockAt(place)) + following + bytesIn(this.tail);
  }

  /** Replaces a version's value with an encrypted one. */
  replaceValue(sequence: number, value: Uint8Array): void {
    if (this.placeOf(sequence) === tailPlace) this.closeTail();
    const record = this.read(sequence);
    const key = record.key();
    const apartBytes = this.storeApart(sequence, value);
    if (apartBytes === 0 && record.apartBytes > 0) this.tables.values.remove(sequence);
    const entry = new Uint8Array(versionBytesMax(key, record, value.length - apartBytes));
    const end = writeVersion(entry, 0, key, record, value, apartBytes, true);
    this.rewrite(this.placeOf(sequence), (block, packer) => {
      const slot = slotOf(block, sequence);
      packer.addRun(block, 0, slot);
      packer.add(entry, 0, end);
      packer.addRun(block, slot + 1, block.count);
      return false;
    });
  }

  /**
   * Removes the versions `doomed[from…]`, which are sorted, from a few consecutive blocks, and packs the rest densely. Returns the
   * position in `doomed` at which to continue, and the number of blocks that it has read.
   */
  remove(doomed: Float64Array, from: number, blocksMax: number): { next: number; blocks: number } {
    const { directory, tables } = this;
    const placeAt = (at: number): Place =>
      at < doomed.length ? this.placeOf(doomed[at] as number) : nowhere;
    let next = from;
    // Some are gone already if an earlier attempt was interrupted.
    if (this.find(doomed[next] as number) === null) return { next: next + 1, blocks: 0 };
    if (placeAt(next) === tailPlace) this.closeTail();
    let first = placeAt(next);
    if (
      !directory.isFirstOfPage(first) &&
      directory.get(first - 1, Column.size) < this.tuning.blockBytes * 0.75
    )
      first--;
    const start = next;
    let blocks = 0;
    this.rewrite(first, (block, packer, following) => {
      let kept = 0;
      for (let slot = 0; slot < block.count && next < doomed.length; slot++) {
        const sequence = sequenceAt(block, slot);
        while (next < doomed.length && (doomed[next] as number) < sequence) next++;
        if (doomed[next] !== sequence) continue;
        if (isApartAt(block, slot)) tables.values.remove(sequence);
        packer.addRun(block, kept, slot);
        kept = slot + 1;
        next++;
      }
      packer.addRun(block, kept, block.count);
      if (following === nowhere || (++blocks >= blocksMax && next > start)) return false;
      return placeAt(next) === following || packer.hasRoomFor(directory.get(following, Column.size));
    });
    return { next, blocks: Math.max(1, blocks) };
  }

  /**
   * Replaces consecutive blocks with what `pack` makes of them. It returns whether to continue with the following row,
   * which is nowhere at the end of the page.
   */
  private rewrite(
    first: Place,
    pack: (block: Block, packer: BlockPacker, following: Place) => boolean,
  ): void {
    const { directory, tables } = this;
    const rows: Row[] = [];
    const freeIds: number[] = [];
    const packer = new BlockPacker(this.tuning.blockBytes, (block) => {
      rows.push({
        fence: noBytes,
        values: this.store(freeIds.shift() ?? tables.versionBlocks.nextId++, block),
      });
    });
    let place = first;
    for (let isMore = true; isMore; place++) {
      const block = this.blockAt(place);
      freeIds.push(directory.get(place, Column.id));
      isMore = pack(block, packer, directory.rowsFrom(place) > 1 ? place + 1 : nowhere);
    }
    packer.finish();
    for (const id of freeIds) tables.versionBlocks.remove(id);
    directory.splice(first, place - first, rows);
    this.sought.last = -1;
  }

  /**
   * Stores the start of a long value in a record of its own, and returns its length. LMDB gives such a record whole pages, so a value
   * of 4 KiB would take two if its end did not stay in the block.
   */
  private storeApart(sequence: number, value: Uint8Array): number {
    const { inlineValueBytes, blockBytes } = this.tuning;
    if (value.length <= inlineValueBytes) return 0;
    const pageBytes = blockBytes + pageHeaderBytes;
    const overheadBytes = pageHeaderBytes + checksumBytes;
    const pages = Math.floor((value.length + overheadBytes) / pageBytes);
    const fillingBytes = pages * pageBytes - overheadBytes;
    const isSplit = pages > 0 && pages <= splitPagesMax && value.length - fillingBytes <= inlineValueBytes;
    const apart = isSplit ? partOf(value, 0, fillingBytes) : value;
    this.tables.values.write(sequence, apart);
    return apart.length;
  }

  private readValue(record: VersionRecord, memory: ValueMemory | undefined): Uint8Array {
    const { sequence, apartBytes, valueBytes } = record;
    if (valueBytes === 0) return noBytes;
    // The response keeps the plaintext instead.
    const lent = record.isEncrypted ? null : (memory?.cut(valueBytes) ?? null);
    if (lent === null && apartBytes === valueBytes) return this.tables.values.read(this.view, sequence);
    const value = lent ?? records.cut(valueBytes);
    this.copyValue(record, value, 0);
    return value;
  }

  private closeTail(): void {
    this.directory.append(this.store(this.tables.versionBlocks.nextId++, this.tail));
    this.tail.clear();
  }

  /** Writes a block, and returns its row. */
  private store(id: number, block: Block): number[] {
    let bytes = block.size;
    for (let slot = 0; slot < block.count; slot++)
      if (isApartAt(block, slot)) bytes += this.scanned.open(block, slot).apartBytes;
    const stamp = this.tables.versionBlocks.write(id, block);
    return [sequenceAt(block, 0), revisionAt(block, 0), id, block.size, bytes, stamp];
  }

  /** The last block that starts at or before a sequence number. */
  private placeOf(sequence: number): Place {
    const { tail } = this;
    if (tail.count > 0 && sequence >= sequenceAt(tail, 0)) return tailPlace;
    return this.directory.findBy(Column.sequence, sequence);
  }

  private orTail(place: Place): Place {
    return place === nowhere ? tailPlace : place;
  }

  private blockAt(place: Place): Block {
    if (place === tailPlace) return this.tail;
    const { directory } = this;
    const stamp = directory.get(place, Column.stamp);
    return this.tables.versionBlocks.read(this.view, directory.get(place, Column.id), stamp);
  }
}

/** The first slot with at least this sequence number. */
export function slotOf(block: Block, sequence: number): number {
  if (block.count === 0) return 0;
  // Sequence numbers are consecutive until compaction removes some.
  let high = Math.max(0, Math.min(block.count, sequence - sequenceAt(block, 0)));
  if (high < block.count && sequenceAt(block, high) === sequence) return high;
  let low = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sequenceAt(block, middle) < sequence) low = middle + 1;
    else high = middle;
  }
  return low;
}
