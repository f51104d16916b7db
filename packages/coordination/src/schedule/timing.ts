/**
 * When a schedule runs, as a program gives it and as the record's text has it.
 *
 * An interval is stored as `@every 90m` or `@every 7d from 2030-01-07T09:00:00.000Z`, and a date as `@at 2030-01-31T12:00:00.000Z`.
 * Each timing has one text, so two replicas have the same timing if their texts are equal.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { checkInteger, checkText } from "@quorate/etcd-client/value-checks";
import { type Ambiguity, expressionAmbiguity } from "./ambiguity.ts";
import { datePrefix, type ScheduleState, type Timing } from "./schedule-state.ts";

/**
 * When a schedule runs:
 * - a cron expression of five fields, or six with seconds in front;
 * - `{ everyMs, startAt }`, an interval of whole seconds. Its first slot is `startAt`, a fixed date in whole seconds. Slots from before
 *   the schedule had these times do not run. Without `startAt`, the slots are the multiples of the interval since 1970 in UTC;
 * - a `Date`, which is rounded up to a whole second, for a single run;
 * - `"@manual"`, for a job that only `runNow()` starts.
 *
 * A `Temporal.Instant` or a `Temporal.ZonedDateTime` may stand for a `Date`. A `Temporal.Duration` may stand for an interval, or for its
 * `everyMs`. Its days have 24 hours, and weeks, months and years are rejected.
 *
 * An interval may also be written as `"@every 1h30m"` or `"@every 7d from 2030-01-07T09:00:00Z"`, and a date as
 * `"@at 2030-01-31T12:00:00Z"`. A time that has two readings, such as Quartz's `"0 0 9 ? * 2"`, is rejected.
 */
export type ScheduleTime =
  | string
  | {
      readonly everyMs: number | { readonly [Symbol.toStringTag]: "Temporal.Duration" };
      readonly startAt?:
        | Date
        | { readonly [Symbol.toStringTag]: "Temporal.Instant" | "Temporal.ZonedDateTime" };
    }
  | { readonly [Symbol.toStringTag]: "Temporal.Duration" }
  | Date
  | { readonly [Symbol.toStringTag]: "Temporal.Instant" | "Temporal.ZonedDateTime" };

/** An interval. `startMs` is its first slot, or null if it has always run. */
export type Interval = { readonly everyMs: number; readonly startMs: number | null };

/** The record's text of `@manual`: an expression that is over. Migration: stored records have this text. */
export const manualText = "1 0 0 1 1 * 1970";

const textLengthMax = 200;
const manualName = "@manual";
const startSeparator = " from ";
const intervalPrefix = "@every ";
const unitsMs = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 } as const;
const intervalMsMax = 36_500 * unitsMs.d;
/** The cursor of a paused record comes after this. */
const dateMsMax = Date.UTC(9998, 0);

/** The record's text for a timing that is given as text. A cron expression is not parsed here. Throws ClientError `invalid`. */
export function canonicalText(when: string): string {
  const text = checkText("a cron expression", when, textLengthMax).trim();
  if (text === manualName) return manualText;
  if (text.startsWith(intervalPrefix)) return intervalText(parseInterval(text));
  return text.startsWith(datePrefix) ? dateText(parseDate(text.slice(datePrefix.length))) : when;
}

/**
 * The timing for a text of {@link canonicalText}. Without `timezone` it keeps the schedule's present zone, which outlasts an interval
 * or a date for the sake of a later expression. Throws ClientError `invalid` if the timing has two readings.
 */
export function checkedTiming(cron: string, timezone: string | undefined, presentZone = "UTC"): Timing {
  const timing = {
    cron,
    timezone: timezone === undefined ? presentZone : checkText("timezone", timezone, 100),
  };
  const ambiguity = ambiguityOf(timing, timezone !== undefined);
  if (ambiguity !== null) throw new ClientError("invalid", ambiguity.text, { remedy: ambiguity.remedy });
  return timing;
}

/** Describes a record's timing if it has two readings; otherwise null. Migration: release 0.6.0 stored such timings. */
export function warningOf({ cron, timezone, isZoneKept }: ScheduleState): string | null {
  // Any client can write a record.
  if (![cron, timezone].every((text) => typeof text === "string" && text.length <= textLengthMax))
    return null;
  const ambiguity = ambiguityOf({ cron, timezone }, isZoneKept !== true);
  return (
    ambiguity && `${ambiguity.text}; it keeps the first reading until you change it: ${ambiguity.remedy}`
  );
}

/** A record's text as a user writes it. */
export function shownText(text: string): string {
  return text === manualText ? manualName : text;
}

