/**
 * Reports the head to the life cycle of a running member without a lease. If that decides to begin the next cluster, or to give the data
 * up, the member leaves a note and restarts.
 */

import { type ArchiveReport, type LifeCycle, RestartRequest } from "@quorate/member";
import type { StoreMember } from "@quorate/store-member";
import { ArchiveError } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import type { Head } from "../format/head.ts";
import { reachesTip } from "../log-position.ts";
import type { Ownership } from "../ownership.ts";
import { otherDeployment, ownerOf, reportValidMs } from "./head-report.ts";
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

  /** Whether the member is isolated, or its data must not serve. It then writes nothing to the bucket. */
  get isSidelined(): boolean {
    const { isIsolated, life } = this.storeMember.member;
    const verdict = life?.contents.verdict;
    return isIsolated || verdict === "copy" || verdict === "outdated";
  }

  /** Call after each read of the head. @throws ArchiveError, `conflict` if the archive has nothing to do with `cluster` */
  async decide(cluster: string): Promise<void> {
    const { head } = this.ownership;
    const { member, store } = this.storeMember;
    const { life } = member;
    if (!head || life === null) return;
    const report = await this.describe(head, cluster, life);
    if (!member.isRunning) return;
    // A leader gets here only if it cannot continue the archive, so it is not the owner.
    const isOutdatedLeader = member.isLeader && report.finding === "archive-ahead";
    life.noteArchive({
      ...report,
      validMs: reportValidMs,
      ...(!isOutdatedLeader && { owner: ownerOf(head) }),
    });
    const { kind, reason, text } = life.next();
    life.noteArchive(null);
    if (reason !== report.finding) return;
    const writeId = reason === "archive-has-successor" ? "" : head.writeId;
    await life.directory.writeNote(
      kind === "continue"
        ? { action: "continue", writeId, revision: store.revision }
        : { action: "replace", writeId, memberId: member.id },
    );
    member.fail(
      "this member must restart for an automatic recovery",
      new RestartRequest("archive-recovery", text),
    );
  }

  private async describe(
    head: Head,
    cluster: string,
    life: LifeCycle,
  ): Promise<Pick<ArchiveReport, "finding" | "text">> {
    const { name } = this.context.objects.bucket;
    const { tip } = head;
    const log = this.storeMember.member.logAccess;
    const foreign = otherDeployment(this.context, head);
    if (tip.cluster !== cluster && head.cluster !== cluster) {
      if (head.former.includes(cluster) && foreign === null)
        return {
          finding: "archive-has-successor",
          text: `another node has recovered the cluster from ${name}`,
        };
      throw new ArchiveError(
        "conflict",
        foreign ??
          `${name} belongs to another cluster; give this cluster another archive, or move its data directories away to recover that one`,
      );
    }
    if (foreign !== null) {
      // After a change of the secret, the next leader corrects the head.
      if (this.ownership.isExpired()) throw new ArchiveError("conflict", foreign);
      return { finding: "archive-of-other-deployment" };
    }
    // A cluster that has archived nothing yet continues from everything in the archive.
    const isCurrent = tip.cluster === cluster ? reachesTip(log, tip) : true;
    const end = isCurrent ? { term: log.termAt(log.lastIndex()), index: log.lastIndex() } : null;
    const mayClaim = !life.isExcluded && !life.hasHeard(ownerOf(head));
    if (this.isSidelined || !(await this.succession.isNext(end, mayClaim)))
      return { finding: "archive-leased" };
    const text = `no leader has renewed the lease on ${name}`;
    return isCurrent
      ? { finding: "archive-expired", text }
      : { finding: "archive-ahead", text: `${text}, which has more than this member` };
  }
}
