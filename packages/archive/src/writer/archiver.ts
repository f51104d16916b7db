/**
 * A running member's part in the archive. Every member marks the time of its entries and keeps them until they are archived. The leader
 * uploads them; the others ask it how far it is. With automatic recovery, a member serves only while it has a lease, and without one it
 * watches the head. Its clients then also wait for the archive, in the store member's gate.
 */

import { backoffMs, type CancelTimer, pause } from "@quorate/foundation";
import type { ArchiveRole, LogAccess } from "@quorate/member";
import { systemPrincipal } from "@quorate/store";
import { ArchiveGate, type StoreMember } from "@quorate/store-member";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { clusterName, needsPlain, withoutLease } from "../format/head.ts";
import type { Mark } from "../format/records.ts";
import { Ownership } from "../ownership.ts";
import { SurvivorWatch } from "../recovery/survivor-watch.ts";
import { AccessCheck } from "./access-check.ts";
import { Backlog } from "./backlog.ts";
import { FailureLog } from "./failure-log.ts";
import { HeadWriter } from "./head-writer.ts";
import { LeaderStatus, type MemberAccess } from "./leader-status.ts";
import { Marks } from "./marks.ts";
import { Progress, type Wanted } from "./progress.ts";
import { RestoreCheck } from "./restore-check.ts";
import { RetentionReports } from "./retention-reports.ts";
import { type RegistrySource, Uploader } from "./uploader.ts";

/** How long a stop waits for the last upload. */
const stopMs = 10_000;
/** The longest pause between the attempts at that upload. */
const stopRetryMsMax = 1000;
/** How long a member with nothing to upload waits for the bucket at its start or stop. */
const briefReadMs = 2000;
const restoredRevisionMin = 1e9;
const forceRemedy =
  "It has no quorum alone, so if the other replicas are gone, its next start needs server: { forceNewCluster: true } and a new archive prefix, which all replicas then use";

type Parts = { readonly uploader: Uploader; readonly writer: HeadWriter };

export class Archiver {
  private readonly context: ArchiveContext;
  private readonly storeMember: StoreMember;
  private readonly log: LogAccess;
  private readonly clusterId: bigint;
  private readonly ownership: Ownership;
  private readonly marks: Marks;
  private readonly progress: Progress;
  private readonly backlog: Backlog;
  private readonly watch: SurvivorWatch;
  private readonly leader: LeaderStatus;
  private readonly restoreCheck: RestoreCheck;
  private readonly failureLog: FailureLog;
  private readonly access: AccessCheck;
  private readonly retention: RetentionReports;
  /** Null until the start. */
  private parts: Parts | null = null;
  private cancelTick: CancelTimer = () => undefined;
  private working: Promise<void> | null = null;
  private polling: Promise<void> | null = null;
  /** When a member that is not the leader may read the head again. */
  private watchAtMs = 0;
  private isStopping = false;
  /** Whether another member has responded as the leader to the latest request that this member sent while stopping. */
  private isLeftToLeader = false;
  /** When this member last was not the leader. */
  private followedAtMs = Number.NEGATIVE_INFINITY;
  private hasServed = false;
  private isFenced = false;

