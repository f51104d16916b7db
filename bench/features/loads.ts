/**
 * The loads of the features, in the order of the table. This code runs in a replica's process.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener, type ServerResponse } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type * as ClientPackage from "@quorate/client";
import { until } from "@quorate/testkit";
import { callMany, itemOf, type Load, type Plan, type Trial } from "./load.ts";
import { defineStock, fillStock, type Stock } from "./stock.ts";
import type { Build, Entry } from "./systems.ts";

const range = (length: number): number[] => Array.from({ length }, (_, index) => index);
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const sorted = (results: readonly unknown[]): number[] =>
  (results as number[]).toSorted((one, other) => one - other);
const entryOf = (count: number): Entry => ({ count, note: `${count}`.padEnd(160, " of a session") });

/** How many calls choose each item. */
function callsPerItem({ calls, items }: Plan): number[] {
  const counts = range(items).fill(0);
  for (const item of range(calls).map((index) => itemOf(index, items)))
    counts[item] = (counts[item] ?? 0) + 1;
  return counts;
}

const put: Load["prepare"] = async (features, { name, calls, replica }) => ({
  call: (index) => features.put(`${name}/${index}`, `${index}`.padEnd(300)),
  check: () =>
    callMany(Math.ceil(calls / 30), 10, async (at) => {
      const index = Math.min(30 * at + replica, calls - 1);
      assert.equal(await features.get(`${name}/${index}`), `${index}`.padEnd(300));
    }),
});

const get: Load["prepare"] = async (features, { name, items, replica }) => {
  if (replica === 0)
    await callMany(items, 30, (item) => features.put(`${name}/${item}`, `${item}`.padEnd(300)));
  return {
    call: async (index) => Number(await features.get(`${name}/${index % items}`)) === index % items,
    check: (results) => assert.deepEqual(new Set(results), new Set([true])),
  };
};

const drawIds: Load["prepare"] = async (features, { name, calls }) => ({
  call: () => features.next(name),
  check: (ids) => assert.equal(new Set(ids).size, calls),
});

/** Each call takes another name. */
function runWithMutexes(workMs: number): Load["prepare"] {
  return async (features, { name, calls }) => ({
    call: (index) =>
      features.withMutex(`${name}-${index}`, async () => (workMs > 0 ? sleep(workMs, index) : index)),
    check: (results) => assert.deepEqual(sorted(results), range(calls)),
  });
}

/** Each addition must return another total of its counter, without gaps. */
const addToCounters: Load["prepare"] = async (features, plan) => ({
  call: (index) => features.add(`${plan.name}-${itemOf(index, plan.items)}`, 3),
  check(results) {
    const totals = callsPerItem(plan).flatMap((count) => range(count).map((at) => 3 * (at + 1)));
    assert.deepEqual(sorted(results), sorted(totals));
  },
});

/** Writes the keys in turn, so that a later pass replaces each value. */
function setEntries(options?: { ttlSeconds: number }): Load["prepare"] {
  return async (features, { name, items }) => {
    const map = await features.map(name);
    return {
      call: (index) => map.set(`${index % items}`, entryOf(index), options),
      async check() {
        const keys = (await map.read(range(items).map(String))).map((entry) => entry && entry.count % items);
        assert.deepEqual(keys, range(items));
      },
      close: () => map.close(),
    };
  };
}

const updateEntries: Load["prepare"] = async (features, plan) => {
  const map = await features.map(plan.name);
  return {
    call: (index) => map.update(`${itemOf(index, plan.items)}`, (entry) => entryOf((entry?.count ?? 0) + 1)),
    async check() {
      const counts = (await map.read(range(plan.items).map(String))).map((entry) => entry?.count ?? 0);
      assert.deepEqual(counts, callsPerItem(plan));
    },
    close: () => map.close(),
  };
};

/** Writes the map's keys directly, unless they exist, so that no replica has held the map before its memory is measured. */
async function fillLargeMap({ client, built }: Build, { items, replica }: Plan): Promise<void> {
  const prefix = "/quorate/map/large/";
  if (replica > 0 || (await client.get(`${prefix}device-0`))) return;
  const { op } = (await import(built("client"))) as typeof ClientPackage;
  await callMany(Math.ceil(items / 125), 3, (batch) => {
    const ids = range(Math.min(125, items - 125 * batch)).map((at) => 125 * batch + at);
    const puts = ids.map((id) =>
      op.put(`${prefix}device-${id}`, JSON.stringify({ id, zone: `zone-${id % 7}`, tags: ["edge", "v2"] })),
    );
    return client
      .txn()
      .do(...puts)
      .commit();
  });
}

const openLargeMap: Load["prepare"] = async ({ build }, plan) => {
  assert(build);
  await fillLargeMap(build, plan);
  let map: ClientPackage.SharedMap<unknown> | undefined;
  return {
    call: async () => void (map = await build.client.map("large")),
    check: () => assert.equal(map?.size, plan.items),
    close: () => map?.close(),
  };
};

