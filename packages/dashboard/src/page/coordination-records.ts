/**
 * Reads the keys of the coordination primitives with the client's code, and prepares them for the page. Any client can write
 * these keys, so every text and time is checked again before it is shown.
 */

import {
  type HoldTimes,
  isMutexKey,
  type QueueEntry,
  readCounterKey,
  readHoldTimes,
  readReplica,
  readRequest,
  readRequests,
  timeOf,
  unescapeName,
} from "@quorate/coordination/key-layout";
import { shownText, warningOf } from "@quorate/coordination/schedule-changes";
import {
  type ActiveRun,
  isRequested,
  lastSuccessOf,
  type PastRun,
  parseState,
  type ScheduleState,
  scheduleKeys,
  withCancel,
} from "@quorate/coordination/schedule-state";
import { bytesOf, fromBase64, keyText } from "./bytes.ts";
import type { Group } from "./key-groups.ts";
import type { KeyJson } from "./key-store.ts";

const textLengthMax = 300;
const runsMax = 64;

/** A candidate of a singleton, or a request for permits of a semaphore. */
export type Claim = HoldTimes & {
  readonly replica: string;
  readonly fencingToken: string;
  readonly weight: number;
};

/** Who holds a singleton or semaphore, and who waits, in order. */
export type Queue = {
  readonly holders: readonly Claim[];
  readonly waiters: readonly Claim[];
  /** The lowest limit that a holder names; Infinity if none does. */
  readonly limit: number;
};

/** An attempt to run a slot. Times are milliseconds since 1970, or null if the record has none. */
export type Run = {
  readonly slotMs: number | null;
  readonly attempt: number;
  readonly isRequested: boolean;
  readonly replica: string;
  readonly startedAtMs: number | null;
  readonly endedAtMs: number | null;
  /** `running`, `waiting to retry`, `canceled, waiting for the job`, `lost`, or how a past run ended. */
  readonly status: string;
  readonly detail: string;
  /** What the job has returned, as JSON; empty if that was not kept. */
  readonly result: string;
};

/** The record of a schedule. */
export type Schedule = {
  readonly cron: string;
  readonly timezone: string;
  /** Names the two readings of the times, if they have two. */
  readonly warning: string | null;
  readonly nextMs: number | null;
  readonly lastSuccessMs: number | null;
  readonly isPaused: boolean;
  /** The handler of a stored schedule, and its argument as JSON. Each is empty if there is none. */
  readonly handler: string;
  readonly argument: string;
  /** Whether a requested run has not started yet. */
  readonly hasRequest: boolean;
  /** Whether a cancellation would end or drop a run. */
  readonly isCancelable: boolean;
  readonly active: readonly Run[];
  /** Newest first. */
  readonly history: readonly Run[];
};

/** The newest window of a rate limit. */
export type RateWindow = {
  readonly startMs: number;
  readonly lengthMs: number;
  readonly keys: number;
  readonly credits: number;
};

/** The name that the program gave to the primitive. */
export function nameOfGroup({ name }: Group): string {
  return unescapeName(keyText(name));
}

/** The oldest candidate holds a singleton. */
export function singletonOf({ keys }: Group): Queue {
  const claims = keys.map(entryOf).map((entry) => claimOf(entry, readReplica(entry)));
  return { holders: claims.slice(0, 1), waiters: claims.slice(1), limit: 1 };
}

/** The holders and waiters of a semaphore. */
export function semaphoreOf({ keys }: Group): Queue {
  const entries = keys.map(entryOf);
  const claims = entries.map((entry) => {
    const { replica, owner, weight } = readRequest(entry);
    return claimOf(entry, owner === null ? replica : `owner ${owner}`, weight);
  });
  const held = readRequests(entries).filter(({ isHeld }) => isHeld).length;
  const limit = Math.min(...entries.slice(0, held).map((entry) => readRequest(entry).limit));
  return { holders: claims.slice(0, held), waiters: claims.slice(held), limit };
}

/** Whether the keys of a semaphore are those of a mutex. */
export function isMutex({ keys: [oldest] }: Group): boolean {
  return oldest !== undefined && isMutexKey(entryOf(oldest));
}

/** Null if the record is missing, damaged or in a later format. */
export function stateOf(key: KeyJson | null | undefined): ScheduleState | null {
  return parseState(valueText(key));
}

