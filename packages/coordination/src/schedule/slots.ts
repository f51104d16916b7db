/**
 * The times at which a cron expression, an interval or a single date is due. All are milliseconds since 1970.
 *
 * The local times of a text must never change, because replicas of two releases read the same records. `ambiguity.ts` rejects texts
 * instead. Their moments depend on the process's time zone data, which `local-cursor.ts` allows for.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { Cron, CronPattern } from "croner";
import { type CronPart, translateCron } from "./cron-dialect.ts";
import { dateOf } from "./schedule-state.ts";
import { type Interval, intervalOf, manualText, usesZone } from "./timing.ts";
import { changeBetween, localTime, momentOf, offsetFormat, offsetMs } from "./zone-offsets.ts";

const cachedMax = 8;
/** As in Vixie cron, listed times such as "0 2,14 * * *" run once across a daylight-saving change. `0/5` is accepted. */
const syntax = { fixedTimeRule: "no-wildcard", sloppyRanges: true } as const;

type Calculation = (afterMs: number) => number | null;

/** The slots of a schedule, or those that remain of them. */
export type SlotSequence = Pick<Slots, "zone" | "next" | "last" | "localTime">;

/** The slots of a schedule. */
export class Slots {
  /** The time zone, or null if the slots depend on no time zone data. */
  readonly zone: string | null;
  private readonly expression: string;
  /** The expression's local times, as the slots that it has in UTC. */
  private localTimes: Slots | null = null;
  private isHourly: boolean | null = null;
  /** A time zone is expensive, so it is left out of the constructor, which a program may call a thousand times at once. */
  private readonly prepare: () => Calculation;
  private calculate: Calculation | null = null;
  /** The latest results, each of which holds for `[afterMs, nextMs)`. A calculation in a time zone takes a quarter of a millisecond. */
  private cached: readonly { readonly afterMs: number; readonly nextMs: number | null }[] = [];

  /** `expression` is the text of a timing. Throws ClientError `invalid`. */
  constructor(expression: string, timezone: string, nowMs: number) {
    try {
      if (timezone !== "UTC") offsetFormat(timezone);
    } catch (cause) {
      throw new ClientError("invalid", `"${timezone}" is not a time zone`, {
        remedy: 'use an IANA name such as "Europe/Berlin"',
        cause,
      });
    }
    this.expression = expression;
    this.zone = timezone !== "UTC" && usesZone(expression) ? timezone : null;
    const dateMs = dateOf({ cron: expression, timezone });
    const interval = intervalOf(expression);
    if (dateMs !== null) this.prepare = () => (afterMs) => (dateMs > afterMs ? dateMs : null);
    else if (interval !== null) this.prepare = () => (afterMs) => nextOf(interval, afterMs);
    else if (expression === manualText) this.prepare = () => () => null;
    else this.prepare = prepareCron(expression, timezone, nowMs);
  }

  /** The first slot after `afterMs`; null if there is none. */
  next(afterMs: number): number | null {
    const known = this.cached.find(
      (one) => one.afterMs <= afterMs && (one.nextMs === null || afterMs < one.nextMs),
    );
    if (known !== undefined) return known.nextMs;
    this.calculate ??= this.prepare();
    const nextMs = this.calculate(afterMs);
    this.cached = [{ afterMs, nextMs }, ...this.cached.slice(0, cachedMax - 1)];
    return nextMs;
  }

  /** The last slot in `(afterMs, untilMs]`; null if there is none. It bisects, because the span may hold millions. */
  last(afterMs: number, untilMs: number): number | null {
    let found = this.next(afterMs);
    if (found === null || found > untilMs) return null;
    // There is no slot in (high, untilMs]. The first step tries the usual case, in which only one slot is due.
    let high = untilMs;
    for (let middle = found; found < high; middle = Math.floor((found + high) / 2)) {
      const next = this.next(middle);
      if (next !== null && next <= untilMs && next > middle) found = next;
      else high = middle;
    }
    return found;
  }

  /** What the zone's clocks show at a moment, counted as if it were UTC. */
  localTime(atMs: number): number {
    return this.zone === null ? atMs : localTime(this.zone, atMs);
  }

  /** The slot of the first local time after a {@link localTime}; null if there is none. */
  afterLocalTime(time: number): number | null {
    if (this.zone === null) return this.next(time);
    this.localTimes ??= new Slots(this.expression, "UTC", time);
    const nextTime = this.localTimes.next(time);
    return nextTime === null ? null : this.next(momentOf(this.zone, nextTime) - 1);
  }

  /** Whether this is an expression in a time zone that names all hours of a day. */
  get hasEveryHour(): boolean {
    this.isHourly ??=
      this.zone !== null &&
      translateCron(this.expression).every(({ expression }) =>
        new CronPattern(expression, undefined, syntax).hour.every(Boolean),
      );
    return this.isHourly;
  }
}

