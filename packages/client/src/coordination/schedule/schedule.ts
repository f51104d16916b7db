/**
 * A cron job that runs on one replica per slot: what a program can read and change. `schedule-runner.ts` runs it.
 */

import { type Deadline, pause, withDeadline } from "@quorate/foundation";
import { checkFunction } from "../../arguments.ts";
import { backOffMs } from "../../backoff.ts";
import { get } from "../../keys/kv.ts";
import { op } from "../../keys/operation.ts";
import { beginTxn, compare } from "../../keys/txn.ts";
import type { Coordinator } from "../coordinator.ts";
import { busyError, explain, stoppedError } from "../errors.ts";
import type { Job } from "./local-run.ts";
import { readSettings, type ScheduleOptions } from "./schedule-options.ts";
import { ScheduleRunner } from "./schedule-runner.ts";
import {
  formatState,
  type PastRun,
  type ScheduleRun,
  type ScheduleState,
  scheduleKeys,
  toRun,
  withPause,
  withRequest,
} from "./schedule-state.ts";
import type { Slots } from "./slots.ts";

/** The state of a schedule across all replicas. */
export type ScheduleStatus = {
  /** The next slot that no replica has started, or null if the expression has no further slots. */
  readonly next: Date | null;
  /** Whether the schedule is paused. */
  readonly isPaused: boolean;
  /** The running attempts and the last ten that have ended, newest first. */
  readonly runs: readonly ScheduleRun[];
};

/** This replica's part in a schedule. */
export class Schedule implements AsyncDisposable {
  /** The schedule's name. */
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly key: string;
  private readonly slots: Slots;
  private readonly runner: ScheduleRunner;

  /** Use `client.schedule`. */
  constructor(coordinator: Coordinator, name: string, cron: string, job: Job, options: ScheduleOptions) {
    const prefix = `${coordinator.keyOf("schedule", name)}/`;
    const settings = readSettings(coordinator, cron, options);
    checkFunction("the job of a schedule", job);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `schedule "${name}"`;
    this.key = prefix + scheduleKeys.state;
    this.slots = settings.rules.slots;
    this.runner = new ScheduleRunner({
      ...{ coordinator, owner: this, name, subject: this.subject, prefix, settings },
      job: (context) => coordinator.jobs.call(this, () => job(context)),
      onRun: (run) => this.announce(run),
    });
  }

  /** Reads the next slot and the last runs of all replicas. Throws ClientError `no-quorum` or `closed`. */
  async status(): Promise<ScheduleStatus> {
    const { runner, coordinator } = this;
    const {
      active,
      history,
      cursor,
      isPaused = false,
    } = runner.stateOf(
      await this.mapError(get(coordinator.caller, this.key, { signal: runner.closed }), false),
    );
    const running = active
      .filter(({ lease }) => lease !== null)
      .toReversed()
      .map((run) => ({ ...run, status: "running", endedAt: null, detail: "" }) as const);
    const next = this.slots.next(cursor);
    return {
      next: next === null ? null : new Date(next),
      isPaused,
      runs: [...running, ...history].map(toRun),
    };
  }

  /**
   * Requests one extra run on one of the replicas, even during a pause. Resolves to the run's `slot` when the request is stored,
   * without waiting for the job. The extra run follows `delivery`, and waits for a run in progress unless `overlap` is `allow`.
   * Requests that wait together share one run. Throws ClientError `no-quorum`, `busy` or `closed`.
   */
  async runNow(): Promise<Date> {
    let first: ScheduleState | undefined;
    const { request } = await this.update((state) => {
      first ??= state;
      // A request since the first read is this call's own, whose response was lost, or serves as well.
      const isNewer = (state.request?.slot ?? 0) > (first.request?.slot ?? 0);
      return isNewer ? state : withRequest(state, this.coordinator.wallMs());
    });
    return new Date(request?.slot ?? 0);
  }

  /**
   * Pauses the schedule on all replicas until `resume`, even across restarts. No slot and no further attempt starts, except for runs
   * from `runNow`. Running jobs continue. Throws ClientError `no-quorum`, `busy` or `closed`.
   */
  async pause(): Promise<void> {
    await this.update((state) => withPause(state, true));
  }

  /**
   * Ends a pause. The slots of the pause count as missed, so with `missed: "all"` each of them runs. Throws ClientError `no-quorum`,
   * `busy` or `closed`.
   */
  async resume(): Promise<void> {
    await this.update((state) => withPause(state, false, this.coordinator.wallMs()));
  }

  /**
   * Stops the schedule on this replica only. Running jobs get `stopTimeoutMs` to finish, and then their signals are aborted. If one
   * of those jobs awaits this call, the call resolves at once. Never rejects.
   */
  stop(): Promise<void> {
    return this.coordinator.jobs.waitUnlessAwaited(this.runner.stop(), this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Changes the record after this client's earlier changes, and resolves to the result. */
  private update(change: (state: ScheduleState) => ScheduleState): Promise<ScheduleState> {
    const order = this.coordinator.share(this.key, () => ({ last: Promise.resolve<unknown>(null) }));
    const result = order.last.then(() => this.swap(change));
    // The handlers keep `order` from being collected while it has changes.
    order.last = result.then(
      () => order,
      () => order,
    );
    return result;
  }

  private swap(change: (state: ScheduleState) => ScheduleState): Promise<ScheduleState> {
    const { clock, requestTimeoutMs } = this.coordinator.caller.settings;
    return withDeadline(clock, requestTimeoutMs, (deadline) => this.swapWithin(deadline, change));
  }

  private async swapWithin(
    deadline: Deadline,
    change: (state: ScheduleState) => ScheduleState,
  ): Promise<ScheduleState> {
    const { key, runner } = this;
    const { caller, clock, random } = this.coordinator;
    const options = { signal: runner.closed };
    for (let conflicts = 0; deadline.leftMs() > 0; conflicts++) {
      if (conflicts > 1) await pause(clock, backOffMs(1, random), runner.closed);
      const stored = await this.mapError(get(caller, key, options), conflicts > 0);
      const before = runner.stateOf(stored);
      const state = change(before);
      if (state === before) return state;
      const write = beginTxn(caller)
        .if(compare.modRevision(key).equals(stored?.modRevision ?? 0))
        .do(op.put(key, formatState(state)))
        .commit({ ...options, repeatable: true });
      if ((await this.mapError(write, true)).succeeded) return state;
    }
    throw busyError(`${this.subject} could not be changed, because other replicas kept changing it`);
  }

  private async mapError<Result>(call: Promise<Result>, isWrite: boolean): Promise<Result> {
    try {
      return await call;
    } catch (error) {
      throw this.runner.closed.aborted
        ? stoppedError(this.subject)
        : explain(error, this.subject, { isWrite });
    }
  }

  private announce(run: PastRun): void {
    const { coordinator, name } = this;
    const { onRun } = coordinator.caller.settings.coordination;
    if (onRun === undefined) return;
    const call = async (): Promise<unknown> => onRun(name, toRun(run));
    call().catch((error: unknown) => coordinator.report("coordination.onRun", error));
  }
}
