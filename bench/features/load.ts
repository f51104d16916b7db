/**
 * What a load consists of, and how its calls are made.
 */

import type { Features } from "./systems.ts";

/** One run of a load, as one replica sees it. */
export type Plan = {
  /** New in each run, and the same on all replicas. */
  readonly name: string;
  /** From 0 to 2. */
  readonly replica: number;
  /** Of all replicas together. */
  readonly calls: number;
  /** The number of keys, users or records. */
  readonly items: number;
  /** For files that the load writes. */
  readonly folder: string;
  /** For a server that the load starts. It differs between the replicas. */
  readonly port: number;
};

/** A prepared run on one replica. */
export type Trial = {
  /** Makes one call. Each index below `calls` occurs once, on one of the replicas. */
  readonly call?: (index: number) => Promise<unknown>;
  /** The results that arrive after the calls have returned. They replace those of the calls. */
  readonly lateResults?: readonly unknown[];
  /** Gets the results of all replicas, and throws if they or the stored state are wrong. */
  readonly check: (results: readonly unknown[]) => unknown;
  readonly close?: () => unknown;
};

export type Load = {
  readonly title: string;
  /** Per replica. */
  readonly callers: number;
  /** At scale 1. A warm-up has fewer calls and, unless `hasFixedItems`, fewer items. */
  readonly calls: number;
  readonly items?: readonly [count: number, unit: string];
  readonly hasFixedItems?: true;
  /** The trials have no `call`. They serve HTTP, and the benchmark's main process sends the requests. */
  readonly servesHttp?: true;
  /** The load does not use the cluster, so the cluster's log entries are not its own. */
  readonly hasOwnLog?: true;
  /** Only the first replica calls. */
  readonly isLocal?: true;
  /** Redis has no equivalent. */
  readonly needsQuorate?: true;
  /** Loads with the same value share a new cluster, apart from the others. */
  readonly cluster?: string;
  /** Each replica makes one call, without a warm-up, and the growth of its memory gets a row. */
  readonly measuresMemory?: true;
  /** Resolves to null if the build lacks the feature. */
  readonly prepare: (features: Features, plan: Plan) => Promise<Trial | null>;
};

/** Calls `call` with 0 to `count` - 1. Each caller starts its next call when the last has ended. */
export async function callMany<Result>(
  count: number,
  callers: number,
  call: (index: number) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  let next = 0;
  const run = async (): Promise<void> => {
    while (next < count) results.push(await call(next++));
  };
  await Promise.all(Array.from({ length: callers }, run));
  return results;
}

/** Chooses one of `count` items for a call. The choice looks random, but is the same for all systems. */
export function itemOf(index: number, count: number): number {
  const mixed = Math.imul(index + 1, 0x9e3779b1);
  return (Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 8) % count;
}
