/**
 * Caches the newest log entries in reusable memory.
 *
 * Entries stay for about a second, long enough to reach the garbage collector's old generation. As objects they would
 * be copied twice, keep alive the much larger buffers that they arrived in, and be freed only by a full collection. So
 * their data is stored in blocks, empty blocks are reused, and readers get copies.
 */

import { Slab } from "@quorate/foundation/bytes";
import { type Entry, type EntryType, makeEntry } from "@quorate/raft";

/** What an entry costs in memory besides its data, roughly. */
const entryOverheadBytes = 96;
/** Longer data than a quarter of a block stay where they are. */
const blockBytes = 256 * 1024;
/** Empty blocks that are kept: one becomes empty about as often as one is needed. */
const spareBlocksMax = 2;

/** Numbers of a slot: term, type, and where in its block the data begin and end. */
const Field = { term: 0, type: 1, begin: 2, end: 3, count: 4 } as const;

type Block = { readonly buffer: ArrayBuffer; readonly bytes: Uint8Array; entries: number };

const copies = new Slab();

/** Entries with consecutive indexes, within two bounds; at least the newest is kept. */
export class EntryCache {
  private readonly bytesMax: number;
  private readonly entriesMax: number;
  private firstIndex = 0;
  private count = 0;
  private bytes = 0;
  /** A ring whose length is a power of two: the block of each entry, or the entry itself. */
  private slots = emptySlots(64);
  private fields = new Float64Array(64 * Field.count);
  private head = 0;
  private block: Block | null = null;
  private blockUsed = 0;
  private readonly spare: Block[] = [];

  /** `bytesMax` counts data, and a flat 96 for each entry. */
  constructor(bytesMax: number, entriesMax: number) {
    this.bytesMax = bytesMax;
    this.entriesMax = entriesMax;
  }

  has(index: number): boolean {
    return index >= this.firstIndex && index < this.firstIndex + this.count;
  }

  /** An entry, which stays as it is whatever happens here; null if it is not kept. */
  get(index: number): Entry | null {
    if (!this.has(index)) return null;
    const slot = this.slotOf(index - this.firstIndex);
    const held = this.slots[slot] as Block | Entry;
    if ("data" in held) return held;
    const { fields } = this;
    const at = slot * Field.count;
    const begin = fields[at + Field.begin] as number;
    const data = copies.cut((fields[at + Field.end] as number) - begin);
    data.set(new Uint8Array(held.buffer, begin, data.length));
    return makeEntry(fields[at + Field.type] as EntryType, fields[at + Field.term] as number, index, data);
  }

  /** Appends the next entry, or any entry to an empty cache, and evicts the oldest as needed. */
  push(entry: Entry): void {
    const { length } = entry.data;
    this.bytes += length + entryOverheadBytes;
    while (this.count > 0 && (this.bytes > this.bytesMax || this.count >= this.entriesMax)) this.dropFirst();
    if (this.count === 0) this.firstIndex = entry.index;
    if (this.count === this.slots.length) this.grow();
    const slot = this.slotOf(this.count++);
    const at = slot * Field.count;
    const block = length === 0 || length > blockBytes / 4 ? null : this.blockFor(length);
    this.slots[slot] = block ?? entry;
    const { fields } = this;
    fields[at + Field.term] = entry.term;
    fields[at + Field.type] = entry.type;
    fields[at + Field.begin] = this.blockUsed;
    fields[at + Field.end] = this.blockUsed + length;
    if (block === null) return;
    block.bytes.set(entry.data, this.blockUsed);
    block.entries++;
    this.blockUsed += length;
  }

  dropBefore(index: number): void {
    while (this.count > 0 && this.firstIndex < index) this.dropFirst();
  }

  /** Evicts the oldest entries before `index` until at most `bytesMax` are left. */
  shrink(bytesMax: number, index: number): void {
    while (this.bytes > bytesMax && this.count > 1 && this.firstIndex < index) this.dropFirst();
  }

  dropFrom(index: number): void {
    while (this.count > 0 && this.firstIndex + this.count > index) this.free(this.slotOf(--this.count));
  }

  private dropFirst(): void {
    this.free(this.head);
    this.head = this.slotOf(1);
    this.firstIndex++;
    this.count--;
  }

  private free(slot: number): void {
    const held = this.slots[slot] as Block | Entry;
    const at = slot * Field.count;
    this.slots[slot] = null;
    this.bytes -=
      (this.fields[at + Field.end] as number) -
      (this.fields[at + Field.begin] as number) +
      entryOverheadBytes;
    if ("data" in held) return;
    held.entries--;
    if (held.entries > 0) return;
    if (held === this.block) this.blockUsed = 0;
    else if (this.spare.length < spareBlocksMax) this.spare.push(held);
  }

  private blockFor(length: number): Block {
    if (this.block === null || this.blockUsed + length > blockBytes) {
      this.block = this.spare.pop() ?? newBlock();
      this.blockUsed = 0;
    }
    return this.block;
  }

  private slotOf(position: number): number {
    return (this.head + position) & (this.slots.length - 1);
  }

  private grow(): void {
    const { slots, fields, head } = this;
    this.slots = [...slots.slice(head), ...slots.slice(0, head), ...emptySlots(slots.length)];
    this.fields = new Float64Array(2 * fields.length);
    this.fields.set(fields.subarray(head * Field.count));
    this.fields.set(fields.subarray(0, head * Field.count), fields.length - head * Field.count);
    this.head = 0;
  }
}

function newBlock(): Block {
  const buffer = new ArrayBuffer(blockBytes);
  return { buffer, bytes: new Uint8Array(buffer), entries: 0 };
}

function emptySlots(count: number): (Block | Entry | null)[] {
  return Array.from({ length: count }, () => null);
}
