/**
 * The loop in which one replica follows a schedule's record, claims what is due and records its runs.
 *
 * There is no elected scheduler: any replica may claim a slot by compare-and-swap when its own clock says so. A failed
 * transaction costs a log entry too, so each waits a little for the candidates before it. That order decides the cost, and moves the work away from a replica where it has failed.
 * A job starts only when the mirror shows this replica's claim, so a lost response neither drops nor repeats it.
 */

import { isDeepStrictEqual } from "node:util";
import { onAbort } from "@quorate/etcd-client/abort";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError } from "@quorate/etcd-client/error";
import { grantExpiringLease, leavesLeaseUnused, ttlSecondsMax } from "@quorate/etcd-client/expiring-lease";
import { wallSleepMs } from "@quorate/etcd-client/fake-timers";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import type { WorkOwner } from "@quorate/etcd-client/running-work";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { within } from "@quorate/etcd-client/within";
import type { Coordinator } from "../coordinator.ts";
import { explain, lostError, stoppedError } from "../errors.ts";
import { Claims } from "./claims.ts";
import { FinishedNames, type NameHistory } from "./finished-names.ts";
import { type Candidate, type Listing, lastWriteMs } from "./listing.ts";
import { type JobContext, LocalRun, type RunDeps } from "./local-run.ts";
import type { RunQueue, Turn } from "./run-queue.ts";
import type { ScheduleHub } from "./schedule-hub.ts";
import type { ScheduleSettings } from "./schedule-options.ts";
import {
  claimableAt,
  doneUntil,
  failedReplicas,
  hasTimingOf,
  hiddenRestoreReason,
  mayHaveRun,
  nextStep,
  passedOver,
  type ReplicaView,
  type ScheduleRules,
  type Step,
} from "./schedule-rules.ts";
import {
  type ActiveRun,
  dateOf,
  formatState,
  isFinished,
  mustRetire,
  type PastRun,
  runId,
  type ScheduleState,
  scheduleKeys,
  toRun,
} from "./schedule-state.ts";
import { readRecord } from "./schedule-status.ts";
import { Wakeups } from "./wakeups.ts";
import { type Write, writeTimeoutMs } from "./write-batcher.ts";

/** What differs between a declared schedule and a stored one. `state` is the mirror's record, or null if it has none. */
export type ScheduleSource = {
  /** Until this is true, the runner calls {@link prepare} instead of taking a step. */
  readonly isPrepared: boolean;
  /** What {@link prepare} has read. A record is created only if this still holds; otherwise the runner prepares again. */
  readonly history: NameHistory | null;
  /** Throws ClientError. */
  prepare(): Promise<void>;
  /** The rules for the next step; null if the schedule has been removed. Throws ClientError `invalid`. */
  rulesOf(state: ScheduleState | null, isListed: boolean): ScheduleRules | null;
  /** See `ReplicaView.sinceMs`. */
  sinceMs(rules: ScheduleRules, isNew: boolean): number;
  /** How long the record of a finished single date stays in the store. */
  keptMs(state: ScheduleState, rules: ScheduleRules): number;
  /** Whether a runner without a run can stop, because no step is due or will be. */
  isOver(state: ScheduleState | null, rules: ScheduleRules): boolean;
  /**
   * Called when a runner without a run has nothing to write before `wakeAtMs`, or before its waiting `turn` is granted. Returns whether it
   * can stop, because the source waits in its place.
   */
  takeOver(wakeAtMs: number | null, turn: Turn | null): boolean;
  /** Whether this runner may start runs. */
  mayClaim(): boolean;
  /** Called between steps. Returns the change of the candidate key for which the runner waits, if any. Throws ClientError. */
  updateListing(isListed: boolean): Promise<void> | null;
};

