/**
 * How the keys of the primitives are named and read; a schedule's are in `schedule/schedule-state.ts`, and a machine's in
 * `machine/machine-layout.ts`. The dashboard's page runs this file too, so it imports nothing.
 */

/** The first part of a primitive's keys, after the client's prefix. */
export type Kind =
  | "singleton"
  | "schedule"
  | "stored-schedule"
  | "semaphore"
  | "map"
  | "machine"
  | "counter"
  | "rate-limit"
  | "shards";

/** A key in the queue of a singleton or a semaphore. `json` may throw. */
export type QueueEntry = { readonly createRevision: number; json(): unknown };

/** A request for permits of a semaphore. */
export type SemaphoreRequest = {
  /** The `coordination.replica` of its client. */
  readonly replica: string;
  readonly weight: number;
  /** 0 while it waits in this client. */
  readonly fencingToken: number;
  /** False while it waits. */
  readonly isHeld: boolean;
  /** The `owner` of a mutex's request, if it has one. */
  readonly owner?: string;
};

/**
 * When a hold began, in milliseconds since 1970 by its writer's clock. A process's permit costs no write at its grant, so its key has only
 * the time of the request, which is no later. Migration: keys that release 0.7.0 stored have neither time.
 */
export type HoldTimes = { readonly grantedAtMs: number | null; readonly requestedAtMs: number | null };

/** The default of `coordination.prefix`. */
export const defaultPrefix = "/quorate/";

/** The longest name of a primitive. */
export const nameLengthMax = 200;

/** Adds a prefix's final slash if it is missing. */
export function completePrefix(prefix: string): string {
  return prefix.endsWith("/") ? prefix : `${prefix}/`;
}

/** A slash in a name would put its keys inside those of another name. */
export function escapeName(name: string): string {
  return /[%/]/.test(name) ? name.replaceAll("%", "%25").replaceAll("/", "%2F") : name;
}

/** Reverses {@link escapeName}. */
export function unescapeName(escaped: string): string {
  return escaped.replaceAll(/%2F|%25/g, decodeURIComponent);
}

/** The key whose value is the floor of the counters that restored data lack. No counter has the empty name. */
export function counterFloorKey(prefix: string): string {
  return `${prefix}counter//floor`;
}

/** The key that each `raise` of a counter writes, and no addition. */
export function counterRaiseKey(prefix: string, name: string): string {
  return `${prefix}counter//raised/${escapeName(name)}`;
}

/** The key that an import writes together with a counter, and that `raise` deletes. */
export function counterImportKey(prefix: string, name: string): string {
  return `${prefix}counter//imported/${escapeName(name)}`;
}

/** The start of a rate limit's counters and claims in one window, after the limit's name. */
export function windowPrefix(startMs: number, lengthMs: number): string {
  return `${startMs}-${lengthMs}/`;
}

/** The start of the claims of shares. No escaped key has a lone percent sign. */
export function claimPrefix(startMs: number, lengthMs: number): string {
  return `${windowPrefix(startMs, lengthMs)}%shares/`;
}

/** The start of a rate limit's counters for one key in one window, after the limit's name. */
export function counterPrefix(startMs: number, lengthMs: number, key: string): string {
  return `${windowPrefix(startMs, lengthMs)}${escapeName(key)}/`;
}

/** Reverses {@link counterPrefix}; null for any other key. */
export function readCounterKey(rest: string): { startMs: number; lengthMs: number; key: string } | null {
  const [, start, length, key] = /^(\d{1,15})-(\d{1,15})\/(?!%s)([^/]*)/.exec(rest) ?? [];
  return key === undefined
    ? null
    : { startMs: Number(start), lengthMs: Number(length), key: unescapeName(key) };
}

/** The replica of a singleton's candidate; empty if another program has written the key. */
export function readReplica(entry: QueueEntry): string {
  const { replica } = fieldsOf(entry);
  return typeof replica === "string" ? replica : "";
}

/** The times in a key of a singleton or a semaphore. */
export function readHoldTimes(entry: QueueEntry): HoldTimes {
  const { grantedAt, requestedAt } = fieldsOf(entry);
  return { grantedAtMs: timeOf(grantedAt), requestedAtMs: timeOf(requestedAt) };
}

