/**
 * The durable log of one member, and the main entry point of this package.
 */

import {
  type ConfState,
  type Entry,
  type HardState,
  noData,
  noEntries,
  type Snapshot,
  type SnapshotMetadata,
  type Storage,
} from "@quorate/raft";
import { type Disk, type DiskFile, type DiskLock, joinPath } from "./disk/disk.ts";
import type { RecoveryWarning, StorageEventSink } from "./event.ts";
import { Fuse } from "./fuse.ts";
import { type Identity, logSeedOf } from "./identity.ts";
import { segmentName, spareName } from "./layout.ts";
import { LogIndex } from "./log/log-index.ts";
import { LogWriter } from "./log/log-writer.ts";
import { scrubSegments } from "./log/segment-scrub.ts";
import { type OpenSegment, SegmentSet, segmentSizes } from "./log/segment-set.ts";
import type { StateFiles } from "./log/state-files.ts";
import {
  checkIdentity,
  initializeDirectory,
  isMissing,
  readIdentity,
  wiped,
} from "./recovery/initialization.ts";
import { type Recovered, recover } from "./recovery/recovery.ts";
import { removeLeftovers, repairSegment, repairStates } from "./recovery/repair.ts";
import {
  type SnapshotDraft,
  type SnapshotOffer,
  type SnapshotReader,
  type SnapshotReceiver,
  SnapshotStore,
} from "./snapshots/snapshot-store.ts";
import { surveySnapshots } from "./snapshots/snapshot-survey.ts";
import { asStorageError, assertUse, StorageError } from "./storage-error.ts";
import type { Volume } from "./volume.ts";

const mebibyte = 1024 * 1024;

/** Settings of `LogStore.open()`. */
export type LogStoreOptions = {
  /** Whose directory it must be. */
  readonly identity: Identity;
  /** Bytes of a segment; default 64 MiB. A member uses smaller ones on a small volume. A multiple of 512. */
  readonly segmentBytes?: number;
  /** Bytes of records that are put into one batch if more than one append waits; default 4 MiB. */
  readonly batchBytesMax?: number;
  /** The maximum bytes of queued records, beyond which appends fail with `busy`; default 256 MiB. */
  readonly queueBytesMax?: number;
  /** Bytes of entries kept in memory (data plus 96 each); older ones are read from disk. Default 64 MiB. Committed entries are evicted above 8 MiB. */
  readonly cacheBytesMax?: number;
  /**
   * Number of entries kept in memory; default 20,000: a second of a busy cluster. Small entries cost several times their data,
   * and would add up for most of an hour until they met the bound in bytes.
   */
  readonly cacheEntriesMax?: number;
  /** Snapshots kept, the latest included; default 2. */
  readonly snapshotsKept?: number;
  /** A monotonic clock in milliseconds, for the durations in events. Default: always 0. */
  readonly now?: () => number;
  readonly events?: StorageEventSink | undefined;
  /** The account of the directory's volume. With it, segments follow the free space, and an append waits for room. @internal */
  readonly volume?: Volume;
};

/** The hard state and entries of one write. */
export type LogWrite = {
  /** Term, vote and commit, if they changed. */
  readonly hardState: HardState | null;
  /** Entries; they replace the stored entries from the first one's index on. */
  readonly entries: readonly Entry[];
  /** Whether a change of the commit index alone is worth a write; default false. Anything else always is. */
  readonly mustSync?: boolean;
};

type LogStoreDeps = {
  readonly disk: Disk;
  readonly directory: string;
  readonly logSeed: number;
  readonly lock: DiskLock;
  readonly fuse: Fuse;
  readonly index: LogIndex;
  readonly segments: SegmentSet;
  readonly states: StateFiles;
  readonly snapshots: SnapshotStore;
  readonly writer: LogWriter;
  readonly confState: ConfState;
  readonly recovered: Recovered;
  readonly volume: Volume | undefined;
};

/**
 * The durable Raft log, hard state and snapshots of one member; see the README. Open one per data directory; a lock
 * enforces this.
 */
