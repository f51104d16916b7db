/**
 * The record of a schedule in the store, and the changes that an operator can make to it. Times are milliseconds since
 * 1970. The dashboard's page runs this file too, so it imports nothing.
 */

/** An attempt that a replica has claimed, or one that waits to be retried. */
export type ActiveRun = {
  readonly slot: number;
  /** From 1. While a retry waits, the number of the attempt that failed. */
  readonly attempt: number;
  readonly replica: string;
  readonly startedAt: number;
  /** The runner's lease in hexadecimal; null while a retry waits. */
  readonly lease: string | null;
  readonly retryAt: number | null;
  /** That of the replica that has started the attempt. Migration: release 0.7.0 did not store it. */
  readonly delivery?: "at-most-once" | "at-least-once";
  /** Its replica aborts the job, and no further attempt follows. */
  readonly isCanceled?: true;
  /** The argument of a stored schedule at the first attempt. */
  readonly argument?: unknown;
};

/** How an attempt ended. `lost`: its replica died or was stopped, so the job may have done any part of its work. */
export type RunStatus = "succeeded" | "failed" | "lost" | "skipped" | "canceled";

/** An attempt that has ended, or slots that were skipped. */
export type PastRun = {
  readonly slot: number;
  /** 0 for skipped slots. */
  readonly attempt: number;
  readonly replica: string;
  readonly startedAt: number;
  readonly endedAt: number;
  readonly status: RunStatus;
  /** The error of a failed attempt, or why slots were skipped; otherwise empty. */
  readonly detail: string;
  /** What the job has returned, with `keepResult`. */
  readonly result?: unknown;
};

/** One attempt of a slot, or slots that were skipped. */
export type ScheduleRun = {
  /** The time for which the run was planned. */
  readonly slot: Date;
  /** The number of the attempt, starting at 1. Skipped slots, and runs that were canceled while they waited, have 0. */
  readonly attempt: number;
  /** The replica that ran the attempt, by its `coordination.replica`. */
  readonly replica: string;
  /** `lost` means that the replica died or was stopped, so the job may have done any part of its work. */
  readonly status: "running" | "succeeded" | "failed" | "lost" | "skipped" | "canceled";
  /** When the attempt started. */
  readonly startedAt: Date;
  /** When the attempt ended, or null while it is running. */
  readonly endedAt: Date | null;
  /** The error of a failed attempt, or the reason why slots were skipped. */
  readonly detail: string;
  /** The JSON value that the job has returned. Only a run that has succeeded with `keepResult` has it. */
  readonly result?: unknown;
  /** The handler's name, for a stored schedule. */
  readonly handler?: string;
};

/** When a schedule runs. `cron` is an expression, an interval such as `@every 90m`, or a date after {@link datePrefix}. */
export type Timing = { readonly cron: string; readonly timezone: string };

/** The slots in `[next, until]` of a timing that was replaced after they had become due. */
export type Backlog = Timing &
  Pick<ScheduleState, "timedAt" | "argument" | "local"> & { readonly next: number; readonly until: number };

/**
 * The local times of a cursor and of the next slot by their writer's time zone data, counted as if they were UTC. It repeats the fields
 * that it describes, which shows whether it is outdated.
 */
export type LocalCursor = {
  readonly timezone: string;
  readonly cursor: number;
  readonly cursorTime: number;
  readonly next: number | null;
  readonly nextTime: number | null;
};

/**
 * Format 1, of declared and of stored schedules. Every change is a compare-and-swap of the whole record. Replicas keep the fields that they do not know, as
 * those of release 557648e do with the optional ones.
 */
export type ScheduleState = Timing & {
  readonly version: 1;
  /** Every slot up to this time is claimed, skipped or in the backlog. It never decreases. */
  readonly cursor: number;
  /** The first slot after the cursor, for readers without a cron library. */
  readonly next: number | null;
  /** Only an expression in a time zone has this. */
  readonly local?: LocalCursor;
  readonly active: readonly ActiveRun[];
  /** Newest first. */
  readonly history: readonly PastRun[];
  /** The end of the latest success that has left the history. Read it with {@link lastSuccessOf}. */
  readonly succeededAt?: number;
  /** No slot is claimed while this is true. {@link formatState} stores it in another way. */
  readonly isPaused?: boolean;
  /** When the latest pause has ended. The slots that it covered were not missed by accident. */
  readonly resumedAt?: number;
  /** The time that retries or missed slots have filled so far. With `overlap: "skip"`, its slots are dropped when those are done. */
  readonly busy?: { readonly from: number; readonly until: number };
  /** The latest request for an extra run. Its slot is never a whole second, as those of an expression are. */
  readonly request?: { readonly slot: number; readonly isClaimed: boolean };
  /** The timing from `reschedule`, and the declaration that it replaces. */
  readonly override?: Timing & { readonly declared: Timing };
  /** What `reschedule` has replaced, and moved the cursor to. A replica keeps the slots of other versions in between. */
  readonly passed?: Position & { readonly until: number };
  /** When `set` or `reschedule` gave the record its timing. Writes that were lost before then include no claim of its slots. */
  readonly timedAt?: number;
  /** The time zone is left from an earlier expression, and was not given with the present interval or date. */
  readonly isZoneKept?: true;
  /** Oldest first. */
  readonly backlog?: readonly Backlog[];
  /** The time that was last read from or written to {@link finishedFolder}. Migration: release 0.6.0 stored none. */
  readonly remembered?: number;
  /** The handler of a stored schedule, and the JSON value that it gets. */
  readonly handler?: string;
  readonly argument?: unknown;
};

