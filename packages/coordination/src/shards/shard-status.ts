/**
 * Reads the status of `cluster.shards` from its keys, for the command line, the dashboard's page and a member's metrics. Any client can
 * write these keys: a text is only known to be a string, and must be escaped where it is shown.
 */

import { escapeName, unescapeName } from "../key-layout.ts";
import { endOf } from "../machine/machine-layout.ts";
import type { KeyRead } from "../machine/machine-status.ts";
import {
  type HoldRecord,
  type Plan,
  type ProcessRecord,
  readHold,
  readPlan,
  readProcess,
  type ShardMode,
  shardId,
  shardKeys,
  shardOf,
} from "./shard-layout.ts";

/** A key in the response to a {@link KeyRead}. */
export type StoredKey = {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly isLeased: boolean;
};

/** The keys of one name at one revision. Records without a lease are copies, which no process owns, and are left out. */
export type ShardRecords = {
  readonly plan: Plan | null;
  /** By their IDs, oldest first. */
  readonly processes: ReadonlyMap<string, ProcessRecord>;
  /** By the shard's ID. */
  readonly holds: ReadonlyMap<string, { readonly record: HoldRecord; readonly token: number }>;
};

/** A process that has a record, a seat in the plan or a hold. */
export type ProcessStatus = {
  readonly id: string;
  /** Empty if the process is `gone`. */
  readonly replica: string;
  /** A `new` process has not run for its `settleMs`. One that is `waiting` differs from the plan in whether it has the option `keys`. */
  readonly state: "new" | "settled" | "waiting" | "closing" | "gone";
  readonly planned: number;
  readonly held: number;
  /** When it took the latest of its shards, by its own clock, in ISO 8601. */
  readonly since: string | null;
  readonly blocked: ProcessRecord["blocked"];
};

/** One name. `mode` is null while it has no plan. */
export type ShardsStatus = {
  readonly name: string;
  readonly mode: ShardMode | null;
  readonly planned: number;
  readonly held: number;
  /** The planned shards that no process holds: listed keys, or the numbers of hashed shards. */
  readonly unheld: readonly string[];
  readonly processes: readonly ProcessStatus[];
};

/** One key. Without a hold, `holder`, `fencingToken` and `since` are null. */
export type KeyStatus = {
  readonly key: string;
  /** The shard's ID; null if the plan has no shard for the key, and none is held. */
  readonly shard: string | null;
  readonly holder: ProcessName | null;
  readonly fencingToken: number | null;
  readonly since: string | null;
  /** The process that should hold the shard. */
  readonly planned: ProcessName | null;
  /** The work that keeps the shard from moving. */
  readonly blocked: ProcessRecord["blocked"];
};

export type ProcessName = Pick<ProcessStatus, "id" | "replica">;

/** The first names, and whether there may be more. */
export type AllShards = { readonly statuses: readonly ShardsStatus[]; readonly hasMore: boolean };

/** Above the holds of both modes and the records of thousands of processes. */
const keysMax = 10_000;

/** Finds the first `namesMax` names under a coordination prefix. The caller performs each read that it yields. */
export function* scanShardNames(
  prefix: string,
  namesMax: number,
): Generator<KeyRead, { names: ReadonlySet<string>; hasMore: boolean }, readonly { readonly key: string }[]> {
  const folder = `${prefix}shards/`;
  const names = new Set<string>();
  for (let from = folder, count = 0; ; count++) {
    const [first] = yield { from, to: endOf(folder), limit: 1, keysOnly: true };
    if (first === undefined || count === namesMax) return { names, hasMore: first !== undefined };
    const path = first.key.slice(0, first.key.indexOf("/", folder.length) + 1);
    const next = path === "" ? `${first.key}\0` : endOf(path);
    // A key that is not UTF-8 cannot be passed as a text. It sorts after nearly all names.
    if (next === from) return { names, hasMore: true };
    from = next;
    if (path !== "") names.add(unescapeName(path.slice(folder.length, -1)));
  }
}

/** The one read of all keys of a name. */
export function shardKeysRead(prefix: string, name: string): KeyRead {
  const from = `${prefix}shards/${escapeName(name)}/`;
  return { from, to: endOf(from), limit: keysMax, keysOnly: false };
}

