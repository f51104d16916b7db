/**
 * Lease expiry: the leader tracks the deadlines on its monotonic clock.
 *
 * The store records which leases exist. Only the leader knows their remaining time, so a renewal needs no log entry. For
 * leases that nobody renews, it logs that time as a checkpoint, from which the next leader continues. These rules make that safe:
 *
 * - A new leader first completes a read round of its term, so its state includes everything that earlier leaders did.
 *   Every lease then gets its full TTL (or less, if it has a checkpoint) plus an election timeout. That extra time
 *   lets holders reconnect; safety does not need it, and prompt expiry leaves it out.
 * - A lease is renewed only after a round that *started* after the keep-alive arrived. So no later leader existed
 *   before the keep-alive was sent, and any deadline that one sets is later than the holder expects.
 * - A lease is revoked by a committed entry that is proposed in the term of a just-confirmed round, and enters the log
 *   in that term or never. So a deposed leader's idea of what has expired does no harm.
 * - A lease is not renewed once its revocation is proposed, because the entry may be committed at any time.
 * - A renewal does not wait for other clients' writes to be applied. It waits only if its own lease's grant or revocation is
 *   committed and not applied yet, or if its checkpoint must be cleared.
 * - A lease is not renewed while the log may hold a checkpoint of it.
 * - No checkpoint is appended behind an unapplied grant or revocation of its ID, because it could shorten the next lease with that ID.
 */

import { type Clock, pause } from "@quorate/foundation";
import { type Member, type MemberClock, MemberError, tickMs } from "@quorate/member";
import {
  AlarmType,
  type Command,
  type Lease,
  leaseChangedBy,
  type Outcome,
  type Store,
  type StoreEvent,
} from "@quorate/store";
import { CheckpointSchedule, checkpointLeasesMax } from "./checkpoint-schedule.ts";
import { DeadlineQueue } from "./deadline-queue.ts";
import { confirmLeadership, leaderTerm, leadsIn } from "./leader-term.ts";
import type { SpaceQueue } from "./space-queue.ts";

const pollIntervalMs = 500;
/** A periodic timer for a poll can fire this long after it was set. */
const periodicPollMsMax = 1500;
/** Revocations in flight. A mass expiry runs as fast as the log takes it, and other writes wait behind no more than these. */
const revokesMax = 2000;
/** With prompt expiry, polls follow the deadlines this closely. */
const promptIntervalMsMin = 50;
/** Delay before retrying a revocation that failed with a definite error. */
const retryAfterMs = 1000;
/** A pause of the process delays expiry by its own length, clamped to these bounds. */
const pauseGraceMinMs = 100;
const pauseGraceMaxMs = 1000;
/** How long a batch of renewals waits for the checkpoints of some to be cleared. After that, only those are retried. */
const clearWaitMs = 100;
const roundTimeoutMs = 5000;

/** The result of a renewal: the TTL, {@link leaseUnknown} or {@link leaseEnding}. */
export type Renewal = number;
/** There is no such lease. */
export const leaseUnknown = 0;
/** The lease is being revoked, or its grant or the clearing of its checkpoint is not applied here yet: retry. */
export const leaseEnding = -1;

/** The dependencies of a {@link Lessor}. */
export type LessorDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  /** The longest election timeout: what a new leader adds to every lease. */
  readonly electionTimeoutMs: number;
  /** Whether leases are revoked right at their deadlines, and a new leader adds nothing to their TTL. */
  readonly isPrompt: boolean;
  /** How often the remaining times of renewed leases, too, are written into the log; 0: never. */
  readonly checkpointMs: number;
  /** Rejects the end of a lease whose keys cannot be deleted for lack of room. It is then tried again. */
  readonly spaceQueue: SpaceQueue;
  /** Encodes a command that the cluster itself issues. */
  readonly encode: (command: Command) => Uint8Array;
};

