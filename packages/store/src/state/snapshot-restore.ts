/**
 * Restores a snapshot into a free generation.
 */

import { toError } from "@quorate/foundation";
import { compareBytes } from "@quorate/foundation/bytes";
import { type Backend, type Change, changesOf } from "../backend/backend.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { generationPointerKey } from "../keys/key-layout.ts";
import type { StorageTuning } from "../keys/storage-tuning.ts";
import { Versions } from "../keys/versions.ts";
import type { Steps } from "../steps.ts";
import { invariant, StoreError } from "../store-error.ts";
import { freeGeneration, keysOfOtherGenerations } from "./generations.ts";
import { encodePortableMeta, freshMeta, metaKey } from "./meta.ts";
import { Migration } from "./migration.ts";
import type { Hasher } from "./sha256.ts";
import { SnapshotFormat, SnapshotParser } from "./snapshot-parser.ts";

const batchBytesMax = 1024 * 1024;
/**
 * The same for a caller that waits: so much, or so many records, are one transaction that is committed while others work. To hand it
 * over takes about ten milliseconds.
 */
const pacedBytesMin = 8 * 1024 * 1024;
const pacedRecordsMin = 6000;
/** What such a caller may have written without waiting, before it is made to. */
const pacedBytesMax = 64 * 1024 * 1024;
/** Records of a portable snapshot that are converted between two commits: about ten milliseconds. */
const convertedRecords = 2000;
/** Records that one commit deletes to make room. */
const deletedRecords = 1000;

/** Named byte strings of the store's owner, which become durable together with a restored state. */
export type Sidecars = ReadonlyMap<string, Uint8Array>;

/** Restores a snapshot, chunk by chunk. */
export type SnapshotRestore = {
  /** Throws `corrupt` or `format` when the bytes cannot be right; abort then. */
  write(chunk: Uint8Array): void;
  /**
   * For a caller with other work: called after each chunk, and with `isLast` before `finish`, it calls back when more may be
   * written, and what there is goes to the disk meanwhile. Without it `write` and `finish` wait for the disk themselves.
   */
  settle(isLast: boolean, done: (error: Error | null) => void): void;
  /**
   * Before the first chunk, for a caller that keeps the snapshot until it is restored. Deletes what earlier restores left behind and, if
   * the volume has no room for `bytes` more, the current state. Reads of it then throw `busy`, and a crash leaves an empty store.
   * @internal
   */
  makeRoom(bytes: number, done: (error: Error | null) => void): void;
  /**
   * Everything came: checks it, and makes it the state at once and for good. Sidecars that are given take the place of
   * those in the snapshot, in the same transaction. Throws `corrupt`; abort then.
   */
  finish(sidecars?: Sidecars): void;
  /** The rest will not come: the state stays as it was. */
  abort(): void;
};

/** The generation that holds a restored state. Its versions may be open already. */
export type RestoredGeneration = { readonly generation: number; readonly versions: Versions | null };

/** Writes a snapshot into a free generation of a backend; nothing of it counts before `finish`. */
export class GenerationWriter {
  private readonly backend: Backend;
  private readonly parser: SnapshotParser;
  private isPaced = false;
  private isCommitting = false;
  private failure: Error | null = null;
  private whenIdle: (() => void) | null = null;
  private readonly current: number;
  private readonly tuning: StorageTuning;
  /** The generation that receives the records, and their conversion if the snapshot is portable. */
  private readonly received: number;
  private migration: Migration | null = null;
  private isConverted = false;
  private readonly buffer: WriteBuffer;
  private opening: Steps<Versions> | null = null;
  private versions: Versions | null = null;
  /** The generations that were deleted to make room. The buffer may still hold deletions in them. */
  private readonly emptied = new Set<number | undefined>();
  private isLeft = false;
  private damage: Error | null = null;

  /** `current`: the generation that is in use. `buffer`: the store's, through which the new state will read and write. */
  constructor(backend: Backend, buffer: WriteBuffer, current: number, hasher: Hasher, tuning: StorageTuning) {
    this.buffer = buffer;
    this.backend = backend;
    this.current = current;
    this.tuning = tuning;
    this.received = freeGeneration(backend, current);
    invariant(this.received > 0, "no generation is free: compactStep was never called");
    this.parser = new SnapshotParser(this.received, hasher);
  }

  /** See {@link SnapshotRestore.makeRoom}. */
  makeRoom(lacksRoom: () => boolean, done: (error: Error | null) => void): void {
    const { backend, buffer, current } = this;
    this.deleteAllBut(current, done, () => {
      if (!lacksRoom()) return this.releasePages(done);
      const empty = freeGeneration(backend, current, this.received);
      const message =
        "this member is replacing its data with the leader's snapshot; try again later, or use another member";
      buffer.deletion = { generation: current, error: new StoreError("busy", message) };
      buffer.pins.revokeAll(message);
      // An empty state of the earlier format is this one record, and every release opens it.
      const changes = [
        { key: generationPointerKey, value: Uint8Array.of(empty) },
        { key: metaKey(empty), value: encodePortableMeta(freshMeta()) },
      ].sort((one, other) => compareBytes(one.key, other.key));
      this.commitThen(changes, done, () => this.deleteAllBut(empty, done, () => this.releasePages(done)));
    });
  }

