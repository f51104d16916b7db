/** The public face of a rate limit: its options and the checks of its arguments. `permit-pool.ts` does the counting. */

import { createHash } from "node:crypto";
import { checkInteger, checkOptions, type Rules } from "../arguments.ts";
import { ClientError, closedError } from "../client-error.ts";
import type { Coordinator } from "./coordinator.ts";
import type { RateLimitResult } from "./permit-bucket.ts";
import { PermitPool } from "./permit-pool.ts";

/** Options of `rateLimit`. */
export type RateLimitOptions = {
  /** How many permits each key gets per window, for all replicas together. A request costs one permit unless you pass a `cost`. */
  readonly limit: number;
  /**
   * The length of a window, from 100 ms to 366 days. Windows are fixed: with 60,000, one begins at each full minute, by each
   * replica's own clock.
   */
  readonly windowMs: number;
  /**
   * How many permits a replica takes in advance, so that it can decide most requests from memory. A replica can reject a request
   * while each other replica still has up to `batchSize` − 1 unused permits. A `batchSize` of 1 makes the limit exact, but needs a write
   * for each allowed request and each refund. Default: a tenth of `limit`, rounded up.
   */
  readonly batchSize?: number;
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
  keysMax: true,
  timeoutMs: true,
};

/** Longer keys are stored as their hash. */
const keyLengthMax = 200;
const windowMsMax = 366 * 86_400_000;

/** A limit that all replicas share. It never allows more than `limit` in a window. */
export class RateLimiter {
  /** The rate limit's name. */
  readonly name: string;
  /** The number of permits per key and window. */
  readonly limit: number;
  /** The length of a window. */
  readonly windowMs: number;
  /** @internal */
  readonly pool: PermitPool;
  private readonly coordinator: Coordinator;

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
    this.pool = new PermitPool(coordinator, {
      prefix,
      subject,
      limit,
      windowMs,
      batchSize,
      keysMax,
      timeoutMs,
    });
  }

  /**
   * Requests `cost` permits for a key, such as a user or an address. A rejected request uses no permits.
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
    return this.pool.consume(storedKey(key), cost);
  }

  /**
   * Reports whether this replica would allow a request for one permit, without using a permit or writing anything. It reads the
   * store, unless this replica knows that the key is used up. `remaining` is this replica's unused permits plus those that no replica
   * has taken. The store does not show how much of its batch another replica has used, so all of that batch counts as used. `peek`
   * reserves nothing: concurrent callers can all see the same last permit.
   * @throws {ClientError} `no-quorum`, `invalid` or `closed`.
   */
  async peek(key = ""): Promise<RateLimitResult> {
    if (this.coordinator.caller.lifetime.aborted) throw closedError();
    return this.pool.peek(storedKey(key));
  }

  /**
   * Gives back permits that this replica has used in the current window. This replica can use them at once, and the others after about
   * a second at most.
   */
  refund(key = "", cost = 1): void {
    checkInteger("the cost", cost, 1);
    this.pool.refund(storedKey(key), cost);
  }

  /**
   * Clears a key's count for the current window. This replica sees the reset at once, and the others shortly afterwards. Throws
   * ClientError `no-quorum`.
   */
  async reset(key = ""): Promise<void> {
    await this.pool.reset(storedKey(key));
  }
}

function storedKey(key: string): string {
  if (typeof key !== "string")
    throw new ClientError("invalid", `the key of a rate limit must be a string, not ${typeof key}`);
  return key.length <= keyLengthMax ? key.toWellFormed() : createHash("sha256").update(key).digest("hex");
}
