/**
 * Digests of the state at a revision. They read a pinned view step by step, so that a large state can be hashed across
 * event-loop iterations, and depend on nothing but what is visible: not on flushing, batching, physical compaction or
 * the backend.
 */

import { ByteWriter, crc32c, noBytes } from "@quorate/bytes";
import type { PinnedView } from "../backend/backend.ts";
import { Table } from "../keys/key-layout.ts";
import type { ReadableKeys } from "../keys/key-space.ts";
import type { KeyValue } from "../keys/key-value.ts";
import type { VersionReader } from "../keys/version-reader.ts";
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
): DigestJob<KvHash> {
  const walk = new VisibleVersions(reader, revision, compactRevision);
  const writer = new ByteWriter({ capacityBytes: 1024 });
  let hash = crc32c(Uint8Array.of(Table.current));
  let historyHash = 0;
  /** The unhashed remainder of a long value, and whether its key has no later version. */
  let value = noBytes;
  let at = 0;
  let isLiving = false;
  const take = (bytes: Uint8Array, from: number, to: number): void => {
    historyHash = crc32c(bytes, historyHash, from, to);
    if (isLiving) hash = crc32c(bytes, hash, from, to);
  };
  const next = (): number => {
    if (at < value.length) {
      const from = at;
      at = Math.min(value.length, from + sliceBytes);
      take(value, from, at);
      return costOf(at - from);
    }
    const costBefore = reader.log.searchCost;
    if (!walk.step()) return 0;
    const cost = 1 + reader.log.searchCost - costBefore;
    if (walk.sequence === 0) return cost;
    const kv = reader.version(walk.sequence, walk.key);
    isLiving = walk.isNewest && kv.version > 0;
    if (kv.value.length <= sliceBytes) {
      take(writeVersion(writer.reset(), kv).view(), 0, writer.length);
      return cost + costOf(kv.value.length);
    }
    take(writeHead(writer.reset(), kv).varint(kv.value.length).view(), 0, writer.length);
    ({ value } = kv);
    at = 0;
    return cost + costOf(value.length);
  };
  const result = (): KvHash => ({
    ...{ hash, compactRevision, hashRevision: revision, historyHash },
    ...(resealings === 0 ? {} : { resealings }),
  });
  return jobOf(next, result, () => view.close());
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
  const walk = reader.walk({ low: noBytes, high: null }, readRevision);
  const next = (): number => {
    const cost = walk.step();
    if (cost === 0 || walk.kv === null) return cost;
    hasher.update(writeVersion(writer.reset(), walk.kv).view());
    return Math.max(cost, costOf(walk.kv.value.length));
  };
  return jobOf(
    next,
    () => hasher.digest(),
    () => view.close(),
  );
}

/** A version or a tombstone as digests see it: every field, unambiguously. */
function writeVersion(writer: ByteWriter, kv: KeyValue): ByteWriter {
  writeHead(writer, kv);
  return kv.version === 0 ? writer : writer.block(kv.value);
}

/** The same without the value. */
function writeHead(writer: ByteWriter, kv: KeyValue): ByteWriter {
  writer
    .block(kv.key)
    .varint(kv.modRevision)
    .flag(kv.version > 0);
  return kv.version === 0 ? writer : writer.varint(kv.createRevision).varint(kv.version).u64be(kv.lease);
}
