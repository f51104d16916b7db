/**
 * Drives the pure steps of `runner-step.ts` and `runner-drain.ts` for one schedule on one replica. It carries out their effects and the
 * operations of their phases, and feeds the results back as events.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError } from "@quorate/etcd-client/error";
import { wallSleepMs } from "@quorate/etcd-client/fake-timers";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import type { WorkOwner } from "@quorate/etcd-client/running-work";
import type { Coordinator } from "../coordinator.ts";
import { explain, lostError, stoppedError } from "../errors.ts";
import type { Observation } from "./claims.ts";
import { FinishedNames, type NameHistory } from "./finished-names.ts";
import type { Candidate, Listing } from "./listing.ts";
import { type JobContext, LocalRun, type RunDeps } from "./local-run.ts";
import {
  draftWrite,
  grantExpiry,
  type PlannedWrite,
  rememberName,
  sendWrite,
  untilClosed,
} from "./record-writer.ts";
import type { RunQueue, Turn } from "./run-queue.ts";
import { type DrainState, newDrainState, stepDrain } from "./runner-drain.ts";
import type { Phase, Reading, RunnerEffect, RunnerEvent, RunnerState } from "./runner-state.ts";
import { isConfirmed, isUrgent, newRunnerState, sleepMsMax, step } from "./runner-step.ts";
import type { ScheduleHub } from "./schedule-hub.ts";
import type { ScheduleSettings } from "./schedule-options.ts";
import type { ScheduleRules } from "./schedule-rules.ts";
import {
  type ActiveRun,
  isFinished,
  type PastRun,
  runId,
  type ScheduleState,
  scheduleKeys,
  toRun,
} from "./schedule-state.ts";
import { readRecord } from "./schedule-status.ts";
import { Wakeups } from "./wakeups.ts";
import { writeTimeoutMs } from "./write-batcher.ts";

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

/** What a runner needs from its schedule. */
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

/** The reason that `abort()` would create for each runner, with a costly stack trace. */
const finishedReason = new DOMException("This operation was aborted", "AbortError");
const done: RunnerEvent = { type: "done" };

/** Follows one schedule's record, claims what is due, and records its runs. */
export class ScheduleRunner {
  /** Aborted when the stop is complete, or the client closed. */
  readonly closed: AbortSignal;
  /** Resolves when the claims may be withdrawn. The runner also stops by itself, when its schedule is over. */
  readonly stopped: Promise<void>;
  private readonly deps: RunnerDeps & RunDeps;
  private readonly closing = new AbortController();
  private readonly running: Promise<void>;
  private readonly noteStopped: () => void;
  private readonly wakeups: Wakeups;
  /** The jobs of the state's attempts by ID, with their turns. */
  private readonly jobs = new Map<string, { readonly local: LocalRun; readonly turn: Turn | null }>();
  /** By the name of each protected claim, the function that releases it. */
  private readonly releases = new Map<string, () => void>();
  private state: RunnerState;
  /** The candidate of the present pass. */
  private candidate: Candidate | null = null;
  /** The turn for the next claim. */
  private turn: Turn | null;
  private parsed: { readonly stored: KeyValue; readonly record: ScheduleState } | null = null;
  private stopping: Promise<boolean> | null = null;

  constructor(deps: RunnerDeps) {
    const { coordinator, hub, subject, prefix, settings, shift } = deps;
    const report = (error: unknown): void => coordinator.report(subject, error, settings.onError);
    this.closed = this.closing.signal;
    this.deps = { ...deps, closed: this.closed, report };
    this.state = newRunnerState(
      { replica: coordinator.replica, subject, prefix, shift },
      deps.doneMs,
      deps.ownFailure,
    );
    this.turn = deps.turn;
    this.wakeups = new Wakeups(coordinator.clock, this.closed);
    ({ promise: this.stopped, resolve: this.noteStopped } = Promise.withResolvers<void>());
    const unfollow = hub.follow(prefix, () => this.wake());
    const forget = onAbort(coordinator.caller.lifetime, () => this.closing.abort());
    onAbort(this.closed, () => {
      forget();
      unfollow();
      deps.queue.end(this.takeTurn());
      for (const { turn } of this.jobs.values()) deps.queue.end(turn);
      this.wake();
    });
    this.running = this.run();
  }

