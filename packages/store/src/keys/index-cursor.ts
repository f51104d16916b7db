/**
 * Scans and counts ranges of the key index, merging each block with its part of the delta.
 */

import { noBytes } from "@quorate/foundation/bytes";
import { nowhere, type Place } from "../blocks/directory.ts";
import type { DeltaEntry } from "./index-delta.ts";
import {
  compareKey,
  type IndexEntry,
  isTombstoneAt,
  keyEnd,
  keyStart,
  lowerBound,
  readEntry,
  readKey,
} from "./index-entry.ts";
import type { KeyIndex } from "./key-index.ts";
import { isEmptyRange, type KeyRange } from "./key-range.ts";

/** Visits the entries of a range. The index must not change meanwhile. It holds no resources. */
export class IndexCursor {
  /** Set by `next`. */
  key: Uint8Array = noBytes;
  entry!: IndexEntry;
  private readonly index: KeyIndex;
  private readonly range: KeyRange;
  private readonly direction: 1 | -1;
  private readonly withTombstones: boolean;
  /** The rows of the range's ends. */
  private readonly lowPlace: Place;
  private readonly highPlace: Place;
  private place: Place = nowhere;
  /** The next stored and the next waiting entry of the row, and where each kind ends. */
  private slot = 0;
  private endSlot = 0;
  private waiting: readonly DeltaEntry[] = [];
  private at = 0;
  /** The entry that `advance` has reached. */
  private bytes: Uint8Array = noBytes;
  private start = 0;

  constructor(index: KeyIndex, range: KeyRange, reverse: boolean, withTombstones: boolean) {
    this.index = index;
    this.range = range;
    this.direction = reverse ? -1 : 1;
    this.withTombstones = withTombstones;
    this.lowPlace = index.directory.find(range.low);
    this.highPlace = range.high === null ? index.directory.last : index.directory.find(range.high);
    if (!isEmptyRange(range)) this.enter(reverse ? this.highPlace : this.lowPlace);
  }

  /** Throws `corrupt`. */
  next(): boolean {
    if (!this.nextEntry()) return false;
    this.key = this.readKey();
    return true;
  }

  /** The key of {@link entry}. Valid only until the index is read again, as is {@link keyBytes}. */
  readKey(): Uint8Array {
    return readKey(this.bytes, this.start);
  }

  get keyBytes(): number {
    return keyEnd(this.bytes, this.start) - keyStart(this.bytes, this.start);
  }

  /** As {@link next}, without copying the key. */
  nextEntry(): boolean {
    const { directory } = this.index;
    while (this.place !== nowhere) {
      if (this.advance()) {
        this.entry = readEntry(this.bytes, this.start);
        return true;
      }
      this.enter(this.direction < 0 ? directory.previous(this.place) : directory.next(this.place));
    }
    return false;
  }

  /** The number of live keys in a range. Only the blocks at its ends are read. Throws `corrupt`. */
  static count(index: KeyIndex, range: KeyRange): number {
    const cursor = new IndexCursor(index, range, false, false);
    const { place, highPlace } = cursor;
    if (place === nowhere) return 0;
    let count = 0;
    while (cursor.advance()) count++;
    if (place === highPlace) return count;
    cursor.enter(highPlace);
    while (cursor.place !== nowhere && cursor.advance()) count++;
    return count + index.directory.sum(index.directory.next(place), highPlace);
  }

  /** Moves to a row or, without tombstones, to the nearest one from there that has live keys. */
  private enter(from: Place): void {
    const { index, range, lowPlace, highPlace } = this;
    const reverse = this.direction < 0;
    const place = this.withTombstones ? from : index.directory.nextNonZero(from, reverse);
    this.place = place < lowPlace || place > highPlace ? nowhere : place;
    if (this.place === nowhere) return;
    const block = index.blockAt(place);
    const low = place === lowPlace ? lowerBound(block, range.low) : 0;
    const high = place === highPlace && range.high !== null ? lowerBound(block, range.high) : block.count;
    this.slot = reverse ? high - 1 : low;
    this.endSlot = reverse ? low - 1 : high;
    this.waiting = index.waitingAt(place, range);
    this.at = reverse ? this.waiting.length - 1 : 0;
  }

  /** Moves to the next entry of the row; false at its end. */
  private advance(): boolean {
    const { direction, waiting } = this;
    // Reading a version may have replaced the block in the cache.
    const block = this.index.blockAt(this.place);
    for (;;) {
      const next = this.at >= 0 && this.at < waiting.length ? (waiting[this.at] as DeltaEntry) : null;
      const hasStored = this.slot !== this.endSlot;
      if (next === null && !hasStored) return false;
      let order = hasStored ? -1 : 1;
      if (hasStored && next !== null)
        order =
          direction * compareKey(block.bytes, block.start(this.slot), next.bytes, next.keyStart, next.keyEnd);
      if (next !== null && order >= 0) {
        this.bytes = next.bytes;
        this.start = next.start;
        this.at += direction;
      } else {
        this.bytes = block.bytes;
        this.start = block.start(this.slot);
      }
      if (order <= 0) this.slot += direction;
      if (this.withTombstones || !isTombstoneAt(this.bytes, this.start)) return true;
    }
  }
}