function nextOf({ everyMs, startMs }: Interval, afterMs: number): number {
  if (startMs !== null && afterMs < startMs) return startMs;
  const originMs = startMs ?? 0;
  return originMs + (Math.floor((afterMs - originMs) / everyMs) + 1) * everyMs;
}

/** Throws ClientError `invalid`. */
function prepareCron(text: string, zone: string, nowMs: number): () => Calculation {
  const remedy =
    'write minute, hour, day, month and weekday, as in "0 2 * * *", with optional seconds in front';
  let parts: readonly CronPart[];
  try {
    // The library would take a text with a colon for a date.
    if (text.includes(":")) throw new Error("it has a colon; for a single run, pass a Date");
    parts = translateCron(text);
    for (const { expression } of parts) cronOf(expression, "UTC");
  } catch (cause) {
    throw new ClientError("invalid", `"${text}" is not a cron expression: ${(cause as Error).message}`, {
      remedy,
      cause,
    });
  }
  const inZone = (timezone: string): Calculation => {
    const calculations = parts.map((part) => {
      const { expression } = part;
      const canBeSkipped = timezone !== "UTC" && new CronPattern(expression, undefined, syntax).isFixedTime;
      const skipped = canBeSkipped ? new SkippedTimes(expression, timezone) : null;
      const calculate: Calculation = (afterMs) =>
        skipped?.next(afterMs) ?? cronOf(expression, timezone).nextRun(new Date(afterMs))?.getTime() ?? null;
      return part.daysBeforeLast === undefined
        ? calculate
        : onDaysBeforeLast(calculate, part.daysBeforeLast, timezone);
    });
    return (afterMs) => {
      const times = calculations.flatMap((calculate) => calculate(afterMs) ?? []);
      return times.length === 0 ? null : Math.min(...times);
    };
  };
  // An expression with a year may be over; that must not keep the program from starting.
  const inUtc = inZone("UTC");
  if (inUtc(nowMs) === null && inUtc(0) === null)
    throw new ClientError("invalid", `the cron expression "${text}" matches no date`, { remedy });
  return () => inZone(zone);
}

const crons = new Map<string, Cron>();
const cronsMax = 32;

/** The library's object takes 80 kB, for a table of 10,000 years, so only the latest ones are kept. Throws if the expression is invalid. */
function cronOf(expression: string, timezone: string): Cron {
  const id = `${timezone} ${expression}`;
  const zone = timezone === "UTC" ? { utcOffset: 0 } : { timezone };
  const cron = crons.get(id) ?? new Cron(expression, { ...zone, ...syntax });
  crons.set(id, cron);
  if (crons.size > cronsMax) crons.delete(crons.keys().next().value ?? "");
  return cron;
}

/** Keeps the slots on the days that are one of `counts` days before the last of their month. */
function onDaysBeforeLast(calculate: Calculation, counts: readonly number[], timezone: string): Calculation {
  return (afterMs) => {
    for (let slot = calculate(afterMs); slot !== null && slot - afterMs < searchMsMax;) {
      const localMs = slot + (timezone === "UTC" ? 0 : offsetMs(offsetFormat(timezone), slot));
      const day = new Date(localMs);
      const lastDay = new Date(Date.UTC(day.getUTCFullYear(), day.getUTCMonth() + 1, 0));
      if (counts.includes(lastDay.getUTCDate() - day.getUTCDate())) return slot;
      // The rest of this hour is on the same day, whatever daylight saving time does.
      slot = calculate(slot - (localMs % hourMs) + hourMs - 1);
    }
    return null;
  };
}

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
/** A leap day falls on each weekday within this time. */
const searchMsMax = 41 * 365 * dayMs;

/** Finds slots that a change to daylight saving time skips. The library loses those in the last hour of a day. */
class SkippedTimes {
  private readonly expression: string;
  private readonly format: Intl.DateTimeFormat;

  constructor(expression: string, timeZone: string) {
    this.expression = expression;
    this.format = offsetFormat(timeZone);
  }

  /** The moment of the change if it skips the first slot after `afterMs`; otherwise null. */
  next(afterMs: number): number | null {
    // It counts in local time as if it were UTC.
    const local = cronOf(this.expression, "UTC");
    const localMs = local.nextRun(new Date(afterMs + this.offsetMs(afterMs)))?.getTime();
    if (localMs === undefined) return null;
    const [before, after] = [this.offsetMs(localMs - dayMs), this.offsetMs(localMs + dayMs)];
    const [low, high] = [localMs - after, localMs - before];
    if (low >= high || this.offsetMs(low) !== before || this.offsetMs(high) !== after) return null;
    const changeMs = changeBetween(this.format, low, high);
    return changeMs > afterMs ? changeMs : null;
  }

  private offsetMs(atMs: number): number {
    return offsetMs(this.format, atMs);
  }
}
