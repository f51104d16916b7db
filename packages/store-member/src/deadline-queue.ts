/**
 * Leases ordered by deadline, in a binary heap that is updated lazily.
 *
 * A renewal, the most frequent operation, only records the new deadline. The heap keeps one entry per lease at its
 * earliest known deadline. When that is due, the lease is reinserted at its current deadline or returned as expired.
 *
 * Leases of a similar TTL share a heap, and the heaps take turns. A lock then does not wait behind the mass expiry of longer leases.
 */

type Place = { readonly id: bigint; readonly atMs: number };

const deletionsMin = 1000;

/** Deadlines by lease. */
export class DeadlineQueue {
  private readonly deadlines = new Map<bigint, number>();
  private readonly heaps = new Map<number, Place[]>();
  /** Since the heaps were last rebuilt. */
  private deletions = 0;
  private readonly ttlOf: (id: bigint) => number;

  constructor(ttlOf: (id: bigint) => number) {
    this.ttlOf = ttlOf;
  }

  get size(): number {
    return this.deadlines.size;
  }

  /** No lease that is in the queue ends before this time. */
  get nextMs(): number {
    return Math.min(...Array.from(this.heaps.values(), (heap) => heap[0]?.atMs ?? Number.POSITIVE_INFINITY));
  }

  /** When a lease ends; undefined if it is not known. */
  get(id: bigint): number | undefined {
    return this.deadlines.get(id);
  }

  ids(): IterableIterator<bigint> {
    return this.deadlines.keys();
  }

  /** Adds a lease, or moves its deadline. */
  set(id: bigint, deadlineMs: number): void {
    const known = this.deadlines.get(id);
    this.deadlines.set(id, deadlineMs);
    // A queue position that is too early is corrected when it is due. One that is too late would miss the deadline.
    if (known === undefined || deadlineMs < known) this.push({ id, atMs: deadlineMs });
  }

  delete(id: bigint): void {
    const { deadlines } = this;
    deadlines.delete(id);
    // The places of revoked leases would otherwise stay for their whole TTL.
    if (++this.deletions <= deadlines.size + deletionsMin) return;
    this.deletions = 0;
    for (const [tier, heap] of this.heaps)
      for (const place of heap.splice(0)) if (deadlines.has(place.id)) this.push(place, tier);
  }

  clear(): void {
    this.deadlines.clear();
    this.heaps.clear();
  }

  /** Dequeues up to `countMax` expired leases. Their deadlines are kept; {@link putBack} those that are not revoked. */
  takeDue(nowMs: number, countMax: number): bigint[] {
    const due = new Set<bigint>();
    const turns = [...this.heaps.values()];
    for (let heap = turns.shift(); heap !== undefined && due.size < countMax; heap = turns.shift()) {
      const first = heap[0];
      if (first === undefined || first.atMs > nowMs) continue;
      turns.push(heap);
      this.pop(heap);
      const deadlineMs = this.deadlines.get(first.id);
      if (deadlineMs === undefined) continue;
      if (deadlineMs > nowMs) this.push({ id: first.id, atMs: deadlineMs });
      else due.add(first.id);
    }
    return [...due].sort((one, other) => (this.get(one) ?? 0) - (this.get(other) ?? 0));
  }

  /** Gives a lease that was taken its place again, at its deadline or at `notBeforeMs`, whichever is later. */
  putBack(id: bigint, notBeforeMs: number): void {
    const deadlineMs = this.deadlines.get(id);
    if (deadlineMs !== undefined) this.push({ id, atMs: Math.max(deadlineMs, notBeforeMs) });
  }

  private push(place: Place, tier = Math.floor(Math.log2(this.ttlOf(place.id)))): void {
    const heap = this.heaps.get(tier) ?? [];
    this.heaps.set(tier, heap);
    let at = heap.length;
    heap.push(place);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent] as Place;
      if (above.atMs <= place.atMs) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = place;
  }

  private pop(heap: Place[]): void {
    const last = heap.pop() as Place;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      const right = heap[child + 1];
      if (right !== undefined && right.atMs < (heap[child] as Place).atMs) child++;
      const below = heap[child] as Place;
      if (below.atMs >= last.atMs) break;
      heap[at] = below;
      at = child;
    }
    heap[at] = last;
  }
}
