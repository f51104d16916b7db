/**
 * The state, events and effects of a schedule's runner. `runner-step.ts` has the transitions, and `schedule-runner.ts` does the I/O.
 *
 * The runner works in passes, each from `idle` to `idle`:
 *
 * ```
 * idle ─▶ reading ─▶ surveying ─▶ (queueing) ─┬─▶ drafting ─▶ (renewing) ─▶ writing ─▶ confirming
 *   │        └─▶ checking-clock               └─▶ (offering) ─▶ listing ─▶ sleeping
 *   └─▶ loading, preparing
 * ```
 *
 * An operation that fails leads to `backing-off`. A runner that has drained, or whose schedule is over, goes to `ended`.
 */

import type { ClientError } from "@quorate/etcd-client/error";
import type { CandidateView, Claims, Observation } from "./claims.ts";
import type { Draft, PlannedWrite } from "./record-writer.ts";
import type { Turn } from "./run-queue.ts";
import type { RunOutcome, ScheduleRules, Step, Version } from "./schedule-rules.ts";
import type { ActiveRun, PastRun, ScheduleState } from "./schedule-state.ts";
import type { ScheduleKeys } from "./schedule-status.ts";

/** What stays the same for the life of a runner. */
export type RunnerConfig = {
  readonly replica: string;
  readonly subject: string;
  readonly prefix: string;
  /** Rotates the order of the candidates. */
  readonly shift: number;
};

/** What a runner knows. Only `phase` belongs to the present pass. */
export type RunnerState = {
  readonly config: RunnerConfig;
  readonly phase: Phase;
  /** A runner that stops claims nothing, and ends when it has recorded its attempts. */
  readonly isStopping: boolean;
  /** The attempts on this replica, until they have ended here and in the record. */
  readonly attempts: readonly Attempt[];
  readonly claims: Claims;
  /** The time up to which no slot may start again, even if the record is deleted or restored. */
  readonly doneMs: number;
  /** The ID of this replica's latest attempt, if that has failed. */
  readonly ownFailure: string | null;
  /** The ID of the latest attempt that this runner has claimed, and then passed over. */
  readonly unstarted: string | null;
  /** The latest record that was read, whose failures decide the order of the candidates. */
  readonly lastRecord: ScheduleState | null;
  /** The entries that this runner's last write adds to the history, until it is known to be applied. */
  readonly unannounced: readonly PastRun[];
  /** Whether the record has had this replica's timing. */
  readonly isRegistered: boolean;
  /** The number of other candidates at the last plan. */
  readonly rivals: number;
  /** Since when a write has been due, on the monotonic clock. */
  readonly dueSinceMs: number | null;
  /** The number of consecutive passes that have failed. */
  readonly failures: number;
  /** The kind of the latest reported problem, which is not reported again until a write has succeeded. */
  readonly reported: string;
};

/** An attempt on this replica. Its outcome is null while the job runs. */
export type Attempt = { readonly run: ActiveRun; readonly outcome: RunOutcome | null };

/** The one operation whose result the runner needs next. Each comment ends with the events that give that result, besides `failed`. */
export type Phase =
  /** Waits for its share of the event loop: `admitted`. */
  | { readonly name: "idle" }
  /** Waits for the mirror to load: `done`. */
  | { readonly name: "loading" }
  /** Has the source read the history of the name: `done`. */
  | { readonly name: "preparing" }
  /** Reads the record and its rules: `read`, or `over` after a removal. */
  | { readonly name: "reading" }
  /** Compares the clock with the members': `done`. */
  | { readonly name: "checking-clock" }
  /** Collects what a plan needs: `surveyed`, or `over` if the runner is not busy and no step will be due. */
  | { readonly name: "surveying"; readonly reading: Reading; readonly isBusy: boolean }
  /** Requests a turn for a step that claims a run, without waiting for it: `queued`. */
  | {
      readonly name: "queueing";
      readonly situation: Situation;
      readonly planned: Step;
      readonly dueAtMs: number;
    }
  /** Lets the source wait in the runner's place: `over`, or `declined`. */
  | { readonly name: "offering"; readonly wakeAtMs: number | null; readonly rest: Rest }
  /** Lets the source put or delete the candidate key: `done`, or `declined`. */
  | { readonly name: "listing"; readonly rest: Rest }
  /** Waits for the time, or for any news since the pass began: `done`. */
  | { readonly name: "sleeping"; readonly sleepMs: number }
  /** Builds the transaction: `drafted`. */
  | { readonly name: "drafting"; readonly write: PlannedWrite }
  /** Renews the lease before a claim, so that a run starts with its whole TTL: `renewed`. */
  | {
      readonly name: "renewing";
      readonly draft: Draft;
      readonly claimed: ActiveRun;
      readonly checksAccess: boolean;
    }
  /** Sends the transaction: `written`. */
  | { readonly name: "writing"; readonly draft: Draft }
  /** Waits until the mirror shows whichever write has won: `confirmed`. */
  | { readonly name: "confirming"; readonly draft: Draft; readonly hasWon: boolean }
  /** Waits after a failure, or until a stop begins: `done`. */
  | { readonly name: "backing-off"; readonly wasStopping: boolean }
  | { readonly name: "ended" };