  /** The time up to which no slot may start again, even if the record is deleted or restored. */
  get doneUntilMs(): number {
    return this.state.doneMs;
  }

  /** The ID of this replica's latest attempt, if that has failed. */
  get ownFailure(): string | null {
    return this.state.ownFailure;
  }

  get isStopping(): boolean {
    return this.state.isStopping;
  }

  /** Makes the runner begin another pass. */
  wake(): void {
    this.wakeups.wake();
  }

  /** Resolves when the condition holds at a wake-up, or after the time. */
  until(condition: () => boolean, timeoutMs: number): Promise<void> {
    return this.wakeups.until(condition, timeoutMs);
  }

  /** Starts no further run, and waits for the jobs. Resolves to false if one has exceeded `stopTimeoutMs`, and so keeps its claim. */
  stop(): Promise<boolean> {
    this.dispatch({ type: "stop" });
    this.stopping ??= new Promise((resolve) => void this.drain(resolve));
    return this.stopping;
  }

  /** An effect may call a user's code, which may call {@link stop}. So the state is kept first. */
  private dispatch(event: RunnerEvent): Phase {
    const { state, effects } = step(this.state, event);
    this.state = state;
    for (const effect of effects) this.apply(effect);
    return state.phase;
  }

  private async run(): Promise<void> {
    const { coordinator, hub, listing } = this.deps;
    for (let { phase } = this.state; phase.name !== "ended";) {
      if (phase.name === "backing-off") {
        const { wasStopping } = phase;
        await this.until(
          () => this.isStopping !== wasStopping,
          retryDelayMs(this.state.failures, coordinator.random),
        );
        this.dispatch(done);
      }
      await hub.admit(isUrgent(this.state, listing.candidate));
      if (this.closed.aborted) return;
      try {
        phase = await this.pass();
      } catch (cause) {
        if (this.closed.aborted) return;
        phase = this.dispatch(this.failureOf(cause));
      }
    }
  }

  /** Does the operations of one pass, and resolves to the phase after it. Throws ClientError. */
  private async pass(): Promise<Phase> {
    const { deps } = this;
    const { coordinator, source } = deps;
    const hasNews = this.wakeups.since();
    for (let phase = this.dispatch(this.beginPass()); ;) {
      let event = done;
      switch (phase.name) {
        case "loading":
          await this.until(hasNews, sleepMsMax);
          break;
        case "preparing":
          await untilClosed(deps, source.prepare());
          break;
        case "reading":
          event = this.read();
          break;
        case "checking-clock":
          await untilClosed(deps, coordinator.scheduleClock.check());
          break;
        case "surveying":
          event = this.survey(phase.reading, phase.isBusy);
          break;
        case "queueing":
          event = this.requestTurn(phase.dueAtMs, phase.situation.nowMs);
          break;
        case "offering":
          event = { type: source.takeOver(phase.wakeAtMs, this.turn) ? "over" : "declined" };
          break;
        case "listing": {
          const change = source.updateListing(phase.rest.isListed);
          if (change === null) event = { type: "declined" };
          else await change;
          break;
        }
        case "sleeping":
          await this.until(hasNews, wallSleepMs(coordinator.clock, phase.sleepMs));
          break;
        case "drafting":
          return await this.write(phase.write);
        default:
          return phase;
      }
      phase = this.dispatch(event);
    }
  }

