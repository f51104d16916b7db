/**
 * The public interface of `@quorate/machine`. See README.md. Definitions are in `@quorate/machine/define`, which loads none of this.
 */

export { type AppliedBatch, applyBatch, type Batch, decodeBatch, encodeBatch } from "./batch.ts";
export {
  CommandLedger,
  clockSkewMsMax,
  findIdProblem,
  majorityTimeMs,
  outcomeLifetimeMs,
} from "./command-ledger.ts";
export { isInCommand } from "./command-scope.ts";
export { decodeEntry, encodeCommand, encodeEntry } from "./machine-format.ts";
export {
  createStateMachine,
  decodeOutcomes,
  type MachineOutcome,
  MachineRunner,
  messageOf,
} from "./machine-runner.ts";
export { Digest, type Migration } from "./migration.ts";
export { MigrationQueue } from "./migration-queue.ts";
export type {
  Command,
  DurableFlusher,
  DurableState,
  PacedWriter,
  ResultCodec,
  Sidecars,
  SnapshotPurpose,
  SnapshotReader,
  SnapshotWriter,
  StateMachine,
} from "./state-machine.ts";
export { runQuery } from "./transaction.ts";
export { copyValue, readValue, writeValue } from "./value-codec.ts";
