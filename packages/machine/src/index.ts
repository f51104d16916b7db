/**
 * The public interface of `@quorate/machine`. See README.md. Definitions are in `@quorate/machine/define`, which loads none of this.
 */

export { decodeEntry, encodeEntry } from "./machine-format.ts";
export { createStateMachine, type MachineOutcome, MachineRunner, messageOf } from "./machine-runner.ts";
export type { Migration } from "./migration.ts";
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
