/**
 * The keys of a shared machine, under `PREFIX/machine/NAME/`. The dashboard's page runs this file too, so it imports nothing.
 *
 * | key | value |
 * |---|---|
 * | `checkpoint/ID/N` | a chunk of the state at the start of an epoch |
 * | `head` | a {@link MachineHead} as JSON |
 * | `log/EPOCH/PROPOSER-SERIAL` | a batch of commands. The order of the batches is that of their revisions |
 * | `running/pause` | leased: the name of the replica that is migrating the state. Batches wait for its checkpoint or its end |
 * | `running/replica/ID` | leased: a {@link ReplicaRecord} as JSON |
 * | `tip` | `PROPOSER-SERIAL` of the latest batch. The key's `version` counts the batches |
 *
 * A batch is written only if the head is the one that its proposer knows. So a write of the head ends an epoch: no batch can enter it
 * later. The replicas compare their states there, one of them writes the checkpoint, and the earlier epochs are deleted.
 */

/** The format of the keys and their values. */
export const machineFormat = 1;

/** A state that is larger at a checkpoint may no longer grow. */
export const stateBytesMax = 64 * 1024 * 1024;

/** The keys, and the prefixes of keys, after a machine's prefix. */
export const machineKeys = {
  checkpoints: "checkpoint/",
  head: "head",
  log: "log/",
  running: "running/",
  pause: "running/pause",
  replicas: "running/replica/",
  tip: "tip",
} as const;

/** The state before the first batch of an epoch. */
export type Checkpoint = {
  /** Names its chunks, and sorts by epoch. It differs for each writer. */
  readonly id: string;
  readonly epoch: number;
  /** How many batches it contains. */
  readonly batches: number;
  readonly chunks: number;
  /** The size of all chunks, and of the part that is the state. The rest is the outcomes of recent commands. */
  readonly bytes: number;
  readonly stateBytes: number;
  /** Of the state. */
  readonly digest: string;
};

export type MachineHead = {
  readonly format: number;
  /** Differs if the machine is created again. */
  readonly id: string;
  /** Tells the machine from others; see `machine-identity.ts`. It is that of the code that has written the head last. */
  readonly identity: string;
  /** The active version of the definition. */
  readonly version: number;
  /** The epoch of new batches. While it is above the checkpoint's, the replicas are making the next checkpoint. */
  readonly epoch: number;
  readonly checkpoint: Checkpoint;
};

/** Why a replica has stopped serving a machine. */
export type StopCause = "diverged" | "missing-command" | "wrong-version" | "other";

/** What a running replica reports: at once after an important change, and otherwise every few seconds while commands arrive. */
export type ReplicaRecord = {
  /** The `coordination.replica` of its client. */
  readonly replica: string;
  /** The newest version that its code has. */
  readonly version: number;
  /** The names of its commands, for each version that its code has. */
  readonly commands: Readonly<Record<string, readonly string[]>>;
  /** How many batches it has applied. It lags by the `version` of the tip minus this. */
  readonly batches: number;
  /** The digest of its state at the start of an epoch; null until it has passed one. */
  readonly vote: { readonly epoch: number; readonly digest: string } | null;
  /** Why it no longer serves the machine; null while it does. */
  readonly stopped: string | null;
  readonly stopCause: StopCause | null;
  /** Why its latest migration has failed; null if it has not. */
  readonly migrationFailure: string | null;
  /** Its clock when it wrote this, in milliseconds since 1970. */
  readonly wallMs: number;
};

/** What the replicas' digests say about the checkpoint of an epoch. `disputed`: all have reported, and no digest has a majority. */
export type Agreement =
  { readonly kind: "pending" | "disputed" } | { readonly kind: "agreed"; readonly digest: string };

/** The prefix of an epoch's batches, after a machine's prefix. */
export function epochPrefix(epoch: number): string {
  return `${machineKeys.log}${sortable(epoch)}/`;
}

/** The epoch of a batch, from its key after a machine's prefix. */
export function epochOf(rest: string): number {
  return Number.parseInt(rest.slice(machineKeys.log.length), 10);
}

export function checkpointId(epoch: number, writer: string): string {
  return `${sortable(epoch)}-${writer}`;
}

/** The key of a chunk, after a machine's prefix. Without a number, the prefix of all chunks. */
export function chunkKey(id: string, number?: number): string {
  return `${machineKeys.checkpoints}${id}/${number === undefined ? "" : sortable(number)}`;
}

/** Null if another program or another format has written the key. */
export function readHead(text: string): MachineHead | null {
  const head = parse<MachineHead>(text);
  const { id, chunks, epoch } = head?.checkpoint ?? {};
  const isValid =
    typeof id === "string" &&
    typeof head?.identity === "string" &&
    [head?.version, head?.epoch, chunks, epoch].every(Number.isInteger);
  return isValid && head?.format === machineFormat ? (head as MachineHead) : null;
}

/** Null if another program has written the key. */
export function readReplicaRecord(text: string): ReplicaRecord | null {
  const record = parse<ReplicaRecord>(text);
  const isValid =
    typeof record?.replica === "string" &&
    [record.version, record.batches, record.wallMs].every(Number.isInteger) &&
    Object.values(record.commands ?? [null]).every(Array.isArray);
  return isValid
    ? ({ vote: null, stopped: null, stopCause: null, migrationFailure: null, ...record } as ReplicaRecord)
    : null;
}

/** Counts the digests of the replicas that have not stopped. */
export function findAgreement(records: readonly ReplicaRecord[], epoch: number): Agreement {
  const running = records.filter(({ stopped }) => stopped === null);
  const digests = running.flatMap(({ vote }) => (vote?.epoch === epoch ? [vote.digest] : []));
  const digest = digests.find((one) => 2 * digests.filter((other) => other === one).length > running.length);
  if (digest !== undefined) return { kind: "agreed", digest };
  return { kind: digests.length > 0 && digests.length === running.length ? "disputed" : "pending" };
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
