/**
 * The public interface of `@quorate/machine`. See README.md. Definitions are in `@quorate/machine/define`, which loads none of this.
 */

export { type AppliedBatch, applyBatch, type Batch, decodeBatch } from "./batch.ts";
export { ChangeBatch, changesBytesMax, queryWithFields, resultBytesMax } from "./change-batch.ts";
export { type DecodedEntry, decodeChangeEntry, encodeChangeEntry } from "./change-entry.ts";
export { ChangeState, type CheckpointReader } from "./change-state.ts";
export {
  CommandLedger,
  clockSkewMsMax,
  findIdProblem,
  idRetentionMsDefault,
  lifetimeOf,
  majorityTimeMs,
  outcomeLifetimeMs,
} from "./command-ledger.ts";
export {
  describeFields,
  describeUnfilled,
  emptyPlan,
  type FieldPlan,
  findPassedOn,
  isPlanDue,
  plannerOf,
  startFields,
  type Unfilled,
} from "./field-plan.ts";
export { type Field, fieldsOf } from "./initial-fields.ts";
export { type LoggedError, logError, reviveError } from "./logged-error.ts";
export { decodeEntry, encodeCommand, encodeEntry, StateDecoder } from "./machine-format.ts";
export { decodeOutcomes, type MachineOutcome, messageOf, type Rejection } from "./machine-outcome.ts";
export { createStateMachine, MachineRunner } from "./machine-runner.ts";
export { Digest, Migration, stepSizeMax } from "./migration.ts";
export { MigrationQueue } from "./migration-queue.ts";
export {
  type ComparisonEntry,
  type ComparisonState,
  DifferenceError,
  OutcomeComparison,
  type Topic,
} from "./outcome-comparison.ts";
export { readText } from "./short-text.ts";
export { contextWithoutTasks } from "./tasks/command-context.ts";
export { DueQueue } from "./tasks/due-queue.ts";
export { describeFailure } from "./tasks/failure-texts.ts";
export {
  claimMs,
  handlerMs,
  idOf,
  isOrdered,
  isRetry,
  kindOf,
  type Task,
  type TaskKind,
  taskBytes,
} from "./tasks/task.ts";
export { type Claim, retryAfterMs, TaskDraft, type TaskStep } from "./tasks/task-draft.ts";
export { TaskTable } from "./tasks/task-table.ts";

export { runQuery } from "./transaction.ts";
export { copyValue, Encoder, isPrimitive, readValue, writePrimitive, writeValue } from "./value-codec.ts";
