/**
 * The rules of a schedule, as a pure function from its record to the next one. Every replica applies them, and the
 * store accepts one result.
 */

import { backoffMs } from "@quorate/foundation";
import {
  earliestNext,
  type MomentChoice,
  positionAt,
  slotsAfter,
  slotsOfBacklog,
  withLocalCursor,
} from "./local-cursor.ts";
import {
  type ActiveRun,
  type Backlog,
  dateOf,
  isRequested,
  isSameTiming,
  nextSlotOf,
  type PastRun,
  type Position,
  runId,
  type ScheduleState,
  type Timing,
  withPastRun,
} from "./schedule-state.ts";
import type { SlotSequence, Slots } from "./slots.ts";

/** The options that decide what runs. `ScheduleOptions` documents them. */
export type ScheduleRules = Timing & {
  /** Whether the timing is the record's override. Otherwise this replica's first write removes any override. */
  readonly isOverride?: boolean;
  readonly slots: Slots;
  readonly delivery: "at-most-once" | "at-least-once";
  readonly missed: "skip" | "latest" | "all";
  /** Whether a late slot runs only on a store that records restores. */
  readonly needsRestoreRecord?: boolean;
  readonly overlap: "skip" | "wait" | "allow";
  readonly graceMs: number;
  readonly attemptsMax: number;
  /** The rules for a timing in the backlog. Throws ClientError `invalid`. */
  readonly rulesOf: (timing: Timing) => ScheduleRules;
};

/** The rules with only those slots that remain after a record's cursor or in a backlog. */
type Rules = Omit<ScheduleRules, "slots"> & { readonly slots: SlotSequence };

/** How an attempt on this replica ended. */
export type RunOutcome = Pick<PastRun, "status" | "detail" | "endedAt" | "result">;

/** A timing that a replica declares, or has declared, with the slots in `(sinceMs, untilMs]`. */
export type Version = Timing & { readonly sinceMs: number; readonly untilMs: number };

/** What one replica knows besides the record. */
export type ReplicaView = {
  readonly replica: string;
  readonly nowMs: number;
  /** A timing that is new to the record has no slots up to this time. */
  readonly sinceMs: number;
  readonly versions?: readonly Version[];
  /** The highest {@link doneUntil} that this replica has seen, which outlives a deletion or a restore of the record. */
  readonly doneMs: number;
  /** Another schedule with this name has done its slots up to this time. */
  readonly finishedMs?: number;
  /** The store may lack the claims of slots up to this time. */
  readonly lostUntilMs?: number;
  /** Whether the store may have been restored without a record of that. */
  readonly hidesRestores?: boolean;
  /** Whether the record has had this replica's expression. Until then the replica writes it. */
  readonly isRegistered: boolean;
  readonly mayClaim: boolean;
  /** How long the due run has waited for room on this replica. That time makes no slot late. */
  readonly waitedMs?: number;
  /** Whether a late slot is left to an older replica, on which it may be waiting for room. */
  readonly leavesLate?: () => boolean;
  /** The lease for a claim. */
  readonly lease: string;
  readonly outcomeOf: (run: ActiveRun) => RunOutcome | null;
  /** Whether the key of an attempt exists. */
  readonly isAlive: (run: ActiveRun) => boolean;
};

/** The next record, with what it ends and starts. If `state` is the given one, nothing is due before `wakeAtMs`. */
export type Step = {
  readonly state: ScheduleState;
  readonly ended: readonly ActiveRun[];
  readonly claimed: ActiveRun | null;
  readonly wakeAtMs: number | null;
};

/** The slots in `(cursor, until]` of the record's own timing, or of one in its backlog. */
type Track = Pick<ScheduleState, "cursor" | "timedAt" | "argument"> & {
  readonly rules: Rules;
  readonly until: number;
  readonly backlog: Backlog | null;
};

