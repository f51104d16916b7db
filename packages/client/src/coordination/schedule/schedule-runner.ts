/**
 * The loop in which one replica follows a schedule's record, claims what is due and records its runs.
 *
 * There is no elected scheduler: any replica may claim a slot by compare-and-swap when its own clock says so. A failed
 * transaction costs a log entry too, so each waits a little for the candidates before it. That order decides the cost, and moves the work away from a replica where it has failed.
 * A job starts only when the mirror shows this replica's claim, so a lost response neither drops nor repeats it.
 */

import { onAbort } from "../../abort.ts";
import { backOffMs } from "../../backoff.ts";
import { ClientError } from "../../client-error.ts";
import { wallSleepMs } from "../../former-clock.ts";
import type { KeyValue } from "../../keys/key-value.ts";
import { op } from "../../keys/operation.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import type { Coordinator } from "../coordinator.ts";
import { explain, lostError, stoppedError } from "../errors.ts";
import { type JobOwner } from "../running-jobs.ts";
import { Candidacy } from "./candidacy.ts";
import { type Job, LocalRun, type RunDeps } from "./local-run.ts";
import { ScheduleHub } from "./schedule-hub.ts";
import type { ScheduleSettings } from "./schedule-options.ts";
import {
  doneUntil,
  failedReplicas,
  isFailing,
  isHung,
  newState,
  nextStep,
  type Step,
} from "./schedule-rules.ts";
import {
  type ActiveRun,
  formatState,
  type PastRun,
  parseState,
  runId,
  type ScheduleState,
  scheduleKeys,
} from "./schedule-state.ts";
import { type Write, writeTimeoutMs } from "./write-batcher.ts";

/** What the loop needs from its schedule. */
export type RunnerDeps = {
  readonly coordinator: Coordinator;
  readonly name: string;
  readonly subject: string;
  readonly prefix: string;
  readonly settings: ScheduleSettings;
  readonly job: Job;
  readonly owner: JobOwner;
  /** Called for the runs that succeed or fail here, and for the lost and skipped ones that this replica records. */
  readonly onRun: (run: PastRun) => void;
};

/** The longest sleep, after which a change of the wall clock is noticed. */
const sleepMsMax = 30_000;
/** What a stop allows for aborted jobs to end, and for a last write. */
const lastWriteMs = 1_000;
/** A cursor that is further in the future is reported. */
const clockSkewMsMax = 60_000;
/** The wait for each earlier candidate, up to `ranksMax`. Together they are less than the shortest interval, a second. */
const rankDelayMs = 250;
const ranksMax = 3;

/** See the top of this file. */
export class ScheduleRunner {
  /** Aborted when the stop is complete, or the client closed. */
  readonly closed: AbortSignal;
  private readonly deps: RunnerDeps & RunDeps;
  private readonly hub: ScheduleHub;
  private readonly sinceMs: number;
  private readonly closing = new AbortController();
  /** Attempts on this replica by ID, until they have ended here and in the record. */
  private readonly runs = new Map<string, LocalRun>();
  private readonly running: Promise<void>;
  private readonly remove: () => void;
  private candidacy: Candidacy | null = null;
  private parsed: {
    readonly stored: KeyValue;
    readonly state: ScheduleState;
    readonly failed: readonly string[];
  } | null = null;
  private wasFailing = false;
  /** The ID of this runner's latest attempt, if that has failed. */
  private ownFailure: string | null = null;
  private isRegistered = false;
  /** The number of other candidates at the last step. */
  private rivals = 0;
  private doneMs = 0;
  /** Since when a write has been due, on the monotonic clock. */
  private dueSinceMs: number | null = null;
  /** Makes the waiting loop check its condition. */
  private check: (() => void) | null = null;
  private wakeUps = 0;
  private stopping: Promise<void> | null = null;
  /** The kind of the latest reported problem, which is not reported again until a write has succeeded. */
  private reported = "";

  /** Throws ClientError `closed`, `busy`. */
  constructor(deps: RunnerDeps) {
    const { coordinator, subject, prefix, settings } = deps;
    const report = (error: unknown): void => coordinator.report(subject, error, settings.onError);
    this.closed = this.closing.signal;
    this.deps = { ...deps, closed: this.closed, report };
    this.hub = ScheduleHub.of(coordinator);
    this.sinceMs = coordinator.wallMs();
    this.remove = coordinator.add("jobs", this);
    const unfollow = this.hub.follow(prefix, () => this.wake());
    const forget = onAbort(coordinator.caller.lifetime, () => this.closing.abort());
    onAbort(this.closed, () => {
      this.noteHealth(false);
      forget();
      unfollow();
      this.wake();
    });
    this.running = this.run();
  }

