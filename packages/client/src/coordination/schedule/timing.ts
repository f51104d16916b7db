/**
 * When a schedule runs, as a program gives it and as the record's text has it.
 *
 * An interval is stored as `@every 90m`, and a date as `@at 2030-01-31T12:00:00.000Z`. Each timing has one text, so two
 * replicas have the same timing if their texts are equal.
 */

import { ClientError } from "../../client-error.ts";
import { checkInteger, checkText } from "../../value-checks.ts";
import { datePrefix } from "./schedule-state.ts";

/**
 * When a schedule runs:
 * - a cron expression of five fields, or six with seconds in front;
 * - `{ everyMs }`, an interval of whole seconds. Its slots are the multiples of the interval since 1970;
 * - a `Date`, which is rounded up to a whole second, for a single run.
 *
 * An interval may also be written as `"@every 1h30m"`, and a date as `"@at 2030-01-31T12:00:00Z"`.
 */
export type ScheduleTime = string | { readonly everyMs: number } | Date;

const intervalPrefix = "@every ";
const unitsMs = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 } as const;
const intervalMsMax = 36_500 * unitsMs.d;
/** The cursor of a paused record comes after this. */
const dateMsMax = Date.UTC(9998, 0);

/** The record's text for a timing that is given as text. A cron expression is not parsed here. Throws ClientError `invalid`. */
export function canonicalText(when: string): string {
  checkText("a cron expression", when, 200);
  if (when.startsWith(intervalPrefix)) return intervalText(parseInterval(when));
  if (!when.startsWith(datePrefix)) return when;
  // Without an offset, each replica would read the time in its own zone.
  if (/^@at \d{4}-\d\d-\d\dT[\d:.]{5,15}(?:Z|[+-]\d\d:\d\d)$/.test(when))
    return dateText(Date.parse(when.slice(datePrefix.length)));
  throw new ClientError("invalid", `"${when}" is not a date with a time zone`, {
    remedy: 'write it as "@at 2030-01-31T12:00:00Z"',
  });
}

/** The milliseconds of an interval's text; null for another timing. Throws ClientError `invalid`. */
export function intervalOf(text: string): number | null {
  return text.startsWith(intervalPrefix) ? parseInterval(text) : null;
}

function parseInterval(text: string): number {
  const parts = text.slice(intervalPrefix.length);
  if (!/^(?:\d{1,10}[dhms]){1,4}$/.test(parts))
    throw new ClientError("invalid", `"${text}" is not an interval`, {
      remedy: 'use whole numbers with the units d, h, m and s, as in "@every 1h30m"',
    });
  return [...parts.matchAll(/(\d{1,10})([dhms])/g)].reduce(
    (sum, [, count, unit]) => sum + Number(count) * unitsMs[unit as keyof typeof unitsMs],
    0,
  );
}

/** The text of an interval. Throws ClientError `invalid`. */
export function intervalText(everyMs: number): string {
  checkInteger("everyMs", everyMs, unitsMs.s, intervalMsMax);
  const unit = Object.entries(unitsMs).find(([, unitMs]) => everyMs % unitMs === 0);
  if (unit !== undefined) return `${intervalPrefix}${everyMs / unit[1]}${unit[0]}`;
  throw new ClientError("invalid", `an interval must be whole seconds, but everyMs is ${everyMs}`, {
    remedy: "round it to a multiple of 1000",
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
