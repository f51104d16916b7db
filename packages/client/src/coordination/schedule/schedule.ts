/**
 * A cron job that runs on one replica per slot.
 *
 * There is no elected scheduler: every replica follows the schedule's record, and claims a slot by compare-and-swap
 * when its own clock says so. A job starts only when the record shows this replica's claim, so a lost response neither
 * drops nor repeats it.
 */

import { pause } from "@quorate/foundation";
import { type OptionNames, warnOfUnknownOptions } from "@quorate/foundation/options";
import { onAbort } from "../../abort.ts";
import { checkChoice, checkFunction, checkInteger } from "../../arguments.ts";
import { backOffMs } from "../../backoff.ts";
import { ClientError } from "../../client-error.ts";
import { wallSleepMs } from "../../former-clock.ts";
import { op } from "../../keys/operation.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import type { Lease } from "../../leases/lease.ts";
import { releaseTimeoutMs } from "../../leases/lease.ts";
import { type Coordinator, checkErrorListener, type ErrorListener } from "../coordinator.ts";
import { explain, lostError, messageOf, stoppedError } from "../errors.ts";
import { createHold, type Hold, isCausedByAbort, type OwnedHold } from "../hold.ts";
import { Mirror } from "../mirror.ts";
import { doneUntil, nextStep, type RunOutcome, type ScheduleRules, type Step } from "./schedule-rules.ts";
import { type ActiveRun, parseState, type RunStatus, runId, type ScheduleState } from "./schedule-state.ts";
import { Slots } from "./slots.ts";

/** What a scheduled job gets. */
export type JobContext = Hold & {
  /** The planned time. It is the same in every attempt, so it can serve as an idempotency key. */
  readonly slot: Date;
  /** From 1. Only `at-least-once` has further attempts. */
  readonly attempt: number;
};

/** The work of a schedule. It should stop when the signal is aborted. */
export type Job = (context: JobContext) => unknown;

/** Options of `schedule`. */
export type ScheduleOptions = {
  /** The IANA time zone of the expression. Default `UTC`, so that replicas agree. */
  readonly timezone?: string;
  /**
   * `at-most-once` (default) never repeats a slot, even if its run is interrupted. `at-least-once` repeats it until it
   * succeeds, up to `attemptsMax`: at once if its replica died, and after 1 s, 2 s, … 60 s if the job threw.
   */
  readonly delivery?: "at-most-once" | "at-least-once";
  /**
   * What happens to slots that no replica could run in time. `skip` runs only the latest, if it is within `graceMs`;
   * `latest` runs the latest, however old; `all` runs each in order. Default `skip`, or `all` with `at-least-once`.
   */
  readonly missed?: "skip" | "latest" | "all";
  /**
   * What happens to a slot that is due during a run. `skip` drops it; `wait` treats it as missed; `allow` runs up to 64 at
   * once. Default `skip`, or `wait` with `at-least-once`.
   */
  readonly overlap?: "skip" | "wait" | "allow";
  /** How late a slot may start with `missed: "skip"`; default 60,000. */
  readonly graceMs?: number;
  /** Attempts per slot with `at-least-once`; default 10. */
  readonly attemptsMax?: number;
  /** How long the run of a replica that has died counts as running. Default: the client's `coordination.ttlSeconds`, 10. */
  readonly ttlSeconds?: number;
  /** Aborts the signal of a run that takes longer, and records it as failed, so that later slots can run. Default: no limit. */
  readonly timeoutMs?: number;
  /** How long a stop lets running jobs finish before it aborts their signals; default 5,000. */
  readonly stopTimeoutMs?: number;
  /** Receives the job's errors, `lost`, `no-quorum`, `timeout`, and `busy` for a long run that holds up slots.
   * Default: the client's `onEvent`, or a process warning. */
  readonly onError?: ErrorListener;
};

/** One attempt of a slot, or slots that were skipped. */
export type ScheduleRun = {
  readonly slot: Date;
  /** From 1; 0 for skipped slots. */
  readonly attempt: number;
  /** The `coordination.replica` of its client. */
  readonly replica: string;
  /** `lost`: its replica died or was stopped, so the job may have done any part of its work. */
  readonly status: "running" | "succeeded" | "failed" | "lost" | "skipped";
  readonly startedAt: Date;
  readonly endedAt: Date | null;
  /** The error of a failed attempt, or why slots were skipped; otherwise empty. */
  readonly detail: string;
};

