/**
 * Decides what a running member without a lease does: wait, begin the next cluster, or give its data up for another node's cluster. The
 * last two need a restart, so it leaves a note and fails.
 */

import type { StoreMember } from "@quorate/store-member";
import { ArchiveError } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { reachesTip } from "../log-position.ts";
import type { Ownership } from "../ownership.ts";
import { type RecoveryNote, writeNote } from "./recovery-note.ts";
import { Succession } from "./succession.ts";

export class SurvivorWatch {
  private readonly context: ArchiveContext;
  private readonly storeMember: StoreMember;
  private readonly ownership: Ownership;
  private readonly succession: Succession;

  constructor(context: ArchiveContext, storeMember: StoreMember, ownership: Ownership) {
    this.context = context;
    this.storeMember = storeMember;
    this.ownership = ownership;
    this.succession = new Succession(context.objects, ownership);
  }

  /** Call after each read of the head. @throws ArchiveError, `conflict` if the archive has nothing to do with `cluster` */
  async decide(cluster: string): Promise<void> {
    const { head } = this.ownership;
    if (!head) return;
    const { member, store } = this.storeMember;
    const { name } = this.context.objects.bucket;
    const { writeId, tip } = head;
    const log = member.logAccess;
    if (tip.cluster !== cluster && head.cluster !== cluster) {
      if (head.former.includes(cluster))
        return this.restart(
          { action: "replace", writeId: "", memberId: member.id },
          `another node has recovered the cluster from ${name}`,
        );
      throw new ArchiveError(
        "conflict",
        `${name} belongs to another cluster; give this cluster another archive, or move its data directories away to recover that one`,
      );
    }
    // A cluster that has archived nothing yet continues from everything in the archive.
    const isAhead = tip.cluster === cluster ? reachesTip(log, tip) : true;
    const end = isAhead ? { term: log.termAt(log.lastIndex()), index: log.lastIndex() } : null;
    if (!(await this.succession.isNext(end))) return;
    const why = `no leader has renewed the lease on ${name}`;
    if (isAhead) await this.restart({ action: "continue", writeId, revision: store.revision }, why);
    else
      await this.restart(
        { action: "replace", writeId, memberId: member.id },
        `${why}, which has more than this member`,
      );
  }

  private async restart(note: RecoveryNote, why: string): Promise<void> {
    await writeNote(this.context, note);
    const cause = Object.assign(new Error(why), { code: "archive-recovery" });
    this.storeMember.member.fail("this member must restart for an automatic recovery", cause);
  }
}
