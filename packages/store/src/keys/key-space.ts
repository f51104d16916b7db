/**
 * The versioned key space: one writer, revisions, and what a revision changed.
 */

import { crc32c, successorOf } from "@quorate/foundation/bytes";
import type { BackendView } from "../backend/backend.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { costOfBytes, type Pace, rowBytes, type Steps, writtenKeys } from "../steps.ts";
import { invariant } from "../store-error.ts";
import { CountCache } from "./count-cache.ts";
import { type IndexEntry, isLive } from "./index-entry.ts";
import type { KeyRange } from "./key-range.ts";
import { deletedKeyValue, type KeyValue } from "./key-value.ts";
import type { Lessor } from "./lessor.ts";
import { recordHeadBytesMax, tombstone, writeRecordHead } from "./portable-layout.ts";
import { type LiveSlot, type SlotRun, VersionReader } from "./version-reader.ts";
import type { Versions } from "./versions.ts";

/** Only stores that count from the time in microseconds skip revisions without a compaction. */
export const clockRevisionMin = 2 ** 50;

/** Counters of the key space that are stored with it. */
export type KeySpaceCounters = {
  /** Current revision; 1 in a fresh store. */
  revision: number;
  /** Revision up to which superseded versions are forgotten; −1 before the first compaction, as etcd reports it. */
  compactRevision: number;
  /** Running CRC32C of everything that was ever applied. */
  applyDigest: number;
};

/** A change that a command has made. */
export type AppliedChange = {
  /** The new version; `version` is 0 for a deletion. Its bytes belong to the command: copy them to keep them. */
  readonly kv: KeyValue;
  /** The sequence number of the version that it superseded; 0 if the key did not exist. */
  readonly previous: number;
};

/** What a put writes. */
export type PutContents = {
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly isEncrypted: boolean;
};

/** A long value enters the digest in slices of this size. */
const sliceBytes = 1024 * 1024;

const recordHead = new Uint8Array(recordHeadBytesMax);

type Aside = { changes: number; applyDigest: number; versions: Versions; reader: VersionReader };

/** The source of a read: the current state, or a pinned one. */
export type ReadableKeys = {
  readonly reader: VersionReader;
  readonly revision: number;
  readonly compactRevision: number;
  /** Revision that a reader inside of the running command sees: the coming one as soon as something was written. */
  readonly visibleRevision: number;
  /** See `idle-revisions.ts`. */
  readonly idleRevisions: readonly number[];
};

/**
 * Whether a raise that kept the history has passed over a revision. Only another cluster can have had it, so it counts as compacted.
 * Throws `corrupt`.
 */
export function isSkipped(keys: Omit<ReadableKeys, "visibleRevision">, revision: number): boolean {
  return revision >= clockRevisionMin && isInGap(keys, revision);
}

/**
 * Like {@link isSkipped}, but also for the lower revisions that a restore has passed over. Commands must not depend on it, because logs
 * and members of earlier releases have the narrower rule. Throws `corrupt`.
 */
export function isPassedOver(keys: Omit<ReadableKeys, "visibleRevision">, revision: number): boolean {
  const mayBeLost =
    revision > 1 && keys.revision >= clockRevisionMin && !keys.idleRevisions.includes(revision);
  return mayBeLost && isInGap(keys, revision);
}

/** The revision to which a restore has raised the store, given one that it has passed over. Throws `corrupt`. */
export function endOfGap(keys: Omit<ReadableKeys, "visibleRevision">, revision: number): number {
  const { log } = keys.reader;
  return (log.seek(log.after(revision))?.modRevision ?? keys.revision + 1) - 1;
}

function isInGap(keys: Omit<ReadableKeys, "visibleRevision">, revision: number): boolean {
  if (revision <= keys.compactRevision || revision >= keys.revision) return false;
  const { log } = keys.reader;
  return (log.seek(log.after(revision - 1))?.modRevision ?? keys.revision + 1) > revision + 1;
}