/** How far a record was in a timing. */
export type Position = Timing & Pick<ScheduleState, "cursor" | "next" | "local">;

/** A paused record has a cursor that no clock reaches, which also stops the replicas that know nothing of pauses. */
type StoredState = Omit<ScheduleState, "isPaused"> & {
  readonly paused?: Pick<ScheduleState, "cursor" | "next">;
};

const pausedCursor = Date.UTC(9999, 0);
const historyMax = 10;

/** The start of a single date's text. */
export const datePrefix = "@at ";
/** The `version` in a candidate key: the format of its value. */
export const candidateVersion = 3;

/** How long the key `removed` stays, for the replicas that are out of contact. */
export const removalTtlSeconds = 86_400;

/** After the prefix, the start of the keys that `finished-names.ts` describes. */
export const finishedFolder = "finished-schedule/";
/** The guarantees assume that wall clocks agree within this time. */
export const clockAgreementMs = 30_000;

/** The names of a schedule's keys, after `PREFIX schedule/NAME/` or `PREFIX stored-schedule/NAME/`. */
export const scheduleKeys = {
  state: "state",
  /** The start of the keys of the replicas that run the schedule. Those of a stored schedule are under its handler's name. */
  candidates: "candidate/",
  claims: "run/",
  /** Stops the replicas that have declared the schedule before this key's revision. */
  removed: "removed",
  claim: (run: Pick<ActiveRun, "slot" | "attempt">): string => `run/${runId(run)}`,
} as const;

/** Names an attempt in its key, which exists while its runner's lease does. */
export function runId({ slot, attempt }: Pick<ActiveRun, "slot" | "attempt">): string {
  return `${slot}-${attempt}`;
}

/** Converts an attempt to its public form. */
export function toRun(
  run: Omit<PastRun, "status" | "endedAt"> &
    Pick<ScheduleRun, "status"> & { readonly endedAt: number | null },
  handler?: string,
): ScheduleRun {
  const { slot, attempt, replica, status, startedAt, endedAt, detail, result } = run;
  return {
    ...{ slot: new Date(slot), attempt, replica, status, startedAt: new Date(startedAt) },
    ...{ endedAt: endedAt === null ? null : new Date(endedAt), detail },
    ...(result !== undefined && { result }),
    ...(handler !== undefined && { handler }),
  };
}

/** The time of a single date; null for another timing. */
export function dateOf({ cron }: Timing): number | null {
  return cron.startsWith(datePrefix) ? Date.parse(cron.slice(datePrefix.length)) : null;
}

/** Whether two timings are the same. */
export function isSameTiming(one: Timing, other: Timing): boolean {
  return one.cron === other.cron && one.timezone === other.timezone;
}

/**
 * Whether a single date has nothing left to run, so that its record may expire. A record that overrides a recurring declaration
 * must stay, or that declaration would apply again.
 */
export function isFinished(state: ScheduleState): boolean {
  const { next, active, request, override } = state;
  const isSingle = dateOf(state) !== null && dateOf(override?.declared ?? state) !== null;
  const isIdle = active.length === 0 && request?.isClaimed !== false && state.backlog === undefined;
  return isSingle && next === null && isIdle;
}

/** Whether a finished date still needs the write that remembers it and makes its record expire. `lease` is the record's. */
export function mustRetire(state: ScheduleState, lease: bigint): boolean {
  return isFinished(state) && (lease === 0n || state.remembered !== state.cursor);
}

/** The first slot that is neither claimed nor skipped. */
export function nextSlotOf({ backlog, next }: Pick<ScheduleState, "backlog" | "next">): number | null {
  return backlog?.[0]?.next ?? next;
}

/** Format 1 of a key in {@link finishedFolder}. The texts sort in the order of their times, so the store can compare them. */
export function formatFinished(untilMs: number): string {
  return JSON.stringify({ version: 1, until: new Date(untilMs).toISOString() });
}

/** Reverses {@link formatFinished}. Returns null for a text that is damaged or has a later format. */
export function parseFinished(text: string): number | null {
  const untilMs = Date.parse(/^\{"version":1,"until":"([^"]+)"/.exec(text)?.[1] ?? "");
  return Number.isNaN(untilMs) ? null : untilMs;
}