export class LogStore {
  /** Snapshots: list, open, receive. */
  readonly snapshots: SnapshotStore;
  /** The core's synchronous view: shows a write from the moment it is durable. */
  readonly storage: Storage;
  /** What recovery had to deal with. */
  readonly warnings: readonly RecoveryWarning[];
  /** @internal */
  readonly volume: Volume | undefined;
  private readonly deps: LogStoreDeps;
  private readonly untrack: readonly ((() => void) | undefined)[];
  private closing: Promise<void> | null = null;

  private constructor(deps: LogStoreDeps) {
    this.deps = deps;
    this.snapshots = deps.snapshots;
    this.warnings = deps.recovered.warnings;
    this.storage = makeView(deps);
    this.volume = deps.volume;
    const { segments } = deps;
    this.untrack = [
      deps.volume?.track("log", () => segments.bytesOf(0, Infinity) + segments.spareBytes),
      deps.volume?.track("snapshots", () => deps.snapshots.totalBytes),
    ];
  }

  /**
   * Creates the data directory of a new member. Call it once, before the first {@link open}.
   * @throws StorageError `exists`, `locked`, `full`, `io`
   */
  static async initialize(
    disk: Disk,
    directory: string,
    options: {
      readonly identity: Identity;
      readonly confState?: ConfState;
      readonly segmentBytes?: number;
    } & Pick<LogStoreOptions, "volume">,
  ): Promise<void> {
    const { segmentBytes = 64 * mebibyte } = options;
    checkSegmentBytes(directory, segmentBytes);
    await typed(async () => {
      await disk.createDirectory(directory);
      const lock = await disk.lock(directory);
      try {
        const { regularBytes } = segmentSizes({ volume: options.volume, segmentBytes });
        await initializeDirectory(disk, directory, options, regularBytes);
      } finally {
        await lock.release();
      }
    });
  }

  /**
   * Recovers the log and opens it for writing.
   * @throws StorageError `wiped`, `wrong-member`, `corrupt`, `version`, `locked`, `full`, `io`; then nothing is open
   */
  static open(disk: Disk, directory: string, options: LogStoreOptions): Promise<LogStore> {
    checkSegmentBytes(directory, options.segmentBytes ?? 64 * mebibyte);
    return typed(async () => {
      let lock: DiskLock;
      try {
        await disk.list(directory);
        lock = await disk.lock(directory);
      } catch (error) {
        throw isMissing(error) ? wiped(directory) : error;
      }
      const opened: { close(): Promise<void> }[] = [];
      try {
        const store = new LogStore(await openDeps(disk, directory, lock, options, opened));
        await store.completeReset();
        return store;
      } catch (error) {
        for (const one of opened) await one.close().catch(() => undefined);
        await lock.release();
        throw error;
      }
    });
  }

  /**
   * The location of a log that may not exist yet: `open` gives null if there is none, `create` makes a new one and
   * opens it. Either throws what {@link open} and {@link initialize} throw.
   */
  static place(
    disk: Disk,
    directory: string,
    options: LogStoreOptions,
  ): { readonly open: () => Promise<LogStore | null>; readonly create: () => Promise<LogStore> } {
    return {
      async open() {
        try {
          return await LogStore.open(disk, directory, options);
        } catch (error) {
          if (error instanceof StorageError && error.code === "wiped") return null;
          throw error;
        }
      },
      async create() {
        await LogStore.initialize(disk, directory, options);
        return LogStore.open(disk, directory, options);
      },
    };
  }

  /** For messages. @internal */
  get directory(): string {
    return this.deps.directory;
  }

  /** When the write in flight was begun, by the caller's clock; null if there is none. For a watchdog. */
  get busySince(): number | null {
    return this.deps.writer.busySince;
  }

  /** The error with which every call now fails, or null. */
  get error(): StorageError | null {
    return this.deps.fuse.error;
  }

  /**
   * Appends, and resolves when the data is durable. Appends may overlap: they become durable in order, in batches, and
   * resolve in order. A commit index on its own is deferred to the next write; that call resolves with the preceding
   * appends.
   * @throws StorageError `busy`, `misuse` (nothing changed); `io`, `full` (every later call fails too)
   */
  append({ hardState, entries, mustSync = false }: LogWrite): Promise<void> {
    return this.deps.writer.append({ hardState, entries, mustSync, reset: null, snapshot: null });
  }

