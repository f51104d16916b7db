/**
 * The replica's head, which is the replicated state outside of the state machine, and its format in snapshots and
 * sidecars.
 *
 * ```
 * full snapshot    length (varint) · 1 · index · term · sessions · roster · the machine's state
 * light snapshot   length (varint) · 2 · index · term · roster
 * sidecars         member/sessions, member/roster: as of the applied position in the same transaction
 * ```
 *
 * A light snapshot records only the membership and that the machine has persisted the state. No member can be restored
 * from it.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import type { PacedWriter, SnapshotReader, SnapshotWriter } from "@quorate/foundation/state-machine";

/** The snapshot header, which precedes the machine's state. */
export type Head = {
  readonly kind: "full" | "light";
  readonly index: number;
  readonly term: number;
  /** Encoded session table; empty in a light snapshot. */
  readonly sessions: Uint8Array;
  /** Encoded roster. */
  readonly roster: Uint8Array;
};

/** Names of the sidecars. */
export const sidecarNames = { sessions: "member/sessions", roster: "member/roster" } as const;

const formats = { full: 1, light: 2 } as const;

/** Encodes a header, prefixed with its length. */
export function encodeHead({ kind, index, term, sessions, roster }: Head): Uint8Array {
  const head = new ByteWriter().varint(formats[kind]).varint(index).varint(term);
  if (kind === "full") head.block(sessions);
  return new ByteWriter().block(head.block(roster).view()).copy();
}

function decodeHead(bytes: Uint8Array): Head {
  const reader = new ByteReader(bytes);
  const format = reader.varint();
  if (format !== formats.full && format !== formats.light) {
    throw new FormatError(
      `the snapshot has format ${format}, but this member supports only 1 and 2; upgrade this member`,
    );
  }
  const kind = format === formats.full ? "full" : "light";
  const index = reader.varint();
  const term = reader.varint();
  const sessions = kind === "full" ? reader.block().slice() : new Uint8Array(0);
  return { kind, index, term, sessions, roster: reader.block().slice() };
}

/** Splits the head off the chunks of a snapshot. */
export class HeadSplitter {
  private gathered = new Uint8Array(0);
  private split: Head | null = null;

  /** The head, or null while bytes of it are missing. */
  get head(): Head | null {
    return this.split;
  }

  /** Consumes a chunk, and returns the part of it that follows the header. @throws FormatError */
  take(chunk: Uint8Array): Uint8Array {
    if (this.split !== null) return chunk;
    const joined = new Uint8Array(this.gathered.length + chunk.length);
    joined.set(this.gathered);
    joined.set(chunk, this.gathered.length);
    this.gathered = joined;
    const length = lengthAt(joined);
    if (length === null || joined.length < length.end + length.value) return new Uint8Array(0);
    this.split = decodeHead(joined.subarray(length.end, length.end + length.value));
    this.gathered = new Uint8Array(0);
    return joined.subarray(length.end + length.value);
  }
}

/** Reads a snapshot's length prefix and the offset after it; null while the prefix is incomplete. */
function lengthAt(bytes: Uint8Array): { readonly value: number; readonly end: number } | null {
  const end = bytes.findIndex((byte) => byte < 0x80) + 1;
  if (end === 0) {
    if (bytes.length > lengthBytesMax) throw new FormatError("the snapshot does not begin with a length");
    return null;
  }
  return { value: new ByteReader(bytes).varint(), end };
}

const lengthBytesMax = 8;

/** Splits a full snapshot: the header is kept until the end, and the rest goes to the machine. */
export class ReplicaWriter implements PacedWriter {
  private readonly machine: PacedWriter;
  private readonly splitter = new HeadSplitter();
  private readonly complete: (head: Head, finishMachine: SnapshotWriter["finish"]) => void;

  /** `complete` is called after the last chunk, and must finish the machine's restore. */
  constructor(machine: PacedWriter, complete: ReplicaWriter["complete"]) {
    this.machine = machine;
    this.complete = complete;
  }

  write(chunk: Uint8Array): void {
    const rest = this.splitter.take(chunk);
    if (this.splitter.head?.kind === "light") {
      throw new FormatError("this is a light snapshot: the state is in the state machine's own files");
    }
    if (rest.length > 0) this.machine.write(rest);
  }

  settle(isLast: boolean, done: (error: Error | null) => void): void {
    if (this.machine.settle === undefined) done(null);
    else this.machine.settle(isLast, done);
  }

  makeRoom(bytes: number, done: (error: Error | null) => void): void {
    if (this.machine.makeRoom === undefined) done(null);
    else this.machine.makeRoom(bytes, done);
  }

  finish(): void {
    const { head } = this.splitter;
    if (head === null) throw new FormatError("the snapshot is truncated within its header");
    this.complete(head, (sidecars) => this.machine.finish(sidecars));
  }

  abort(): void {
    this.machine.abort();
  }
}

/** The head, and then the machine's state. */
export function concatenate(head: Uint8Array, state: SnapshotReader): SnapshotReader {
  let isHeadOut = false;
  const reread = state.reread?.bind(state);
  const wait = state.wait?.bind(state);
  return {
    ...(wait && { wait }),
    ...(reread && { reread: () => concatenate(head, reread()) }),
    next() {
      if (isHeadOut) return state.next();
      isHeadOut = true;
      return head;
    },
    close: () => state.close(),
  };
}

/** Passes every chunk to `write`, and closes the reader. */
export async function copyChunks(
  reader: SnapshotReader,
  write: (chunk: Uint8Array) => Promise<unknown>,
): Promise<void> {
  try {
    for (let chunk = reader.next(); chunk !== null; chunk = reader.next())
      await (chunk.length === 0 && reader.wait ? reader.wait() : write(chunk));
  } finally {
    reader.close();
  }
}

/** Bytes as a stream of one chunk. */
export function readerOf(bytes: Uint8Array): SnapshotReader {
  let isOut = bytes.length === 0;
  return {
    next() {
      if (isOut) return null;
      isOut = true;
      return bytes;
    },
    close: () => undefined,
  };
}
