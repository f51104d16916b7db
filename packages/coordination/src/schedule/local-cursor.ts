/**
 * Keeps a schedule's progress in local time, because replicas may have different time zone data, and so different moments for one
 * local time. The first replica that reaches a local time by its own data claims it, and the others continue after that local time.
 *
 * A replica that finds its own data in agreement with the record uses its slots unchanged.
 */

import {
  type Backlog,
  isSameTiming,
  type LocalCursor,
  type Position,
  type Timing,
} from "./schedule-state.ts";
import type { SlotSequence, Slots } from "./slots.ts";
import { localTime, momentOf } from "./zone-offsets.ts";

/** When a replica uses the record's moment for the next local time, in place of its own. */
export type MomentChoice = {
  /** Its own moment is too late to run if it is not after this time. */
  readonly lateMs: number;
  /** A slot up to this time may have run without a record, so the earlier of the two moments counts. */
  readonly lostMs: number;
};

const hourMs = 3_600_000;
/** Two moments that are further apart belong to different local times. */
const shiftMsMax = 3 * hourMs;
/** The usual differences between two releases of the data. Of two that fit a record, the first repeats no local time. */
const usualShiftsMs = [0, 1, -1, 0.5, -0.5, 2, -2].map((hours) => hours * hourMs);

/** The slots of a timing that remain after a position, which may be one in another timing. */
export function slotsAfter(
  position: Position,
  timing: Timing & { readonly slots: Slots },
  { lateMs, lostMs }: MomentChoice,
): SlotSequence {
  const { slots } = timing;
  const { cursor } = position;
  const doneTime = localOf(position)?.cursorTime;
  if (doneTime === undefined || position.timezone !== slots.zone) return slots;
  const recordedMs = isSameTiming(position, timing) ? position.next : undefined;
  const isSameNext = recordedMs === undefined || recordedMs === slots.next(cursor);
  if (isSameNext && keepsSlots(slots, cursor, doneTime)) return slots;
  const ownMs = slots.afterLocalTime(doneTime);
  if (ownMs === null) return moved(slots, cursor, doneTime, Number.POSITIVE_INFINITY, 0);
  const toRecordedMs = (recordedMs ?? Number.POSITIVE_INFINITY) - ownMs;
  let shiftMs = 0;
  // A slot is an idempotency key, so one that the cursor has passed needs a later moment.
  if (Math.abs(toRecordedMs) > shiftMsMax)
    shiftMs = Math.max(0, Math.ceil((cursor + 1 - ownMs) / hourMs) * hourMs);
  else if (ownMs <= cursor) shiftMs = toRecordedMs;
  else if (ownMs + Math.min(0, toRecordedMs) <= lostMs) shiftMs = Math.min(0, toRecordedMs);
  else if (ownMs <= lateMs) shiftMs = Math.max(0, toRecordedMs);
  return moved(slots, cursor, doneTime, ownMs, shiftMs);
}

/** The slots of a backlog. They keep the moments of the replica that wrote it, because its end is such a moment. */
export function slotsOfBacklog(backlog: Backlog, slots: Slots): SlotSequence {
  const { next, local } = backlog;
  const cursor = local?.next === next ? local.cursor : next - 1;
  const position = withLocalCursor({ ...backlog, cursor }, slots);
  const doneTime = localOf(position)?.cursorTime;
  if (doneTime === undefined || (slots.next(cursor) === next && keepsSlots(slots, cursor, doneTime)))
    return slots;
  const ownMs = slots.afterLocalTime(doneTime);
  return ownMs === null || Math.abs(next - ownMs) > shiftMsMax
    ? slots
    : moved(slots, cursor, doneTime, ownMs, next - ownMs);
}

/** An expression for every hour keeps its pace whatever the data say, as it does at a change of daylight saving time. */
function keepsSlots(slots: Slots, cursor: number, doneTime: number): boolean {
  return doneTime === slots.localTime(cursor) || slots.hasEveryHour;
}

/** The slots from `firstMs` on, each `shiftMs` later. */
function moved(
  slots: Slots,
  cursor: number,
  doneTime: number,
  firstMs: number,
  shiftMs: number,
): SlotSequence {
  const isOver = !Number.isFinite(firstMs);
  const own = (atMs: number): number => Math.max(atMs - shiftMs, firstMs - 1);
  const shifted = (slot: number | null): number | null => (slot === null ? null : slot + shiftMs);
  return {
    zone: slots.zone,
    next: (afterMs) => (isOver ? null : shifted(slots.next(own(afterMs)))),
    last: (afterMs, untilMs) => (isOver ? null : shifted(slots.last(own(afterMs), untilMs - shiftMs))),
    localTime: (atMs) => (atMs <= cursor ? doneTime : Math.max(doneTime, slots.localTime(atMs - shiftMs))),
  };
}

/** The fields of a position at `cursor`. They replace all three of an earlier position. */
export function positionAt(slots: SlotSequence, cursor: number): Pick<Position, "cursor" | "next" | "local"> {
  const next = slots.next(cursor);
  if (slots.zone === null) return { cursor, next };
  const nextTime = next === null ? null : slots.localTime(next);
  return {
    cursor,
    next,
    local: { timezone: slots.zone, cursor, cursorTime: slots.localTime(cursor), next, nextTime },
  };
}

/** The local times of a position, unless they are outdated. Migration: release 0.7.0 kept them when it changed the cursor or the zone. */
function localOf({ local, cursor, timezone }: Position): LocalCursor | undefined {
  return local?.cursor === cursor && local.timezone === timezone ? local : undefined;
}

/** Migration: release 0.7.0 stored no local times. This infers the cursor's from the writer's `next`. `slots` are the position's own. */
export function withLocalCursor<Known extends Position>(position: Known, slots: Slots): Known {
  if (slots.zone === null || localOf(position) !== undefined) return position;
  const { timezone, cursor, next } = position;
  const cursorTime = slots.localTime(ownCursor(position, slots));
  return { ...position, local: { timezone, cursor, cursorTime, next, nextTime: null } };
}

/** The cursor that a replica with this process's data would have written. */
function ownCursor({ cursor, next }: Position, slots: Slots): number {
  if (next === null) return slots.last(cursor, cursor + shiftMsMax) ?? cursor;
  const shiftMs = usualShiftsMs.find((each) => slots.next(cursor + each) === next + each);
  if (shiftMs !== undefined) return cursor + shiftMs;
  // The data differ at only one of the two times.
  const ownMs = slots.next(Math.max(cursor, next - shiftMsMax - 1));
  return ownMs !== null && ownMs <= next + shiftMsMax ? ownMs - 1 : cursor;
}

/** The earlier of a position's next slot and this process's moment for its local time. Calculates no slot. */
export function earliestNext({ next, local, timezone }: Position): number | null {
  if (next === null || local?.next !== next || local.timezone !== timezone || local.nextTime === null)
    return next;
  try {
    return localTime(timezone, next) === local.nextTime
      ? next
      : Math.min(next, momentOf(timezone, local.nextTime));
  } catch {
    // The runner reports a zone that these data lack.
    return next;
  }
}
