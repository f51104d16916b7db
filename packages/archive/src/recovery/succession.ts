/**
 * Orders the nodes that could take an expired archive over, so that the one with the most data goes first. They exchange empty objects
 * about the head with the write ID `WRITE`:
 *
 * - `notes/TIME-survivor-WRITE-TERM-INDEX`: a survivor announces the end of its log. This only limits the loss: the claim decides.
 * - `notes/TIME-silence-WRITE-MS`: a node has seen the head unchanged for this long. A survivor that has started later continues that
 *   count, so that the others need not wait until its own is complete.
 */

import type { Objects } from "../format/objects.ts";
import type { Ownership } from "../ownership.ts";

/** A node waits a quarter of the lease for each survivor with a longer log, but for no more than this many. */
const rankMax = 3;

/** The end of a log. */
export type LogEnd = { readonly term: number; readonly index: number };

export class Succession {
  private readonly objects: Objects;
  private readonly ownership: Ownership;
  private announced = "";
  /** The announcements to which this node has responded with its count. */
  private responded = "";
  /** For each announcement of a longer log, how long after one lease this node has found it. */
  private lateMs = new Map<string, number>();
  /** The previous listing of the notes, if the count has not begun again since. */
  private listed: readonly string[] | null = null;

  constructor(objects: Objects, ownership: Ownership) {
    this.objects = objects;
    this.ownership = ownership;
  }

  /**
   * Call after each read of the head. `own` is null for a node that would restore from the archive. Only a node that `mayClaim` shares its
   * count, so that the recovery never begins earlier for it.
   */
  async isNext(own: LogEnd | null, mayClaim = true): Promise<boolean> {
    const { ownership, listed } = this;
    const { head } = ownership;
    if (!head || head.leaseMs === 0 || ownership.unchangedMs === 0) {
      this.listed = null;
      this.announced = "";
      return false;
    }
    const { writeId, leaseMs } = head;
    if (own === null && ownership.unchangedMs < leaseMs) return false;
    const keys = (await this.objects.bucket.list("notes")).filter((key) => key.split("-")[2] === writeId);
    this.listed = keys;
    if (own !== null) {
      // Only a new note counts, because its writer is still running. After a full stop, the members need the whole time to start.
      for (const key of keys.filter((one) => listed?.includes(one) === false)) {
        const silentMs = /-silence-\w+-(\d+)$/.exec(key)?.[1];
        if (silentMs !== undefined) ownership.noteUnchanged(writeId, Number(silentMs));
      }
      const claim = `survivor-${writeId}-${own.term}-${own.index}`;
      if (claim !== this.announced && (ownership.unchangedMs >= leaseMs || keys.length > 0)) {
        await this.write(claim);
        this.announced = claim;
      }
    }
    const { unchangedMs } = ownership;
    if (unchangedMs < leaseMs) return false;
    const ahead = keys.filter((key) => isAhead(key, own));
    this.lateMs = new Map(ahead.map((key) => [key, this.lateMs.get(key) ?? unchangedMs - leaseMs]));
    const lateMs = Math.min(leaseMs / 2, Math.max(0, ...this.lateMs.values()));
    const ends = new Set(ahead.map((key) => key.split("-").slice(3).join()));
    if (ownership.isExpired(lateMs + (Math.min(rankMax, ends.size) / 4) * leaseMs)) return true;
    const announcements = [writeId, ...ahead].join();
    if (mayClaim && announcements !== this.responded) {
      await this.write(`silence-${writeId}-${Math.floor(unchangedMs)}`);
      this.responded = announcements;
    }
    return false;
  }

  private write(note: string): Promise<void> {
    return this.objects.write(`notes/${Math.floor(this.objects.host.wallNow())}-${note}`, []);
  }
}

function isAhead(key: string, own: LogEnd | null): boolean {
  const [, kind, , term, index] = key.split("-");
  return kind === "survivor" && (own === null || (Number(term) - own.term || Number(index) - own.index) > 0);
}