/** Tracks the deadlines of leases while its member is the leader. */
export class Lessor {
  /** Counts of leases that this member renewed, and that it revoked on expiry. */
  renewed = 0;
  expired = 0;
  private readonly deps: LessorDeps;
  /** The term in which deadlines are tracked; 0 while this member is not the confirmed leader. */
  private term = 0;
  private readonly deadlines = new DeadlineQueue((id) => this.deps.store.leases.lease(id)?.ttlSeconds ?? 1);
  private readonly revoking = new Set<bigint>();
  /** Keep-alives that wait for a round, by lease. */
  private readonly waiting = new Map<bigint, number>();
  /** Leases that the log gives, or may be about to give, less than their full TTL after an election. */
  private readonly checkpointed = new Set<bigint>();
  /** Leases whose checkpoint is being cleared. */
  private readonly clearing = new Set<bigint>();
  /** Null while no deadlines are tracked. */
  private schedule: CheckpointSchedule | null = null;
  /** Leases whose grant or revocation is committed and was not applied when it was examined, with its index. */
  private readonly changing = new Map<bigint, number>();
  private examinedIndex = 0;
  private isAwaitingConfirmation = false;
  private isExpiring = false;
  private revokesInFlight = 0;
  /** Whether the latest poll has left expired leases for lack of room. */
  private hasBacklog = false;
  private isCheckpointing = false;
  private notBeforeMs = 0;
  /**
   * No checkpoint before this time: a checkpoint may have displaced a revocation, and would do so again at the retry.
   */
  private yieldsUntilMs = 0;
  private isStopped = false;

  constructor(deps: LessorDeps) {
    this.deps = deps;
    if (deps.isPrompt) this.armAtDeadline();
    else this.armPoll();
    if (deps.checkpointMs > 0) this.arm(deps.checkpointMs, () => void this.checkpoint());
  }

  stop(): void {
    this.isStopped = true;
    this.endTerm();
  }

  /** Leadership may have changed. Must not be called from inside the member's loop. */
  noteLeadership(): void {
    if (this.term !== 0 && !leadsIn(this.deps.member, this.term)) this.endTerm();
    if (this.deps.member.isLeader && this.term === 0) void this.beginOnceConfirmed();
  }

  /** The process stalled. Keep-alives may be waiting in the sockets, and are processed before anything expires. */
  notePause(pausedMs: number): void {
    const graceMs = Math.min(pauseGraceMaxMs, Math.max(pauseGraceMinMs, pausedMs));
    this.notBeforeMs = Math.max(this.notBeforeMs, this.deps.clock.now() + graceMs);
  }

  /** Processes an event from apply. */
  noteEvent(event: StoreEvent): void {
    if (this.term === 0) return;
    if (event.kind === "lease-removed") this.forget(event.id);
    else if (event.kind === "restored") this.endTerm();
    else if (event.kind === "lease-changed") this.noteLease(event.lease);
  }

  private noteLease({ id, ttlSeconds, remainingTtlSeconds }: Lease): void {
    const { clock } = this.deps;
    if (this.deadlines.get(id) === undefined) {
      this.deadlines.set(id, clock.now() + ttlSeconds * 1000);
      this.schedule?.add(id);
    } else if (remainingTtlSeconds !== 0 && !this.checkpointed.has(id)) {
      // The checkpoint was meant for an earlier lease with this ID.
      const { term } = this;
      this.checkpointed.add(id);
      clock.defer(() => void this.clearCheckpoints([id], term));
    }
  }

  /**
   * Renews leases. Returns null unless this member is certainly the leader; retry then, possibly at another member.
   * @throws MemberError if no quorum responds in time
   */
  async renew(ids: readonly bigint[], timeoutMs: number): Promise<readonly Renewal[] | null> {
    for (const id of ids) this.waiting.set(id, (this.waiting.get(id) ?? 0) + 1);
    try {
      const term = await confirmLeadership(this.deps.member, timeoutMs, false);
      if (term === 0 || term !== this.term) return null;
      this.findChanging();
      for (const id of ids) this.schedule?.delete(id);
      const cleared = this.clearCheckpoints(ids, term);
      if (cleared !== null) await Promise.race([cleared, pause(this.deps.clock, clearWaitMs)]);
      return this.term === term ? ids.map((id) => this.renewOne(id)) : null;
    } finally {
      for (const id of ids) {
        const left = (this.waiting.get(id) ?? 1) - 1;
        if (left === 0) this.waiting.delete(id);
        else this.waiting.set(id, left);
      }
    }
  }