  /** From here on the member keeps its log, and needs its lease. */
  constructor(context: ArchiveContext, storeMember: StoreMember, clusterId: bigint) {
    const { objects, settings, host } = context;
    this.context = context;
    this.storeMember = storeMember;
    this.log = storeMember.member.logAccess;
    this.clusterId = clusterId;
    this.ownership = new Ownership(objects);
    this.marks = new Marks(host.clock.now());
    this.progress = new Progress(this.marks, this.log);
    this.backlog = new Backlog(storeMember, this.progress, host.clock.now());
    this.watch = new SurvivorWatch(context, storeMember, this.ownership);
    this.restoreCheck = new RestoreCheck(context, () => this.noteLoss());
    this.failureLog = new FailureLog(context);
    this.retention = new RetentionReports(context, storeMember);
    this.access = new AccessCheck({
      context,
      cluster: () => this.cluster,
      askLeader: () => this.leader.requestTest(),
    });
    this.leader = new LeaderStatus({
      ...{ context, storeMember, ownership: this.ownership, progress: this.progress },
      backlog: this.backlog,
      retention: this.retention,
      access: () => this.ownAccess,
      testAccess: () => this.access.testForOthers(),
      onLoss: () => this.noteLoss(),
      cluster: () => this.cluster,
      isSidelined: () => this.watch.isSidelined,
      describe: () => ({ leaseMs: this.heldMs, problem: this.problem }),
      wake: () => this.wake(),
    });
    this.log.keepAfter(0);
    if (settings.leaseMs === 0) return;
    this.log.setFence(() => (this.isServing ? null : this.describeFence()));
    this.log.setArchiveRoles((id) => this.roleOf(id));
    // Nobody recovers automatically from such a leader, and it may never upload (rule 8).
    const isExempt = (): boolean => this.leader.isExempt && !storeMember.member.isLeader;
    storeMember.archiveGate = new ArchiveGate({
      archive: {
        lagMs: settings.lagMs,
        outageLimitMs: settings.leaseMs,
        savedUntilMs: () => (isExempt() ? Infinity : this.backlog.savedUntilMs(this.now())),
        revision: () => (isExempt() ? Infinity : this.backlog.revision),
        wake: () => this.wake(),
      },
      store: storeMember.store,
      clock: host.clock,
      requestTimeoutMs: storeMember.member.limits.requestTimeoutMs,
      range: (request) => storeMember.range(request, "serializable", { principal: systemPrincipal }),
    });
  }

  /**
   * Keeps a restored directory that has taken no write from serving if a later restore has the archive, as after a restore on each
   * machine. With automatic recovery the lease does that. A bucket that does not respond prevents no start.
   * @throws ArchiveError `conflict`
   */
  async rejectSupersededRestore(): Promise<void> {
    const { objects, host } = this.context;
    const { member, store } = this.storeMember;
    // A restore skips revisions.
    const isUnused = store.revision >= restoredRevisionMin && store.lacksPreviousRevision;
    if (this.leaseMs !== null || !isUnused || member.members().length > 1) return;
    const over = new AbortController();
    const reading = objects.retrying(() => new Ownership(objects).read(), over.signal).catch(() => null);
    const head = await Promise.race([reading, pause(host.clock, briefReadMs, over.signal).then(() => null)]);
    over.abort();
    if (head?.former.includes(this.cluster) === true)
      throw new ArchiveError(
        "conflict",
        `${this.name} was restored again after this data directory, and only the last restore counts. To join its cluster, move this data directory away; to run a separate cluster, choose another archive`,
      );
  }

  /**
   * Stops a rolling change at its first member if that would begin an archive without a secret, or has a secret for a plain archive. A
   * bucket that does not respond prevents no start; the member then fails to write it.
   * @throws ArchiveError `invalid`
   */
  async rejectPlainText(): Promise<void> {
    const { objects, host, settings } = this.context;
    if (settings.allowsPlain) return;
    const over = new AbortController();
    const check = async (): Promise<void> => {
      if ((await new Ownership(objects).readAsOwner(this.cluster, 0, false)) === null)
        objects.checkMayBegin();
    };
    const error = await Promise.race([
      check().catch((cause: unknown) => cause),
      pause(host.clock, briefReadMs, over.signal),
    ]);
    over.abort();
    if (hasCode(error, "plain")) throw new ArchiveError("invalid", error.message);
  }