/** What the loop needs from its schedule. */
export type RunnerDeps = {
  readonly coordinator: Coordinator;
  readonly hub: ScheduleHub;
  readonly source: ScheduleSource;
  /** The owner puts and withdraws the candidate key. */
  readonly listing: Listing;
  readonly queue: RunQueue;
  /** A granted turn, which the runner ends. */
  readonly turn: Turn | null;
  /** The first value of `ownFailure`. */
  readonly ownFailure: string | null;
  /** Rotates the order of the candidates. */
  readonly shift: number;
  /** The first value of `doneUntilMs`. */
  readonly doneMs: number;
  /** The handler's name in the reports of runs, if the schedule is stored. */
  readonly handler: string | undefined;
  readonly name: string;
  readonly subject: string;
  readonly prefix: string;
  readonly settings: ScheduleSettings;
  readonly job: (context: JobContext, run: ActiveRun) => unknown;
  readonly owner: WorkOwner;
};

/** The longest sleep, after which a change of the wall clock is noticed. */
export const sleepMsMax = 30_000;
/** A cursor that is further in the future is reported. */
const clockSkewMsMax = 60_000;
/** The wait for each earlier candidate, up to `ranksMax`. Together they are less than the shortest interval, a second. */
const rankDelayMs = 250;
const ranksMax = 3;
/** The reason that `abort()` would create for each runner, with a costly stack trace. */
const finishedReason = new DOMException("This operation was aborted", "AbortError");

/** Claims one schedule's due slots for this replica, starts their jobs and records the outcomes. */
export class ScheduleRunner {
  /** Aborted when the stop is complete, or the client closed. */
  readonly closed: AbortSignal;
  /** Resolves when the claims may be withdrawn. The runner also stops by itself, when its schedule is over. */
  readonly stopped: Promise<void>;
  /** The ID of this replica's latest attempt, if that has failed. */
  ownFailure: string | null;
  private readonly deps: RunnerDeps & RunDeps;
  private readonly hub: ScheduleHub;
  private readonly closing = new AbortController();
  /** Attempts on this replica by ID, until they have ended here and in the record. */
  private readonly runs = new Map<string, LocalRun>();
  /** The turns of those attempts. */
  private readonly turns = new Map<string, Turn | null>();
  private readonly running: Promise<void>;
  private readonly noteStopped: () => void;
  private readonly wakeups: Wakeups;
  private claims: Claims | null = null;
  private parsed: {
    readonly stored: KeyValue;
    readonly state: ScheduleState;
    readonly failed: readonly string[];
  } | null = null;
  /** The turn for the next claim. */
  private turn: Turn | null;
  /** The ID of the latest attempt that this runner has claimed, and then passed over. */
  private unstarted: string | null = null;
  /** The entries that this runner's last write adds to the history, until it is known to be applied. */
  private unannounced: readonly PastRun[] = [];
  private isRegistered = false;
  /** The number of other candidates at the last step. */
  private rivals = 0;
  private doneMs: number;
  /** Since when a write has been due, on the monotonic clock. */
  private dueSinceMs: number | null = null;
  private stopping: Promise<boolean> | null = null;
  /** The kind of the latest reported problem, which is not reported again until a write has succeeded. */
  private reported = "";

  constructor(deps: RunnerDeps) {
    const { coordinator, subject, prefix, settings } = deps;
    const report = (error: unknown): void => coordinator.report(subject, error, settings.onError);
    this.closed = this.closing.signal;
    this.deps = { ...deps, closed: this.closed, report };
    this.hub = deps.hub;
    this.doneMs = deps.doneMs;
    this.turn = deps.turn;
    this.ownFailure = deps.ownFailure;
    this.wakeups = new Wakeups(coordinator.clock, this.closed);
    ({ promise: this.stopped, resolve: this.noteStopped } = Promise.withResolvers<void>());
    const unfollow = this.hub.follow(prefix, () => this.wake());
    const forget = onAbort(coordinator.caller.lifetime, () => this.closing.abort());
    onAbort(this.closed, () => {
      forget();
      unfollow();
      this.endTurn();
      for (const turn of this.turns.values()) deps.queue.end(turn);
      this.wake();
    });
    this.running = this.run();
  }

  /** The time up to which no slot may start again, even if the record is deleted or restored. */
  get doneUntilMs(): number {
    return this.doneMs;
  }

  get isStopping(): boolean {
    return this.stopping !== null;
  }

