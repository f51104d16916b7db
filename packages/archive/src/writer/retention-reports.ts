/**
 * The retention by which the leader deletes: the longest of any member. A deletion cannot be undone, so one member's shorter setting must
 * have no effect. The head records the result, which stands in for the members that are down.
 */

import { formatDuration } from "@quorate/foundation";
import type { StoreMember } from "@quorate/store-member";
import type { ArchiveContext } from "../context.ts";
import type { Head } from "../format/head.ts";

export class RetentionReports {
  private readonly context: ArchiveContext;
  private readonly member: StoreMember["member"];
  private readonly reports = new Map<number, number>();
  /** The members whose missing report has been logged. */
  private readonly logged = new Set<number>();
  /** The term of both, and when this member first acted as its leader. */
  private term = { number: 0, sinceMs: 0 };

  constructor(context: ArchiveContext, { member }: StoreMember) {
    this.context = context;
    this.member = member;
  }

  /** Takes the retention from a follower's request. */
  note(id: number, retentionMs: number): void {
    const { settings, log } = this.context;
    this.forgetOutdated();
    const isNews = this.reports.get(id) !== retentionMs;
    this.reports.set(id, retentionMs);
    if (!isNews || retentionMs === settings.retentionMs) return;
    const name = this.member.members().find((one) => one.id === id)?.name ?? "a new member";
    const [theirs, own] = [retentionMs, settings.retentionMs].map((ms) => formatDuration(ms * 1e6));
    log(
      "configuration-warning",
      `the archive's retention is ${theirs} at ${name} and ${own} at ${this.context.name}, so the longest applies; give every member the same`,
    );
  }

  /** In milliseconds; null while nothing may be deleted. */
  longestMs({ retentionMs: recordedMs }: Head): number | null {
    const { member } = this;
    // A follower that uploads at its stop has no reports.
    if (!member.isLeader) return null;
    this.forgetOutdated();
    let longestMs = this.context.settings.retentionMs;
    for (const { id, name } of member.members()) {
      if (id === member.id) continue;
      const report = this.reports.get(id);
      if (report === undefined && this.isRunning(id)) {
        this.logUnknown(id, name);
        return null;
      }
      longestMs = Math.max(longestMs, report ?? recordedMs ?? 0);
    }
    return longestMs;
  }

  /** Members report only to the leader, and may have restarted with other settings under another one. */
  private forgetOutdated(): void {
    const { member, reports } = this;
    for (const id of reports.keys()) if (member.isRemovedMember(id)) reports.delete(id);
    if (this.term.number === member.term) return;
    this.term = { number: member.term, sinceMs: this.context.host.clock.now() };
    reports.clear();
    this.logged.clear();
  }

  private isRunning(id: number): boolean {
    return (this.member.heardAgoMs(id) ?? Number.POSITIVE_INFINITY) < this.member.limits.requestTimeoutMs;
  }

  /** Waits until a member that has an archive would have reported, and one that has stopped would count as down. */
  private logUnknown(id: number, name: string): void {
    const { host, settings, log } = this.context;
    const dueAtMs = this.term.sinceMs + settings.lagMs + this.member.limits.requestTimeoutMs;
    if (this.logged.has(id) || host.clock.now() < dueAtMs) return;
    this.logged.add(id);
    log(
      "configuration-note",
      `nothing is deleted from the archive until ${name} reports its retention; give every member the same archive settings`,
    );
  }
}