  /** Starts the archiver's background work. */
  start(registry: RegistrySource): void {
    const { context, storeMember, ownership, marks, progress, backlog, watch } = this;
    const { objects, settings, release, place, deployment, log } = context;
    const uploader = new Uploader({
      ...{ objects, ownership, settings, storeMember, marks, registry, release, place, deployment },
      mark: () => this.mark(),
      hasExemptVoter: () => this.leader.hasExemptVoter,
      retentionMs: (head) => this.retention.longestMs(head),
      wake: () => this.wake(),
      onSnapshot(revision, bytes, isAfterGap) {
        const fields = { archive: objects.bucket.name, revision, bytes };
        if (isAfterGap)
          log(
            "archive-gap",
            "the log no longer had all unsaved entries: the archive continues from a snapshot, after a gap",
            fields,
          );
        else log("archive-snapshot", "archived a snapshot", fields);
      },
    });
    const deps = { context, storeMember, ownership, uploader, marks, progress, backlog, watch };
    const hasLease = (): boolean => (this.heldMs ?? 0) > 0 || this.leader.hasFollowerWithLease;
    const onWrite = (): void => this.access.noteWrite();
    const isShared = (secretId: string): boolean => this.leader.isShared(secretId);
    this.parts = {
      uploader,
      writer: new HeadWriter({ ...deps, hasLease, isShared, onWrite, cluster: () => this.cluster }),
    };
    const { member } = storeMember;
    // A successor that has just joined lacks the entries before its snapshot, so a leader uploads them when it begins to hand over.
    member.subscribe(({ event }) => {
      if (event.kind !== "autopilot" || !member.isLeader || !member.isLeaving(member.id) || this.isLastMember)
        return;
      progress.request({ revision: 0, index: member.appliedIndex });
      this.wake();
    });
    this.tick();
  }

  /** Attempts that have failed since the start. */
  get failures(): number {
    return this.failureLog.total + this.access.failureLog.total;
  }

  /** The URL without its parameters, or the directory. */
  get name(): string {
    return this.context.objects.bucket.name;
  }

  get isEncrypted(): boolean {
    return this.context.objects.secretIds.length > 0 && !needsPlain(this.progress.archived);
  }

  /** The permitted lag, and the full length of a lease, which is 0 without automatic recovery. */
  get limits(): { readonly lagMs: number; readonly leaseMs: number } {
    const { lagMs, leaseMs } = this.context.settings;
    return { lagMs, leaseMs };
  }

  /** The age of the oldest entry that this member has applied and does not know to be archived, in milliseconds. */
  get lagMs(): number {
    return this.marks.lagMs(this.now());
  }

  /** The last revision that is known to be archived. */
  get revision(): number {
    return this.progress.archived.revision;
  }

  /** For how much longer this member may serve, in milliseconds; null without automatic recovery. */
  get leaseMs(): number | null {
    return this.access.mayServe ? this.heldMs : 0;
  }

  /** What remains of the lease, even if this member may not serve under it yet. */
  private get heldMs(): number | null {
    return this.context.settings.leaseMs === 0 ? null : this.ownership.remainingMs;
  }

  /** Whether this member cannot use the archive although its leader can. Waiting is then unlikely to help. */
  get hasWrongSettings(): boolean {
    return this.access.isRejected;
  }

  /** Which setting keeps this member from serving, in words that need no login; null if none is known to. */
  get settingsProblem(): string | null {
    return this.access.publicProblem;
  }

  get isServing(): boolean {
    return this.leaseMs !== 0;
  }

  /** Why the archive is not written, here or at the leader; null if nothing is known to be wrong. */
  get problem(): string | null {
    const { failureLog, parts, access, leader } = this;
    return failureLog.message ?? parts?.writer.waiting?.reason ?? access.problem ?? leader.problem;
  }

  /** Whether a restore may need this key of encrypted values. */
  needsKey(id: string): boolean {
    return !this.progress.archived.freeKeys.includes(id);
  }

  /** Has the leader upload at once; see {@link Progress.waitFor} and {@link RestoreCheck.confirm}. */
  async waitFor(wanted: Wanted, signal: AbortSignal): Promise<void> {
    const waiting = this.progress.waitFor(wanted, signal);
    this.wake();
    await waiting;
    const { lead } = this.storeMember.member;
    await this.restoreCheck.confirm(
      { cluster: this.cluster, index: this.progress.archived.index, lead },
      signal,
    );
  }

  /** Begins to upload what this member has applied, if it is the leader or becomes it. Otherwise the leader keeps its own pace. */
  flush(): void {
    this.progress.request({ revision: 0, index: this.storeMember.member.appliedIndex });
    this.wake();
  }

