/**
 * A job that runs on one replica per slot, as the replica that declares it sees it. `schedule-runner.ts` runs it.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { checkFunction, checkOptions } from "@quorate/etcd-client/arguments";
import type { Coordinator } from "../coordinator.ts";
import { Declaration } from "./declaration.ts";
import type { Job } from "./local-run.ts";
import { type RescheduleOptions, ScheduleControl } from "./schedule-control.ts";
import { optionNames, readSettings, readTiming, type ScheduleOptions } from "./schedule-options.ts";
import { ScheduleRecord } from "./schedule-record.ts";
import { nextAfter } from "./schedule-rules.ts";
import { nextSlotOf, toRun } from "./schedule-state.ts";
import type { ScheduleKeys, ScheduleStatus } from "./schedule-status.ts";
import type { ScheduleTime } from "./timing.ts";

/** This replica's part in a schedule. */
export class Schedule implements AsyncDisposable {
  /** The schedule's name. */
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly declaration: Declaration;
  private readonly record: ScheduleRecord;
  private readonly stopped = new AbortController();

  /** Use `client.schedule`. */
  constructor(
    coordinator: Coordinator,
    name: string,
    when: ScheduleTime,
    job: Job,
    options: ScheduleOptions,
  ) {
    const prefix = `${coordinator.keyOf("schedule", name)}/`;
    checkOptions("schedule", options, optionNames);
    const timing = readTiming(when, options.timezone);
    const settings = readSettings(coordinator, options);
    const rules = settings.rulesOf(timing);
    checkFunction("the job of a schedule", job);
    this.name = name;
    this.coordinator = coordinator;
    const declaration = new Declaration({ coordinator, name, prefix, settings, rules, job, owner: this });
    this.declaration = declaration;
    const initialState = (keys: ScheduleKeys) =>
      declaration.isRemovedIn(keys) ? null : declaration.initialState;
    this.record = new ScheduleRecord({ coordinator, name, initialState, signal: this.stopped.signal });
  }

  /**
   * Reads the next slot and the last runs of all replicas. Throws ClientError `no-quorum` or `closed`. Like the other methods, it throws
   * `not-found` if the schedule has been removed.
   */
  async status(): Promise<ScheduleStatus> {
    const { record } = this;
    const state = record.stateOf(await record.find());
    const { active, history, isPaused = false } = state;
    const running = active
      .filter(({ lease }) => lease !== null)
      .toReversed()
      .map((run) => ({ ...run, status: "running", endedAt: null, detail: "" }) as const);
    const [declaration = this.declaration] = Declaration.running(this.coordinator, this.name);
    const own = nextAfter(state, declaration.rulesFor(state), this.coordinator.scheduleClock.nowMs());
    const next = nextSlotOf({ ...state, next: own });
    return {
      next: next === null ? null : new Date(next),
      isPaused,
      runs: [...running, ...history].map((run) => toRun(run)),
    };
  }

  /**
   * Requests one extra run on one of the replicas, even during a pause. Resolves to the run's `slot` when the request is stored,
   * without waiting for the job. The extra run follows `delivery`, and waits for a run in progress unless `overlap` is `allow`.
   * Requests that wait together share one run. Throws ClientError `no-quorum`, `busy` or `closed`.
   */
  runNow(): Promise<Date> {
    return this.record.request();
  }

  /**
   * Pauses the schedule on all replicas until `resume`, even across restarts. No slot and no further attempt starts, except for runs
   * from `runNow`. Running jobs continue. Throws ClientError `no-quorum`, `busy` or `closed`.
   */
  pause(): Promise<void> {
    return this.record.setPaused(true);
  }

  /**
   * Ends a pause. The slots of the pause are skipped, except with `missed: "all"` and for a single date. Throws ClientError
   * `no-quorum`, `busy` or `closed`.
   */
  resume(): Promise<void> {
    return this.record.setPaused(false);
  }

  /**
   * Aborts the signals of the runs on all replicas, as `ScheduleControl.cancel` does. Resolves to whether there was a run to cancel.
   * Throws ClientError `no-quorum`, `busy` or `closed`.
   */
  async cancel(): Promise<boolean> {
    return new ScheduleControl(this.coordinator, this.name).cancel();
  }

  /**
   * Changes the times on all replicas, as `ScheduleControl.reschedule` does, until a replica starts with another declaration. Throws
   * ClientError `invalid`, `failed-precondition`, `no-quorum`, `busy` or `closed`.
   */
  async reschedule(when: ScheduleTime, options: RescheduleOptions = {}): Promise<void> {
    return new ScheduleControl(this.coordinator, this.name).reschedule(when, options);
  }

  /**
   * Stops the schedule on all replicas and deletes its record, as `ScheduleControl.remove` does, also after {@link stop}. Resolves to
   * whether the schedule existed. Throws ClientError `no-quorum`, `busy` or `closed`.
   */
  async remove(): Promise<boolean> {
    return new ScheduleControl(this.coordinator, this.name).remove();
  }

  /**
   * Stops the schedule on this replica only, and waits for its running jobs, up to `stopTimeoutMs`. If one
   * of those jobs awaits this call, the call resolves at once. Never rejects.
   */
  stop(): Promise<void> {
    const { declaration } = this;
    onAbort(declaration.runner.closed, () => this.stopped.abort());
    return this.coordinator.shutdown.work.waitUnlessAwaited(declaration.stop(), this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}
