/**
 * The options of a schedule, with their checks and defaults.
 */

import { checkChoice, checkInteger, type Rules, rule } from "@quorate/etcd-client/arguments";
import { ClientError } from "@quorate/etcd-client/error";
import { type Coordinator, checkErrorListener, type ErrorListener } from "../coordinator.ts";
import { checkStopTimeout } from "../shutdown.ts";
import type { ScheduleRules } from "./schedule-rules.ts";
import { dateOf, type Timing } from "./schedule-state.ts";
import { Slots } from "./slots.ts";
import { readDurationMs, readMomentMs } from "./temporal-times.ts";
import { canonicalText, checkedTiming, dateText, intervalText, type ScheduleTime } from "./timing.ts";

/** Options of `schedule`. */
export type ScheduleOptions = {
  /**
   * The IANA time zone of the expression, such as `Europe/Paris`. If daylight saving time skips a fixed time, the job runs at the
   * moment of the change. If a fixed time occurs twice, the job runs once. An abbreviation such as `EST` is rejected, and so
   * is a zone with an interval or a date. Default: `"UTC"`.
   */
  readonly timezone?: string;
  /**
   * What happens when a run fails or is interrupted. `at-most-once` never repeats the slot. `at-least-once` repeats the slot until a
   * run succeeds, up to `attemptsMax` times. After the job throws, the next attempt waits 1 s, and each further wait doubles, up to
   * 60 s. After a replica dies, the next attempt starts within `ttlSeconds`. Default: `"at-most-once"`.
   */
  readonly delivery?: "at-most-once" | "at-least-once";
  /**
   * What happens to slots that no replica could run in time. `skip` runs only the latest slot, and only if it is at most `graceMs`
   * late. `latest` runs only the latest slot, however late it is. `all` runs every slot, in order, and is the only choice that
   * runs the slots of a pause. Default: `"latest"`, or `"all"` for a recurring schedule with `at-least-once`. On etcd,
   * which records no restore, the default with `at-most-once` skips a slot that is over `graceMs` late.
   */
  readonly missed?: "skip" | "latest" | "all";
  /**
   * What happens to a slot that is due while a run is in progress or waits for another attempt. `skip` drops the slot. `wait` treats
   * the slot as missed when the run has ended. `allow` starts the slot, up to 64 runs at once. Default: `"skip"`, or `"wait"` with
   * `at-least-once` and for a single date.
   */
  readonly overlap?: "skip" | "wait" | "allow";
  /**
   * How late a slot may start with `missed: "skip"`, and how far in the past a single date may be when it is first declared.
   * The time that a slot waits because the replica has too many runs does not count. Default: 60,000.
   */
  readonly graceMs?: number;
  /** How many attempts a slot gets with `at-least-once`. Default: 10. */
  readonly attemptsMax?: number;
  /** How long a run still counts as running after its replica has died. Default: `coordination.ttlSeconds`, which is 10. */
  readonly ttlSeconds?: number;
  /**
   * How long a run may take. After this time its signal is aborted. The run is recorded as `failed`, and later slots can start, when
   * the job has ended or after `ttlSeconds` more. Default: no limit.
   */
  readonly timeoutMs?: number;
  /**
   * How long `stop()` and `close()` let a running job finish before they abort its signal. The run is then `lost`. If the job goes on,
   * other replicas wait for the TTL. Default: no limit.
   */
  readonly stopTimeoutMs?: number;
  /**
   * Keeps what the job returns as the run's `result`. It must be JSON of up to 1,024 bytes; any other value is reported and left out,
   * and the run still succeeds. Default: false.
   */
  readonly keepResult?: boolean;
  /**
   * Receives the job's errors, and ClientErrors such as `lost`, `no-quorum` and `timeout`. The code `skipped` reports slots that
   * did not run, and `busy` a run that has taken over a minute and holds up a later slot. Default: the client's `onEvent`, or else a process warning.
   */
  readonly onError?: ErrorListener;
};

/** The options with their defaults. */
export type ScheduleSettings = {
  /** The rules for a timing. Throws ClientError `invalid`. */
  readonly rulesOf: (timing: Timing) => ScheduleRules;
  readonly delivery: ScheduleRules["delivery"];
  /** That of a recurring schedule. */
  readonly overlap: ScheduleRules["overlap"];
  readonly keepResult: boolean;
  readonly ttlSeconds: number;
  readonly timeoutMs: number | undefined;
  readonly stopTimeoutMs: number;
  readonly onError: ErrorListener | undefined;
};

/** Options of `schedules.handle`: those of `schedule`, except that each stored schedule has its own time zone. */
export type ScheduleHandlerOptions = Omit<ScheduleOptions, "timezone">;