/** Null if the record is missing, damaged or in a later format. */
export function scheduleOf({ keys }: Group): Schedule | null {
  const state = stateOf(keys.find(({ rest }) => rest === scheduleKeys.state));
  if (state === null) return null;
  const activeRun = (run: ActiveRun): Run => {
    const isAlive = keys.some(({ rest }) => rest === scheduleKeys.claim(run));
    const alive = run.isCanceled === true ? "canceled, waiting for the job" : "running";
    return { ...runOf(run), status: run.lease === null ? "waiting to retry" : isAlive ? alive : "lost" };
  };
  return {
    cron: shownText(textOf(state.cron)),
    timezone: textOf(state.timezone),
    warning: warningOf(state),
    nextMs: timeOf(state.next),
    lastSuccessMs: lastSuccessOf(state),
    isPaused: state.isPaused === true,
    handler: textOf(state.handler),
    argument: jsonOf(state.argument ?? undefined),
    hasRequest: state.request?.isClaimed === false,
    isCancelable: withCancel(state, "", 0) !== state,
    active: state.active.slice(0, runsMax).map(activeRun),
    history: state.history.slice(0, runsMax).map(runOf),
  };
}

/** The handler of a stored schedule, as the record names it. */
export function handlerOf({ keys }: Group): string | undefined {
  return stateOf(keys.find(({ rest }) => rest === scheduleKeys.state))?.handler;
}

/** Whether a running replica declares the schedule. */
export function hasCandidate({ keys }: Group): boolean {
  return keys.some(({ rest }) => rest.startsWith(scheduleKeys.candidates));
}

/** A value as one line of text. */
export function valueLine(key: KeyJson | undefined): string {
  return textOf(valueText(key));
}

/** Null if the group has no window, or more keys than were read. */
export function newestWindowOf({ keys, count }: Group): RateWindow | null {
  const counters = keys.flatMap((key) => {
    const counter = readCounterKey(key.rest);
    return counter === null ? [] : [{ ...counter, credits: Number(valueText(key)) || 0 }];
  });
  const [newest] = counters.toSorted((one, other) => other.startMs - one.startMs);
  if (newest === undefined || count > keys.length) return null;
  const inWindow = counters.filter(
    ({ startMs, lengthMs }) => startMs === newest.startMs && lengthMs === newest.lengthMs,
  );
  // A limited key has one counter for each replica that takes credits.
  const names = new Set(inWindow.map(({ key }) => key));
  return { ...newest, keys: names.size, credits: inWindow.reduce((sum, one) => sum + one.credits, 0) };
}

function entryOf(key: KeyJson): QueueEntry {
  return {
    createRevision: Number(key.create_revision ?? 0),
    json: (): unknown => JSON.parse(valueText(key)),
  };
}

function claimOf(entry: QueueEntry, replica: string, weight = 1): Claim {
  const fencingToken = String(entry.createRevision);
  return { replica: textOf(replica) || "(unknown)", fencingToken, weight, ...readHoldTimes(entry) };
}

function runOf(run: ActiveRun | PastRun): Run {
  const { endedAt, status, detail, result } = run as Partial<PastRun>;
  return {
    slotMs: timeOf(run.slot),
    attempt: run.attempt,
    isRequested: isRequested(run),
    replica: textOf(run.replica),
    startedAtMs: timeOf(run.startedAt),
    endedAtMs: timeOf(endedAt),
    status: textOf(status),
    detail: linesOf(detail),
    result: jsonOf(result),
  };
}

function valueText(key: KeyJson | null | undefined): string {
  return new TextDecoder().decode(fromBase64(key?.value ?? ""));
}

/** One line with invisible characters escaped. An object must never reach `h`, which would take it for an element. */
export function textOf(value: unknown): string {
  return typeof value === "string" ? keyText(bytesOf(value.slice(0, textLengthMax))) : "";
}

function jsonOf(value: unknown): string {
  return textOf(JSON.stringify(value));
}

/** Like {@link textOf}, for an error: its lines stay lines. */
function linesOf(value: unknown): string {
  return typeof value === "string" ? value.slice(0, textLengthMax).split(/\r?\n/).map(textOf).join("\n") : "";
}
