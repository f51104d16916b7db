/**
 * Finds the timings that have two readings. A new one is rejected. One that is in a record already keeps the meaning that
 * `slots.ts` gives it, because replicas of different releases must agree on a record's slots.
 */

import { CronPattern } from "croner";
import { cronFields, translateCron } from "./cron-dialect.ts";
import type { Timing } from "./schedule-state.ts";

/** Both readings of a timing, first the one of `slots.ts`, and how to say each. */
export type Ambiguity = { readonly text: string; readonly remedy: string };

const [dayField, weekdayField] = [3, 5];
/** Five fields without a question mark or a step, for every weekday, or for every day with weekdays as numbers. These have one reading. */
const plainPattern = /^[\d*,-]+ [\d*,-]+ (?:[\d*,-]+ [\d*,-]+ \*|\* [\d*,-]+ [\d,-]+)$/;
const weekdayNames = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
/** What people also mean by an abbreviation, where `Intl` reads it in another way. */
const otherZones: Readonly<Record<string, string>> = {
  ...{ AST: "America/Halifax", BST: "Europe/London", CST: "Asia/Shanghai", EST: "America/New_York" },
  ...{ GMT: "Europe/London", IST: "Europe/Dublin", MST: "America/Denver", PST: "Asia/Manila" },
};

/** Checks a cron expression and its zone. Returns null for a text that is no expression at all. */
export function expressionAmbiguity({ cron, timezone }: Timing): Ambiguity | null {
  if (plainPattern.test(cron)) return zoneAmbiguity(timezone);
  const given = cron.trim().split(/\s+/);
  const fields = given.length === 5 ? ["0", ...given] : given;
  const inFields =
    given.length < 5
      ? null
      : (misplacedMark(fields, given.length) ??
        quartzWeekday(fields) ??
        secondSunday(fields) ??
        longStep(fields) ??
        widenedDays(fields));
  return inFields === null
    ? zoneAmbiguity(timezone)
    : { ...inFields, text: `the cron expression "${cron}" ${inFields.text}` };
}

/** Every expression of EventBridge has a question mark, which lands in the hour or the month when seconds come first. */
function misplacedMark(fields: readonly string[], givenCount: number): Ambiguity | null {
  const isAllowed = (index: number): boolean =>
    fields[index] === "?" && [dayField, weekdayField].includes(index);
  if (fields.every((field, index) => !field.includes("?") || isAllowed(index))) return null;
  return givenCount === 6 && (fields[2] === "?" || fields[4] === "?")
    ? {
        text: "has two readings: with seconds first and ? for every value, or with the year last, as in AWS EventBridge",
        remedy:
          "write * for ?; for EventBridge's meaning, also leave out the year, and write weekdays by name",
      }
    : {
        text: "has a ? that is not the whole day or weekday, with two readings: every value, or the time at which the program starts",
        remedy: "write * or a number",
      };
}

