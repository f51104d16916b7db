/**
 * The lock and rate-limit loads, and the libraries that serve them. This code runs in a replica's process.
 */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "@quorate/client";
import { percentilesOf } from "../percentiles.ts";

/** The part of an express-rate-limit store that the loads use. */
type Store = {
  init(options: { limit: number; windowMs: number }): unknown;
  increment(key: string): Promise<{ readonly totalHits: number }>;
};

/** The operations of Quorate or Redis. A lock is acquired and released. */
export type Contender = {
  readonly lock: (name: string, work?: () => Promise<unknown>) => Promise<unknown>;
  readonly semaphore: Contender["lock"];
  /** Redis ignores the options. */
  readonly createStore: (name: string, options?: { readonly shares?: true }) => Store;
};

export type LoadResult = { readonly calls: number; readonly p50Ms: number; readonly p99Ms: number };

type Load = {
  readonly callers: number;
  /** Returns one call. `name` is new in each round. */
  readonly prepare: (contender: Contender, name: string) => Promise<(count: number) => Promise<unknown>>;
};

function rateLimit(limit: number, keyOf: (count: number) => string, callers = 1): Load {
  return {
    callers,
    async prepare(contender, name) {
      const store = contender.createStore(name);
      await store.init({ limit, windowMs: 60_000 });
      return (count) => store.increment(keyOf(count));
    },
  };
}

/** By the title of their row. */
export const loads: Readonly<Record<string, Load>> = {
  "`lock`": {
    callers: 1,
    prepare:
      async ({ lock }, name) =>
      (count) =>
        lock(`${name}-${count}`),
  },
  "`semaphore`": {
    callers: 1,
    prepare:
      async ({ semaphore }, name) =>
      (count) =>
        semaphore(`${name}-${count}`),
  },
  "rate limit, new key": rateLimit(100, String),
  "rate limit, new key, 50 callers": rateLimit(100, String, 50),
  "rate limit, 100 requests per key": rateLimit(100, (count) => String(Math.floor(count / 100))),
  "rate limit, one key far below its limit": rateLimit(1e9, () => "key"),
  "rate limit, one key over its limit": rateLimit(1, () => "key"),
};

/** The work waits for 2 ms, as for a query. */
function lockWithWork(callers: number): Load {
  return {
    callers,
    prepare:
      async ({ semaphore }, name) =>
      (count) =>
        semaphore(`${name}-${count}`, () => sleep(2)),
  };
}

/** The rows of the comparison with etcd and Redlock. */
export const peerLoads: Readonly<Record<string, Load>> = {
  "lock without work": loads["`semaphore`"] as Load,
  "lock with work": lockWithWork(1),
  "lock with work, 50 callers": lockWithWork(50),
};

/** Runs a load. Each caller starts its next call when the last has ended. */
export async function measureLoad(
  contender: Contender,
  title: string,
  durationMs: number,
): Promise<LoadResult> {
  const { callers, prepare } = (loads[title] ?? peerLoads[title]) as Load;
  const call = await prepare(contender, randomUUID());
  const latencies: number[] = [];
  const endMs = performance.now() + durationMs;
  let count = 0;
  const run = async (): Promise<void> => {
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      await call(count++);
      latencies.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, run));
  const { p50, p99 } = percentilesOf(latencies);
  return { calls: count, p50Ms: p50, p99Ms: p99 };
}

/** `adapterUrl` is the built `quorate/express-rate-limit`. */
export async function quorateContender(client: Client, adapterUrl: string): Promise<Contender> {
  const { QuorateStore } = (await import(adapterUrl)) as {
    readonly QuorateStore: new (client: Client, options: { name: string }) => Store;
  };
  return {
    lock: (name, work) => client.withLock(name, () => work?.()),
    semaphore: (name, work) => client.mutex(name).run(() => work?.()),
    createStore: (name, options) => new QuorateStore(client, { name, ...options }),
  };
}

export type Redis = { call(...words: string[]): Promise<unknown>; duplicate(options: object): Redis };
type Redlock = { lock(name: string, ttlMs: number): Promise<{ unlock(): Promise<unknown> }> };

/** `load` loads the packages from their temporary folder. Locks use redlock on all servers, and rate limits the first. */
export async function redisContender(
  load: (name: string) => unknown,
  ports: readonly number[],
): Promise<Contender & { readonly redis: Redis }> {
  const { Redis } = load("ioredis") as { Redis: new (port: number, host: string) => Redis };
  const Redlock = load("redlock") as new (servers: Redis[]) => Redlock;
  const { RedisStore } = load("rate-limit-redis") as { RedisStore: new (options: object) => Store };
  const servers = ports.map((port) => new Redis(port, "127.0.0.1"));
  const [redis] = servers as [Redis];
  const redlock = new Redlock(servers);
  await Promise.all(servers.map((server) => server.call("PING")));
  const lock: Contender["lock"] = async (name, work) => {
    const held = await redlock.lock(name, 10_000);
    await work?.();
    return held.unlock();
  };
  return {
    redis,
    lock,
    semaphore: lock,
    createStore: (name) =>
      new RedisStore({ prefix: name, sendCommand: (...words: string[]) => redis.call(...words) }),
  };
}
