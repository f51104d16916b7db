/**
 * Converts a generation in the layout of formats 1 to 3 into a new generation in format 4. The source is only read. Every commit
 * stores the progress, so a migration continues after a crash, and the earlier release can open the state until it has finished.
 *
 * Versions are copied in four passes: the live keys from before the compacted revision; the superseded versions that were still live
 * at that revision; the changes since, in order; and the tables of leases, sidecars, users and roles.
 */

import { ByteWriter, equalBytes, noBytes } from "@quorate/foundation/bytes";
import type { Backend } from "../backend/backend.ts";
import { contentsOf, damagedState, withChecksum } from "../backend/checked-records.ts";
import { WriteBuffer } from "../backend/write-buffer.ts";
import { EventType } from "../keys/change.ts";
import {
  generationMax,
  generationPointerKey,
  plainKey,
  plainPart,
  Table,
  tableEnd,
  tableStart,
} from "../keys/key-layout.ts";
import { deletedKeyValue, type KeyValue } from "../keys/key-value.ts";
import { changeKey, decodeChange, decodeRecord, historyKey } from "../keys/portable-layout.ts";
import { RowTables } from "../keys/row-tables.ts";
import type { StorageTuning } from "../keys/storage-tuning.ts";
import { Versions } from "../keys/versions.ts";
import { costOfBytes } from "../steps.ts";
import { ByteReader, invariant } from "../store-error.ts";
import type { StoreEvent } from "../store-event.ts";
import { currentGeneration, freeGeneration } from "./generations.ts";
import { decodePortableMeta, encodeMeta, isPortableMeta, type Meta, metaKey } from "./meta.ts";

type Pass = {
  readonly low: Uint8Array;
  readonly high: Uint8Array;
  /** Returns the bytes that it has copied. */
  copy(key: Uint8Array, record: Uint8Array): number;
};

function progressKey(generation: number): Uint8Array {
  return plainKey(generation, Table.meta, Uint8Array.of(2));
}

export class Migration {
  readonly target: number;
  /** Records of the source that have been read. */
  doneRecords = 0;
  readonly buffer: WriteBuffer;
  private readonly backend: Backend;
  private readonly source: number;
  private readonly sourceMeta: Uint8Array;
  private readonly meta: Meta;
  private readonly rows: RowTables;
  private readonly versions: Versions;
  private readonly passes: readonly Pass[];
  private pass = 0;
  /** The next key of the pass; empty at its start. */
  private from: Uint8Array = noBytes;
  private liveKeys = 0;

  /** Starts a migration, or continues the one that was started for the same source. Throws `corrupt` or `format`. */
  constructor(backend: Backend, source: number, tuning: StorageTuning, kept: number = source) {
    this.backend = backend;
    this.source = source;
    this.sourceMeta = backend.get(metaKey(source)) ?? noBytes;
    this.meta = decodePortableMeta(this.sourceMeta);
    this.buffer = new WriteBuffer(backend);
    const resumed = this.findProgress();
    this.target = resumed ?? freeGeneration(backend, source, kept);
    invariant(this.target > 0, "no generation is free");
    this.rows = new RowTables(this.buffer, this.target);
    if (resumed === null) this.versions = Versions.create(this.buffer, this.target, tuning);
    else {
      this.versions = Versions.open(this.buffer, this.target, tuning);
      this.rows.open();
    }
    const changes = {
      low: changeKey(source, Math.max(0, this.meta.counters.compactRevision), 0),
      high: tableEnd(source, Table.changes),
    };
    const tables = (first: Table, last: Table) => ({
      low: tableStart(source, first),
      high: tableEnd(source, last),
    });
    const hasSurvivors = this.meta.counters.compactRevision > 0;
    this.passes = [
      { ...tables(Table.current, Table.current), copy: (key, record) => this.copyLive(key, record) },
      ...(hasSurvivors ? [{ ...changes, copy: this.copySuperseded.bind(this) }] : []),
      { ...changes, copy: (key, record) => this.copyChange(key, record) },
      { ...tables(Table.leases, Table.authRoles), copy: (key, record) => this.copyRow(key, record) },
    ];
  }

  /** The value of {@link doneRecords} at the end. Counts the source's records. */
  countRecords(): number {
    return this.passes.reduce((sum, { low, high }) => sum + this.backend.count(low, high), 0);
  }

  /** Converts about `recordsMax` records into the buffer, which the caller commits. True when the target is complete. */
  step(recordsMax: number): boolean {
    for (let cost = 0; cost < recordsMax;) {
      const pass = this.passes[this.pass];
      if (pass === undefined) return this.finish();
      const cursor = this.backend.cursor(this.from.length === 0 ? pass.low : this.from, pass.high, false);
      try {
        let isThere = cursor.next();
        for (; isThere && cost < recordsMax; isThere = cursor.next(), this.doneRecords++)
          cost += 1 + costOfBytes(cursor.value.length + pass.copy(cursor.key, cursor.value));
        this.from = isThere ? cursor.key : noBytes;
        if (!isThere) this.pass++;
      } finally {
        cursor.close();
      }
    }
    this.versions.save();
    this.rows.save();
    const progress = new ByteWriter()
      .u8(this.source)
      .block(this.sourceMeta)
      .varint(this.pass)
      .block(this.from);
    progress.varint(this.doneRecords).varint(this.liveKeys);
    this.buffer.put(progressKey(this.target), withChecksum(progressKey(this.target), progress.view()));
    return false;
  }