  /**
   * Writes the durable mark, unless a write is in flight or the mark is current. Call it when the member has been idle
   * for a moment: afterwards, even corruption in the last batch can be distinguished from a torn write.
   */
  confirm(): Promise<void> {
    return this.deps.writer.confirm();
  }

  /**
   * Tries to prepare the next segment. False means that the disk is (almost) full, and the member should reject
   * proposals until this succeeds.
   */
  reserve(): Promise<boolean> {
    return this.deps.segments.prepareSpare(true);
  }

  /**
   * Forgets the log up to and including `index`. Whole segments are removed.
   * @throws StorageError `misuse` unless a durable snapshot covers it
   */
  async compact(index: number): Promise<void> {
    const { fuse, snapshots, segments, index: entries, directory } = this.deps;
    const covered = snapshots.latest?.index ?? 0;
    assertUse(
      index <= covered,
      directory,
      `the log must not be compacted to ${index}: snapshots reach ${covered}`,
    );
    assertUse(
      index <= entries.lastIndex,
      directory,
      `the log ends at ${entries.lastIndex} and cannot be compacted to ${index}`,
    );
    entries.compactTo(index);
    await fuse.guard(() => segments.removeUpTo(index), ["io", "full", "not-found"]);
  }

  /** About how many bytes of log there are from the entry at `index` to the end; 0 behind the end. */
  bytesFrom(index: number): number {
    return this.deps.index.bytesFrom(index, this.deps.segments.bytesOf);
  }

  /**
   * `roomBytes` can be appended before only the log's reserve is left. `owedBytes` is what the next segment will take of the free space.
   * It costs a system call. @internal
   */
  measure(): { readonly roomBytes: number; readonly owedBytes: number } {
    const { segments, writer } = this.deps;
    const { availableBytes, regularBytes, floorBytes } = segments.sizes;
    const { spareBytes } = segments;
    const roomBytes = availableBytes + spareBytes + writer.leftBytes - floorBytes;
    return { roomBytes, owedBytes: spareBytes === 0 ? regularBytes : 0 };
  }

  /** The size of the files that a compaction up to `index` would remove. @internal */
  removableBytes(index: number): number {
    return this.deps.segments.removableBytes(index);
  }

  /**
   * Prepares the reserve, and gives up segments that were sized for a volume with more room. A compaction can then remove the current one.
   * @throws StorageError as {@link append} @internal
   */
  async shrink(): Promise<void> {
    const { segments, writer } = this.deps;
    await segments.shrinkSpare();
    if (!(await this.reserve()) || this.volume?.isAwaited === true) return;
    if (segments.current.sizeBytes <= 2 * segments.sizes.regularBytes) return;
    writer.endsSegment = true;
    await this.append({ hardState: null, entries: noEntries, mustSync: true });
    await this.keepSpare();
  }

  /** Prepares the next segment early, as room that {@link shrink} can give back. Never rejects. @internal */
  async keepSpare(): Promise<void> {
    if (this.error === null) await this.deps.segments.keepSpare();
  }

  /** Begins to make a snapshot of the state machine; its last entry must have been applied, so it is committed. */
  beginSnapshot(metadata: SnapshotMetadata): Promise<SnapshotDraft> {
    return this.snapshots.begin(metadata);
  }

  /** Starts or resumes receiving a snapshot. The snapshot takes effect only when it is installed. */
  receiveSnapshot(offer: SnapshotOffer): Promise<SnapshotReceiver> {
    return this.snapshots.receive(offer);
  }

  /** See {@link SnapshotStore.bytesOf}. @internal */
  snapshotBytes(place: Pick<SnapshotMetadata, "index" | "term">, part: "whole" | "partial"): number {
    return this.snapshots.bytesOf(place, part);
  }

