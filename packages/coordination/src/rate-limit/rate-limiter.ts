/** A rate limit, which charges each request to its own pool of credits, and to one for each other window that replicas use. */

import { createHash } from "node:crypto";
import { checkInteger, checkOptions, type Rules, rule } from "@quorate/etcd-client/arguments";
import { ClientError, closedError } from "@quorate/etcd-client/error";
import type { Coordinator } from "../coordinator.ts";
import type { RateLimitResult } from "./bucket.ts";
import { CreditPool } from "./credit-pool.ts";
import type { PoolSettings } from "./pool-context.ts";
import { WindowRegistry } from "./window-registry.ts";

/** Options of `rateLimit`. */
export type RateLimitOptions = {
  /** How many credits each key gets per window, for all replicas together. A request costs one credit unless you pass a `cost`. */
  readonly limit: number;
  /**
   * The length of a window, from 100 ms to 366 days. Windows are fixed: with 60,000, one begins at each full minute, by each
   * replica's own clock. While replicas use different lengths, a request must pass each one's limit.
   */
  readonly windowMs: number;
  /**
   * How many credits a replica takes in advance, so that it can decide most requests from memory. A replica can reject a request
   * while each other replica still has up to `batchSize` − 1 unused credits. A `batchSize` of 1 makes the limit exact, but needs a write
   * for each allowed request and each refund. Default: a tenth of `limit`, rounded up.
   */
  readonly batchSize?: number;
  /**
   * Gives each key's first credits without a write, from this replica's share of every key. While a replica is paused or cut off, and
   * after a crash until the window ends, all keys lack its share. Default: false.
   */
  readonly shares?: boolean;
  /** How many different keys this replica accepts per window. A request for a further key fails with `busy`. Default: 100,000. */
  readonly keysMax?: number;
  /**
   * How long a request waits for the cluster before it fails with `no-quorum`. The code is `busy` if the request spent most of that
   * time behind other writes. Default: 2,000.
   */
  readonly timeoutMs?: number;
};

const optionNames: Rules<RateLimitOptions> = {
  limit: true,
  windowMs: true,
  batchSize: true,
  shares: rule.flag,
  keysMax: true,
  timeoutMs: true,
};

/** Longer keys are stored as their hash. */
const keyLengthMax = 200;
const windowMsMax = 366 * 86_400_000;
const noPools: readonly CreditPool[] = [];

/** A limit that all replicas share. It never allows more than `limit` in a window. */
export class RateLimiter {
  /** The rate limit's name. */
  readonly name: string;
  /** The number of credits per key and window. */
  readonly limit: number;
  /** The length of a window. */
  readonly windowMs: number;
  /** @internal */
  readonly pool: CreditPool;
  private readonly coordinator: Coordinator;
  private readonly settings: PoolSettings;
  private readonly registry: WindowRegistry;
  /** The pools for other replicas' settings, by the length of their windows. */
  private readonly followers = new Map<number, CreditPool>();

  /** Use `client.rateLimit`. */
  constructor(coordinator: Coordinator, name: string, options: RateLimitOptions) {
    const prefix = `${coordinator.keyOf("rate-limit", name)}/`;
    this.limit = checkInteger("the option limit", options?.limit, 1);
    checkOptions("rateLimit", options, optionNames);
    this.windowMs = checkInteger("windowMs", options.windowMs, 100, windowMsMax);
    const batchSize = checkInteger("batchSize", options.batchSize ?? Math.ceil(this.limit / 10), 1);
    const keysMax = checkInteger("keysMax", options.keysMax ?? 100_000, 1, 10_000_000);
    const timeoutMs = checkInteger("timeoutMs", options.timeoutMs ?? 2_000, 1);
    this.name = name;
    this.coordinator = coordinator;
    const subject = `rate limit "${name}"`;
    const { limit, windowMs } = this;
    const localLengths = coordinator.share(`${prefix}lengths`, () => new Set<number>()).add(windowMs);
    this.settings = {
      prefix,
      subject,
      limit,
      windowMs,
      batchSize,
      keysMax,
      timeoutMs,
      hasShares: Boolean(options.shares),
    };
    this.registry = new WindowRegistry(prefix, this.settings, localLengths);
    this.pool = new CreditPool(coordinator, this.settings, this.registry);
  }