  /** Makes the loop take a step. */
  wake(): void {
    this.wakeups.wake();
  }

  /** Resolves when the condition holds at a wake-up, or after the time. */
  until(condition: () => boolean, timeoutMs: number): Promise<void> {
    return this.wakeups.until(condition, timeoutMs);
  }

  /** Starts no further run, and waits for the jobs. Resolves to false if one has exceeded `stopTimeoutMs`, and so keeps its claim. */
  stop(): Promise<boolean> {
    this.stopping ??= this.drain();
    return this.stopping;
  }

  private async drain(): Promise<boolean> {
    const { coordinator, subject, settings, owner } = this.deps;
    const { clock, shutdown } = coordinator;
    const endMs = clock.now() + settings.stopTimeoutMs;
    // `stopping` must be set before the loop reads it.
    await Promise.resolve();
    this.wake();
    await shutdown.settlesWithin(this.running, Math.min(lastWriteMs, settings.stopTimeoutMs));
    // A claim that is in flight may still start a job.
    while (this.runs.size > 0) {
      const isLate = !(await shutdown.workEndsWithin(
        owner,
        this.jobsEnded(),
        Math.max(0, endMs - clock.now()),
      ));
      for (const run of isLate ? this.working : []) void run.giveUp(stoppedError(subject));
      await shutdown.settlesWithin(this.running, lastWriteMs);
      if (isLate || this.working.length === 0) break;
    }
    const hasEnded = this.working.length === 0;
    void this.finish();
    return hasEnded;
  }

  private async finish(): Promise<void> {
    const { coordinator, subject } = this.deps;
    while (this.working.length > 0 && !this.closed.aborted) {
      await Promise.all(this.working.map((run) => run.giveUp(stoppedError(subject))));
      await coordinator.shutdown.settlesWithin(this.running, lastWriteMs);
    }
    this.closing.abort(finishedReason);
    await this.running;
    this.noteStopped();
  }

  private get working(): LocalRun[] {
    return [...this.runs.values()].filter(({ outcome }) => outcome === null);
  }

  private jobsEnded(): Promise<unknown> {
    return Promise.all(this.working.map(({ finished }) => finished));
  }

  private async run(): Promise<void> {
    const { closed } = this;
    const { coordinator, subject, listing } = this.deps;
    for (let failures = 0; ;) {
      await this.hub.admit(this.claims?.hasUnseen === true || (this.runs.size === 0 && this.rank === 0));
      if (closed.aborted) return;
      const { candidate } = listing;
      try {
        if (!(await this.advance())) return;
        failures = 0;
      } catch (cause) {
        if (closed.aborted) return;
        const error = explain(cause, subject);
        if (error.code === "lease-not-found" || error.code === "lease-lost") listing.abandon(candidate);
        // An outage matters only once something is due.
        else if (
          error.code !== "no-quorum" ||
          this.dueSinceMs !== null ||
          !this.hub.isLoaded(this.deps.prefix)
        )
          this.reportOnce(error.code, error);
        // A record that cannot be read or run must not hold up the others.
        const isUnusable = error.code === "invalid" || error.code === "permission-denied";
        if (isUnusable && this.claims?.hasUnseen !== true) this.endTurn();
        if (this.isDrained) return;
        const { stopping } = this;
        await this.until(() => this.stopping !== stopping, retryDelayMs(++failures, coordinator.random));
      }
    }
  }

  private get rank(): number {
    const { parsed, ownFailure } = this;
    const { candidate } = this.deps.listing;
    // Processes that share a data directory may share a name, and then the record does not tell which of them has failed.
    const hasFailed = ownFailure !== null && parsed?.state.history.some((run) => runId(run) === ownFailure);
    if (hasFailed === true && candidate?.rivals.includes(this.deps.coordinator.replica) === true)
      return ranksMax;
    return candidate?.rank(parsed?.failed ?? [], this.deps.shift) ?? ranksMax;
  }

  private get isBusy(): boolean {
    return this.runs.size > 0 || this.claimsOf(this.deps.listing.candidate)?.hasUnseen === true;
  }

