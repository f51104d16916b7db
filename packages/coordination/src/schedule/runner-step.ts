/**
 * What one replica decides about one schedule, as a pure function from a state and an event to the next state and its effects.
 *
 * There is no elected scheduler: any replica may claim a slot by compare-and-swap when its own clock says so. A failed
 * transaction costs a log entry too, so each waits a little for the candidates before it. That order decides the cost, and moves the
 * work away from a replica where it has failed.
 *
 * Invariants:
 * 1. A job starts only when the mirror shows a claim that this runner has sent, and once per claim. So a lost response neither drops
 *    nor repeats it.
 * 2. A claim is sent only with a granted turn, and before a stop.
 * 3. A runner has one write at a time, which compares the revision of the record that it was planned from.
 */

import { isDeepStrictEqual } from "node:util";
import { ClientError } from "@quorate/etcd-client/error";
import { explain } from "../errors.ts";
import {
  type CandidateView,
  claimsOf,
  hasClaim,
  noClaims,
  type Observation,
  takeGranted,
  withClaim,
} from "./claims.ts";
import type { Draft } from "./record-writer.ts";
import type {
  Attempt,
  Phase,
  Reading,
  Rest,
  RunnerConfig,
  RunnerEffect,
  RunnerEvent,
  RunnerOutput,
  RunnerState,
  Situation,
  TurnView,
} from "./runner-state.ts";
import {
  claimableAt,
  doneUntil,
  failedReplicas,
  hasTimingOf,
  hiddenRestoreReason,
  mayHaveRun,
  nextStep,
  passedOver,
  type ReplicaView,
  type Step,
} from "./schedule-rules.ts";
import {
  type ActiveRun,
  dateOf,
  mustRetire,
  type PastRun,
  runId,
  type ScheduleState,
  scheduleKeys,
} from "./schedule-state.ts";
import type { ScheduleKeys } from "./schedule-status.ts";

type EventOf<Type> = Extract<RunnerEvent, { readonly type: Type }>;
type PhaseOf<Name> = Extract<Phase, { readonly name: Name }>;

/** The longest sleep, after which a change of the wall clock is noticed. */
export const sleepMsMax = 30_000;
/** A cursor that is further in the future is reported. */
const clockSkewMsMax = 60_000;
/** The wait for each earlier candidate, up to `ranksMax`. Together they are less than the shortest interval, a second. */
const rankDelayMs = 250;
const ranksMax = 3;

/** The state of a new runner, which takes over `doneMs` and `ownFailure` from the schedule's last runner on this replica. */
export function newRunnerState(config: RunnerConfig, doneMs: number, ownFailure: string | null): RunnerState {
  return {
    config,
    phase: { name: "idle" },
    isStopping: false,
    attempts: [],
    claims: noClaims,
    doneMs,
    ownFailure,
    unstarted: null,
    lastRecord: null,
    unannounced: [],
    isRegistered: false,
    rivals: 0,
    dueSinceMs: null,
    failures: 0,
    reported: "",
  };
}

/** Applies one event. Throws if the event is not a result of the state's phase. */
export function step(state: RunnerState, event: RunnerEvent): RunnerOutput {
  switch (event.type) {
    case "stop":
      return { state: { ...state, isStopping: true }, effects: [] };
    case "job-ended":
      return noteOutcome(state, event);
    case "admitted":
      return beginPass({ ...state, claims: claimsOf(state.claims, event.candidate) }, event);
    case "read":
      return followRecord(state, event);
    case "surveyed":
      return plan(state, { ...phaseOf(state, "surveying").reading, ...event.survey });
    case "queued":
      return planWithTurn(state, phaseOf(state, "queueing"), event.turn);
    case "declined":
      return state.phase.name === "offering"
        ? enter(state, { name: "listing", rest: state.phase.rest })
        : sleep(state, phaseOf(state, "listing").rest);
    case "drafted":
      return beginWrite(state, event.draft);
    case "renewed":
      return sendClaim(state, phaseOf(state, "renewing"), event.observation);
    case "written":
      return noteWrite(state, phaseOf(state, "writing").draft, event.hasWon);
    case "confirmed":
      return endWrite(state, phaseOf(state, "confirming").draft, event.keys);
    case "done":
      return state.phase.name === "backing-off" ? enter(state, { name: "idle" }) : endPass(state);
    case "over":
      return end(state);
    case "failed":
      return fail(state, event);
  }
}