/** Who records skipped slots, and when. */
type Recorder = Pick<ReplicaView, "replica" | "nowMs">;

/** How many replaced timings may have slots waiting. */
export const backlogMax = 16;

/** Why the default skips a late slot on etcd. */
export const hiddenRestoreReason = "it was late, and this store records no restore, so it may have run";
const missedReason = "no replica could run it in time";
const finishedReason = "an earlier schedule with this name may have run it";
const pastReason = "its date was past when the times were changed";
const backlogReason = "its times were replaced, and could not be kept";
const overlapReason = "the previous run had not ended";
const lossReason = "a replica that is gone may have run it";
const pauseReason = "the schedule was paused";
/** A shorter run is never taken for a hung one. Before the first success nothing is known of the job, so that limit is longer. */
const hungMsMin = 60_000;
/** A run counts as stuck after this long if no success is recorded to compare it with. */
const firstRunMsMax = 600_000;
/** A longer gap between two runs is an outage. */
const handOverMsMax = 5_000;
/** With `overlap: "allow"`, further slots wait. */
const activeMax = 64;
const ownMoments: MomentChoice = { lateMs: 0, lostMs: 0 };
const retryBackoff = { firstMs: 1_000, maxMs: 60_000 };

/** The record of a schedule that has missed nothing up to `cursor`. */
export function newState({ cron, timezone, slots }: ScheduleRules, cursor: number): ScheduleState {
  return { version: 1, cron, timezone, ...positionAt(slots, cursor), active: [], history: [] };
}

/** Computes a replica's next write. `stored` is null if the schedule is new. */
export function nextStep(stored: ScheduleState | null, given: ScheduleRules, view: ReplicaView): Step {
  const record =
    stored === null ? newState(given, Math.max(view.sinceMs, view.doneMs)) : readLocal(stored, given);
  const known = skipDone(keepRescheduled(record, given, view), given, view);
  const rules = rulesAfter(known, given, view);
  const isOwn = hasTimingOf(known, rules);
  // An override replaces all declarations.
  const versions = known.override === undefined ? (view.versions ?? []) : [];
  const peers = versions.filter((each) => isSameTiming(each, rules));
  const others = versions.filter((each) => !peers.includes(each));
  const sinceMs = Math.min(view.sinceMs, ...peers.map((each) => each.sinceMs));
  const adopted = isOwn ? known : adopt(known, rules, { ...view, sinceMs });
  const before = passDeparted(adopted, known, rules, others);
  let state = before;
  const ended: ActiveRun[] = [];
  for (const run of before.active) {
    if (run.lease === null) continue;
    const outcome = view.outcomeOf(run) ?? (view.isAlive(run) ? null : lost(view.nowMs));
    if (outcome === null) continue;
    ended.push(run);
    const isCanceled = run.isCanceled === true && outcome.status === "lost";
    state = endRun(state, run, isCanceled ? { ...outcome, status: "canceled" } : outcome, rules);
  }
  if (rules.delivery === "at-most-once") state = skipLost(state, rules, view);
  let claimed: ActiveRun | null = null;
  if (view.mayClaim) ({ state, claimed } = claim(state, rules, view));
  const staleAtMs = view.mayClaim && isOwn ? staleAt(state, rules) : Number.POSITIVE_INFINITY;
  const isUnchanged = known === record && state === adopted && view.nowMs < staleAtMs;
  if (stored !== null && isUnchanged && (isOwn || view.isRegistered))
    return {
      state: stored,
      ended,
      claimed,
      wakeAtMs: view.mayClaim ? wakeTime(state, rules, view.nowMs, staleAtMs) : null,
    };
  // A slot that both timings name, and that this step has claimed or skipped, is done.
  const passedMs = state.cursor > before.cursor ? state.cursor - 1 : state.cursor;
  const replaced = isSameTiming(known, rules) ? { ...known, next: null } : known;
  state = keepPassed(withBacklog(state, replaced, passedMs), replaced, passedMs, others, rules, view);
  return { state: withCursor(state, rules.slots, state.cursor), ended, claimed, wakeAtMs: null };
}