/** The state of a schedule across all replicas. */
export type ScheduleStatus = {
  /** The first slot that is not claimed yet; null if the expression has no more. */
  readonly next: Date | null;
  /** The running attempts and the last ten that have ended, newest first. */
  readonly runs: readonly ScheduleRun[];
};

const optionNames: OptionNames<ScheduleOptions> = {
  timezone: true,
  delivery: true,
  missed: true,
  overlap: true,
  graceMs: true,
  attemptsMax: true,
  ttlSeconds: true,
  timeoutMs: true,
  stopTimeoutMs: true,
  onError: true,
};

/** The longest sleep, after which a change of the wall clock is noticed. A lease is kept through a shorter one. */
const sleepMsMax = 30_000;
const probeEveryMs = 5_000;
/** The timeout of a write, and the wait for the record to show it. */
const writeTimeoutMs = 3_000;
/** What a stop allows for aborted jobs to end, and for a last write. */
const lastWriteMs = 1_000;
/** A cursor that is further in the future is reported. */
const clockSkewMsMax = 60_000;
/** A run without a timeout is reported when it has taken this long, and holds up a later slot. */
const overdueMs = 60_000;
const detailLengthMax = 200;

type LocalRun = OwnedHold & {
  readonly lease: string;
  readonly finished: Promise<void>;
  outcome: RunOutcome | null;
};

/** This replica's part in a schedule. */
export class Schedule implements AsyncDisposable {
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly prefix: string;
  private readonly job: Job;
  private readonly rules: ScheduleRules;
  private readonly ttlSeconds: number;
  private readonly timeoutMs: number | undefined;
  private readonly stopTimeoutMs: number;
  private readonly onError: ErrorListener | undefined;
  private readonly sinceMs: number;
  private readonly mirror: Mirror;
  /** Attempts on this replica by ID, until they have ended here and in the record. */
  private readonly runs = new Map<string, LocalRun>();
  private readonly running: Promise<void>;
  private readonly remove: () => void;
  private lease: Lease | null = null;
  private isRegistered = false;
  private doneMs = 0;
  /** Counts what the loop must react to besides the record. */
  private wakeUps = 0;
  private stopping: Promise<void> | null = null;
  /** The kind of the latest reported problem, which is not reported again until a write has succeeded. */
  private reported = "";

  /** Use `client.schedule`. */
  constructor(coordinator: Coordinator, name: string, cron: string, job: Job, options: ScheduleOptions) {
    warnOfUnknownOptions("schedule", options, optionNames);
    this.prefix = `${coordinator.keyOf("schedule", name)}/`;
    this.sinceMs = coordinator.wallMs();
    this.rules = readRules(cron, options, this.sinceMs);
    checkFunction("the job of a schedule", job);
    this.ttlSeconds = coordinator.ttlSeconds(options.ttlSeconds);
    this.timeoutMs =
      options.timeoutMs === undefined ? undefined : checkInteger("timeoutMs", options.timeoutMs, 1);
    this.stopTimeoutMs = checkInteger("stopTimeoutMs", options.stopTimeoutMs ?? 5_000, 0);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `schedule "${name}"`;
    this.job = job;
    this.onError = checkErrorListener(options.onError);
    this.remove = coordinator.add("jobs", this);
    this.mirror = new Mirror(coordinator, this.prefix, { probeEveryMs });
    this.running = this.run();
  }

