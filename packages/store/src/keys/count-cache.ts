/**
 * Recent counts of ranges at past revisions. Each page of a list reports how many keys remain, and counting those anew would make
 * paging quadratic. The count at a past revision never changes, so nothing is ever invalidated.
 */

import { compareBytes, equalBytes } from "@quorate/foundation/bytes";
import type { KeyRange } from "./key-range.ts";

export type KnownCount = KeyRange & { readonly revision: number; readonly count: number };

/** One for each list in progress. */
const countsMax = 128;
/** Ranges with longer bounds are not cached. */
const boundsBytesMax = 8192;

export class CountCache {
  /** The oldest first. */
  private readonly counts = new Set<KnownCount>();

  /** The smallest count of a range that shares one end with this one, and contains it. */
  around({ low, high }: KeyRange, revision: number): KnownCount | null {
    let best: KnownCount | null = null;
    for (const known of this.counts) {
      if (known.revision !== revision || (best !== null && best.count < known.count)) continue;
      const highOrder = compareEnds(known.high, high);
      if (highOrder === 0 ? compareBytes(known.low, low) <= 0 : highOrder > 0 && equalBytes(known.low, low))
        best = known;
    }
    return best;
  }

  /** Adds a count in place of the one for the list's previous page. */
  add({ low, high }: KeyRange, revision: number, count: number, replaced: KnownCount | null): void {
    const { counts } = this;
    if (low.length + (high?.length ?? 0) > boundsBytesMax) return;
    if (replaced !== null) counts.delete(replaced);
    counts.add({ low: new Uint8Array(low), high: high && new Uint8Array(high), revision, count });
    if (counts.size > countsMax) counts.delete(counts.values().next().value as KnownCount);
  }
}

function compareEnds(left: Uint8Array | null, right: Uint8Array | null): number {
  return left === null || right === null
    ? Number(left === null) - Number(right === null)
    : compareBytes(left, right);
}
