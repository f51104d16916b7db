/**
 * Metrics of the application's declared schedules that must outlast a restart. They come from the records in this member's store, so
 * every member reports all replicas, also those of `connect()`.
 */

import { defaultPrefix, unescapeName } from "@quorate/coordination/key-layout";
import {
  lastSuccessOf,
  nextSlotOf,
  parseState,
  type ScheduleState,
  scheduleKeys,
} from "@quorate/coordination/schedule-state";
import { Slots } from "@quorate/coordination/slots";
import type { MetricSet, PlugIn, ServerCore } from "@quorate/server";
import type { Store } from "@quorate/store";
import { readKeys } from "./read-keys.ts";

const schedulesMax = 200;

/** What the metrics need of a record. Times are milliseconds since 1970. */
type Summary = {
  /** The stored record. */
  readonly text: string;
  readonly isPaused: boolean;
  readonly nextMs: number | null;
  readonly successMs: number | null;
  readonly deadlineMs: number | null;
};

/** Reports the last success and the pause of schedules from their keys. */
export class ScheduleRecordMetrics implements PlugIn {
  /** Null until the member has started. */
  private store: Store | null = null;
  private readonly prefixOf: () => string | undefined;
  private revision = 0;
  private summaries: ReadonlyMap<string, Summary> = new Map();

  /** `prefixOf` returns the `coordination.prefix` of an embedding application. */
  constructor(prefixOf: () => string | undefined) {
    this.prefixOf = prefixOf;
  }

  open({ storeMember }: ServerCore): void {
    this.store = storeMember.store;
  }

  addMetrics(metricSet: MetricSet): void {
    const gauge = (name: string, help: string, read: (summary: Summary) => number | null): void =>
      metricSet.gauge(name, help, () =>
        [...this.schedules()].flatMap(([schedule, summary]) => {
          const value = read(summary);
          return value === null ? [] : [[{ schedule }, value] as const];
        }),
      );
    gauge("quorate_schedule_paused", "Whether a schedule is paused.", ({ isPaused }) => Number(isPaused));
    gauge(
      "quorate_schedule_next_slot_timestamp_seconds",
      "The Unix time of a schedule's first slot that has neither started nor been skipped. During a pause, it stays at the first slot that the pause holds back.",
      ({ nextMs }) => secondsOf(nextMs),
    );
    gauge(
      "quorate_schedule_last_success_timestamp_seconds",
      "The Unix time at which a schedule's latest successful run ended, on any replica.",
      ({ successMs }) => secondsOf(successMs),
    );
    gauge(
      "quorate_schedule_success_deadline_timestamp_seconds",
      "The Unix time by which a recurring schedule should succeed again: its second slot after the last success, resume or reschedule, plus twice its longest recent successful run. A paused schedule has none.",
      ({ deadlineMs }) => secondsOf(deadlineMs),
    );
  }

  /** The gauges of one scrape share a scan. A store that cannot be read has no schedules: other metrics report why. */
  private schedules(): ReadonlyMap<string, Summary> {
    const { store } = this;
    try {
      if (store !== null && this.revision !== store.revision) {
        const summaries = new Map<string, Summary>();
        for (const [name, text] of readRecords(store, `${this.prefixOf() ?? defaultPrefix}schedule`)) {
          // Slots in a time zone are expensive.
          const known = this.summaries.get(name);
          const summary = known?.text === text ? known : summaryOf(text);
          if (summary !== null) summaries.set(name, summary);
        }
        this.summaries = summaries;
        this.revision = store.revision;
      }
      return this.summaries;
    } catch {
      return new Map();
    }
  }
}

/** Yields each name and its record. Two reads for each name pass over its candidates and claims, however many they are. */
function* readRecords(store: Store, folder: string): Generator<readonly [name: string, text: string]> {
  // "0" follows "/".
  for (let from = `${folder}/`, count = 0; count < schedulesMax; count++) {
    const [first] = readKeys(store, { from, to: `${folder}0`, limit: 1, keysOnly: true });
    if (first === undefined) return;
    const [name = "", rest] = first.key.slice(folder.length + 1).split("/");
    const key = `${folder}/${name}/${scheduleKeys.state}`;
    for (const { value } of readKeys(store, { from: key, to: `${key}\0`, limit: 1, keysOnly: false }))
      yield [unescapeName(name), value];
    from = rest === undefined ? `${first.key}\0` : `${folder}/${name}0`;
  }
}

/** Null if the record is damaged or has a later format. */
function summaryOf(text: string): Summary | null {
  const state = parseState(text);
  if (state === null) return null;
  const isPaused = state.isPaused === true;
  const deadlineMs = isPaused ? null : successDeadlineOf(state);
  return { text, isPaused, nextMs: nextSlotOf(state), successMs: lastSuccessOf(state), deadlineMs };
}

/** One slot may fail. Without a success, the time counts from the oldest slot that the record knows. */
function successDeadlineOf(state: ScheduleState): number | null {
  const { cron, timezone, cursor, active, history, resumedAt = 0, timedAt = 0 } = state;
  const oldestMs = Math.min(cursor, ...[...active, ...history].map(({ slot }) => slot - 1));
  const fromMs = Math.max(lastSuccessOf(state) ?? oldestMs, resumedAt, timedAt);
  const durations = history.flatMap((run) => (run.status === "succeeded" ? run.endedAt - run.startedAt : []));
  try {
    const slots = new Slots(cron, timezone, fromMs);
    const first = slots.next(fromMs);
    const second = first === null ? null : slots.next(first);
    return second === null ? null : second + 2 * Math.max(0, ...durations);
  } catch {
    // The times may be those of a later release.
    return null;
  }
}

/** Any client can write a record, so a time may have another type. */
function secondsOf(atMs: number | null): number | null {
  return atMs !== null && Number.isFinite(atMs) ? atMs / 1_000 : null;
}
