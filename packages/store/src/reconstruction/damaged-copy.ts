/**
 * A member's damaged state, opened for reading. It serves what it can prove, to its own member and to the peers alike.
 */

import { compareBytes, crc32, equalBytes, joinBytes, noBytes, successorOf } from "@quorate/foundation/bytes";
import type { Backend, BackendView } from "../backend/backend.ts";
import { checksumBytes, hasValidChecksum } from "../backend/checked-records.ts";
import { WriteBuffer } from "../backend/write-buffer.ts";
import { blockTables } from "../keys/block-tables.ts";
import type { IndexEntry } from "../keys/index-entry.ts";
import { Table, tableEnd, tableStart } from "../keys/key-layout.ts";
import { readCount } from "../keys/row-tables.ts";
import { storageTuning } from "../keys/storage-tuning.ts";
import type { VersionRecord } from "../keys/version-record.ts";
import { readHeader } from "../keys/versions.ts";
import { currentGeneration } from "../state/generations.ts";
import { decodeMeta, encodeMeta, type Meta, metaKey } from "../state/meta.ts";
import { portionKeys, type Steps } from "../steps.ts";
import { StoreError } from "../store-error.ts";
import { DamagedIndex } from "./damaged-index.ts";
import { DamagedLog } from "./damaged-log.ts";
import {
  type CopyRequest,
  type CopyResponse,
  decodeRequest,
  encodePart,
  encodeRequest,
  encodeResponse,
  type FoundVersion,
  messageBytesMax,
  nothing,
  RequestKind,
} from "./messages.ts";
import { rawRecords, type StoredRecord, unlessDamaged } from "./salvage.ts";

/** Read access to a damaged database. Scans are ascending. A record that cannot be read is absent, or throws `corrupt`. @internal */
export type DamagedView = Pick<BackendView, "get" | "cursor">;

/** A version of a key, which may not be readable. */
type VersionName = { readonly modRevision: number; readonly sequence: number };

/** Versions that are searched for one that the index does not lead to. */
const searchedVersionsMax = 20 * portionKeys;

/** Limits a response to a few milliseconds of work, and usually to one message. */
class Budget {
  private items = 0;
  private bytes = 0;

  get isSpent(): boolean {
    return this.items >= portionKeys || this.bytes >= messageBytesMax / 2;
  }

  spend(key: Uint8Array, value: Uint8Array = noBytes): void {
    this.items++;
    this.bytes += key.length + value.length;
  }
}

/** @internal */
export class DamagedCopy {
  readonly meta: Meta;
  readonly log: DamagedLog;
  /** The stored number of rows; null if that record is damaged. */
  readonly rowCount: number | null;
  private readonly view: BackendView;
  private readonly generation: number;
  private readonly index: DamagedIndex | null;
  /** Lets a peer notice that the copy was replaced between two requests. */
  private readonly identity: number;
  /** The response whose parts are being fetched. */
  private long: { readonly request: Uint8Array; readonly response: Uint8Array } | null = null;

  private constructor(
    view: BackendView,
    generation: number,
    meta: Meta,
    log: DamagedLog,
    index: DamagedIndex | null,
  ) {
    this.view = view;
    this.generation = generation;
    this.meta = meta;
    this.log = log;
    this.index = index;
    this.rowCount = unlessDamaged(() => readCount(view, generation));
    this.identity = crc32(encodeMeta(meta).subarray(0, -checksumBytes), generation) >>> 0;
  }

  /** Writes nothing. Null if the meta record is lost, since nothing is known of the copy's position then. */
  static *open(view: DamagedView): Steps<DamagedCopy | null> {
    const buffer = new WriteBuffer(readOnly(view));
    const generation = unlessDamaged(() => currentGeneration(buffer));
    if (generation === null) return null;
    const meta = unlessDamaged(() => decodeMeta(buffer.get(metaKey(generation)) ?? noBytes));
    if (meta === null) return null;
    const tables = blockTables(buffer, generation, storageTuning());
    const header = unlessDamaged(() => readHeader(tables, buffer));
    const log = new DamagedLog(buffer, tables, header);
    yield* log.open(generation);
    const { compactRevision } = meta.counters;
    const index = header && (yield* DamagedIndex.open(buffer, tables, header, log, compactRevision));
    return new DamagedCopy(buffer, generation, meta, log, index);
  }