  /**
   * A lease's remaining seconds; −1 if there is no such lease, and null if this member is not the leader.
   * @throws MemberError if no quorum responds in time
   */
  async remaining(id: bigint, timeoutMs: number): Promise<number | null> {
    const term = await confirmLeadership(this.deps.member, timeoutMs);
    if (term === 0 || term !== this.term) return null;
    const deadlineMs = this.deadlines.get(id);
    if (deadlineMs === undefined) return -1;
    return Math.max(0, Math.floor((deadlineMs - this.deps.clock.now()) / 1000));
  }

  /** All leases in order of expiry; in order of ID while this member does not track deadlines. */
  byEnd(): readonly bigint[] {
    const { deadlines } = this;
    const endOf = (id: bigint): number => deadlines.get(id) ?? Number.POSITIVE_INFINITY;
    const known = this.deps.store.leases;
    const timed = [...deadlines.ids()].filter((id) => known.lease(id) !== null);
    // Leases with equal deadlines stay in the order in which they were granted.
    timed.sort((left, right) => endOf(left) - endOf(right));
    const others = known.leases().filter(({ id }) => deadlines.get(id) === undefined);
    return [...timed, ...others.map(({ id }) => id)];
  }

  /** Updates {@link changing}. Each entry is examined once. */
  private findChanging(): void {
    const { member } = this.deps;
    for (const [id, index] of this.changing) if (index <= member.appliedIndex) this.changing.delete(id);
    for (const { index, data } of member.unappliedCommands(this.examinedIndex)) {
      const id = leaseChangedBy(data);
      if (id !== null) this.changing.set(id, index);
      this.examinedIndex = index;
    }
  }

  private renewOne(id: bigint): Renewal {
    if (this.changing.has(id)) return leaseEnding;
    const lease = this.deps.store.leases.lease(id);
    if (lease === null) return leaseUnknown;
    // The renewal is late, but no client has seen the lease expire, so it succeeds unless a revocation has started.
    if (this.revoking.has(id)) return leaseEnding;
    if (this.checkpointed.has(id)) return leaseEnding;
    // Right after an election a lease may last longer than that already.
    const deadlineMs = Math.max(this.deadlines.get(id) ?? 0, this.deps.clock.now() + lease.ttlSeconds * 1000);
    this.deadlines.set(id, deadlineMs);
    this.renewed++;
    return lease.ttlSeconds;
  }

  // --- leadership

  /** Starts to expire leases when a quorum has confirmed this member's leadership. */
  private async beginOnceConfirmed(): Promise<void> {
    if (this.isAwaitingConfirmation || this.isStopped) return;
    this.isAwaitingConfirmation = true;
    try {
      while (!this.isStopped && leaderTerm(this.deps.member) !== 0) {
        const term = await this.confirmOrPause();
        if (term === 0) continue;
        this.begin(term);
        return;
      }
    } finally {
      this.isAwaitingConfirmation = false;
    }
  }

  /** Returns 0 after a short delay if leadership could not be confirmed. */
  private async confirmOrPause(): Promise<number> {
    const { member, clock } = this.deps;
    try {
      const term = await confirmLeadership(member, roundTimeoutMs);
      if (term !== 0) return term;
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
    }
    await pause(clock, tickMs);
    return 0;
  }

  private begin(term: number): void {
    const { store, clock } = this.deps;
    const electionTimeoutMs = this.deps.isPrompt ? 0 : this.deps.electionTimeoutMs;
    const nowMs = clock.now();
    this.term = term;
    this.schedule = new CheckpointSchedule(clock, term, (ids) => this.checkpointUnrenewed(ids, term));
    for (const { id, ttlSeconds, remainingTtlSeconds } of store.leases.leases()) {
      // A checkpoint is rounded up, and includes its leader's extension. Without a cap, it would grow with every election.
      const seconds = remainingTtlSeconds === 0 ? ttlSeconds : Math.min(remainingTtlSeconds, ttlSeconds);
      if (remainingTtlSeconds !== 0) this.checkpointed.add(id);
      this.schedule.add(id);
      this.deadlines.set(id, nowMs + seconds * 1000 + electionTimeoutMs);
    }
  }

