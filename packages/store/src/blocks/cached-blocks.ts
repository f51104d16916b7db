/**
 * A table of blocks, with a cache of verified ones. Each block has one possible slot in the cache, chosen by its ID.
 *
 * A *stamp* distinguishes the contents that a block has had since the state was opened; 0 is what it had then. The current state and
 * its pinned copies can therefore share the cache.
 */

import type { BackendView } from "../backend/backend.ts";
import { Block, blockBytesMax } from "./block.ts";
import { type NumberedRecords, recordOf } from "./numbered-records.ts";

type Slot = { id: number; stamp: number; readonly bytes: Uint8Array; readonly block: Block };

export class CachedBlocks {
  /** IDs are never used twice. */
  nextId = 1;
  private readonly records: NumberedRecords;
  private readonly slotsMax: number;
  private readonly slots = new Map<number, Slot>();
  private readonly oversized = new Block();
  private lastStamp = 0;

  constructor(records: NumberedRecords, slotsMax: number) {
    this.records = records;
    this.slotsMax = slotsMax;
  }

  /** A block, valid until another one of this table is read. Throws `corrupt`. */
  read(view: BackendView, id: number, stamp: number): Block {
    let slot = this.slots.get(this.slotOf(id));
    if (slot !== undefined && slot.id === id && slot.stamp === stamp) return slot.block;
    const record = this.records.peek(view, id);
    if (record.length > blockBytesMax) return this.oversized.open(new Uint8Array(record), record.length);
    if (slot === undefined) {
      slot = { id, stamp, bytes: new Uint8Array(blockBytesMax), block: new Block() };
      this.slots.set(this.slotOf(id), slot);
    }
    slot.id = id;
    slot.stamp = stamp;
    slot.bytes.set(record);
    return slot.block.open(slot.bytes, record.length);
  }

  /** Stores a block, and returns its stamp. */
  write(id: number, block: Block): number {
    this.records.store(id, block.copyTo(recordOf(block.size)));
    return ++this.lastStamp;
  }

  remove(id: number): void {
    this.records.remove(id);
    if (this.slots.get(this.slotOf(id))?.id === id) this.slots.delete(this.slotOf(id));
  }

  private slotOf(id: number): number {
    return (id % this.slotsMax) | 0;
  }
}
