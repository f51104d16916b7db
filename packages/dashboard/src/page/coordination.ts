/**
 * The coordination section: who holds each singleton, mutex, lock and semaphore, the runs of each schedule, and a summary of shards, state
 * machines, maps, counters and rate limits.
 */

import {
  completePrefix,
  defaultPrefix,
  escapeName,
  type HoldTimes,
  type Kind,
} from "@quorate/coordination/key-layout";
import type { Machines } from "@quorate/coordination/machine-status";
import { scheduleKeys } from "@quorate/coordination/schedule-state";
import type { AllShards } from "@quorate/coordination/shard-status";
import { spanText } from "@quorate/foundation";
import { type Api, ApiError, readPrefix } from "./api.ts";
import { bytesOf, editableText, endOfPrefix, keyText, toBase64 } from "./bytes.ts";
import {
  type Claim,
  handlerOf,
  hasCandidate,
  isMutex,
  nameOfGroup,
  newestWindowOf,
  type Queue,
  semaphoreOf,
  singletonOf,
  valueLine,
} from "./coordination-records.ts";
import { type Child, h, valueOf } from "./dom.ts";
import { dayAndTimeText, quiet, quorumNotice, timeText } from "./formatting.ts";
import { type Group, type Groups, readGroups } from "./key-groups.ts";
import { leaseOf } from "./key-store.ts";
import { LazyResult } from "./lazy-result.ts";
import { type Lock, type Locks, readLocks } from "./locks.ts";
import { fetchMachines, machineList } from "./machine-rows.ts";
import { ReadableKeys } from "./readable-keys.ts";
import { ScheduleDialog } from "./schedule-dialog.ts";
import { mayChangeSchedule } from "./schedule-requests.ts";
import { scheduleCells, scheduleHead } from "./schedule-rows.ts";
import { fetchShards, shardList } from "./shard-rows.ts";
import { grid, section, table } from "./tables.ts";

const prefixName = "quorate-coordination-prefix";
const quorumTimeoutMs = 1500;
const claimsShown = 8;
const holderHead = ["Holder", "Fencing token", "Waiting", "Held since"];
const prefixesTried = 8;
/** Each takes a request. */
const handlersChecked = 20;
const kinds: readonly Kind[] = [
  "singleton",
  "semaphore",
  "schedule",
  "stored-schedule",
  "map",
  "machine",
  "counter",
  "rate-limit",
  "shards",
];

type Activity = {
  /** False if the member could not confirm with a quorum that its data are current. */
  readonly isCurrent: boolean;
  readonly readable: ReadableKeys;
  readonly singletons: Groups;
  readonly locks: Locks;
  readonly semaphores: Groups;
  readonly schedules: Groups;
  /** The stored schedules whose names start with `storedStart`. */
  readonly stored: Groups;
  readonly storedStart: string;
  /** The handlers of `stored` that no running replica has. */
  readonly missingHandlers: readonly string[];
};

type Data = {
  readonly shards: AllShards;
  readonly machines: Machines;
  readonly maps: Groups;
  readonly counters: Groups;
  readonly rateLimits: Groups;
};

/** What the section needs from the page. */
export type CoordinationDeps = {
  readonly api: Api;
  readonly redraw: () => void;
  /** The wall clock of the member that serves the page. */
  readonly nowMs: () => number;
  /** Opens the key browser at a prefix. */
  readonly browse: (prefix: Uint8Array) => void;
};

/** The section. */
export class Coordination {
  readonly dialog: ScheduleDialog;
  private readonly deps: CoordinationDeps;
  private readonly activity: LazyResult<Activity>;
  /** Counting the keys of a large map is expensive, so these are read less often. */
  private readonly data: LazyResult<Data>;
  private prefix = enteredPrefix() ?? defaultPrefix;
  private isPrefixChosen = false;
  private polls = 0;
  private typed = this.prefix;
  /** The start of the names of the stored schedules to show. There can be too many to read them all. */
  private storedStart = "";

  constructor(deps: CoordinationDeps) {
    this.deps = deps;
    this.dialog = new ScheduleDialog({ ...deps, onAttempt: () => this.open() });
    this.activity = new LazyResult(deps.redraw);
    this.data = new LazyResult(deps.redraw);
  }

