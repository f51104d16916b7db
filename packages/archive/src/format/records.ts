/**
 * Records, the immutable objects in `log/`: segments of the log, snapshots, and copies of the registry. A name holds what a listing must
 * show, and links to the preceding record:
 *
 *     log/SEQUENCE-KIND-GENERATION-FIRST-INDEX-REVISION-TIME-ID-PREVIOUS
 *
 * The body is a JSON header, prefixed with its length, and then the contents. Those of a segment are entries: term, type and data. Those
 * of the other kinds are the end of a stream whose beginning is in the objects `parts/TIME-STREAM-NUMBER`.
 */

import { ByteReader, ByteWriter, decodeText, encodeText } from "@quorate/foundation/bytes";
import type { Entry } from "@quorate/raft";
import { ArchiveError } from "../archive-error.ts";

/** A point in a cluster's history. `atMs` is in milliseconds since 1970, by a member's clock. */
export type Moment = { readonly revision: number; readonly atMs: number };

/** A clock that is further behind an earlier time has been set back. */
export const skewMsMax = 60_000;

/**
 * A time that does not precede an earlier one, so that skew between members never puts a write before a moment that lacked it. After a
 * clock was set back, it is that clock's time; otherwise one wrong reading would date every later write.
 */
export function notBefore(atMs: number, earlierMs: number): number {
  return earlierMs - atMs > skewMsMax ? atMs : Math.max(atMs, earlierMs);
}

/** The store had this revision and running digest after the entry at `index`, which was applied no later than `atMs`. */
export type Mark = Moment & {
  readonly index: number;
  readonly digest: number;
  /** Present if the entries since the previous mark may be much older than `atMs`: the time before which none was committed, or 0. */
  readonly fromMs?: number;
};

/** The contents of a record's name. The moment of a segment is that of the last mark up to `index`; the others have the time when they were taken. */
export type RecordName = Moment & {
  readonly sequence: number;
  readonly kind: "segment" | "snapshot" | "registry";
  readonly generation: number;
  /** The first and the last index of a segment. A snapshot has its index in both. */
  readonly first: number;
  readonly index: number;
  /** Unique. That of a snapshot or a copy begins with the ID of its stream, which several attempts to record it share. */
  readonly id: string;
  /** The ID of the preceding record; `0` for the first. */
  readonly previous: string;
};

export type SegmentHeader = { readonly marks: readonly Mark[] };

/** The header of a snapshot or a copy of the registry. */
export type StreamHeader = {
  readonly startedAtMs: number;
  readonly parts: number;
  readonly bytes: number;
  readonly cluster: string;
  readonly term: number;
  readonly digest: number;
};

export function keyOf(record: RecordName): string {
  const { sequence, kind, generation, first, index, revision, atMs, id, previous } = record;
  const fields = [keyPrefixOf(sequence), kind, generation, first, index, revision, atMs, id, previous];
  return fields.join("-");
}

/** The start of the keys of all records with this sequence number. */
export function keyPrefixOf(sequence: number): string {
  return `log/${String(sequence).padStart(12, "0")}`;
}

/** Null if the key is not a record's. */
export function parseKey(key: string): RecordName | null {
  const match = /^log\/(\d{12})-(segment|snapshot|registry)-(\d+)-(\d+)-(\d+)-(\d+)-(\d+)-(\w+)-(\w+)$/.exec(
    key,
  );
  if (match === null) return null;
  const [, sequence, kind, generation, first, index, revision, atMs, id = "", previous = ""] = match;
  return {
    ...{ sequence: Number(sequence), kind: kind as RecordName["kind"], generation: Number(generation) },
    ...{
      first: Number(first),
      index: Number(index),
      revision: Number(revision),
      atMs: Number(atMs),
      id,
      previous,
    },
  };
}

/** The ID of the stream in a record whose own ID is `STREAM_ATTEMPT`. */
export function streamIdOf({ id }: RecordName): string {
  return id.split("_")[0] as string;
}

export function partKey(startedAtMs: number, id: string, number: number): string {
  return `parts/${startedAtMs}-${id}-${number}`;
}

export function encodeHeader(header: SegmentHeader | StreamHeader): Uint8Array {
  return new ByteWriter().block(encodeText(JSON.stringify(header))).copy();
}

/** The body has passed its checksum, so the header is taken as written. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the record's kind determines the header
export function splitBody<Header>(body: Uint8Array): {
  readonly header: Header;
  readonly contents: Uint8Array;
} {
  const reader = readerOf(body);
  return { header: JSON.parse(decodeText(reader.block()) ?? "") as Header, contents: reader.rest() };
}

export function writeEntry(writer: ByteWriter, { term, type, data }: Entry): void {
  writer.varint(term).varint(type).block(data);
}

/** The data are views of `contents`. */
export function readEntries(contents: Uint8Array, first: number): readonly Entry[] {
  const entries: Entry[] = [];
  for (const reader = readerOf(contents); reader.remaining > 0;) {
    const term = reader.varint();
    entries.push({
      type: reader.varint() as Entry["type"],
      term,
      index: first + entries.length,
      data: reader.block(),
    });
  }
  return entries;
}

function readerOf(bytes: Uint8Array): ByteReader {
  const plain = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
  return new ByteReader(
    (message) => new ArchiveError("damaged", `a record cannot be read: ${message}`),
    plain,
  );
}

export function describeMoment({ revision, atMs }: Moment): string {
  return `revision ${revision} (${new Date(atMs).toISOString()})`;
}

/** The parts that precede the contents of a snapshot's or a registry copy's record. */
export function partKeysOf(record: RecordName, { parts, startedAtMs }: StreamHeader): string[] {
  return Array.from({ length: parts }, (_, at) => partKey(startedAtMs, streamIdOf(record), at));
}
