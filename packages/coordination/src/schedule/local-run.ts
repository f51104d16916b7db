/**
 * One attempt of a slot on this replica, from the call of the job to its outcome.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { ClientError } from "@quorate/etcd-client/error";
import type { Lease } from "@quorate/etcd-client/lease";
import type { WorkOwner } from "@quorate/etcd-client/running-work";
import { beginTrace, type EndTrace } from "@quorate/foundation/operation-trace";
import type { Coordinator } from "../coordinator.ts";
import { messageOf, messageWithCauses } from "../errors.ts";
import { createHold, type Hold, isCausedByAbort, type OwnedHold } from "../hold.ts";
import { encodeSmallJson } from "../json-value.ts";
import type { ScheduleSettings } from "./schedule-options.ts";
import type { RunOutcome, ScheduleRules } from "./schedule-rules.ts";
import type { ActiveRun, RunStatus } from "./schedule-state.ts";

/** What a scheduled job gets. */
export type JobContext = Hold & {
  /**
   * The time for which the run was planned, or the time of the `runNow` request. Every attempt of a run has the same slot, so use it
   * as an idempotency key.
   */
  readonly slot: Date;
  /** The number of this attempt, starting at 1. Only `at-least-once` makes further attempts. */
  readonly attempt: number;
};

/** The work of a schedule. It should stop when the signal is aborted. */
export type Job = (context: JobContext) => unknown;

/** What the runs of one schedule have in common. */
export type RunDeps = {
  readonly coordinator: Coordinator;
  readonly name: string;
  /** The handler of a stored schedule. */
  readonly handler: string | undefined;
  readonly subject: string;
  readonly settings: ScheduleSettings;
  readonly owner: WorkOwner;
  /** Aborted when the schedule has stopped. */
  readonly closed: AbortSignal;
  readonly report: (error: unknown) => void;
};

/** A claim in the store, with the job and the rules that apply to its run. */
export type Claim = {
  readonly key: string;
  readonly fencingToken: number;
  readonly lease: Lease;
  readonly job: Job;
  readonly rules: ScheduleRules;
};

/** A run without a timeout is reported when it has taken this long, and holds up a later slot. */
const overdueMs = 60_000;
const detailLengthMax = 200;

/** Calls the job for one attempt, and keeps its signal and its outcome. */
export class LocalRun {
  readonly run: ActiveRun;
  /** Null until the job has returned, or has been given up for a whole TTL. */
  outcome: RunOutcome | null = null;
  readonly finished: Promise<RunOutcome>;
  private readonly deps: RunDeps;
  private readonly lease: Lease;
  private readonly owned: OwnedHold;
  private timeout: ClientError | null = null;
  private readonly resolve: (outcome: RunOutcome) => void;
  private readonly endTrace: EndTrace;

  /** Calls the job. */
  constructor(deps: RunDeps, run: ActiveRun, { key, fencingToken, lease, job, rules }: Claim) {
    this.run = run;
    this.deps = deps;
    this.lease = lease;
    this.owned = createHold(`a run of ${deps.subject}`, key, fencingToken, lease);
    ({ promise: this.finished, resolve: this.resolve } = Promise.withResolvers<RunOutcome>());
    // A job that ignores a lost hold still keeps this replica from claiming, so the timer outlasts that.
    const cancelTimer = this.watchDuration(rules);
    void this.finished.then(onAbort(deps.closed, cancelTimer)).then(cancelTimer);
    const { name, handler } = deps;
    const message = {
      kind: "schedule",
      name,
      handler,
      slot: new Date(run.slot),
      attempt: run.attempt,
    } as const;
    this.endTrace = beginTrace("run", message, () => void this.call(job)).end;
  }

  /** Aborts the job's signal. */
  abort(reason: ClientError): void {
    // After a stall, the claim's removal can arrive before the lease's timer runs. The lease knows the cause, and reports it first.
    if (reason.code === "lost") this.lease.isHeld();
    this.owned.end(reason);
  }

  /** Aborts the signal, and ends the run after one TTL even if the job does not return. */
  async giveUp(reason: ClientError): Promise<void> {
    this.abort(reason);
    const { coordinator, settings } = this.deps;
    if (await coordinator.shutdown.mayPassOn(this.finished, settings.ttlSeconds)) this.finish("lost", "");
  }

  private async call(job: Job): Promise<void> {
    const { deps, run } = this;
    const { hold } = this.owned;
    try {
      const context = { ...hold, slot: new Date(run.slot), attempt: run.attempt };
      const { work } = deps.coordinator.shutdown;
      const result: unknown = await work.call("job", deps.owner, hold, () => job(context), this.finished);
      if (deps.settings.keepResult && result !== undefined) this.succeedWith(result);
      else this.finish("succeeded", "");
    } catch (error) {
      if (hold.signal.aborted && isCausedByAbort(error, hold.signal)) return this.finish("lost", "");
      deps.report(error);
      this.finish("failed", messageWithCauses(error), { error });
    }
  }

  /** The job has done its work, so a result that cannot be kept must not cause another attempt. */
  private succeedWith(value: unknown): void {
    try {
      const result: unknown = JSON.parse(encodeSmallJson(value, `the result of ${this.deps.subject}`));
      this.finish("succeeded", "", { result });
    } catch (error) {
      this.deps.report(error);
      this.finish("succeeded", messageOf(error));
    }
  }

  private finish(
    status: RunStatus,
    detail: string,
    { result, error }: { readonly result?: unknown; readonly error?: unknown } = {},
  ): void {
    if (this.outcome !== null) return;
    const { coordinator, subject, report } = this.deps;
    const { signal } = this.owned.hold;
    // Reading the clock aborts the signal of a lease that has expired.
    this.lease.isHeld();
    const reason = signal.aborted ? (signal.reason as ClientError) : null;
    const isLate = reason !== null && reason === this.timeout;
    this.outcome = {
      // A job that returns after an abort may have left its work unfinished.
      status: isLate ? "failed" : reason === null ? status : "lost",
      detail: (isLate ? reason.message : detail).slice(0, detailLengthMax),
      endedAt: coordinator.scheduleClock.nowMs(),
      ...(result !== undefined && reason === null && { result }),
    };
    if (reason !== null && !isLate && reason.code !== "canceled") report(reason);
    this.endTrace(this.outcome.status === "succeeded" ? null : { error: reason ?? error });
    this.abort(new ClientError("closed", `this run of ${subject} has ended`));
    this.resolve(this.outcome);
  }

  /** Reports a run that takes too long, and ends it if it has a limit. Returns the function that cancels this. */
  private watchDuration(rules: ScheduleRules): () => void {
    const { coordinator, settings, report } = this.deps;
    const { timeoutMs } = settings;
    const subject = (): string =>
      `the run of ${this.deps.subject} for ${new Date(this.run.slot).toISOString()}`;
    if (timeoutMs !== undefined)
      return coordinator.clock.setTimer(() => {
        this.timeout = new ClientError("timeout", `${subject()} has exceeded timeoutMs, ${timeoutMs} ms`);
        report(this.timeout);
        void this.giveUp(this.timeout);
      }, timeoutMs);
    const nowMs = coordinator.scheduleClock.nowMs();
    const nextMs = rules.overlap === "allow" ? null : rules.slots.next(nowMs);
    if (nextMs === null) return () => undefined;
    const remedy = "no later slot runs until it ends; set timeoutMs to limit runs";
    return coordinator.clock.setTimer(
      () => report(new ClientError("busy", `${subject()} is still running`, { remedy })),
      Math.max(overdueMs, nextMs - nowMs),
    );
  }
}
