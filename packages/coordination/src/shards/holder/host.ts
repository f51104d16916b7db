/**
 * What the parts of one process's holder have in common.
 */

import type { WorkOwner } from "@quorate/etcd-client/running-work";
import type { Coordinator } from "../../coordinator.ts";
import type { Hold } from "../../hold.ts";
import type { ShardMode } from "../shard-layout.ts";
import type { ShardView } from "../shard-view.ts";
import type { ObjectPool } from "./object-pool.ts";

/** The hold of one key's object. Its signal is also aborted when the object is closed for being idle. */
export type ShardHold = Hold & {
  /** The key that is opened. */
  readonly key: string;
};

/** The dependencies that the parts of a holder get instead of their owner. */
export type Host = {
  readonly coordinator: Coordinator;
  readonly view: ShardView;
  readonly pool: ObjectPool;
  readonly owner: WorkOwner;
  readonly mode: ShardMode;
  readonly open: (hold: ShardHold) => unknown;
  readonly idleMs: number;
  readonly ttlSeconds: number;
  readonly stopTimeoutMs: number;
  /** Runs a function in the asynchronous context of the declaration, so that no caller's context reaches another's method. */
  readonly inOwnContext: <Result>(work: () => Result) => Result;
  readonly report: (error: unknown) => void;
  /** For metrics: the objects that are open or opening, and the shards that this process has taken. */
  readonly counts: { objects: number; claims: number };
  /** Counts the calls and items of all objects, which must let the event loop turn now and then. */
  steps: number;
  /** The next iteration, while one is due. All objects wait for it, because any that went on would delay it. */
  turn: Promise<void> | null;
};