/** The options of `schedules.handle`. */
export const handlerOptionNames: Rules<ScheduleHandlerOptions> = {
  delivery: true,
  missed: true,
  overlap: true,
  graceMs: true,
  attemptsMax: true,
  ttlSeconds: true,
  timeoutMs: true,
  stopTimeoutMs: true,
  keepResult: rule.flag,
  onError: true,
};

/** The options of `schedule`. */
export const optionNames: Rules<ScheduleOptions> = { timezone: true, ...handlerOptionNames };

/** Throws ClientError `invalid`. */
export function readSettings(coordinator: Coordinator, options: ScheduleHandlerOptions): ScheduleSettings {
  const delivery = checkChoice("delivery", options.delivery ?? "at-most-once", [
    "at-most-once",
    "at-least-once",
  ]);
  const mayRepeat = delivery === "at-least-once";
  const recurring = {
    delivery,
    missed: checkChoice("missed", options.missed ?? (mayRepeat ? "all" : "latest"), [
      "skip",
      "latest",
      "all",
    ]),
    needsRestoreRecord: !mayRepeat && options.missed === undefined,
    overlap: checkChoice("overlap", options.overlap ?? (mayRepeat ? "wait" : "skip"), [
      "skip",
      "wait",
      "allow",
    ]),
    graceMs: checkInteger("graceMs", options.graceMs ?? 60_000, 1),
    attemptsMax: checkInteger("attemptsMax", options.attemptsMax ?? 10, 1),
  };
  // A single date has no later slot that would make up for a skipped one.
  const single = { ...recurring, missed: options.missed ?? "latest", overlap: options.overlap ?? "wait" };
  const rulesOf = ({ cron, timezone }: Timing): ScheduleRules => ({
    ...(dateOf({ cron, timezone }) === null ? recurring : single),
    ...{ cron, timezone, slots: slotsOf(coordinator, { cron, timezone }), rulesOf },
  });
  return {
    rulesOf,
    delivery,
    overlap: recurring.overlap,
    keepResult: Boolean(options.keepResult),
    ttlSeconds: coordinator.ttlSeconds(options.ttlSeconds),
    timeoutMs: options.timeoutMs === undefined ? undefined : checkInteger("timeoutMs", options.timeoutMs, 1),
    stopTimeoutMs: checkStopTimeout(options.stopTimeoutMs),
    onError: checkErrorListener(options.onError),
  };
}

/** Checks the form of a time and a time zone, as `checkedTiming` does; {@link slotsOf} checks their meaning. Throws ClientError `invalid`. */
export function readTiming(when: ScheduleTime, timezone?: string, presentZone?: string): Timing {
  return checkedTiming(timingText(when), timezone, presentZone);
}

/** Schedules with the same expression calculate each slot once. Throws ClientError `invalid`. */
export function slotsOf(coordinator: Coordinator, timing: Timing): Slots {
  const { cron, timezone } = timing;
  const create = (): Slots => new Slots(cron, timezone, coordinator.scheduleClock.nowMs());
  return dateOf(timing) === null
    ? coordinator.share(JSON.stringify(["slots", cron, timezone]), create)
    : create();
}

/** The text of a timing. A cron expression is not parsed here. Throws ClientError `invalid`. */
export function timingText(when: ScheduleTime): string {
  const atMs = readMomentMs(when);
  if (atMs !== null) return dateText(atMs);
  const durationMs = readDurationMs(when);
  if (durationMs !== null) return intervalText({ everyMs: durationMs, startMs: null });
  if (typeof when === "object" && when !== null && "everyMs" in when) {
    const { everyMs, startAt, ...rest } = when;
    const [other] = Object.entries(rest).find(([, value]) => value !== undefined) ?? [];
    if (other !== undefined)
      throw new ClientError("invalid", `an interval has no option ${other}`, {
        remedy: "give only everyMs and startAt; for a local time, use a cron expression",
      });
    const startMs = readMomentMs(startAt);
    if (startAt !== undefined && startMs === null)
      throw new ClientError(
        "invalid",
        "startAt must be a Date, a Temporal.Instant or a Temporal.ZonedDateTime",
        {
          remedy: 'give a date such as new Date("2030-01-07T09:00:00Z")',
        },
      );
    return intervalText({ everyMs: readDurationMs(everyMs, startAt) ?? (everyMs as number), startMs });
  }
  if (typeof when !== "string")
    throw new ClientError("invalid", "a cron expression must be a string", {
      remedy: 'give an expression such as "0 2 * * *", an interval such as { everyMs: 60_000 }, or a Date',
    });
  return canonicalText(when);
}
