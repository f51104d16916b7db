/**
 * Decides whether a member may continue the archive, and when it does. The uploader decides what is written.
 */

import { formatDuration, toError } from "@quorate/foundation";
import type { StoreMember } from "@quorate/store-member";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { emptyHead, type Head } from "../format/head.ts";
import { reachesTip } from "../log-position.ts";
import type { Ownership } from "../ownership.ts";
import type { SurvivorWatch } from "../recovery/survivor-watch.ts";
import type { Backlog } from "./backlog.ts";
import { CopyGuard } from "./copy-guard.ts";
import type { Marks } from "./marks.ts";
import { archivedBy, type Progress } from "./progress.ts";
import { isOwn, type LeaseAction, type Uploader } from "./uploader.ts";

/** The share of the permitted lag after which an upload begins. The rest is for the timer and the requests. */
const uploadShare = 0.7;
/**
 * The same with automatic recovery, where writes wait for a late upload. An earlier start would not help: the entries that are applied
 * during one upload also wait for the next.
 */
const promisedUploadShare = 0.5;
/** Whatever has deleted the head may delete the records next, so for this long each idle renewal checks them. */
const deletionMs = 3_600_000;

type HeadWriterDeps = {
  readonly context: ArchiveContext;
  readonly storeMember: StoreMember;
  readonly ownership: Ownership;
  readonly uploader: Uploader;
  readonly marks: Marks;
  readonly progress: Progress;
  readonly backlog: Backlog;
  readonly watch: SurvivorWatch;
  /** The name of the member's cluster in the head. */
  readonly cluster: () => string;
  /** Whether this member, or one that follows it, has a lease. */
  readonly hasLease: () => boolean;
  /** Whether every other member has reported to this leader that it has the secret with this ID. */
  readonly isShared: (secretId: string) => boolean;
  /** Called after each write of the head. */
  readonly onWrite: () => void;
};

