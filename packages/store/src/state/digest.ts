/**
 * Digests of the state at a revision. They read a pinned view step by step, so that a large state can be hashed across
 * event-loop iterations, and depend on nothing but what is visible: not on flushing, batching, physical compaction or
 * the backend.
 */

import {
  ByteWriter,
  crc32c,
  noBytes,
  varintBytesMax,
  writeU64be,
  writeVarint,
} from "@quorate/foundation/bytes";
import type { PinnedView } from "../backend/backend.ts";
import { IndexCursor } from "../keys/index-cursor.ts";
import { Table } from "../keys/key-layout.ts";
import type { ReadableKeys } from "../keys/key-space.ts";
import type { VersionLog } from "../keys/version-log.ts";
import { newest, type VersionReader } from "../keys/version-reader.ts";
import type { VersionRecord } from "../keys/version-record.ts";
import { VisibleVersions } from "../keys/visible-versions.ts";
import { type DigestJob, jobOf } from "../steps.ts";
import type { Hasher } from "./sha256.ts";

/** Result of HashKV. */
export type KvHash = {
  /** CRC32C of the keys that live at a revision: the same before and after that is compacted. Never 0, not even without keys. */
  readonly hash: number;
  /** The compacted revision when the hash was made. */
  readonly compactRevision: number;
  readonly hashRevision: number;
  /**
   * CRC32C of all versions that are visible up to the revision, which can be compared under the same compacted revision only.
   * Members compare it, also with members of other versions of this program: what goes into it must stay as it is.
   */
  readonly historyHash?: number;
  /**
   * How often values were re-encrypted in place, if ever. Re-encryption changes both hashes identically on all members,
   * so hashes with different counts are not comparable.
   */
  readonly resealings?: number;
};

/** Bytes of a value that take as long as a version does otherwise. */
const versionBytes = 1024;
/** Longer values are hashed in slices. */
const sliceBytes = 1024 * 1024;
const batchBytes = 8192;

/** What to read or to hash a value costs, in versions. */
function costOf(valueBytes: number): number {
  return 1 + Math.floor(valueBytes / versionBytes);
}

/** Starts a {@link KvHash} over pinned keys. Closes `view`, which they read. */
export function kvHashJob(
  view: PinnedView,
  { reader, compactRevision }: ReadableKeys,
  revision: number,
  resealings: number,
  withHistory: boolean | "only",
): DigestJob<KvHash> {
  const hasher = new KvHasher(
    reader,
    revision,
    withHistory ? new VisibleVersions(reader, revision, compactRevision) : null,
    withHistory !== "only",
  );
  const result = (): KvHash => ({
    ...{
      hash: (withHistory === "only" ? hasher.history : hasher.living).flush(),
      compactRevision,
      hashRevision: revision,
    },
    ...(withHistory ? { historyHash: hasher.history.flush() } : {}),
    ...(resealings === 0 ? {} : { resealings }),
  });
  return { step: (versionsMax) => hasher.step(versionsMax), result, close: () => view.close() };
}

/** A class, because V8 would optimize closures again for each job. */
class KvHasher {
  readonly living = new BatchedCrc(crc32c(Uint8Array.of(Table.current)));
  readonly history = new BatchedCrc(0);
  private readonly reader: VersionReader;
  private readonly revision: number;
  private readonly keys: IndexCursor;
  private readonly hashesLiving: boolean;
  /** Null if only the live keys are hashed. */
  private readonly versions: VisibleVersions | null;
  /** The unhashed remainder of a long value, and whether its key has no later version. */
  private rest = noBytes;
  private isLiving = true;

  constructor(
    reader: VersionReader,
    revision: number,
    versions: VisibleVersions | null,
    hashesLiving: boolean,
  ) {
    this.hashesLiving = hashesLiving;
    this.reader = reader;
    this.revision = revision;
    this.keys = new IndexCursor(reader.index, { low: noBytes, high: null }, false, true);
    this.versions = versions;
  }

  step(versionsMax: number): boolean {
    const { log } = this.reader;
    const costBefore = log.searchCost;
    for (let spent = 0; spent + log.searchCost - costBefore < versionsMax;) {
      const cost = this.rest.length > 0 ? this.nextSlice() : this.nextVersion();
      if (cost === 0) return true;
      spent += cost;
    }
    return false;
  }