/** Null for anything but a time in the range of `Date`, because formatting it would throw. */
export function timeOf(value: unknown): number | null {
  return typeof value === "number" && !Number.isNaN(new Date(value).getTime()) ? value : null;
}

/** Whether a semaphore's key is a mutex's. Migration: release 0.7.0 did not mark a semaphore with a limit of 1, so it counts as one. */
export function isMutexKey(entry: QueueEntry): boolean {
  return readRequest(entry).limit === 1 && fieldsOf(entry)["kind"] !== "semaphore";
}

/** The requests of a semaphore's keys at one revision, oldest first. */
export function readRequests(keyValues: Iterable<QueueEntry>): SemaphoreRequest[] {
  let total = 0;
  let lowestLimit = Number.POSITIVE_INFINITY;
  return [...keyValues]
    .sort((one, other) => one.createRevision - other.createRevision)
    .map((keyValue) => {
      const { replica, weight, limit, owner } = readRequest(keyValue);
      total += weight;
      lowestLimit = Math.min(lowestLimit, limit);
      const request = {
        replica,
        weight,
        fencingToken: keyValue.createRevision,
        isHeld: total <= lowestLimit,
      };
      return owner === null ? request : { ...request, owner };
    });
}

/** Whether a further request would be granted at once. */
export function hasRoom(keyValues: Iterable<QueueEntry>, weight: number, limit: number): boolean {
  const requests = [...keyValues].map(readRequest);
  const total = requests.reduce((sum, request) => sum + request.weight, weight);
  return total <= limit && requests.every((request) => total <= request.limit);
}

type Demand = {
  readonly replica: string;
  readonly weight: number;
  readonly limit: number;
  readonly owner: string | null;
  /** Whether the key is an owner's lock. Until then, it is a request that ends with its process. */
  readonly isOwned: boolean;
  /** No more than this is left of the time that an owner was promised. 0 for any other key. */
  readonly holdMs: number;
};

/** Each request of a semaphore looks at all others, which a mirror keeps as the same objects. */
const demands = new WeakMap<QueueEntry, Demand>();

/** A key that another program has written counts as one permit. */
export function readRequest(entry: QueueEntry): Demand {
  let demand = demands.get(entry);
  if (demand === undefined) demands.set(entry, (demand = parseRequest(entry)));
  return demand;
}

function parseRequest(entry: QueueEntry): Demand {
  const { replica, weight, limit, owner: given, holdMs } = fieldsOf(entry);
  const owner = typeof given === "string" ? given : null;
  if (typeof replica !== "string" || typeof weight !== "number" || typeof limit !== "number" || !(weight > 0))
    return {
      replica: "",
      weight: 1,
      limit: Number.POSITIVE_INFINITY,
      owner: null,
      isOwned: false,
      holdMs: 0,
    };
  if (owner === null || holdMs === undefined)
    return { replica, weight, limit, owner, isOwned: false, holdMs: 0 };
  // JSON has null for Infinity.
  return {
    replica,
    weight,
    limit,
    owner,
    isOwned: true,
    holdMs: typeof holdMs === "number" ? holdMs : Number.POSITIVE_INFINITY,
  };
}

/** The fields of a JSON value; none if it is damaged. */
export function fieldsOf(entry: Pick<QueueEntry, "json">): Readonly<Record<string, unknown>> {
  try {
    return (entry.json() ?? {}) as Record<string, unknown>;
  } catch {
    return {};
  }
}

/** Why a map would not see this value under this key; empty if it would. With a null `prefix`, the key need only look like a map's. */
export function mapEntryProblem(
  key: Uint8Array,
  value: Uint8Array,
  prefix: string | null = defaultPrefix,
): string {
  const decoder = new TextDecoder();
  const text = decoder.decode(key);
  const isEntry =
    prefix === null
      ? /\/map\/[^/]{1,1024}\/./s.test(text)
      : text.startsWith(prefix) && /^map\/[^/]+\/./s.test(text.slice(prefix.length));
  if (!isEntry) return "";
  try {
    JSON.parse(decoder.decode(value));
    return "";
  } catch {
    return 'this key is an entry of a map, whose values must be JSON; write a text in quotes, as in "blue"';
  }
}
