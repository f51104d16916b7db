/**
 * How far the leader's archive is behind the writes that any member has acknowledged.
 *
 * A member's own marks do not show that: after a restart or a partition, it applies old entries late. So a follower also counts from the
 * leader's last report. Unlike `Progress`, this accepts the report of a leader with another bucket or secret, or every write would
 * wait during a rolling change of those.
 */

import type { StoreMember } from "@quorate/store-member";
import type { Marks } from "./marks.ts";
import type { Progress, Wanted } from "./progress.ts";

export class Backlog {
  private readonly storeMember: StoreMember;
  private readonly marks: Marks;
  private readonly progress: Progress;
  private reported = { index: -1, revision: 0, savedUntilMs: 0 };

  constructor(storeMember: StoreMember, marks: Marks, progress: Progress) {
    this.storeMember = storeMember;
    this.marks = marks;
    this.progress = progress;
  }

  /** The last revision that is archived. */
  get revision(): number {
    return Math.max(this.progress.archived.revision, this.reported.revision);
  }

  noteReport({ index, revision }: Wanted, savedUntilMs: number): void {
    this.reported = { index, revision, savedUntilMs };
  }

  /** The monotonic time before which all acknowledged writes are archived. */
  savedUntilMs(nowMs: number): number {
    const { reported } = this;
    const index = Math.max(this.progress.archived.index, reported.index);
    const ownMs = this.storeMember.member.commitIndex > index ? this.marks.appliedAfterMs(index) : nowMs;
    // A new leader keeps its predecessor's report until it has archived more.
    return reported.index === index ? Math.min(ownMs, reported.savedUntilMs) : ownMs;
  }

  lagMs(nowMs: number): number {
    return nowMs - this.savedUntilMs(nowMs);
  }
}
