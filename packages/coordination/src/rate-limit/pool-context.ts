/** What the parts of one `CreditPool` share. */

import type { Coordinator } from "../coordinator.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** The checked options of a rate limit, with the start of its keys and its name in errors. */
export type PoolSettings = {
  readonly prefix: string;
  readonly subject: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly batchSize: number;
  readonly keysMax: number;
  readonly timeoutMs: number;
  /** Whether it claims shares. It respects those of others in any case. */
  readonly hasShares: boolean;
};

/** The first argument of each part's constructor. */
export type PoolContext = {
  readonly coordinator: Coordinator;
  readonly settings: PoolSettings;
  /** Null in a pool that follows another replica's window. */
  readonly registry: WindowRegistry | null;
};
