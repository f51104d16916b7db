/**
 * When a member applied the entries that are not archived yet. The log holds no times, so the uploader adds these to its segments.
 */

import { type Mark, notBefore } from "../format/records.ts";

/** During a long outage, every second mark is dropped whenever there are this many. */
const marksMax = 8192;

export class Marks {
  /** The last mark, also when it is archived. */
  latest: Mark = { index: 0, revision: 0, digest: 0, atMs: 0 };
  /** The last index that is known to be archived. */
  archivedIndex = 0;
  /** `sinceMs` is the monotonic time before which none of a mark's entries was applied. */
  private unsaved: { readonly mark: Mark; readonly sinceMs: number }[] = [];
  private notedAtMs: number;
  private archivedAtMs = 0;

  constructor(nowMs: number) {
    this.notedAtMs = nowMs;
  }

  /** Records the applied state. */
  note(mark: Mark, nowMs: number): void {
    if (mark.index > this.latest.index) {
      this.latest = {
        ...mark,
        atMs: notBefore(notBefore(Math.ceil(mark.atMs), this.latest.atMs), this.archivedAtMs),
      };
      if (mark.index > this.archivedIndex) this.unsaved.push({ mark: this.latest, sinceMs: this.notedAtMs });
      if (this.unsaved.length > marksMax) this.unsaved = this.unsaved.filter((_mark, at) => at % 2 === 0);
    }
    this.notedAtMs = nowMs;
  }

  noteArchived(index: number, atMs: number): void {
    if (index >= this.archivedIndex) this.archivedAtMs = atMs;
    this.archivedIndex = Math.max(this.archivedIndex, index);
    this.unsaved = this.unsaved.filter(({ mark }) => mark.index > this.archivedIndex);
  }

  /** The marks from `first` to `last`, both included. */
  between(first: number, last: number): readonly Mark[] {
    return this.unsaved.flatMap(({ mark }) => (mark.index >= first && mark.index <= last ? [mark] : []));
  }

  /** An upper bound on the age of the oldest entry that is not archived; 0 if there is none. */
  lagMs(nowMs: number): number {
    return nowMs - (this.unsaved[0]?.sinceMs ?? nowMs);
  }
}
