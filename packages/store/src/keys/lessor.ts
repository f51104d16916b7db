/**
 * The replicated part of leases: which leases exist, their TTLs, and the keys attached to them. The leader tracks
 * remaining time outside the log, and reads `leases()` when it is elected.
 */

import { ByteWriter, joinBytes, noBytes, successorOf } from "@quorate/foundation/bytes";
import type { PinnedView } from "../backend/backend.ts";
import { checkedCursor } from "../backend/checked-records.ts";
import {
  type DigestJob,
  jobOf,
  type Pace,
  portionKeys,
  rowOverheadBytes,
  type Steps,
  writtenKeys,
} from "../steps.ts";
import { ByteReader } from "../store-error.ts";
import {
  leaseKey,
  leaseKeyId,
  leaseKeyKey,
  leaseKeyPart,
  prefixOfLease,
  Table,
  tableEnd,
  tableStart,
} from "./key-layout.ts";
import type { KeyRange } from "./key-range.ts";
import type { Rows } from "./row-tables.ts";

/** A lease as the state knows it. */
export type Lease = {
  readonly id: bigint;
  /** TTL that was granted. */
  readonly ttlSeconds: number;
  /** Time that was left at the last checkpoint; 0: no checkpoint, count from the full TTL. */
  readonly remainingTtlSeconds: number;
};

/** The lease state that the member reads to track expiry; deadlines are kept outside of apply. */
export type LessorView = Pick<
  Lessor,
  "size" | "leases" | "idsIn" | "lease" | "leaseKeys" | "someKeys" | "attachedKeys"
>;

/** TTL to propose for a requested one: not below the smallest that an election leaves room for (etcd: ceil(1.5 × election timeout)). */
export function clampLeaseTtl(ttlSeconds: number, electionTimeoutMs: number): number {
  return Math.max(ttlSeconds, Math.ceil((electionTimeoutMs * 3) / 2 / 1000));
}

/** Begins to list the keys of a lease, in order, as `view` has them; closes it in the end. */
export function leaseKeysJob(
  view: PinnedView,
  generation: number,
  id: bigint,
  charge?: (bytes: number) => void,
): DigestJob<readonly Uint8Array[]> {
  const { low, high } = prefixOfLease(generation, id);
  const cursor = checkedCursor(view.cursor(low, high, false));
  const keys: Uint8Array[] = [];
  const next = (): number => {
    if (cursor.skipDeleted()) return portionKeys;
    if (!cursor.next()) return 0;
    charge?.(rowOverheadBytes + cursor.key.length);
    keys.push(leaseKeyPart(cursor.key));
    return 1;
  };
  const close = (): void => {
    cursor.close();
    view.close();
  };
  return jobOf(next, () => keys, close);
}

/** The leases of a generation. They are in memory, their keys in the backend. */
export class Lessor {
  private readonly rows: Rows;
  private readonly generation: number;
  private readonly byId = new Map<bigint, Lease>();
  /** During {@link detachAfter}: the leases of the keys that were deleted. */
  private detached: Set<bigint> | null = null;

  /** Loads the leases of a generation. */
  constructor(rows: Rows, generation: number) {
    this.rows = rows;
    this.generation = generation;
    const cursor = rows.cursor(tableStart(generation, Table.leases), tableEnd(generation, Table.leases));
    while (cursor.next()) {
      const reader = new ByteReader(cursor.value);
      const id = leaseKeyId(cursor.key);
      this.byId.set(id, { id, ttlSeconds: reader.varint(), remainingTtlSeconds: reader.varint() });
    }
  }

  /** Number of leases. */
  get size(): number {
    return this.byId.size;
  }

  has(id: bigint): boolean {
    return this.byId.has(id);
  }

  lease(id: bigint): Lease | null {
    return this.byId.get(id) ?? null;
  }

  /** All leases, by id. */
  leases(): readonly Lease[] {
    return [...this.byId.values()].sort((left, right) =>
      left.id < right.id ? -1 : left.id > right.id ? 1 : 0,
    );
  }

