/**
 * Classifies the point where a log stops being valid: a clean end, a torn write, or corruption.
 *
 * The README has the full argument. In short: a batch is written over zeros, in sectors that are written atomically. So
 * every sector of a torn batch is either intact or zero, and nothing valid can follow it, because the next batch is
 * written only after this one is durable.
 */

import { getNumber, Magic, sectorBytes, viewOf } from "../layout.ts";
import {
  batchBytes,
  batchHeaderBytes,
  findBadRecord,
  recordEndOf,
  recordHeaderBytes,
} from "../log/batch-format.ts";
import type { SegmentReader } from "../log/segment-reader.ts";

/** The verdict, with its reason as text. Offsets are positions in the file. */
export type Verdict =
  /** Nothing but zeros. */
  | { readonly kind: "end" }
  /** Remains in `[offset, end)` of a write that was never acknowledged, or stray bits in unused space. */
  | { readonly kind: "torn"; readonly offset: number; readonly end: number; readonly what: string }
  /** Something that no crash leaves behind. */
  | { readonly kind: "rot"; readonly offset: number; readonly what: string };

/** Stray bits that may be in an unused sector before it counts as a destroyed header. */
const strayBytesMax = 12;

/** Classifies a segment's bytes from `position` (a sector boundary), where batch `sequence` is missing or incomplete. */
export async function judgeTail(
  segment: SegmentReader,
  position: number,
  sequence: number,
  seed: number,
  segmentId: number,
): Promise<Verdict> {
  const remains = segment.written;
  if (remains <= position) return { kind: "end" };
  const header = await segment.header(position, seed);
  const extent = header === null ? sectorBytes : batchBytes(header.bodyBytes);
  const bytes = await segment.read(position, extent);
  const view = viewOf(bytes);
  const later = await findHeader(segment, position + extent, seed);
  if (later !== null) {
    const where = later.offset === later.position ? "stands" : `, meant for byte ${later.offset}, is`;
    const what = `batch ${sequence} is damaged or missing, although batch ${later.sequence} ${where} at byte ${later.position}: it had been acknowledged`;
    return { kind: "rot", offset: position, what };
  }
  if (header !== null) {
    if (header.offset !== position || header.sequence !== sequence) {
      const what = `batch ${header.sequence}, meant for byte ${header.offset}, is where batch ${sequence} belongs`;
      return { kind: "rot", offset: position, what };
    }
    const bad = findBadRecord(view, bytes, 0, header) ?? 0;
    return judgeRecord(view, bytes, { position, bad, remains, sequence });
  }
  if (isZero(bytes, 0, sectorBytes)) {
    return {
      kind: "torn",
      offset: position,
      end: remains,
      what: `batch ${sequence} was partially written, without its beginning`,
    };
  }
  if (isStray(view, bytes, { position, sequence, segmentId })) {
    return { kind: "torn", offset: position, end: remains, what: "there are stray bits in unused space" };
  }
  const what = `the header of batch ${sequence} is damaged in a way that no interrupted write leaves behind`;
  return { kind: "rot", offset: position, what };
}

type DamagedBatch = {
  readonly position: number;
  /** Position of the first bad record in the batch. */
  readonly bad: number;
  readonly remains: number;
  readonly sequence: number;
};

/** The header is good and a record is not: torn only if the record touches a sector that was never written. */
function judgeRecord(view: DataView, bytes: Uint8Array, batch: DamagedBatch): Verdict {
  const { position, bad, remains, sequence } = batch;
  const end = bytes.length;
  const rot: Verdict = {
    kind: "rot",
    offset: position + bad,
    what: `a record of batch ${sequence} is damaged in a way that no interrupted write leaves behind`,
  };
  const torn: Verdict = {
    kind: "torn",
    offset: position,
    end: remains,
    what: `batch ${sequence} was partially written`,
  };
  if (bad === 0) return rot;
  const headEnd = Math.min(end, bad + recordHeaderBytes);
  if (touchesZeroSector(bytes, bad, headEnd)) return torn;
  const recordEnd = recordEndOf(view, bad, end);
  return recordEnd !== null && touchesZeroSector(bytes, bad, recordEnd) ? torn : rot;
}

function touchesZeroSector(bytes: Uint8Array, from: number, to: number): boolean {
  for (let sector = Math.floor(from / sectorBytes) * sectorBytes; sector < to; sector += sectorBytes) {
    if (isZero(bytes, sector, sector + sectorBytes)) return true;
  }
  return false;
}

/**
 * Whether an invalid sector can never have been a header: it is nearly empty, and none of its bytes match a header's.
 */
function isStray(
  view: DataView,
  bytes: Uint8Array,
  expected: { readonly position: number; readonly sequence: number; readonly segmentId: number },
): boolean {
  const { position, sequence, segmentId } = expected;
  if (batchHeaderBytes > bytes.length) return true;
  let stray = 0;
  for (const byte of bytes) if (byte !== 0) stray++;
  if (stray > strayBytesMax) return false;
  const magic = view.getUint32(0, true) ^ Magic.batch;
  const sameMagicBytes = [0, 8, 16, 24].filter((shift) => ((magic >>> shift) & 0xff) === 0).length;
  return (
    sameMagicBytes < 2 &&
    getNumber(view, 8) !== sequence &&
    view.getUint32(16, true) !== position &&
    getNumber(view, 56) !== segmentId
  );
}

type FoundHeader = { readonly position: number; readonly offset: number; readonly sequence: number };

/** The first sector-aligned header of this segment at or after `from`, whatever batch it describes. */
async function findHeader(segment: SegmentReader, from: number, seed: number): Promise<FoundHeader | null> {
  for (let position = from; position < segment.written; position += sectorBytes) {
    const header = await segment.header(position, seed);
    if (header !== null) return { position, offset: header.offset, sequence: header.sequence };
  }
  return null;
}

function isZero(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from; at < to && at < bytes.length; at++) if (bytes[at] !== 0) return false;
  return true;
}
