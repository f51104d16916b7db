/**
 * The rules of an operator's changes to a schedule, without the requests. The dashboard's page runs this file too, so its imports
 * must not need Node.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { backlogMax, withTiming } from "./schedule-rules.ts";
import {
  clockAgreementMs,
  dateOf,
  isFinished,
  removalTtlSeconds,
  type ScheduleState,
  scheduleKeys,
  type Timing,
} from "./schedule-state.ts";
import { Slots } from "./slots.ts";
import { canonicalText, checkedTiming, usesZone } from "./timing.ts";

export { shownText, usesZone, warningOf } from "./timing.ts";

/** A checked timing and its slots. */
export type NewTiming = { readonly timing: Timing; readonly slots: Slots };

/** The writes that remove a schedule, by the names of {@link scheduleKeys}. */
export type Removal = {
  readonly key: string;
  readonly prefix: string;
  /** An empty key to put under a new lease. */
  readonly marker: { readonly key: string; readonly ttlSeconds: number } | null;
};

/** A change applies only if these keys still have the revisions that were read. */
export const comparedKeys = [scheduleKeys.state, scheduleKeys.removed] as const;

/** Reads a timing from a form, whose field for the zone counts only for an expression. Throws ClientError `invalid`. */
export function parseTiming(when: string, timezone: string, presentZone: string, nowMs: number): NewTiming {
  const timing = checkedTiming(canonicalText(when), usesZone(when) ? timezone : undefined, presentZone);
  return { timing, slots: new Slots(timing.cron, timing.timezone, nowMs) };
}

/** The record after `reschedule`. That of a declared schedule names the declaration. Throws ClientError `failed-precondition`. */
export function withReschedule(
  subject: string,
  state: ScheduleState,
  { timing, slots }: NewTiming,
  nowMs: number,
): ScheduleState {
  const isZoneKept = !usesZone(timing.cron) && timing.timezone !== "UTC";
  const changed = withTiming(isZoneKept ? { ...state, isZoneKept } : state, timing, slots, Math.floor(nowMs));
  if (changed === null) {
    const text = `${subject} cannot get that date, because a change starts no slot up to ${new Date(Math.max(state.cursor, nowMs)).toISOString()}`;
    throw new ClientError("failed-precondition", text, { remedy: "give a later date, or use runNow()" });
  }
  if ((changed.backlog?.length ?? 0) > backlogMax) {
    const text = `${subject} cannot be changed, because slots of ${backlogMax} earlier times still wait to run`;
    throw new ClientError("busy", text, { remedy: "let a replica run the schedule first, or remove it" });
  }
  if (state.handler !== undefined) return changed;
  const { cron, timezone } = state.override?.declared ?? state;
  const { cursor, next } = state;
  const passed = state.override === undefined && {
    passed: { cron, timezone, cursor, next, until: changed.cursor },
  };
  return { ...changed, ...passed, override: { ...timing, declared: { cron, timezone } } };
}

/** A stored schedule needs no marker, because no replica creates it again. */
export function removalOf(isStored: boolean): Removal {
  const marker = isStored ? null : { key: scheduleKeys.removed, ttlSeconds: removalTtlSeconds };
  return { key: scheduleKeys.state, prefix: scheduleKeys.claims, marker };
}

/** The time that is remembered of a removed record. A removal undoes a clock's jump ahead, except for a date that has run. */
export function finishedUntil(state: ScheduleState, nowMs: number): number {
  return dateOf(state) === state.cursor ? state.cursor : Math.min(state.cursor, nowMs + clockAgreementMs);
}

/** The lease of a changed record, or 0. A single date keeps the lease that deletes it only while it stays finished. */
export function leaseAfter(state: ScheduleState, lease: bigint): bigint {
  return isFinished(state) ? lease : 0n;
}