  /** Has everything archived that this member has applied, unless that takes too long. The member must still run. */
  async stop(): Promise<void> {
    if (this.isStopping) return;
    const { host, objects, log } = this.context;
    const ended = new AbortController();
    this.isStopping = true;
    this.cancelTick();
    // One request that stalls must leave time for another attempt.
    objects.bucket.limitSilence(0.4 * stopMs);
    const timeout = pause(host.clock, stopMs, ended.signal);
    const { isSidelined } = this.watch;
    const isLate =
      this.parts !== null &&
      this.isActive &&
      !isSidelined &&
      (await Promise.race([
        timeout.then(() => true),
        this.finish(this.parts, ended.signal).then(() => false),
      ]));
    ended.abort();
    this.parts?.uploader.reset();
    this.storeMember.archiveGate?.update();
    this.progress.stop();
    this.restoreCheck.stop();
    if (!this.isActive || isSidelined || this.hasArchived(this.marks.latest.index)) return;
    const error = this.problem ?? "the upload has taken too long";
    const text = `this member stops before the writes after revision ${this.revision} are archived: ${error}`;
    const hasFailed = isLate || this.failureLog.message !== null;
    const { member } = this.storeMember;
    // The other members that are listed may have crashed, so a voter relies only on a leader that responds.
    const { voters, votersOutgoing } = member.status().config;
    const isVoter = voters.includes(member.id);
    const lastCopy =
      hasFailed && (this.isLastMember || member.lead === 0 || (isVoter && !this.isLeftToLeader));
    const needsOthers =
      this.leaseMs === null && [...voters, ...votersOutgoing].some((id) => id !== member.id);
    const remedy = lastCopy && needsOthers && member.life?.settings.isTemporary ? `. ${forceRemedy}` : "";
    log("archive-failed", text + remedy, { archive: objects.bucket.name, error, lastCopy });
  }

  private hasArchived(index: number): boolean {
    return this.marks.archivedIndex >= index && this.parts?.writer.lacksObjects !== true;
  }

  private noteLoss(): void {
    const { head } = this.ownership;
    if (!this.storeMember.member.isLeader) void this.leader.poll(false, true);
    else if (head) void this.parts?.uploader.checkObjects(head);
  }

  private get cluster(): string {
    return clusterName(this.clusterId, this.log.incarnation() ?? 0);
  }

  private get isActive(): boolean {
    const { member } = this.storeMember;
    return (
      this.parts !== null && member.isRunning && member.appliedIndex > 0 && this.log.incarnation() !== null
    );
  }

  private now(): number {
    return this.context.host.clock.now();
  }

  private mark(): Mark {
    const { member, store } = this.storeMember;
    const { revision, applyDigest: digest } = store;
    this.marks.note(
      { index: member.appliedIndex, revision, digest, atMs: this.context.host.wallNow() },
      this.now(),
      member.lead === 0 ? null : this.log.lastIndex(),
    );
    this.backlog.noteCommit(this.now());
    return this.marks.latest;
  }

  private wake(): void {
    if (!this.isStopping) this.tickIn(0);
  }

  private tickIn(delayMs: number): void {
    this.cancelTick();
    this.cancelTick = this.context.host.clock.setTimer(() => this.tick(), delayMs);
  }

  private tick(): void {
    const { member, archiveGate } = this.storeMember;
    const { parts, failureLog } = this;
    if (this.isStopping || !member.isRunning) return;
    this.tickIn(this.context.settings.tickMs);
    if (parts === null || !this.isActive) return;
    this.mark();
    this.logFence();
    archiveGate?.update();
    const wantedIndex = archiveGate?.wantedIndex ?? 0;
    if (wantedIndex > 0) this.tickIn(this.context.settings.tickMs / 5);
    if (member.isLeader) {
      this.progress.request({ revision: 0, index: wantedIndex });
      this.leader.problem = null;
      if (this.leaseMs !== null) this.leader.queryQuietVoters();
    } else {
      this.followedAtMs = this.now();
      if (this.working === null) parts.writer.resign();
      this.pollIfDue();
    }
    this.checkAccess();
    const startMs = this.now();
    if (this.working !== null || startMs < failureLog.retryAtMs) return;
    const isWriter = member.isLeader && !this.watch.isSidelined;
    if (!isWriter && !this.isWatching) failureLog.forget();
    else if (isWriter || startMs >= this.watchAtMs)
      this.working = (isWriter ? parts.writer.lead() : this.follow())
        .then(
          (hasSucceeded) => (hasSucceeded ? failureLog.noteSuccess() : undefined),
          (error: unknown) => this.noteFailure(error, startMs),
        )
        .finally(() => {
          this.working = null;
          archiveGate?.update();
        });
  }

