/**
 * The request with which the other members learn from the leader what is archived, and take a share of its lease. Both messages are JSON.
 */

import { decodeText, encodeText } from "@quorate/foundation/bytes";
import { definiteError, MemberError } from "@quorate/member";
import type { StoreMember } from "@quorate/store-member";
import { silenceMsMin } from "../buckets/bucket.ts";
import type { ArchiveContext } from "../context.ts";
import type { Ownership } from "../ownership.ts";
import type { LeaderAccess } from "./access-check.ts";
import type { Backlog } from "./backlog.ts";
import { HeadComparison } from "./head-comparison.ts";
import type { Archived, Progress } from "./progress.ts";
import type { RetentionReports } from "./retention-reports.ts";

/** A member asks the leader to upload up to this revision and index at once, or everything if it is about to stop. */
type StatusRequest = {
  readonly revision: number;
  readonly index?: number;
  readonly isStopping: boolean;
  /** Shows a leader that has only just joined that its cluster is the owner, and not a copy. */
  readonly hasLease: boolean;
  /** The member has missed objects in the bucket. */
  readonly hasLoss?: boolean;
  /** As the leader, the member would serve without a lease on this archive. */
  readonly isExempt?: boolean;
  /** The member's own setting. A leader's query of a quiet voter has none of the following fields. */
  readonly retentionMs?: number;
  readonly access?: MemberAccess;
  /** The IDs of the member's secrets. */
  readonly secretIds?: readonly string[];
  /** The member cannot use the archive, and asks the leader to test whether it can. */
  readonly needsTest?: boolean;
};
/**
 * - `unable`: the member does not serve, because it has failed to use the archive since its start.
 * - `able`: it has used the archive, and has seen for a whole lease that nobody writes the head.
 */
export type MemberAccess = "unable" | "able" | "unknown";
/** `leaseMs` is what remains of the leader's lease; null if it does not recover automatically. */
type StatusResponse = {
  readonly archived: Archived;
  readonly leaseMs: number | null;
  /** The age of the oldest write that is not archived. */
  readonly lagMs: number;
  readonly problem: string | null;
  /** The name of the leader's bucket. */
  readonly name: string;
  /** The result of the test, if the request needs one. */
  readonly access?: LeaderAccess;
};

type LeaderStatusDeps = {
  readonly context: ArchiveContext;
  readonly storeMember: StoreMember;
  readonly ownership: Ownership;
  readonly progress: Progress;
  readonly backlog: Backlog;
  readonly retention: RetentionReports;
  readonly access: () => MemberAccess;
  readonly testAccess: () => Promise<LeaderAccess>;
  /** The name of the member's cluster in the head. */
  readonly cluster: () => string;
  readonly isSidelined: () => boolean;
  /** Called when another member has missed objects. */
  readonly onLoss: () => void;
  /** This member's own state, for its responses as the leader. */
  readonly describe: () => Omit<StatusResponse, "archived" | "lagMs" | "name" | "access">;
  /** Called when another member waits for an upload. */
  readonly wake: () => void;
};

export class LeaderStatus {
  /** Whether the leader serves without a lease, because it lacks the option or the feature. */
  isExempt = false;
  /** Why the leader does not write the archive; null if nothing is known to be wrong. */
  problem: string | null = null;
  polledAtMs = Number.NEGATIVE_INFINITY;
  /** The leader to which the last request went. */
  polledId = 0;
  private readonly deps: LeaderStatusDeps;
  private hasOtherBucket = false;
  private followerLeaseAtMs = Number.NEGATIVE_INFINITY;
  /** Whether each other member would serve without a lease on this archive, and when that was last learned or queried. */
  private readonly followers = new Map<number, { readonly isExempt: boolean; readonly atMs: number }>();
  /** What each other member has last reported about its access, and in which term. */
  private readonly accesses = new Map<
    number,
    { readonly access: MemberAccess; readonly secretIds: readonly string[]; readonly term: number }
  >();
  private readonly comparison: HeadComparison;

  /** From here on the member responds. */
  constructor(deps: LeaderStatusDeps) {
    this.deps = deps;
    this.comparison = new HeadComparison(deps.context, deps.storeMember);
    deps.storeMember.serveNeighbours((peer, bytes) => this.respond(peer, bytes), "archive");
  }

