/**
 * What a process of `join()` reports to its member about its locks, rate limits and shards. Reports travel as JSON, also between releases.
 */

import type { LockKind } from "@quorate/etcd-client/lock-meter";

/** The requests of one kind. */
export type KindReport = {
  /** The grants since the previous report, by {@link waitBoundsSeconds}, with a last number for longer waits. */
  readonly waits: readonly number[];
  /** The sum of those waits, and further events since the previous report. */
  readonly waitedMs: number;
  readonly lost: number;
  readonly rejected: number;
  /** The present holds and waits, and the age of the oldest of each. */
  readonly held: number;
  readonly heldMs: number;
  readonly waiting: number;
  readonly waitingMs: number;
};

/** The shards of one name: the present objects, and the claims and the ended calls since the previous report. */
export type ShardReport = ShardCounts & { readonly name: string };

/** What a client has counted for the shards of one name. */
export type ShardCounts = Readonly<Record<"objects" | "claims" | (typeof shardOutcomes)[number], number>>;

/** One report. */
export type MeterReport = {
  /** Distinguishes the clients that share a member. */
  readonly source: string;
  readonly kinds: Readonly<Partial<Record<LockKind, KindReport>>>;
  /** The requests that each rate limit has rejected since the previous report. */
  readonly limited: readonly (readonly [name: string, count: number])[];
  readonly shards: readonly ShardReport[];
};

/** A lock's name may contain a user's ID, so the kind is its only label. */
export const lockKinds: readonly LockKind[] = ["mutex", "semaphore", "lock", "election", "singleton"];

/** The upper bounds of {@link KindReport.waits}. */
export const waitBoundsSeconds: readonly number[] = [0.005, 0.025, 0.1, 0.5, 2.5, 10, 60];

/** Further rate limits share the empty name. */
export const rateLimitsMax = 100;

export const shardOutcomes = ["succeeded", "refused", "unknown"] as const;

/** Further names of shards have no metrics. */
export const shardNamesMax = 50;

/** A client that holds or waits reports at least this often, so that the member notices when its process has ended. */
export const repeatReportMs = 20_000;

/** What a process has held has ended with it if it has not reported for this long. */
export const reportValidMs = 3 * repeatReportMs;