/** Calls must not overlap. Those that send requests may throw ArchiveError and MemberError. */
export class HeadWriter {
  /** Why the leader waits; null if it does not. */
  waiting: { readonly reason: string; readonly untilMs: number } | null = null;
  private readonly deps: HeadWriterDeps;
  private readonly guard: CopyGuard;
  /** The term in which this member has checked that its log continues the archived one. */
  private checkedTerm = 0;
  /** The last head that this member has tried to continue. */
  private continued: Head | null = null;
  /** The last head that this member has written, and its term then. */
  private written: { readonly head: Head; readonly term: number } | null = null;
  private suspectUntilMs = Number.NEGATIVE_INFINITY;
  /** The term in which this member has uploaded early, because it was about to hand over. */
  private handoverTerm = 0;
  private hadHead = false;
  private probe: Promise<void> | null = null;
  private probeError: Error | null = null;
  private wroteAtMs = Number.NEGATIVE_INFINITY;
  private renewedAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: HeadWriterDeps) {
    this.deps = deps;
    this.guard = new CopyGuard(deps.context, deps.storeMember.member);
  }

  /** Does the leader's work that is due. Resolves to whether the archive has advanced, or is current. */
  async lead(): Promise<boolean> {
    const { context, storeMember, ownership, uploader, marks, progress, backlog } = this.deps;
    const { leaseMs, lagMs, tickMs } = context.settings;
    if (this.waiting !== null && this.now() < this.waiting.untilMs && !this.deps.hasLease()) return false;
    const isRenewalDue = leaseMs > 0 && this.now() - this.renewedAtMs >= leaseMs / 4;
    const { head: cached } = ownership;
    // Until the head has a lease, reading it is what lets this member serve.
    const mustRead =
      cached === undefined || this.checkedTerm !== storeMember.term || (isRenewalDue && !cached?.leaseMs);
    const head = mustRead ? await this.load() : (cached ?? emptyHead(this.deps.cluster()));
    if (head === null) return false;
    if (mustRead && !isOwn(head) && head.leaseMs === 0) this.renewedAtMs = this.now();
    context.objects.encryptIf(this.deps.isShared);
    uploader.startUploads(head, false);
    const { latest, archivedIndex } = marks;
    const isDue =
      leaseMs > 0
        ? backlog.lagMs(this.now()) >= promisedUploadShare * lagMs
        : marks.lagMs(this.now()) >= uploadShare * lagMs;
    const hasEntries = isOwn(head) && latest.index > head.tip.index && (progress.isAwaited || isDue);
    const isDisarming = leaseMs === 0 && head.leaseMs > 0;
    const mustRenew = isDisarming || (isRenewalDue && (isOwn(head) || head.leaseMs > 0));
    // Some servers allow one write per key and second, and callers that wait must not raise the bill without limit.
    const { member } = storeMember;
    const isHandingOver =
      member.isLeaving(member.id) && this.handoverTerm !== member.term && member.members().length > 1;
    const mayWrite = this.now() - this.wroteAtMs >= 2 * tickMs || (isHandingOver && hasEntries);
    if (isHandingOver && hasEntries) this.handoverTerm = member.term;
    if ((hasEntries || mustRenew || uploader.hasNews(head)) && mayWrite)
      await this.append(head, mustRenew || hasEntries || !isOwn(head) ? "renew" : "keep");
    uploader.checkUploads();
    return marks.archivedIndex > archivedIndex || marks.lagMs(this.now()) === 0;
  }

  /** Whether objects are known to be missing, which only a new snapshot can replace. */
  get lacksObjects(): boolean {
    const head = this.deps.ownership.head ?? this.continued;
    return head !== null && this.deps.uploader.lacksObjects(head);
  }

  /** For a member that is not the leader. */
  resign(): void {
    this.waiting = null;
    if (this.checkedTerm === 0) return;
    this.checkedTerm = 0;
    this.deps.uploader.reset();
  }

  /** One attempt of a stopping member to archive all that it has. Resolves to false if it must leave that to others. */
  async flush(action: "keep" | "release", isLastCopy = false): Promise<boolean> {
    const { uploader } = this.deps;
    const head = await this.load();
    if (head === null) return false;
    await uploader.checkObjectsBriefly(head, isLastCopy);
    uploader.startUploads(head, true);
    await uploader.awaitUploads(head);
    uploader.checkUploads();
    await this.append(head, action);
    return true;
  }

  private now(): number {
    return this.deps.context.host.clock.now();
  }

  private async append(head: Head, action: LeaseAction): Promise<void> {
    const { context, ownership, uploader } = this.deps;
    const startMs = this.now();
    if (head.writeId !== "") this.continued = head;
    const term = this.checkedTerm;
    const isWritten = await uploader.append(head, context.settings.leaseMs > 0 ? action : "keep");
    if (!isWritten || !ownership.head || ownership.head === head) return;
    this.deps.onWrite();
    this.hadHead = true;
    this.written = { head: ownership.head, term };
    this.wroteAtMs = this.now();
    if (action === "renew") this.renewedAtMs = startMs;
    if (startMs < this.suspectUntilMs && ownership.head.last === head.last)
      void uploader.checkObjects(ownership.head);
    this.report(ownership.head);
  }

  private report(head: Head): void {
    if (this.deps.uploader.isRestorable(head)) this.deps.progress.note(archivedBy(head));
  }

  /** Reads the head, and checks that this member may continue it. Returns null if it must wait. */
  private async load(): Promise<Head | null> {
    const { context, storeMember, ownership, watch } = this.deps;
    const { member, term } = storeMember;
    const { leaseMs } = context.settings;
    const { name } = context.objects.bucket;
    const cluster = this.deps.cluster();
    this.checkedTerm = 0;
    this.waiting = null;
    const read = () => ownership.readAsOwner(cluster, leaseMs, ownership.remainingMs > 0, this.continued);
    const head = await read().catch(async (error: unknown) => {
      const { written } = this;
      const isWriter = member.isLeader && written?.term === term && ownership.remainingMs > 0;
      if (!hasCode(error, "damaged") || !isWriter || written.head.leaseMs === 0) throw error;
      // Nobody can have claimed the archive during the lease, so the leader puts its last version of the head back.
      await ownership.write(written.head);
      this.suspectUntilMs = this.now() + deletionMs;
      return read();
    });
    if (head === null) context.objects.checkMayBegin();
    // An emptied bucket has also lost the registry, and the parts of uploads that are in progress.
    if (head === null && this.hadHead) this.deps.uploader.reset();
    this.hadHead = head !== null;
    if (head !== null && head.cluster !== cluster) {
      if (leaseMs > 0) await watch.decide(cluster);
      throw new ArchiveError(
        "conflict",
        head.former.includes(cluster)
          ? `${name} was restored, and belongs to the restored cluster now; stop this cluster, or give it another archive`
          : `${name} belongs to another cluster; restore that one with quorate archive restore, or give this cluster another archive`,
      );
    }
    if (head !== null && isOwn(head)) {
      // Everything in the head was committed before this read.
      if (member.isLeader) await member.logAccess.confirm();
      if (!member.isLeader && member.appliedIndex < head.tip.index) return null;
      if (!reachesTip(member.logAccess, head.tip)) {
        if (leaseMs > 0 && member.isLeader) await watch.decide(cluster);
        throw this.guard.conflict();
      }
      if (!(await this.guard.mayWrite(ownership, this.deps.hasLease()))) {
        const reason = `this member has moved, and waits up to ${formatDuration(head.leaseMs * 1e6)} in case it is a copy of a running one`;
        this.waiting = { reason, untilMs: this.now() + head.leaseMs / 10 };
        return null;
      }
    }
    await this.checkBucket(head === null);
    this.checkedTerm = term;
    if (head !== null) this.report(head);
    return head ?? emptyHead(cluster);
  }

  /** Only the first write of a head waits for the probe. A head shows that the bucket has passed one before. */
  private async checkBucket(mustWait: boolean): Promise<void> {
    this.probe ??= this.deps.context.objects.probe().then(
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
}