  /** Whether a follower has lately reported a lease. That gives none to this member, because the report may have been delayed. */
  get hasFollowerWithLease(): boolean {
    const { host, settings } = this.deps.context;
    return host.clock.now() - this.followerLeaseAtMs < settings.leaseMs;
  }

  /** Whether a voter could lead without a lease. Nobody may then take the archive over by itself (rule 8). */
  get hasExemptVoter(): boolean {
    const { voters } = this.deps.storeMember.member.status().config;
    return voters.some((id) => this.followers.get(id)?.isExempt === true);
  }

  /** For the leader: what a member has reported in this term; null if nothing. */
  accessOf(id: number): MemberAccess | null {
    const report = this.accesses.get(id);
    return report?.term === this.deps.storeMember.term ? report.access : null;
  }

  /** For the leader: whether every other member has reported in this term that it has a secret. */
  isShared(secretId: string): boolean {
    const { member, term } = this.deps.storeMember;
    return member.members().every(({ id }) => {
      const report = this.accesses.get(id);
      return id === member.id || (report?.term === term && report.secretIds.includes(secretId));
    });
  }

  /** For the leader: queries the healthy voters that send no requests. One without an archive refuses. */
  queryQuietVoters(): void {
    const { context, storeMember } = this.deps;
    const { followers } = this;
    const { member } = storeMember;
    const [atMs, quietMs] = [context.host.clock.now(), context.settings.leaseMs / 4];
    for (const byId of [followers, this.accesses])
      for (const id of byId.keys()) if (member.isRemovedMember(id)) byId.delete(id);
    for (const id of member.health().healthyVoters) {
      const known = followers.get(id);
      if (id === member.id || (known !== undefined && atMs - known.atMs < quietMs)) continue;
      const queried = { isExempt: known?.isExempt ?? false, atMs };
      followers.set(id, queried);
      const request: StatusRequest = { revision: 0, isStopping: false, hasLease: false };
      storeMember
        .askNeighbour(id, encodeText(JSON.stringify(request)), quietMs, "archive")
        .catch((error: unknown) => {
          if (error instanceof MemberError && error.code === "refused" && followers.get(id) === queried)
            this.noteFollower(id, true);
        });
    }
  }

  /** Resolves to whether the leader archives. Never rejects. */
  async poll(isStopping: boolean, hasLoss = false): Promise<boolean> {
    return (await this.request({ isStopping, ...(hasLoss && { hasLoss }) })) !== null;
  }

  /** Has the leader test its own access to the archive. Never rejects. */
  async requestTest(): Promise<LeaderAccess> {
    if (this.deps.storeMember.member.isLeader) return "unknown";
    const response = await this.request({ isStopping: false, needsTest: true });
    if (response === null) return "unknown";
    const { archived, name, access = "unknown" } = response;
    // The leader's failure says nothing about settings that are known to differ.
    return access === "works" || this.findMismatch(archived, name) === null ? access : "unknown";
  }

  /** Null if the leader does not respond, or has no archive. */
  private async request(
    purpose: Pick<StatusRequest, "isStopping" | "hasLoss" | "needsTest">,
  ): Promise<StatusResponse | null> {
    const { isStopping, needsTest = false } = purpose;
    const { context, storeMember, ownership, progress } = this.deps;
    const { lead, limits } = storeMember.member;
    if (lead === 0) return null;
    const startMs = context.host.clock.now();
    this.polledAtMs = startMs;
    this.polledId = lead;
    const hasLease = ownership.remainingMs > 0;
    const isExempt = context.settings.leaseMs === 0 || this.comparison.hasOtherArchive;
    const { revision, index } = progress.wanted;
    const request: StatusRequest = {
      revision,
      index: Math.max(index, storeMember.archiveGate?.wantedIndex ?? 0),
      ...purpose,
      hasLease,
      isExempt,
      retentionMs: context.settings.retentionMs,
      access: this.deps.access(),
      secretIds: context.objects.secretIds,
    };
    try {
      const timeoutMs = Math.min(limits.requestTimeoutMs, 4 * context.settings.tickMs + 200);
      const bytes = await storeMember.askNeighbour(
        lead,
        encodeText(JSON.stringify(request)),
        timeoutMs + (needsTest ? silenceMsMin : 0),
        "archive",
      );
      const response = JSON.parse(decodeText(bytes) ?? "") as StatusResponse;
      const { archived, leaseMs, lagMs, problem, name } = response;
      this.isExempt = leaseMs === null;
      if (!isStopping && !this.deps.isSidelined())
        void this.comparison.compare(this.deps.cluster(), archived.index);
      const mismatch = this.findMismatch(archived, name);
      this.problem = mismatch ?? problem;
      // Counted from the request, so that a late response gives no more than the leader had.
      if (leaseMs !== null && leaseMs > 0) ownership.extend(startMs + leaseMs);
      if (mismatch === null) progress.note(archived);
      this.deps.backlog.noteReport(archived, startMs - lagMs);
      return response;
    } catch (error) {
      this.isExempt = error instanceof MemberError && error.code === "refused";
      if (this.isExempt) this.problem = "the leader has no archive; give every member the same settings";
      return null;
    }
  }

