/**
 * What the parts of a shared machine need of a replica's state, in either format of the log.
 */

import type { Compare } from "@quorate/etcd-api";
import type { ClientError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import type { CommandLedger, MachineOutcome, MigrationQueue, TaskStep, TaskTable } from "@quorate/machine";
import type { StoredEnds } from "./machine-keys.ts";
import type { MachineHead, ReplicaRecord } from "./machine-layout.ts";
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
  /** The replicas that serve the machine. */
  readonly replicas: readonly ReplicaRecord[];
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

/** A checkpoint, and the entries after it. Its methods throw ClientError `machine-stopped`. */
export type LocalState = {
  readonly head: MachineHead;
  /** How many entries the machine has had. */
  readonly position: number;
  readonly ledger: CommandLedger;
  /** Format 1 has none. */
  readonly tasks: TaskTable;
  /** That of the latest command. */
  readonly nowMs: number;
  /** The active version. */
  readonly version: number;
  /** Why this replica's code cannot use the state; null if it can. */
  readonly misfit: ClientError | null;
  readonly migrations: MigrationQueue;
  /** Hold while the store has this head, and while it has this tip. */
  readonly headGuard: Compare;
  readonly tipGuards: readonly Compare[];
  readonly isCheckpointDue: boolean;
  /** Whether commands must wait for a checkpoint. */
  readonly isLogFull: boolean;
  /** Whether an entry is due even without a command. */
  readonly isEntryDue: boolean;
  /** Applies the entries that this state lacks. Resolves to false if it must be loaded instead. */
  resume(ends: StoredEnds, onEntry: EntryListener): Promise<boolean>;
  /** Applies the entry that a watch has reported. */
  take(stored: KeyValue, onEntry: EntryListener): Promise<void>;
  /** Follows a write of the head. Returns false if the state must be loaded instead. */
  follow(storedHead: KeyValue): boolean;
  /** Called when the store has confirmed the state. */
  noteContact(): void;
  /** Returns an error if the first command cannot be logged. */
  prepare(commands: Iterable<EncodedCommand>, attempt: Attempt): PreparedEntry | ClientError;
  /** Returns a copy of the result. The state must have the shape of the newest version. */
  query<Value>(query: (state: never) => Value): Value;
};
