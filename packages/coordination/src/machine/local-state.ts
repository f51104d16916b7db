/**
 * What a replica's state takes from the proposer, and what it reports of the entries that it applies.
 */

import type { MachineOutcome, TaskStep } from "@quorate/machine";
import type { PendingWrite } from "./stored-chunks.ts";

/** A key costs the store and an opening replica about as much as this many bytes. */
export const keyOverheadBytes = 256;
/** No checkpoint is due for a shorter log. */
export const logBytesMin = 256 * 1024;
/** An entry takes no further command after so many bytes or commands. */
export const batchBytesMax = 256 * 1024;
export const batchCommandsMax = 1_000;

/** A command from `encodeCommand`. One without a name and bytes takes its `step`, or does nothing. */
export type EncodedCommand = {
  readonly name: string;
  readonly id: string | undefined;
  readonly bytes: Uint8Array;
  readonly step?: TaskStep;
};

/** A command that has taken effect. */
export type Effect = {
  readonly command: string;
  readonly input: unknown;
  readonly result: unknown;
  readonly index: number;
  readonly nowMs: number;
};

/** An entry that a replica has just applied. Each call decodes its values anew. */
export type AppliedEntry = {
  readonly proposer: string;
  readonly serial: number;
  readonly outcomes: () => readonly MachineOutcome[];
  readonly effects: () => Iterable<Effect>;
};

export type EntryListener = (entry: AppliedEntry) => void;

/** Who proposes an entry, and when. */
export type Attempt = {
  readonly proposer: string;
  readonly serial: number;
  readonly stampMs: number;
};

/**
 * An entry for the first `count` commands. Of all entries that a proposer prepares without applying one of them, at most one can enter
 * the log.
 */
export type PreparedEntry = {
  readonly count: number;
  /** What the commands have thrown, by their positions. */
  readonly thrown: ReadonlyMap<number, unknown>;
  /** The ledger's time is at least this once it has the entry. */
  readonly ledgerMs: number;
  /** Resolves once any parts of the entry are stored, or to null if the log has moved on. Rejects with ClientError. */
  readonly write: Promise<PendingWrite | null>;
};