/** Whether the next pass may lead to a job's start, and so goes before those of other schedules. */
export function isUrgent(state: RunnerState, candidate: CandidateView | null): boolean {
  return hasUnseen(state) || (state.attempts.length === 0 && rankOf(state, candidate) === 0);
}

/** Whether the mirror shows the write that has won, or why this one has lost. */
export function isConfirmed(
  { draft, hasWon }: PhaseOf<"confirming">,
  { keys, candidate }: Observation,
): boolean {
  const isUnlisted = !hasWon && draft.wasListed && candidate?.isListed !== true;
  return (
    revisionOf(keys, scheduleKeys.state) !== draft.modRevision ||
    revisionOf(keys, scheduleKeys.removed) !== draft.removal ||
    isUnlisted
  );
}

// --- Passes

function beginPass(state: RunnerState, event: EventOf<"admitted">): RunnerOutput {
  const { candidate, isLoaded, loadError, isPrepared } = event;
  if (isLoaded && isPrepared) return enter(state, { name: "reading" });
  if (state.isStopping) return enter(state, { name: "ended" });
  if (loadError === null) return enter(state, { name: isLoaded ? "preparing" : "loading" });
  return fail(state, { error: explain(loadError, state.config.subject), candidate, isLoaded });
}

function endPass(state: RunnerState, effects: readonly RunnerEffect[] = []): RunnerOutput {
  return { state: { ...state, phase: { name: "idle" }, failures: 0 }, effects };
}

function sleep(state: RunnerState, { sleepMs, clockError }: Rest): RunnerOutput {
  const sleeping = enter(state, { name: "sleeping", sleepMs });
  return clockError === null ? sleeping : reportOnce(sleeping.state, "clock", clockError);
}

/** Stops without another write. Only a removed schedule still has attempts. */
function end(state: RunnerState): RunnerOutput {
  return enter(state, { name: "ended" }, [
    ...state.attempts.map(({ run }) => ({ type: "abort-job", run, reason: "removed" }) as const),
    ...state.claims.owned.map((name) => ({ type: "release-claim", name }) as const),
    { type: "stop" },
  ]);
}

function fail(
  before: RunnerState,
  { error, candidate, isLoaded }: Omit<EventOf<"failed">, "type">,
): RunnerOutput {
  const { code } = error;
  const isLeaseLost = code === "lease-not-found" || code === "lease-lost";
  // An outage matters only once something is due.
  const matters = !isLeaseLost && (code !== "no-quorum" || before.dueSinceMs !== null || !isLoaded);
  const reported = matters ? reportOnce(before, code, error) : { state: before, effects: [] };
  const effects: RunnerEffect[] = [...reported.effects];
  if (isLeaseLost) effects.push({ type: "abandon-candidate" });
  // A record that cannot be read or run must not hold up the others.
  if ((code === "invalid" || code === "permission-denied") && !hasUnseen(before))
    effects.push({ type: "end-turn" });
  const claims = claimsOf(before.claims, isLeaseLost ? null : candidate);
  const state = { ...reported.state, claims, failures: before.failures + 1 };
  if (isDrained(state)) return enter(state, { name: "ended" }, effects);
  return enter(state, { name: "backing-off", wasStopping: state.isStopping }, effects);
}

// --- Attempts