  private endTerm(): void {
    this.term = 0;
    this.deadlines.clear();
    this.revoking.clear();
    this.checkpointed.clear();
    this.clearing.clear();
    this.schedule?.stop();
    this.schedule = null;
  }

  private forget(id: bigint): void {
    this.deadlines.delete(id);
    this.revoking.delete(id);
    this.checkpointed.delete(id);
    this.schedule?.delete(id);
  }

  // --- expiry

  /** Revocations are rejected while the cluster is corrupt. */
  private get isCorrupt(): boolean {
    const { store } = this.deps;
    return store.alarms.some(({ alarm }) => alarm === AlarmType.corrupt);
  }

  private async expire(): Promise<void> {
    const { member, clock } = this.deps;
    const { term } = this;
    if (term === 0 || this.isExpiring || clock.now() < this.notBeforeMs) return;
    // Rejected revocations must not fill the log.
    if (this.isCorrupt) return;
    const room = revokesMax - this.revokesInFlight;
    const due = this.deadlines.takeDue(clock.now(), room);
    this.hasBacklog = due.length === room;
    if (due.length === 0) return;
    this.isExpiring = true;
    try {
      const confirmed = await confirmLeadership(member, roundTimeoutMs);
      if (this.term !== term) return;
      const nowMs = clock.now();
      const mayRevoke = confirmed === term && nowMs >= this.notBeforeMs;
      for (const id of due) {
        const isDue = (this.deadlines.get(id) ?? 0) <= nowMs;
        if (mayRevoke && isDue && !this.waiting.has(id)) void this.revoke(id, term);
        else this.deadlines.putBack(id, nowMs);
      }
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      if (this.term === term) for (const id of due) this.deadlines.putBack(id, clock.now());
    } finally {
      this.isExpiring = false;
    }
  }

  private async revoke(id: bigint, term: number): Promise<void> {
    if (this.revoking.has(id) || this.deadlines.get(id) === undefined) return;
    this.revoking.add(id);
    this.revokesInFlight++;
    const command: Command = { kind: "lease-revoke", id };
    // While the queue reads the keys, somebody may revoke the lease and grant its ID again.
    const outcome = await this.deps.spaceQueue.passDeletion(command, () =>
      this.revoking.has(id) ? this.proposeInTerm(command, term) : Promise.resolve("unknown" as const),
    );
    this.revokesInFlight--;
    if (typeof outcome !== "string" && outcome.ok) {
      this.expired++;
      if (this.hasBacklog && this.revokesInFlight <= revokesMax / 2) void this.expire();
    }
    // An entry with an unknown outcome may still commit, so the lease stays as it is for the rest of this term.
    if (outcome === "unknown" || this.term !== term) return;
    if (outcome !== "refused" && (outcome.ok || outcome.code === "lease-not-found")) return;
    this.revoking.delete(id);
    const retryAtMs = this.deps.clock.now() + retryAfterMs;
    this.deadlines.putBack(id, retryAtMs);
    this.yieldsUntilMs = retryAtMs + 2 * pollIntervalMs;
  }

  private async proposeInTerm(command: Command, term: number): Promise<Outcome | "refused" | "unknown"> {
    try {
      return await this.deps.member.proposeInTerm(this.deps.encode(command), term);
    } catch (error) {
      if (error instanceof MemberError) return error.definite ? "refused" : "unknown";
      throw error;
    }
  }

  // --- checkpoints

  /** The reserve of a volume that is short of room is left to releases and deletes. */
  private async checkpointUnrenewed(ids: readonly bigint[], term: number): Promise<void> {
    const { member, clock } = this.deps;
    if (this.isCorrupt || member.diskSpace.levels.forWrites !== "enough" || clock.now() < this.yieldsUntilMs)
      return;
    await this.proposeCheckpoints(ids, term);
  }

  /** Logs the remaining time of all long leases, also of those that are renewed. */
  private async checkpoint(): Promise<void> {
    const { clock, checkpointMs } = this.deps;
    const { term } = this;
    if (term === 0 || this.isCheckpointing || clock.now() < this.yieldsUntilMs) return;
    this.isCheckpointing = true;
    try {
      for (const ids of this.batchesLongerThan(checkpointMs)) await this.proposeCheckpoints(ids, term);
    } finally {
      this.isCheckpointing = false;
    }
  }