  /** LMDB reuses the pages that a commit has freed only from the commit after the next, so one that changes nothing comes between. */
  private releasePages(done: (error: Error | null) => void): void {
    if (this.emptied.size === 0) return done(null);
    const pointer = this.backend.get(generationPointerKey);
    const value = pointer === undefined ? null : Uint8Array.from(pointer);
    this.commitThen([{ key: generationPointerKey, value }], done, () => done(null));
  }

  private deleteAllBut(kept: number, fail: (error: Error) => void, next: () => void): void {
    let keys: readonly Uint8Array[];
    try {
      keys = keysOfOtherGenerations(this.backend, kept, deletedRecords);
    } catch (error) {
      fail(toError(error));
      return;
    }
    for (const key of keys) this.emptied.add(key[0]);
    const changes = keys.map((key) => ({ key, value: null }));
    if (keys.length === 0) next();
    else this.commitThen(changes, fail, () => this.deleteAllBut(kept, fail, next));
  }

  private commitThen(changes: readonly Change[], fail: (error: Error) => void, next: () => void): void {
    this.whenIdle = () => (this.failure === null ? next() : fail(this.failure));
    this.startCommit((end) => this.backend.commit(changesOf(changes), end));
  }

  /** Takes the next bytes. Throws `corrupt` or `format` as soon as they cannot be right. */
  write(chunk: Uint8Array): void {
    this.parser.write(chunk);
    if (this.parser.batchBytes >= (this.isPaced ? pacedBytesMax : batchBytesMax)) this.commit();
  }

  /** See {@link SnapshotRestore.settle}. One call at a time. */
  settle(isLast: boolean, done: (error: Error | null) => void): void {
    this.isPaced = true;
    const { batchBytes, batchRecords } = this.parser;
    const isDue = isLast || batchBytes >= pacedBytesMin || batchRecords >= pacedRecordsMin;
    if (this.failure !== null || !isDue) {
      done(this.failure);
      return;
    }
    if (this.isCommitting) {
      this.whenIdle = () => this.settle(isLast, done);
      return;
    }
    if (batchRecords === 0) {
      this.convert(done);
      return;
    }
    this.startCommit((end) => this.backend.commit(changesOf(this.parser.takeBatch()), end));
    // The next part may arrive while this one is being committed; only the last is awaited.
    if (isLast) this.settle(true, done);
    else done(null);
  }

  /** Calls back when no commit is in progress. Nothing may be written afterwards. */
  leave(done: () => void): void {
    this.isLeft = true;
    if (this.isCommitting) this.whenIdle = done;
    else done();
  }

  /** Checks that everything came, commits the rest of it, and returns where the state is. */
  finish(): RestoredGeneration {
    if (this.damage !== null) throw this.damage;
    this.parser.finish();
    invariant(!this.isCommitting, "a part of the snapshot is still being written to disk");
    if (this.failure !== null) throw this.failure;
    this.commit();
    while (this.needsConversion) this.convertSome(10 * convertedRecords).buffer.commitNow();
    return { generation: this.generation, versions: this.versions };
  }

  private get generation(): number {
    return this.migration?.target ?? this.received;
  }

  private get needsConversion(): boolean {
    return this.parser.format === SnapshotFormat.portable && !this.isConverted;
  }

  /** Converts a snapshot that has arrived completely if it is portable, and opens it. Other work runs during the commits. */
  private convert(done: (error: Error | null) => void): void {
    try {
      this.parser.finish();
      while (this.versions === null && this.failure === null && !this.isLeft) {
        if (this.needsConversion) {
          const { buffer } = this.convertSome(convertedRecords);
          this.startCommit((end) => buffer.commit(end));
        } else if (this.emptied.has(this.generation)) break;
        else if (!this.openSome()) this.startCommit((end) => this.backend.commit(changesOf([]), end));
        if (!this.isCommitting) continue;
        this.whenIdle = () => this.convert(done);
        return;
      }
    } catch (error) {
      // The disk is not at fault, so `finish` reports it.
      this.damage = toError(error);
    }
    done(this.failure);
  }

  /** Returns whether the versions are open now. */
  private openSome(): boolean {
    this.opening ??= Versions.openInSteps(this.buffer, this.generation, this.tuning);
    const step = this.opening.next();
    if (step.done === true) this.versions = step.value;
    return step.done === true;
  }

  private convertSome(recordsMax: number): Migration {
    this.migration ??= new Migration(this.backend, this.received, this.tuning, this.current);
    this.isConverted = this.migration.step(recordsMax);
    return this.migration;
  }

  private startCommit(commit: (end: (error: Error | null) => void) => void): void {
    this.isCommitting = true;
    commit((error) => {
      this.isCommitting = false;
      if (error !== null)
        this.failure = new StoreError("io", `the snapshot was not stored: ${error.message}`, error);
      const next = this.whenIdle;
      this.whenIdle = null;
      next?.();
    });
  }

  private commit(): void {
    const batch = this.parser.takeBatch();
    if (batch.length > 0) this.backend.commitNow(changesOf(batch));
  }
}
