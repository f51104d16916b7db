/**
 * What a replica's state reports of the entries that it applies.
 */

import type { MachineOutcome } from "@quorate/machine";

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