  private checkAccess(): void {
    const { access } = this;
    const { member } = this.storeMember;
    if (access.hasPassed || member.lead === 0 || this.watch.isSidelined) return;
    // A leader without a lease is tested by its attempts to get one.
    if (!member.isLeader || this.heldMs !== 0) access.testIfDue();
    // A leader that does not serve also rejects what the others forward to it.
    if (member.isLeader && access.problem !== null)
      this.transferLeadership((id) => (this.leader.accessOf(id) ?? "unable") !== "unable");
  }

  private get ownAccess(): MemberAccess {
    const { access, ownership, context } = this;
    if (access.problem !== null) return "unable";
    const hasWatched = this.heldMs === 0 && ownership.unchangedMs >= context.settings.leaseMs;
    const isAble = hasWatched && access.hasPassed && this.failureLog.message === null;
    return isAble && !this.watch.isSidelined ? "able" : "unknown";
  }

  private roleOf(id: number): ArchiveRole {
    const access = id === this.storeMember.member.id ? null : this.leader.accessOf(id);
    if (access === "unable") return "unable";
    return access === "able" && this.heldMs === 0 && this.failureLog.message !== null ? "needed" : null;
  }

  private noteFailure(error: unknown, startMs: number): void {
    const { leaseMs } = this.context.settings;
    const { member } = this.storeMember;
    const failingMs = this.failureLog.noteFailure(error, startMs);
    if (member.isLeader && error instanceof ArchiveError) this.access.fail(error);
    // Another member may reach the bucket.
    const mayTransfer =
      member.isLeader && !this.isStopping && member.members().length > 1 && !hasCode(error, "conflict");
    const hasTried = this.now() - this.followedAtMs >= leaseMs / 6;
    if (mayTransfer && leaseMs > 0 && failingMs >= leaseMs / 3 && hasTried)
      this.transferLeadership((id) => this.leader.accessOf(id) !== "unable");
  }

  /** The voters take turns by ID, so that each of them gets to try. */
  private transferLeadership(mayLead: (id: number) => boolean): void {
    const { member } = this.storeMember;
    const others = member.health().healthyVoters.filter((id) => id !== member.id && mayLead(id));
    others.sort((one, other) => one - other);
    const next = others.find((id) => id > member.id) ?? others[0];
    if (next !== undefined) member.transferLeadership(next).catch(() => undefined);
  }

  // --- a member that is not the leader

  private pollIfDue(): void {
    const { lagMs, leaseMs, tickMs } = this.context.settings;
    const { archiveGate } = this.storeMember;
    const isAwaited = this.progress.wanted.revision > 0 || (archiveGate?.wantedIndex ?? 0) > 0;
    // The leader's upload is due, and this member must learn of it before its writes would wait.
    const isBehind = leaseMs > 0 && !this.leader.isExempt && this.backlog.lagMs(this.now()) >= lagMs / 2;
    const isUrgent = isAwaited || isBehind || (this.heldMs ?? leaseMs) < leaseMs / 2;
    const everyMs = isUrgent ? tickMs / 5 : Math.min(lagMs / 2, leaseMs / 8 || lagMs);
    if (isAwaited || (isUrgent && !this.hasServed)) this.tickIn(everyMs);
    const isNewLeader = this.storeMember.member.lead !== this.leader.polledId;
    if (this.polling !== null || (!isNewLeader && this.now() - this.leader.polledAtMs < everyMs)) return;
    this.polling = this.leader.poll(false).then(() => {
      this.polling = null;
      archiveGate?.update();
    });
  }

  private get isWatching(): boolean {
    const { heldMs } = this;
    const { lead } = this.storeMember.member;
    return heldMs !== null && (heldMs < this.context.settings.leaseMs / 2 || lead === 0);
  }

