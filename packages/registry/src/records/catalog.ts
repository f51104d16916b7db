/**
 * The replicated map itself: the greatest record per instance, its digest, and how long removals are kept.
 */

import type { NodeId } from "@quorate/raft";
import { bucketOf, Digest } from "./digest.ts";
import { checkerOf, hostMemberOf } from "./host-binding.ts";
import { type Instance, keyOf, type RegistryRecord, type Removal } from "./instance.ts";
import { compareMarks, type Mark, markOf } from "./version.ts";

/** How long removals are remembered, in milliseconds: a day. */
export const removalRetentionMs = 24 * 3_600_000;

/** Bounds of a {@link Catalog}. */
export type CatalogLimits = {
  /** Removals that are remembered; above that the oldest are forgotten early. */
  readonly removalsMax: number;
};

/** The result of merging a record. */
export type Merged = { readonly isNew: boolean; readonly former: RegistryRecord | null };

/** Records by instance. */
export class Catalog {
  private readonly records = new Map<string, RegistryRecord>();
  /** Removals, in the order in which they arrived. */
  private readonly removals = new Map<string, Removal>();
  private readonly owned = new Map<NodeId, number>();
  private readonly bound = new Map<NodeId, Set<string>>();
  private readonly compared = new Digest();
  private readonly buckets = new Map<number, Set<string>>();
  private readonly limits: CatalogLimits;

  constructor(limits: CatalogLimits) {
    this.limits = limits;
  }

  /** Records, removals included. */
  get size(): number {
    return this.records.size;
  }

  /** The keys of host-bound instances, by the member that checks them. */
  get hostBound(): ReadonlyMap<NodeId, ReadonlySet<string>> {
    return this.bound;
  }

  /** Members that own floating instances, and how many each has. */
  get owners(): ReadonlyMap<NodeId, number> {
    return this.owned;
  }

  /** Instances that are registered. */
  get instanceCount(): number {
    return this.records.size - this.removals.size;
  }

  get removalCount(): number {
    return this.removals.size;
  }

  /** The digest's sums; a view. */
  get digest(): Uint32Array {
    return this.compared.sums;
  }

  get(key: string): RegistryRecord | undefined {
    return this.records.get(key);
  }

  /** The instance, if it is registered. */
  instance(key: string): Instance | null {
    const record = this.records.get(key);
    return record?.kind === "instance" ? record : null;
  }

  all(): IterableIterator<RegistryRecord> {
    return this.records.values();
  }

  /** Stores a record if it is greater than the known one. */
  merge(record: RegistryRecord): Merged {
    const key = keyOf(record);
    const former = this.records.get(key) ?? null;
    if (former !== null && compareMarks(markOf(record), markOf(former)) <= 0) return { isNew: false, former };
    if (former !== null) this.drop(key, former);
    this.records.set(key, record);
    if (record.kind === "removal") this.removals.set(key, record);
    else this.countInstance(key, record, 1);
    this.compared.toggle(key, markOf(record));
    const bucket = this.buckets.get(bucketOf(key));
    if (bucket === undefined) this.buckets.set(bucketOf(key), new Set([key]));
    else bucket.add(key);
    return { isNew: true, former };
  }

  /** Forgets one record, as if it had never been. */
  forget(key: string): void {
    const record = this.records.get(key);
    if (record !== undefined) this.drop(key, record);
  }

  /**
   * Forgets removals whose time is over, and the oldest above the limit.
   * @returns how many of the latter there were
   */
  sweep(nowMs: number): number {
    for (const [key, removal] of this.removals) if (isPast(removal, nowMs)) this.drop(key, removal);
    const early = Math.max(0, this.removals.size - this.limits.removalsMax);
    for (const [key, removal] of this.removals) {
      if (this.removals.size <= this.limits.removalsMax) break;
      this.drop(key, removal);
    }
    return early;
  }

  /** Buckets in which another's digest differs. */
  differences(sums: ArrayLike<number>): readonly number[] {
    return this.compared.differences(sums);
  }

  /** The keys and marks in a bucket. */
  marksIn(bucket: number): readonly (readonly [string, Mark])[] {
    const keys = this.buckets.get(bucket) ?? [];
    return Array.from(keys, (key) => [key, markOf(this.records.get(key) as RegistryRecord)] as const);
  }

  private countInstance(key: string, instance: Instance, by: 1 | -1): void {
    const member = checkerOf(instance);
    if (hostMemberOf(instance) === null) {
      const count = (this.owned.get(member) ?? 0) + by;
      if (count === 0) this.owned.delete(member);
      else this.owned.set(member, count);
      return;
    }
    const keys = this.bound.get(member) ?? new Set();
    if (by === 1) keys.add(key);
    else keys.delete(key);
    if (keys.size === 0) this.bound.delete(member);
    else this.bound.set(member, keys);
  }

  private drop(key: string, record: RegistryRecord): void {
    this.records.delete(key);
    this.removals.delete(key);
    if (record.kind === "instance") this.countInstance(key, record, -1);
    this.compared.toggle(key, markOf(record));
    this.buckets.get(bucketOf(key))?.delete(key);
  }
}

/** Whether a removal is old enough to be forgotten. */
export function isPast({ changedUs }: Removal, nowMs: number): boolean {
  return changedUs / 1000 + removalRetentionMs < nowMs;
}