  /** Reads everything. */
  open(): void {
    const { prefix } = this;
    const { api } = this.deps;
    void this.activity.load(() => readActivity(api, prefix, this.storedStart));
    void this.data.load(() => readData(api, prefix));
    if (this.isPrefixChosen) return;
    // The reads above report a failure.
    void startingPrefix(api).then(
      (found) => {
        if (this.isPrefixChosen || this.typed !== this.prefix) return;
        this.isPrefixChosen = true;
        if (found === this.prefix) return;
        this.prefix = found;
        this.typed = found;
        this.open();
      },
      () => undefined,
    );
  }

  /** Reads the holders and runs again, and every fifth time the shared data. */
  poll(): void {
    if (++this.polls % 5 === 0) void this.data.reload(() => readData(this.deps.api, this.prefix));
    void this.activity.reload(() => readActivity(this.deps.api, this.prefix, this.storedStart));
  }

  view(): Child {
    const nowMs = this.deps.nowMs();
    return [
      section(
        "coordination",
        "Coordination",
        () => this.open(),
        this.prefixForm(),
        this.activity.view(
          ({
            isCurrent,
            readable,
            singletons,
            locks,
            semaphores,
            schedules,
            stored,
            storedStart,
            missingHandlers,
          }) => [
            readable.notice(bytesOf(this.prefix), "locks, schedules and shared data"),
            !isCurrent && quorumNotice("holders and runs"),
            list("Singletons", singletons, holderHead, (group) =>
              holderCells(singletonOf(group), group, nowMs),
            ),
            list(
              "Mutexes",
              { ...semaphores, groups: semaphores.groups.filter(isMutex) },
              holderHead,
              (group) => holderCells(semaphoreOf(group), group, nowMs),
            ),
            lockList(locks, nowMs),
            list(
              "Semaphores",
              { ...semaphores, groups: semaphores.groups.filter((group) => !isMutex(group)) },
              ["Permits in use", "Holders", "Waiting"],
              (group) => semaphoreCells(group, nowMs),
            ),
            list("Schedules", schedules, scheduleHead, this.scheduleCells(readable, null)),
            (stored.groups.length > 0 || storedStart !== "") &&
              list(
                "Stored schedules",
                stored,
                scheduleHead,
                this.scheduleCells(readable, missingHandlers),
                this.storedSearch(),
              ),
          ],
        ),
      ),
      section(
        "shared-data",
        "Shared data",
        () => this.open(),
        this.data.view(({ shards, machines, maps, counters, rateLimits }) => [
          shardList(shards, nowMs),
          machineList(machines),
          list("Maps", maps, ["Entries"], ({ path, count }) => [
            h(
              "button",
              { type: "button", class: "link", onclick: () => this.deps.browse(path) },
              countText(count, "entry", "entries"),
            ),
          ]),
          list("Counters", counters, ["Value"], ({ keys }) => [valueLine(keys[0])]),
          list("Rate limits", rateLimits, ["Newest window", "Usage"], rateLimitCells),
        ]),
      ),
    ];
  }

  /** `missingHandlers` is null for declared schedules. */
  private scheduleCells(
    readable: ReadableKeys,
    missingHandlers: readonly string[] | null,
  ): (group: Group) => readonly Child[] {
    const isStored = missingHandlers !== null;
    return (group) => {
      const isOrphan = isStored ? missingHandlers.includes(handlerOf(group) ?? "") : !hasCandidate(group);
      return scheduleCells(group, {
        nowMs: this.deps.nowMs(),
        isOrphan,
        isPermitted: (action) => mayChangeSchedule(readable, { action, group, isStored }),
        onAction: (action) => this.dialog.open(action, group, isStored, isOrphan),
      });
    };
  }

  private storedSearch(): Child {
    const label = "Search by the start of the name";
    return h("input", {
      ...{ key: "start", name: "stored", type: "search", class: "search", maxlength: 200 },
      ...{ placeholder: label, "aria-label": label, value: this.storedStart },
      oninput: (event) => {
        this.storedStart = valueOf(event);
        void this.activity.load(() => readActivity(this.deps.api, this.prefix, this.storedStart));
      },
    });
  }

  private prefixForm(): Child {
    return h(
      "form",
      {
        class: "search",
        onsubmit: (event) => {
          event.preventDefault();
          localStorage.setItem(prefixName, this.typed);
          this.isPrefixChosen = this.typed !== "";
          this.prefix = enteredPrefix() ?? defaultPrefix;
          this.typed = this.prefix;
          this.activity.clear();
          this.data.clear();
          this.open();
        },
      },
      h(
        "label",
        {},
        "The clients' coordination.prefix",
        h("input", {
          name: "prefix",
          value: this.typed,
          maxlength: 1024,
          autocomplete: "off",
          spellcheck: "false",
          oninput: (event) => {
            this.typed = valueOf(event);
          },
        }),
      ),
      h("button", { type: "submit" }, "Show"),
    );
  }
}