  /** The record that a key holds, or a new one without a key. Throws ClientError `invalid`. */
  stateOf(stored: KeyValue | null): ScheduleState {
    const { subject, prefix, settings } = this.deps;
    if (stored === null) return newState(settings.rules, Math.max(this.sinceMs, this.doneMs));
    const state = parseState(stored.text());
    if (state !== null) return state;
    throw new ClientError(
      "invalid",
      `${subject} cannot read the key ${prefix}${scheduleKeys.state}: it is damaged or has a later format`,
      { remedy: "upgrade this replica, or delete the key to start the schedule afresh" },
    );
  }

  /** Implements `Schedule.stop`, and always waits for the jobs. */
  stop(): Promise<void> {
    this.stopping ??= this.drain();
    return this.stopping;
  }

  private async drain(): Promise<void> {
    const { coordinator, subject, settings } = this.deps;
    const { clock } = coordinator;
    const { runs } = this;
    const abortRuns = (): void => runs.forEach((run) => run.abort(stoppedError(subject)));
    const endMs = clock.now() + settings.stopTimeoutMs;
    // `stopping` must be set before the loop reads it.
    await Promise.resolve();
    this.wake();
    // A claim that is in flight may still start a job.
    await coordinator.settlesWithin(this.running, Math.min(lastWriteMs, settings.stopTimeoutMs));
    const jobs = Promise.all([...runs.values()].map(({ finished }) => finished));
    await coordinator.jobsEndWithin(this.deps.owner, jobs, Math.max(0, endMs - clock.now()));
    abortRuns();
    if (runs.size > 0) await coordinator.settlesWithin(this.running, lastWriteMs);
    this.closing.abort();
    abortRuns();
    await this.running;
    const deadline = new AbortController();
    const cancelTimer = clock.setTimer(() => deadline.abort(), lastWriteMs);
    await this.candidacy?.withdraw(deadline.signal);
    cancelTimer();
    this.remove();
  }

  private async run(): Promise<void> {
    const { closed } = this;
    const { coordinator, subject } = this.deps;
    for (let failures = 0; ; ) {
      const { candidacy, runs } = this;
      await this.hub.admit(candidacy?.hasUnseenClaims === true || (runs.size === 0 && this.rank === 0));
      if (closed.aborted) return;
      try {
        if (!(await this.advance())) return;
        failures = 0;
      } catch (cause) {
        if (closed.aborted) return;
        const error = explain(cause, subject);
        if (error.code === "lease-not-found" || error.code === "lease-lost") this.abandonCandidacy();
        // An outage matters only once something is due.
        else if (
          error.code !== "no-quorum" ||
          this.dueSinceMs !== null ||
          !this.hub.isLoaded(this.deps.prefix)
        )
          this.reportOnce(error.code, error);
        if (this.isDrained) return;
        const { stopping } = this;
        await this.until(() => this.stopping !== stopping, backOffMs(++failures, coordinator.random));
      }
    }
  }

  private get rank(): number {
    const { candidacy, parsed, ownFailure } = this;
    // Processes that share a data directory may share a name, and then the record does not tell which of them has failed.
    const hasFailed = ownFailure !== null && parsed?.state.history.some((run) => runId(run) === ownFailure);
    if (hasFailed === true && candidacy?.rivals.includes(this.deps.coordinator.replica) === true)
      return ranksMax;
    return candidacy?.rank(parsed?.failed ?? []) ?? ranksMax;
  }

  private get isDrained(): boolean {
    return this.stopping !== null && this.runs.size === 0 && !this.candidacy?.hasUnseenClaims;
  }

