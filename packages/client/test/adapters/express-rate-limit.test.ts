import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import type { Client, ClientError } from "@quorate/client";
import { until } from "@quorate/testkit";
import { type Options, rateLimit } from "express-rate-limit";
import { QuorateStore, type QuorateStoreOptions } from "../../src/adapters/express-rate-limit.ts";
import { startTestServer } from "./test-server.ts";

/** Express has no type declarations of its own. */
const express = createRequire(import.meta.url)("express") as () => RequestListener & {
  use(handler: unknown): void;
};

/** No window ends during a test. */
const windowMs = 366 * 86_400_000;

type Replica = {
  /** Resolves to the response, which has `status` unless the limiter intervenes. */
  readonly get: (user?: string, status?: number) => Promise<Response>;
  readonly resetKey: (key: string) => unknown;
  readonly logged: unknown[];
};

async function startReplica(
  context: TestContext,
  client: Client,
  options: Partial<Options>,
  storeOptions: Partial<QuorateStoreOptions> = {},
): Promise<Replica> {
  const logged: unknown[] = [];
  const limiter = rateLimit({
    windowMs,
    store: new QuorateStore(client, { name: "api", ...storeOptions }),
    keyGenerator: ({ headers }: IncomingMessage) => String(headers["user"]),
    logger: { error: (error) => logged.push(error), warn: (error) => logged.push(error) },
    ...options,
  }) as Pick<Replica, "resetKey">;
  const app = express();
  app.use(limiter);
  app.use(({ headers }: IncomingMessage, response: ServerResponse) =>
    response.writeHead(Number(headers["status"])).end(),
  );
  app.use((error: Error, _request: unknown, response: ServerResponse, _next: unknown) =>
    response.writeHead(500, { error: error.message }).end(),
  );
  const server = createServer(app).listen(0, "127.0.0.1");
  await once(server, "listening");
  context.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    get: (user = "ann", status = 200) =>
      fetch(url, { method: "HEAD", headers: { user, status: `${status}` } }),
    resetKey: limiter.resetKey,
    logged,
  };
}

async function startReplicas(
  context: TestContext,
  options: Partial<Options>,
  storeOptions: Partial<QuorateStoreOptions> = {},
): Promise<readonly [Replica, Replica, Replica]> {
  const server = await startTestServer(context);
  const start = async (): Promise<Replica> =>
    startReplica(context, await server.connect(), options, storeOptions);
  return [await start(), await start(), await start()];
}

/** Sends requests to the replicas in turn, and counts those that pass. */
async function passing(
  replicas: readonly Replica[],
  rounds: number,
  user = "ann",
  status = 200,
): Promise<number> {
  let count = 0;
  for (let round = 0; round < rounds; round++)
    for (const { get } of replicas) if ((await get(user, status)).status === status) count++;
  return count;
}

test("replicas share a limit, and the headers count down", async (context) => {
  const replicas = await startReplicas(context, { limit: 4 });
  const seen = [];
  for (const { get } of [...replicas, ...replicas]) {
    const { status, headers } = await get();
    seen.push(`${status} ${headers.get("x-ratelimit-remaining")} ${headers.has("retry-after")}`);
  }
  assert.deepEqual(seen, [
    "200 3 false",
    "200 2 false",
    "200 1 false",
    "200 0 false",
    "429 0 true",
    "429 0 true",
  ]);
  assert.equal(await passing(replicas, 2, "b".repeat(5_000)), 4);
  assert.deepEqual(
    replicas.flatMap(({ logged }) => logged),
    [],
  );
});

test("concurrent requests use the whole limit and no more", async (context) => {
  const replicas = await startReplicas(context, { limit: 40 });
  const counts = await Promise.all(Array.from({ length: 5 }, () => passing(replicas, 8)));
  assert.equal(
    counts.reduce((sum, count) => sum + count),
    40,
  );
});