  /**
   * Requests `cost` credits for a key, such as a user or an address. A rejected request uses no credits.
   * @throws {ClientError} `no-quorum` if the decision needs the cluster and no majority is reachable, `invalid` if `cost` exceeds
   * the limit, or `busy` or `closed`.
   */
  async consume(key = "", cost = 1): Promise<RateLimitResult> {
    checkInteger("the cost", cost, 1);
    if (cost > this.limit)
      throw new ClientError(
        "invalid",
        `a cost of ${cost} can never pass rate limit "${this.name}", whose limit is ${this.limit}`,
        { remedy: "reject or split such a request, or raise the limit" },
      );
    if (this.coordinator.caller.lifetime.aborted) throw closedError();
    const stored = storedKey(key);
    // Otherwise each rejected request would take a credit here, and return it.
    for (const other of this.pool.isWatching ? this.otherPools() : noPools) {
      const rejection = other.knownRejection(stored, cost);
      if (rejection !== null) return this.counted(rejection);
    }
    const decision = this.pool.consume(stored, cost);
    const result = decision instanceof Promise ? await decision : decision;
    const hasOthers = result.isAllowed && this.registry.others.length > 0;
    return this.counted(hasOthers ? await this.consumeOthers(stored, cost, result) : result);
  }

  /**
   * Reports whether this replica would allow a request for one credit, without using a credit or writing anything. It reads the
   * store, unless this replica knows that the key is used up. `remaining` is this replica's unused credits plus those that no replica
   * has taken. The store does not show how much of its batch or share another replica has used, so all of it counts as used. `peek`
   * reserves nothing: concurrent callers can all see the same last credit.
   * @throws {ClientError} `no-quorum`, `invalid` or `closed`.
   */
  async peek(key = ""): Promise<RateLimitResult> {
    if (this.coordinator.caller.lifetime.aborted) throw closedError();
    const stored = storedKey(key);
    const own = await this.pool.peek(stored);
    return (await Promise.all(this.otherPools().map((pool) => pool.peek(stored)))).reduce(stricter, own);
  }

  /**
   * Gives back credits that this replica has used in the current window. This replica can use them at once, and the others after about
   * a second at most.
   */
  refund(key = "", cost = 1): void {
    checkInteger("the cost", cost, 1);
    const stored = storedKey(key);
    this.pool.refund(stored, cost);
    for (const pool of this.otherPools()) pool.refund(stored, cost);
  }

  /**
   * Clears a key's count for the current window. This replica sees the reset at once, and the others shortly afterwards. Throws
   * ClientError `no-quorum`.
   */
  async reset(key = ""): Promise<void> {
    const stored = storedKey(key);
    await this.pool.reset(stored);
    await Promise.all(this.otherPools().map((pool) => pool.reset(stored)));
  }

  private counted(result: RateLimitResult): RateLimitResult {
    if (!result.isAllowed) this.coordinator.meterOf()?.limit(this.name);
    return result;
  }

  /** Charges a request that this limiter's own window has allowed to the others, or else to none. */
  private async consumeOthers(stored: string, cost: number, own: RateLimitResult): Promise<RateLimitResult> {
    const charged = [{ pool: this.pool, result: own }];
    try {
      for (const pool of this.otherPools()) {
        const result = await pool.consume(stored, cost);
        if (!result.isAllowed) return result;
        charged.push({ pool, result });
      }
      return charged
        .splice(0)
        .map(({ result }) => result)
        .reduce(stricter);
    } finally {
      for (const { pool, result } of charged)
        if (this.coordinator.wallMs() < result.resetAtMs) pool.refund(stored, cost);
    }
  }

  private otherPools(): readonly CreditPool[] {
    const { others } = this.registry;
    if (others.length === 0) return noPools;
    return others.map(({ windowMs, limit }) => {
      let pool = this.followers.get(windowMs);
      if (pool?.settings.limit !== limit) {
        const batchSize = Math.min(this.settings.batchSize, Math.ceil(limit / 10));
        pool = new CreditPool(this.coordinator, { ...this.settings, windowMs, limit, batchSize }, null);
        pool.allowEviction();
        this.followers.set(windowMs, pool);
      }
      return pool;
    });
  }
}

/** The result with fewer credits left, or else with the longer wait. */
function stricter(one: RateLimitResult, other: RateLimitResult): RateLimitResult {
  return (other.remaining - one.remaining || one.retryAfterMs - other.retryAfterMs) < 0 ? other : one;
}

function storedKey(key: string): string {
  if (typeof key !== "string")
    throw new ClientError("invalid", `the key of a rate limit must be a string, not ${typeof key}`);
  return key.length <= keyLengthMax ? key.toWellFormed() : createHash("sha256").update(key).digest("hex");
}
