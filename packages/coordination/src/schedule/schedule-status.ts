/**
 * What a program reads of a schedule's keys.
 */

import { ClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import {
  type ActiveRun,
  lastSuccessOf,
  nextSlotOf,
  parseState,
  type ScheduleRun,
  type ScheduleState,
  scheduleKeys,
  toRun,
} from "./schedule-state.ts";
import { shownText, warningOf } from "./timing.ts";

/** The state of a schedule across all replicas. */
export type ScheduleStatus = {
  /** The next slot that no replica has started, or null if the schedule has no further slots. */
  readonly next: Date | null;
  /** Whether the schedule is paused. */
  readonly isPaused: boolean;
  /** The running attempts and the last ten that have ended, newest first. */
  readonly runs: readonly ScheduleRun[];
};

/** A schedule as `client.schedules` shows it. */
export type ScheduleInfo = ScheduleStatus & {
  /** The schedule's name. */
  readonly name: string;
  /** The cron expression, an interval such as `@every 90m`, a date such as `@at 2030-01-31T12:00:00.000Z`, or `@manual`. */
  readonly cron: string;
  /** The time zone of the expression. */
  readonly timezone: string;
  /** Present if the times have two readings, and were stored before such times were rejected. It names both, and the remedy. */
  readonly warning?: string;
  /** When the latest successful run ended, even if `runs` has only later failures. Null if there was none. */
  readonly lastSuccess: Date | null;
  /** The number of running replicas that have the job or the handler. */
  readonly replicas: number;
  /** The attempts that have failed or were lost, and whose slots wait for another attempt. */
  readonly retries: readonly Pick<ScheduleRun, "slot" | "attempt" | "replica" | "startedAt">[];
  /** The handler of a stored schedule, or null for a declared one. */
  readonly handler: string | null;
  /** The argument of a stored schedule, or null. */
  readonly argument: unknown;
};

/** A schedule's keys at one revision, by the rest of their names. */
export type ScheduleKeys = ReadonlyMap<string, KeyValue>;

/** The record in a key. Throws ClientError `invalid`. */
export function readRecord(stored: KeyValue, subject: string): ScheduleState {
  const state = parseState(stored.text());
  if (state !== null) return state;
  const key = new TextDecoder().decode(stored.key);
  throw new ClientError(
    "invalid",
    `${subject} cannot read the key ${key}: it is damaged or has a later format`,
    {
      remedy: "upgrade this replica, or delete the key to start the schedule afresh",
    },
  );
}

/** The candidate keys among a schedule's or a handler's keys. */
export function candidatesOf(keys: ScheduleKeys | undefined): readonly KeyValue[] {
  const candidates: KeyValue[] = [];
  for (const [name, key] of keys ?? []) if (name.startsWith(scheduleKeys.candidates)) candidates.push(key);
  return candidates;
}

/** An attempt whose claim is gone is shown as lost, although no replica has recorded that yet. */
export function infoOf(
  name: string,
  state: ScheduleState,
  keys: ScheduleKeys,
  replicas: number,
): ScheduleInfo {
  const { cron, timezone, isPaused = false, history, handler, argument = null } = state;
  const next = nextSlotOf(state);
  const successMs = lastSuccessOf(state);
  const active = state.active.toReversed();
  const warning = warningOf(state);
  const started = (run: ActiveRun): ScheduleRun => {
    const status = keys.has(scheduleKeys.claim(run)) ? "running" : "lost";
    return toRun({ ...run, status, endedAt: null, detail: "" }, handler);
  };
  return {
    name,
    cron: shownText(cron),
    timezone,
    next: typeof next === "number" ? new Date(next) : null,
    isPaused,
    lastSuccess: successMs === null ? null : new Date(successMs),
    replicas,
    runs: [
      ...active.filter(({ lease }) => lease !== null).map(started),
      ...history.map((run) => toRun(run, handler)),
    ],
    retries: active
      .filter(({ lease }) => lease === null)
      .map(({ slot, attempt, replica, startedAt }) => ({
        slot: new Date(slot),
        attempt,
        replica,
        startedAt: new Date(startedAt),
      })),
    handler: handler ?? null,
    argument,
    ...(warning !== null && { warning }),
  };
}