/** The first slot after a record's cursor by these rules; null if there is none. */
export function nextAfter(state: ScheduleState, rules: ScheduleRules, nowMs: number): number | null {
  const choice = { lateMs: nowMs - rules.graceMs, lostMs: 0 };
  return slotsAfter(readLocal(state, rules), rules, choice).next(state.cursor);
}

function readLocal(state: ScheduleState, rules: ScheduleRules): ScheduleState {
  if (state.timezone !== rules.slots.zone) return state;
  const own = isSameTiming(state, rules) ? rules : readRules(state, rules);
  return own === null ? state : withLocalCursor(state, own.slots);
}

function rulesAfter(position: Position, rules: ScheduleRules, view: ReplicaView): Rules {
  const { nowMs, waitedMs = 0, doneMs, lostUntilMs = 0 } = view;
  const slots = slotsAfter(position, rules, {
    lateMs: nowMs - waitedMs - rules.graceMs,
    lostMs: rules.delivery === "at-most-once" ? Math.max(doneMs, lostUntilMs) : 0,
  });
  return { ...rules, slots };
}

/**
 * When a replica writes its later moment in place of the record's `next`, which no replica with the writer's time zone data has claimed.
 * Readers would take that slot for a missed one.
 */
function staleAt({ cursor, next }: ScheduleState, { slots, graceMs }: Rules): number {
  const isMoved = slots.zone !== null && next !== null && (slots.next(cursor) ?? next) > next;
  return isMoved ? next + graceMs : Number.POSITIVE_INFINITY;
}

function backlogRules(backlog: Backlog, rules: ScheduleRules): Rules {
  return { ...rules, slots: slotsOfBacklog(backlog, rules.slots) };
}

function withCursor(before: ScheduleState, slots: SlotSequence, cursor: number): ScheduleState {
  const { local: _, ...state } = before;
  return { ...state, ...positionAt(slots, cursor) };
}

/** Gives a record the timing of a replica's declaration, which has missed nothing before it was deployed. */
function adopt(before: ScheduleState, rules: Rules, view: ReplicaView): ScheduleState {
  const { override: _, ...declared } = before;
  const state = { ...(rules.isOverride === true ? before : declared), ...timingOf(rules) };
  if (isSameTiming(before, rules)) return state;
  const cursor = Math.max(state.cursor, view.sinceMs);
  const dateMs = dateOf(rules);
  const isDropped =
    !view.isRegistered &&
    dateMs !== null &&
    dateMs <= cursor &&
    ![...state.active, ...state.history].some(({ slot }) => slot === dateMs) &&
    state.backlog?.some(({ next }) => next === dateMs) !== true;
  return { ...(isDropped ? withSkipped(state, dateMs, dateMs, view, pastReason) : state), cursor };
}

/** The first and the last slot that a version has after a position, up to `untilMs`. */
function spanOf(
  version: Version,
  position: Position,
  untilMs: number,
  rules: Rules,
): { readonly next: number; readonly until: number } | null {
  const [lo, hi] = [Math.max(position.cursor, version.sinceMs), Math.min(untilMs, version.untilMs)];
  const read = lo < hi ? readRules(version, rules) : null;
  const slots = read && slotsAfter(position, read, ownMoments);
  const until = slots?.last(lo, hi) ?? null;
  return until === null ? null : { next: slots?.next(lo) ?? until, until };
}

