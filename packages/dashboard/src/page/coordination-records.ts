/**
 * Interprets the keys of the coordination primitives, whose layout is in packages/client/README.md. Any client can write these
 * keys, so every field is converted to the type that the page expects.
 */

import { bytesOf, fromBase64, keyText } from "./bytes.ts";
import type { Group } from "./key-groups.ts";
import type { KeyJson } from "./key-store.ts";

const textLengthMax = 300;
const runsMax = 64;

/** A candidate of a singleton, or a request for permits of a semaphore. */
export type Claim = {
  readonly replica: string;
  readonly fencingToken: string;
  readonly weight: number;
};

/** Who holds a singleton or semaphore, and who waits, in order. */
export type Queue = {
  readonly holders: readonly Claim[];
  readonly waiters: readonly Claim[];
  /** The lowest limit that a holder names; Infinity if none does. */
  readonly limit: number;
};

/** An attempt to run a slot. Times are milliseconds since 1970, or null if the record has none. */
export type Run = {
  readonly slotMs: number | null;
  readonly attempt: number;
  readonly replica: string;
  readonly startedAtMs: number | null;
  readonly endedAtMs: number | null;
  /** `running`, `waiting to retry`, `lost`, or how a past run ended. */
  readonly status: string;
  readonly detail: string;
};

/** The record of a schedule. */
export type Schedule = {
  readonly cron: string;
  readonly timezone: string;
  readonly nextMs: number | null;
  readonly active: readonly Run[];
  /** Newest first. */
  readonly history: readonly Run[];
};

/** The newest window of a rate limit. */
export type RateWindow = {
  readonly startMs: number;
  readonly lengthMs: number;
  readonly keys: number;
  readonly permits: number;
};

type Fields = Readonly<Record<string, unknown>>;

/** The name that the program gave to the primitive. */
export function nameOfGroup({ name }: Group): string {
  return keyText(name).replaceAll(/%2F|%25/g, decodeURIComponent);
}

/** The oldest candidate holds a singleton. */
export function singletonOf({ keys }: Group): Queue {
  const claims = keys.map(claimOf);
  return { holders: claims.slice(0, 1), waiters: claims.slice(1), limit: 1 };
}

/** Requests hold, oldest first, while their weights add up to no more than the lowest limit among them. */
export function semaphoreOf({ keys }: Group): Queue {
  const claims = keys.map(claimOf);
  let total = 0;
  let limit = Infinity;
  let held = 0;
  for (const claim of claims) {
    total += claim.weight;
    if (total > Math.min(limit, claim.limit)) break;
    limit = Math.min(limit, claim.limit);
    held++;
  }
  return { holders: claims.slice(0, held), waiters: claims.slice(held), limit };
}

/** Null if the record is missing, damaged or in a later format. */
export function scheduleOf({ keys }: Group): Schedule | null {
  const { version, cron, timezone, next, active, history } = fieldsOf(
    keys.find(({ rest }) => rest === "state"),
  );
  if (version !== 1 || !Array.isArray(active) || !Array.isArray(history)) return null;
  const activeRun = (fields: Fields): Run => {
    const run = runOf(fields);
    const isAlive = keys.some(({ rest }) => rest === `run/${run.slotMs}-${run.attempt}`);
    return { ...run, status: fields["lease"] === null ? "waiting to retry" : isAlive ? "running" : "lost" };
  };
  return {
    cron: textOf(cron),
    timezone: textOf(timezone),
    nextMs: timeOf(next),
    active: active.slice(0, runsMax).map(asFields).map(activeRun),
    history: history.slice(0, runsMax).map(asFields).map(runOf),
  };
}

/** A counter's value as it is stored. */
export function counterOf({ keys }: Group): string {
  return textOf(valueText(keys[0]));
}

/** Null if the group has no window, or more keys than were read. */
export function newestWindowOf({ keys, count }: Group): RateWindow | null {
  const counters = keys.flatMap((key) => {
    const [, start, length, name] = /^(\d{1,15})-(\d{1,15})\/([^/]*)/.exec(key.rest) ?? [];
    const permits = Number(valueText(key)) || 0;
    return start === undefined ? [] : [{ startMs: Number(start), lengthMs: Number(length), name, permits }];
  });
  const [newest] = counters.toSorted((one, other) => other.startMs - one.startMs);
  if (newest === undefined || count > keys.length) return null;
  const inWindow = counters.filter(
    ({ startMs, lengthMs }) => startMs === newest.startMs && lengthMs === newest.lengthMs,
  );
  // A limited key has one counter for each replica that takes permits.
  const names = new Set(inWindow.map(({ name }) => name));
  return { ...newest, keys: names.size, permits: inWindow.reduce((sum, one) => sum + one.permits, 0) };
}

/** As in the client, a key that another program has written counts as one permit. */
function claimOf(key: KeyJson): Claim & { readonly limit: number } {
  const { replica, weight, limit } = fieldsOf(key);
  const isRequest =
    typeof replica === "string" && typeof weight === "number" && typeof limit === "number" && weight > 0;
  return {
    replica: textOf(replica) || "(unknown)",
    fencingToken: key.create_revision ?? "0",
    ...(isRequest ? { weight, limit } : { weight: 1, limit: Infinity }),
  };
}

function runOf({ slot, attempt, replica, startedAt, endedAt, status, detail }: Fields): Run {
  return {
    slotMs: timeOf(slot),
    attempt: typeof attempt === "number" ? attempt : 0,
    replica: textOf(replica),
    startedAtMs: timeOf(startedAt),
    endedAtMs: timeOf(endedAt),
    status: textOf(status),
    detail: textOf(detail),
  };
}

function valueText(key: KeyJson | undefined): string {
  return new TextDecoder().decode(fromBase64(key?.value ?? ""));
}

function fieldsOf(key: KeyJson | undefined): Fields {
  try {
    return asFields(JSON.parse(valueText(key)));
  } catch {
    return {};
  }
}

function asFields(value: unknown): Fields {
  return typeof value === "object" && value !== null ? (value as Fields) : {};
}

/** One line with invisible characters escaped. An object must never reach `h`, which would take it for an element. */
function textOf(value: unknown): string {
  return typeof value === "string" ? keyText(bytesOf(value.slice(0, textLengthMax))) : "";
}

/** Formatting a time outside the range of `Date` would throw. */
function timeOf(value: unknown): number | null {
  return typeof value === "number" && !Number.isNaN(new Date(value).getTime()) ? value : null;
}