  /** Reads the next slot and the last runs of all replicas. Throws ClientError `no-quorum`, `closed`. */
  async status(): Promise<ScheduleStatus> {
    try {
      await this.mirror.sync(this.coordinator.caller.settings.requestTimeoutMs);
    } catch (error) {
      throw this.mirror.signal.aborted ? stoppedError(this.subject) : explain(error, this.subject);
    }
    const state = this.readState();
    const active = (state?.active ?? []).filter(({ lease }) => lease !== null).toReversed();
    const running = active.map((run) => ({ ...run, status: "running", endedAt: null, detail: "" }) as const);
    const runs = [...running, ...(state?.history ?? [])].map(
      ({ slot, attempt, replica, status, startedAt, endedAt, detail }) => ({
        ...{ slot: new Date(slot), attempt, replica, status, startedAt: new Date(startedAt) },
        ...{ endedAt: endedAt === null ? null : new Date(endedAt), detail },
      }),
    );
    const next = this.rules.slots.next(state?.cursor ?? Math.max(this.sinceMs, this.doneMs));
    return { next: next === null ? null : new Date(next), runs };
  }

  /** Claims no more slots, and lets running jobs finish for `stopTimeoutMs` before aborting them. Never rejects. */
  stop(): Promise<void> {
    this.stopping ??= this.drain();
    return this.stopping;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private async drain(): Promise<void> {
    const { coordinator } = this;
    const jobs = (): Promise<unknown> => Promise.all([...this.runs.values()].map(({ finished }) => finished));
    const endMs = coordinator.clock.now() + this.stopTimeoutMs;
    // `stopping` must be set before the loop reads it.
    await Promise.resolve();
    this.wake();
    // A claim that is in flight may still start a job.
    await coordinator.settlesWithin(this.running, Math.min(lastWriteMs, this.stopTimeoutMs));
    await coordinator.settlesWithin(jobs(), Math.max(0, endMs - coordinator.clock.now()));
    for (const { end } of this.runs.values()) end(stoppedError(this.subject));
    if (this.runs.size > 0) await coordinator.settlesWithin(this.running, lastWriteMs);
    this.mirror.close();
    for (const { end } of this.runs.values()) end(stoppedError(this.subject));
    await this.running;
    await this.releaseLease();
    this.remove();
  }

  private async run(): Promise<void> {
    const { mirror } = this;
    const { clock, random } = this.coordinator;
    for (let failures = 0; !mirror.signal.aborted; ) {
      try {
        if (!(await this.advance())) return;
        failures = 0;
      } catch (cause) {
        if (mirror.signal.aborted) return;
        const error = explain(cause, this.subject);
        if (error.code === "lease-not-found") await this.releaseLease();
        else this.reportOnce(error.code, error);
        if (this.stopping !== null && this.runs.size === 0) return;
        await pause(clock, backOffMs(++failures, random), mirror.signal);
      }
    }
  }

  /** Does what is due, or waits for a change. Resolves to false when a stop is complete. */
  private async advance(): Promise<boolean> {
    const { mirror, coordinator } = this;
    const { revision } = mirror;
    const { wakeUps } = this;
    const hasNews = (): boolean => mirror.revision !== revision || this.wakeUps !== wakeUps;
    if (revision === 0) {
      if (this.stopping !== null) return false;
      await mirror.until(() => hasNews() || mirror.error !== null, sleepMsMax);
      if (mirror.revision === 0 && mirror.error !== null) throw mirror.error;
      return true;
    }
    const state = this.readState();
    this.reconcileRuns(state);
    const nowMs = coordinator.wallMs();
    const step = this.plan(state, nowMs);
    if (step.state !== state) {
      if (step.claimed === null || this.lease?.isHeld()) await this.write(step);
      else
        this.lease = await coordinator.leases.grant({
          ttlSeconds: this.ttlSeconds,
          timeoutMs: writeTimeoutMs,
          signal: mirror.signal,
        });
      return true;
    }
    if (this.stopping !== null && this.runs.size === 0) return false;
    this.checkClock(step.state, nowMs);
    const sleepMs = Math.min(sleepMsMax, (step.wakeAtMs ?? Number.POSITIVE_INFINITY) - nowMs);
    if (sleepMs === sleepMsMax && this.runs.size === 0 && step.state.active.length === 0)
      void this.releaseLease();
    await mirror.until(hasNews, wallSleepMs(coordinator.clock, sleepMs));
    return true;
  }

  private plan(state: ScheduleState | null, nowMs: number): Step {
    const { rules, runs } = this;
    this.isRegistered ||= state?.cron === rules.cron && state.timezone === rules.timezone;
    // Never in the future, so that deleting the record still undoes a clock's jump ahead.
    this.doneMs = Math.min(nowMs, Math.max(this.doneMs, state === null ? 0 : doneUntil(state, rules)));
    // A job that ignores its aborted signal still overlaps with the next one.
    const isFree = rules.overlap === "allow" || [...runs.values()].every(({ outcome }) => outcome !== null);
    return nextStep(state, rules, {
      replica: this.coordinator.replica,
      nowMs,
      sinceMs: this.sinceMs,
      doneMs: this.doneMs,
      isRegistered: this.isRegistered,
      mayClaim: isFree && this.stopping === null,
      lease: this.lease?.id.toString(16) ?? "",
      outcomeOf: (run) => {
        const local = runs.get(runId(run));
        return local?.lease === run.lease ? local.outcome : null;
      },
      isAlive: (run) => this.mirror.get(this.runKey(run)) !== undefined,
    });
  }

  /** Writes a step unless the record has changed, and waits until the mirror shows whichever write has won. */
  private async write({ state, ended, claimed }: Step): Promise<void> {
    const { mirror, lease } = this;
    const { caller, history, replica } = this.coordinator;
    const key = `${this.prefix}state`;
    const modRevision = mirror.get(key)?.modRevision ?? 0;
    const claim =
      claimed === null || lease === null
        ? []
        : [op.put(this.runKey(claimed), JSON.stringify({ replica }), { lease })];
    const { revision } = await beginTxn(caller)
      .if(compare.modRevision(key).equals(modRevision))
      .do(op.put(key, JSON.stringify(state)), ...ended.map((run) => op.delete(this.runKey(run))), ...claim)
      .commit({ repeatable: true, timeoutMs: writeTimeoutMs, signal: mirror.signal });
    history.noteWrite(key, revision);
    this.reported = "";
    await mirror.until(() => (mirror.get(key)?.modRevision ?? 0) !== modRevision, writeTimeoutMs);
  }

  /** Starts the attempts that the record gives to this replica, and ends those that it no longer does. */
  private reconcileRuns(state: ScheduleState | null): void {
    const active = new Map(state?.active.map((run) => [runId(run), run]));
    for (const [id, local] of this.runs) {
      const run = active.get(id);
      const isListed = run?.lease === local.lease;
      if (!isListed || this.mirror.get(this.runKey(run)) === undefined)
        local.end(lostError(`a run of ${this.subject}`, new Error("its claim was removed")));
      if (!isListed && local.outcome !== null) this.runs.delete(id);
    }
    const { lease } = this;
    if (!lease?.isHeld()) return;
    for (const [id, run] of active) {
      const claim = this.mirror.get(this.runKey(run));
      if (claim?.lease === lease.id && !this.runs.has(id))
        this.runs.set(id, this.start(run, claim.createRevision, lease));
    }
  }

  private start(run: ActiveRun, fencingToken: number, lease: Lease): LocalRun {
    const { hold, end } = createHold(`a run of ${this.subject}`, this.runKey(run), fencingToken, lease);
    const finished = Promise.withResolvers<void>();
    const finish = (status: RunStatus, detail: string, reason?: ClientError): void => {
      if (local.outcome !== null) return;
      // Reading the clock aborts the signal of a lease that has expired.
      lease.isHeld();
      // A job that returns after an abort may have left its work unfinished.
      const isLost = hold.signal.aborted;
      local.outcome = { status: isLost ? "lost" : status, detail, endedAt: this.coordinator.wallMs() };
      if (isLost) this.report(hold.signal.reason);
      end(reason ?? new ClientError("closed", `this run of ${this.subject} has ended`));
      finished.resolve();
      this.wake();
    };
    const call = async (): Promise<unknown> =>
      this.job({ ...hold, slot: new Date(run.slot), attempt: run.attempt });
    void call().then(
      () => finish("succeeded", ""),
      (error: unknown) => {
        if (hold.signal.aborted && isCausedByAbort(error, hold.signal)) return finish("lost", "");
        this.report(error);
        finish("failed", messageOf(error).slice(0, detailLengthMax));
      },
    );
    const local: LocalRun = {
      hold,
      end,
      lease: lease.id.toString(16),
      finished: finished.promise,
      outcome: null,
    };
    const cancelTimer = this.watchDuration(run, (error) =>
      finish("failed", error.message.slice(0, detailLengthMax), error),
    );
    // A job that ignores a lost hold still keeps this replica from claiming, so the timer outlasts that.
    void finished.promise.then(onAbort(this.mirror.signal, cancelTimer)).then(cancelTimer);
    return local;
  }

  /** Reports a run that takes too long, and calls `onTimeout` if it has a limit. Returns the function that cancels this. */
  private watchDuration({ slot }: ActiveRun, onTimeout: (error: ClientError) => void): () => void {
    const { coordinator, timeoutMs, rules } = this;
    const subject = `the run of ${this.subject} for ${new Date(slot).toISOString()}`;
    if (timeoutMs !== undefined)
      return coordinator.clock.setTimer(() => {
        const error = new ClientError("timeout", `${subject} has exceeded timeoutMs, ${timeoutMs} ms`);
        this.report(error);
        onTimeout(error);
      }, timeoutMs);
    const nowMs = coordinator.wallMs();
    const nextMs = rules.overlap === "allow" ? null : rules.slots.next(nowMs);
    if (nextMs === null) return () => undefined;
    const remedy = "no later slot runs until it ends; set timeoutMs to limit runs";
    const report = (): void =>
      this.report(new ClientError("busy", `${subject} is still running`, { remedy }));
    return coordinator.clock.setTimer(report, Math.max(overdueMs, nextMs - nowMs));
  }

  private readState(): ScheduleState | null {
    const key = `${this.prefix}state`;
    const stored = this.mirror.get(key);
    if (stored === undefined) return null;
    const state = parseState(stored.text());
    if (state !== null) return state;
    const remedy = "upgrade this replica, or delete the key to start the schedule afresh";
    throw new ClientError(
      "invalid",
      `${this.subject} cannot read the key ${key}: it is damaged or has a later format`,
      { remedy },
    );
  }

  private checkClock({ cursor, history }: ScheduleState, nowMs: number): void {
    if (cursor - nowMs <= clockSkewMsMax) return;
    const text = `${this.subject} is claimed up to ${new Date(cursor).toISOString()}, which is in this replica's future`;
    const remedy = `check the clocks of this replica and of ${history[0]?.replica ?? "the others"}; to start afresh, delete the key ${this.prefix}state`;
    this.reportOnce("clock", new ClientError("failed-precondition", text, { remedy }));
  }

  private runKey(run: ActiveRun): string {
    return `${this.prefix}run/${runId(run)}`;
  }

  private async releaseLease(): Promise<void> {
    const { lease } = this;
    this.lease = null;
    await lease?.revoke({ timeoutMs: releaseTimeoutMs }).catch(() => undefined);
  }

  private wake(): void {
    this.wakeUps++;
    this.mirror.notify();
  }

  private reportOnce(kind: string, error: ClientError): void {
    if (kind !== this.reported) this.report(error);
    this.reported = kind;
  }

  private report(error: unknown): void {
    this.coordinator.report(this.subject, error, this.onError);
  }
}

function readRules(cron: string, options: ScheduleOptions, nowMs: number): ScheduleRules {
  const { timezone = "UTC" } = options;
  const delivery = checkChoice("delivery", options.delivery ?? "at-most-once", [
    "at-most-once",
    "at-least-once",
  ]);
  const mayRepeat = delivery === "at-least-once";
  return {
    cron,
    timezone,
    slots: new Slots(cron, timezone, nowMs),
    delivery,
    missed: checkChoice("missed", options.missed ?? (mayRepeat ? "all" : "skip"), ["skip", "latest", "all"]),
    overlap: checkChoice("overlap", options.overlap ?? (mayRepeat ? "wait" : "skip"), [
      "skip",
      "wait",
      "allow",
    ]),
    graceMs: checkInteger("graceMs", options.graceMs ?? 60_000, 1),
    attemptsMax: checkInteger("attemptsMax", options.attemptsMax ?? 10, 1),
  };
}