/** Moves the cursor past the slots of replicas that have left, which nobody else would claim, but past none of this timing. */
function passDeparted(
  state: ScheduleState,
  known: Position,
  rules: Rules,
  others: readonly Version[],
): ScheduleState {
  const departed = others.filter(({ untilMs }) => Number.isFinite(untilMs));
  if (departed.length === 0) return state;
  const untilMs = (rules.slots.next(state.cursor) ?? Number.POSITIVE_INFINITY) - 1;
  const lasts = departed.flatMap(
    (each) =>
      spanOf({ ...each, sinceMs: Math.max(each.sinceMs, state.cursor) }, known, untilMs, rules)?.until ?? [],
  );
  return lasts.length === 0 ? state : { ...state, cursor: Math.max(...lasts) };
}

/**
 * Keeps the slots of other versions that a step has passed since the `known` record. Only one timing gets a backlog for that time,
 * because two could name the same slot. The slots of further ones are recorded as skipped.
 */
function keepPassed(
  passed: ScheduleState,
  known: Position,
  passedMs: number,
  others: readonly Version[],
  rules: Rules,
  recorder: Recorder,
): ScheduleState {
  let state = passed;
  let hasBacklog = known.next !== null && known.next <= passedMs;
  const unrecorded = others.filter((each) => !isSameTiming(each, known));
  for (const same of Map.groupBy(unrecorded, ({ cron, timezone }) => `${cron} ${timezone}`).values()) {
    const spans = same.flatMap((each) => spanOf(each, known, passedMs, rules) ?? []);
    if (same[0] === undefined || spans.length === 0) continue;
    const next = Math.min(...spans.map((span) => span.next));
    const until = Math.max(...spans.map((span) => span.until));
    state = hasBacklog
      ? withSkipped(state, next, until, recorder, backlogReason)
      : { ...state, backlog: [...(state.backlog ?? []), { ...timingOf(same[0]), next, until }] };
    hasBacklog = true;
  }
  return state;
}

/** `reschedule` keeps only the due slots of the record's own timing. This keeps those of the other versions. */
function keepRescheduled(state: ScheduleState, rules: Rules, view: ReplicaView): ScheduleState {
  const { passed, ...rest } = state;
  if (passed === undefined) return state;
  const kept = keepPassed(rest, passed, passed.until, view.versions ?? [], rules, view);
  return kept === rest ? state : kept;
}

function timingOf({ cron, timezone }: Timing): Timing {
  return { cron, timezone };
}

/** Keeps the slots up to `until` that a record had not done before its timing was replaced. */
function withBacklog(state: ScheduleState, replaced: ScheduleState, until: number): ScheduleState {
  const { next, local, timedAt, argument } = replaced;
  if (next === null || next > until) return state;
  const entry = {
    ...{ ...timingOf(replaced), next, until },
    ...(local?.cursor === replaced.cursor && { local }),
    ...(timedAt !== undefined && { timedAt }),
    ...(argument !== undefined && { argument }),
  };
  return { ...state, backlog: [...(state.backlog ?? []), entry] };
}

/**
 * Gives a record another timing from now on. The slots that are due keep their place. Returns null for a date before the present
 * second, or one that the cursor has passed.
 */
export function withTiming(
  state: ScheduleState,
  timing: Timing,
  slots: Slots,
  nowMs: number,
): ScheduleState | null {
  if (isSameTiming(state, timing)) return state;
  const dateMs = dateOf(timing) ?? Number.POSITIVE_INFINITY;
  if (dateMs <= Math.max(state.cursor, nowMs - 1_000)) return null;
  const cursor = Math.max(state.cursor, Math.min(nowMs, dateMs - 1));
  const remaining = slotsAfter(state, { ...timing, slots }, ownMoments);
  return {
    ...withCursor({ ...withBacklog(state, state, cursor), ...timing }, remaining, cursor),
    timedAt: nowMs,
  };
}