  /** Null if the index cannot count them. */
  get liveKeys(): number | null {
    return this.index?.liveKeys ?? null;
  }

  /** Serves a peer's message. Throws `corrupt` or `format` if that is invalid. */
  answer(message: Uint8Array): Uint8Array {
    const { request, offset } = decodeRequest(message);
    const name = encodeRequest(request, 0);
    const isKept = this.long !== null && equalBytes(this.long.request, name);
    const response = (isKept ? this.long?.response : null) ?? encodeResponse(this.respond(request));
    if (response.length - offset > messageBytesMax) this.long = { request: name, response };
    else if (isKept) this.long = null;
    return encodePart(this.identity, response, offset);
  }

  respond({ kind, key, revision, below, sequence }: CopyRequest): CopyResponse {
    switch (kind) {
      case RequestKind.summary:
        return { ...nothing, rows: [{ key: noBytes, value: encodeMeta(this.meta) }], number: this.rowCount };
      case RequestKind.changesFrom:
        return this.changes(this.startOf(revision));
      case RequestKind.changesAfter: {
        const known = revision < this.meta.counters.compactRevision ? null : this.locate(key, revision);
        return this.changes(known && known.sequence + 1);
      }
      case RequestKind.changesAt:
        return this.changes(sequence);
      case RequestKind.oldKeys:
        return this.oldKeys(key, revision, below);
      case RequestKind.version: {
        const record = this.locate(key, revision);
        return record === null ? nothing : { ...nothing, versions: [this.found(record)] };
      }
      case RequestKind.rows:
        return this.someRows(key);
      default:
        throw new StoreError("format", `requests of kind ${kind} are not supported`);
    }
  }

  /** The rows from one on, as they are stored, damaged or not. */
  rows(from: Uint8Array = noBytes): Generator<StoredRecord> {
    const first = tableStart(this.generation, Table.leases);
    const low = joinBytes(Uint8Array.of(this.generation), from);
    const high = tableEnd(this.generation, Table.authRoles);
    return rawRecords(this.view, compareBytes(low, first) > 0 ? low : first, high);
  }

  private someRows(from: Uint8Array): CopyResponse {
    const rows: StoredRecord[] = [];
    const budget = new Budget();
    for (const { key, value } of this.rows(from)) {
      if (!hasValidChecksum(key, value)) continue;
      if (key[1] === Table.leaseKeys) return { ...nothing, rows, next: Uint8Array.of(Table.leaseKeys + 1) };
      rows.push({ key: key.subarray(1), value });
      budget.spend(key, value);
      if (budget.isSpent) return { ...nothing, rows, next: successorOf(key.subarray(1)) };
    }
    return { ...nothing, rows, isLast: true };
  }

  /** The sequence number of the first change from a revision on; null if that is unknown. */
  private startOf(revision: number): number | null {
    if (revision < this.meta.counters.compactRevision) return null;
    for (let sequence = this.log.blockBelow(revision); ;) {
      const record = this.log.seek(sequence);
      if (record === "lost") return null;
      if (record === "end") return this.log.end;
      if (record.modRevision >= revision) return record.sequence;
      sequence = record.sequence + 1;
    }
  }

  /** Compaction removes no change from its revision on, so those have consecutive sequence numbers. */
  private changes(first: number | null): CopyResponse {
    if (first === null) return nothing;
    const versions: FoundVersion[] = [];
    for (const budget = new Budget(); !budget.isSpent;) {
      const record = this.log.find(first + versions.length);
      if (record === null) break;
      const version = this.found(record);
      versions.push(version);
      budget.spend(version.key, version.kv?.value);
    }
    return { ...nothing, versions, number: first, isLast: first + versions.length === this.log.end };
  }