/** The put goes to a key outside the map, so `sync()` has no change to wait for. */
const syncLargeMap: Load["prepare"] = async ({ build }, plan) => {
  assert(build);
  await fillLargeMap(build, plan);
  const map = await build.client.map("large");
  await until(() => map.size === plan.items);
  return {
    async call(index) {
      await build.client.put(`${plan.name}/${index % 7}`, `${index}`);
      await map.sync();
    },
    check: () => assert.deepEqual([map.size, map.isStale], [plan.items, false]),
    close: () => map.close(),
  };
};

type Sharing = { readonly shares?: true };

/** No user comes near the limit, so each call must be allowed. */
function rateLimit(limit: number, userOf = itemOf, sharing: Sharing = {}): Load["prepare"] {
  return async (features, { name, items }) => {
    const consume = await features.rateLimit(name, { limit, windowMs: 6 * 3_600_000, ...sharing });
    return {
      call: (index) => consume(`account:${userOf(index, items)}`),
      check: (results) => assert.deepEqual(new Set(results), new Set([true])),
    };
  };
}

type Express = RequestListener & {
  use(middleware: unknown): Express;
  get(path: string, handle: (request: unknown, response: ServerResponse) => unknown): Express;
};

function serveExpress(sharing: Sharing): Load["prepare"] {
  return async (features, { name, port }) => {
    const store = features.createStore(name, sharing);
    const load = createRequire(import.meta.url);
    const { rateLimit: middleware } = load("express-rate-limit") as {
      rateLimit: (options: object) => unknown;
    };
    const keyGenerator = ({ url }: { url: string }): string => url;
    const application = (load("express") as () => Express)()
      .use(middleware({ limit: 120, windowMs: 12 * 3_600_000, store, keyGenerator }))
      .get("/:user", (_, response) => response.end('{"isActive":true}'));
    const server = createServer(application).listen(port, "127.0.0.1");
    await once(server, "listening");
    return {
      check: (statuses) => assert.deepEqual(new Set(statuses), new Set([200])),
      close: () => once(server.close(), "close"),
    };
  };
}

/** All processes share the monotonic clock, so the tasks' times show how many ran at once. */
function runWithPermits(limit: number): Load["prepare"] {
  const nowUs = (): number => Number(process.hrtime.bigint() / 1_000n);
  return async (features, { name }) => ({
    call: () => features.withPermit(name, limit, async () => [nowUs(), await sleep(3).then(nowUs)]),
    check(results) {
      const spans = results as [startUs: number, endUs: number][];
      const holders = spans.map(
        ([atUs]) => spans.filter(([startUs, endUs]) => startUs <= atUs && atUs < endUs).length,
      );
      assert(
        holders.every((count) => count <= limit),
        "a semaphore had more holders than permits",
      );
    },
  });
}

const createSchedules: Load["prepare"] = async (features, { name, calls }) => {
  const jobs = features.jobs(name, () => undefined);
  return {
    call: (index) => jobs.set(index, `${index % 60} 4 29 2 *`),
    check: async () => assert.equal(await jobs.count(), calls),
  };
};

const fireSchedules: Load["prepare"] = async (features, { name, calls }) => {
  const lateResults: number[] = [];
  const jobs = features.jobs(name, (id) => void lateResults.push(id));
  return {
    call: (index) => jobs.set(index, new Date(Date.now() + 200)),
    lateResults,
    check: (results) => assert.deepEqual(sorted(results), range(calls)),
  };
};

type OpenStock = (
  build: Build,
  plan: Plan,
) => Promise<{ readonly stock: Stock; readonly close: () => unknown }>;

const sharedStock: OpenStock = async ({ client, root }, { name }) => {
  const stock = await client.machine(name, defineStock(root.defineMachine));
  return { stock, close: () => stock.close() };
};

/** A cluster of one member, in the process of the first replica. */
const memberStock: OpenStock = async ({ root }, { name, folder, port }) => {
  const stock = await root.startMember({
    name: "a",
    peers: { a: `127.0.0.1:${port}` },
    dataDir: join(folder, name),
    machine: defineStock(root.defineMachine),
  });
  return { stock, close: () => stock.stop() };
};

const totalOf = (stock: Stock): Promise<number> =>
  stock.read(({ items }) => {
    let total = 0;
    for (const { name, count } of items.values()) if (name !== "") total += count;
    return total;
  });

const proposeCommands: Load["prepare"] = async ({ build }, plan) => {
  const { stock, close } = await sharedStock(build as Build, plan);
  if (plan.replica === 0) await fillStock(stock, plan.items);
  return {
    call: (index) => stock.propose("add", { id: itemOf(index, plan.items), count: 2 }),
    check: async () => assert.equal(await totalOf(stock), 2 * plan.calls),
    close,
  };
};

