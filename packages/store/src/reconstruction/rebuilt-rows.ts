/**
 * Rebuilds the leases, sidecars, users and roles. Only rows that the state is known to have had are written, so they are complete
 * when their number is the stored one.
 */

import { compareBytes, crc32, equalBytes, joinBytes, noBytes, readU32be } from "@quorate/foundation/bytes";
import { checksumBytes, hasValidChecksum } from "../backend/checked-records.ts";
import type { WriteBuffer } from "../backend/write-buffer.ts";
import { IndexCursor } from "../keys/index-cursor.ts";
import type { KeyIndex } from "../keys/key-index.ts";
import { leaseKey, leaseKeyKey, Table } from "../keys/key-layout.ts";
import { RowTables } from "../keys/row-tables.ts";
import type { Meta } from "../state/meta.ts";
import { costOfBytes, Pace, writtenKeys } from "../steps.ts";
import type { DamagedCopy } from "./damaged-copy.ts";
import { copyRequest, RequestKind } from "./messages.ts";
import { commitIfFull } from "./rebuilt-versions.ts";
import type { StoredRecord } from "./salvage.ts";
import { type Exchange, type Source, unprovable } from "./sources.ts";

/** What identifies the original of a damaged row, besides its checksum. One of the two may be damaged. */
type Remnant = { readonly key: Uint8Array; readonly contentsCrc: number };

const remnantsMax = 1000;

export class RebuiltRows {
  private readonly buffer: WriteBuffer;
  private readonly generation: number;
  private readonly rows: RowTables;
  private readonly copy: DamagedCopy;
  /** By the checksum that the damaged row carries. */
  private readonly remnants = new Map<number, Remnant>();
  private readonly pace = new Pace(writtenKeys);

  constructor(buffer: WriteBuffer, generation: number, copy: DamagedCopy) {
    this.buffer = buffer;
    this.generation = generation;
    this.rows = new RowTables(buffer, generation);
    this.copy = copy;
  }

  /** `index` is the rebuilt one. Throws `corrupt` if the result cannot be proven. */
  *collect(peers: readonly Source[], index: KeyIndex): Exchange<void> {
    const { buffer, copy } = this;
    const twin = peers.find(({ meta, rowCount }) => rowCount !== null && isSameIndex(meta, copy.meta));
    const expected = copy.rowCount ?? twin?.rowCount ?? null;
    if (expected === null) throw unprovable("the number of leases, users and roles is lost");
    yield* this.addOwn();
    for (const peer of peers) if (buffer.rowCount < expected) yield* this.addFrom(peer);
    if (buffer.rowCount < expected) yield* this.attachKeys(index);
    if (buffer.rowCount !== expected)
      throw unprovable(
        `the copies have ${buffer.rowCount} records of leases, members, users and roles instead of ${expected}`,
      );
    this.rows.save();
  }

  private *addOwn(): Exchange<void> {
    for (const { key, value } of this.copy.rows()) {
      if (hasValidChecksum(key, value)) this.add({ key: key.subarray(1), value });
      else if (value.length >= checksumBytes && this.remnants.size < remnantsMax)
        this.remnants.set(checksumOf(value), { key: key.slice(1), contentsCrc: crc32(contentsOf(value)) });
      if (this.pace.spend(1 + costOfBytes(value.length))) yield;
    }
  }

  private *addFrom(peer: Source): Exchange<void> {
    for (let key: Uint8Array | null = noBytes; key !== null;) {
      const from: Uint8Array = key;
      const { rows, next } = yield* peer.request(copyRequest(RequestKind.rows, { key: from }));
      for (const row of rows)
        if (hasSameRows(peer.meta, this.copy.meta, row.key[0] ?? 0) || this.isOriginal(row)) this.add(row);
      key = next !== null && compareBytes(next, from) > 0 ? next : null;
    }
  }

  private isOriginal({ key, value }: StoredRecord): boolean {
    const remnant = value.length < checksumBytes ? undefined : this.remnants.get(checksumOf(value));
    if (remnant === undefined) return false;
    return equalBytes(remnant.key, key) || remnant.contentsCrc === crc32(contentsOf(value));
  }

  private *attachKeys(index: KeyIndex): Exchange<void> {
    const { rows, generation } = this;
    for (const cursor = new IndexCursor(index, { low: noBytes, high: null }, false, false); cursor.next();) {
      const { lease } = cursor.entry;
      // An imported key may name a lease that does not exist.
      if (lease !== 0n && rows.get(leaseKey(generation, lease)) !== undefined)
        rows.put(leaseKeyKey(generation, lease, cursor.key), noBytes);
      commitIfFull(this.buffer);
      if (this.pace.spend(1)) yield;
    }
  }

  /** Adds a row whose key lacks the generation, unless it is there. */
  private add({ key, value }: StoredRecord): void {
    const stored = joinBytes(Uint8Array.of(this.generation), key);
    if (hasValidChecksum(stored, value) && this.rows.get(stored) === undefined)
      this.rows.put(stored, contentsOf(value));
    commitIfFull(this.buffer);
  }
}

export function isSameIndex(one: Meta, other: Meta): boolean {
  return one.appliedIndex === other.appliedIndex && one.appliedTerm === other.appliedTerm;
}

/** Whether two states of one history have the same rows in a table. */
function hasSameRows(one: Meta, other: Meta, table: number): boolean {
  if (isSameIndex(one, other)) return true;
  if (table === Table.authUsers || table === Table.authRoles)
    return one.auth.revision === other.auth.revision;
  const [{ revision, applyDigest }, { counters }] = [one.counters, other];
  return table === Table.leases && revision === counters.revision && applyDigest === counters.applyDigest;
}

function checksumOf(record: Uint8Array): number {
  return readU32be(record, record.length - checksumBytes);
}

function contentsOf(record: Uint8Array): Uint8Array {
  return record.subarray(0, record.length - checksumBytes);
}