  /** Returns the cost, or 0 at the end. */
  private nextVersion(): number {
    const { keys, versions } = this;
    if (versions === null) {
      if (!keys.nextEntry()) return 0;
      const record = this.reader.liveRecord(keys.entry, this.revision);
      return record === null ? 1 : this.add(record);
    }
    if (!versions.step()) return 0;
    if (versions.sequence === 0) return 1;
    const record = versions.read();
    this.isLiving = this.hashesLiving && versions.isNewest && record.version > 0;
    return 1 + this.add(record);
  }

  private add(record: VersionRecord): number {
    const { log } = this.reader;
    const isLong = record.valueBytes > sliceBytes;
    if (this.isLiving) this.living.addVersion(record, isLong ? null : log);
    if (this.versions !== null) this.history.addVersion(record, isLong ? null : log);
    if (isLong) this.rest = log.keyValue(record, noBytes).value;
    return costOf(record.keyBytes + record.valueBytes);
  }

  private nextSlice(): number {
    const slice = this.rest.subarray(0, sliceBytes);
    this.rest = this.rest.subarray(slice.length);
    if (this.isLiving) this.living.add(slice);
    if (this.versions !== null) this.history.add(slice);
    return costOf(slice.length);
  }
}

/** A CRC-32C of versions, which is several times faster over many at once. */
class BatchedCrc {
  private readonly writer = new ByteWriter({ capacityBytes: 1024 });
  private crc: number;

  constructor(crc: number) {
    this.crc = crc;
  }

  /** Adds the version that was just read; without the log, all but the bytes of its value. */
  addVersion(record: VersionRecord, log: VersionLog | null): void {
    const { writer } = this;
    writeHead(writer, record);
    if (log !== null) writeValue(writer, record, log);
    if (writer.length >= batchBytes) this.flush();
  }

  add(bytes: Uint8Array): void {
    this.crc = crc32c(bytes, this.flush());
  }

  /** Returns the checksum so far. */
  flush(): number {
    const { writer } = this;
    this.crc = crc32c(writer.bytes, this.crc, 0, writer.length);
    writer.reset();
    return this.crc;
  }
}

/** Starts a SHA-256 over the keys that live at `revision`. Independent of the compacted revision. Closes `view`, which `reader` reads. */
export function liveShaJob(
  view: PinnedView,
  reader: VersionReader,
  revision: number,
  readRevision: number,
  hasher: Hasher,
): DigestJob<Uint8Array> {
  const writer = new ByteWriter({ capacityBytes: 1024 }).varint(revision);
  hasher.update(writer.view());
  const { log } = reader;
  const keys = new IndexCursor(reader.index, { low: noBytes, high: null }, false, readRevision !== newest);
  const next = (): number => {
    if (!keys.nextEntry()) return 0;
    const costBefore = log.searchCost;
    const record = reader.liveRecord(keys.entry, readRevision);
    if (record !== null) {
      writeHead(writer.reset(), record);
      writeValue(writer, record, log);
      hasher.update(writer.view());
    }
    return costOf(record === null ? 0 : writer.length) + log.searchCost - costBefore;
  };
  return jobOf(
    next,
    () => hasher.digest(),
    () => view.close(),
  );
}

/** A version or a tombstone as digests see it, up to the bytes of its value: every field, unambiguously. */
function writeHead(writer: ByteWriter, record: VersionRecord): void {
  writer.reserve(record.keyBytes + 5 * varintBytesMax + 9);
  const { bytes } = writer;
  let at = record.copyKey(bytes, writeVarint(bytes, writer.length, record.keyBytes));
  at = writeVarint(bytes, at, record.modRevision);
  bytes[at++] = record.version > 0 ? 1 : 0;
  if (record.version > 0) {
    at = writeVarint(bytes, at, record.createRevision);
    at = writeU64be(bytes, writeVarint(bytes, at, record.version), record.lease);
    at = writeVarint(bytes, at, record.valueBytes);
  }
  writer.length = at;
}

function writeValue(writer: ByteWriter, record: VersionRecord, log: VersionLog): void {
  writer.reserve(record.valueBytes);
  writer.length = log.copyValue(record, writer.bytes, writer.length);
}
