/**
 * The lock loads, and the libraries that serve them. This code runs in a replica's process.
 */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { percentilesOf } from "../percentiles.ts";
import type { Redis } from "./redis.ts";

/** Acquires a lock of Quorate or Redis, runs the work, and releases the lock. */
export type WithLock = (name: string, work: () => unknown) => Promise<unknown>;

export type LoadResult = { readonly calls: number; readonly p50Ms: number; readonly p99Ms: number };

type Load = { readonly callers: number; readonly work: () => unknown };

/** Waits for 2 ms, as for a query. */
const query = (): Promise<void> => sleep(2);

/** By the title of their row. */
export const loads: Readonly<Record<string, Load>> = {
  "lock without work": { callers: 1, work: () => undefined },
  "lock with work": { callers: 1, work: query },
  "lock with work, 50 callers": { callers: 50, work: query },
};

/** Runs a load. Each caller starts its next call when the last has ended, and each lock has a new name. */
export async function measureLoad(
  withLock: WithLock,
  title: string,
  durationMs: number,
): Promise<LoadResult> {
  const { callers, work } = loads[title] as Load;
  const name = randomUUID();
  const latencies: number[] = [];
  const endMs = performance.now() + durationMs;
  let count = 0;
  const run = async (): Promise<void> => {
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      await withLock(`${name}-${count++}`, work);
      latencies.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, run));
  const { p50, p99 } = percentilesOf(latencies);
  return { calls: count, p50Ms: p50, p99Ms: p99 };
}

type Redlock = { lock(name: string, ttlMs: number): Promise<{ unlock(): Promise<unknown> }> };

/** `load` loads the packages from their temporary folder. */
export function redlockOn(load: (name: string) => unknown, servers: readonly Redis[]): WithLock {
  const redlock = new (load("redlock") as new (servers: readonly Redis[]) => Redlock)(servers);
  return async (name, work) => {
    const held = await redlock.lock(name, 10_000);
    await work();
    return held.unlock();
  };
}