/** Adds an entry to the history. */
export function withPastRun(state: ScheduleState, run: PastRun): ScheduleState {
  const history = [run, ...state.history].slice(0, historyMax);
  const succeededAt = history.some(({ status }) => status === "succeeded") ? null : lastSuccessOf(state);
  return { ...state, history, ...(succeededAt !== null && { succeededAt }) };
}

/** When a run last succeeded; null if the record knows of none. */
export function lastSuccessOf({ history, succeededAt }: ScheduleState): number | null {
  const atMs = history.find(({ status }) => status === "succeeded")?.endedAt ?? succeededAt;
  return atMs !== undefined && isTime(atMs) ? atMs : null;
}

/** Whether a run was requested, rather than named by the expression. */
export function isRequested({ slot }: Pick<ActiveRun, "slot">): boolean {
  return slot % 1_000 !== 0;
}

/** Adds a request for an extra run. Returns the given record if a request is still waiting. */
export function withRequest(state: ScheduleState, nowMs: number): ScheduleState {
  if (state.request?.isClaimed === false) return state;
  const slot = Math.max(Math.floor(nowMs), (state.request?.slot ?? 0) + 1);
  return { ...state, request: { slot: isRequested({ slot }) ? slot : slot + 1, isClaimed: false } };
}

/** Pauses or resumes a schedule. Returns the given record if that changes nothing. */
export function withPause(state: ScheduleState, isPaused: boolean, nowMs?: number): ScheduleState {
  if ((state.isPaused ?? false) === isPaused) return state;
  return { ...state, isPaused, ...(!isPaused && nowMs !== undefined && { resumedAt: Math.floor(nowMs) }) };
}

/**
 * Cancels the running attempts, and drops the waiting retries and a waiting request. Returns the given record if it has none of
 * these.
 */
export function withCancel(state: ScheduleState, replica: string, nowMs: number): ScheduleState {
  const { active, request } = state;
  const waitingRequests = request?.isClaimed === false ? [request] : [];
  if (waitingRequests.length === 0 && active.every(({ isCanceled }) => isCanceled === true)) return state;
  const times = { startedAt: Math.floor(nowMs), endedAt: Math.floor(nowMs) };
  return [...active.filter(({ lease }) => lease === null), ...waitingRequests].reduce<ScheduleState>(
    (before, { slot }) =>
      withPastRun(before, { slot, attempt: 0, replica, ...times, status: "canceled", detail: "" }),
    {
      ...state,
      active: active.flatMap((run) => (run.lease === null ? [] : { ...run, isCanceled: true })),
      ...(request !== undefined && { request: { ...request, isClaimed: true } }),
    },
  );
}

/** The text to store. */
export function formatState({ isPaused, ...state }: ScheduleState): string {
  const { cursor, next } = state;
  const stored: StoredState =
    isPaused === true ? { ...state, cursor: pausedCursor, next: null, paused: { cursor, next } } : state;
  return JSON.stringify(stored);
}

/** Returns null for a text that is damaged or has a later format. */
export function parseState(text: string): ScheduleState | null {
  try {
    const state = fromStored(JSON.parse(text) as StoredState);
    const { override, passed } = state;
    const isValid =
      state.version === 1 &&
      (override === undefined || [override, override.declared].every(isTiming)) &&
      (state.handler === undefined || (typeof state.handler === "string" && isTiming(state))) &&
      isTime(state.cursor) &&
      (passed === undefined || (isTiming(passed) && [passed.cursor, passed.until].every(isTime))) &&
      (state.backlog ?? []).every((each) => isTiming(each) && [each.next, each.until].every(isTime)) &&
      [state, ...(state.backlog ?? [])].every(({ local }) => local === undefined || isLocalCursor(local)) &&
      (state.request === undefined || isTime(state.request.slot));
    return isValid && state.active.every(isRun) && state.history.every(isRun) ? state : null;
  } catch {
    return null;
  }
}

/** Only a paused record is copied, because a copy takes longer than the parsing. */
function fromStored(stored: StoredState): ScheduleState {
  if (stored.paused === undefined) return stored;
  const { paused, ...rest } = stored;
  return { ...rest, cursor: paused.cursor, next: paused.next, isPaused: true };
}

function isRun(run: ActiveRun | PastRun): boolean {
  return [run.slot, run.attempt, run.startedAt].every(Number.isSafeInteger);
}

function isLocalCursor({ cursor, cursorTime, nextTime }: LocalCursor): boolean {
  return [cursor, cursorTime, nextTime ?? 0].every(isTime);
}

function isTime(time: number): boolean {
  return Number.isSafeInteger(time) && !Number.isNaN(new Date(time).getTime());
}

function isTiming({ cron, timezone }: Timing): boolean {
  return typeof cron === "string" && typeof timezone === "string";
}
