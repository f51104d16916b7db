/**
 * Reads the status of the shared machines from their keys, for the command line, the dashboard's page and a member's metrics. It reads
 * no checkpoint and no entry, so its cost does not depend on a machine's size. Any client can write these keys: a text is only known to
 * be a string, and must be escaped where it is shown.
 */

import { unescapeName } from "../key-layout.ts";
import {
  checkpointIds,
  checkpointPosition,
  describeLag,
  endOf,
  type IdReport,
  idBytesMax,
  type MachineHead,
  machineKeys,
  overdueMs,
  positionAt,
  type ReplicaRecord,
  readHead,
  readReplicaRecord,
  shapeOf,
  stateBytesMax,
  type TaskReport,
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
    | "not-converted"
    | "awaits-activation"
    | "holds-version-back"
    | "migration-fails"
    | "tasks-fail"
    | "tasks-overdue"
    | "near-limit"
    | "full"
    | "ids-near-limit"
    | "ids-full"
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
  /** 1 for a machine of release 0.7.0 that is not converted yet, and otherwise 2. */
  readonly format: number | null;
  /** The active version. */
  readonly version: number | null;
  /** The size of the state at the latest checkpoint. */
  readonly stateBytes: number | null;
  readonly stateBytesMax: number;
  /** The size of the commands' IDs and outcomes, at the running replica with the least room for them, or else at the checkpoint. */
  readonly idBytes: number | null;
  /** Their limit, which is lower if that replica's memory runs out first. */
  readonly idBytesMax: number;
  /** The entries since the checkpoint, each with the commands that one replica has run together. */
  readonly logBatches: number | null;
  /** Its timers and effects that are overdue or have failed, as far as a running replica has reported them. */
  readonly tasks: Omit<TaskReport, "examples">;
  readonly replicas: readonly ReplicaStatus[];
  readonly problems: readonly MachineProblem[];
};

/** The first machines by name, and whether there may be more. */
export type Machines = { readonly machines: readonly MachineStatus[]; readonly hasMore: boolean };

const stopCauses = ["missing-command", "wrong-version"] as const;
const replicasMax = 500;
const nearLimitShare = 0.8;
/** IDs never exceed their limit. The largest result needs a 64th of it, and a report may lag by a hundredth. */
const idsFullShare = 0.97;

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
    const start = path + machineKeys.running;
    const stored = yield { from: start, to: endOf(start), limit: replicasMax, keysOnly: false };
    const records = stored
      .flatMap(({ value }): ReplicaRecord[] => {
        const record = readReplicaRecord(value);
        return record === null
          ? []
          : [{ ...record, stopped: record.stopped === null ? null : textOf(record.stopped) }];
      })
      .sort((one, other) => one.replica.localeCompare(other.replica, "en"));
    const name = unescapeName(path.slice(folder.length, -1));
    machines.push(statusOf(name, readHead(head.value), tip ?? null, records));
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
  tip: ReadKey | null,
  records: readonly ReplicaRecord[],
): MachineStatus {
  const stops = records.flatMap(({ replica, stopped, stopCause }) => {
    const cause = stopCauses.find((known) => known === stopCause) ?? "other";
    return stopped === null ? [] : [critical(`stopped-${cause}`, stopped, replica)];
  });
  const serving = records.filter(({ stopped }) => stopped === null);
  const none = { timer: 0, effect: 0 };
  const report = serving.find(({ tasks }) => tasks !== undefined)?.tasks ?? {
    overdue: none,
    failing: none,
    examples: [],
  };
  const ids = head && fullestIds(head, serving);
  return {
    name,
    format: head?.format ?? null,
    version: head?.version ?? null,
    stateBytes: head?.checkpoint.stateBytes ?? null,
    stateBytesMax,
    idBytes: ids?.bytes ?? null,
    idBytesMax: ids?.bytesMax ?? idBytesMax,
    logBatches: head && Math.max(0, positionAt(head, tip) - checkpointPosition(head)),
    tasks: { overdue: report.overdue, failing: report.failing },
    replicas: records.map(({ replica, version, stopped }) => ({ replica, version, stopped })),
    problems:
      head === null || ids === null
        ? [...stops, critical("unreadable", "its key head is damaged, or from a later release")]
        : [
            ...stops,
            ...stateProblems(head),
            ...idProblems(ids),
            ...codeProblems(head, serving),
            ...taskProblems(report),
          ],
  };
}

