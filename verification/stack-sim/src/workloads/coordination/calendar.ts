/**
 * Cron expressions around real daylight-saving transitions, with an oracle of their slots that uses neither the cron library nor `Intl`.
 *
 * As in Vixie cron, an expression whose times of day have no wildcard or step runs once: at the first occurrence of a repeated time, and at the end of
 * the gap for a time that is left out. Any other expression follows the local clock.
 */

import type { RandomStream } from "@quorate/sim";

/** A cron expression or an interval, and its slots, in milliseconds since 1970. The oracle is valid for some hours around the focus. */
export type Timetable = { readonly cron: string; readonly timezone: string; isSlot(atMs: number): boolean };

/** Two schedules for a run that passes `focusMs`. */
export type Calendar = { readonly focusMs: number; readonly frequent: Timetable; readonly daily: Timetable };

/** A zone, the time of a change, and its offsets from UTC in minutes before and after it. */
const transitions = [
  ["Europe/Berlin", "2024-03-31T01:00Z", 60, 120],
  ["Europe/Berlin", "2024-10-27T01:00Z", 120, 60],
  ["America/New_York", "2024-03-10T07:00Z", -300, -240],
  ["America/New_York", "2024-11-03T06:00Z", -240, -300],
  ["Australia/Lord_Howe", "2024-04-06T15:00Z", 660, 630],
  ["Australia/Lord_Howe", "2024-10-05T15:30Z", 630, 660],
  ["America/Santiago", "2024-04-07T03:00Z", -180, -240],
  ["America/Santiago", "2024-09-08T04:00Z", -240, -180],
  ["America/Havana", "2024-11-03T05:00Z", -240, -300],
  ["Pacific/Chatham", "2024-09-28T14:00Z", 765, 825],
  ["UTC", "2025-01-01T00:00Z", 0, 0],
] as const;

const daySeconds = 86_400;

export function drawCalendar(random: RandomStream): Calendar {
  const [timezone, time, minutesBefore, minutesAfter] = random.pick(transitions);
  // All in seconds. `shift` is positive for a gap, and negative for a repeated period.
  const change = Date.parse(time) / 1000;
  const [before, after] = [minutesBefore * 60, minutesAfter * 60];
  const shift = after - before;
  const focus = change + random.pick([0, 0, 0, shift, -shift]);
  const timeOfDay = (at: number): number => (at + (at < change ? before : after)) % daySeconds;
  const timetable = (cron: string, matches: (at: number) => boolean): Timetable => ({
    cron,
    timezone,
    isSlot: (atMs) => atMs % 1000 === 0 && matches(atMs / 1000),
  });

  const step = random.pick([1, 2, 2, 3]);
  const hourOf = (seconds: number): number => Math.floor((seconds % daySeconds) / 3600);
  const hour = random.pick([
    null,
    null,
    null,
    hourOf(focus + before),
    hourOf(focus + after),
    hourOf(focus + before - 1),
  ]);
  // The library takes 0.1 s to step through a gap in which every minute matches.
  const minuteOf = (seconds: number): number => Math.floor(seconds / 60) % 60;
  const minutes = new Set(
    [before, after].flatMap((offset) => [-60, 0, 60].map((near) => minuteOf(focus + offset + near))),
  );
  const frequent = timetable(
    `*/${step} ${[...minutes].join(",")} ${hour ?? "*"} * * *`,
    (at) =>
      at % step === 0 &&
      minutes.has(minuteOf(timeOfDay(at))) &&
      (hour === null || hourOf(timeOfDay(at)) === hour),
  );

  const fixed = (focus + random.pick([before, after]) + random.pick([-1, 0, 0, 1, 2, 900])) % daySeconds;
  const isInGap = (fixed - ((change + before) % daySeconds) + daySeconds) % daySeconds < shift;
  const isRepeated = (at: number): boolean => at >= change && at < change - shift;
  // A second time, half a day away, must not change the rule for the first.
  const hours = random.pick([[fixed], [fixed, fixed + daySeconds / 2]]).map(hourOf);
  const daily = timetable(`${fixed % 60} ${minuteOf(fixed)} ${hours.join(",")} * * *`, (at) =>
    isInGap ? at === change : timeOfDay(at) === fixed && !isRepeated(at),
  );
  const start = hour === null ? 0 : focus - daySeconds - 1;
  const from = start === 0 ? "" : ` from ${new Date(start * 1000).toISOString()}`;
  const interval = {
    ...timetable(`@every ${step}s${from}`, (at) => (at - start) % step === 0),
    timezone: "UTC",
  };
  return { focusMs: focus * 1000, frequent: random.chance(200_000) ? interval : frequent, daily };
}

/** The slots in `(afterMs, untilMs]`. */
export function slotsBetween(timetable: Timetable, afterMs: number, untilMs: number): readonly number[] {
  const slots = [];
  for (let atMs = afterMs - (afterMs % 1000) + 1000; atMs <= untilMs; atMs += 1000)
    if (timetable.isSlot(atMs)) slots.push(atMs);
  return slots;
}
