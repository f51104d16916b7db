/**
 * A schedule as any process can read and steer it, without running its job.
 */

import { checkOptions } from "@quorate/etcd-client/arguments";
import { grantExpiringLease, leavesLeaseUnused } from "@quorate/etcd-client/expiring-lease";
import { op } from "@quorate/etcd-client/operation";
import type { Coordinator } from "../coordinator.ts";
import { Declaration } from "./declaration.ts";
import { FinishedNames } from "./finished-names.ts";
import { finishedUntil, removalOf, withReschedule } from "./schedule-changes.ts";
import { readTiming, slotsOf } from "./schedule-options.ts";
import { ScheduleRecord } from "./schedule-record.ts";
import { parseState, scheduleKeys, withCancel } from "./schedule-state.ts";
import { candidatesOf, infoOf, type ScheduleInfo, type ScheduleKeys } from "./schedule-status.ts";
import type { ScheduleTime } from "./timing.ts";

/** Options of `reschedule`. */
export type RescheduleOptions = {
  /** The IANA time zone of the expression. Default: the schedule's present time zone. */
  readonly timezone?: string;
};

/**
 * A declared or a stored schedule, by its name. The methods throw ClientError `no-quorum` or `closed`, and `not-found` if there is no
 * such schedule. A change fails with `busy` if replicas keep changing the record for the whole request timeout.
 */
export class ScheduleControl {
  /** The schedule's name. */
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly record: ScheduleRecord;

  /** Use `client.schedules.get`. */
  constructor(coordinator: Coordinator, name: string) {
    coordinator.keyOf("schedule", name);
    this.name = name;
    this.coordinator = coordinator;
    this.record = recordOf(coordinator, name);
  }

  /** Reads the schedule's times and the last runs of all replicas. */
  async status(): Promise<ScheduleInfo> {
    const { record } = this;
    const found = await record.find();
    const state = record.stateOf(found);
    const listed = state.handler === undefined ? found : await record.read(found.kind, state.handler);
    return infoOf(this.name, state, found.keys, candidatesOf(listed.keys).length);
  }

  /** Requests one extra run, as `Schedule.runNow` does, and resolves to its `slot`. */
  runNow(): Promise<Date> {
    return this.record.request();
  }

  /** Pauses the schedule on all replicas, as `Schedule.pause` does. */
  pause(): Promise<void> {
    return this.record.setPaused(true);
  }

  /** Ends a pause, as `Schedule.resume` does. */
  resume(): Promise<void> {
    return this.record.setPaused(false);
  }

  /**
   * Cancels the runs in progress: their signals are aborted with the code `canceled`, and they get no further attempt. Waiting retries
   * and a waiting `runNow` are dropped. Later slots run as usual. Resolves to whether there was a run to cancel, without waiting for
   * the job to end.
   */
  async cancel(): Promise<boolean> {
    const { coordinator } = this;
    let hadRuns = false;
    await this.record.update(false, (state) => {
      const canceled = withCancel(state, coordinator.replica, coordinator.scheduleClock.nowMs());
      hadRuns = canceled !== state || state.active.length > 0;
      return canceled;
    });
    return hadRuns;
  }

  /**
   * Changes the times on all replicas, from now on. A declared schedule keeps the change across restarts, until a replica starts
   * with another declaration than the one that was changed. Throws `invalid`, and `failed-precondition` for a date in the past.
   * Slots that are already due still run, as `missed` and `overlap` decide.
   */
  async reschedule(when: ScheduleTime, options: RescheduleOptions = {}): Promise<void> {
    const { coordinator, record } = this;
    checkOptions("reschedule", options, { timezone: true });
    slotsOf(coordinator, readTiming(when, options.timezone));
    await record.update(false, (state) => {
      // The record may still have the times of the previous deploy, and a change of those would end with this client's first write.
      const declared = Declaration.running(coordinator, this.name).at(-1)?.pendingTiming(state) ?? null;
      const timing = readTiming(when, options.timezone, (declared ?? state).timezone);
      const slots = slotsOf(coordinator, timing);
      const changed = withReschedule(
        record.subject,
        state,
        { timing, slots },
        coordinator.scheduleClock.nowMs(),
      );
      return declared === null ? changed : { ...changed, override: { ...timing, declared } };
    });
  }

  /**
   * Stops the schedule on all replicas, and deletes its record. The signals of its runs are aborted with the code `canceled`. A later
   * call of `client.schedule`, as after a restart, creates a declared schedule again. Resolves to whether the schedule existed.
   */
  remove(): Promise<boolean> {
    const { coordinator, record } = this;
    const local = Declaration.running(coordinator, this.name);
    return record.change(async (found) => {
      const { kind, prefix, keys } = found;
      if (!keys.has(scheduleKeys.state) && candidatesOf(keys).length + local.length === 0)
        return { result: false };
      const { key, prefix: claims, marker } = removalOf(kind === "stored-schedule");
      const state = parseState(keys.get(key)?.text() ?? "");
      const untilMs = state === null ? 0 : finishedUntil(state, coordinator.scheduleClock.nowMs());
      const remember = await record.explained(
        FinishedNames.of(coordinator).remember(this.name, untilMs),
        false,
      );
      const operations = [op.delete(prefix + key), op.delete({ prefix: prefix + claims }), ...remember];
      if (marker === null) return (await record.swap(found, operations)) === null ? null : { result: true };
      const lease = await record.explained(
        grantExpiringLease(coordinator.caller, marker.ttlSeconds, {}),
        false,
      );
      const removal = op.put(prefix + marker.key, "", { lease });
      const revision = await record.swap(found, [...operations, removal]).catch((error: unknown) => {
        if (leavesLeaseUnused(error)) void coordinator.leasePool.revokeLater(lease);
        throw error;
      });
      if (revision === null) return coordinator.leasePool.revokeLater(lease).then(() => null);
      for (const declaration of local) declaration.noteRemoval();
      return { result: true };
    });
  }
}

/** The record of any schedule with this name. */
export function recordOf(coordinator: Coordinator, name: string): ScheduleRecord {
  const initialState = (keys: ScheduleKeys) =>
    Declaration.running(coordinator, name).findLast((each) => !each.isRemovedIn(keys))?.initialState ?? null;
  return new ScheduleRecord({ coordinator, name, initialState });
}