/** A question mark is typical of Quartz, which counts weekdays from Sunday = 1, and has no 0. */
function quartzWeekday(fields: readonly string[]): Ambiguity | null {
  const weekdays = fields[weekdayField] ?? "";
  const numberPattern = /(?<![\d/#])\d+/g;
  const numbers = weekdays.match(numberPattern)?.map(Number) ?? [];
  if (fields[dayField] !== "?" || numbers.length === 0 || numbers.some((day) => day < 1 || day > 7))
    return null;
  const named = (sunday: number): string =>
    weekdays.replace(numberPattern, (day) => weekdayNames[(Number(day) - sunday) % 7] ?? day);
  return {
    text: `has two readings: its weekday ${weekdays} is ${named(0)} in cron, and ${named(1)} in Quartz`,
    remedy: "write the weekday by name",
  };
}

/** Sunday is both 0 and 7, and libraries disagree on whether `0-SUN` and `MON/2` reach the 7. */
function secondSunday(fields: readonly string[]): Ambiguity | null {
  for (const item of fields[weekdayField]?.replace("+", "").split(",") ?? []) {
    if (/^0+-sun/i.test(item))
      return {
        text: `has two readings: ${item} spans the whole week, or only Sunday`,
        remedy: "write 0-6 or SUN",
      };
    const [, from = "", step] = /^(\w+)\/(\d+)$/.exec(item) ?? [];
    const start = Number(from) || weekdayNames.indexOf(from.slice(0, 3).toUpperCase());
    if (start > 0 && start < 7 && (7 - start) % Number(step) === 0)
      return {
        text: `has two readings: ${item} ends before Sunday, or includes it`,
        remedy: `write ${from}-SAT/${step} or ${from}-SUN/${step}`,
      };
  }
  return null;
}

function longStep(fields: readonly string[]): Ambiguity | null {
  for (const [index, { count, unit }] of cronFields.entries())
    for (const item of fields[index]?.split(",") ?? [])
      if (Number(item.split("/")[1]) > count)
        return {
          text: `has two readings: ${item} is only its first value, because a step starts again with its field, or every ${item.split("/")[1]} ${unit}`,
          remedy: 'write that value, or an interval such as "@every 90m"',
        };
  return null;
}

/** Cron takes the days of either field, unless one starts with an asterisk. Its ports disagree on which fields count as one. */
function widenedDays(fields: readonly string[]): Ambiguity | null {
  const [days = "", weekdays = ""] = [fields[dayField], fields[weekdayField]];
  if (/^[*?]$/.test(days) || /^(?:[*?]$|\+)/.test(weekdays)) return null;
  const [byDay, byWeekday] = [patternOf(`0 0 ${days} * *`), patternOf(`0 0 * * ${weekdays}`)];
  if (byDay === null || byWeekday === null) return null;
  const isEveryDay = byDay.day.every(Boolean);
  const isEveryWeekday = String(byWeekday.dayOfWeek) === String(patternOf("0 0 * * *")?.dayOfWeek);
  if (isEveryDay ? isEveryWeekday : !isEveryWeekday && !(days + weekdays).includes("*")) return null;
  return {
    text: `has two readings: the days that match either ${days} or the weekday ${weekdays}, or only those that match both`,
    remedy:
      isEveryDay || isEveryWeekday
        ? "write * for the field that restricts nothing, or in both fields for every day"
        : `write +${weekdays} for both; for either, write a range in place of *, as in 1-31/2`,
  };
}

function patternOf(expression: string): CronPattern | null {
  try {
    return new CronPattern(translateCron(expression).at(-1)?.expression ?? "", undefined, {
      sloppyRanges: true,
    });
  } catch {
    return null;
  }
}

function zoneAmbiguity(timezone: string): Ambiguity | null {
  const [, sign, hours = ""] = /^Etc\/GMT([+-])([1-9]\d?)$/i.exec(timezone) ?? [];
  if (sign !== undefined) {
    const offset = (isAhead: boolean): string => `${isAhead ? "+" : "-"}${hours.padStart(2, "0")}:00`;
    return {
      text: `the time zone "${timezone}" has two readings: UTC${offset(sign === "-")}, as POSIX defines it, or UTC${offset(sign === "+")}`,
      remedy: `name a place, such as "Europe/Berlin", or write the offset, such as "${offset(sign === "-")}"`,
    };
  }
  // The abbreviations that Intl knows have this form, and no place has.
  if (!/^(?!uct)[a-z]{2}t$/i.test(timezone)) return null;
  try {
    const read = new Intl.DateTimeFormat("en", { timeZone: timezone }).resolvedOptions().timeZone;
    const other = otherZones[timezone.toUpperCase()] ?? "another place or season with that abbreviation";
    return {
      text: `the time zone "${timezone}" has two readings: ${read}, or ${other}`,
      remedy: 'use "UTC", or an IANA name such as "Europe/Berlin"',
    };
  } catch {
    return null;
  }
}