/** Skips the slots that a replica knows to be done although the record does not, and the backlog that cannot be run. */
function skipDone(before: ScheduleState, rules: ScheduleRules, view: ReplicaView): ScheduleState {
  let state = before;
  for (const [index, each] of (before.backlog ?? []).toReversed().entries())
    if (index >= backlogMax || !canRun(each, rules))
      state = moveBacklog(withSkipped(state, each.next, each.until, view, backlogReason), each, {
        next: null,
      });
  // A record from a backup lacks the later claims. At-least-once repeats them, because their effects may be gone too.
  const restoredMs = rules.delivery === "at-most-once" ? view.doneMs : 0;
  const untilMs = Math.max(restoredMs, view.finishedMs ?? 0);
  if (state.cursor >= untilMs) return state;
  const own = rulesAfter(
    state,
    isSameTiming(state, rules) ? rules : (readRules(state, rules) ?? rules),
    view,
  );
  const reason = untilMs === view.finishedMs ? finishedReason : lossReason;
  for (const track of tracksOf(state, own)) state = skip(state, track, untilMs, view, reason);
  return withCursor(state, own.slots, untilMs);
}

function canRun(backlog: Backlog, rules: Rules): boolean {
  const read = readRules(backlog, rules);
  return read !== null && backlogRules(backlog, read).slots.next(backlog.next - 1) === backlog.next;
}

function readRules(timing: Timing, { rulesOf }: Rules): ScheduleRules | null {
  try {
    return rulesOf(timing);
  } catch {
    return null;
  }
}

/** The time up to which this timing may lack claims, if the store may lack what was written up to `lostUntilMs`. */
function gapOf({ timedAt = 0 }: Pick<ScheduleState, "timedAt">, lostUntilMs: number): number {
  return timedAt < lostUntilMs ? lostUntilMs : 0;
}

/** Whether a slot or a request may have been claimed in the writes that the store lacks. */
export function mayHaveRun(
  state: ScheduleState,
  run: { readonly slot: number },
  lostUntilMs: number,
): boolean {
  return run.slot <= (isRequested(run) ? lostUntilMs : gapOf(state, lostUntilMs));
}

/** Records what {@link mayHaveRun} as skipped. A clock that is behind skips those slots as they become due. */
function skipLost(before: ScheduleState, rules: Rules, view: ReplicaView): ScheduleState {
  const { replica, nowMs, lostUntilMs = 0 } = view;
  const { request } = before;
  let state = before;
  if (request?.isClaimed === false && mayHaveRun(state, request, lostUntilMs)) {
    const entry = { slot: request.slot, attempt: 0, replica, startedAt: nowMs, ...passedOver(nowMs) };
    state = { ...withPastRun(state, entry), request: { ...request, isClaimed: true } };
  }
  for (const track of state.isPaused === true ? [] : tracksOf(state, rules))
    state = skip(state, track, Math.min(nowMs, gapOf(track, lostUntilMs)), view, lossReason);
  return state;
}

/** The outcome of an attempt that is not started because it {@link mayHaveRun}. */
export function passedOver(endedAt: number): RunOutcome {
  return { status: "skipped", detail: lossReason, endedAt };
}

/** Whether the record says that the schedule runs at the times of these rules. */
export function hasTimingOf(state: ScheduleState, rules: Omit<ScheduleRules, "slots">): boolean {
  return isSameTiming(state, rules) && (state.override === undefined || rules.isOverride === true);
}

/** The time up to which no slot of this record may start again without it. */
export function doneUntil(
  { cursor, active }: ScheduleState,
  { delivery }: Pick<ScheduleRules, "delivery">,
): number {
  if (delivery === "at-most-once") return cursor;
  return Math.min(cursor, ...active.flatMap((run) => (run.delivery === "at-most-once" ? [] : run.slot - 1)));
}

/** Whether a run did not succeed, or slots were missed. A cancellation, and a skip because of an overlap or a pause, were asked for. */
export function isFailure({ status, detail }: { readonly status: string; readonly detail: string }): boolean {
  return (
    status !== "succeeded" &&
    status !== "canceled" &&
    !(status === "skipped" && [overlapReason, pauseReason].some((reason) => detail.startsWith(reason)))
  );
}

