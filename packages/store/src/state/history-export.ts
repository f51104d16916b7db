/**
 * Exports a state for import into another store: versions in revision order, as `history-import.ts` expects them.
 */

import { noBytes } from "@quorate/foundation/bytes";
import type { AuthRole, UserRecord } from "../auth/auth-state.ts";
import { type Backend, type Change, changesOf } from "../backend/backend.ts";
import { WriteBuffer } from "../backend/write-buffer.ts";
import { Table, tableEnd, tableStart } from "../keys/key-layout.ts";
import type { KeyValue } from "../keys/key-value.ts";
import type { Lease } from "../keys/lessor.ts";
import { changeKey } from "../keys/portable-layout.ts";
import { storageTuning } from "../keys/storage-tuning.ts";
import { invariant } from "../store-error.ts";
import { freeGeneration } from "./generations.ts";
import type { ImportedPlace } from "./history-import.ts";
import { loadState, prepareState, type State } from "./state.ts";

/** A version, or the end of one. */
export type ExportedVersion = {
  readonly revision: number;
  /** Its place among the changes of its revision. */
  readonly number: number;
  readonly isDeletion: boolean;
  /** For a deletion, only the key is set. */
  readonly kv: KeyValue;
};

const batchRecords = 10_000;

/** Reads the state of a private, disposable backend, which it also uses for sorting. */
export class HistoryExport {
  private readonly backend: Backend;
  private readonly state: State;

  /** Throws `corrupt` or `format`. */
  constructor(backend: Backend) {
    this.backend = backend;
    const counts = { ranges: 0, puts: 0, putBytes: 0, deletes: 0, txns: 0 };
    const settings = { sink: () => undefined, counts, tuning: storageTuning() };
    prepareState(backend, settings);
    this.state = loadState(new WriteBuffer(backend), settings);
  }

  get place(): ImportedPlace & { readonly compactRevision: number } {
    const { meta, keys } = this.state;
    const { appliedIndex, appliedTerm, alarms, auth } = meta;
    const { revision, compactRevision } = keys;
    return { revision, compactRevision, appliedIndex, appliedTerm, alarms, auth };
  }

  get leases(): readonly Lease[] {
    return this.state.lessor.leases();
  }

  get users(): readonly UserRecord[] {
    const { auth } = this.state;
    return auth.userNames().flatMap((name) => auth.user(name) ?? []);
  }

  get roles(): readonly AuthRole[] {
    const { auth } = this.state;
    return auth.roleNames().flatMap((name) => auth.role(name) ?? []);
  }

  /** Everything that is still readable: the keys live at the compacted revision, and all changes since. */
  *versions(): Generator<ExportedVersion, void, void> {
    let [revision, number] = [0, 0];
    for (const source of [this.survivors(), this.changes()]) {
      for (const kv of source) {
        number = kv.modRevision === revision ? number + 1 : 0;
        revision = kv.modRevision;
        yield { revision, number, kv, isDeletion: kv.version === 0 };
      }
    }
  }

  /** The versions from before the compacted revision that were live at it. The backend sorts them by revision. */
  private *survivors(): Generator<KeyValue, void, void> {
    const { reader, compactRevision } = this.state.keys;
    if (compactRevision <= 0) return;
    const scratch = freeGeneration(this.backend, this.state.generation);
    invariant(scratch > 0, "no generation is free");
    let count = 0;
    let batch: Change[] = [];
    const walk = reader.walk({ low: noBytes, high: null }, compactRevision, false, false);
    while (walk.step() > 0) {
      if (walk.kv === null || walk.kv.modRevision >= compactRevision) continue;
      batch.push({ key: changeKey(scratch, walk.kv.modRevision, count++), value: walk.key });
      if (batch.length < batchRecords) continue;
      this.backend.commitNow(changesOf(batch));
      batch = [];
    }
    this.backend.commitNow(changesOf(batch));
    const cursor = this.backend.cursor(
      tableStart(scratch, Table.changes),
      tableEnd(scratch, Table.changes),
      false,
    );
    while (cursor.next()) {
      const kv = reader.at(cursor.value, compactRevision);
      invariant(kv !== null, "a key has disappeared during the export");
      yield kv;
    }
  }

  private *changes(): Generator<KeyValue, void, void> {
    const { reader, compactRevision } = this.state.keys;
    for (let next = reader.log.after(compactRevision - 1); ;) {
      const record = reader.log.seek(next);
      if (record === null) return;
      next = record.sequence + 1;
      yield reader.log.keyValue(record, record.key());
    }
  }
}
