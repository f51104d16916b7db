/**
 * Reassembles a log backwards from its last entry. Two logs that share an entry share all earlier ones (Raft §5.3), and the leader of
 * a term writes one entry per index, so pieces of any member's log, past or present, may be joined where they provably belong.
 */

import type { Entry } from "@quorate/raft";
import type { EntryRun, LogStart, StoredFragment } from "@quorate/storage";

/** The entry that a chain needs next. At least one of the terms is known; an unknown one is 0. */
export type Link = { readonly index: number; readonly term: number; readonly nextTerm: number };

/** Consecutive entries in a response. The term of `before` is 0 if it is unknown. */
export type LogFragment = { readonly before: LogStart; readonly entries: readonly Entry[] };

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

/** The term of an entry of a fragment, or of the one before; 0 if unknown. */
export function termIn({ before, runs }: StoredFragment, index: number): number {
  if (index === before.index) return before.term;
  return runs.find(({ first, last }) => first <= index && index <= last)?.term ?? 0;
}

/** The entries of a fragment in `(after, last]`. */
function partOf(fragment: StoredFragment, after: number, last: number): StoredFragment {
  const runs = fragment.runs
    .map((run) => ({ ...run, first: Math.max(run.first, after + 1), last: Math.min(run.last, last) }))
    .filter((run) => run.first <= run.last);
  return { before: { index: after, term: termIn(fragment, after) }, runs };
}

/** Whether the entry that a log has at `link.index` is provably the one that the link needs. */
function belongs(termAt: (index: number) => number, link: Link): boolean {
  const term = termAt(link.index);
  if (term === 0) return false;
  return link.term === 0
    ? term === link.nextTerm || termAt(link.index + 1) === link.nextTerm
    : term === link.term;
}

/** Like {@link piece}, for all the entries of a stored fragment. */
export function storedPiece(fragment: StoredFragment, link: Link): StoredFragment | null {
  if (!belongs((index) => termIn(fragment, index), link)) return null;
  const found = partOf(fragment, fragment.before.index, link.index);
  return found.runs.length === 0 && link.term !== 0 ? null : found;
}

/** The entries of a source that end at `link`, or null unless they provably belong there and add information. */
export function piece(
  source: EntrySource,
  link: Link,
  countMax: number,
  bytesMax: number,
): LogFragment | null {
  if (!belongs((index) => source.term(index), link)) return null;
  const entries: Entry[] = [];
  for (let bytes = 0; entries.length < countMax && bytes < bytesMax;) {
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
  private readonly newestFirst: EntryRun[] = [];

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

  /** Adds the result of {@link storedPiece} for the current link. */
  extend({ before, runs }: StoredFragment): void {
    for (const run of runs.toReversed()) this.newestFirst.push(run);
    this.before = before;
  }

  /** Extends the chain as far as these sources allow. */
  extendFrom(sources: readonly StoredFragment[]): void {
    for (let isGrowing = true; isGrowing;) {
      isGrowing = sources.some((source) => {
        const found = storedPiece(source, this.link);
        if (found !== null) this.extend(found);
        return found !== null;
      });
    }
  }

  /**
   * The log that goes with committed state up to `base`, or null if entries between them are missing. `commit` is the highest index
   * at which the chain is known to have the committed entry.
   */
  logAfter(base: LogStart, commit: number): StoredFragment | null {
    const { before, last, link, start } = this;
    if (base.index < before.index) return null;
    const runs = this.newestFirst.toReversed();
    if (base.index < start)
      return link.nextTerm === base.term || base.index <= commit ? { before: base, runs } : null;
    // Entries that contradict committed state were never committed, nor were those after them.
    if (base.index > last.index || termIn({ before, runs }, base.index) !== base.term)
      return { before: base, runs: [] };
    return partOf({ before, runs }, start, last.index);
  }
}
