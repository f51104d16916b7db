/**
 * Reads the status of the shared machines from their keys, for the command line, the dashboard's page and a member's metrics. It reads
 * no checkpoint and no batch, so its cost does not depend on a machine's size. Any client can write these keys: a text is only known to
 * be a string, and must be escaped where it is shown.
 */

import { unescapeName } from "../key-layout.ts";
import {
  findAgreement,
  type MachineHead,
  machineKeys,
  type ReplicaRecord,
  readHead,
  readReplicaRecord,
  stateBytesMax,
} from "./machine-layout.ts";

/** A request for the first `limit` keys in `[from, to)`. */
export type KeyRead = {
  readonly from: string;
  readonly to: string;
  readonly limit: number;
  readonly keysOnly: boolean;
};

/** A key in the response to a {@link KeyRead}. */
export type ReadKey = { readonly key: string; readonly value: string; readonly version: number };

/** The kinds are stable: they are a label of a metric, from which the doctor chooses a remedy. */
export type MachineProblem = {
  readonly kind:
    | `stopped-${(typeof stopCauses)[number] | "other"}`
    | "disputed"
    | "lacks-command"
    | "holds-version-back"
    | "migration-fails"
    | "near-limit"
    | "full"
    | "unreadable";
  /** Empty if the problem is the whole machine's. */
  readonly replica: string;
  readonly message: string;
  /** Whether calls fail until somebody acts. Any other problem is a warning, or part of a rolling deploy. */
  readonly isCritical: boolean;
};

/** A replica that has the machine open. `version` is the newest of its code, and `stopped` is why it no longer serves the machine. */
export type ReplicaStatus = Pick<ReplicaRecord, "replica" | "version" | "stopped">;

/** The numbers are null if the machine's head cannot be read. */
export type MachineStatus = {
  readonly name: string;
  /** The active version. */
  readonly version: number | null;
  /** The size of the state at the latest checkpoint. */
  readonly stateBytes: number | null;
  readonly stateBytesMax: number;
  /** The batches of commands since that checkpoint. */
  readonly logBatches: number | null;
  readonly replicas: readonly ReplicaStatus[];
  readonly problems: readonly MachineProblem[];
};

/** The first machines by name, and whether there may be more. */
export type Machines = { readonly machines: readonly MachineStatus[]; readonly hasMore: boolean };

const stopCauses = ["diverged", "missing-command", "wrong-version"] as const;
const replicasMax = 500;
const nearLimitShare = 0.8;

/** Finds the machines under a coordination prefix among the first `namesMax` names. The caller performs each read that it yields. */
export function* scanMachines(
  prefix: string,
  namesMax: number,
): Generator<KeyRead, Machines, readonly ReadKey[]> {
  const folder = `${prefix}machine/`;
  const machines: MachineStatus[] = [];
  let from = folder;
  for (let names = 0; ; names++) {
    const [first] = yield { from, to: endOf(folder), limit: 1, keysOnly: true };
    if (first === undefined || names === namesMax) return { machines, hasMore: first !== undefined };
    const path = first.key.slice(0, first.key.indexOf("/", folder.length) + 1);
    const next = path === "" ? `${first.key}\0` : endOf(path);
    // A key that is not UTF-8 cannot be passed as a text. It sorts after nearly all names.
    if (next === from) return { machines, hasMore: true };
    from = next;
    const [head] = path === "" ? [] : yield oneKey(path + machineKeys.head);
    if (head === undefined) continue;
    const [tip] = yield oneKey(path + machineKeys.tip);
    const start = path + machineKeys.replicas;
    const stored = yield { from: start, to: endOf(start), limit: replicasMax, keysOnly: false };
    const records = stored
      .flatMap(({ value }) => readReplicaRecord(value) ?? [])
      .map((record) => ({ ...record, stopped: record.stopped === null ? null : textOf(record.stopped) }))
      .sort((one, other) => one.replica.localeCompare(other.replica, "en"));
    const name = unescapeName(path.slice(folder.length, -1));
    machines.push(statusOf(name, readHead(head.value), tip?.version ?? 0, records));
  }
}