/** The prefix that the user has entered, completed as the client does. Null if there is none, or if it was cleared. */
function enteredPrefix(): string | null {
  const entered = localStorage.getItem(prefixName) ?? "";
  return entered === "" ? null : completePrefix(entered);
}

/**
 * The prefix that was entered last, or else the application's. If the user may read nothing under it, the first prefix of
 * the user's permissions that has a primitive.
 * @throws ApiError
 */
async function startingPrefix(api: Api): Promise<string> {
  const usual = enteredPrefix() ?? (await readPrefix(api));
  const readable = await ReadableKeys.load(api);
  if (readable.touches(bytesOf(usual))) return usual;
  const afterPrefix = new RegExp(`(?<=/)(?:${kinds.join("|")})/.*`, "s");
  const granted = readable.starts.map((start) =>
    (editableText(start) ?? "").replace(afterPrefix, "").replace(/\/?$/, "/"),
  );
  for (const prefix of [...new Set(granted)].slice(0, prefixesTried)) {
    const found = await Promise.all(
      kinds
        .map((kind) => bytesOf(`${prefix}${kind}/`))
        .map((start) => readable.read(start, endOfPrefix(start), { limit: 1, keys_only: true })),
    );
    if (found.some(({ kvs = [] }) => kvs.length > 0)) return prefix;
  }
  return usual;
}

async function readActivity(api: Api, prefix: string, storedStart: string): Promise<Activity> {
  const readable = await ReadableKeys.load(api);
  // After a linearizable read of any key, the member's own data are at least as new.
  const [key] = readable.starts;
  const isCurrent =
    key === undefined ||
    (await api.post("/v3/kv/range", { key: toBase64(key), count_only: true }, quorumTimeoutMs).then(
      () => true,
      (error: unknown) => {
        if (error instanceof ApiError && error.status >= 400 && error.status < 500) throw error;
        return false;
      },
    ));
  // The marker of a removal and the candidates of a handler come without a record.
  const needs = scheduleKeys.state;
  const [singletons, locks, semaphores, schedules, stored] = await Promise.all([
    readGroups(readable, `${prefix}singleton/`, "queue"),
    readLocks(api, [`${prefix}singleton/`, `${prefix}semaphore/`, `${prefix}machine/`, `${prefix}shards/`]),
    readGroups(readable, `${prefix}semaphore/`, "queue"),
    readGroups(readable, `${prefix}schedule/`, "queue", { needs }),
    readGroups(readable, `${prefix}stored-schedule/`, "queue", { needs, start: escapeName(storedStart) }),
  ]);
  const missingHandlers = await findMissingHandlers(readable, prefix, stored);
  return {
    isCurrent,
    readable,
    singletons,
    locks,
    semaphores,
    schedules,
    stored,
    storedStart,
    missingHandlers,
  };
}

/** The replicas that have a handler are listed under the handler's name, not under each schedule's. */
async function findMissingHandlers(
  readable: ReadableKeys,
  prefix: string,
  { groups }: Groups,
): Promise<readonly string[]> {
  const handlers = [...new Set(groups.flatMap((group) => handlerOf(group) ?? []))];
  const missing = await Promise.all(
    handlers.slice(0, handlersChecked).map(async (handler) => {
      const start = bytesOf(`${prefix}stored-schedule/${escapeName(handler)}/${scheduleKeys.candidates}`);
      const { kvs = [] } = await readable.read(start, endOfPrefix(start), { limit: 1, keys_only: true });
      return kvs.length === 0 && readable.covers(start) ? [handler] : [];
    }),
  );
  return missing.flat();
}

/** A heading and a table with one row for each primitive of a kind. `search` replaces the table's own search of its rows. */
function list(
  title: string,
  { groups, hasMore }: Groups,
  head: readonly string[],
  cellsOf: (group: Group) => readonly Child[],
  search: Child = null,
): Child {
  const rows = groups.map(
    (group) => [toBase64(group.path), [nameOfGroup(group), ...cellsOf(group)]] as const,
  );
  return h(
    "div",
    { key: title, class: "primitives", "data-kind": title },
    h("h3", {}, title),
    search,
    rows.length === 0
      ? quiet("None under this prefix.")
      : search === null
        ? table(title, ["Name", ...head], rows)
        : grid(["Name", ...head], rows),
    hasMore &&
      quiet(
        `Only the first ${rows.length} are shown. ${search === null ? "The key browser has" : "Search for"} the rest.`,
      ),
  );
}

