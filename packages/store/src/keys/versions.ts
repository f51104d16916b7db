/**
 * All versions of all keys: the version log and the key index, kept consistent with each other.
 *
 * ```
 * header: next sequence · merged before · compacted before · four next IDs · pages of the log · pages of the index · tail block
 * ```
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import type { BackendView } from "../backend/backend.ts";
import { checksumBytes } from "../backend/checked-records.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { Block } from "../blocks/block.ts";
import { finish, type Steps } from "../steps.ts";
import { ByteReader } from "../store-error.ts";
import { type BlockTables, blockTables, numberedTables } from "./block-tables.ts";
import { type IndexEntry, isLive } from "./index-entry.ts";
import { KeyIndex } from "./key-index.ts";
import type { KeyValue } from "./key-value.ts";
import type { StorageTuning } from "./storage-tuning.ts";
import { VersionLog } from "./version-log.ts";
import { levelOf, noSkips, type VersionHead, type VersionRecord } from "./version-record.ts";

const headerId = 1;
const writer = new ByteWriter({ capacityBytes: 8192 });

export type VersionsHeader = {
  readonly nextSequence: number;
  readonly mergedBefore: number;
  readonly compactedBefore: number;
  readonly nextIds: readonly number[];
  readonly logPages: number;
  readonly indexPages: number;
  readonly tail: Block;
};

/** Throws `corrupt`. */
export function readHeader(tables: BlockTables, view: BackendView): VersionsHeader {
  const reader = new ByteReader(tables.header.read(view, headerId));
  const numbers = {
    nextSequence: reader.varint(),
    mergedBefore: reader.varint(),
    compactedBefore: reader.varint(),
    nextIds: numberedTables(tables).map(() => reader.varint()),
    logPages: reader.varint(),
    indexPages: reader.varint(),
  };
  const tail = reader.rest();
  return { ...numbers, tail: new Block().open(tail, tail.length + checksumBytes).clone() };
}

/** Replays versions into an index. It copies their keys into one array for each length, instead of allocating one for each. */
function replayerFor(index: KeyIndex): (record: VersionRecord) => void {
  const room = new ArrayBuffer(256);
  const keys = Array.from({ length: room.byteLength }, (_, length) => new Uint8Array(room, 0, length));
  return (record) => index.replay(record.key(keys[record.keyBytes]), record, record.previousRevision !== 0);
}

export class Versions {
  readonly log: VersionLog;
  readonly index: KeyIndex;
  /** Compaction has dealt with the versions before this sequence number. */
  compactedBefore = 1;
  /** Versions that were appended since the last {@link save}. */
  unsaved = 0;
  private readonly tables: BlockTables;

  private constructor(tables: BlockTables, log: VersionLog, index: KeyIndex) {
    this.tables = tables;
    this.log = log;
    this.index = index;
  }

  static create(buffer: WriteBuffer, generation: number, tuning: StorageTuning): Versions {
    const tables = blockTables(buffer, generation, tuning);
    const index = new KeyIndex(tables, buffer, tuning, 1);
    index.load(0);
    return new Versions(tables, new VersionLog(tables, buffer, tuning), index);
  }

  /** Opens what {@link save} has stored, and rebuilds the index delta. Writes nothing. Throws `corrupt`. */
  static open(buffer: WriteBuffer, generation: number, tuning: StorageTuning): Versions {
    return finish(Versions.openInSteps(buffer, generation, tuning));
  }

  /** As {@link open}, in steps. */
  static *openInSteps(buffer: WriteBuffer, generation: number, tuning: StorageTuning): Steps<Versions> {
    const tables = blockTables(buffer, generation, tuning);
    const header = readHeader(tables, buffer);
    const log = new VersionLog(tables, buffer, tuning);
    log.nextSequence = header.nextSequence;
    log.tail = header.tail;
    const index = new KeyIndex(tables, buffer, tuning, header.mergedBefore);
    const versions = new Versions(tables, log, index);
    versions.compactedBefore = header.compactedBefore;
    for (const [at, table] of numberedTables(tables).entries()) table.nextId = header.nextIds[at] as number;
    log.directory.load(header.logPages);
    index.load(header.indexPages);
    index.prepareReplay(log.nextSequence - index.mergedBefore);
    const replay = replayerFor(index);
    for (let lo = index.mergedBefore; lo < log.nextSequence; lo += tuning.replayedVersions) {
      log.scan(lo, Math.min(log.nextSequence, lo + tuning.replayedVersions), replay);
      if (lo + tuning.replayedVersions <= log.nextSequence) yield;
    }
    return versions;
  }

  /** Writes what is only in memory and cannot be rebuilt. Must precede every commit. */
  save(): void {
    const { log, index, tables } = this;
    log.directory.save();
    index.directory.save();
    writer.reset().varint(log.nextSequence).varint(index.mergedBefore).varint(this.compactedBefore);
    for (const table of numberedTables(tables)) writer.varint(table.nextId);
    writer.varint(log.directory.pageCount).varint(index.directory.pageCount);
    writer.raw(log.tail.copyTo(new Uint8Array(log.tail.size - checksumBytes)));
    tables.header.write(headerId, writer.view());
    this.unsaved = 0;
  }

  /** A copy of the versions as they are now, which reads through `view`. */
  clone(view: BackendView): Versions {
    const copy = new Versions(this.tables, this.log.clone(view), this.index.clone(view));
    copy.compactedBefore = this.compactedBefore;
    copy.unsaved = this.unsaved;
    return copy;
  }

  /** Appends a version, or a tombstone if its `version` is 0. `before` is its key's present entry in the index. */
  append(kv: KeyValue, before: IndexEntry | null): void {
    this.index.set(kv.key, this.appendToLog(kv, before), isLive(before));
  }

  /** Like {@link append}, for a caller that puts the returned entry into the index. */
  appendToLog(kv: KeyValue, before: IndexEntry | null): IndexEntry {
    const { key, createRevision, modRevision, version, lease } = kv;
    const sequence = this.log.nextSequence;
    const anchor = before === null ? 0 : levelOf(before.sequence) > 0 ? before.sequence : before.anchor;
    const head: VersionHead = {
      sequence,
      modRevision,
      anchor,
      createRevision,
      version,
      lease,
      valueBytes: kv.value.length,
      previous: before?.sequence ?? 0,
      previousRevision: isLive(before) ? before.modRevision : 0,
      higherSkips: anchor === 0 ? noSkips : this.higherSkips(anchor, levelOf(sequence)),
    };
    this.log.append(key, head, kv.value, kv.sealed === true);
    this.unsaved++;
    return head;
  }

  private higherSkips(anchor: number, level: number): readonly number[] {
    if (level === 0) return noSkips;
    const skips: number[] = [];
    for (let skip = anchor; skip !== 0 && skips.length < level;) {
      const found = levelOf(skip);
      // The last skip of a version leads to a higher level than its own.
      if (found > skips.length + 1) skips.push(skip);
      else skip = this.log.find(skip)?.higherSkips[found - 1] ?? 0;
    }
    return skips;
  }
}
