/**
 * Migration: the log entry of a shared machine in format 1, which is only read: the inputs of the commands that one proposer has written together.
 *
 * ```
 *  batch  format, proposer, serial number, time, flag (the state is full), commands as in `machine-format.ts`
 * ```
 */

import { ByteReader } from "@quorate/foundation/record-reader";
import { addedBytes, type Changes, grownBytes } from "./growth.ts";
import { checkFormat, type LoggedCommand, readCommand } from "./machine-format.ts";
import { encodeOutcomes, type MachineOutcome } from "./machine-outcome.ts";
import type { MachineRunner } from "./machine-runner.ts";

export type Batch = {
  readonly proposer: string;
  /** Rises with each batch of the proposer. */
  readonly serial: number;
  /** The proposer's time, in milliseconds since 1970. */
  readonly stampMs: number;
  /** Whether commands that grow the state are rejected. */
  readonly isFull: boolean;
  readonly commands: readonly LoggedCommand[];
};

/** What a batch has done. */
export type AppliedBatch = {
  readonly outcomes: readonly MachineOutcome[];
  /** The index of the first command. The others follow without gaps. */
  readonly firstIndex: number;
  /** An upper bound of the state's growth; in a full state, an estimate that may be negative. */
  readonly grownBytes: number;
};

/** @throws FormatError */
export function decodeBatch(bytes: Uint8Array): Batch {
  const reader = new ByteReader(bytes);
  checkFormat(reader, "batch");
  const [proposer, serial, stampMs, isFull] = [
    reader.exactText(),
    reader.varint(),
    reader.varint(),
    reader.flag(),
  ];
  const commands: LoggedCommand[] = [];
  while (reader.remaining > 0) commands.push(readCommand(reader));
  return { proposer, serial, stampMs, isFull, commands };
}

/**
 * Applies a batch that was written at `revision`; the runner must have all its commands. Returns null for a batch that its proposer had
 * given up, and that a later one has overtaken.
 */
export function applyBatch(runner: MachineRunner, batch: Batch, revision: number): AppliedBatch | null {
  const { ledger } = runner;
  if (batch.serial <= (ledger.lastBatchOf(batch.proposer)?.check ?? 0)) return null;
  ledger.advance(batch.stampMs);
  const firstIndex = Math.max(ledger.index + 1, revision);
  let total = 0;
  const accepts = (changes: Changes): boolean => {
    const bytes = batch.isFull ? grownBytes(changes) : addedBytes(changes);
    if (batch.isFull && bytes > 0) return false;
    total += bytes;
    return true;
  };
  const outcomes = batch.commands.map((command, at) => runner.execute(command, firstIndex + at, accepts));
  ledger.index = firstIndex + outcomes.length - 1;
  ledger.recordBatch(batch.proposer, batch.serial, encodeOutcomes(outcomes));
  return { outcomes, firstIndex, grownBytes: total };
}
