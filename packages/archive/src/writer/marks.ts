/**
 * When a member applied the entries that are not archived yet. The log holds no times, so the uploader adds these to its segments.
 */

import { type Mark, notBefore } from "../format/records.ts";

/** During a long outage, every second mark is dropped whenever there are this many. */
const marksMax = 8192;
/** A mark whose entries may be older than this says so. */
const vagueMs = 2000;

export class Marks {
  /** The last mark, also when it is archived. */
  latest: Mark = { index: 0, revision: 0, digest: 0, atMs: 0 };
  /** The last index that is known to be archived. */
  archivedIndex = 0;
  /** `sinceMs` is the monotonic time before which none of a mark's entries was applied. */
  private unsaved: { readonly mark: Mark; readonly sinceMs: number }[] = [];
  private notedAtMs: number;
  private archivedAtMs = 0;
  /** The wall-clock time up to which this member is known to have applied all committed entries; 0 until it first has. */
  private currentAtMs = 0;
  /** The end of the log at a time when the member had a leader. It was current then, once it has applied that much. */
  private horizon: { readonly index: number; readonly atMs: number } | null = null;

  constructor(nowMs: number) {
    this.notedAtMs = nowMs;
  }

  /** Records the applied state. `lastIndex` is the end of the log; null without a leader. */
  note(mark: Mark, nowMs: number, lastIndex: number | null): void {
    if (mark.index > this.latest.index) {
      const atMs = notBefore(notBefore(Math.ceil(mark.atMs), this.latest.atMs), this.archivedAtMs);
      this.latest = {
        ...mark,
        atMs,
        ...(atMs - this.currentAtMs > vagueMs && { fromMs: Math.floor(this.currentAtMs) }),
      };
      if (mark.index > this.archivedIndex) this.unsaved.push({ mark: this.latest, sinceMs: this.notedAtMs });
      if (this.unsaved.length > marksMax) this.thin();
    }
    this.notedAtMs = nowMs;
    if (lastIndex !== null && (this.horizon === null || mark.index >= lastIndex))
      this.horizon = { index: lastIndex, atMs: mark.atMs };
    if (this.horizon === null || mark.index < this.horizon.index) return;
    this.currentAtMs = this.horizon.atMs;
    this.horizon = lastIndex === null ? null : { index: lastIndex, atMs: mark.atMs };
  }

  /** Each mark that stays also stands for the entries of the dropped one before it. */
  private thin(): void {
    this.unsaved = this.unsaved.flatMap(({ mark, sinceMs }, at, all) => {
      if (at % 2 === 1) return [];
      const dropped = all[at - 1]?.mark;
      return [{ mark: { ...mark, ...(dropped && { fromMs: dropped.fromMs ?? dropped.atMs }) }, sinceMs }];
    });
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