  /** Does what is due, or waits for a change. Resolves to false when a stop is complete. */
  private async advance(): Promise<boolean> {
    const { hub, wakeUps } = this;
    const { coordinator, prefix } = this.deps;
    const hasNews = (): boolean => this.wakeUps !== wakeUps;
    if (!hub.isLoaded(prefix)) {
      if (this.stopping !== null) return false;
      const error = hub.loadError(prefix);
      if (error !== null) throw error;
      await this.until(hasNews, sleepMsMax);
      return true;
    }
    if (this.candidacy?.lease.isHeld() === false) this.abandonCandidacy();
    const state = this.readState();
    this.reconcileRuns(state);
    if (this.isDrained) return false;
    const nowMs = coordinator.wallMs();
    this.noteHealth(state !== null && (isFailing(state) || isHung(state, this.deps.settings.rules, nowMs)));
    const step = this.plan(state, nowMs);
    const waitMs = this.waitBefore(step, state);
    const isListed = this.candidacy?.isListed ?? false;
    if (waitMs <= 0 && (step.claimed === null || isListed)) await this.write(step, state);
    else if (isListed !== (this.stopping === null)) await this.setListed(!isListed);
    else {
      this.checkClock(step.state, nowMs);
      const sleepMs = Math.min(sleepMsMax, waitMs, (step.wakeAtMs ?? Number.POSITIVE_INFINITY) - nowMs);
      await this.until(hasNews, wallSleepMs(coordinator.clock, sleepMs));
    }
    return true;
  }

  private plan(state: ScheduleState | null, nowMs: number): Step {
    const { runs, candidacy } = this;
    const { rules } = this.deps.settings;
    const rivals = candidacy?.rivals.length ?? 0;
    // A replica that has left may have put an earlier expression back with its last run.
    if (rivals < this.rivals && this.stopping === null) this.isRegistered = false;
    this.rivals = rivals;
    this.isRegistered ||= state?.cron === rules.cron && state.timezone === rules.timezone;
    // Never in the future, so that deleting the record still undoes a clock's jump ahead.
    this.doneMs = Math.min(nowMs, Math.max(this.doneMs, state === null ? 0 : doneUntil(state, rules)));
    // A job that ignores its aborted signal still overlaps with the next one.
    const isFree = rules.overlap === "allow" || [...runs.values()].every(({ outcome }) => outcome !== null);
    // The write that records a failure leaves the next slot to the others.
    const yields = [...runs.values()].some(({ outcome }) => outcome?.status === "failed") && rivals > 0;
    return nextStep(state, rules, {
      replica: this.deps.coordinator.replica,
      nowMs,
      sinceMs: this.sinceMs,
      doneMs: this.doneMs,
      lostUntilMs: this.deps.coordinator.lostUntilMs,
      isRegistered: this.isRegistered,
      mayClaim: isFree && !yields && this.stopping === null,
      lease: candidacy?.lease.id.toString(16) ?? "",
      outcomeOf: (run) => this.localOf(run)?.outcome ?? null,
      // A restored backup can bring back a claim whose job has long ended.
      isAlive: (run) =>
        this.claimOf(run) !== undefined && (runs.has(runId(run)) || !candidacy?.hasClaimed(run)),
    });
  }

  /** How long this replica leaves a step to the candidates before it; infinite if there is nothing to write. */
  private waitBefore(step: Step, state: ScheduleState | null): number {
    if (step.state === state) {
      this.dueSinceMs = null;
      return Number.POSITIVE_INFINITY;
    }
    const nowMs = this.deps.coordinator.clock.now();
    this.dueSinceMs ??= nowMs;
    // No other replica would write this.
    if (!this.isRegistered || step.ended.some((run) => this.localOf(run) !== undefined)) return 0;
    const { missed, graceMs } = this.deps.settings.rules;
    const delayMs = missed === "skip" ? Math.min(rankDelayMs, graceMs / (ranksMax + 1)) : rankDelayMs;
    return this.dueSinceMs + Math.min(ranksMax, this.rank) * delayMs - nowMs;
  }

  /** Writes a step unless the record has changed, and waits until the mirror shows whichever write has won. */
  private async write({ state, ended, claimed }: Step, before: ScheduleState | null): Promise<void> {
    const { hub, candidacy } = this;
    const { coordinator, prefix, onRun } = this.deps;
    const key = prefix + scheduleKeys.state;
    const revision = (): number => hub.keysOf(prefix).get(scheduleKeys.state)?.modRevision ?? 0;
    const modRevision = revision();
    let txn: Write["txn"] = beginTxn(coordinator.caller)
      .if(compare.modRevision(key).equals(modRevision))
      .do(
        op.put(key, formatState(state)),
        ...ended.map((run) => op.delete(prefix + scheduleKeys.claim(run))),
      );
    if (claimed !== null && candidacy !== null) {
      // A run starts with its whole TTL.
      await coordinator.leases.refresh(candidacy.lease, this.closed);
      if (revision() !== modRevision || this.stopping !== null) return;
      txn = candidacy.addClaim(txn, claimed);
    }
    const hasWon = await hub.writes.write({ prefix, leaseId: candidacy?.lease.id ?? 0n, txn }, this.closed);
    this.reported = "";
    for (const run of hasWon ? state.history : [])
      if ((run.status === "lost" || run.status === "skipped") && !before?.history.includes(run)) onRun(run);
    const isUnlisted = (): boolean => !hasWon && claimed !== null && !candidacy?.isListed;
    await this.until(() => revision() !== modRevision || isUnlisted(), writeTimeoutMs);
  }

