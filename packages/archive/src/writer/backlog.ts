/**
 * How far the leader's archive is behind the writes that any member has acknowledged.
 *
 * It counts from an entry's commit, because followers acknowledge writes that a leader with a stalled disk has not applied. After a restart
 * or a partition, a follower learns of commits late, so it also counts from the leader's last report.
 *
 * Unlike `Progress`, this accepts the report of a leader with another bucket or secret, or every write would wait during a rolling
 * change of those.
 */

import type { StoreMember } from "@quorate/store-member";
import type { Progress, Wanted } from "./progress.ts";

/** During a long outage, further commits count from the time of the last of so many. */
const commitsMax = 8192;

export class Backlog {
  private readonly storeMember: StoreMember;
  private readonly progress: Progress;
  private reported = { index: -1, revision: 0, savedUntilMs: 0 };
  /** The commit indexes that are not archived. Before `sinceMs`, this member knew of no commit beyond the previous one. */
  private commits: { index: number; readonly sinceMs: number }[] = [];
  private notedAtMs: number;

  constructor(storeMember: StoreMember, progress: Progress, nowMs: number) {
    this.storeMember = storeMember;
    this.progress = progress;
    this.notedAtMs = nowMs;
  }

  /** The last revision that is archived. */
  get revision(): number {
    return Math.max(this.progress.archived.revision, this.reported.revision);
  }

  private get archivedIndex(): number {
    return Math.max(this.progress.archived.index, this.reported.index);
  }

  /** Records the member's commit index. */
  noteCommit(nowMs: number): void {
    const { commitIndex } = this.storeMember.member;
    const { archivedIndex } = this;
    if ((this.commits[0]?.index ?? Infinity) <= archivedIndex)
      this.commits = this.commits.filter(({ index }) => index > archivedIndex);
    const last = this.commits.at(-1);
    if (last !== undefined && this.commits.length >= commitsMax) last.index = commitIndex;
    else if (commitIndex > (last?.index ?? archivedIndex))
      this.commits.push({ index: commitIndex, sinceMs: this.notedAtMs });
    this.notedAtMs = nowMs;
  }

  noteReport({ index, revision }: Wanted, savedUntilMs: number): void {
    this.reported = { index, revision, savedUntilMs };
  }

  /** The monotonic time before which all acknowledged writes are archived. */
  savedUntilMs(nowMs: number): number {
    const { reported, archivedIndex: index } = this;
    const ownMs = this.storeMember.member.commitIndex > index ? this.committedAfterMs(index) : nowMs;
    // A new leader keeps its predecessor's report until it has archived more.
    return reported.index === index ? Math.min(ownMs, reported.savedUntilMs) : ownMs;
  }

  lagMs(nowMs: number): number {
    return nowMs - this.savedUntilMs(nowMs);
  }

  /** A monotonic time before which this member knew of no committed entry after `index`. */
  private committedAfterMs(index: number): number {
    return this.commits.find((commit) => commit.index > index)?.sinceMs ?? this.notedAtMs;
  }
}