/** Whether the latest run, or at least half of the recorded ones, are failures. */
export function isFailing({ history }: ScheduleState): boolean {
  const runs = history.filter((run) => run.status === "succeeded" || isFailure(run));
  const [latest] = runs;
  return (
    latest !== undefined &&
    (isFailure(latest) || (runs.length > 2 && 2 * runs.filter(isFailure).length >= runs.length))
  );
}

/** Whether a run holds up a slot, and has taken over a minute and over twice as long as any recorded success. */
export function isHung(state: ScheduleState, rules: ScheduleRules, nowMs: number): boolean {
  if (state.isPaused === true || !isBlocked(state, rules) || (nextSlotOf(state) ?? nowMs) >= nowMs)
    return false;
  const usualMs = state.history.flatMap((run) =>
    run.status === "succeeded" ? run.endedAt - run.startedAt : [],
  );
  const limitMs = usualMs.length === 0 ? firstRunMsMax : Math.max(hungMsMin, 2 * Math.max(...usualMs));
  return state.active.some(({ lease, startedAt }) => lease !== null && nowMs - startedAt > limitMs);
}

/** The replicas whose latest recorded attempt has failed, the most recent last. They try after the others, in this order. */
export function failedReplicas({ history }: ScheduleState): readonly string[] {
  const attempts = history.filter(({ status }) => status === "failed" || status === "succeeded");
  return [...Map.groupBy(attempts, ({ replica }) => replica)]
    .flatMap(([replica, [latest]]) => (latest?.status === "failed" ? [replica] : []))
    .toReversed();
}

function lost(endedAt: number): RunOutcome {
  return { status: "lost", detail: "", endedAt };
}

function endRun(state: ScheduleState, run: ActiveRun, outcome: RunOutcome, rules: Rules): ScheduleState {
  const { slot, attempt, replica, startedAt } = run;
  const active = state.active.filter((other) => runId(other) !== runId(run));
  const { busy, ...recorded } = withPastRun(state, { slot, attempt, replica, startedAt, ...outcome });
  // Slots that were due before the runs began are missed ones. So are those after a death, whose time nobody knows.
  const skips = rules.overlap === "skip" && outcome.status !== "lost";
  const from = busy && startedAt - busy.until <= handOverMsMax ? busy.from : startedAt;
  const isUndone = outcome.status !== "succeeded" && run.isCanceled !== true;
  if (isUndone && (run.delivery ?? rules.delivery) === "at-least-once" && attempt < rules.attemptsMax) {
    const delayMs = outcome.status === "lost" ? 0 : backoffMs(attempt, retryBackoff);
    // Zero, not this replica's time, which may be ahead of the others'.
    return {
      ...recorded,
      ...(skips && { busy: { from, until: outcome.endedAt + delayMs } }),
      active: [...active, { ...run, lease: null, retryAt: delayMs === 0 ? 0 : outcome.endedAt + delayMs }],
    };
  }
  let rest: ScheduleState = { ...recorded, active };
  if (!skips) return rest;
  if ((firstOf(rest, rules) ?? 0) <= from) return { ...rest, busy: { from, until: outcome.endedAt } };
  for (const track of tracksOf(rest, rules).filter((each) => each.rules.overlap === "skip"))
    rest = skip(rest, track, outcome.endedAt, { replica, nowMs: outcome.endedAt }, overlapReason);
  return rest;
}

type Start = (slot: number, attempt: number, argument?: unknown) => ActiveRun;