/** Brings the attempts on this replica in line with the record. */
function followRecord(before: RunnerState, { reading, isClockCheckDue }: EventOf<"read">): RunnerOutput {
  const { record } = reading;
  // The write may have been applied although its response was lost.
  const announced = announceWritten(
    { ...before, lastRecord: record ?? before.lastRecord },
    (run) => record?.history.some((each) => isDeepStrictEqual(each, run)) === true,
  );
  const ended = endAttempts(announced.state, reading);
  const { state, effects: starts } = startAttempts(ended.state, reading);
  const effects = [...announced.effects, ...ended.effects, ...starts];
  if (isDrained(state)) return enter(state, { name: "ended" }, effects);
  if (isClockCheckDue) return enter(state, { name: "checking-clock" }, effects);
  return enter(state, { name: "surveying", reading, isBusy: isBusy(state) }, effects);
}

/** Aborts the jobs that the record has canceled or taken from this replica, and forgets the attempts that are over. */
function endAttempts(state: RunnerState, { record, keys }: Reading): RunnerOutput {
  const effects: RunnerEffect[] = [];
  const attempts: Attempt[] = [];
  for (const attempt of state.attempts) {
    const { run, outcome } = attempt;
    const recorded = record?.active.find((each) => attemptOf(state, each) === attempt);
    if (recorded?.isCanceled === true) effects.push({ type: "abort-job", run, reason: "canceled" });
    if (outcome === null && (recorded === undefined || !keys.has(scheduleKeys.claim(run))))
      effects.push({ type: "abort-job", run, reason: "lost" });
    if (recorded !== undefined || outcome === null) attempts.push(attempt);
    else effects.push({ type: "forget-job", run });
  }
  return { state: { ...state, attempts }, effects };
}

/** Starts the attempts whose claims have appeared in the mirror. */
function startAttempts(state: RunnerState, reading: Reading): RunnerOutput {
  const { record, rules, keys, lostUntilMs } = reading;
  const { claims, granted, released } = takeGranted(state.claims, reading, record?.active ?? []);
  const effects: RunnerEffect[] = released.map((name) => ({ type: "release-claim", name }));
  const attempts = [...state.attempts];
  let { unstarted } = state;
  for (const run of granted) {
    if (record === null || run.isCanceled === true || isLocal(state, run)) continue;
    // The claim was sent before this replica knew of the loss.
    if (rules.delivery === "at-most-once" && mayHaveRun(record, run, lostUntilMs)) {
      unstarted = runId(run);
      continue;
    }
    const fencingToken = keys.get(scheduleKeys.claim(run))?.createRevision ?? 0;
    attempts.push({ run, outcome: null });
    effects.push({ type: "start-job", run, rules, fencingToken });
  }
  return { state: { ...state, claims, attempts, unstarted }, effects };
}

function noteOutcome(state: RunnerState, { run, startedAt, outcome }: EventOf<"job-ended">): RunnerOutput {
  const ended = attemptOf(state, run);
  const attempts = state.attempts.map((each) => (each === ended ? { run, outcome } : each));
  const effects: RunnerEffect[] = [{ type: "wake" }];
  if (outcome.status !== "lost") effects.push({ type: "announce", run: { ...run, startedAt, ...outcome } });
  return {
    state: { ...state, attempts, ownFailure: outcome.status === "failed" ? runId(run) : null },
    effects,
  };
}

// --- Plans

function plan(before: RunnerState, situation: Situation): RunnerOutput {
  // A listener that the effects of this pass have called may have begun a stop.
  if (isDrained(before)) return enter(before, { name: "ended" });
  const { record, rules, candidate, nowMs, turn } = situation;
  const rivals = candidate?.others.length ?? 0;
  // A replica that has left may have put an earlier expression back with its last run.
  const staysRegistered = before.isRegistered && (rivals >= before.rivals || before.isStopping);
  const state = {
    ...before,
    rivals,
    isRegistered: staysRegistered || (record !== null && hasTimingOf(record, rules)),
    // Never in the future, so that deleting the record still undoes a clock's jump ahead.
    doneMs: Math.min(nowMs, Math.max(before.doneMs, record === null ? 0 : doneUntil(record, rules))),
  };
  let planned: Step;
  try {
    planned = nextStep(record, rules, viewOf(state, situation));
  } catch (cause) {
    // `doneMs` must outlast a record that cannot be run.
    return fail(state, { error: explain(cause, state.config.subject), candidate, isLoaded: true });
  }
  if (planned.claimed === null) return act(state, situation, planned, turn?.grantedMs === null);
  const dueAtMs = Math.min(nowMs, record === null ? planned.claimed.slot : claimableAt(record, rules, nowMs));
  return enter(state, { name: "queueing", situation, planned, dueAtMs });
}

