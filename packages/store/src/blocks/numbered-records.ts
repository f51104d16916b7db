/**
 * A table of checksummed records whose keys are numbers: blocks, directory pages or long values.
 */

import { readU32be, writeU32be } from "@quorate/foundation/bytes";
import type { BackendView } from "../backend/backend.ts";
import {
  checkedCursor,
  checksumBytes,
  contentsOf,
  verify,
  writeChecksum,
} from "../backend/checked-records.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { StoreError } from "../store-error.ts";

/** The write buffer copies values of this size, so they can be built in reused memory. */
const scratch = new ArrayBuffer(8192);

/** Shared by the current state and its pinned copies, which read through views of their own. */
export class NumberedRecords {
  readonly table: number;
  /** For owners that number their records consecutively. */
  nextId = 1;
  private readonly buffer: WriteBuffer;
  private readonly key = new Uint8Array(10);

  constructor(buffer: WriteBuffer, generation: number, table: number) {
    this.buffer = buffer;
    this.table = table;
    this.key.set([generation, table]);
  }

  /** The contents of a record, which the caller may keep. Throws `corrupt`. */
  read(view: BackendView, id: number): Uint8Array {
    return this.checked(contentsOf, getAt, view, this.keyOf(id));
  }

  /** A record with its checksum, valid until the view is used again. Throws `corrupt`. */
  peek(view: BackendView, id: number): Uint8Array {
    return this.checked(verify, peekAt, view, this.keyOf(id));
  }

  /** Throws `corrupt`. */
  *all(): Generator<{ readonly id: number; readonly contents: Uint8Array }, void, void> {
    const bound = (table: number): Uint8Array => Uint8Array.of(this.key[0] as number, table);
    const cursor = checkedCursor(this.buffer.cursor(bound(this.table), bound(this.table + 1)));
    try {
      while (cursor.next())
        yield {
          id: readU32be(cursor.key, 2) * 0x1_0000_0000 + readU32be(cursor.key, 6),
          contents: cursor.value,
        };
    } finally {
      cursor.close();
    }
  }

  write(id: number, contents: Uint8Array): void {
    const record = recordOf(contents.length + checksumBytes);
    record.set(contents);
    this.store(id, record);
  }

  /** Writes a record from {@link recordOf}, after filling in its checksum. */
  store(id: number, record: Uint8Array): void {
    const key = this.keyOf(id);
    this.buffer.put(key, writeChecksum(key, record));
  }

  remove(id: number): void {
    this.buffer.delete(this.keyOf(id));
  }

  private checked(check: typeof verify, read: typeof getAt, view: BackendView, key: Uint8Array): Uint8Array {
    try {
      return check(key, read(view, key));
    } catch (error) {
      if (error instanceof StoreError && error.code === "corrupt") this.buffer.onDamage(error);
      throw error;
    }
  }

  /** Valid until the next call. */
  private keyOf(id: number): Uint8Array {
    const { key } = this;
    writeU32be(key, writeU32be(key, 2, Math.floor(id / 0x1_0000_0000)), id >>> 0);
    return key;
  }
}

function getAt(view: BackendView, key: Uint8Array): Uint8Array | undefined {
  return view.get(key);
}

function peekAt(view: BackendView, key: Uint8Array): Uint8Array | undefined {
  return view.peek(key);
}

/** Memory for a record that is about to be stored. */
export function recordOf(length: number): Uint8Array {
  return length <= scratch.byteLength ? new Uint8Array(scratch, 0, length) : new Uint8Array(length);
}