  private async follow(): Promise<true> {
    const { ownership, cluster } = this;
    const { leaseMs, tickMs } = this.context.settings;
    const isExempt = this.leader.isExempt && this.storeMember.member.lead !== 0 && !this.watch.isSidelined;
    const head = await ownership.readAsOwner(cluster, leaseMs, isExempt);
    // Nobody may take over from a leader that would keep serving.
    if (isExempt && head?.cluster === cluster && head.leaseMs > 0) {
      await ownership.write(withoutLease(head));
    } else {
      await this.watch.decide(cluster);
      this.watchAtMs = this.now() + (isExempt && this.heldMs === 0 ? tickMs : leaseMs / 10);
    }
    return true;
  }

  // --- the end

  /** Any member may upload its committed entries, and does so if no leader will. */
  private async finish({ uploader, writer }: Parts, signal: AbortSignal): Promise<void> {
    const { leader, marks } = this;
    const { member } = this.storeMember;
    const { host, settings } = this.context;
    const mayRelease = this.leaseMs !== null && this.isLastMember;
    let mustReadBack = this.isLastMember && member.life?.settings.isTemporary === true;
    await Promise.all([this.working, this.polling]);
    const { index } = this.mark();
    const backoff = { firstMs: settings.tickMs / 5, maxMs: stopRetryMsMax };
    for (
      let failures = 0;
      !signal.aborted && member.isRunning;
      await pause(host.clock, backoffMs(failures + 1, backoff), signal)
    ) {
      const startMs = this.now();
      try {
        this.isLeftToLeader = !member.isLeader && (await leader.poll(true));
        if (this.isLeftToLeader) {
          if (marks.archivedIndex >= index || leader.problem !== null) return await this.leave(signal);
          continue;
        }
        if (leader.isExempt && !member.isLeader && member.lead !== 0) return await this.leave(signal);
        const flushed = writer.flush(mayRelease ? "release" : "keep", mustReadBack);
        mustReadBack = false;
        if (!(await flushed)) return;
        const isReleased = !mayRelease || this.ownership.head?.isReleased === true;
        if (this.hasArchived(index) && uploader.isRegistryArchived && isReleased) return;
      } catch (error) {
        this.noteFailure(error, startMs);
        // A proxy that is being reconfigured may respond with any status for a moment.
        const mayPass =
          hasCode(error, "unreachable") ||
          (failures < 3 && (hasCode(error, "invalid") || hasCode(error, "denied")));
        if (error instanceof ArchiveError && !mayPass) return;
        // A member with nothing to save does not wait for the bucket.
        const isSaved = this.hasArchived(index) && (!member.isLeader || uploader.isRegistryArchived);
        if (++failures >= 3 && isSaved && !mayRelease) return;
      }
    }
  }

  private leave(signal: AbortSignal): Promise<void> {
    return Promise.race([this.leader.leave(), pause(this.context.host.clock, briefReadMs, signal)]);
  }

  /** Whether no other member can ever serve under the lease that it has now. */
  private get isLastMember(): boolean {
    const { member } = this.storeMember;
    const { voters, votersOutgoing } = member.status().config;
    const isOther = (id: number): boolean => id !== member.id;
    return (
      ![...voters, ...votersOutgoing].some(isOther) &&
      member.members().every(({ id }) => !isOther(id) || member.isLeaving(id))
    );
  }

  // --- the fence

  private describeFence(): string {
    const { problem } = this.access;
    if (problem !== null && this.heldMs !== 0) return problem;
    const why = this.problem ?? "no leader has renewed it";
    return `this member does not serve without a lease on ${this.context.objects.bucket.name}: ${why}`;
  }

  private logFence(): void {
    const { objects, log } = this.context;
    const { isServing } = this;
    const fields = { archive: objects.bucket.name };
    if (this.hasServed && isServing === this.isFenced) {
      this.isFenced = !isServing;
      if (isServing)
        log("archive-resumed", "this member has a lease on the archive, and serves again", fields);
      else log("archive-lease-lost", this.describeFence(), fields);
    }
    this.hasServed ||= isServing;
  }
}