  private oldKeys(from: Uint8Array, revision: number, below: number): CopyResponse {
    const { index, log } = this;
    const { counters } = this.meta;
    if (index === null || counters.revision < below - 1 || counters.compactRevision > revision)
      return nothing;
    const versions: FoundVersion[] = [];
    const until = (next: Uint8Array): CopyResponse =>
      compareBytes(next, from) > 0 ? { ...nothing, versions, next } : nothing;
    const budget = new Budget();
    for (let low: Uint8Array | null = from; low !== null;) {
      const block: ReturnType<DamagedIndex["entriesFrom"]> = index.entriesFrom(low, below);
      if (block === null) return until(low);
      for (const { key, entry } of block.entries) {
        const live = budget.isSpent ? "lost" : this.liveAt(entry, revision);
        if (live === "lost") return until(key);
        const isOld = live !== null && live.modRevision < below;
        const record = isOld ? log.find(live.sequence) : null;
        const kv = record && log.keyValue(record, key);
        if (isOld) versions.push({ key, modRevision: live.modRevision, previousRevision: 0, kv });
        budget.spend(key, kv?.value);
      }
      low = block.next;
    }
    return { ...nothing, versions, isLast: true };
  }

  /** A key's live version at a revision that is not compacted; null if it has none. */
  private liveAt(entry: IndexEntry, revision: number): VersionName | null | "lost" {
    if (entry.modRevision <= revision) return entry.version > 0 ? entry : null;
    const later = this.firstAfter(entry, revision);
    if (later === null) return "lost";
    const { previous, previousRevision } = later;
    if (previousRevision !== 0)
      return previousRevision <= revision ? { modRevision: previousRevision, sequence: previous } : "lost";
    // What precedes it is a deletion: one up to the revision if it is readable or compacted, otherwise possibly a later one.
    return previous !== 0 && this.log.seek(previous) === "lost" ? "lost" : null;
  }

  /** Follows a key's versions, which must begin above a revision, to the earliest readable one above it. */
  private firstAfter(entry: IndexEntry, revision: number): VersionRecord | null {
    const { log } = this;
    let record = log.find(entry.sequence);
    for (let candidate = record; candidate !== null;) {
      record = candidate;
      candidate = null;
      for (const sequence of [...record.higherSkips.toReversed(), record.anchor, record.previous]) {
        const earlier = sequence === 0 ? null : log.find(sequence);
        if (earlier === null || earlier.modRevision <= revision) continue;
        candidate = earlier;
        break;
      }
    }
    return record;
  }

  /** The version of a key with exactly this revision: by the index or, if damage interrupts that path, by the revision. */
  private locate(key: Uint8Array, revision: number): VersionRecord | null {
    const { log } = this;
    const entry = this.index?.get(key) ?? null;
    if (entry !== null) {
      const isLater = entry.modRevision > revision;
      const record = log.find(isLater ? (this.firstAfter(entry, revision)?.previous ?? 0) : entry.sequence);
      if (record?.modRevision === revision && equalBytes(record.key(), key)) return record;
    }
    for (let sequence = log.blockBelow(revision), left = searchedVersionsMax; left > 0; left--) {
      const record = log.seek(sequence);
      if (record === "end" || (record !== "lost" && record.modRevision > revision)) break;
      if (record !== "lost" && record.modRevision === revision && equalBytes(record.key(), key))
        return record;
      sequence = record === "lost" ? log.blockAfter(sequence) : record.sequence + 1;
    }
    return null;
  }

  private found(record: VersionRecord): FoundVersion {
    const { modRevision } = record;
    const previousRevision = modRevision > this.meta.counters.compactRevision ? record.previousRevision : 0;
    const key = record.key();
    return { key, modRevision, previousRevision, kv: this.log.keyValue(record, key) };
  }
}

/** The store's tables read through a write buffer, which needs a backend. */
function readOnly(view: DamagedView): Backend {
  const unsupported = (): never => {
    throw new StoreError("invariant", "a damaged copy is only read");
  };
  return {
    isPersistent: true,
    get: (key) => view.get(key),
    peek: (key) => view.get(key),
    cursor: (low, high) => view.cursor(low, high, false),
    ...{ count: unsupported, commit: unsupported, commitNow: unsupported, pin: unsupported },
    ...{ sizes: unsupported, spareBytes: unsupported, openScratch: unsupported, defragment: unsupported },
  };
}