/** Parses the response to {@link shardKeysRead}. Null if it has neither a plan, nor a process, nor a hold. */
export function recordsOf({ from }: KeyRead, keys: readonly StoredKey[]): ShardRecords | null {
  let plan: Plan | null = null;
  const processes: [string, ProcessRecord][] = [];
  const holds = new Map<string, { record: HoldRecord; token: number }>();
  // The shards of one claim have the same record.
  const parsed = new Map<string, HoldRecord>();
  for (const { key, value, createRevision, isLeased } of keys) {
    const rest = key.slice(from.length);
    if (rest === shardKeys.plan) plan = readPlan(value);
    else if (isLeased && rest.startsWith(shardKeys.held)) {
      const record = parsed.get(value) ?? readHold(value);
      parsed.set(value, record);
      holds.set(rest.slice(shardKeys.held.length), { record, token: createRevision });
    } else if (isLeased && rest.startsWith(shardKeys.processes)) {
      const record = readProcess(value);
      if (record !== null)
        processes.push([
          rest.slice(shardKeys.processes.length),
          { ...record, firstRevision: record.firstRevision || createRevision },
        ]);
    }
  }
  if (plan === null && processes.length + holds.size === 0) return null;
  return {
    plan,
    holds,
    processes: new Map(processes.sort(([, one], [, other]) => one.firstRevision - other.firstRevision)),
  };
}

/** Sums up the records of a name. */
export function statusOf(name: string, { plan, processes, holds }: ShardRecords): ShardsStatus {
  const seats = plan?.seats ?? [];
  const planned = new Map(seats.map(({ id, stack }) => [id, stack.length]));
  const held = Map.groupBy(holds.values(), ({ record }) => record.process);
  const names = seats.flatMap(({ stack }) => stack);
  const ids = new Set([...processes.keys(), ...planned.keys(), ...held.keys()]);
  return {
    name,
    mode: plan?.mode ?? null,
    planned: names.length,
    held: holds.size,
    unheld: plan === null ? [] : names.filter((one) => !holds.has(shardId(plan.mode, one))),
    processes: Array.from(ids, (id) => {
      const [record, own = []] = [processes.get(id), held.get(id)];
      return {
        id,
        replica: record?.replica ?? "",
        state: stateOf(record, plan),
        planned: planned.get(id) ?? 0,
        held: own.length,
        since: isoText(Math.max(...own.map((hold) => hold.record.sinceMs))),
        blocked: blockedOf(record),
      };
    }),
  };
}

/** Finds a key's shard. Its hold may be of the mode that the plan has just left. */
export function keyStatusOf(key: string, { plan, processes, holds }: ShardRecords): KeyStatus {
  const mode = plan?.mode ?? "hash";
  const wanted = shardOf(mode, key);
  const seat = plan?.seats.find(({ stack }) => stack.some((name) => shardId(mode, name) === wanted));
  const heldMode = [mode, "hash" as const, "key" as const].find((one) => holds.has(shardOf(one, key)));
  const shard = shardOf(heldMode ?? mode, key);
  const hold = holds.get(shard);
  const nameOf = (id: string): ProcessName => ({ id, replica: processes.get(id)?.replica ?? "" });
  return {
    key,
    shard: hold === undefined && seat === undefined ? null : shard,
    holder: hold === undefined ? null : nameOf(hold.record.process),
    fencingToken: hold?.token ?? null,
    since: isoText(hold?.record.sinceMs ?? 0),
    planned: seat === undefined ? null : nameOf(seat.id),
    blocked: blockedOf(hold && processes.get(hold.record.process)).filter(
      (one) => shardOf(heldMode ?? mode, one.key) === shard,
    ),
  };
}

/** Reads the status of the first `namesMax` names. Throws what `read` throws. */
export async function readShards(
  prefix: string,
  namesMax: number,
  read: (request: KeyRead) => Promise<readonly StoredKey[]>,
): Promise<AllShards> {
  const scan = scanShardNames(prefix, namesMax);
  let step = scan.next();
  while (!step.done) step = scan.next(await read(step.value));
  const statuses: ShardsStatus[] = [];
  for (const name of step.value.names) {
    const request = shardKeysRead(prefix, name);
    const records = recordsOf(request, await read(request));
    if (records !== null) statuses.push(statusOf(name, records));
  }
  return { statuses, hasMore: step.value.hasMore };
}

function stateOf(record: ProcessRecord | undefined, plan: Plan | null): ProcessStatus["state"] {
  if (record === undefined) return "gone";
  if (record.isClosing) return "closing";
  if (plan !== null && record.mode !== plan.mode) return "waiting";
  return record.isSettled ? "settled" : "new";
}

function blockedOf(record: ProcessRecord | undefined): ProcessRecord["blocked"] {
  return record?.blocked.map(({ key, work }) => ({ key, work })) ?? [];
}

/** Null for a time that is missing, or outside the range of `Date`. */
function isoText(atMs: number): string | null {
  const date = new Date(atMs);
  return date.getTime() > 0 ? date.toISOString() : null;
}