function claim(state: ScheduleState, rules: Rules, view: ReplicaView): Pick<Step, "state" | "claimed"> {
  const { replica, nowMs, lease } = view;
  const start: Start = (slot, attempt, argument = state.argument) => ({
    slot,
    attempt,
    replica,
    startedAt: nowMs,
    lease,
    retryAt: null,
    delivery: rules.delivery,
    ...(argument !== undefined && { argument }),
  });
  const retry = retriesOf(state).find(({ retryAt }) => retryAt !== null && retryAt <= nowMs);
  if (retry !== undefined) {
    const claimed = start(retry.slot, retry.attempt + 1, retry.argument);
    return {
      state: { ...state, active: state.active.map((run) => (run === retry ? claimed : run)) },
      claimed,
    };
  }
  const first = firstSlot(state, rules);
  const isDue = first !== null && first <= nowMs;
  const { request } = state;
  // Whichever has waited longer goes first, so that neither can starve the other.
  if (request?.isClaimed === false && !isBlocked(state, rules) && !(isDue && first < request.slot)) {
    const claimed = start(request.slot, 1);
    const active = [...state.active, claimed];
    return { state: { ...state, active, request: { ...request, isClaimed: true } }, claimed };
  }
  const [track] = tracksOf(state, rules);
  return isDue && track !== undefined ? claimSlot(state, track, view, start) : { state, claimed: null };
}

/** Claims or skips the first due slots of a track. */
function claimSlot(
  state: ScheduleState,
  track: Track,
  view: ReplicaView,
  start: Start,
): Pick<Step, "state" | "claimed"> {
  const { missed, graceMs, slots } = track.rules;
  const nowMs = view.nowMs - (view.waitedMs ?? 0);
  const untilMs = Math.min(nowMs, track.until);
  const first = slots.next(track.cursor) ?? untilMs;
  const slot = missed === "all" ? first : (slots.last(track.cursor, untilMs) ?? first);
  const { resumedAt = 0 } = state;
  const skipUntil = (lastMs: number, reason = missedReason): ScheduleState => {
    const paused = skip(state, track, Math.min(lastMs, resumedAt), view, pauseReason);
    const [rest = track] = tracksOf(paused, track.rules);
    return resumedAt < lastMs ? skip(paused, rest, lastMs, view, reason) : paused;
  };
  // A pause only postpones a single date, because no later slot would make up for it.
  const isPostponed = missed === "all" || (track.backlog === null && dateOf(track.rules) !== null);
  if (slot <= resumedAt && !isPostponed) return { state: skipUntil(slot), claimed: null };
  const skipLate = (reason: string): Pick<Step, "state" | "claimed"> => ({
    state: view.leavesLate?.() === true ? state : skipUntil(slot, reason),
    claimed: null,
  });
  if (missed === "skip" && nowMs - slot > graceMs) return skipLate(missedReason);
  const isUnsure = view.hidesRestores === true && track.rules.needsRestoreRecord === true;
  if (isUnsure && nowMs - readySince(state, track, slot) > graceMs) return skipLate(hiddenRestoreReason);
  const claimed = start(slot, 1, track.argument);
  const skipped = slot === first ? state : skipUntil(slot - 1);
  const [rest = track] = tracksOf(skipped, track.rules);
  return { state: { ...moveCursor(skipped, rest, slot), active: [...state.active, claimed] }, claimed };
}

/** No replica can have claimed a slot before this time. A lost run does not count, because it may be from a backup. */
function readySince({ history, resumedAt = 0 }: ScheduleState, { timedAt = 0 }: Track, slot: number): number {
  const delays = history.filter(
    ({ status, startedAt }) => (status === "succeeded" || status === "failed") && startedAt <= slot,
  );
  return Math.max(slot, timedAt, resumedAt, ...delays.map(({ endedAt }) => endedAt));
}

/** The backlog and then the record's own timing, in the order of their slots. */
function tracksOf(state: ScheduleState, rules: Rules): readonly Track[] {
  const replaced = (state.backlog ?? []).map((backlog) => ({
    ...{ ...backlog, backlog },
    ...{ rules: backlogRules(backlog, rules.rulesOf(backlog)), cursor: backlog.next - 1 },
  }));
  return [...replaced, { ...state, rules, until: Number.POSITIVE_INFINITY, backlog: null }];
}