/** A step claims a run only if the runner's turn is granted. */
function planWithTurn(
  state: RunnerState,
  { situation, planned }: PhaseOf<"queueing">,
  turn: TurnView,
): RunnerOutput {
  const { record, rules } = situation;
  const allowed =
    turn.grantedMs === null
      ? nextStep(record, rules, { ...viewOf(state, situation), mayClaim: false })
      : planned;
  return act(state, { ...situation, turn }, allowed, false);
}

function viewOf(state: RunnerState, situation: Situation): ReplicaView {
  const { attempts, claims, doneMs, isRegistered } = state;
  const { rules, keys, candidate, nowMs, sinceMs, versions, finishedMs, lostUntilMs, hidesRestores } =
    situation;
  // A job that ignores its aborted signal still overlaps with the next one.
  const isFree = rules.overlap === "allow" || attempts.every(({ outcome }) => outcome !== null);
  // The write that records a failure leaves the next slot to the others.
  const yields = attempts.some(({ outcome }) => outcome?.status === "failed") && state.rivals > 0;
  return {
    replica: state.config.replica,
    nowMs,
    sinceMs,
    versions,
    finishedMs,
    doneMs,
    lostUntilMs,
    hidesRestores,
    isRegistered,
    mayClaim: isFree && !yields && !state.isStopping && situation.mayClaim,
    waitedMs: waitedMs(situation),
    leavesLate: () => candidate?.hasElder ?? true,
    lease: candidate?.lease.id.toString(16) ?? "",
    outcomeOf: (run) =>
      attemptOf(state, run)?.outcome ?? (runId(run) === state.unstarted ? passedOver(nowMs) : null),
    // A restored backup can bring back a claim whose job has long ended.
    isAlive: (run) =>
      keys.has(scheduleKeys.claim(run)) && (isLocal(state, run) || !hasClaim(claims, keys, run)),
  };
}

/** Only the time under the present lease counts. Before it, the store may have been restored without a record of that. */
function waitedMs({ turn, candidate, nowMs }: Situation): number {
  if (turn === null || candidate === null) return 0;
  return Math.max(0, (turn.grantedMs ?? nowMs) - Math.max(turn.sinceMs, candidate.sinceMs));
}

/** Writes a step, or waits. `leavesQueue` ends a turn that still waits, and is not needed. */
function act(before: RunnerState, situation: Situation, planned: Step, leavesQueue: boolean): RunnerOutput {
  const { record, rules, keys, candidate, monotonicMs, turn } = situation;
  const next = withExpiry(planned, situation);
  const hasWrite = next.state !== record;
  // A granted turn also covers the writes that claim nothing, which bounds the number of a handler's runners.
  const returnsTurn = !hasWrite && turn !== null && turn.grantedMs !== null && !hasUnseen(before);
  const effects: readonly RunnerEffect[] = leavesQueue || returnsTurn ? [{ type: "end-turn" }] : [];
  if (!hasWrite) {
    const state = { ...before, dueSinceMs: null };
    const rest = restOf(state, situation, next, Number.POSITIVE_INFINITY);
    const { wakeAtMs } = next;
    return enter(
      state,
      isBusy(state) ? { name: "listing", rest } : { name: "offering", wakeAtMs, rest },
      effects,
    );
  }
  const state = { ...before, dueSinceMs: before.dueSinceMs ?? monotonicMs };
  const waitMs = state.dueSinceMs + delayOf(state, situation, next) - monotonicMs;
  // The record of a date expires, so a late write that creates it could run the date again. The candidate key guards it.
  const needsListing = next.claimed !== null || (record === null && dateOf(rules) !== null);
  if (waitMs > 0 || (needsListing && candidate?.isListed !== true))
    return enter(state, { name: "listing", rest: restOf(state, situation, next, waitMs) }, effects);
  const [modRevision, removal] = [
    revisionOf(keys, scheduleKeys.state),
    revisionOf(keys, scheduleKeys.removed),
  ];
  return enter(
    state,
    { name: "drafting", write: { step: next, before: record, rules, modRevision, removal } },
    effects,
  );
}

