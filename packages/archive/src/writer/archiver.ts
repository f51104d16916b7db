/**
 * A running member's part in the archive. Every member marks the time of its entries and keeps them until they are archived. The leader
 * uploads them; the others ask it how far it is. With automatic recovery, a member serves only while it has a lease, and without one it
 * watches the head.
 */

import { decodeText, encodeText } from "@quorate/bytes";
import { type CancelTimer, errorMessage, formatDuration, pause, toError } from "@quorate/foundation";
import { definiteError, type LogAccess, MemberError } from "@quorate/member";
import type { StoreMember } from "@quorate/store-member";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { clusterName, emptyHead, type Head } from "../format/head.ts";
import type { Mark } from "../format/records.ts";
import { keptAfter, reachesTip } from "../log-position.ts";
import { Ownership } from "../ownership.ts";
import { SurvivorWatch } from "../recovery/survivor-watch.ts";
import { CopyGuard } from "./copy-guard.ts";
import { Marks } from "./marks.ts";
import { type Archived, archivedBy, Progress } from "./progress.ts";
import { isOwn, type RegistrySource, Uploader } from "./uploader.ts";

/** A member asks the leader to upload up to this revision at once, or everything if it is about to stop. */
type StatusRequest = { readonly revision: number; readonly isStopping: boolean };
/** `leaseMs` is what remains of the leader's lease; null if it does not recover automatically. */
type StatusResponse = {
  readonly archived: Archived;
  readonly leaseMs: number | null;
  readonly problem: string | null;
};

/** The share of the permitted lag after which an upload begins. The rest is for the timer and the requests. */
const uploadShare = 0.7;
/** How long a stop waits for the last upload. */
const stopMs = 10_000;
const repeatLogMs = 300_000;