/** Keys, versions and revisions. Writes happen inside of a revision: `put`/`deleteRuns`, then `seal`. */
export class KeySpace implements ReadableKeys {
  /** While a command is suspended, these two are copies from before it. */
  versions: Versions;
  reader: VersionReader;
  readonly counters: KeySpaceCounters;
  idleRevisions: readonly number[] = [];
  private readonly buffer: WriteBuffer;
  private readonly lessor: Lessor;
  private readonly counts = new CountCache();
  /** How many keys the running command has changed, and the changes that were not taken yet. */
  private changes = 0;
  private applied: AppliedChange[] = [];
  /** While a command is suspended: its changes so far. While it runs: the state that readers see in between. */
  private aside: Aside | null = null;

  constructor(buffer: WriteBuffer, versions: Versions, lessor: Lessor, counters: KeySpaceCounters) {
    this.buffer = buffer;
    this.versions = versions;
    this.lessor = lessor;
    this.reader = new VersionReader(versions, this.counts);
    this.counters = counters;
  }

  get revision(): number {
    return this.counters.revision;
  }

  get compactRevision(): number {
    return this.counters.compactRevision;
  }

  /** Revision that a reader inside of the running command sees: the coming one as soon as something was written. */
  get visibleRevision(): number {
    return this.changes === 0 ? this.counters.revision : this.counters.revision + 1;
  }

  /** The keys as they are now, through a view that was pinned now. */
  pinned(view: BackendView): ReadableKeys {
    const { revision, compactRevision, idleRevisions } = this;
    const reader = new VersionReader(this.versions.clone(view), this.counts);
    return { reader, revision, compactRevision, visibleRevision: revision, idleRevisions };
  }

  /** What the running command has changed since this was called last. */
  takeChanges(): readonly AppliedChange[] {
    const { applied } = this;
    this.applied = [];
    return applied;
  }

  /** Writes a version of a key in the coming revision. `before` is the key's present entry. */
  put(key: Uint8Array, before: IndexEntry | null, contents: PutContents): void {
    const kv = this.nextVersion(key, before, contents);
    this.write(kv, before, crc32c(kv.value, digestOfHead(kv, this.counters.applyDigest)));
  }

  /** As {@link put}, for a long value, which enters the digest in steps. */
  *putInSteps(key: Uint8Array, before: IndexEntry | null, contents: PutContents, pace: Pace): Steps<void> {
    const kv = this.nextVersion(key, before, contents);
    let digest = digestOfHead(kv, this.counters.applyDigest);
    for (let at = 0; at < kv.value.length; at += sliceBytes) {
      const slice = kv.value.subarray(at, at + sliceBytes);
      digest = crc32c(slice, digest);
      if (pace.spend(costOfBytes(slice.length))) yield;
    }
    this.write(kv, before, digest);
  }

  /**
   * Replaces the ciphertext of a stored version. This is invisible: it is not a change, and the version keeps its
   * identity. A version that compaction has made invisible is left alone.
   */
  reencrypt(key: Uint8Array, modRevision: number, value: Uint8Array): void {
    const sequence = this.reader.sequenceOf(key, modRevision, this.compactRevision);
    if (sequence !== 0) this.versions.log.replaceValue(sequence, value);
  }

  /**
   * Deletes live keys in the coming revision: the first of them, then those that `find` finds from a key on. Returns how
   * many they were, and adds their last versions to `lastVersions` in that order.
   */
  *deleteRuns(
    first: SlotRun,
    find: (from: Uint8Array) => SlotRun,
    pace: Pace,
    lastVersions?: KeyValue[],
  ): Steps<number> {
    let deleted = 0;
    for (let run = first; ; run = find(run.next)) {
      for (const { key, entry } of run.slots) {
        if (lastVersions !== undefined && pace.wantsRows) {
          const kv = this.reader.version(entry.sequence, key);
          if (pace.keep(rowBytes(kv))) lastVersions.push(kv);
        }
        this.versions.index.set(key, this.bury(key, entry), true);
      }
      deleted += run.slots.length;
      if (run.next === null) return deleted;
      if (pace.spend(run.cost)) yield;
    }
  }

  /** Deletes the live keys of a range in the coming revision, a block of the index at a time. Returns how many they were. */
  *deleteMany({ low, high }: KeyRange, pace: Pace): Steps<number> {
    const before = this.changes;
    for (let from: Uint8Array | null = low; from !== null;) {
      const { cost, next } = this.versions.index.deleteInBlock({ low: from, high }, this.bury);
      from = next;
      if (from !== null && pace.spend(cost)) yield;
    }
    return this.changes - before;
  }