test("keys beyond keysMax share their limit, and an evicted key keeps its count", async (context) => {
  const replicas = await startReplicas(context, { limit: 4 }, { keysMax: 1 });
  const passed = { ann: 0, bob: 0 };
  for (let round = 0; round < 3; round++)
    for (const user of ["ann", "bob"] as const) passed[user] += await passing(replicas, 1, user);
  assert.deepEqual(passed, { ann: 4, bob: 4 });
});

test("an evicted key's batch goes back to the other replicas", async (context) => {
  const [one, other] = await startReplicas(context, { limit: 40 }, { keysMax: 1 });
  assert.equal(await passing([one], 5), 5);
  assert.equal(await passing([one], 1, "bob"), 1);
  assert.equal(await passing([other], 40), 35);
});

for (const isBack of [false, true])
  test(`a request is taken back after its key was evicted${isBack ? " and used again" : ""}`, async (context) => {
    const client = await (await startTestServer(context)).connect();
    const store = new QuorateStore(client, { name: "api", keysMax: 1 });
    store.init({ limit: 5, windowMs, skipSuccessfulRequests: true });
    const observer = client.rateLimit("api", { limit: 5, windowMs });
    for (const user of ["ann", "ann", "ann", "bob", ...(isBack ? ["ann"] : [])]) await store.increment(user);
    for (let count = isBack ? 3 : 2; count > 0; count--) store.decrement("ann");
    await until(async () => (await observer.peek("ann")).remaining === 4);
    const hits = [];
    for (let count = 0; count < 5; count++) hits.push((await store.increment("ann")).totalHits);
    assert.deepEqual(hits, [2, 3, 4, 5, 6]);
  });

test("replicas with different windows and limits allow what the former setting allows", async (context) => {
  const server = await startTestServer(context);
  const old = await startReplica(context, await server.connect(), { limit: 10 });
  const young = await startReplica(context, await server.connect(), { limit: 5, windowMs: windowMs - 1 });
  assert.equal(await passing([old], 7), 7);
  assert.equal(await passing([young], 5), 3);
  assert.equal(await passing([old], 1), 0);
});

test("a limit function gives each key its own limit", async (context) => {
  const limit = ({ headers }: IncomingMessage): number => (headers["user"] === "paying" ? 20 : 7);
  const replicas = await startReplicas(context, { limit }, { limitMax: 1_000 });
  assert.equal(await passing(replicas, 8, "paying"), 20);
  assert.equal(await passing(replicas, 8, "free"), 7);
});

test("a limit function with a batchSize gets no shares, which could exceed a low limit", async (context) => {
  const replicas = await startReplicas(
    context,
    { limit: () => 1 },
    { limitMax: 1_000, batchSize: 20, shares: true },
  );
  const responses = [];
  for (const { get } of replicas) responses.push((await get()).status);
  assert.deepEqual(responses, [200, 429, 429]);
});

test("limitMax caps a limit function that returns more", async (context) => {
  const replicas = await startReplicas(context, { limit: () => 6 }, { limitMax: 4 });
  assert.equal(await passing(replicas, 5), 4);
});

test("skipSuccessfulRequests counts only failures", async (context) => {
  const replicas = await startReplicas(context, { limit: 5, skipSuccessfulRequests: true });
  assert.equal(await passing(replicas, 5), 15);
  assert.equal(await passing(replicas, 5, "ann", 401), 5);
  assert.equal(await passing(replicas, 1), 0);
});

test("skipFailedRequests gives no credit for a rejected request", async (context) => {
  const replicas = await startReplicas(context, { limit: 5, skipFailedRequests: true });
  assert.equal(await passing(replicas, 3, "ann", 404), 9);
  assert.equal(await passing(replicas, 6), 5);
});

test("resetKey reaches all replicas, and leaves other keys alone", async (context) => {
  const replicas = await startReplicas(context, { limit: 3 });
  for (const user of ["ann", "bob"]) assert.equal(await passing(replicas, 2, user), 3);
  await replicas[0].resetKey("ann");
  for (const { get } of replicas) await until(async () => (await get()).ok);
  assert.equal(await passing(replicas, 1), 0);
  assert.equal(await passing(replicas, 1, "bob"), 0);
});