/** A cancellation can finish a single date, whose record then still needs its lease. */
function withExpiry(planned: Step, { record, rules, keys }: Reading): Step {
  if (planned.state !== record) return planned;
  const mustExpire =
    mustRetire(record, keys.get(scheduleKeys.state)?.lease ?? 0n) && hasTimingOf(record, rules);
  return mustExpire ? { ...planned, state: { ...record } } : planned;
}

/** How long this replica leaves a step to the candidates before it. */
function delayOf(state: RunnerState, { rules, candidate }: Reading, { ended }: Step): number {
  // No other replica would write this.
  if (!state.isRegistered || ended.some((run) => attemptOf(state, run) !== undefined)) return 0;
  const delayMs =
    rules.missed === "skip" ? Math.min(rankDelayMs, rules.graceMs / (ranksMax + 1)) : rankDelayMs;
  return Math.min(ranksMax, rankOf(state, candidate)) * delayMs;
}

function rankOf({ config, lastRecord, ownFailure }: RunnerState, candidate: CandidateView | null): number {
  if (candidate === null) return ranksMax;
  // Processes that share a data directory may share a name, and then the record does not tell which of them has failed.
  const hasFailed = ownFailure !== null && lastRecord?.history.some((run) => runId(run) === ownFailure);
  if (hasFailed === true && candidate.rivals.includes(config.replica)) return ranksMax;
  return candidate.rank(lastRecord === null ? [] : failedReplicas(lastRecord), config.shift);
}

function restOf({ config }: RunnerState, { candidate, nowMs }: Situation, next: Step, waitMs: number): Rest {
  const dueInMs = Math.min(waitMs, (next.wakeAtMs ?? Number.POSITIVE_INFINITY) - nowMs);
  return {
    isListed: candidate?.isListed ?? false,
    // A step that is due waits for the owner's listing.
    sleepMs: waitMs <= 0 ? sleepMsMax : Math.min(sleepMsMax, dueInMs),
    clockError: next.state.cursor - nowMs > clockSkewMsMax ? futureError(config, next.state) : null,
  };
}

// --- Writes

function beginWrite(state: RunnerState, draft: Draft): RunnerOutput {
  const { state: next, claimed } = draft.step;
  if (claimed === null) return send(state, draft);
  // A date must not run unless its name can be remembered. A declaration has checked this at its start.
  const checksAccess = next.handler !== undefined && dateOf(next) !== null;
  return enter(state, { name: "renewing", draft, claimed, checksAccess });
}

/** Drops a claim if the record has changed, or a stop has begun, during the renewal. */
function sendClaim(
  state: RunnerState,
  { draft, claimed }: PhaseOf<"renewing">,
  observation: Observation,
): RunnerOutput {
  if (revisionOf(observation.keys, scheduleKeys.state) !== draft.modRevision || state.isStopping)
    return endPass(state);
  const name = scheduleKeys.claim(claimed);
  const claims = withClaim(state.claims, claimed, observation);
  return send(
    { ...state, claims },
    draft,
    state.claims.owned.includes(name) ? [] : [{ type: "protect-claim", name }],
  );
}

function send(state: RunnerState, draft: Draft, effects: readonly RunnerEffect[] = []): RunnerOutput {
  const unannounced = draft.step.state.history.filter(
    (run) => run.status !== "succeeded" && run.status !== "failed" && !draft.before?.history.includes(run),
  );
  return enter({ ...state, unannounced }, { name: "writing", draft }, effects);
}