  /** The first keys of a lease from a key on. */
  leased(id: bigint, from: Uint8Array): SlotRun {
    const slots: LiveSlot[] = [];
    let cost = 0;
    for (const key of this.lessor.someKeys(id, from, writtenKeys)) {
      const entry = this.reader.index.get(key);
      if (isLive(entry)) slots.push({ key, entry });
      cost += 1 + costOfBytes(entry?.valueBytes ?? 0);
      if (cost >= writtenKeys) return { slots, cost, next: successorOf(key) };
    }
    return { slots, cost, next: null };
  }

  /**
   * Sets aside the running command's changes: until {@link resume}, readers see the state before it, and commits
   * exclude it. Call it before the command's first write, and whenever the command is interrupted.
   */
  suspend(): void {
    if (this.aside === null) {
      invariant(this.changes === 0, "a command was interrupted after it had begun to write");
      // The command keeps the original, which becomes the state again when the command ends.
      const versions = this.versions.clone(this.buffer);
      const { applyDigest } = this.counters;
      this.aside = { changes: 0, applyDigest, versions, reader: new VersionReader(versions, this.counts) };
      this.buffer.openDraft();
    }
    this.exchange(this.aside);
    this.buffer.closeDraft();
  }

  /** Resumes the interrupted command. */
  resume(): void {
    if (this.aside === null) return;
    this.exchange(this.aside);
    this.buffer.openDraft();
  }

  /** Ends the command. If it changed something, that is a new revision: returns the changes that were not taken, or null. */
  seal(): readonly AppliedChange[] | null {
    if (this.aside !== null) {
      this.buffer.takeDraft();
      this.aside = null;
    }
    if (this.changes === 0) return null;
    this.changes = 0;
    this.counters.revision++;
    return this.takeChanges();
  }

  private exchange(aside: Aside): void {
    const { counters } = this;
    [this.changes, aside.changes] = [aside.changes, this.changes];
    [counters.applyDigest, aside.applyDigest] = [aside.applyDigest, counters.applyDigest];
    [this.versions, aside.versions] = [aside.versions, this.versions];
    [this.reader, aside.reader] = [aside.reader, this.reader];
  }

  private nextVersion(key: Uint8Array, before: IndexEntry | null, contents: PutContents): KeyValue {
    const { value, lease } = contents;
    const modRevision = this.counters.revision + 1;
    const createRevision = isLive(before) ? before.createRevision : modRevision;
    const version = (before?.version ?? 0) + 1;
    if (!contents.isEncrypted) return { key, value, createRevision, modRevision, version, lease };
    return { key, value, createRevision, modRevision, version, lease, sealed: true };
  }

  /** Deletes a key, except in the index. Returns its new entry. */
  private readonly bury = (key: Uint8Array, before: IndexEntry): IndexEntry => {
    const kv = deletedKeyValue(key, this.counters.revision + 1);
    const entry = this.versions.appendToLog(kv, before);
    this.noteChange(kv, before, crc32c(tombstone, crc32c(key, this.counters.applyDigest)));
    return entry;
  };

  private write(kv: KeyValue, before: IndexEntry | null, applyDigest: number): void {
    this.versions.append(kv, before);
    this.noteChange(kv, before, applyDigest);
  }

  private noteChange(kv: KeyValue, before: IndexEntry | null, applyDigest: number): void {
    this.lessor.move(kv.key, before?.lease ?? 0n, kv.lease);
    this.counters.applyDigest = applyDigest;
    this.changes++;
    const change = { kv, previous: isLive(before) ? before.sequence : 0 };
    // Mostly there is one: an array that is made with it has no room for sixteen more.
    if (this.applied.length === 0) this.applied = [change];
    else this.applied.push(change);
  }
}

/** Continues a digest over a version without its value. Members of all releases compare the digest, so its input must not change. */
export function digestOfHead(kv: KeyValue, digest: number): number {
  return crc32c(
    recordHead,
    crc32c(kv.key, digest),
    0,
    writeRecordHead(recordHead, 0, kv, kv.sealed === true),
  );
}
