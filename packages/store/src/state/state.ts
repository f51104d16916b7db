/**
 * Opens the current generation of the state.
 */

import { toError } from "@quorate/foundation";
import { AuthState } from "../auth/auth-state.ts";
import { Authorizer } from "../auth/authorizer.ts";
import { Logouts } from "../auth/logouts.ts";
import type { Backend } from "../backend/backend.ts";
import { damagedState } from "../backend/checked-records.ts";
import { recoverCommit } from "../backend/large-commit.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import {
  decodeIdleRevisions,
  encodeIdleRevisions,
  idleRevisionsMax,
  idleRevisionsName,
} from "../commands/idle-revisions.ts";
import type { OperationCounts } from "../commands/operation-executor.ts";
import {
  decodeStartRecord,
  encodeStartRecord,
  noStartRecord,
  type StartRecord,
  startRecordName,
} from "../commands/start-record.ts";
import { Compactor } from "../keys/compactor.ts";
import { generationPointerKey, sidecarKey } from "../keys/key-layout.ts";
import { KeySpace } from "../keys/key-space.ts";
import { Lessor } from "../keys/lessor.ts";
import { type Rows, RowTables } from "../keys/row-tables.ts";
import { type StorageTuning, storageTuning } from "../keys/storage-tuning.ts";
import { Versions } from "../keys/versions.ts";
import type { StoreEvent } from "../store-event.ts";
import { CommandExecutor } from "./command-executor.ts";
import { currentGeneration, hasRecords, Sweeper } from "./generations.ts";
import { decodeMeta, decodePortableMeta, freshMeta, isPortableMeta, type Meta, metaKey } from "./meta.ts";
import { migrationSteps } from "./migration.ts";

/** The components that are built from the current generation. */
export type State = {
  readonly generation: number;
  readonly rows: RowTables;
  /** Where sidecars are read: the buffer itself if an earlier format was left as it is. */
  readonly sidecars: Pick<Rows, "get">;
  readonly start: { readonly record: StartRecord; readonly set: (record: StartRecord) => void };
  readonly meta: Meta;
  readonly lessor: Lessor;
  readonly auth: AuthState;
  readonly logouts: Logouts;
  readonly keys: KeySpace;
  readonly executor: CommandExecutor;
  readonly compactor: Compactor;
  readonly sweeper: Sweeper;
  /** The approximate size of this generation when it was opened, if others were still there; otherwise null. */
  readonly ownBytes: number | null;
};

/** What a state is opened with. */
export type StateSettings = {
  readonly sink: (event: StoreEvent) => void;
  readonly counts: OperationCounts;
  readonly tuning: StorageTuning;
};

/** Completes an interrupted commit, and migrates a state of an earlier format. Throws `corrupt`, `format` or `io`. */
export function prepareState(backend: Backend, { tuning, sink }: Omit<StateSettings, "counts">): void {
  recoverCommit(backend);
  for (const buffer of migrationSteps(backend, tuning, sink)) buffer.commitNow();
}

/**
 * Migrates a backend's state to the current format, without blocking the event loop for long. Opening a `Store` does the same
 * synchronously. It continues an interrupted migration, and does nothing if the state is current. `sink` receives the progress, and
 * `done` is called once, with a StoreError `corrupt`, `format` or `io` if it failed.
 */
export function migrateState(
  backend: Backend,
  sink: (event: StoreEvent) => void,
  done: (error: Error | null) => void,
): void {
  migrateTuned(backend, {}, sink, done);
}

/**
 * {@link migrateState} with other sizes.
 * @internal
 */
export function migrateTuned(
  backend: Backend,
  tuning: Partial<StorageTuning>,
  sink: (event: StoreEvent) => void,
  done: (error: Error | null) => void,
): void {
  const steps = migrationSteps(backend, storageTuning(tuning), sink);
  const proceed = (failure: Error | null): void => {
    let step: IteratorResult<WriteBuffer, void>;
    try {
      if (failure !== null) throw failure;
      step = steps.next();
    } catch (error) {
      done(toError(error));
      return;
    }
    if (step.done === true) done(null);
    else step.value.commit(proceed);
  };
  recoverCommit(backend);
  proceed(null);
}

/**
 * Opens the current generation, or begins the first one. One in an earlier format appears without its keys. `opened` is its
 * versions, if the caller has opened them. Throws `corrupt` or `format`.
 */
export function loadState(
  buffer: WriteBuffer,
  { sink, counts, tuning }: StateSettings,
  opened: Versions | null = null,
): State {
  const generation = currentGeneration(buffer);
  const stored = buffer.get(metaKey(generation));
  const isPortable = isPortableMeta(stored);
  let meta = freshMeta();
  if (stored !== undefined) meta = isPortable ? decodePortableMeta(stored) : decodeMeta(stored);
  else if (buffer.get(generationPointerKey) !== undefined || hasRecords(buffer, generation, generation + 1))
    throw damagedState("it has no meta record");
  const isStored = stored !== undefined && !isPortable;
  const versions = isStored
    ? (opened ?? Versions.open(buffer, generation, tuning))
    : Versions.create(buffer, generation, tuning);
  const rows = new RowTables(buffer, generation);
  if (isStored) rows.open();
  const readRows = isPortable ? buffer : rows;
  const lessor = new Lessor(readRows, generation);
  const auth = new AuthState(readRows, generation, meta.auth);
  const logouts = new Logouts(readRows, generation);
  const source = { auth, lessor, logouts };
  const authorizer = new Authorizer(() => source);
  const keys = new KeySpace(buffer, versions, lessor, meta.counters);
  const sweeper = new Sweeper(buffer, generation);
  const startKey = sidecarKey(generation, startRecordName);
  const storedStart = readRows.get(startKey);
  const start = {
    record: storedStart === undefined ? noStartRecord : decodeStartRecord(storedStart),
    set: (record: StartRecord): void => {
      start.record = record;
      rows.put(startKey, encodeStartRecord(record));
    },
  };
  const setStartRecord = start.set;
  const idleKey = sidecarKey(generation, idleRevisionsName);
  const storedIdle = readRows.get(idleKey);
  if (storedIdle !== undefined) keys.idleRevisions = decodeIdleRevisions(storedIdle);
  const noteIdleRevision = (): void => {
    // A successor's first revision was never served, and its predecessor may have issued it.
    if (start.record.due !== null) return;
    keys.idleRevisions = [...keys.idleRevisions, keys.revision].slice(-idleRevisionsMax);
    rows.put(idleKey, encodeIdleRevisions(keys.idleRevisions));
  };
  return {
    ...{ generation, rows, sidecars: readRows, meta, lessor, auth, logouts, keys, sweeper, start },
    executor: new CommandExecutor({
      ...source,
      keys,
      meta,
      authorizer,
      sink,
      counts,
      setStartRecord,
      noteIdleRevision,
    }),
    compactor: new Compactor(versions, tuning.compactionBatch),
    ownBytes: sweeper.isDone ? null : versions.log.storedBytes + versions.index.storedBytes,
  };
}