  private get isDrained(): boolean {
    return this.stopping !== null && !this.isBusy;
  }

  /** The claims of an earlier candidate have ended with its lease. */
  private claimsOf(candidate: Candidate | null): Claims | null {
    if (this.claims?.candidate !== candidate)
      this.claims = candidate && new Claims(this.hub, this.deps.prefix, candidate);
    return this.claims;
  }

  /** Does what is due, or waits for a change. Resolves to false when a stop is complete. */
  private async advance(): Promise<boolean> {
    const { hub } = this;
    const { coordinator, prefix, source, listing } = this.deps;
    const hasNews = this.wakeups.since();
    if (!hub.isLoaded(prefix)) {
      if (this.stopping !== null) return false;
      const error = hub.loadError(prefix);
      if (error !== null) throw error;
      await this.until(hasNews, sleepMsMax);
      return true;
    }
    if (!source.isPrepared) {
      if (this.stopping !== null) return false;
      await this.untilClosed(source.prepare());
      return true;
    }
    const isListed = this.claimsOf(listing.candidate)?.candidate.isListed ?? false;
    const state = this.readState();
    const rules = source.rulesOf(state, isListed);
    if (rules === null) return this.end();
    // The write may have been applied although its response was lost.
    this.announceWritten((run) => state?.history.some((each) => isDeepStrictEqual(each, run)) === true);
    this.reconcileRuns(state, rules);
    if (this.isDrained) return false;
    if (coordinator.scheduleClock.isCheckDue) {
      await this.untilClosed(coordinator.scheduleClock.check());
      return true;
    }
    if (!this.isBusy && source.isOver(state, rules)) return this.end();
    const nowMs = coordinator.scheduleClock.nowMs();
    const step = this.plan(state, rules, nowMs);
    if (step.state === state && !this.isBusy && source.takeOver(step.wakeAtMs, this.turn)) return this.end();
    const waitMs = this.waitBefore(step, state, rules);
    // The record of a date expires, so a late write that creates it could run the date again. The candidate key guards it.
    const needsListing = step.claimed !== null || (state === null && dateOf(rules) !== null);
    const change =
      waitMs <= 0 && (isListed || !needsListing)
        ? this.write(step, state, rules)
        : source.updateListing(isListed);
    if (change !== null) await change;
    else {
      this.checkClock(step.state, nowMs);
      const dueInMs = Math.min(waitMs, (step.wakeAtMs ?? Number.POSITIVE_INFINITY) - nowMs);
      // A step that is due waits for the owner's listing.
      const sleepMs = waitMs <= 0 ? sleepMsMax : Math.min(sleepMsMax, dueInMs);
      await this.until(hasNews, wallSleepMs(coordinator.clock, sleepMs));
    }
    return true;
  }

  /** Stops without another write. Only a removed schedule still has runs. */
  private end(): false {
    for (const run of this.runs.values())
      run.abort(new ClientError("canceled", `${this.deps.subject} was removed`));
    this.claims?.forget();
    void this.stop();
    return false;
  }