test("differently named stores count separately, and unusual limits and keys work", async (context) => {
  const client = await (await startTestServer(context)).connect();
  const cases = [
    [0, 0],
    [1, 1],
    [2.5, 2],
    ["2", 2],
    [Number.POSITIVE_INFINITY, 3],
  ] as const;
  for (const [index, [limit, expected]] of cases.entries()) {
    const options = { limit: limit as number, keyGenerator: () => 7 as unknown as string };
    const replica = await startReplica(context, client, options, { name: `limit-${index}` });
    assert.equal(await passing([replica], 3), expected, `limit ${limit}`);
  }
});

test("without a quorum a request fails, or passes with passOnStoreError", async (context) => {
  const { client, proxy } = await (await startTestServer(context)).connectByProxy();
  const closed = await startReplica(context, client, { limit: 1 }, { timeoutMs: 500 });
  const open = await startReplica(
    context,
    client,
    { passOnStoreError: true },
    { name: "open", timeoutMs: 50 },
  );
  await until(async () => (await closed.get("spent")).status === 429);
  await proxy.stop();
  assert.match((await closed.get()).headers.get("error") ?? "", /cannot reach a majority/);
  assert.equal((await closed.get("spent")).status, 429);
  assert.equal((await open.get()).status, 200);
  assert.equal((open.logged[0] as ClientError).code, "no-quorum");
});

test("a wrong configuration is reported with its remedy", async (context) => {
  const client = await (await startTestServer(context)).connect();
  const replica = await startReplica(context, client, { limit: () => 1 });
  assert.match(String(replica.logged[0]), /limitMax/);
  assert.match((await replica.get()).headers.get("error") ?? "", /limitMax/);
  assert.throws(() => new QuorateStore(client, {} as QuorateStoreOptions), /the option name/);
  assert.throws(() => new QuorateStore(client, { name: "a", limitMax: 0 }), /limitMax/);
  const store = new QuorateStore(client, { name: "a" });
  await assert.rejects(store.increment("ann"), /pass it as the option store/);
  store.init({ limit: 1, windowMs });
  assert.throws(() => store.init({ limit: 2, windowMs }), /for each limiter/);
});

for (const limit of [1, () => 1])
  test(`skipped requests do not use up the credits of other replicas, with a ${typeof limit} as the limit`, async (context) => {
    const server = await startTestServer(context);
    const replicas = await Promise.all(
      [1, 2, 3].map(async () =>
        startReplica(
          context,
          await server.connect(),
          { limit, skipSuccessfulRequests: true },
          { limitMax: 100 },
        ),
      ),
    );
    const observer = await server.connect();
    const counters = `/quorate/rate-limit/api/${Date.now() - (Date.now() % windowMs)}-`;
    for (const { get } of [...replicas, ...replicas]) {
      assert.equal((await get()).status, 200);
      await until(async () => (await observer.count({ prefix: counters })) === 0);
    }
    assert.equal((await replicas[0]?.get("ann", 401))?.status, 401);
    assert.equal(await passing(replicas, 3), 0);
  });

test("a rejection that is taken back late refunds no credit", async (context) => {
  const server = await startTestServer(context);
  const [store, other] = [
    new QuorateStore(await server.connect(), { name: "api" }),
    new QuorateStore(await server.connect(), { name: "api" }),
  ];
  for (const each of [store, other]) each.init({ limit: 1, windowMs, skipFailedRequests: true });
  const isAllowed = async () => (await store.increment("ann")).totalHits <= 1;
  await other.increment("ann");
  assert.equal(await isAllowed(), false);
  other.decrement("ann");
  await until(isAllowed);
  store.decrement("ann");
  assert.equal(await isAllowed(), false);
});