/** Runs {@link scanMachines} with asynchronous reads. Throws what `read` throws. */
export async function readMachines(
  prefix: string,
  namesMax: number,
  read: (request: KeyRead) => Promise<readonly ReadKey[]>,
): Promise<Machines> {
  const scan = scanMachines(prefix, namesMax);
  let step = scan.next();
  while (!step.done) step = scan.next(await read(step.value));
  return step.value;
}

function statusOf(
  name: string,
  head: MachineHead | null,
  batches: number,
  records: readonly ReplicaRecord[],
): MachineStatus {
  const isReadable =
    head !== null && [head.checkpoint.stateBytes, head.checkpoint.batches].every(Number.isInteger);
  const stops = records.flatMap(({ replica, stopped, stopCause }) => {
    const cause = stopCauses.find((known) => known === stopCause) ?? "other";
    return stopped === null ? [] : [critical(`stopped-${cause}`, stopped, replica)];
  });
  const serving = records.filter(({ stopped }) => stopped === null);
  return {
    name,
    version: isReadable ? head.version : null,
    stateBytes: isReadable ? head.checkpoint.stateBytes : null,
    stateBytesMax,
    logBatches: isReadable ? Math.max(0, batches - head.checkpoint.batches) : null,
    replicas: records.map(({ replica, version, stopped }) => ({ replica, version, stopped })),
    problems: isReadable
      ? [...stops, ...stateProblems(head, serving), ...codeProblems(head.version, serving)]
      : [...stops, critical("unreadable", "its key head is damaged, or from a later release")],
  };
}

function* stateProblems(
  { epoch, checkpoint }: MachineHead,
  serving: readonly ReplicaRecord[],
): Generator<MachineProblem> {
  const share = checkpoint.stateBytes / stateBytesMax;
  if (epoch > checkpoint.epoch && findAgreement(serving, epoch).kind === "disputed")
    yield critical("disputed", "the replicas' states differ and none has a majority, so all reject calls");
  if (share > 1) yield critical("full", "the state exceeds its limit, so commands that grow it are rejected");
  else if (share >= nearLimitShare)
    yield warning("near-limit", `the state uses ${Math.floor(100 * share)} % of its limit`);
}

function* codeProblems(active: number, serving: readonly ReplicaRecord[]): Generator<MachineProblem> {
  const newest = Math.max(...serving.map(({ version }) => version));
  const known = [...new Set(serving.flatMap(({ commands }) => commands[active] ?? []))];
  for (const { replica, version, commands, migrationFailure } of serving) {
    const own = new Set(commands[active] ?? known);
    const lacking = known.filter((command) => !own.has(command)).map(textOf);
    if (lacking.length > 0)
      yield warning(
        "lacks-command",
        `lacks ${lacking.join(", ")}, which no replica can propose until all have it`,
        replica,
      );
    if (version <= active && newest > active)
      yield warning(
        "holds-version-back",
        `has version ${version}, so version ${newest} cannot become active`,
        replica,
      );
    if (version > active && typeof migrationFailure === "string")
      yield warning("migration-fails", migrationFailure, replica);
  }
}

function critical(kind: MachineProblem["kind"], message: string, replica = ""): MachineProblem {
  return { kind, replica, message, isCritical: true };
}

function warning(kind: MachineProblem["kind"], message: string, replica = ""): MachineProblem {
  return { kind, replica, message, isCritical: false };
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : JSON.stringify(value);
}

function oneKey(key: string): KeyRead {
  return { from: key, to: `${key}\0`, limit: 1, keysOnly: false };
}

/** The first key after all that have a prefix, which ends with a slash. */
function endOf(prefix: string): string {
  return `${prefix.slice(0, -1)}0`;
}