function noteWrite(before: RunnerState, draft: Draft, hasWon: boolean): RunnerOutput {
  // The history of the name may have changed.
  if (!hasWon && draft.before === null) return enter(before, { name: "preparing" });
  const { state, effects } = announceWritten(before, () => hasWon);
  return enter({ ...state, reported: "" }, { name: "confirming", draft, hasWon }, effects);
}

/** The repetition of a write that has won loses too, so only the record shows whose lease it has. */
function endWrite(state: RunnerState, { lease, modRevision }: Draft, keys: ScheduleKeys): RunnerOutput {
  const stored = keys.get(scheduleKeys.state);
  const isUnused =
    lease !== 0n && stored !== undefined && stored.modRevision > modRevision && stored.lease !== lease;
  return endPass(state, isUnused ? [{ type: "revoke-lease", lease }] : []);
}

// --- Reports

function announceWritten(state: RunnerState, isWritten: (run: PastRun) => boolean): RunnerOutput {
  const written = state.unannounced.filter(isWritten);
  const effects: RunnerEffect[] = [];
  for (const run of written.toReversed()) {
    if (run.status === "skipped") effects.push({ type: "report", error: skippedError(state.config, run) });
    effects.push({ type: "announce", run });
  }
  return {
    state: { ...state, unannounced: state.unannounced.filter((run) => !written.includes(run)) },
    effects,
  };
}

function reportOnce(state: RunnerState, kind: string, error: ClientError): RunnerOutput {
  return {
    state: { ...state, reported: kind },
    effects: kind === state.reported ? [] : [{ type: "report", error }],
  };
}

function skippedError({ subject }: RunnerConfig, { slot, detail }: PastRun): ClientError {
  return new ClientError(
    "skipped",
    `${subject} skipped the slot ${new Date(slot).toISOString()}: ${detail}`,
    {
      remedy: detail.startsWith(hiddenRestoreReason)
        ? 'call runNow() if the work is still needed; to run late slots, use members of Quorate, or set missed: "latest" and accept a second run after a restore'
        : "call runNow() if the work is still needed",
    },
  );
}

function futureError({ subject, prefix }: RunnerConfig, { cursor, history }: ScheduleState): ClientError {
  const text = `${subject} is claimed up to ${new Date(cursor).toISOString()}, which is in this replica's future`;
  const remedy = `check the clocks of this replica and of ${history[0]?.replica ?? "the others"}; to start afresh, delete the key ${prefix}${scheduleKeys.state}`;
  return new ClientError("failed-precondition", text, { remedy });
}

// --- Queries

function enter(state: RunnerState, phase: Phase, effects: readonly RunnerEffect[] = []): RunnerOutput {
  return { state: { ...state, phase }, effects };
}

function phaseOf<Name extends Phase["name"]>({ phase }: RunnerState, name: Name): PhaseOf<Name> {
  if (phase.name !== name) throw new Error(`a schedule's runner is ${phase.name}, not ${name}`);
  return phase as PhaseOf<Name>;
}

/** Whether this replica has an attempt with that slot and number, under any lease. */
function isLocal({ attempts }: RunnerState, run: ActiveRun): boolean {
  return attempts.some((each) => runId(each.run) === runId(run));
}

function attemptOf({ attempts }: RunnerState, { slot, attempt, lease }: ActiveRun): Attempt | undefined {
  return attempts.find(({ run }) => run.slot === slot && run.attempt === attempt && run.lease === lease);
}

function hasUnseen({ claims }: RunnerState): boolean {
  return claims.unseen.length > 0;
}

function isBusy(state: RunnerState): boolean {
  return state.attempts.length > 0 || hasUnseen(state);
}

function isDrained(state: RunnerState): boolean {
  return state.isStopping && !isBusy(state);
}

function revisionOf(keys: ScheduleKeys, name: string): number {
  return keys.get(name)?.modRevision ?? 0;
}