  /** Logs the remaining time of all leases, at once, so that the entries precede a handover. Only a leader does anything. */
  async checkpointAll(): Promise<void> {
    await Promise.all(this.batchesLongerThan(0).map((ids) => this.proposeCheckpoints(ids, this.term)));
  }

  private batchesLongerThan(ttlMs: number): readonly (readonly bigint[])[] {
    const { leases } = this.deps.store;
    const ids = [...this.deadlines.ids()].filter(
      (id) => (leases.lease(id)?.ttlSeconds ?? 0) * 1000 > ttlMs && !this.revoking.has(id),
    );
    return Array.from({ length: Math.ceil(ids.length / checkpointLeasesMax) }, (_, at) =>
      ids.slice(at * checkpointLeasesMax, (at + 1) * checkpointLeasesMax),
    );
  }

  private async proposeCheckpoints(ids: readonly bigint[], term: number): Promise<void> {
    if (this.term !== term) return;
    // The checkpoint is appended at once, behind all of these.
    const earlier = this.deps.member.unappliedCommands(0, "appended");
    const changing = new Set(Array.from(earlier, ({ data }) => leaseChangedBy(data)));
    const checkpoints = [];
    for (const id of ids) {
      const deadlineMs = this.deadlines.get(id);
      // The checkpoint of a lease that is being renewed would have to be cleared at once, without the renewal knowing.
      if (deadlineMs === undefined || this.waiting.has(id) || this.clearing.has(id)) continue;
      // The ID may belong to a new lease by the time that the checkpoint is applied.
      if (this.revoking.has(id) || changing.has(id)) continue;
      this.checkpointed.add(id);
      const remainingTtlSeconds = Math.max(1, Math.ceil((deadlineMs - this.deps.clock.now()) / 1000));
      checkpoints.push({ id, remainingTtlSeconds });
    }
    if (checkpoints.length > 0) await this.proposeInTerm({ kind: "lease-checkpoint", checkpoints }, term);
  }

  /**
   * A renewed lease has its full TTL again, even after an election, so its checkpoint is cleared before the response.
   * Returns null if there is nothing to clear.
   */
  private clearCheckpoints(ids: readonly bigint[], term: number): Promise<void> | null {
    if (this.term !== term) return null;
    const stale = ids.filter(
      (id) => this.checkpointed.has(id) && !this.clearing.has(id) && !this.revoking.has(id),
    );
    if (stale.length === 0) return null;
    for (const id of stale) this.clearing.add(id);
    const command: Command = {
      kind: "lease-checkpoint",
      checkpoints: stale.map((id) => ({ id, remainingTtlSeconds: 0 })),
    };
    return this.proposeInTerm(command, term).then((outcome) => {
      if (this.term !== term) return;
      for (const id of stale) this.clearing.delete(id);
      if (typeof outcome !== "string" && outcome.ok) for (const id of stale) this.checkpointed.delete(id);
    });
  }

  /** A TTL is longer than the longest wait, so a lease that is granted meanwhile is seen in time. */
  private armAtDeadline(): void {
    const { clock } = this.deps;
    const waitMs = Math.max(
      promptIntervalMsMin,
      Math.min(pollIntervalMs, this.deadlines.nextMs - clock.now()),
    );
    this.pollTimers.setTimer(() => {
      if (this.isStopped) return;
      void this.expire();
      this.armAtDeadline();
    }, waitMs);
  }

  private armPoll(): void {
    this.pollTimers.setTimer(() => {
      if (this.isStopped) return;
      void this.expire();
      this.armPoll();
    }, pollIntervalMs);
  }

  /** A rest delays only the polls that can find nothing to expire. A grant ends the rest. */
  private get pollTimers(): Pick<Clock, "setTimer"> {
    const { clock, member } = this.deps;
    const isNear = this.isExpiring || this.deadlines.nextMs - clock.now() < periodicPollMsMax;
    return isNear ? clock : member.periodicTimers;
  }

  private arm(everyMs: number, look: () => void): void {
    this.deps.clock.setTimer(() => {
      if (this.isStopped) return;
      look();
      this.arm(everyMs, look);
    }, everyMs);
  }
}