  /** Does the operations of a write, which ends its pass. Throws ClientError. */
  private async write(write: PlannedWrite): Promise<Phase> {
    const { deps, candidate } = this;
    const expiry = isFinished(write.step.state)
      ? { remember: await rememberName(deps, write), lease: await grantExpiry(deps, write) }
      : null;
    for (
      let phase = this.dispatch({ type: "drafted", draft: draftWrite(deps, write, candidate, expiry) });
      ;
    ) {
      let event = done;
      switch (phase.name) {
        case "renewing":
          if (phase.checksAccess) await untilClosed(deps, FinishedNames.of(deps.coordinator).checkAccess());
          await deps.coordinator.leases.refresh(this.claimant.lease, this.closed);
          event = { type: "renewed", observation: this.observe() };
          break;
        case "writing":
          event = { type: "written", hasWon: await sendWrite(deps, phase.draft, candidate) };
          break;
        case "preparing":
          await untilClosed(deps, deps.source.prepare());
          break;
        case "confirming": {
          const confirming = phase;
          await this.until(() => isConfirmed(confirming, this.observe()), writeTimeoutMs);
          event = { type: "confirmed", keys: this.observe().keys };
          break;
        }
        default:
          return phase;
      }
      phase = this.dispatch(event);
    }
  }

  private beginPass(): RunnerEvent {
    const { hub, prefix, listing, source } = this.deps;
    const { candidate } = listing;
    if (candidate !== this.candidate) this.releases.clear();
    this.candidate = candidate;
    const { isPrepared } = source;
    return {
      type: "admitted",
      candidate,
      isLoaded: hub.isLoaded(prefix),
      loadError: hub.loadError(prefix),
      isPrepared,
    };
  }

  private observe(): Observation {
    return { keys: this.deps.hub.keysOf(this.deps.prefix), candidate: this.candidate };
  }

  private read(): RunnerEvent {
    const { coordinator, source, subject } = this.deps;
    const { keys, candidate } = this.observe();
    const stored = keys.get(scheduleKeys.state);
    if (stored !== undefined && stored !== this.parsed?.stored)
      this.parsed = { stored, record: readRecord(stored, subject) };
    const record = (stored && this.parsed?.record) ?? null;
    const rules = source.rulesOf(record, candidate?.isListed ?? false);
    if (rules === null) return { type: "over" };
    const reading = { keys, candidate, record, rules, lostUntilMs: coordinator.lostUntilMs };
    return { type: "read", reading, isClockCheckDue: coordinator.scheduleClock.isCheckDue };
  }

  private survey({ record, rules }: Reading, isBusy: boolean): RunnerEvent {
    const { coordinator, source, listing } = this.deps;
    if (!isBusy && source.isOver(record, rules)) return { type: "over" };
    const nowMs = coordinator.scheduleClock.nowMs();
    const survey = {
      nowMs,
      monotonicMs: coordinator.clock.now(),
      sinceMs: source.sinceMs(rules, record === null),
      versions: listing.versions(record?.cursor ?? nowMs, nowMs),
      finishedMs: source.history?.finishedMs ?? 0,
      hidesRestores: coordinator.hidesRestores,
      mayClaim: source.mayClaim(),
      turn: this.turn,
    };
    return { type: "surveyed", survey };
  }

  private requestTurn(dueAtMs: number, nowMs: number): RunnerEvent {
    const { queue } = this.deps;
    this.turn ??= queue.add(dueAtMs, () => this.wake(), nowMs);
    // Nothing reports that the memory budget has room again.
    if (this.turn.grantedMs === null) queue.grant();
    return { type: "queued", turn: this.turn };
  }

  private failureOf(cause: unknown): RunnerEvent {
    const { hub, prefix, subject, listing } = this.deps;
    // A stop need not wait for the claims of a candidate that has lost its lease meanwhile.
    const candidate = this.isStopping ? listing.candidate : this.candidate;
    return { type: "failed", error: explain(cause, subject), candidate, isLoaded: hub.isLoaded(prefix) };
  }

