/**
 * The version log of a damaged copy. It distinguishes a version that compaction has removed from one that may be lost.
 */

import { readU32be } from "@quorate/foundation/bytes";
import { hasValidChecksum } from "../backend/checked-records.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { Block } from "../blocks/block.ts";
import type { BlockTables } from "../keys/block-tables.ts";
import { Table, tableEnd, tableStart } from "../keys/key-layout.ts";
import type { KeyValue } from "../keys/key-value.ts";
import { storageTuning } from "../keys/storage-tuning.ts";
import { type ListedBlock, slotOf, VersionLog } from "../keys/version-log.ts";
import { revisionAt, sequenceAt, VersionRecord } from "../keys/version-record.ts";
import type { VersionsHeader } from "../keys/versions.ts";
import { Pace, portionKeys, type Steps } from "../steps.ts";
import { rawRecords, unlessDamaged } from "./salvage.ts";

/** Stands for the unfinished block, which is part of the header. */
const tailId = 0;

export class DamagedLog {
  /** The sequence number after the last version; infinite if the header is lost. */
  readonly end: number;
  private readonly buffer: WriteBuffer;
  private readonly tables: BlockTables;
  private readonly header: VersionsHeader | null;
  private readonly log: VersionLog;
  private blocks: ListedBlock[] = [];
  /** Whether `blocks` is from the directory, and therefore complete. Otherwise it has only the readable ones. */
  private isListed = false;

  /** Call {@link open} next. */
  constructor(buffer: WriteBuffer, tables: BlockTables, header: VersionsHeader | null) {
    this.buffer = buffer;
    this.tables = tables;
    this.header = header;
    this.end = header?.nextSequence ?? Number.POSITIVE_INFINITY;
    this.log = new VersionLog(tables, buffer, storageTuning());
  }

  *open(generation: number): Steps<void> {
    const { header, log } = this;
    this.isListed = header !== null && unlessDamaged(() => log.directory.load(header.logPages)) !== null;
    this.blocks = this.isListed ? log.listBlocks() : yield* this.findBlocks(generation);
    if (header !== null && header.tail.count > 0) this.blocks.push(listed(tailId, header.tail));
  }

  /** The first version from a sequence number on; "lost" if damage hides which one that is. */
  seek(sequence: number): VersionRecord | "lost" | "end" {
    if (sequence >= this.end) return "end";
    const at = this.lastBlock((block) => block.sequence <= sequence);
    if (at >= 0) {
      const block = this.read(at);
      if (block === null) return "lost";
      const slot = slotOf(block, sequence);
      if (slot < block.count) return new VersionRecord().open(block, slot);
    }
    if (!this.isListed) return "lost";
    const following = this.blocks[at + 1];
    return following === undefined ? "end" : this.seek(following.sequence);
  }

  /** The version with this sequence number, if it is readable. Its key and value are valid until the next read. */
  find(sequence: number): VersionRecord | null {
    const record = this.seek(sequence);
    return typeof record !== "string" && record.sequence === sequence ? record : null;
  }

  /** Where the next block starts after a sequence number. */
  blockAfter(sequence: number): number {
    return this.blocks[this.lastBlock((block) => block.sequence <= sequence) + 1]?.sequence ?? this.end;
  }

  /** The first revision of the last block that starts at or before a sequence number; 0 if there is none. */
  revisionBefore(sequence: number): number {
    return this.blocks[this.lastBlock((block) => block.sequence <= sequence)]?.revision ?? 0;
  }

  /**
   * The sequence number of the last block that starts below a revision. From the compacted revision on, all versions of that revision
   * follow it. Below, a migrated log is in no order, and this is only a guess.
   */
  blockBelow(revision: number): number {
    return this.blocks[this.lastBlock((block) => block.revision < revision)]?.sequence ?? 1;
  }

  /** The version that was just read; null if its value is lost. */
  keyValue(record: VersionRecord, key: Uint8Array): KeyValue | null {
    return unlessDamaged(() => this.log.keyValue(record, key));
  }

  private *findBlocks(generation: number): Steps<ListedBlock[]> {
    const blocks: ListedBlock[] = [];
    const pace = new Pace(portionKeys);
    const [low, high] = [
      tableStart(generation, Table.versionBlocks),
      tableEnd(generation, Table.versionBlocks),
    ];
    for (const { key, value } of rawRecords(this.buffer, low, high)) {
      if (hasValidChecksum(key, value)) {
        const id = readU32be(key, 2) * 0x1_0000_0000 + readU32be(key, 6);
        blocks.push(listed(id, new Block().open(value, value.length)));
      }
      if (pace.spend(2)) yield;
    }
    return blocks.sort((one, other) => one.sequence - other.sequence);
  }

  private read(at: number): Block | null {
    const { id, size, sequence } = this.blocks[at] as ListedBlock;
    if (id === tailId) return this.header?.tail ?? null;
    const block = unlessDamaged(() => this.tables.versionBlocks.read(this.buffer, id, 0));
    // An older copy of the block has a valid checksum too.
    return block?.size === size && sequenceAt(block, 0) === sequence ? block : null;
  }

  /** The position of the last block that satisfies a condition which holds for a prefix of the blocks; −1 if none does. */
  private lastBlock(isBefore: (block: ListedBlock) => boolean): number {
    let [low, high] = [0, this.blocks.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (isBefore(this.blocks[middle] as ListedBlock)) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

function listed(id: number, block: Block): ListedBlock {
  return { id, size: block.size, sequence: sequenceAt(block, 0), revision: revisionAt(block, 0) };
}
