/**
 * `holders`: who holds each singleton, mutex, semaphore, lock and election, and since when.
 */

import {
  type HoldTimes,
  isMutexKey,
  readHoldTimes,
  readReplica,
  readRequest,
  readRequests,
} from "@quorate/coordination/key-layout";
import { createdAfterMs, type LockKeysView } from "@quorate/dashboard/view";
import { spanText } from "@quorate/foundation";
import type { Column } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { prefixFlags, prefixOf, readPrimitives, showRows } from "./primitive-keys.ts";

type Hold = {
  /** Scripts know a mutex as a semaphore. */
  readonly kind: "singleton" | "semaphore" | "lock";
  readonly isMutex: boolean;
  readonly name: string;
  /** A replica's name, or the value of a lock's key. */
  readonly holder: string;
  /** Set if a mutex is held for this owner. `holder` is then only the replica that wrote it last. */
  readonly owner?: string;
  readonly lease: string;
  readonly fencingToken: number;
  /** The number of keys that wait. A client has one, however many of its tasks wait for a lock. */
  readonly waiting: number;
  /** See {@link HoldTimes}. */
  readonly grantedAt: string | null;
  readonly requestedAt: string | null;
};

const holderLengthMax = 200;

const columns: readonly Column<Hold>[] = [
  { title: "KIND", cell: ({ kind, isMutex }) => (isMutex ? "mutex" : kind) },
  { title: "NAME", cell: ({ name }) => name },
  { title: "HOLDER", cell: ({ holder, owner }) => (owner === undefined ? holder || "-" : `owner ${owner}`) },
  { title: "WAITING", isNumber: true, cell: ({ waiting }) => String(waiting) },
  { title: "SINCE", cell: sinceText },
  { title: "LEASE", isExtra: true, cell: ({ lease }) => lease },
  { title: "TOKEN", isNumber: true, isExtra: true, cell: ({ fencingToken }) => String(fencingToken) },
];

/** Adds the command. */
export function addHoldersCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "holders",
    usage: "",
    summary: "show who holds each singleton, mutex, semaphore, lock and election, and since when",
    details: `An election is shown as a lock, with the leader's value as its holder. A replica that has died stays the holder
until its lease expires. A mutex with an owner has that owner as its holder. SINCE says "at most" if only the time
of the request is known, because the holder may have waited. In JSON, a mutex has the kind semaphore and isMutex.`,
    examples: ["quorate holders", "quorate holders -w json"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "holders takes no arguments");
      const rows: Hold[] = [];
      const prefix = await prefixOf(flags, context);
      for (const [name, keys] of await readPrimitives(context, `${prefix}singleton/`))
        for (const { keyValue } of keys.slice(0, 1))
          rows.push({
            ...{ kind: "singleton", name, holder: readReplica(keyValue), lease: keyValue.lease.toString(16) },
            ...{ fencingToken: keyValue.createRevision, waiting: keys.length - 1 },
            ...{ isMutex: false, ...timesOf(readHoldTimes(keyValue)) },
          });
      for (const [name, keys] of await readPrimitives(context, `${prefix}semaphore/`)) {
        const held = readRequests(keys.map(({ keyValue }) => keyValue)).filter(({ isHeld }) => isHeld);
        for (const { keyValue } of keys.slice(0, held.length)) {
          const { replica, owner } = readRequest(keyValue);
          rows.push({
            ...{ kind: "semaphore", name, holder: replica, ...(owner !== null && { owner }) },
            ...{ lease: keyValue.lease.toString(16), fencingToken: keyValue.createRevision },
            ...{ waiting: keys.length - held.length, isMutex: isMutexKey(keyValue) },
            ...timesOf(readHoldTimes(keyValue)),
          });
        }
      }
      const kinds = [
        "singleton",
        "semaphore",
        "schedule",
        "stored-schedule",
        "map",
        "machine",
        "rate-limit",
        "shards",
      ] as const;
      rows.push(
        ...(await readLocks(
          context,
          kinds.map((kind) => `${prefix}${kind}/`),
        )),
      );
      showRows(context, { columns, rows, whenEmpty: "Nothing is held" });
    },
  });
}

function timesOf({ grantedAtMs, requestedAtMs }: HoldTimes): Pick<Hold, "grantedAt" | "requestedAt"> {
  const textOf = (atMs: number | null): string | null =>
    atMs === null ? null : new Date(atMs).toISOString();
  return { grantedAt: textOf(grantedAtMs), requestedAt: textOf(requestedAtMs) };
}

function sinceText({ grantedAt, requestedAt }: Hold): string {
  const time = grantedAt ?? requestedAt;
  if (time === null) return "unknown";
  return `${grantedAt === null ? "at most " : ""}${spanText(Math.max(0, Date.now() - Date.parse(time)))} ago`;
}

/** Locks can be anywhere in the key space, so a member searches its index of the keys with a lease. */
async function readLocks(context: CommandContext, except: readonly string[]): Promise<Hold[]> {
  const { io } = context;
  const { client } = await context.connect();
  const query = new URLSearchParams(except.map((prefix): [string, string] => ["except", prefix]));
  const found = await context.fetch(client.endpoint, `/dashboard/locks?${query.toString()}`).then(
    (body) => JSON.parse(Buffer.from(body).toString()) as LockKeysView,
    (error: unknown): LockKeysView => {
      io.stderr.write(
        `Warning: locks are not listed, because that needs the dashboard: ${messageOf(error)}\n`,
      );
      return { keys: [], isComplete: true, revisionTimes: [] };
    },
  );
  if (!found.isComplete) io.stderr.write("Warning: there are more locks than are listed\n");
  const keys = found.keys.map((key) => Buffer.from(key, "base64").toString("latin1"));
  const queues = new Set(keys.map((key) => key.slice(0, key.lastIndexOf("/") + 1)));
  const holds: Hold[] = [];
  for (const queue of queues) {
    const prefix = Buffer.from(queue, "latin1");
    const first = { sortBy: "createRevision", limit: 1 } as const;
    const { keyValues, count } = await client.range({ prefix }, first);
    for (const { value, lease, createRevision } of keyValues)
      holds.push({
        ...{ kind: "lock", name: prefix.toString().slice(0, -1) },
        holder: Buffer.from(value.subarray(0, holderLengthMax)).toString(),
        ...{ lease: lease.toString(16), fencingToken: createRevision, waiting: count - 1 },
        isMutex: false,
        ...timesOf({ grantedAtMs: null, requestedAtMs: createdAfterMs(found, createRevision) }),
      });
  }
  return holds;
}
