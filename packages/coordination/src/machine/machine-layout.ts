/**
 * The keys of a shared machine, under `PREFIX/machine/NAME/`. The dashboard's page runs this file too, so it imports nothing.
 *
 * | key | value |
 * |---|---|
 * | `changes/ENTRY/N` | a part of a large entry |
 * | `checkpoint/ID/N` | a chunk of the state after some entry |
 * | `head` | a {@link MachineHead} as JSON |
 * | `log/ENTRY` | an entry of `change-entry.ts`, or a zero byte and the number of its parts |
 * | `pass` | empty: it is written when a writer gives up its turn |
 * | `running/peer/ID` | leased: a {@link ReplicaRecord} as JSON |
 * | `running/request` | leased: an {@link ActivationRequest} as JSON |
 * | `tip` | the latest `ENTRY` |
 * | `turn/ID` | a {@link TurnRecord} as JSON: a writer that waits |
 *
 * `ENTRY` is `POSITION-PROPOSER-SERIAL`, so names alone give the order, and an import keeps it. An entry is written only if the tip is
 * that of the state on which its commands have run. Positions repeat after a restore, but names never do.
 *
 * Migration: release 0.7.0 has stored format 1, whose log has the commands' inputs. It is only read and converted. These keys differ:
 *
 * | key | value |
 * |---|---|
 * | `log/EPOCH/NAME` | a batch of `batch.ts`. The order of the batches is that of their revisions |
 * | `running/replica/ID` | leased: the record of a replica of 0.7.0, which prevents the conversion |
 * | `tip` | `PROPOSER-SERIAL` of the latest batch. The key's `version` counts the batches |
 */

/** A state that is larger at a checkpoint may no longer grow. */
export const stateBytesMax = 64 * 1024 * 1024;

/** The limit of a machine's IDs and their outcomes, unless a replica's memory sets a lower one. It is that of `command-ledger.ts`. */
export const idBytesMax = 64 * 1024 * 1024;

/** A timer or an effect is overdue if it has been due for this long. */
export const overdueMs = 10_000;

/** The keys, and the prefixes of keys, after a machine's prefix. */
export const machineKeys = {
  parts: "changes/",
  checkpoints: "checkpoint/",
  head: "head",
  log: "log/",
  pass: "pass",
  running: "running/",
  replicas: "running/peer/",
  formerReplicas: "running/replica/",
  request: "running/request",
  tip: "tip",
  turns: "turn/",
} as const;

/** The stored chunks of a state. */
export type Checkpoint = {
  /** Names the chunks. It differs for each writer. */
  readonly id: string;
  readonly chunks: number;
  /** The size of all chunks, and of the part that is the state. The rest is the outcomes of recent commands. */
  readonly bytes: number;
  readonly stateBytes: number;
  /** An estimate of the state's size in memory. Release 0.7.0 writes none. */
  readonly heapBytes: number;
  /** Of all chunks; from release 0.7.0, of the state. */
  readonly digest: string;
};

/** Sums over all entries, which estimate the state's size between checkpoints. */
export type LogTotals = {
  readonly logBytes: number;
  readonly heapBytes: number;
  readonly freedBytes: number;
};

type CommonHead = {
  /** Differs if the machine is created again, migrated or converted. */
  readonly id: string;
  /** Tells the machine from others; see `machine-identity.ts`. It is that of the code that has written the head last. */
  readonly identity: string;
};

export type ChangeHead = CommonHead & {
  readonly format: 2;
  /** The state has the shape of the versions from `shape` to `version`, and of later ones up to the next `migrate`. */
  readonly shape: number;
  /** Whether the version `shape` is known to have a `migrate`. */
  readonly hasMigrate?: boolean;
  readonly version: number;
  /**
   * Set once an operator has freed the IDs from before a time of their clock. The head has got a new `id` then, for which a replica of
   * release 0.8.0 loads the checkpoint. `stateId` is the `id` with which the state has begun.
   */
  readonly freed?: { readonly stateId: string; readonly beforeMs: number };
  /** `tip` names its last entry, and `nowMs` and `totals` are those after that entry. */
  readonly checkpoint: Checkpoint & {
    readonly tip: string;
    readonly nowMs: number;
    readonly totals: LogTotals;
    /** The size of the IDs and their outcomes. Release 0.8.0 writes none. */
    readonly idBytes?: number;
  };
};

