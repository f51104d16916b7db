/**
 * A member's directory while it is repaired: what is intact, the hard state, and the step that makes it a log again.
 */

import { type Entry, emptyConfState, type HardState, type SnapshotMetadata } from "@quorate/raft";
import { type Disk, type DiskFile, type DiskLock, isUnreadable, joinPath } from "../disk/disk.ts";
import { Fuse } from "../fuse.ts";
import { type Identity, logSeedOf } from "../identity.ts";
import {
  identityDraftName,
  parseSnapshotName,
  segmentName,
  snapshotName,
  spareName,
  viewOf,
} from "../layout.ts";
import { type BatchFrame, batchBytes, encodeBatch, type LogStart, partBytes } from "../log/batch-format.ts";
import { encodeSegmentHeader, segmentHeaderBytes, segmentSeed } from "../log/segment-header.ts";
import { readStates, StateFiles } from "../log/state-files.ts";
import { checkIdentity, commitIdentity, readIdentity } from "../recovery/initialization.ts";
import { removeIfThere, SnapshotFileReader } from "../snapshots/snapshot-file.ts";
import { type SnapshotDraft, SnapshotStore } from "../snapshots/snapshot-store.ts";
import { assertUse, StorageError } from "../storage-error.ts";
import { addToRuns, type EntryRun, endOfFragment, readRun, type StoredFragment } from "./entry-runs.ts";
import { keepDamaged } from "./kept-files.ts";
import { type Salvaged, salvage } from "./salvage.ts";

const readBytes = 256 * 1024;
const segmentBytesMax = 2 ** 31 - 1;
/** The file for entries from peers. If a crash leaves it behind, recovery removes it like any draft. */
const fetchedName = "draft-entries";

type Parts = {
  readonly disk: Disk;
  readonly directory: string;
  readonly identity: Identity;
  readonly isIdentityLost: boolean;
  readonly lock: DiskLock;
  readonly states: StateFiles;
  readonly salvaged: Salvaged;
};

/** Holds the directory's lock, and knows where the intact entries are. Every method may throw DiskError. @internal */
export class DamagedLog {
  /** See {@link Salvaged}. */
  readonly fragments: readonly StoredFragment[];
  /** A repair sets it to null if other files show that the log was longer. */
  last: LogStart | null;
  private readonly parts: Parts;
  private readonly logSeed: number;
  private readonly snapshots: SnapshotStore;
  private readonly damagedSnapshots = new Set<string>();
  private current: HardState;
  private fetched: { readonly file: DiskFile; bytes: number } | null = null;

  private constructor(parts: Parts) {
    const { disk, directory, identity, salvaged } = parts;
    this.parts = parts;
    this.fragments = salvaged.fragments;
    this.last = salvaged.last;
    this.current = salvaged.hardState;
    this.logSeed = logSeedOf(identity);
    const emit = (): void => undefined;
    const options = { disk, directory, identity, keep: 2, fuse: new Fuse(emit), now: () => 0, emit };
    this.snapshots = new SnapshotStore(options, [], null);
  }