function readAllRecords(open: OpenStock): Load["prepare"] {
  return async ({ build }, plan): Promise<Trial> => {
    if (plan.replica > 0) return { check: () => undefined };
    const { stock, close } = await open(build as Build, plan);
    await fillStock(stock, plan.items);
    for (const id of [0, plan.items - 1]) await stock.propose("add", { id, count: 4 });
    return {
      call: () => totalOf(stock),
      check: (totals) => assert.equal(sum(totals as number[]), 8 * plan.calls),
      close,
    };
  };
}

const largeMap = {
  callers: 1,
  items: [90_000, "entries"],
  hasFixedItems: true,
  needsQuorate: true,
  cluster: "large map",
} as const;
const reads = {
  callers: 1,
  calls: 15,
  items: [70_000, "records"],
  isLocal: true,
  needsQuorate: true,
} as const;
/** A build without `cluster.machine` skips these loads, so they must not warm up or fill the cluster of the others. */
const machine = { needsQuorate: true, cluster: "machine" } as const;
const commands = { ...machine, items: [6_000, "records"], prepare: proposeCommands } as const;

/** Loads that leave leases or timers behind come last. */
export const loads: readonly Load[] = [
  { title: "put of 300 bytes, concurrent", callers: 30, calls: 7_500, prepare: put },
  { title: "put of 300 bytes", callers: 1, calls: 750, prepare: put },
  { title: "linearizable get", callers: 1, calls: 1_500, items: [300, "keys"], prepare: get },
  { title: "mutex, a new name per call", callers: 1, calls: 450, prepare: runWithMutexes(0) },
  { title: "mutex, a new name and 2 ms of work", callers: 17, calls: 3_000, prepare: runWithMutexes(2) },
  { title: "counter: next", callers: 10, calls: 30_000, prepare: drawIds },
  { title: "counter: add", callers: 1, calls: 450, prepare: addToCounters },
  {
    title: "counter: add to many",
    callers: 35,
    calls: 4_500,
    items: [400, "counters"],
    prepare: addToCounters,
  },
  { title: "map: set", callers: 2, calls: 750, items: [250, "keys"], prepare: setEntries() },
  { title: "map: update", callers: 2, calls: 600, items: [250, "keys"], prepare: updateEntries },
  { title: "map: update of one key", callers: 40, calls: 720, needsQuorate: true, prepare: updateEntries },
  { title: "semaphore of 8, tasks of 3 ms", callers: 25, calls: 450, prepare: runWithPermits(8) },
  {
    title: "rate limit of 150, ten calls per user",
    callers: 35,
    calls: 12_000,
    items: [1_200, "users"],
    prepare: rateLimit(150),
  },
  {
    title: "rate limit of 150, a new user per call",
    callers: 35,
    calls: 4_500,
    prepare: rateLimit(150, (index) => index),
  },
  { title: "rate limit, one user far below it", callers: 35, calls: 90_000, prepare: rateLimit(1e9) },
  {
    title: "Express request with a limit of 120, ten per user",
    callers: 8,
    calls: 4_500,
    items: [450, "users"],
    servesHttp: true,
    prepare: serveExpress({}),
  },
  {
    title: "rate limit of 150 with `shares`, ten calls per user",
    callers: 35,
    calls: 12_000,
    items: [1_200, "users"],
    prepare: rateLimit(150, itemOf, { shares: true }),
  },
  {
    title: "rate limit of 150 with `shares`, a new user per call",
    callers: 35,
    calls: 4_500,
    prepare: rateLimit(150, (index) => index, { shares: true }),
  },
  {
    title: "Express request with a limit of 120 and `shares`, ten per user",
    callers: 8,
    calls: 4_500,
    items: [450, "users"],
    servesHttp: true,
    prepare: serveExpress({ shares: true }),
  },
  {
    title: "map: set with a TTL of 15 min",
    callers: 35,
    calls: 4_500,
    items: [1_800, "keys"],
    prepare: setEntries({ ttlSeconds: 900 }),
  },
  { title: "stored schedule: create and fire", callers: 20, calls: 750, prepare: fireSchedules },
  { title: "stored schedule: create", callers: 20, calls: 1_500, prepare: createSchedules },
  { title: "`cluster.machine`: command, concurrent", callers: 40, calls: 9_000, ...commands },
  { title: "`cluster.machine`: command", callers: 1, calls: 450, ...commands },
  {
    title: "`cluster.machine`: read of all records",
    ...reads,
    ...machine,
    prepare: readAllRecords(sharedStock),
  },
  {
    title: "`startMember`: typed read of all records",
    ...reads,
    cluster: "member",
    hasOwnLog: true,
    prepare: readAllRecords(memberStock),
  },
  { title: "large map: open", ...largeMap, calls: 3, measuresMemory: true, prepare: openLargeMap },
  { title: "large map: a put and `sync()`", ...largeMap, calls: 150, prepare: syncLargeMap },
];
