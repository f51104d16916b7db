/**
 * The tables with one record per row: leases and their keys, sidecars, users and roles. A checksum cannot show that a record is
 * missing, or has moved out of a scanned range. So their number is stored too, and all of them are verified when the state is opened.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import type { BackendView, Change, Cursor } from "../backend/backend.ts";
import { checkedCursor, contentsOf, damagedState, withChecksum } from "../backend/checked-records.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { ByteReader } from "../store-error.ts";
import { plainKey, Table, tableEnd, tableStart } from "./key-layout.ts";

/** Access to rows by their stored keys. */
export type Rows = {
  get(key: Uint8Array): Uint8Array | undefined;
  cursor(low: Uint8Array, high: Uint8Array | null): Cursor;
  put(key: Uint8Array, value: Uint8Array): void;
  delete(key: Uint8Array): void;
};

export class RowTables implements Rows {
  private readonly buffer: WriteBuffer;
  private readonly generation: number;

  /** Empty tables, unless {@link open} is called next. */
  constructor(buffer: WriteBuffer, generation: number) {
    this.buffer = buffer;
    this.generation = generation;
    buffer.rowCount = 0;
  }

  /** Throws `corrupt`. */
  open(): this {
    const { buffer, generation } = this;
    const expected = readCount(buffer, generation);
    const cursor = scanRows(buffer, generation);
    while (cursor.next()) buffer.rowCount++;
    if (buffer.rowCount !== expected)
      throw damagedState(
        `it has ${buffer.rowCount} records of leases, members, users and roles instead of ${expected}`,
      );
    return this;
  }

  /** Must precede every commit. */
  save(): void {
    const { key, value } = countRecord(this.generation, this.buffer.rowCount);
    this.buffer.put(key, value);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const record = this.buffer.get(key);
    return record === undefined ? undefined : contentsOf(key, record);
  }

  cursor(low: Uint8Array, high: Uint8Array | null): Cursor {
    return checkedCursor(this.buffer.cursor(low, high));
  }

  put(key: Uint8Array, value: Uint8Array): void {
    if (this.buffer.peek(key) === undefined) this.buffer.rowCount++;
    this.buffer.put(key, withChecksum(key, value));
  }

  delete(key: Uint8Array): void {
    if (this.buffer.peek(key) !== undefined) this.buffer.rowCount--;
    this.buffer.delete(key);
  }
}

/** The contents of all rows. */
export function scanRows(view: BackendView, generation: number): Cursor {
  return checkedCursor(
    view.cursor(tableStart(generation, Table.leases), tableEnd(generation, Table.authRoles), false),
  );
}

/** The changes that set rows in a generation that is not open. Throws `corrupt`. */
export function changesForRows(
  view: BackendView,
  generation: number,
  rows: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[],
): Change[] {
  const added = rows.filter(({ key }) => view.get(key) === undefined).length;
  return [
    countRecord(generation, readCount(view, generation) + added),
    ...rows.map(({ key, value }) => ({ key, value: withChecksum(key, value) })),
  ];
}

function countKey(generation: number): Uint8Array {
  return plainKey(generation, Table.meta, Uint8Array.of(3));
}

/** The stored number of rows. Throws `corrupt`. */
export function readCount(view: BackendView, generation: number): number {
  return new ByteReader(contentsOf(countKey(generation), view.get(countKey(generation)))).varint();
}

function countRecord(generation: number, count: number): { key: Uint8Array; value: Uint8Array } {
  const key = countKey(generation);
  return { key, value: withChecksum(key, new ByteWriter().varint(count).copy()) };
}