  /** See {@link SnapshotStore.prune}. @internal */
  pruneSnapshots(spared: Pick<SnapshotMetadata, "index" | "term"> | null): Promise<boolean> {
    return this.snapshots.prune(spared);
  }

  /** Opens a snapshot for sending. */
  openSnapshot(snapshot: Snapshot): Promise<SnapshotReader> {
    return this.snapshots.open(snapshot);
  }

  /** The content of a snapshot, chunk by chunk, checked. */
  read(snapshot: Snapshot): AsyncIterable<Uint8Array> {
    return this.snapshots.read(snapshot);
  }

  /**
   * Returns two scans that verify what is durable now: the segments, and the latest snapshot. Each yields the bytes of a step, and throws
   * StorageError `corrupt` or DiskError at the first damage, which does not stop the log. End a scan with `return` to close its file.
   */
  scrub(): readonly AsyncGenerator<number, void>[] {
    const { disk, directory, logSeed, segments, writer } = this.deps;
    const log = { disk, directory, logSeed, segmentIds: segments.ids, lastSequence: writer.lastSequence };
    return [scrubSegments(log), this.snapshots.scrub()];
  }

  /**
   * Lets a received snapshot, which is durable, take the place of the log: everything before and behind it is dropped.
   * @throws StorageError `misuse` if it was not received, or is older than the latest
   */
  async install({ metadata }: Snapshot, hardState: HardState | null): Promise<void> {
    const { directory, writer, snapshots, segments, fuse } = this.deps;
    const { index, term } = metadata;
    assertUse(snapshots.has(metadata), directory, `snapshot ${index}/${term} was not received`);
    const latest = snapshots.latest?.index ?? 0;
    assertUse(index >= latest, directory, `snapshot ${index} is older than the latest, ${latest}`);
    const before = hardState ?? writer.hardState;
    const isLater = term > before.term;
    const settled = {
      term: isLater ? term : before.term,
      vote: isLater ? 0 : before.vote,
      commit: Math.max(before.commit, index),
    };
    await writer.append({
      hardState: settled,
      entries: noEntries,
      mustSync: true,
      reset: { index, term },
      snapshot: metadata,
    });
    await fuse.guard(async () => {
      await snapshots.retain();
      await segments.removeUpTo(index);
    }, ["io", "full", "not-found"]);
  }

  /**
   * Waits for disk operations in flight, writes the durable mark, and releases all resources. Later calls fail with `closed`.
   */
  close(): Promise<void> {
    this.closing ??= typed(() => this.shutDown());
    return this.closing;
  }

  private async shutDown(): Promise<void> {
    const { fuse, writer, states, segments, lock, directory } = this.deps;
    const remedy = "Open it again";
    for (const untrack of this.untrack) untrack?.();
    const end = (): Promise<void> => {
      fuse.blow(new StorageError("closed", { file: directory, what: "the log was closed", remedy }));
      return states.close();
    };
    // A snapshot or a compaction in progress would otherwise rename or remove the files of the directory's next owner.
    const steps = [
      () => writer.drain(),
      end,
      () => fuse.settled(),
      () => segments.close(),
      () => lock.release(),
    ];
    const errors: unknown[] = [];
    for (const step of steps) await step().catch((error: unknown) => errors.push(error));
    if (errors.length > 0) throw errors[0];
  }

  /** A snapshot was received, or restored to, and the process ended before the log knew. */
  private async completeReset(): Promise<void> {
    const { recovered, writer } = this.deps;
    const { snapshot, needsReset, hardState } = recovered;
    if (!needsReset || snapshot === null) return;
    const reset = { index: snapshot.index, term: snapshot.term };
    await writer.append({ hardState, entries: noEntries, mustSync: true, reset, snapshot });
  }
}