/** Whether the time zone has an effect on a timing's text. */
export function usesZone(text: string): boolean {
  return !/^\s*@(?:every|at|manual)\b/.test(shownText(text));
}

function ambiguityOf(timing: Timing, isZoneGiven: boolean): Ambiguity | null {
  const { cron, timezone } = timing;
  if (usesZone(cron)) return expressionAmbiguity(timing);
  if (!isZoneGiven || cron === manualText || /^(?:Etc\/)?UTC$/i.test(timezone)) return null;
  return {
    text: `"${cron}" with the time zone "${timezone}" has two readings: the same moments in every zone, or by the clocks of that zone`,
    remedy:
      'leave out the time zone; for a local time, use a cron expression such as "0 0 * * *", or a date or startAt with its offset',
  };
}

/** Reads an ISO time with an offset. `Date.parse` alone would roll a day over, and read a time without an offset in the host's zone. */
function parseDate(text: string): number {
  const [, day, time, offset] =
    /^(\d{4}-\d\d-\d\d)(T\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)?(Z|[+-]\d\d:\d\d)?$/.exec(text) ?? [];
  const remedy = "write it as 2030-01-31T12:00:00Z, or with an offset such as +01:00 in place of Z";
  if (day === undefined || time === undefined || offset === undefined) {
    const readings =
      day !== undefined && offset === undefined ? ", so it has two readings: UTC, or local time" : "";
    throw new ClientError("invalid", `"${text}" is not a date and time with a time zone${readings}`, {
      remedy,
    });
  }
  const rolled = new Date(`${day}T00:00Z`).toJSON()?.slice(0, day.length) ?? day;
  if (rolled !== day)
    throw new ClientError(
      "invalid",
      `${day} is not in the calendar, so it has two readings: ${rolled}, or the last day of its month`,
      { remedy: "give the day that you mean" },
    );
  const atMs = Date.parse(text);
  if (Number.isNaN(atMs)) throw new ClientError("invalid", `"${text}" is not in the calendar`, { remedy });
  return atMs;
}

/** The interval of a text; null for another timing. Throws ClientError `invalid`. */
export function intervalOf(text: string): Interval | null {
  return text.startsWith(intervalPrefix) ? parseInterval(text) : null;
}

function parseInterval(text: string): Interval {
  const [parts = "", ...start] = text.slice(intervalPrefix.length).split(startSeparator);
  if (!/^(?:\d{1,10}[dhms]){1,4}$/.test(parts))
    throw new ClientError("invalid", `"${text}" is not an interval`, {
      remedy:
        'use whole numbers with the units d, h, m and s, as in "@every 1h30m" or "@every 7d from 2030-01-07T09:00:00Z"',
    });
  const everyMs = [...parts.matchAll(/(\d{1,10})([dhms])/g)].reduce(
    (sum, [, count, unit]) => sum + Number(count) * unitsMs[unit as keyof typeof unitsMs],
    0,
  );
  return { everyMs, startMs: start.length === 0 ? null : parseDate(start.join(startSeparator)) };
}

/** The text of an interval. Throws ClientError `invalid`. */
export function intervalText({ everyMs, startMs }: Interval): string {
  checkInteger("everyMs", everyMs, unitsMs.s, intervalMsMax);
  const unit = Object.entries(unitsMs).find(([, unitMs]) => everyMs % unitMs === 0);
  if (unit !== undefined) return `${intervalPrefix}${everyMs / unit[1]}${unit[0]}${startText(startMs)}`;
  throw new ClientError("invalid", `an interval must be whole seconds, but everyMs is ${everyMs}`, {
    remedy: "round it to a multiple of 1000",
  });
}

/** A start that is read from the clock would give each replica and each restart other slots. Its milliseconds show it. */
function startText(startMs: number | null): string {
  if (startMs === null) return "";
  const date = dateText(startMs).slice(datePrefix.length);
  if (startMs % unitsMs.s === 0) return startSeparator + date;
  throw new ClientError("invalid", `startAt must be a whole second, not ${new Date(startMs).toISOString()}`, {
    remedy:
      'give a date that is the same on every replica and after every restart, such as new Date("2030-01-07T09:00:00Z")',
  });
}

/** The text of a single date. Throws ClientError `invalid`. */
export function dateText(atMs: number): string {
  if (atMs > 0 && atMs <= dateMsMax)
    return datePrefix + new Date(Math.ceil(atMs / unitsMs.s) * unitsMs.s).toISOString();
  const given = Number.isNaN(atMs) ? "an invalid date" : new Date(atMs).toISOString();
  throw new ClientError("invalid", `the date of a schedule must be between 1970 and 9998, not ${given}`, {
    remedy: 'give a date such as new Date("2030-01-31T12:00:00Z")',
  });
}