  private plan(state: ScheduleState | null, rules: ScheduleRules, nowMs: number): Step {
    const { runs, claims } = this;
    const { source } = this.deps;
    const rivals = claims?.candidate.others.length ?? 0;
    // A replica that has left may have put an earlier expression back with its last run.
    if (rivals < this.rivals && this.stopping === null) this.isRegistered = false;
    this.rivals = rivals;
    this.isRegistered ||= state !== null && hasTimingOf(state, rules);
    // Never in the future, so that deleting the record still undoes a clock's jump ahead.
    this.doneMs = Math.min(nowMs, Math.max(this.doneMs, state === null ? 0 : doneUntil(state, rules)));
    // A job that ignores its aborted signal still overlaps with the next one.
    const isFree = rules.overlap === "allow" || [...runs.values()].every(({ outcome }) => outcome !== null);
    // The write that records a failure leaves the next slot to the others.
    const yields = [...runs.values()].some(({ outcome }) => outcome?.status === "failed") && rivals > 0;
    const planned = this.planWithTurn(state, rules, {
      replica: this.deps.coordinator.replica,
      nowMs,
      sinceMs: source.sinceMs(rules, state === null),
      versions: this.deps.listing.versions(state?.cursor ?? nowMs, nowMs),
      finishedMs: source.history?.finishedMs ?? 0,
      doneMs: this.doneMs,
      lostUntilMs: this.deps.coordinator.lostUntilMs,
      hidesRestores: this.deps.coordinator.hidesRestores,
      isRegistered: this.isRegistered,
      mayClaim: isFree && !yields && this.stopping === null && source.mayClaim(),
      waitedMs: this.waitedMs(nowMs),
      leavesLate: () => claims?.candidate.hasElder ?? true,
      lease: claims?.candidate.lease.id.toString(16) ?? "",
      outcomeOf: (run) =>
        this.localOf(run)?.outcome ?? (runId(run) === this.unstarted ? passedOver(nowMs) : null),
      // A restored backup can bring back a claim whose job has long ended.
      isAlive: (run) => this.claimOf(run) !== undefined && (runs.has(runId(run)) || !claims?.has(run)),
    });
    // A cancellation can finish a single date, whose record then still needs its lease.
    const mustExpire =
      state !== null && mustRetire(state, this.stored?.lease ?? 0n) && hasTimingOf(state, rules);
    const step = mustExpire && planned.state === state ? { ...planned, state: { ...state } } : planned;
    // A granted turn also covers the writes that claim nothing, which bounds the number of a handler's runners.
    if (step.state === state && this.turn?.grantedMs !== null && claims?.hasUnseen !== true) this.endTurn();
    return step;
  }

  /** The next step, which claims a run only if this runner's turn is granted. */
  private planWithTurn(state: ScheduleState | null, rules: ScheduleRules, view: ReplicaView): Step {
    const { queue } = this.deps;
    const step = nextStep(state, rules, view);
    if (step.claimed === null) {
      if (this.turn?.grantedMs === null) this.endTurn();
      return step;
    }
    const dueAtMs = Math.min(
      view.nowMs,
      state === null ? step.claimed.slot : claimableAt(state, rules, view.nowMs),
    );
    this.turn ??= queue.add(dueAtMs, () => this.wake(), view.nowMs);
    // Nothing reports that the memory budget has room again.
    if (this.turn.grantedMs === null) queue.grant();
    return this.turn.grantedMs === null ? nextStep(state, rules, { ...view, mayClaim: false }) : step;
  }

  /** Only the time under the present lease counts. Before it, the store may have been restored without a record of that. */
  private waitedMs(nowMs: number): number {
    const { turn, claims } = this;
    if (turn === null || claims === null) return 0;
    return Math.max(0, (turn.grantedMs ?? nowMs) - Math.max(turn.sinceMs, claims.candidate.sinceMs));
  }

  private endTurn(): void {
    const { turn } = this;
    this.turn = null;
    this.deps.queue.end(turn);
  }

  /** How long this replica leaves a step to the candidates before it; infinite if there is nothing to write. */
  private waitBefore(step: Step, state: ScheduleState | null, { missed, graceMs }: ScheduleRules): number {
    if (step.state === state) {
      this.dueSinceMs = null;
      return Number.POSITIVE_INFINITY;
    }
    const nowMs = this.deps.coordinator.clock.now();
    this.dueSinceMs ??= nowMs;
    // No other replica would write this.
    if (!this.isRegistered || step.ended.some((run) => this.localOf(run) !== undefined)) return 0;
    const delayMs = missed === "skip" ? Math.min(rankDelayMs, graceMs / (ranksMax + 1)) : rankDelayMs;
    return this.dueSinceMs + Math.min(ranksMax, this.rank) * delayMs - nowMs;
  }