export type InputHead = CommonHead & {
  readonly format: 1;
  /** The version whose commands run. */
  readonly version: number;
  /** The epoch of the latest batches. Each write of the head has ended an epoch. */
  readonly epoch: number;
  /** The state before the first batch of an epoch, and after so many batches. */
  readonly checkpoint: Checkpoint & { readonly epoch: number; readonly batches: number };
};

export type MachineHead = ChangeHead | InputHead;

/** Why a replica does not serve a machine. `missing-command` needs format 1. */
export type StopCause = "missing-command" | "wrong-version" | "other";

/** How many timers and effects are overdue, and how many have failed. An example without a failure is overdue. */
export type TaskReport = Readonly<
  Record<"overdue" | "failing", { readonly timer: number; readonly effect: number }>
> & {
  readonly examples: readonly {
    readonly key: string;
    readonly name: string;
    readonly attempts: number;
    readonly failure: string | null;
    /** Whether a running replica has its command or handler. */
    readonly isRunnable: boolean;
  }[];
};

/** The size of a machine's IDs and their outcomes, and the limit that applies to it. */
export type IdReport = { readonly bytes: number; readonly bytesMax: number };

/** What a running replica reports. */
export type ReplicaRecord = {
  /** The `coordination.replica` of its client. */
  readonly replica: string;
  /** The newest version that its code has, and the newest with a `migrate`, or else 0. */
  readonly version: number;
  readonly migratesTo: number;
  /** The names of its commands, for each version that its code has. */
  readonly commands: Readonly<Record<string, readonly string[]>>;
  /** The hashes of its fields of `initial`, by the first version of each shape. Release 0.8.0 omits them. */
  readonly fields?: Readonly<Record<string, string>>;
  /** The effects for which it has a handler. */
  readonly effects?: readonly string[];
  /** Only the newest replica reports this, and only if some task is overdue or has failed. */
  readonly tasks?: TaskReport;
  /** Missing until the numbers have differed from the checkpoint's. */
  readonly ids?: IdReport;
  /** Why it does not serve the machine; null while it does. */
  readonly stopped: string | null;
  readonly stopCause: StopCause | null;
  /** Why its latest migration has failed; null if it has not. */
  readonly migrationFailure: string | null;
  /** Its clock when it wrote this, in milliseconds since 1970. */
  readonly wallMs: number;
};

/** Asks a replica with this version to call `activate`. That replica deletes the key, or adds why it has failed. */
export type ActivationRequest = { readonly version: number; readonly failure?: string };

/** `holder` is the ID in the key of a replica's record. Writers behind it delete the turn if it has been first for `patienceMs`. */
export type TurnRecord = { readonly holder: string; readonly patienceMs: number };

/** The `fields` of each replica whose code fits a head; null for one of release 0.8.0. */
export function fieldsOfRunning(records: readonly ReplicaRecord[], head: ChangeHead): (string | null)[] {
  return records.flatMap(({ version, fields }) => {
    if (version < head.shape) return [];
    if (!fields) return [null];
    return Object.entries(fields).findLast(([first]) => Number(first) <= head.version)?.[1] ?? [];
  });
}

/** Why a replica keeps the `migrate` of a version from running; null if it does not. */
export function describeLag({ version, migratesTo }: ReplicaRecord, shape: number): string | null {
  if (migratesTo >= shape) return null;
  return version < shape ? `has version ${version}` : `has version ${shape} without its migrate`;
}

export function entryName(position: number, proposer: string, serial: number): string {
  return `${positionPrefix(position)}-${proposer}-${serial}`;
}

/** Sorts before the names of the entries at a position, and after all earlier ones. */
export function positionPrefix(position: number): string {
  return String(position).padStart(16, "0");
}

export function positionOf(name: string): number {
  return Number.parseInt(name, 10);
}

/** How many entries a machine has had, by its tip. */
export function positionAt(
  head: MachineHead,
  tip: { readonly value: string; readonly version: number } | null,
): number {
  return (head.format === 1 ? tip?.version : positionOf(tip?.value ?? "")) || 0;
}

/** How many entries a head's checkpoint contains. */
export function checkpointPosition(head: MachineHead): number {
  return head.format === 1 ? head.checkpoint.batches : positionOf(head.checkpoint.tip);
}

/** Differs if the machine is created again, migrated or converted. */
export function stateIdOf({ id, freed }: ChangeHead): string {
  return freed?.stateId ?? id;
}

