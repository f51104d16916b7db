/**
 * The session table: what makes a repeated command take effect once (thesis §6.3).
 *
 * It is part of the replicated state. Everything about it, eviction included, follows from the log alone.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";

/** How a session's command is to be treated. */
export type SessionVerdict =
  /** New: execute it, then {@link SessionTable.record} the result. */
  | { readonly kind: "execute" }
  /** The last one again: this was the result. */
  | { readonly kind: "repeat"; readonly result: Uint8Array }
  /** Older than the last command: it was executed, and its result is no longer stored. */
  | { readonly kind: "old" }
  | { readonly kind: "unknown" };

const verdicts = {
  execute: { kind: "execute" },
  old: { kind: "old" },
  unknown: { kind: "unknown" },
} as const;

type Session = { number: number; result: Uint8Array };

const formatVersion = 1;
/** The most that a number takes. */
const numberBytesMax = 8;
/** Tables of ordinary size are encoded often and share one writer, because allocating many pages is expensive. */
const tables = new ByteWriter({ capacityBytes: 64 * 1024 });

/** Sessions by id, in the order of their last use. A client has one command in flight per session. */
export class SessionTable {
  private readonly sessions = new Map<number, Session>();
  private readonly sessionsMax: number;

  /** `sessionsMax` must be the same on all members: at the bound the session used least recently is evicted. */
  constructor(sessionsMax: number) {
    this.sessionsMax = sessionsMax;
  }

  get size(): number {
    return this.sessions.size;
  }

  /** Opens a session. */
  open(id: number): void {
    this.sessions.set(id, { number: 0, result: new Uint8Array(0) });
    if (this.sessions.size <= this.sessionsMax) return;
    for (const oldest of this.sessions.keys()) {
      this.sessions.delete(oldest);
      break;
    }
  }

  /** Closes a session; false if it is unknown. */
  close(id: number): boolean {
    return this.sessions.delete(id);
  }

  /** Classifies a command and marks its session as used. Serial numbers start at 1 and may increase by any step. */
  judge(id: number, number: number): SessionVerdict {
    this.use(id);
    return this.verdict(id, number);
  }

  /** Classifies a command without changing anything. */
  verdict(id: number, number: number): SessionVerdict {
    const session = this.sessions.get(id);
    if (session === undefined) return verdicts.unknown;
    if (number > session.number) return verdicts.execute;
    return number === session.number ? { kind: "repeat", result: session.result } : verdicts.old;
  }

  /** Marks a session as used, so that other sessions are evicted first. */
  use(id: number): void {
    const session = this.sessions.get(id);
    if (session === undefined) return;
    this.sessions.delete(id);
    this.sessions.set(id, session);
  }

  /** Keeps the result of a command that was executed. */
  record(id: number, number: number, result: Uint8Array): void {
    const session = this.sessions.get(id);
    if (session === undefined) return;
    session.number = number;
    session.result = result;
  }

  /** The table as bytes, in the order of last use. */
  encode(): Uint8Array {
    let bytesMax = 2 * numberBytesMax;
    for (const { result } of this.sessions.values()) bytesMax += 3 * numberBytesMax + result.length;
    const writer =
      bytesMax <= tables.bytes.length ? tables.reset() : new ByteWriter({ capacityBytes: bytesMax });
    writer.varint(formatVersion).varint(this.sessions.size);
    for (const [id, { number, result }] of this.sessions) writer.varint(id).varint(number).block(result);
    return writer.copy();
  }

  /** Replaces the table. @throws FormatError */
  decode(bytes: Uint8Array): void {
    const reader = new ByteReader(bytes);
    const version = reader.varint();
    if (version !== formatVersion) {
      throw new FormatError(
        `the session table has format ${version}, but this member supports only ${formatVersion}; upgrade this member`,
      );
    }
    const count = reader.varint();
    this.sessions.clear();
    for (let position = 0; position < count; position++) {
      this.sessions.set(reader.varint(), { number: reader.varint(), result: reader.block().slice() });
    }
  }
}
