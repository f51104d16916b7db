/**
 * A table of blocks, with a cache of verified ones. Each block has one possible slot in the cache, chosen by its ID.
 *
 * A *stamp* distinguishes the contents that a block has had since the state was opened; 0 is what it had then. The current state and
 * its pinned copies can therefore share the cache.
 */

import { noBytes } from "@quorate/foundation/bytes";
import type { BackendView } from "../backend/backend.ts";
import { Block, blockBytesMax } from "./block.ts";
import { type NumberedRecords, recordOf } from "./numbered-records.ts";

/** The numbers of a slot. ID 0 marks a free one. */
const Field = { id: 0, stamp: 1, length: 2, count: 3 } as const;
const chunkSlots = 32;
/**
 * Only one in this many misses evicts another block. Copying into a slot that the CPU has not cached is a third of a
 * miss's cost, and a scan or random lookups gain nothing from it.
 */
const missesPerEviction = 8;

export class CachedBlocks {
  /** IDs are never used twice. */
  nextId = 1;
  private readonly records: NumberedRecords;
  private readonly slotCount: number;
  private readonly slots: Float64Array;
  private readonly chunks: Uint8Array[];
  /** The block that was read last, and its memory if it has no slot. */
  private readonly block = new Block();
  private readonly passing = new Uint8Array(blockBytesMax);
  private readId = 0;
  private readStamp = 0;
  private misses = 0;
  private lastStamp = 0;

  constructor(records: NumberedRecords, slotCount: number) {
    this.records = records;
    this.slotCount = slotCount;
    this.slots = new Float64Array(slotCount * Field.count);
    this.chunks = Array.from({ length: Math.ceil(slotCount / chunkSlots) }, () => noBytes);
  }

  /** A block, valid until another one of this table is read. Throws `corrupt`. */
  read(view: BackendView, id: number, stamp: number): Block {
    if (id === this.readId && stamp === this.readStamp) return this.block;
    const { slots } = this;
    const slot = this.slotOf(id);
    const at = slot * Field.count;
    // As an integer: V8 would otherwise keep every position that is derived from it as a float.
    const length = (slots[at + Field.length] as number) | 0;
    if (slots[at + Field.id] === id && slots[at + Field.stamp] === stamp)
      this.block.open(this.chunkOf(slot), length, startOf(slot));
    else this.load(this.records.peek(view, id), id, stamp);
    this.readId = id;
    this.readStamp = stamp;
    return this.block;
  }

  /** Stores a block, and returns its stamp. */
  write(id: number, block: Block): number {
    this.records.store(id, block.copyTo(recordOf(block.size)));
    return ++this.lastStamp;
  }

  remove(id: number): void {
    this.records.remove(id);
    const at = this.slotOf(id) * Field.count + Field.id;
    if (this.slots[at] === id) this.slots[at] = 0;
  }

  private load(record: Uint8Array, id: number, stamp: number): void {
    const { slots, block, passing } = this;
    const slot = this.slotOf(id);
    const at = slot * Field.count;
    const held = slots[at + Field.id];
    if (record.length > blockBytesMax) {
      block.open(new Uint8Array(record), record.length);
    } else if (held !== 0 && held !== id && ++this.misses % missesPerEviction !== 0) {
      passing.set(record);
      block.open(passing, record.length);
    } else {
      if (this.chunkOf(slot) === noBytes)
        this.chunks[(slot / chunkSlots) | 0] = new Uint8Array(
          Math.min(chunkSlots, this.slotCount) * blockBytesMax,
        );
      this.chunkOf(slot).set(record, startOf(slot));
      slots[at + Field.id] = id;
      slots[at + Field.stamp] = stamp;
      slots[at + Field.length] = record.length;
      block.open(this.chunkOf(slot), record.length, startOf(slot));
    }
  }

  private slotOf(id: number): number {
    return (id >>> 0) % this.slotCount;
  }

  private chunkOf(slot: number): Uint8Array {
    return this.chunks[(slot / chunkSlots) | 0] as Uint8Array;
  }
}

function startOf(slot: number): number {
  return (slot % chunkSlots) * blockBytesMax;
}