  /** Writes a step unless the record has changed, and waits until the mirror shows whichever write has won. */
  private async write(
    { state, ended, claimed }: Step,
    before: ScheduleState | null,
    rules: ScheduleRules,
  ): Promise<void> {
    const { hub, claims } = this;
    const { coordinator, name, prefix, source } = this.deps;
    const candidate = claims?.candidate;
    const key = prefix + scheduleKeys.state;
    const revision = (): number => this.stored?.modRevision ?? 0;
    const removedAt = (): number => hub.keysOf(prefix).get(scheduleKeys.removed)?.modRevision ?? 0;
    const [modRevision, removal] = [revision(), removedAt()];
    const isLast = isFinished(state);
    const remember = isLast
      ? await this.untilClosed(FinishedNames.of(coordinator).remember(name, state.cursor))
      : [];
    const lease = isLast ? await this.expiryOf(state, rules) : 0n;
    let txn: Write["txn"] = beginTxn(coordinator.caller)
      .if(compare.modRevision(key).equals(modRevision))
      .do(
        op.put(key, formatState(isLast ? { ...state, remembered: state.cursor } : state), { lease }),
        ...remember,
        ...ended.map((run) => op.delete(prefix + scheduleKeys.claim(run))),
      );
    if (before === null) txn = txn.if(compare.modRevision(prefix + scheduleKeys.removed).equals(removal));
    if (before === null) txn = txn.if(...(source.history?.unchanged ?? []));
    if (before === null && candidate?.isListed === true) txn = txn.if(candidate.listed);
    const wasListed = candidate?.isListed;
    if (claimed !== null && claims !== null) {
      // A declaration has checked this at its start.
      if (state.handler !== undefined && dateOf(state) !== null)
        await this.untilClosed(FinishedNames.of(coordinator).checkAccess());
      // A run starts with its whole TTL.
      await coordinator.leases.refresh(claims.candidate.lease, this.closed);
      if (revision() !== modRevision || this.stopping !== null) return;
      txn = claims.add(txn, claimed);
    }
    this.unannounced = state.history.filter(
      (run) => run.status !== "succeeded" && run.status !== "failed" && !before?.history.includes(run),
    );
    const hasWon = await hub.writes
      .write({ prefix, leaseId: candidate?.lease.id ?? 0n, txn }, this.closed)
      .catch((error: unknown) => {
        if (isLast && leavesLeaseUnused(error)) void coordinator.leasePool.revokeLater(lease);
        throw error;
      });
    if (hasWon) this.announceWritten(() => true);
    else if (before === null) return this.untilClosed(source.prepare());
    this.reported = "";
    const isUnlisted = (): boolean => !hasWon && wasListed === true && !candidate?.isListed;
    await this.until(
      () => revision() !== modRevision || removedAt() !== removal || isUnlisted(),
      writeTimeoutMs,
    );
    // The repetition of a write that has won loses too, so only the record shows whose lease it has.
    if (isLast && revision() > modRevision && this.stored?.lease !== lease)
      void coordinator.leasePool.revokeLater(lease);
  }

  /** The lease with which the record of a finished single date leaves the store, even if no replica runs by then. */
  private expiryOf(state: ScheduleState, rules: ScheduleRules): Promise<bigint> {
    const { coordinator, source } = this.deps;
    const ttlSeconds = Math.min(ttlSecondsMax, Math.ceil(source.keptMs(state, rules) / 1_000));
    return grantExpiringLease(coordinator.caller, ttlSeconds, {
      signal: this.closed,
      timeoutMs: writeTimeoutMs,
    });
  }

  private untilClosed<Result>(promise: Promise<Result>): Promise<Result> {
    const options = { signal: this.closed, timeoutMs: Number.POSITIVE_INFINITY };
    return within(this.deps.coordinator.caller, promise, "", options);
  }

  private announceWritten(isWritten: (run: PastRun) => boolean): void {
    const written = this.unannounced.filter(isWritten);
    this.unannounced = this.unannounced.filter((run) => !written.includes(run));
    for (const run of written.toReversed()) {
      if (run.status === "skipped") this.deps.report(skippedError(this.deps.subject, run));
      this.announce(run);
    }
  }

  /** Passes on a run that has succeeded or failed here, or another one that this replica has recorded. */
  private announce(run: PastRun): void {
    const { coordinator, name, handler } = this.deps;
    const { onRun } = coordinator.settings;
    if (onRun === undefined) return;
    const call = async (): Promise<unknown> => onRun(name, toRun(structuredClone(run), handler));
    call().catch((error: unknown) => coordinator.report("coordination.onRun", error));
  }