function moveCursor(state: ScheduleState, { backlog, rules }: Track, cursor: number): ScheduleState {
  return backlog === null
    ? { ...state, cursor }
    : moveBacklog(state, backlog, positionAt(rules.slots, cursor));
}

function moveBacklog(
  state: ScheduleState,
  entry: Backlog,
  { next, local }: Pick<Position, "next" | "local">,
): ScheduleState {
  const { backlog: before = [], ...rest } = state;
  const moved =
    next === null || next > entry.until ? [] : [{ ...entry, next, ...(local !== undefined && { local }) }];
  const backlog = before.flatMap((each) => (each === entry ? moved : each));
  return backlog.length === 0 ? rest : { ...rest, backlog };
}

/** Moves a track past its slots up to `untilMs`, and records them as one entry. */
function skip(
  state: ScheduleState,
  track: Track,
  untilMs: number,
  recorder: Recorder,
  reason: string,
): ScheduleState {
  const { cursor, until, rules } = track;
  const last = cursor < untilMs ? rules.slots.last(cursor, Math.min(untilMs, until)) : null;
  if (last === null) return state;
  const first = rules.slots.next(cursor) ?? last;
  return moveCursor(withSkipped(state, first, last, recorder, reason), track, last);
}

function withSkipped(
  state: ScheduleState,
  first: number,
  last: number,
  { replica, nowMs }: Recorder,
  reason: string,
): ScheduleState {
  const detail =
    last === first ? reason : `${reason}; all slots up to ${new Date(last).toISOString()} were skipped`;
  const times = { startedAt: nowMs, endedAt: nowMs };
  return withPastRun(state, { slot: first, attempt: 0, replica, ...times, status: "skipped", detail });
}

function isBlocked({ active }: ScheduleState, { overlap }: Pick<ScheduleRules, "overlap">): boolean {
  return active.length >= (overlap === "allow" ? activeMax : 1);
}

/** The slot that can be claimed next; null if none can. */
function firstSlot(state: ScheduleState, rules: Rules): number | null {
  return state.isPaused === true || isBlocked(state, rules) ? null : firstOf(state, rules);
}

function firstOf(state: ScheduleState, { slots }: Rules): number | null {
  return state.backlog?.[0]?.next ?? slots.next(state.cursor);
}

/** A pause holds back further attempts, unless they belong to a requested run or are in its way. */
function retriesOf({ active, isPaused, request }: ScheduleState): readonly ActiveRun[] {
  return isPaused === true && request?.isClaimed !== false ? active.filter(isRequested) : active;
}

/** The time, past or future, from which a record has a run to claim; infinite if a change must come first. Calculates no slot. */
export function claimableAt(
  state: ScheduleState,
  rules: Pick<ScheduleRules, "overlap">,
  nowMs: number,
): number {
  const { request, isPaused } = state;
  const times = retriesOf(state).map(({ retryAt }) => retryAt);
  if (!isBlocked(state, rules)) {
    if (request?.isClaimed === false) times.push(Math.min(request.slot, nowMs));
    if (isPaused !== true) times.push(state.backlog?.[0]?.next ?? earliestNext(state));
  }
  return Math.min(...times.filter((time) => time !== null));
}

function wakeTime(state: ScheduleState, rules: Rules, nowMs: number, staleAtMs: number): number | null {
  const first = firstSlot(state, rules);
  // A slot that is due and was neither claimed nor skipped is left to another replica.
  const slot = first !== null && first <= nowMs ? rules.slots.next(nowMs) : first;
  const times = [
    ...retriesOf(state).map(({ retryAt }) => retryAt),
    slot,
    Number.isFinite(staleAtMs) ? staleAtMs : null,
  ];
  const due = times.filter((time) => time !== null);
  return due.length === 0 ? null : Math.min(...due);
}