export class Archiver {
  /** Attempts that have failed since the start. */
  failures = 0;
  private readonly context: ArchiveContext;
  private readonly storeMember: StoreMember;
  private readonly log: LogAccess;
  private readonly clusterId: bigint;
  private readonly ownership: Ownership;
  private readonly marks: Marks;
  private readonly progress = new Progress();
  private readonly guard: CopyGuard;
  private readonly watch: SurvivorWatch;
  private readonly tickMs: number;
  private uploader: Uploader | null = null;
  private cancelTick: CancelTimer = () => undefined;
  private working: Promise<void> | null = null;
  private polling: Promise<void> | null = null;
  private isStopping = false;
  /** The term in which this member has checked that its log continues the archived one. */
  private checkedTerm = 0;
  private probe: Promise<void> | null = null;
  private probeError: Error | null = null;
  /** What other members wait for. */
  private requested = { revision: 0, index: 0 };
  /** Whether the leader serves without a lease, because it lacks the option or the feature. */
  private isLeaderExempt = false;
  private wroteAtMs = Number.NEGATIVE_INFINITY;
  private renewedAtMs = Number.NEGATIVE_INFINITY;
  private polledAtMs = Number.NEGATIVE_INFINITY;
  private retryAtMs = 0;
  private failing: {
    readonly sinceMs: number;
    count: number;
    message: string;
    loggedAtMs: number | null;
  } | null = null;
  private leaderProblem: string | null = null;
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
    this.guard = new CopyGuard(context, storeMember.member);
    this.watch = new SurvivorWatch(context, storeMember, this.ownership);
    this.tickMs = Math.min(500, settings.lagMs / 10, settings.leaseMs / 20 || 500);
    this.log.keepAfter(0);
    if (settings.leaseMs > 0) this.log.setFence(() => (this.isServing ? null : this.describeFence()));
    storeMember.serveNeighbours(async (_peer, bytes) => this.answer(bytes), "archive");
  }

  /** Begins to work. */
  start(registry: RegistrySource): void {
    const { context, storeMember, ownership, marks } = this;
    const { objects, settings, release, place, log } = context;
    this.uploader = new Uploader({
      ...{ objects, ownership, settings, storeMember, marks, registry, release, place },
      mark: () => this.mark(),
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
    this.tick();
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
    return this.context.settings.leaseMs === 0
      ? null
      : Math.max(0, this.ownership.servesUntilMs - this.now());
  }

  get isServing(): boolean {
    return this.leaseMs !== 0;
  }

  /** Why the archive is not written, here or at the leader; null if nothing is known to be wrong. */
  get problem(): string | null {
    return this.failing?.message ?? this.leaderProblem;
  }

  /** Whether a restore may need this key of encrypted values. */
  needsKey(id: string): boolean {
    return !this.progress.archived.freeKeys.includes(id);
  }

  /** Has the leader upload at once; see {@link Progress.waitFor}. */
  waitFor(revision: number, signal: AbortSignal): Promise<void> {
    const waiting = this.progress.waitFor(revision, signal);
    this.wake();
    return waiting;
  }

  /** Has everything archived that this member has applied, unless that takes too long. The member must still run. */
  async stop(): Promise<void> {
    if (this.isStopping) return;
    const { host, objects, log } = this.context;
    const ended = new AbortController();
    this.isStopping = true;
    this.cancelTick();
    const timeout = pause(host.clock, stopMs, ended.signal);
    if (this.isActive) await Promise.race([timeout, this.finish(ended.signal)]);
    ended.abort();
    this.uploader?.reset();
    this.progress.stop();
    if (!this.isActive || this.marks.archivedIndex >= this.marks.latest.index) return;
    const error = this.problem ?? "the upload has taken too long";
    const text = `this member stops before the writes after revision ${this.revision} are archived: ${error}`;
    log("archive-failed", text, { archive: objects.bucket.name, error });
  }

  private get cluster(): string {
    return clusterName(this.clusterId, this.log.incarnation() ?? 0);
  }

  private get isActive(): boolean {
    const { member } = this.storeMember;
    return (
      this.uploader !== null && member.isRunning && member.appliedIndex > 0 && this.log.incarnation() !== null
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
    );
    return this.marks.latest;
  }

  private wake(): void {
    if (this.isStopping) return;
    this.cancelTick();
    this.cancelTick = this.context.host.clock.setTimer(() => this.tick(), 0);
  }

  private tick(): void {
    const { member } = this.storeMember;
    if (this.isStopping || !member.isRunning) return;
    this.cancelTick();
    this.cancelTick = this.context.host.clock.setTimer(() => this.tick(), this.tickMs);
    if (!this.isActive) return;
    this.mark();
    this.logFence();
    if (!member.isLeader) {
      if (this.checkedTerm !== 0 && this.working === null) this.resign();
      this.pollIfDue();
    }
    if (this.working !== null || this.now() < this.retryAtMs) return;
    const work = member.isLeader ? this.lead() : this.isWatching ? this.follow() : null;
    if (work === null) this.failing = null;
    else
      this.working = work
        .catch((error: unknown) => this.noteFailure(error))
        .finally(() => (this.working = null));
  }

  private resign(): void {
    this.checkedTerm = 0;
    this.uploader?.reset();
  }

  // --- the leader

  private async lead(): Promise<void> {
    const { settings } = this.context;
    const uploader = this.uploader as Uploader;
    this.leaderProblem = null;
    const isRenewalDue = settings.leaseMs > 0 && this.now() - this.renewedAtMs >= settings.leaseMs / 4;
    const { head: cached } = this.ownership;
    // Until the head has a lease, reading it is what lets this member serve.
    const mustRead =
      cached === undefined ||
      this.checkedTerm !== this.storeMember.term ||
      (isRenewalDue && !cached?.leaseMs);
    const head = mustRead ? await this.load() : (cached ?? emptyHead(this.cluster));
    if (head === null) return;
    if (mustRead && !isOwn(head) && head.leaseMs === 0) this.renewedAtMs = this.now();
    uploader.startUploads(head, false);
    const { latest, archivedIndex } = this.marks;
    const isAwaited =
      Math.max(this.progress.wantedRevision, this.requested.revision) > this.revision ||
      this.requested.index > archivedIndex;
    const hasEntries =
      isOwn(head) &&
      latest.index > head.tip.index &&
      (isAwaited || this.lagMs >= uploadShare * settings.lagMs);
    const isDisarming = settings.leaseMs === 0 && head.leaseMs > 0;
    const mustRenew = isDisarming || (isRenewalDue && (isOwn(head) || head.leaseMs > 0));
    // Some servers allow one write per key and second, and callers that wait must not raise the bill without limit.
    const mayWrite = this.now() - this.wroteAtMs >= 2 * this.tickMs;
    if ((hasEntries || mustRenew || uploader.hasNews(head)) && mayWrite)
      await this.append(head, mustRenew || hasEntries || !isOwn(head) ? "renew" : "keep");
    uploader.checkUploads();
    if (this.marks.archivedIndex > archivedIndex || this.lagMs === 0) this.noteSuccess();
  }

  private async append(head: Head, action: "renew" | "keep" | "release"): Promise<void> {
    const { ownership, context } = this;
    const startMs = this.now();
    const isLeased = context.settings.leaseMs > 0;
    const isWritten = await (this.uploader as Uploader).append(head, isLeased ? action : "keep");
    if (!isWritten || !ownership.head || ownership.head === head) return;
    this.wroteAtMs = this.now();
    if (action === "renew") this.renewedAtMs = startMs;
    this.noteArchived(archivedBy(ownership.head));
  }

  /**
   * Reads the head, and checks that this member may continue it. Returns null if it must wait.
   * @throws ArchiveError
   */
  private async load(): Promise<Head | null> {
    const { ownership, log, cluster, storeMember } = this;
    const { member, term } = storeMember;
    const { objects, settings } = this.context;
    const { name } = objects.bucket;
    this.checkedTerm = 0;
    const head = await ownership.readAsOwner(cluster, settings.leaseMs, this.isServing);
    if (head !== null && head.cluster !== cluster) {
      if (settings.leaseMs > 0) await this.watch.decide(cluster);
      throw new ArchiveError(
        "conflict",
        head.former.includes(cluster)
          ? `${name} was restored, and belongs to the restored cluster now; stop this cluster, or give it another archive`
          : `${name} belongs to another cluster; restore that one with quorate archive restore, or give this cluster another archive`,
      );
    }
    if (head !== null && isOwn(head)) {
      // Everything in the head was committed before this read.
      if (member.isLeader) await log.confirm();
      if (!member.isLeader && member.appliedIndex < head.tip.index) return null;
      if (!reachesTip(log, head.tip)) throw this.guard.conflict();
      if (!(await this.guard.mayWrite(ownership, this.leaseMs !== null && this.isServing)))
        return this.waitForCopy();
    }
    await this.checkBucket(head === null);
    this.checkedTerm = term;
    if (head !== null) this.noteArchived(archivedBy(head));
    return head ?? emptyHead(cluster);
  }

  private waitForCopy(): null {
    const { leaseMs } = this.context.settings;
    this.leaderProblem = `this member has moved, and waits up to ${formatDuration(leaseMs)} in case it is a copy of a running one`;
    this.retryAtMs = this.now() + leaseMs / 10;
    return null;
  }

  /** Only the first write of a head waits for the probe. A head shows that the bucket has passed one before. */
  private async checkBucket(mustWait: boolean): Promise<void> {
    this.probe ??= this.context.objects.probe().then(
      () => void (this.probeError = null),
      (error: unknown) => {
        this.probe = null;
        this.probeError = toError(error);
        if (hasCode(error, "unsupported")) this.checkedTerm = 0;
      },
    );
    if (mustWait || this.probeError !== null) await this.probe;
    if (this.probeError !== null) throw this.probeError;
  }

  private answer(bytes: Uint8Array): Uint8Array {
    const { member } = this.storeMember;
    if (!member.isLeader) throw definiteError("not-leader", "this member is not the leader");
    const { revision, isStopping } = JSON.parse(decodeText(bytes) ?? "") as StatusRequest;
    if (revision > this.revision || isStopping) {
      const { requested } = this;
      this.requested = {
        revision: Math.max(requested.revision, Math.min(revision, this.storeMember.store.revision)),
        index: isStopping ? member.appliedIndex : requested.index,
      };
      this.wake();
    }
    const response: StatusResponse = {
      archived: this.progress.archived,
      leaseMs: this.leaseMs,
      problem: this.problem,
    };
    return encodeText(JSON.stringify(response));
  }

  // --- the other members

  private pollIfDue(): void {
    const { lagMs, leaseMs } = this.context.settings;
    const isUrgent = this.progress.wantedRevision > 0 || (this.leaseMs ?? leaseMs) < leaseMs / 2;
    const everyMs = isUrgent ? this.tickMs / 5 : Math.min(lagMs / 2, leaseMs / 8 || lagMs);
    if (isUrgent) {
      this.cancelTick();
      const delayMs = this.progress.wantedRevision > 0 || !this.hasServed ? everyMs : this.tickMs;
      this.cancelTick = this.context.host.clock.setTimer(() => this.tick(), delayMs);
    }
    if (this.polling !== null || this.now() - this.polledAtMs < everyMs) return;
    this.polling = this.poll(false).then(() => void (this.polling = null));
  }

  /** Resolves to whether the leader archives. Never rejects. */
  private async poll(isStopping: boolean): Promise<boolean> {
    const { storeMember, ownership } = this;
    const { lead, limits } = storeMember.member;
    if (lead === 0) return false;
    const startMs = this.now();
    this.polledAtMs = startMs;
    const request: StatusRequest = { revision: this.progress.wantedRevision, isStopping };
    try {
      const timeoutMs = Math.min(limits.requestTimeoutMs, 4 * this.tickMs + 200);
      const bytes = await storeMember.askNeighbour(
        lead,
        encodeText(JSON.stringify(request)),
        timeoutMs,
        "archive",
      );
      const { archived, leaseMs, problem } = JSON.parse(decodeText(bytes) ?? "") as StatusResponse;
      this.isLeaderExempt = leaseMs === null;
      this.leaderProblem = problem;
      // Counted from the request, so that a late response gives no more than the leader had.
      if (leaseMs !== null && leaseMs > 0) ownership.extend(startMs + leaseMs);
      this.noteArchived(archived);
      return true;
    } catch (error) {
      this.isLeaderExempt = error instanceof MemberError && error.code === "refused";
      if (this.isLeaderExempt)
        this.leaderProblem = "the leader has no archive; give every member the same settings";
      return false;
    }
  }

  private get isWatching(): boolean {
    const { leaseMs } = this;
    const { lead } = this.storeMember.member;
    return leaseMs !== null && (leaseMs < this.context.settings.leaseMs / 2 || lead === 0);
  }

  private async follow(): Promise<void> {
    const { ownership, cluster } = this;
    const { leaseMs } = this.context.settings;
    const isExempt = this.isLeaderExempt && this.storeMember.member.lead !== 0;
    const head = await ownership.readAsOwner(cluster, leaseMs, isExempt);
    // Nobody may take over from a leader that would keep serving.
    if (isExempt && head?.cluster === cluster && head.leaseMs > 0) {
      const { revisionCeiling } = head;
      await ownership.write({
        ...head,
        leaseMs: 0,
        isReleased: false,
        revisionCeiling: revisionCeiling + 1e12,
      });
    } else {
      await this.watch.decide(cluster);
      this.retryAtMs = this.now() + (isExempt && !this.isServing ? this.tickMs : leaseMs / 10);
    }
    this.noteSuccess();
  }

  // --- the end

  /** Any member may upload its committed entries, and does so if no leader will. */
  private async finish(signal: AbortSignal): Promise<void> {
    const { member } = this.storeMember;
    const { clock } = this.context.host;
    const uploader = this.uploader as Uploader;
    const mayRelease = this.leaseMs !== null && this.isLastMember;
    await Promise.all([this.working, this.polling]);
    const { index } = this.mark();
    for (
      let failures = 0;
      !signal.aborted && member.isRunning && failures < 3;
      await pause(clock, this.tickMs / 5, signal)
    ) {
      try {
        if (!member.isLeader && (await this.poll(true))) {
          if (this.marks.archivedIndex >= index || this.leaderProblem !== null) return;
          continue;
        }
        if (this.isLeaderExempt && !member.isLeader && member.lead !== 0) return;
        const head = await this.load();
        if (head === null) return;
        uploader.startUploads(head, true);
        await uploader.awaitUploads(head);
        uploader.checkUploads();
        await this.append(head, mayRelease ? "release" : "keep");
        const isReleased = !mayRelease || this.ownership.head?.isReleased === true;
        if (this.marks.archivedIndex >= index && uploader.isRegistryArchived && isReleased) return;
      } catch (error) {
        this.noteFailure(error);
        if (error instanceof ArchiveError && error.code !== "unreachable") return;
        failures++;
      }
    }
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

  // --- reports

  private noteArchived(archived: Archived): void {
    this.marks.noteArchived(archived.index, archived.atMs);
    this.log.keepAfter(keptAfter(this.marks.archivedIndex));
    this.progress.note(archived);
  }

  private noteFailure(error: unknown): void {
    const { settings, objects, log } = this.context;
    const { member } = this.storeMember;
    const nowMs = this.now();
    this.retryAtMs = nowMs + this.tickMs;
    // Leadership was lost, which is no fault of the archive.
    if (error instanceof MemberError && error.code !== "failed") return;
    const message = errorMessage(error);
    this.failures++;
    this.failing ??= { sinceMs: nowMs, count: 0, message, loggedAtMs: null };
    const { failing } = this;
    failing.message = message;
    this.retryAtMs =
      nowMs +
      Math.min(this.tickMs * 2 ** failing.count++, settings.lagMs, settings.leaseMs / 10 || settings.lagMs);
    const isLasting = !hasCode(error, "unreachable") || nowMs - failing.sinceMs >= settings.lagMs;
    if (isLasting && nowMs - (failing.loggedAtMs ?? Number.NEGATIVE_INFINITY) >= repeatLogMs) {
      failing.loggedAtMs = nowMs;
      log("archive-failed", `the archive cannot be written: ${message}`, {
        archive: objects.bucket.name,
        error: message,
      });
    }
    // Another member may reach the bucket.
    const mayPassOn =
      member.isLeader && !this.isStopping && member.members().length > 1 && !hasCode(error, "conflict");
    if (mayPassOn && settings.leaseMs > 0 && nowMs - failing.sinceMs >= settings.leaseMs / 3)
      member.stepDown().catch(() => undefined);
  }

  private noteSuccess(): void {
    const { objects, log } = this.context;
    if (this.failing !== null && this.failing.loggedAtMs !== null)
      log("archive-resumed", "the archive works again", { archive: objects.bucket.name });
    this.failing = null;
  }

  private describeFence(): string {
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