function* stateProblems({ format, checkpoint }: MachineHead): Generator<MachineProblem> {
  const share = checkpoint.stateBytes / stateBytesMax;
  if (share > 1) yield critical("full", "the state exceeds its limit, so commands that grow it are rejected");
  else if (share >= nearLimitShare)
    yield warning("near-limit", `the state uses ${Math.floor(100 * share)} % of its limit`);
  if (format === 1)
    yield critical(
      "not-converted",
      "it has the format of Quorate 0.7.0, so commands are rejected; to convert it, run quorate machine activate",
    );
}

function fullestIds(head: MachineHead, serving: readonly ReplicaRecord[]): IdReport {
  const reports = serving.flatMap(({ ids }) => ids ?? []);
  return reports.sort((one, other) => shareOf(other) - shareOf(one))[0] ?? checkpointIds(head);
}

function shareOf({ bytes, bytesMax }: IdReport): number {
  return bytes / Math.max(1, bytesMax);
}

function* idProblems(ids: IdReport): Generator<MachineProblem> {
  const share = shareOf(ids);
  const limit = ids.bytesMax < idBytesMax ? "the memory that a replica has left for them" : "their limit";
  const use = `the IDs of its commands use ${Math.floor(100 * share)} % of ${limit}`;
  if (share >= idsFullShare)
    yield critical("ids-full", `${use}, so new ones may be rejected; see quorate machine free-ids --help`);
  else if (share >= nearLimitShare) yield warning("ids-near-limit", use);
}

function* codeProblems(head: MachineHead, serving: readonly ReplicaRecord[]): Generator<MachineProblem> {
  const waiting = Math.max(...serving.map(({ migratesTo }) => migratesTo));
  if (waiting <= shapeOf(head)) return;
  const lagging = serving.filter((one) => describeLag(one, waiting) !== null);
  for (const one of lagging)
    yield warning(
      "holds-version-back",
      `${describeLag(one, waiting)}, so version ${waiting} cannot become active`,
      one.replica,
    );
  const failing = serving.filter(({ migrationFailure }) => typeof migrationFailure === "string");
  for (const { replica, migrationFailure } of failing)
    yield warning("migration-fails", String(migrationFailure), replica);
  if (lagging.length === 0 && failing.length === 0)
    yield warning(
      "awaits-activation",
      `version ${waiting} needs a migration; once the deploy is complete, run quorate machine activate`,
    );
}

function* taskProblems({ overdue, failing, examples }: TaskReport): Generator<MachineProblem> {
  const count = (counts: TaskReport["failing"]): string =>
    (["timer", "effect"] as const)
      .flatMap((kind) =>
        counts[kind] === 0 ? [] : `${counts[kind]} ${kind}${counts[kind] === 1 ? "" : "s"}`,
      )
      .join(" and ");
  const describe = (hasFailed: boolean): string =>
    examples
      .filter(({ failure }) => hasFailed === (failure !== null))
      .map(({ key, name, attempts, failure, isRunnable }) => {
        const task = `; ${textOf(key)} (${textOf(name)})`;
        if (!isRunnable) return `${task}: no running replica has its command or handler`;
        return hasFailed
          ? `${task}, attempt ${textOf(attempts)}: ${textOf(failure)}`
          : `${task} waits longest`;
      })
      .join("");
  if (count(failing) !== "") yield warning("tasks-fail", `failing: ${count(failing)}${describe(true)}`);
  if (count(overdue) !== "")
    yield warning(
      "tasks-overdue",
      `overdue by more than ${overdueMs / 1_000} s: ${count(overdue)}${describe(false)}`,
    );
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
