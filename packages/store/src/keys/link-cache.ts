/**
 * A cache of the links between the versions of a key (`version-record.ts`), so that a historical read need not load a block for each
 * version that it passes. Links never change and a state uses no sequence number twice, so nothing is ever invalidated.
 *
 * ```
 * slot: tag · distances to the previous version and the anchor · above level 0: distances to three higher skips      (0: none)
 * ```
 *
 * Each version has one possible slot. Versions above level 0 have slots of their own, half as many, because every search passes them.
 * The results of recent searches are cached too.
 */

import { levelOf, type VersionHead } from "./version-record.ts";

const lowWords = 3;
const highWords = 6;
const resultSlotsMax = 8192;
const distanceMax = 2 ** 31 - 1;

/** Returned for a version that is not cached. */
export const notCached = -1;

export class LinkCache {
  /** A power of two. */
  private readonly highSlots: number;
  /** Allocated by the first historical read. */
  private words: Int32Array | null = null;
  private results: Float64Array | null = null;

  constructor(highSlotsMax: number) {
    this.highSlots = 2 ** (31 - Math.clz32(highSlotsMax));
  }

  /** As {@link followLinks}, or {@link notCached}. */
  follow(sequence: number, floor: number): number {
    const { words } = this;
    const width = widthOf(sequence);
    const at = this.slotOf(sequence, width);
    if (words === null || words[at] !== this.tagOf(sequence)) return notCached;
    for (let word = at + width - 1; word > at + 1; word--) {
      const distance = words[word] as number;
      if (distance !== 0 && sequence - distance >= floor) return sequence - distance;
    }
    const distance = words[at + 1] as number;
    return distance === 0 ? 0 : sequence - distance;
  }

  /** Where the search from a version to before `floor` ended, or {@link notCached}. */
  resultOf(sequence: number, floor: number): number {
    const { results } = this;
    const at = this.resultSlotOf(sequence);
    return results?.[at] === sequence && results[at + 1] === floor ? (results[at + 2] as number) : notCached;
  }

  addResult(sequence: number, floor: number, result: number): void {
    this.results ??= new Float64Array(Math.min(this.highSlots, resultSlotsMax) * 3);
    const at = this.resultSlotOf(sequence);
    this.results[at] = sequence;
    this.results[at + 1] = floor;
    this.results[at + 2] = result;
  }

  /** Skips that do not fit are left out, which only makes a search longer. */
  add({ sequence, previous, anchor, higherSkips }: VersionHead): void {
    if (previous !== 0 && sequence - previous > distanceMax) return;
    this.words ??= new Int32Array(this.highSlots * (highWords + 2 * lowWords));
    const { words } = this;
    const width = widthOf(sequence);
    const at = this.slotOf(sequence, width);
    words[at] = this.tagOf(sequence);
    words[at + 1] = distanceOf(sequence, previous);
    words[at + 2] = distanceOf(sequence, anchor);
    for (let skip = 0; skip < width - lowWords; skip++)
      words[at + lowWords + skip] =
        skip < higherSkips.length ? distanceOf(sequence, higherSkips[skip] as number) : 0;
  }

  private slotOf(sequence: number, width: number): number {
    const { highSlots } = this;
    if (width === highWords) return (sequence & (highSlots - 1)) * highWords;
    return highSlots * highWords + (sequence & (2 * highSlots - 1)) * lowWords;
  }

  private resultSlotOf(sequence: number): number {
    return (sequence & (Math.min(this.highSlots, resultSlotsMax) - 1)) * 3;
  }

  private tagOf(sequence: number): number {
    return 1 + Math.floor(sequence / this.highSlots);
  }
}

function widthOf(sequence: number): number {
  return levelOf(sequence) === 0 ? lowWords : highWords;
}

/** The earliest version from `floor` on that a version links to; if there is none, its previous version, or 0. */
export function followLinks({ previous, anchor, higherSkips }: VersionHead, floor: number): number {
  return higherSkips.findLast((skip) => skip >= floor) ?? (anchor >= floor ? anchor : previous);
}

function distanceOf(sequence: number, earlier: number): number {
  return earlier === 0 || sequence - earlier > distanceMax ? 0 : sequence - earlier;
}