  /** The generation of an unfinished migration. If the earlier release has run in between, the source's metadata differs. */
  private findProgress(): number | null {
    for (let generation = 1; generation <= generationMax; generation++) {
      const stored = this.backend.get(progressKey(generation));
      if (stored === undefined) continue;
      const reader = new ByteReader(contentsOf(progressKey(generation), stored));
      if (reader.u8() !== this.source || !equalBytes(reader.block(), this.sourceMeta)) continue;
      this.pass = reader.varint();
      this.from = reader.block();
      this.doneRecords = reader.varint();
      this.liveKeys = reader.varint();
      return generation;
    }
    return null;
  }

  private finish(): true {
    const { liveKeys } = this.versions.index;
    if (liveKeys !== this.liveKeys)
      throw damagedState(`it has ${this.liveKeys} keys, but its history leads to ${liveKeys}`);
    this.versions.save();
    this.rows.save();
    this.buffer.delete(progressKey(this.target));
    this.buffer.put(metaKey(this.target), encodeMeta(this.meta));
    return true;
  }

  private copyLive(stored: Uint8Array, record: Uint8Array): number {
    this.liveKeys++;
    const kv = decodeRecord(plainPart(stored), record);
    return kv.modRevision < this.meta.counters.compactRevision ? this.appendSurvivor(kv) : 0;
  }

  private copySuperseded(stored: Uint8Array, record: Uint8Array): number {
    const { compactRevision } = this.meta.counters;
    const { revision, previousRevision, key } = decodeChange(stored, record);
    const isSurvivor =
      revision > compactRevision && previousRevision > 0 && previousRevision < compactRevision;
    return isSurvivor ? this.appendSurvivor(this.versionOf(key, previousRevision)) : 0;
  }

  private appendSurvivor(kv: KeyValue): number {
    this.versions.append(kv, null);
    this.versions.compactedBefore = this.versions.log.nextSequence;
    return kv.value.length;
  }

  private copyChange(stored: Uint8Array, record: Uint8Array): number {
    const { type, revision, key } = decodeChange(stored, record);
    const before = this.versions.index.get(key);
    if (revision > this.meta.counters.revision || (before?.modRevision ?? 0) >= revision)
      throw damagedState(`a change of revision ${revision} is out of order`);
    const kv = type === EventType.delete ? deletedKeyValue(key, revision) : this.versionOf(key, revision);
    this.versions.append(kv, before);
    return kv.value.length;
  }

  private copyRow(stored: Uint8Array, record: Uint8Array): number {
    const key = new Uint8Array(stored);
    key[0] = this.target;
    this.rows.put(key, record);
    return 0;
  }

  private versionOf(key: Uint8Array, modRevision: number): KeyValue {
    const { backend, source } = this;
    const read = (stored: Uint8Array): KeyValue | null => {
      const record = backend.get(stored);
      return record === undefined ? null : decodeRecord(key, record);
    };
    // A key with many versions has its current one in the cache, and any other needs only this lookup.
    let kv = read(plainKey(source, Table.current, key));
    if (kv?.modRevision !== modRevision) kv = read(historyKey(source, key, modRevision));
    if (kv?.modRevision !== modRevision)
      throw damagedState(`a version of revision ${modRevision} is missing`);
    return kv;
  }
}

/**
 * Migrates a backend's state if it has an earlier format. Yields a buffer whenever that must be committed; the last one makes the new
 * generation current.
 */
export function* migrationSteps(
  backend: Backend,
  tuning: StorageTuning,
  sink: (event: StoreEvent) => void,
): Generator<WriteBuffer, void, void> {
  const source = currentGeneration(backend);
  if (!isPortableMeta(backend.get(metaKey(source)))) return;
  const migration = new Migration(backend, source, tuning);
  const totalRecords = migration.countRecords();
  const report = (step: "begun" | "progress" | "done"): void =>
    sink({ kind: "migration", step, doneRecords: migration.doneRecords, totalRecords });
  const tenths = (): number => Math.floor((10 * migration.doneRecords) / totalRecords);
  report("begun");
  for (let reported = tenths(); !migration.step(tuning.migratedRecords); reported = tenths()) {
    yield migration.buffer;
    if (tenths() > reported) report("progress");
  }
  migration.buffer.put(generationPointerKey, Uint8Array.of(migration.target));
  yield migration.buffer;
  report("done");
}