  /** The IDs in `[low, high)`, in any order. */
  idsIn(low: bigint, high: bigint): bigint[] {
    const ids: bigint[] = [];
    for (const id of this.byId.keys()) if (id >= low && id < high) ids.push(id);
    return ids;
  }

  /** Keys attached to a lease, in order. */
  leaseKeys(id: bigint): Uint8Array[] {
    return this.someKeys(id, noBytes, Number.POSITIVE_INFINITY);
  }

  /** The first keys of a lease in `[from, high)`, up to `keysMax`. */
  someKeys(id: bigint, from: Uint8Array, keysMax: number, high: Uint8Array | null = null): Uint8Array[] {
    const keys: Uint8Array[] = [];
    const low = leaseKeyKey(this.generation, id, from);
    const to =
      high === null ? prefixOfLease(this.generation, id).high : leaseKeyKey(this.generation, id, high);
    const cursor = this.rows.cursor(low, to);
    while (keys.length < keysMax && cursor.next()) keys.push(leaseKeyPart(cursor.key));
    cursor.close();
    return keys;
  }

  /** Up to `keysMax` keys of all leases, in the order of leases and then of keys, that follow `after`. @internal */
  attachedKeys(
    after: { readonly lease: bigint; readonly key: Uint8Array } | null,
    keysMax: number,
  ): { readonly lease: bigint; readonly key: Uint8Array }[] {
    const { generation } = this;
    const low =
      after === null
        ? tableStart(generation, Table.leaseKeys)
        : leaseKeyKey(generation, after.lease, joinBytes(after.key, Uint8Array.of(0)));
    const cursor = this.rows.cursor(low, tableEnd(generation, Table.leaseKeys));
    const found = [];
    while (found.length < keysMax && cursor.next())
      found.push({ lease: leaseKeyId(cursor.key), key: leaseKeyPart(cursor.key) });
    cursor.close();
    return found;
  }

  /** Whether a key in `[low, high)` is attached to a lease; a `high` of null means unbounded. */
  hasKeyIn(id: bigint, low: Uint8Array, high: Uint8Array | null): boolean {
    return this.someKeys(id, low, 1, high).length > 0;
  }

  /** Adds a lease, or replaces its times. */
  set(lease: Lease): void {
    this.byId.set(lease.id, lease);
    const times = new ByteWriter({ capacityBytes: 16 })
      .varint(lease.ttlSeconds)
      .varint(lease.remainingTtlSeconds);
    this.rows.put(leaseKey(this.generation, lease.id), times.copy());
  }

  /** Removes a lease whose keys are already deleted. */
  remove(id: bigint): void {
    this.byId.delete(id);
    this.rows.delete(leaseKey(this.generation, id));
  }

  /**
   * Runs the deletion of all keys in a range, and only then detaches them from their leases, in the order of the rows. Changes in any
   * other order could not wait in a scratch file, because each would read it. @internal
   */
  *detachAfter(deletion: Steps<number>, { low, high }: KeyRange, pace: Pace): Steps<number> {
    const ids = new Set<bigint>();
    this.detached = ids;
    let deleted: number;
    try {
      deleted = yield* deletion;
    } finally {
      this.detached = null;
    }
    for (const id of new BigUint64Array(ids).sort()) {
      for (let from: Uint8Array | undefined = low; from !== undefined;) {
        const keys = this.someKeys(id, from, writtenKeys, high);
        for (const key of keys) this.move(key, id, 0n);
        const last = keys[writtenKeys - 1];
        from = last && successorOf(last);
        if (pace.spend(1 + keys.length)) yield;
      }
    }
    return deleted;
  }

  /** Moves a key from one lease to another; 0n is none. */
  move(key: Uint8Array, from: bigint, to: bigint): void {
    if (from === to) return;
    if (this.detached !== null) this.detached.add(from);
    else if (from !== 0n) this.rows.delete(leaseKeyKey(this.generation, from, key));
    if (to !== 0n) this.rows.put(leaseKeyKey(this.generation, to, key), noBytes);
  }
}
