/**
 * Reassembles a log backwards from its last entry. Two logs that share an entry share all earlier ones (Raft §5.3), and the leader of
 * a term writes one entry per index, so pieces of any member's log, past or present, may be joined where they provably belong.
 */

import type { Entry } from "@quorate/raft";
import type { LogFragment, LogStart } from "@quorate/storage";

/** The entry that a chain needs next. At least one of the terms is known; an unknown one is 0. */
export type Link = { readonly index: number; readonly term: number; readonly nextTerm: number };

/** Consecutive entries of one log. */
export type EntrySource = {
  /** 0 if unknown. */
  term(index: number): number;
  entry(index: number): Entry | null;
};

export function sourceOf({ before, entries }: LogFragment): EntrySource {
  const entry = (index: number): Entry | null => entries[index - before.index - 1] ?? null;
  return { entry, term: (index) => (index === before.index ? before.term : (entry(index)?.term ?? 0)) };
}

/** The entries of a source that end at `link`, or null unless they provably belong there and add information. */
export function piece(
  source: EntrySource,
  link: Link,
  countMax: number,
  bytesMax: number,
): LogFragment | null {
  const term = source.term(link.index);
  const belongs =
    link.term === 0
      ? term === link.nextTerm || source.term(link.index + 1) === link.nextTerm
      : term === link.term;
  if (term === 0 || !belongs) return null;
  const entries: Entry[] = [];
  for (let bytes = 0; entries.length < countMax && bytes < bytesMax; ) {
    const entry = source.entry(link.index - entries.length);
    if (entry === null) break;
    entries.push(entry);
    bytes += entry.data.length;
  }
  if (entries.length === 0 && link.term !== 0) return null;
  const index = link.index - entries.length;
  return { before: { index, term: source.term(index) }, entries: entries.toReversed() };
}

/** The end of a log, without gaps. */
export class LogChain {
  readonly last: LogStart;
  private before: LogStart;
  private readonly newestFirst: Entry[] = [];

  constructor(last: LogStart) {
    this.last = last;
    this.before = last;
  }

  get link(): Link {
    return { ...this.before, nextTerm: this.newestFirst.at(-1)?.term ?? 0 };
  }

  /** The lowest index whose term is known, after which the chain has every entry. */
  get start(): number {
    return this.before.term === 0 && this.newestFirst.length > 0 ? this.before.index + 1 : this.before.index;
  }

  /** Adds the result of {@link piece} for the current link. */
  extend({ before, entries }: LogFragment): void {
    for (const entry of entries.toReversed()) this.newestFirst.push(entry);
    this.before = before;
  }

  /** Extends the chain as far as these sources allow. */
  extendFrom(sources: readonly EntrySource[]): void {
    for (let isGrowing = true; isGrowing; ) {
      isGrowing = sources.some((source) => {
        const found = piece(source, this.link, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
        if (found !== null) this.extend(found);
        return found !== null;
      });
    }
  }

  /**
   * The log that goes with committed state up to `base`, or null if entries between them are missing. `commit` is the highest index
   * at which the chain is known to have the committed entry.
   */
  logAfter(base: LogStart, commit: number): LogFragment | null {
    const { before, last, link } = this;
    if (base.index < before.index) return null;
    const entries = this.newestFirst.toReversed();
    if (base.index < this.start)
      return link.nextTerm === base.term || base.index <= commit ? { before: base, entries } : null;
    const source = sourceOf({ before, entries });
    // Entries that contradict committed state were never committed, nor were those after them.
    if (base.index > last.index || source.term(base.index) !== base.term)
      return { before: base, entries: [] };
    const { start } = this;
    return {
      before: { index: start, term: source.term(start) },
      entries: entries.slice(start - before.index),
    };
  }
}