  /** Starts the attempts that the record gives to this replica, and ends those that it no longer does. */
  private reconcileRuns(state: ScheduleState | null, rules: ScheduleRules): void {
    const { runs, claims, deps } = this;
    const active = state?.active ?? [];
    for (const [id, local] of runs) {
      const recorded = active.find((run) => this.localOf(run) === local);
      const isActive = recorded !== undefined;
      if (recorded?.isCanceled === true)
        local.abort(new ClientError("canceled", `a run of ${deps.subject} was canceled`));
      if (local.outcome === null && (!isActive || this.claimOf(local.run) === undefined))
        local.abort(lostError(`a run of ${deps.subject}`, new Error("its claim was removed")));
      if (isActive || local.outcome === null) continue;
      runs.delete(id);
      deps.queue.end(this.turns.get(id) ?? null);
      this.turns.delete(id);
    }
    for (const run of claims?.takeGranted(active) ?? []) {
      if (runs.has(runId(run)) || run.isCanceled === true || claims === null || state === null) continue;
      // The claim was sent before this replica knew of the loss.
      if (rules.delivery === "at-most-once" && mayHaveRun(state, run, deps.coordinator.lostUntilMs)) {
        this.unstarted = runId(run);
        continue;
      }
      const key = deps.prefix + scheduleKeys.claim(run);
      const fencingToken = this.claimOf(run)?.createRevision ?? 0;
      const startedAt = deps.coordinator.scheduleClock.nowMs();
      this.turns.set(runId(run), this.turn);
      this.turn = null;
      const local = new LocalRun(deps, run, {
        key,
        fencingToken,
        lease: claims.candidate.lease,
        rules,
        job: (context) => deps.job(context, run),
      });
      runs.set(runId(run), local);
      void local.finished.then((outcome) => {
        this.ownFailure = outcome.status === "failed" ? runId(run) : null;
        this.wake();
        if (outcome.status !== "lost") this.announce({ ...run, startedAt, ...outcome });
      });
    }
  }

  private localOf(run: ActiveRun): LocalRun | undefined {
    const local = this.runs.get(runId(run));
    return local?.run.lease === run.lease ? local : undefined;
  }

  private claimOf(run: ActiveRun): KeyValue | undefined {
    return this.hub.keysOf(this.deps.prefix).get(scheduleKeys.claim(run));
  }

  private get stored(): KeyValue | undefined {
    return this.hub.keysOf(this.deps.prefix).get(scheduleKeys.state);
  }

  private readState(): ScheduleState | null {
    const { stored } = this;
    if (stored === undefined) return null;
    if (this.parsed?.stored !== stored) {
      const state = readRecord(stored, this.deps.subject);
      this.parsed = { stored, state, failed: failedReplicas(state) };
    }
    return this.parsed.state;
  }

  private checkClock({ cursor, history }: ScheduleState, nowMs: number): void {
    if (cursor - nowMs <= clockSkewMsMax) return;
    const { subject, prefix } = this.deps;
    const text = `${subject} is claimed up to ${new Date(cursor).toISOString()}, which is in this replica's future`;
    const remedy = `check the clocks of this replica and of ${history[0]?.replica ?? "the others"}; to start afresh, delete the key ${prefix}${scheduleKeys.state}`;
    this.reportOnce("clock", new ClientError("failed-precondition", text, { remedy }));
  }

  private reportOnce(kind: string, error: ClientError): void {
    if (kind !== this.reported) this.deps.report(error);
    this.reported = kind;
  }
}

function skippedError(subject: string, { slot, detail }: PastRun): ClientError {
  return new ClientError(
    "skipped",
    `${subject} skipped the slot ${new Date(slot).toISOString()}: ${detail}`,
    {
      remedy: detail.startsWith(hiddenRestoreReason)
        ? 'call runNow() if the work is still needed; to run late slots, use members of Quorate, or set missed: "latest" and accept a second run after a restore'
        : "call runNow() if the work is still needed",
    },
  );
}