  private apply(effect: RunnerEffect): void {
    const { coordinator, listing, prefix, queue, report, subject } = this.deps;
    switch (effect.type) {
      case "start-job":
        return this.startJob(effect);
      case "abort-job":
        return this.jobs.get(runId(effect.run))?.local.abort(abortError(effect.reason, subject));
      case "forget-job": {
        const turn = this.jobs.get(runId(effect.run))?.turn ?? null;
        this.jobs.delete(runId(effect.run));
        return queue.end(turn);
      }
      case "protect-claim":
        return void this.releases.set(effect.name, this.claimant.own(prefix, effect.name));
      case "release-claim":
        this.releases.get(effect.name)?.();
        return void this.releases.delete(effect.name);
      case "revoke-lease":
        return void coordinator.leasePool.revokeLater(effect.lease);
      case "announce":
        return this.announce(effect.run);
      case "report":
        return report(effect.error);
      case "end-turn":
        return queue.end(this.takeTurn());
      case "abandon-candidate":
        return listing.abandon(this.candidate);
      case "wake":
        return this.wake();
      case "stop":
        return void this.stop();
    }
  }

  private startJob({ run, rules, fencingToken }: Extract<RunnerEffect, { type: "start-job" }>): void {
    const { deps } = this;
    const startedAt = deps.coordinator.scheduleClock.nowMs();
    const local = new LocalRun(deps, run, {
      key: deps.prefix + scheduleKeys.claim(run),
      fencingToken,
      lease: this.claimant.lease,
      rules,
      job: (context) => deps.job(context, run),
    });
    this.jobs.set(runId(run), { local, turn: this.takeTurn() });
    void local.finished.then((outcome) => this.dispatch({ type: "job-ended", run, startedAt, outcome }));
  }

  private announce(run: PastRun): void {
    const { coordinator, name, handler } = this.deps;
    const { onRun } = coordinator.settings;
    if (onRun === undefined) return;
    const call = async (): Promise<unknown> => onRun(name, toRun(structuredClone(run), handler));
    call().catch((error: unknown) => coordinator.report("coordination.onRun", error));
  }

  private get claimant(): Candidate {
    if (this.candidate === null) throw new Error("a schedule's runner has a claim, but no candidate");
    return this.candidate;
  }

  private takeTurn(): Turn | null {
    const { turn } = this;
    this.turn = null;
    return turn;
  }

  private async drain(resolveStop: (hasEnded: boolean) => void): Promise<void> {
    const { coordinator, settings } = this.deps;
    let state = newDrainState(coordinator.clock.now(), settings.stopTimeoutMs);
    // The caller may be an effect of the present pass, which must finish first.
    await Promise.resolve();
    this.wake();
    while (state.phase !== "drained") {
      const output = stepDrain(state, {
        isInTime: (await this.waitIn(state)) === true,
        monotonicMs: coordinator.clock.now(),
        hasAttempts: this.state.attempts.length > 0,
        hasJobs: this.working.length > 0,
        isClosed: this.closed.aborted,
      });
      ({ state } = output);
      for (const effect of output.effects) {
        if (effect.type === "abort-jobs") void this.giveUp();
        else if (effect.type === "return") resolveStop(effect.hasEnded);
        else this.close();
      }
    }
  }

  private close(): void {
    this.closing.abort(finishedReason);
    void this.running.then(this.noteStopped);
  }

  /** Resolves to true if the wait has ended before its timeout. */
  private waitIn(state: Exclude<DrainState, { phase: "drained" }>): Promise<unknown> {
    const { shutdown } = this.deps.coordinator;
    if (state.phase === "giving-up") return this.giveUp();
    if (state.phase !== "awaiting-jobs") return shutdown.settlesWithin(this.running, state.timeoutMs);
    const ended = Promise.all(this.working.map(({ finished }) => finished));
    return shutdown.workEndsWithin(this.deps.owner, ended, state.timeoutMs);
  }

  private giveUp(): Promise<unknown> {
    return Promise.all(this.working.map((local) => local.giveUp(stoppedError(this.deps.subject))));
  }

  private get working(): LocalRun[] {
    return [...this.jobs.values()].map(({ local }) => local).filter(({ outcome }) => outcome === null);
  }
}

function abortError(reason: "canceled" | "lost" | "removed", subject: string): ClientError {
  if (reason === "lost") return lostError(`a run of ${subject}`, new Error("its claim was removed"));
  return new ClientError(
    "canceled",
    reason === "removed" ? `${subject} was removed` : `a run of ${subject} was canceled`,
  );
}