  /** A directory that is missing, or has lost its identity, is taken to be that of `identity`. @throws StorageError `wrong-member`, `version` */
  static async open(disk: Disk, directory: string, identity: Identity): Promise<DamagedLog> {
    await disk.createDirectory(directory);
    const lock = await disk.lock(directory);
    try {
      const names = await disk.list(directory);
      const stored = await readIdentity(disk, directory, names).catch(async (error: unknown) => {
        if (!(error instanceof StorageError && ["wiped", "corrupt"].includes(error.code))) throw error;
        // With a draft, the directory still counts as empty if the repair is abandoned.
        if (error.code === "wiped" && !names.includes(identityDraftName)) {
          await (await disk.open(joinPath(directory, identityDraftName), "create")).close();
          await disk.syncDirectory(directory);
        }
        return null;
      });
      if (stored !== null) checkIdentity(directory, stored.identity, identity);
      const logSeed = logSeedOf(identity);
      const found = await readStates(disk, directory, logSeed);
      const salvaged = await salvage(disk, directory, logSeed, found);
      const states = await StateFiles.open(disk, directory, found, logSeed);
      return new DamagedLog({
        disk,
        directory,
        identity,
        isIdentityLost: stored === null,
        lock,
        states,
        salvaged,
      });
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  get hardState(): HardState {
    return this.current;
  }

  /** The entries of a run: about a mebibyte, or one batch. @throws StorageError `corrupt` if they were damaged after the salvage */
  read(run: EntryRun): Promise<readonly Entry[]> {
    return readRun(this.parts.disk, run);
  }

  /** Stores consecutive entries from a peer until {@link close}, without a sync. One call at a time. */
  async keep(entries: readonly Entry[]): Promise<readonly EntryRun[]> {
    const { disk, directory } = this.parts;
    const path = joinPath(directory, fetchedName);
    if (this.fetched === null) {
      await removeIfThere(disk, path);
      this.fetched = { file: await disk.open(path, "create"), bytes: 0 };
    }
    const { file, bytes: from } = this.fetched;
    const seed = segmentSeed(this.logSeed, 0);
    const frame = { segmentId: 0, segmentSeed: seed, hardState: this.current, sequence: 0, offset: 0 };
    this.fetched.bytes += await writeBatch(file, from, frame, entries);
    const extent = { path, seed, from, to: this.fetched.bytes };
    const runs: EntryRun[] = [];
    for (const { term, index } of entries) addToRuns(runs, term, index, extent);
    return runs;
  }

  /** Takes a later term or a vote at once, and resolves when both state files have it. */
  async promise(term: number, vote: number): Promise<void> {
    const { states, salvaged, disk, directory } = this.parts;
    this.current = { term, vote, commit: this.current.commit };
    const record = { ...salvaged.mark, hardState: this.current, sequence: salvaged.sequence };
    await Promise.all([states.write(record), states.write(record)]);
    await disk.syncDirectory(directory);
  }

  /** Reads all snapshots, and returns the intact ones, newest first. `onChunk` receives their contents, up to any damage. */
  async verifySnapshots(
    onChunk: (metadata: SnapshotMetadata, chunk: Uint8Array) => void,
  ): Promise<readonly SnapshotMetadata[]> {
    const { disk, directory } = this.parts;
    const intact: SnapshotMetadata[] = [];
    for (const name of (await disk.list(directory)).toReversed()) {
      if (parseSnapshotName(name) === null) continue;
      this.damagedSnapshots.add(name);
      let reader: SnapshotFileReader | null = null;
      try {
        reader = await SnapshotFileReader.open(disk, joinPath(directory, name), this.logSeed);
        const { metadata } = reader;
        if (name !== snapshotName(metadata.index, metadata.term)) continue;
        for (let offset = 0; offset < reader.trailer.totalBytes;) {
          const chunk = await reader.read(offset, readBytes);
          offset += chunk.length;
          onChunk(metadata, chunk);
        }
        this.damagedSnapshots.delete(name);
        intact.push(metadata);
      } catch (error) {
        if (!isUnreadable(error) && !(error instanceof StorageError && error.code === "corrupt")) throw error;
      } finally {
        await reader?.close();
      }
    }
    return intact;
  }

  /** Renames the snapshots that {@link verifySnapshots} found damaged, and returns the new paths. */
  keepDamagedSnapshots(number: number): Promise<readonly string[]> {
    const names = [...this.damagedSnapshots];
    this.damagedSnapshots.clear();
    return keepDamaged(this.parts.disk, this.parts.directory, names, number);
  }

  /** Starts a snapshot of committed state. @throws StorageError */
  beginSnapshot(metadata: SnapshotMetadata): Promise<SnapshotDraft> {
    return this.snapshots.begin(metadata);
  }

  /**
   * Makes `log` the whole log and `snapshot`, which must exist and lie within it, the only snapshot. Returns the paths of the damaged
   * files that it keeps. One rename replaces the log; after a crash at any other step, the repair starts again and loses nothing.
   */
  async replace(log: StoredFragment, snapshot: LogStart, number: number): Promise<readonly string[]> {
    const { disk, directory, salvaged } = this.parts;
    const kept: string[] = [];
    if (!this.has(log)) {
      // The state files may name a commit index that belongs to a torn batch.
      await this.promise(this.current.term, this.current.vote);
      await this.writeSegment(log);
      kept.push(...(await keepDamaged(disk, directory, salvaged.damaged, number)));
      for (const id of salvaged.segmentIds) await removeIfThere(disk, joinPath(directory, segmentName(id)));
    }
    for (const name of await disk.list(directory)) {
      if (parseSnapshotName(name) !== null && name !== snapshotName(snapshot.index, snapshot.term))
        await disk.remove(joinPath(directory, name));
    }
    await disk.syncDirectory(directory);
    await this.restoreIdentity();
    return kept;
  }

  /** Writes the identity file if it was lost. Only for an identity that checksums or peers have confirmed. */
  async restoreIdentity(): Promise<void> {
    const { disk, directory, identity, isIdentityLost } = this.parts;
    if (!isIdentityLost) return;
    const path = joinPath(directory, identityDraftName);
    await removeIfThere(disk, path);
    await commitIdentity(disk, directory, await disk.open(path, "create"), {
      identity,
      confState: emptyConfState,
    });
  }

  async close(): Promise<void> {
    const { disk, directory, states, lock } = this.parts;
    try {
      await this.fetched?.file.close();
      if (this.fetched !== null) await removeIfThere(disk, joinPath(directory, fetchedName));
    } finally {
      await states.close();
      await lock.release();
    }
  }

  /** Whether the segments are intact and hold all of `log`, so that they can stay. */
  private has(log: StoredFragment): boolean {
    const { before } = log;
    const { isWhole, fragments, last } = this.parts.salvaged;
    const end = endOfFragment(log);
    const start = fragments.at(-1)?.before;
    const isSame = last?.index === end.index && last.term === end.term;
    return isWhole && isSame && start?.index === before.index && start.term === before.term;
  }

  /** The segment's number leaves a gap, so that recovery takes all earlier segments for leftovers. */
  private async writeSegment({ before, runs }: StoredFragment): Promise<void> {
    const { disk, directory, salvaged } = this.parts;
    const id = Math.max(salvaged.segmentIds.at(-1) ?? 0, salvaged.mark.end?.segmentId ?? 0) + 2;
    const hardState = this.current;
    const firstSequence = salvaged.sequence + 1;
    const path = joinPath(directory, spareName);
    await removeIfThere(disk, path);
    const file = await disk.open(path, "create");
    try {
      const frame = { segmentId: id, segmentSeed: segmentSeed(this.logSeed, id), hardState };
      let offset = segmentHeaderBytes;
      for (const [count, run] of runs.entries()) {
        const entries = await this.read(run);
        offset += await writeBatch(
          file,
          offset,
          { ...frame, sequence: firstSequence + count, offset },
          entries,
        );
        assertUse(
          offset + segmentHeaderBytes <= segmentBytesMax,
          directory,
          `a repaired log of more than ${offset} bytes does not fit into a segment`,
        );
      }
      const sizeBytes = offset + segmentHeaderBytes;
      await file.preallocate(sizeBytes);
      await file.write(
        encodeSegmentHeader({ id, sizeBytes, firstSequence, last: before, hardState }, this.logSeed),
        0,
      );
      await file.datasync();
    } finally {
      await file.close();
    }
    await disk.rename(path, joinPath(directory, segmentName(id)));
    await disk.syncDirectory(directory);
  }
}

/** Returns the size of the batch. */
async function writeBatch(
  file: DiskFile,
  position: number,
  frame: BatchFrame,
  entries: readonly Entry[],
): Promise<number> {
  const part = { reset: null, entries };
  const bytes = new Uint8Array(batchBytes(partBytes(part)));
  encodeBatch(bytes, viewOf(bytes), frame, [part]);
  await file.write(bytes, position);
  return bytes.length;
}
