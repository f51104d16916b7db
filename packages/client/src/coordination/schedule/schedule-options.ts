/**
 * The options of a schedule, with their checks and defaults.
 */

import { checkChoice, checkInteger, checkOptions, checkText, type Rules } from "../../arguments.ts";
import { type Coordinator, checkErrorListener, type ErrorListener } from "../coordinator.ts";
import type { ScheduleRules } from "./schedule-rules.ts";
import { Slots } from "./slots.ts";

/** Options of `schedule`. */
export type ScheduleOptions = {
  /** The IANA time zone of the expression. Default `UTC`, so that replicas agree. */
  readonly timezone?: string;
  /**
   * `at-most-once` (default) never repeats a slot, even if its run is interrupted. `at-least-once` repeats it until it
   * succeeds, up to `attemptsMax`: at once if its replica died, and after 1 s, 2 s, … 60 s if the job threw.
   */
  readonly delivery?: "at-most-once" | "at-least-once";
  /**
   * What happens to slots that no replica could run in time. `skip` runs only the latest, if it is within `graceMs`;
   * `latest` runs the latest, however old; `all` runs each in order. Default `skip`, or `all` with `at-least-once`.
   */
  readonly missed?: "skip" | "latest" | "all";
  /**
   * What happens to a slot that is due during a run. `skip` drops it; `wait` treats it as missed; `allow` runs up to 64 at
   * once. Default `skip`, or `wait` with `at-least-once`.
   */
  readonly overlap?: "skip" | "wait" | "allow";
  /** How late a slot may start with `missed: "skip"`; default 60,000. */
  readonly graceMs?: number;
  /** Attempts per slot with `at-least-once`; default 10. */
  readonly attemptsMax?: number;
  /** How long the run of a replica that has died counts as running. Default: the client's `coordination.ttlSeconds`, 10. */
  readonly ttlSeconds?: number;
  /** Aborts the signal of a run that takes longer, and records it as failed, so that later slots can run. Default: no limit. */
  readonly timeoutMs?: number;
  /** How long a stop lets running jobs finish before it aborts their signals; default 5,000. */
  readonly stopTimeoutMs?: number;
  /** Receives the job's errors, `lost`, `no-quorum`, `timeout`, and `busy` for a long run that holds up slots.
   * Default: the client's `onEvent`, or a process warning. */
  readonly onError?: ErrorListener;
};

/** The options with their defaults. */
export type ScheduleSettings = {
  readonly rules: ScheduleRules;
  readonly ttlSeconds: number;
  readonly timeoutMs: number | undefined;
  readonly stopTimeoutMs: number;
  readonly onError: ErrorListener | undefined;
};

const optionNames: Rules<ScheduleOptions> = {
  timezone: true,
  delivery: true,
  missed: true,
  overlap: true,
  graceMs: true,
  attemptsMax: true,
  ttlSeconds: true,
  timeoutMs: true,
  stopTimeoutMs: true,
  onError: true,
};

/** Throws ClientError `invalid`. */
export function readSettings(
  coordinator: Coordinator,
  cron: string,
  options: ScheduleOptions,
): ScheduleSettings {
  checkOptions("schedule", options, optionNames);
  return {
    rules: readRules(coordinator, cron, options),
    ttlSeconds: coordinator.ttlSeconds(options.ttlSeconds),
    timeoutMs: options.timeoutMs === undefined ? undefined : checkInteger("timeoutMs", options.timeoutMs, 1),
    stopTimeoutMs: checkInteger("stopTimeoutMs", options.stopTimeoutMs ?? 5_000, 0),
    onError: checkErrorListener(options.onError),
  };
}

function readRules(coordinator: Coordinator, cron: string, options: ScheduleOptions): ScheduleRules {
  const { timezone = "UTC" } = options;
  checkText("a cron expression", cron, 200);
  checkText("timezone", timezone, 100);
  const delivery = checkChoice("delivery", options.delivery ?? "at-most-once", [
    "at-most-once",
    "at-least-once",
  ]);
  const mayRepeat = delivery === "at-least-once";
  return {
    cron,
    timezone,
    // Schedules with the same expression calculate each slot once.
    slots: coordinator.share(
      JSON.stringify(["slots", cron, timezone]),
      () => new Slots(cron, timezone, coordinator.wallMs()),
    ),
    delivery,
    missed: checkChoice("missed", options.missed ?? (mayRepeat ? "all" : "skip"), ["skip", "latest", "all"]),
    overlap: checkChoice("overlap", options.overlap ?? (mayRepeat ? "wait" : "skip"), [
      "skip",
      "wait",
      "allow",
    ]),
    graceMs: checkInteger("graceMs", options.graceMs ?? 60_000, 1),
    attemptsMax: checkInteger("attemptsMax", options.attemptsMax ?? 10, 1),
  };
}
