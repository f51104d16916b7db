/**
 * The tokens that were logged out, so that a logout outlasts restarts and snapshots. They are sidecars, outside the digests,
 * because a member that ran release 0.7.0 at a logout has not stored it.
 *
 * Each logout has two rows without contents: one by digest, and one by expiry and digest. Later logouts drop the expired ones.
 */

import { ByteWriter, encodeText, joinBytes, noBytes } from "@quorate/foundation/bytes";
import type { TokenRetention } from "../commands/request.ts";
import { plainKey, Table } from "../keys/key-layout.ts";
import type { Rows } from "../keys/row-tables.ts";

/**
 * So many logouts stay although their tokens have expired: a stream outlives its token, and a proposer's clock may be ahead. This and
 * the next number are part of the log's format.
 */
const keptMin = 1000;
const droppedPerLogoutMax = 16;

const byDigest = encodeText("logout/1/digest/");
const byExpiry = encodeText("logout/1/expiry/");

/** The stored logouts of one generation. */
export class Logouts {
  private readonly rows: Rows;
  private readonly generation: number;
  private count = 0;

  /** Throws `corrupt`. */
  constructor(rows: Rows, generation: number) {
    this.rows = rows;
    this.generation = generation;
    const keys = this.expiryKeys(Number.MAX_SAFE_INTEGER + 1);
    while (keys.next().done !== true) this.count++;
  }

  /** Throws `corrupt`. */
  has(tokenDigest: Uint8Array): boolean {
    return this.count > 0 && this.rows.get(this.key(byDigest, tokenDigest)) !== undefined;
  }

  /** Throws `corrupt`. */
  add(tokenDigest: Uint8Array, { expiresAtMs, dropsBeforeMs }: TokenRetention): void {
    if (this.has(tokenDigest)) return;
    this.rows.put(this.key(byDigest, tokenDigest), noBytes);
    this.rows.put(this.expiryKey(expiresAtMs, tokenDigest), noBytes);
    this.count++;
    const dropped: Uint8Array[] = [];
    for (const key of this.expiryKeys(dropsBeforeMs)) {
      if (dropped.length >= Math.min(droppedPerLogoutMax, this.count - keptMin)) break;
      dropped.push(key.slice());
    }
    const digestAt = this.expiryKey(0, noBytes).length;
    for (const key of dropped) {
      this.rows.delete(key);
      this.rows.delete(this.key(byDigest, key.subarray(digestAt)));
      this.count--;
    }
  }

  /** The keys of the tokens that expire before a time, earliest first. */
  private *expiryKeys(beforeMs: number): Generator<Uint8Array> {
    const cursor = this.rows.cursor(this.expiryKey(0, noBytes), this.expiryKey(beforeMs, noBytes));
    try {
      while (cursor.next()) yield cursor.key;
    } finally {
      cursor.close();
    }
  }

  private expiryKey(atMs: number, tokenDigest: Uint8Array): Uint8Array {
    return this.key(byExpiry, new ByteWriter().u64be(BigInt(atMs)).raw(tokenDigest).view());
  }

  private key(prefix: Uint8Array, rest: Uint8Array): Uint8Array {
    return plainKey(this.generation, Table.sidecars, joinBytes(prefix, rest));
  }
}