/** The locks and elections that etcd's clients share. */
function lockList({ locks, isComplete }: Locks, nowMs: number): Child {
  const cellsOf = ({ name, holder, waiting, requestedAtMs }: Lock): readonly Child[] => [
    keyText(name),
    [h("p", {}, valueLine(holder)), h("p", { class: "quiet" }, "lease ", h("code", {}, leaseOf(holder)))],
    holder.create_revision ?? "",
    waiting === 0 ? quiet("none") : countText(waiting, "client", "clients"),
    sinceView({ grantedAtMs: null, requestedAtMs }, nowMs),
  ];
  const rows = locks.map((lock) => [toBase64(lock.name), cellsOf(lock)] as const);
  return h(
    "div",
    { key: "Locks", class: "primitives", "data-kind": "Locks" },
    h("h3", {}, "Locks and elections"),
    rows.length === 0 ? quiet("None found.") : table("Locks", ["Name", ...holderHead], rows),
    !isComplete &&
      h("p", {}, quiet("There are too many keys to check all. Locks and holders may be missing.")),
  );
}

function holderCells(
  { holders: [holder], waiters }: Queue,
  { count }: Group,
  nowMs: number,
): readonly Child[] {
  if (holder === undefined) return [];
  return [holder.replica, holder.fencingToken, claimList(waiters, count - 1), sinceView(holder, nowMs)];
}

/** The time of a request is only a bound for that of its grant. */
function sinceView({ grantedAtMs, requestedAtMs }: HoldTimes, nowMs: number): Child {
  const atMs = grantedAtMs ?? requestedAtMs;
  if (atMs === null) return quiet("an unknown time");
  const [later, atMost] = grantedAtMs === null ? [" or later", "at most "] : ["", ""];
  return [
    dayAndTimeText(atMs),
    later,
    " ",
    h("span", { class: "quiet due" }, `(${atMost}${spanText(Math.max(0, nowMs - atMs))})`),
  ];
}

function semaphoreCells(group: Group, nowMs: number): readonly Child[] {
  const { holders, waiters, limit } = semaphoreOf(group);
  const used = holders.reduce((sum, { weight }) => sum + weight, 0);
  const usage = `${used}${Number.isFinite(limit) ? ` of ${limit}` : ""}`;
  const unread = group.count - group.keys.length;
  const held = claimList(holders, holders.length, (claim) =>
    h("p", {}, quiet("since "), sinceView(claim, nowMs)),
  );
  if (unread > 0 && waiters.length === 0) return [`at least ${usage}`, held, `${unread} more hold or wait`];
  return [usage, held, claimList(waiters, waiters.length + unread)];
}

function claimList(claims: readonly Claim[], count: number, detailOf?: (claim: Claim) => Child): Child {
  if (count === 0) return quiet("none");
  const shown = claims.slice(0, claimsShown);
  return h(
    "ol",
    {},
    shown.map((claim) =>
      h(
        "li",
        {},
        claim.replica,
        claim.weight !== 1 && quiet(` ${claim.weight} permits`),
        detailOf?.(claim) ?? null,
      ),
    ),
    count > shown.length && h("li", {}, quiet(`and ${count - shown.length} more`)),
  );
}

function rateLimitCells(group: Group): readonly Child[] {
  const newest = newestWindowOf(group);
  if (newest === null) return ["", `${countText(group.count, "counter", "counters")} in recent windows`];
  const { startMs, lengthMs, keys, credits } = newest;
  return [
    `${spanText(lengthMs)} from ${timeText(startMs)}`,
    `${countText(credits, "credit", "credits")} requested for ${countText(keys, "key", "keys")}`,
  ];
}

function countText(count: number, one: string, many: string): string {
  return `${count.toLocaleString("en")} ${count === 1 ? one : many}`;
}

async function readData(api: Api, prefix: string): Promise<Data> {
  const readable = await ReadableKeys.load(api);
  const [shards, machines, maps, counters, rateLimits] = await Promise.all([
    fetchShards(readable, prefix),
    fetchMachines(readable, prefix),
    readGroups(readable, `${prefix}map/`, "count"),
    readGroups(readable, `${prefix}counter/`, "values"),
    readGroups(readable, `${prefix}rate-limit/`, "values"),
  ]);
  // The empty name holds the floor and the raises.
  const named = counters.groups.filter(({ name }) => name.length > 0);
  return { shards, machines, maps, counters: { ...counters, groups: named }, rateLimits };
}