async function openDeps(
  disk: Disk,
  directory: string,
  lock: DiskLock,
  options: LogStoreOptions,
  opened: { close(): Promise<void> }[],
): Promise<LogStoreDeps> {
  const { identity, now = () => 0, segmentBytes = 64 * mebibyte } = options;
  const emit: StorageEventSink = options.events ?? (() => undefined);
  const names = await disk.list(directory);
  const { identity: found, confState } = await readIdentity(disk, directory, names);
  checkIdentity(directory, found, identity);
  const logSeed = logSeedOf(identity);
  const survey = await surveySnapshots(disk, directory, names, logSeed);
  let segments: SegmentSet | null = null;
  const index = new LogIndex(
    (id, buffer, position) => segments?.read(id, buffer, position) ?? "io",
    options.cacheBytesMax ?? 64 * mebibyte,
    options.cacheEntriesMax ?? 20_000,
  );
  const recovered = await recover({ disk, directory, logSeed, names, snapshots: survey, index });
  const files = await openSegments(disk, directory, recovered, opened);
  // A killed process may have left an unsynced directory entry, on which later writes depend.
  await disk.syncDirectory(directory);
  await repairSegment((files.at(-1) as { file: DiskFile }).file, recovered);
  const states = await repairStates(disk, directory, recovered, logSeed);
  opened.push(states);
  segments = new SegmentSet({ disk, directory, logSeed, segmentBytes, volume: options.volume, emit }, files);
  const keepsSpare = names.includes(spareName) && (await segments.adoptSpare());
  const others = keepsSpare ? names.filter((name) => name !== spareName) : names;
  const sizes = new Map(survey.sizes);
  for (const name of await removeLeftovers(disk, directory, others, recovered)) sizes.delete(name);
  const fuse = new Fuse(emit);
  const snapshots = new SnapshotStore(
    { disk, directory, identity, keep: options.snapshotsKept ?? 2, sizes, fuse, now, emit },
    survey.valid,
    recovered.snapshot,
  );
  const writer = new LogWriter({
    segments,
    states,
    index,
    fuse,
    directory,
    endOffset: recovered.endOffset,
    sequence: recovered.sequence,
    written: recovered.written,
    hardState: recovered.hardState,
    batchBytesMax: options.batchBytesMax ?? 4 * mebibyte,
    queueBytesMax: options.queueBytesMax ?? 256 * mebibyte,
    now,
    emit,
    onReset: (metadata) => snapshots.adopt(metadata),
  });
  const { warnings } = recovered;
  emit({
    kind: "opened",
    warnings,
    firstIndex: index.firstIndex,
    lastIndex: index.lastIndex,
    segments: files.length,
  });
  return {
    logSeed,
    disk,
    directory,
    lock,
    fuse,
    index,
    segments,
    states,
    snapshots,
    writer,
    confState,
    recovered: { ...recovered, unproven: null },
    volume: options.volume,
  };
}

async function openSegments(
  disk: Disk,
  directory: string,
  { segments }: Recovered,
  opened: { close(): Promise<void> }[],
): Promise<readonly OpenSegment[]> {
  const files: OpenSegment[] = [];
  for (const [position, { header }] of segments.entries()) {
    const mode = position === segments.length - 1 ? "write" : "read";
    const file = await disk.open(joinPath(directory, segmentName(header.id)), mode);
    opened.push(file);
    files.push({ id: header.id, file, sizeBytes: header.sizeBytes, lastIndexBefore: header.last.index });
  }
  return files;
}

function makeView({ index, snapshots, writer, confState }: LogStoreDeps): Storage {
  return {
    initialState: () => ({
      hardState: writer.hardState,
      confState: snapshots.latest?.confState ?? confState,
    }),
    entries: (lo, hi, bytesMax) => index.entries(lo, hi, bytesMax),
    term: (at) => index.term(at),
    firstIndex: () => index.firstIndex,
    lastIndex: () => index.lastIndex,
    snapshot: () =>
      snapshots.latest === null
        ? { metadata: { index: 0, term: 0, confState }, data: noData }
        : snapshots.reference(snapshots.latest),
  };
}

function checkSegmentBytes(directory: string, segmentBytes: number): void {
  const isGood = Number.isSafeInteger(segmentBytes) && segmentBytes % 512 === 0;
  assertUse(
    isGood && segmentBytes >= 1024 && segmentBytes < 2 ** 31,
    directory,
    `a segment size of ${segmentBytes} bytes is out of range`,
  );
}

async function typed<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw asStorageError(error);
  }
}