  /** Puts or deletes this replica's candidate key, and waits until the mirror shows that. */
  private async setListed(isListed: boolean): Promise<void> {
    const { closed: signal } = this;
    const { coordinator, prefix, settings } = this.deps;
    if (this.candidacy === null) {
      const use = await coordinator.sharedLeases.use(settings.ttlSeconds, {
        signal,
        timeoutMs: writeTimeoutMs,
      });
      this.candidacy = new Candidacy(coordinator, prefix, use, () => this.wake());
      return;
    }
    const { candidacy } = this;
    await candidacy.setListed(isListed, signal);
    await this.until(() => candidacy.isListed === isListed || !candidacy.lease.isHeld(), writeTimeoutMs);
  }

  /** Starts the attempts that the record gives to this replica, and ends those that it no longer does. */
  private reconcileRuns(state: ScheduleState | null): void {
    const { runs, candidacy, deps } = this;
    const active = state?.active ?? [];
    for (const [id, local] of runs) {
      const isActive = active.some((run) => this.localOf(run) === local);
      if (local.outcome === null && (!isActive || this.claimOf(local.run) === undefined))
        local.abort(lostError(`a run of ${deps.subject}`, new Error("its claim was removed")));
      if (!isActive && local.outcome !== null) runs.delete(id);
    }
    if (candidacy === null) return;
    for (const run of candidacy.takeGranted(active)) {
      if (runs.has(runId(run))) continue;
      // The claim was sent before this replica knew of the loss. It is recorded as lost.
      if (deps.settings.rules.delivery === "at-most-once" && run.slot < deps.coordinator.lostUntilMs)
        continue;
      const key = deps.prefix + scheduleKeys.claim(run);
      const fencingToken = this.claimOf(run)?.createRevision ?? 0;
      const startedAt = deps.coordinator.wallMs();
      const local = new LocalRun(deps, run, { key, fencingToken, lease: candidacy.lease });
      runs.set(runId(run), local);
      void local.finished.then((outcome) => {
        this.ownFailure = outcome.status === "failed" ? runId(run) : null;
        this.wake();
        if (outcome.status !== "lost") deps.onRun({ ...run, startedAt, ...outcome });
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

  private readState(): ScheduleState | null {
    const stored = this.hub.keysOf(this.deps.prefix).get(scheduleKeys.state);
    if (stored === undefined) return null;
    if (this.parsed?.stored !== stored) {
      const state = this.stateOf(stored);
      this.parsed = { stored, state, failed: failedReplicas(state) };
    }
    return this.parsed.state;
  }

  private noteHealth(isFailingNow: boolean): void {
    const { coordinator, name } = this.deps;
    if (isFailingNow !== this.wasFailing) coordinator.observer?.onScheduleHealth(name, isFailingNow);
    this.wasFailing = isFailingNow;
  }

  private checkClock({ cursor, history }: ScheduleState, nowMs: number): void {
    if (cursor - nowMs <= clockSkewMsMax) return;
    const { subject, prefix } = this.deps;
    const text = `${subject} is claimed up to ${new Date(cursor).toISOString()}, which is in this replica's future`;
    const remedy = `check the clocks of this replica and of ${history[0]?.replica ?? "the others"}; to start afresh, delete the key ${prefix}${scheduleKeys.state}`;
    this.reportOnce("clock", new ClientError("failed-precondition", text, { remedy }));
  }

  private abandonCandidacy(): void {
    void this.candidacy?.abandon();
    this.candidacy = null;
  }

  /** Resolves when the condition holds after a wake-up, at the timeout, or when the schedule is closed. */
  private async until(condition: () => boolean, timeoutMs: number): Promise<void> {
    if (condition() || this.closed.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancelTimer = this.deps.coordinator.clock.setTimer(resolve, timeoutMs);
    this.check = () => {
      if (condition() || this.closed.aborted) resolve();
    };
    await promise;
    this.check = null;
    cancelTimer();
  }

  private wake(): void {
    this.wakeUps++;
    this.check?.();
  }

  private reportOnce(kind: string, error: ClientError): void {
    if (kind !== this.reported) this.deps.report(error);
    this.reported = kind;
  }
}
