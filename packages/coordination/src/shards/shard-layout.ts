/**
 * The keys of `cluster.shards`, under `PREFIX/shards/NAME/`. The dashboard's page runs this file too, so it imports nothing.
 *
 * | key | value |
 * |---|---|
 * | `held/hash/N`, `held/key/KEY` | leased: a {@link HoldRecord} as JSON. Its create revision is the fencing token |
 * | `plan` | a {@link Plan} as JSON |
 * | `process/ID` | leased: a {@link ProcessRecord} as JSON |
 *
 * A shard is claimed only while its key is missing, and no shard of the other mode is held. So a wrong plan cannot make two holders.
 */

/** With the option `keys`, each key is a shard. Otherwise keys are hashed to {@link hashedShards} shards. */
export type ShardMode = "hash" | "key";

/** It is fixed, so that releases cannot disagree about a key's shard. */
export const hashedShards = 1_024;
export const listedKeysMax = 4_096;
export const keyLengthMax = 200;

/** The keys, and the prefixes of keys, after the prefix of one name. */
export const shardKeys = { held: "held/", plan: "plan", processes: "process/" } as const;

/** A process and its shards. Those at the end of the stack have come last, and leave first. */
export type Seat = { readonly id: string; readonly stack: readonly string[] };

/** Which process should hold which shards. It has no seat for a process without any. */
export type Plan = {
  readonly format: 1;
  readonly mode: ShardMode;
  /** Whether all processes get shards without waiting for `settleMs`, as after a start of the whole application. */
  readonly isCold: boolean;
  readonly seats: readonly Seat[];
};

/** What a process that can hold shards reports. */
export type ProcessRecord = {
  /** The `coordination.replica` of its client. */
  readonly replica: string;
  readonly meta?: unknown;
  /** For `ProcessLinks.open`; null if it takes no calls, and empty while it cannot. */
  readonly address: string | null;
  readonly mode: ShardMode;
  /** The create revision of its first record, or 0 in that record. It orders the processes by age. */
  readonly firstRevision: number;
  /** Whether it has run for its `settleMs`. */
  readonly isSettled: boolean;
  readonly isClosing: boolean;
  /** The first few keys whose work keeps a shard from moving, and what that work is. */
  readonly blocked: readonly { readonly key: string; readonly work: string }[];
};

/** `serial` rises with each of the process's claims. `sinceMs` is its clock at the claim, in milliseconds since 1970. */
export type HoldRecord = { readonly process: string; readonly serial: number; readonly sinceMs: number };

/** The ID of a shard, which is also its key after `held/`. `name` is as in the plan. */
export function shardId(mode: ShardMode, name: string): string {
  return `${mode}/${name}`;
}

/** A map finds a string that it has seen faster than a new one. */
const hashedIds = Array.from<string | undefined>({ length: hashedShards });

/** The ID of a key's shard. The hash is FNV-1a of the UTF-16 code units, with its halves folded. It must never change. */
export function shardOf(mode: ShardMode, key: string): string {
  if (mode === "key") return shardId(mode, key);
  let hash = 0x811c9dc5;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  const number = ((hash ^ (hash >>> 16)) >>> 0) % hashedShards;
  return (hashedIds[number] ??= shardId(mode, String(number)));
}

/** Null if another program has written the key. */
export function readPlan(text: string): Plan | null {
  const plan = parse<Plan>(text);
  const seats: unknown = plan?.seats;
  const isSeat = (seat: Partial<Seat> | null): boolean =>
    typeof seat?.id === "string" &&
    Array.isArray(seat.stack) &&
    seat.stack.every((name) => typeof name === "string");
  return plan?.format === 1 && isMode(plan.mode) && Array.isArray(seats) && seats.every(isSeat)
    ? (plan as Plan)
    : null;
}

/** Null if another program has written the key. */
export function readProcess(text: string): ProcessRecord | null {
  const record = parse<ProcessRecord>(text);
  const isValid =
    typeof record?.replica === "string" &&
    (record.address === null || typeof record.address === "string") &&
    isMode(record.mode) &&
    Number.isInteger(record.firstRevision) &&
    Array.isArray(record.blocked) &&
    record.blocked.every(
      (one: ProcessRecord["blocked"][number] | null) =>
        typeof one?.key === "string" && typeof one.work === "string",
    );
  return isValid ? (record as ProcessRecord) : null;
}

/** A key that another program has written is the hold of nobody. */
export function readHold(text: string): HoldRecord {
  const { process, serial, sinceMs } = parse<HoldRecord>(text) ?? {};
  return {
    process: typeof process === "string" ? process : "",
    serial: typeof serial === "number" ? serial : 0,
    sinceMs: typeof sinceMs === "number" ? sinceMs : 0,
  };
}

function isMode(mode: unknown): boolean {
  return mode === "hash" || mode === "key";
}

function parse<Value>(text: string): Partial<Value> | null {
  try {
    return JSON.parse(text) as Partial<Value> | null;
  } catch {
    return null;
  }
}
