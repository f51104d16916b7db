/**
 * Finds out whether a follower's settings lead to the archive that its leader writes. Names cannot show that: a directory may have another
 * path on each machine, and a bucket of the same name may be at another endpoint.
 */

import type { StoreMember } from "@quorate/store-member";
import type { ArchiveContext } from "../context.ts";
import { withoutLease } from "../format/head.ts";
import { Ownership } from "../ownership.ts";

export class HeadComparison {
  /** Whether this member's archive lacked what the leader had reported as archived. */
  hasOtherArchive = false;
  private readonly context: ArchiveContext;
  private readonly member: StoreMember["member"];
  private matchedTerm = 0;
  private retryAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: ArchiveContext, { member }: StoreMember) {
    this.context = context;
    this.member = member;
  }

  /**
   * Reads the head once per term, when the leader has archived an entry of that term. Nobody renews a head that the cluster has left, so
   * this removes its lease (rule 8). Never rejects.
   */
  async compare(cluster: string, archivedIndex: number): Promise<void> {
    const { settings, host } = this.context;
    const { term, logAccess } = this.member;
    const isDue = settings.leaseMs > 0 && term !== this.matchedTerm && host.clock.now() >= this.retryAtMs;
    if (!isDue || logAccess.termAt(archivedIndex) !== term) return;
    this.retryAtMs = host.clock.now() + settings.leaseMs / 4;
    await this.read(cluster, archivedIndex);
  }

  /** The last comparison of a member that stops. `isLeft`: the leader is known to hold no lease on this archive. Never rejects. */
  async compareAtStop(cluster: string, archivedIndex: number, isLeft: boolean): Promise<void> {
    if (this.context.settings.leaseMs > 0 && (isLeft || this.member.term !== this.matchedTerm))
      await this.read(cluster, isLeft ? Number.POSITIVE_INFINITY : archivedIndex);
  }

  private async read(cluster: string, archivedIndex: number): Promise<void> {
    const { term } = this.member;
    const ownership = new Ownership(this.context.objects);
    try {
      const head = await ownership.read();
      this.hasOtherArchive = head?.tip.cluster !== cluster || head.tip.index < archivedIndex;
      if (!this.hasOtherArchive) this.matchedTerm = term;
      else if (head?.cluster === cluster && head.leaseMs > 0 && !head.isReleased)
        await ownership.write(withoutLease(head));
    } catch {
      // A member that cannot read its archive gets no lease from it either.
    }
  }
}
