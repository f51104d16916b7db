/**
 * The loads of the container drill. Each grows with the container, and uses only what 0.6.0 has.
 *
 * As a program, it runs one load and prints its {@link Rejections}: `DIST LOAD SCALE ENDPOINT CONSUL_URL [DATA_DIR]`. With a data
 * directory it calls `join()`, and otherwise `connect()`.
 */

import assert from "node:assert/strict";
import type * as clients from "@quorate/client";
import type * as quorate from "@quorate/quorate";

/** The first error of each kind of call that failed. */
export type Rejections = Record<string, string>;

type Client = clients.Client;

type Target = {
  readonly client: Client;
  /** The container's size, in units of 256 MiB. */
  readonly scale: number;
  readonly consulUrl: string;
  readonly op: typeof clients.op;
};

const rejections: Rejections = {};
/** The client would hide a rejection by retrying. The timeout is long, so that speed decides nothing. */
const once = { once: true, timeoutMs: 120_000 };

/** Makes `count` calls, `width` at a time, until one fails. */
async function calls(
  name: string,
  call: (at: number) => Promise<unknown>,
  count = 1,
  width = 32,
): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count && rejections[name] === undefined)
      await call(next++).catch(
        (error: unknown) => (rejections[name] ??= `after ${next} of ${count}: ${String(error)}`),
      );
  };
  await Promise.all(Array.from({ length: width }, work));
}

const takeLock = (client: Client) =>
  calls("lock", () => client.withLock("report", () => undefined, { waitMs: 60_000 }));

/** Opens watches, and returns a function that writes their keys and waits for each event. */
function openWatches(client: Client, count: number): () => Promise<void> {
  const watch = async (at: number): Promise<void> => {
    for await (const { type } of client.watch({ key: `watched/${at}`, startRevision: 1 }).events())
      if (type === "put") return;
  };
  const seen = calls("watch", watch, count, count);
  return async () => {
    await calls("put a watched key", (at) => client.put(`watched/${at}`, "v"), count);
    if (rejections["put a watched key"] === undefined) await seen;
  };
}

async function fillRegistry({ client, consulUrl }: Target, count: number, tagCount: number): Promise<void> {
  const send = async (path: string, init?: RequestInit): Promise<void> => {
    const response = await fetch(`${consulUrl}/v1/${path}`, init);
    const text = await response.text();
    assert.ok(response.ok, `${response.status} ${text}`);
  };
  const register = (at: number): Promise<void> => {
    const Tags = Array.from({ length: tagCount }, (_, tag) => `router-${at}-${tag}=`.padEnd(200, "x"));
    const service = {
      Name: `app-${at % 500}`,
      ID: `i${at}`,
      Address: "127.0.0.1",
      Port: 1 + (at % 60_000),
      Tags,
    };
    return send("agent/service/register", {
      method: "PUT",
      body: JSON.stringify({ ...service, Check: { TTL: "1h" } }),
    });
  };
  await calls("register", register, count);
  await calls("register again", register, 100);
  await calls("heartbeat", (at) => send(`agent/check/pass/service:i${at}`, { method: "PUT" }), 100);
  await calls("discover", (at) => send(`health/service/app-${at}`), 20, 4);
  await openWatches(client, 100)();
  await takeLock(client);
}

/** The loads that a server and `join()` both get. */
export const loads: Readonly<Record<string, (target: Target) => Promise<void>>> = {
  async "small keys"({ client, scale, op }) {
    const puts = (batch: number) => Array.from({ length: 100 }, (_, at) => op.put(`k/${batch}/${at}`, "v"));
    await calls(
      "txn",
      (batch) =>
        client
          .txn()
          .do(...puts(batch))
          .commit(once),
      600 * scale,
      4,
    );
    await calls("list names", () => client.getAll("k/", { keysOnly: true, ...once }));
    const changed = op.range({ prefix: "k/" }, { minModRevision: 600 * scale });
    await calls("txn with a filter", () => client.txn().do(op.put("cursor", "1"), changed).commit(once));
    await calls("delete", () => client.delete({ prefix: "k/1" }, { withPrevious: true, ...once }));
  },
  async documents({ client, scale, op }) {
    const map = await client.map("documents");
    await calls("map.set", (at) => map.set(`d${at}`, "x".repeat(100_000)), 80 * scale, 2);
    map.close();
    const prefix = "/quorate/map/";
    await calls("open the map", async () => (await client.map("documents")).close());
    await calls("iterate", async () => {
      for await (const { value } of client.iterate({ prefix }, once)) assert.ok(value.length > 100_000);
    });
    await calls("getAll", () => client.getAll(prefix, once));
    await calls("read in a txn", () => client.txn().do(op.range({ prefix })).commit(once));
  },
  async sessions({ client, scale }) {
    const map = await client.map("sessions", { ttlSeconds: 3600 });
    await calls("map.set", (at) => map.set(`s${at}`, at), 16_000 * scale, 64);
    await takeLock(client);
  },
  async watches({ client, scale }) {
    await openWatches(client, 4000 * scale)();
  },
  async burst({ client, scale }) {
    const finish = openWatches(client, 10);
    const value = new Uint8Array(20_000);
    await calls("put", (at) => client.put(`import/${at}`, value, once), 700 * scale, 700 * scale);
    await calls("get", (at) => client.get(`import/${at}`, once), 700 * scale, 700 * scale);
    await finish();
  },
};

/** The loads that need Consul's port. */
export const registryLoads: typeof loads = {
  instances: (target) => fillRegistry(target, 15_000 * target.scale, 1),
  "routing tags": (target) => fillRegistry(target, 4000 * target.scale, 60),
};

if (import.meta.main) {
  const [dist = "", name = "", scale, endpoint = "", consulUrl = "", dataDir] = process.argv.slice(2);
  const { connect, join } = (await import(`${dist}/index.js`)) as typeof quorate;
  const { op } = (await import(`${dist}/client.js`)) as typeof clients;
  const client =
    dataDir === undefined
      ? await connect({ endpoints: [endpoint], requestTimeoutMs: once.timeoutMs })
      : await join({ dataDir });
  const load = loads[name] ?? registryLoads[name] ?? assert.fail(`there is no load "${name}"`);
  await calls("set-up", () => load({ client, scale: Number(scale), consulUrl, op }));
  console.log(`rejections ${JSON.stringify(rejections)}`);
}