  /** For a follower that stops: it may be the last member with these settings, and so the last that can remove the lease. Never rejects. */
  async leave(): Promise<void> {
    const { cluster, progress } = this.deps;
    const { index } = progress.archived;
    if (index > 0 || this.isExempt || this.hasOtherBucket)
      await this.comparison.compareAtStop(cluster(), index, this.isExempt || this.hasOtherBucket);
  }

  private noteFollower(id: number, isExempt: boolean): void {
    const { context, storeMember } = this.deps;
    if (isExempt && context.settings.leaseMs > 0 && this.followers.get(id)?.isExempt !== true) {
      const name = storeMember.member.members().find((one) => one.id === id)?.name;
      context.log(
        "configuration-warning",
        `automatic recovery is off while ${name} is a voter, because it lacks that option or has another archive; give every member the same settings`,
      );
    }
    this.followers.set(id, { isExempt, atMs: context.host.clock.now() });
  }

  /** Why this member could not restore what the leader has archived. A directory may have another path on each machine. */
  private findMismatch({ secretIds }: Archived, name: string): string | null {
    const { objects } = this.deps.context;
    const own = objects.bucket.name;
    this.hasOtherBucket = name !== own && [name, own].some((one) => one.startsWith("s3:"));
    if (this.hasOtherBucket)
      return `the leader archives to ${name}, and not to ${own}; give every member the same settings`;
    return objects.hasSecrets(secretIds)
      ? null
      : `this member's secrets do not open what the leader has written to ${own}; give every member the same`;
  }

  private async respond(peer: number, bytes: Uint8Array): Promise<Uint8Array> {
    const { context, storeMember, progress, describe, wake } = this.deps;
    const { member, store } = storeMember;
    if (!member.isLeader) throw definiteError("not-leader", "this member is not the leader");
    const {
      revision,
      index = 0,
      isStopping,
      hasLease,
      hasLoss,
      isExempt = false,
      retentionMs,
      access = "unknown",
      secretIds = [],
      needsTest = false,
    } = JSON.parse(decodeText(bytes) ?? "") as StatusRequest;
    this.noteFollower(peer, isExempt);
    if (retentionMs !== undefined) this.deps.retention.note(peer, retentionMs);
    this.accesses.set(peer, { access, secretIds, term: member.term });
    if (hasLoss === true) this.deps.onLoss();
    if (hasLease) {
      if (!this.hasFollowerWithLease) wake();
      this.followerLeaseAtMs = context.host.clock.now();
    }
    if (!progress.covers({ revision, index }) || isStopping) {
      progress.request({
        revision: Math.min(revision, store.revision),
        index: isStopping ? member.appliedIndex : Math.min(index, member.appliedIndex),
      });
      wake();
    }
    const response: StatusResponse = {
      ...(needsTest && { access: await this.deps.testAccess() }),
      archived: progress.archived,
      lagMs: this.deps.backlog.lagMs(context.host.clock.now()),
      name: context.objects.bucket.name,
      ...describe(),
    };
    return encodeText(JSON.stringify(response));
  }
}