/** The IDs at a head's checkpoint. Without their own number, it counts all that is not the state. */
export function checkpointIds({ checkpoint }: MachineHead): IdReport {
  const { bytes, stateBytes, idBytes }: Checkpoint & { readonly idBytes?: number } = checkpoint;
  return { bytes: Number.isInteger(idBytes) ? Number(idBytes) : bytes - stateBytes, bytesMax: idBytesMax };
}

/** The version of the latest `migrate` that the state has passed, or a later one before the next. */
export function shapeOf(head: MachineHead): number {
  return head.format === 1 ? head.version : head.shape;
}

/** An import recognizes a machine by the ten digits, which are an epoch in format 1. */
export function checkpointId(writer: string): string {
  return `${sortable(0)}-${writer}`;
}

/** The key of a chunk, after a machine's prefix. Without a number, the prefix of all chunks. */
export function chunkKey(id: string, number?: number): string {
  return `${machineKeys.checkpoints}${id}/${number === undefined ? "" : sortable(number)}`;
}

/** The same for a part of an entry. */
export function partKey(name: string, number?: number): string {
  return `${machineKeys.parts}${name}/${number === undefined ? "" : sortable(number)}`;
}

/** The first key after all that have a prefix, which ends with a slash. */
export function endOf(prefix: string): string {
  return `${prefix.slice(0, -1)}0`;
}

/** Null if another program or a later format has written the key. */
export function readHead(text: string): MachineHead | null {
  const head = parse<MachineHead>(text) as MachineHead | null;
  const { id, chunks, bytes, stateBytes } = head?.checkpoint ?? {};
  if (typeof id !== "string" || typeof head?.identity !== "string") return null;
  const numbers: unknown[] = [head.version, chunks, bytes, stateBytes];
  if (head.format === 1) numbers.push(head.epoch, head.checkpoint.epoch, head.checkpoint.batches);
  else if (head.format === 2) {
    const { tip, nowMs, heapBytes, totals } = head.checkpoint;
    numbers.push(head.shape, typeof tip === "string" && positionOf(tip), nowMs, heapBytes);
    numbers.push(head.freed === undefined ? 0 : head.freed?.beforeMs);
    numbers.push(totals?.logBytes, totals?.heapBytes, totals?.freedBytes);
  } else return null;
  return numbers.every(Number.isInteger) ? head : null;
}

/** Null if another program has written the key. */
export function readReplicaRecord(text: string): ReplicaRecord | null {
  const record = {
    migratesTo: 0,
    stopped: null,
    stopCause: null,
    migrationFailure: null,
    ...parse<ReplicaRecord>(text),
  };
  const isValid =
    typeof record.replica === "string" &&
    [record.version, record.migratesTo, record.wallMs].every(Number.isInteger) &&
    Object.values(record.commands ?? [null]).every(Array.isArray) &&
    Object.values(record.fields ?? {}).every((hashes) => typeof hashes === "string") &&
    Array.isArray(record.effects ?? []) &&
    (record.ids === undefined || [record.ids?.bytes, record.ids?.bytesMax].every(Number.isInteger)) &&
    (record.tasks === undefined || isTaskReport(record.tasks));
  return isValid ? (record as ReplicaRecord) : null;
}

/** Null if another program has written the key. */
export function readRequest(text: string): ActivationRequest | null {
  const request = parse<ActivationRequest>(text);
  return Number.isInteger(request?.version) ? (request as ActivationRequest) : null;
}

/** A key that another program has written is a turn of nobody. */
export function readTurn(text: string): TurnRecord {
  const turn = parse<TurnRecord>(text);
  return { holder: String(turn?.holder), patienceMs: Number(turn?.patienceMs) || 0 };
}

function isTaskReport(report: Partial<TaskReport> | null): boolean {
  const { overdue, failing, examples } = report ?? {};
  return (
    [overdue?.timer, overdue?.effect, failing?.timer, failing?.effect].every(Number.isInteger) &&
    Array.isArray(examples) &&
    examples.every((example) => example !== null)
  );
}

function sortable(number: number): string {
  return String(number).padStart(10, "0");
}

function parse<Value>(text: string): Partial<Value> | null {
  try {
    return JSON.parse(text) as Partial<Value> | null;
  } catch {
    return null;
  }
}
