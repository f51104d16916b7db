/**
 * Orders the nodes that could take an expired archive over, so that the one with the most data goes first. A survivor announces the end
 * of its log in the name of an empty object, `notes/TIME-survivor-WRITE-TERM-INDEX`. This only limits the loss: the claim decides.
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
  /** For each longer log, how much later than this node its survivor has counted one lease. A follower first has to miss its leader. */
  private lateMs = new Map<string, number>();

  constructor(objects: Objects, ownership: Ownership) {
    this.objects = objects;
    this.ownership = ownership;
  }

  /** Call after each read of the head. `own` is null for a node that would restore from the archive. */
  async isNext(own: LogEnd | null): Promise<boolean> {
    const { bucket, host } = this.objects;
    const { ownership } = this;
    const { head, unchangedMs } = ownership;
    if (!head || head.leaseMs === 0 || unchangedMs < head.leaseMs) return false;
    const claim = own === null ? "" : `survivor-${head.writeId}-${own.term}-${own.index}`;
    if (own !== null && claim !== this.announced) {
      await this.objects.write(`notes/${Math.floor(host.wallNow())}-${claim}`, []);
      this.announced = claim;
    }
    const ahead = (await bucket.list("notes")).flatMap((key) => {
      const [, kind, writeId, term, index] = key.split("-");
      const isAhead = own === null || (Number(term) - own.term || Number(index) - own.index) > 0;
      return kind === "survivor" && writeId === head.writeId && isAhead
        ? [`${writeId}-${term}-${index}`]
        : [];
    });
    this.lateMs = new Map(ahead.map((end) => [end, this.lateMs.get(end) ?? unchangedMs - head.leaseMs]));
    const lateMs = Math.min(head.leaseMs / 2, Math.max(0, ...this.lateMs.values()));
    return ownership.isExpired(lateMs + (Math.min(rankMax, this.lateMs.size) / 4) * head.leaseMs);
  }
}
