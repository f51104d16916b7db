/**
 * Imports another store's history, as found in etcd's files: versions in revision order with all their metadata, plus
 * leases, users and roles. The result is an ordinary state, identical to one that had applied the same history itself.
 */

import { crc32c } from "@quorate/foundation/bytes";
import { type AuthMeta, type AuthRole, AuthState, type UserRecord } from "../auth/auth-state.ts";
import type { Backend } from "../backend/backend.ts";
import { WriteBuffer } from "../backend/write-buffer.ts";
import type { Alarm } from "../commands/outcome.ts";
import { digestOfHead } from "../keys/key-space.ts";
import { deletedKeyValue, type KeyValue } from "../keys/key-value.ts";
import { type Lease, Lessor } from "../keys/lessor.ts";
import { tombstone } from "../keys/portable-layout.ts";
import { RowTables } from "../keys/row-tables.ts";
import { storageTuning } from "../keys/storage-tuning.ts";
import { Versions } from "../keys/versions.ts";
import { StoreError } from "../store-error.ts";
import { encodeMeta, metaKey } from "./meta.ts";

/** A state begins with the first generation. */
const generation = 1;
/** What waits in memory before it is committed. */
const bufferedBytesMax = 8 * 1024 * 1024;
const bufferedRecordsMax = 20_000;

/** The metadata of an imported state. */
export type ImportedPlace = {
  readonly revision: number;
  /** Entry of the log that it is as of. */
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly alarms: readonly Alarm[];
  readonly auth: AuthMeta;
};

/** Called when data is committed to the backend, or with the error. */
export type ImportSink = (error: Error | null) => void;

/** Fills an empty backend. Nothing of it counts before `finish`. */
export class HistoryImport {
  private readonly buffer: WriteBuffer;
  private readonly versions: Versions;
  private readonly rows: RowTables;
  private readonly lessor: Lessor;
  private readonly auth: AuthState;
  private readonly compactRevision: number;
  private digest = 0;
  private revision = 0;

  /** `compactRevision`: −1 if the history was never compacted. Throws `invariant` if there is a state already. */
  constructor(backend: Backend, compactRevision: number) {
    if (backend.count(Uint8Array.of(0), null) > 0)
      throw new StoreError("invariant", "a history can only be imported into an empty backend");
    this.buffer = new WriteBuffer(backend);
    this.versions = Versions.create(this.buffer, generation, storageTuning());
    this.rows = new RowTables(this.buffer, generation);
    this.lessor = new Lessor(this.rows, generation);
    this.auth = new AuthState(this.rows, generation, { enabled: false, revision: 1 });
    this.compactRevision = compactRevision;
  }

  /** Adds a lease; before the keys that are attached to it. */
  lease(lease: Lease): void {
    this.lessor.set(lease);
  }

  user(user: UserRecord): void {
    this.auth.adoptUser(user);
  }

  role(role: AuthRole): void {
    this.auth.adoptRole(role);
  }

  /** Adds a version. Versions and deletions must be added in their order; `_number` is not needed. */
  put(kv: KeyValue, _number?: number): void {
    const { key, value, createRevision, modRevision, version, lease } = kv;
    const plain = { key, value, createRevision, modRevision, version, lease };
    this.append(plain);
    this.digest = crc32c(value, digestOfHead(plain, this.digest));
  }

  /** Adds the deletion of a key. */
  delete(key: Uint8Array, revision: number, _number?: number): void {
    this.append(deletedKeyValue(key, revision));
    this.digest = crc32c(tombstone, crc32c(key, this.digest));
  }

  /** Makes room for more; to be called now and then. Nothing may be added before `done` was called. */
  settle(done: ImportSink): void {
    const { bufferedBytes, pendingEntries } = this.buffer;
    if (bufferedBytes > bufferedBytesMax || pendingEntries > bufferedRecordsMax) this.buffer.commit(done);
    else done(null);
  }

  /** All is there: makes it a state, which is whole when `done` was called. */
  finish({ revision, appliedIndex, appliedTerm, alarms, auth }: ImportedPlace, done: ImportSink): void {
    const counters = { revision, compactRevision: this.compactRevision, applyDigest: this.digest };
    const meta = encodeMeta({ appliedIndex, appliedTerm, counters, alarms, auth, encryption: null });
    this.versions.save();
    this.rows.save();
    this.buffer.put(metaKey(generation), meta);
    this.buffer.commit(done);
  }

  /** Versions that the compacted revision has made invisible are left to the store's compaction. Throws `corrupt`. */
  private append(kv: KeyValue): void {
    const { key, modRevision, createRevision } = kv;
    const before = this.versions.index.get(key);
    if (
      modRevision < this.revision ||
      modRevision <= (before?.modRevision ?? 0) ||
      createRevision > modRevision
    )
      throw new StoreError("corrupt", `a version of revision ${modRevision} is out of order`);
    this.revision = modRevision;
    this.versions.append(kv, before);
    const existing = (lease: bigint): bigint => (this.lessor.has(lease) ? lease : 0n);
    this.lessor.move(key, existing(before?.lease ?? 0n), existing(kv.lease));
  }
}
