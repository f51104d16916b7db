/**
 * Orders the nodes that could take an expired archive over, so that the one with the most data goes first. While they wait, they write
 * empty objects about the head with the write ID `WRITE`, about ten times per lease:
 *
 * - `notes/TIME-survivor-WRITE-TERM-INDEX`: a survivor announces the end of its log. This only limits the loss: the claim decides.
 * - `notes/TIME-silence-WRITE-MS`: a node has seen the head unchanged for this long. A survivor that has started later continues that
 *   count, so that the others need not wait until its own is complete.
 */

import { silenceMsMin } from "../buckets/bucket.ts";
import type { Head } from "../format/head.ts";
import type { Objects } from "../format/objects.ts";
import type { Ownership } from "../ownership.ts";

/** A node waits a quarter of the lease for each survivor with a longer log, but for no more than this many. */
const rankMax = 3;
/** For how long such a survivor must have been silent. That outlasts one timeout of a request to S3, which is half a lease, or 2 s. */
const quietMs = (leaseMs: number): number => Math.max(leaseMs / 2, silenceMsMin) + leaseMs / 4;
/** The leases after the expiry at which a survivor that keeps announcing itself is passed over. */
const delayLeasesMax = 1.25;

/** The end of a log. */
export type LogEnd = { readonly term: number; readonly index: number };

export class Succession {
  private readonly objects: Objects;
  private readonly ownership: Ownership;
  /** The head to which the following fields refer. They are reset when the count begins again. */
  private writeId = "";
  /** The previous listing of the notes. */
  private listed: ReadonlySet<string> | null = null;
  /** The count when a better survivor last announced itself, and when the notes could last be listed and written. */
  private heardAtMs = 0;
  private exchangedAtMs = 0;
  /** When that was last tried, on the monotonic clock. */
  private triedAtMs = Number.NEGATIVE_INFINITY;

  constructor(objects: Objects, ownership: Ownership) {
    this.objects = objects;
    this.ownership = ownership;
  }

  /**
   * Call after each read of the head. `own` is null for a node that would restore from the archive. Unless it `mayClaim`, it reports
   * a count of 0, so that no survivor goes earlier than this node could.
   */
  async isNext(own: LogEnd | null, mayClaim = true): Promise<boolean> {
    const { ownership } = this;
    const { head, unchangedMs } = ownership;
    if (!head || head.leaseMs === 0) return false;
    if (head.writeId !== this.writeId || unchangedMs === 0) {
      this.writeId = head.writeId;
      this.listed = null;
      this.exchangedAtMs = 0;
    }
    // A survivor lists the notes from its second read on, so an ordinary election causes no further request.
    if (own === null ? unchangedMs < head.leaseMs : unchangedMs === 0) return false;
    const nowMs = this.objects.host.clock.now();
    if (nowMs - this.triedAtMs < head.leaseMs / 12) return false;
    this.triedAtMs = nowMs;
    try {
      const isNext = await this.exchangeNotes(head, own, mayClaim);
      this.exchangedAtMs = ownership.unchangedMs;
      return isNext;
    } catch (error) {
      // The survivors may be unable to announce themselves or to claim, so their time must not run out.
      ownership.limitUnchanged(Math.max(this.exchangedAtMs, head.leaseMs));
      throw error;
    }
  }

  private async exchangeNotes(
    { writeId, leaseMs }: Head,
    own: LogEnd | null,
    mayClaim: boolean,
  ): Promise<boolean> {
    const { ownership, listed } = this;
    const keys = (await this.objects.bucket.list("notes")).filter((key) => key.split("-")[2] === writeId);
    ownership.noteResponse();
    this.listed = new Set(keys);
    const added = keys.filter((key) => listed?.has(key) !== true);
    const ownMs = ownership.unchangedMs;
    // Only a new count has a writer that still runs. After a full stop, the members need the whole time to start.
    for (const key of own === null || listed === null ? [] : added) {
      const silentMs = /-silence-\w+-(\d+)$/.exec(key)?.[1];
      if (silentMs !== undefined) ownership.noteUnchanged(writeId, Number(silentMs));
    }
    const { unchangedMs } = ownership;
    if (unchangedMs < leaseMs && keys.length === 0) return false;
    const ahead = keys.filter((key) => isAhead(key, own));
    if (unchangedMs > ownMs || added.some((key) => isAhead(key, own))) this.heardAtMs = unchangedMs;
    const rank = new Set(ahead.map((key) => key.split("-").slice(3).join())).size;
    const isQuiet = rank === 0 || unchangedMs - this.heardAtMs >= quietMs(leaseMs);
    const delayLeases = isQuiet ? Math.min(rankMax, rank) / 4 : delayLeasesMax;
    if (unchangedMs >= leaseMs && ownership.isExpired(delayLeases * leaseMs)) return true;
    if (own !== null) await this.write(`survivor-${writeId}-${own.term}-${own.index}`);
    if (unchangedMs >= leaseMs && (own === null || rank > 0))
      await this.write(`silence-${writeId}-${mayClaim ? Math.floor(unchangedMs) : 0}`);
    return false;
  }

  private async write(note: string): Promise<void> {
    await this.objects.write(`notes/${Math.floor(this.objects.host.wallNow())}-${note}`, []);
    this.ownership.noteResponse();
  }
}

function isAhead(key: string, own: LogEnd | null): boolean {
  const [, kind, , term, index] = key.split("-");
  return kind === "survivor" && (own === null || (Number(term) - own.term || Number(index) - own.index) > 0);
}