/** How a pass without a write ends. */
export type Rest = {
  readonly isListed: boolean;
  readonly sleepMs: number;
  /** The error for a record whose cursor is far in this replica's future. */
  readonly clockError: ClientError | null;
};

/** The record, or null if the mirror has none, with the rules that apply to it. */
export type Reading = Observation & {
  readonly record: ScheduleState | null;
  readonly rules: ScheduleRules;
  /** The store may lack the claims of slots up to this time. */
  readonly lostUntilMs: number;
};

/** The runner's place in the queue of runs. */
export type TurnView = Readonly<Pick<Turn, "sinceMs" | "grantedMs">>;

/** What a plan needs besides the record. `ReplicaView` documents most fields. */
export type Survey = {
  readonly nowMs: number;
  readonly monotonicMs: number;
  readonly sinceMs: number;
  readonly versions: readonly Version[];
  readonly finishedMs: number;
  readonly hidesRestores: boolean;
  /** Whether the source lets this runner start runs. */
  readonly mayClaim: boolean;
  readonly turn: TurnView | null;
};

/** All that a plan depends on besides the runner's state. */
export type Situation = Reading & Survey;

/** What happens to a runner. `stop` and `job-ended` can arrive in any phase, and leave it as it is. */
export type RunnerEvent =
  | { readonly type: "stop" }
  | {
      readonly type: "job-ended";
      readonly run: ActiveRun;
      readonly startedAt: number;
      readonly outcome: RunOutcome;
    }
  | {
      readonly type: "admitted";
      readonly candidate: CandidateView | null;
      readonly isLoaded: boolean;
      readonly loadError: ClientError | null;
      readonly isPrepared: boolean;
    }
  | { readonly type: "read"; readonly reading: Reading; readonly isClockCheckDue: boolean }
  | { readonly type: "surveyed"; readonly survey: Survey }
  | { readonly type: "queued"; readonly turn: TurnView }
  | { readonly type: "drafted"; readonly draft: Draft }
  | { readonly type: "renewed"; readonly observation: Observation }
  | { readonly type: "written"; readonly hasWon: boolean }
  | { readonly type: "confirmed"; readonly keys: ScheduleKeys }
  | { readonly type: "done" | "declined" | "over" }
  | {
      readonly type: "failed";
      readonly error: ClientError;
      readonly candidate: CandidateView | null;
      readonly isLoaded: boolean;
    };

/** What the driver does at once. An effect has no result. */
export type RunnerEffect =
  /** Calls the job, which takes over the runner's turn. */
  | {
      readonly type: "start-job";
      readonly run: ActiveRun;
      readonly rules: ScheduleRules;
      readonly fencingToken: number;
    }
  | { readonly type: "abort-job"; readonly run: ActiveRun; readonly reason: "canceled" | "lost" | "removed" }
  /** Ends the turn of an attempt that is over. */
  | { readonly type: "forget-job"; readonly run: ActiveRun }
  /** Starts or ends the protection of a claim's key from the lease's audit. */
  | { readonly type: "protect-claim" | "release-claim"; readonly name: string }
  | { readonly type: "revoke-lease"; readonly lease: bigint }
  /** Passes a run to `coordination.onRun`. */
  | { readonly type: "announce"; readonly run: PastRun }
  | { readonly type: "report"; readonly error: ClientError }
  | { readonly type: "end-turn" | "abandon-candidate" | "wake" | "stop" };

/** The driver keeps `state`, then carries out `effects` in their order, and then starts the operation of a new phase. */
export type RunnerOutput = { readonly state: RunnerState; readonly effects: readonly RunnerEffect[] };
