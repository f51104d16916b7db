/**
 * A store for express-rate-limit on the client's `rateLimit`.
 *
 * The middleware wants a count of hits, and compares it with the limit itself. An allowed request reports the number of its
 * credit, and a rejected one a number above the limit.
 */

import { createHash } from "node:crypto";
import { checkInteger, checkText } from "@quorate/etcd-client/arguments";
import { type OptionNames, warnOfUnknownOptions } from "@quorate/foundation/options";
import { type Client, ClientError, type RateLimiter } from "../index.ts";
import { checkClient } from "./client-argument.ts";

/** Options of `QuorateStore`. */
export type QuorateStoreOptions = {
  /** The same on all replicas, and different for each limiter of an application. */
  readonly name: string;
  /** Required if the limiter's `limit` is a function: its highest result. Requests beyond it are always rejected. */
  readonly limitMax?: number;
  /** As for `client.rateLimit`. Default: a tenth of the limit, or 1 if the limit is a function. */
  readonly batchSize?: number;
  /** As for `client.rateLimit`. A limit that is a function gets none. Default: false. */
  readonly shares?: boolean;
  /** How many keys this replica keeps in memory; default 100,000. Beyond that, it asks the cluster again about the least recent ones. */
  readonly keysMax?: number;
  /** How long a request waits for the cluster before the store fails; default 2,000. */
  readonly timeoutMs?: number;
};

const optionNames: OptionNames<QuorateStoreOptions> = {
  name: true,
  limitMax: true,
  batchSize: true,
  shares: true,
  keysMax: true,
  timeoutMs: true,
};

const rejectedKeysMax = 100_000;
/** Longer keys are kept as their hash. */
const keyLengthMax = 200;

/** Counts the requests of one limiter across all replicas. */
export class QuorateStore {
  /** Tells express-rate-limit's checks that other limiters have other counts. */
  readonly prefix: string;
  readonly localKeys = false;
  private readonly client: Client;
  private readonly options: QuorateStoreOptions;
  /** Null for a limit of 0. The middleware only logs an error of `init`, so each request throws it again. */
  private limiter: RateLimiter | ClientError | null;
  private isInitialized = false;
  private hasLimitFunction = false;
  private skipsFailed = false;
  /** Hits without a credit in the window that ends at `resetAtMs`, by key; the most recent key is last. */
  private rejected = new Map<string, number>();
  private resetAtMs = 0;

  /** Throws ClientError `invalid`. */
  constructor(client: Client, options: QuorateStoreOptions) {
    checkClient("QuorateStore", client);
    this.prefix = `${checkText("the option name", options?.name, 200)}:`;
    warnOfUnknownOptions("QuorateStore", options, optionNames);
    for (const name of ["limitMax", "batchSize", "keysMax", "timeoutMs"] as const)
      checkInteger(name, options[name] ?? 1, 1);
    this.client = client;
    this.options = options;
    this.limiter = this.invalid("is not in use", "pass it as the option store of rateLimit()");
  }

  /** Called by the middleware with its options. Throws ClientError `invalid`, `closed`. */
  init(options: {
    readonly limit: unknown;
    readonly windowMs: number;
    readonly skipSuccessfulRequests?: boolean;
    readonly skipFailedRequests?: boolean;
  }): void {
    const { limit, windowMs, skipFailedRequests } = options;
    if (this.isInitialized)
      throw this.invalid("already belongs to a limiter", "create a store with its own name for each limiter");
    this.isInitialized = true;
    this.skipsFailed = Boolean(skipFailedRequests);
    this.hasLimitFunction = typeof limit === "function";
    try {
      this.limiter = this.createLimiter(limit, windowMs);
      this.limiter?.pool.allowEviction();
    } catch (error) {
      this.limiter = error as ClientError;
      throw error;
    }
  }

  /** Counts a request. Throws ClientError `no-quorum`, `busy`, `invalid`, `closed`. */
  async increment(key: string): Promise<{ totalHits: number; resetTime: Date | undefined }> {
    const limiter = this.readLimiter();
    if (limiter === null) return { totalHits: 1, resetTime: undefined };
    const id = shorten(key);
    const shared = await limiter.consume(id);
    const { resetAtMs } = shared;
    const resetTime = new Date(resetAtMs);
    // While replicas use different windows, a result describes the one with the fewest credits left.
    if (resetAtMs > this.resetAtMs) this.rejected = new Map();
    this.resetAtMs = Math.max(this.resetAtMs, resetAtMs);
    const { limit } = this.hasLimitFunction ? shared : limiter;
    const rejections = (this.rejected.get(id) ?? 0) + 1;
    // With `skipFailedRequests`, earlier rejections may still be taken back.
    if (!shared.isAllowed || !this.skipsFailed) this.rejected.delete(id);
    if (shared.isAllowed) return { totalHits: Math.max(1, limit - shared.remaining), resetTime };
    if (this.rejected.size >= rejectedKeysMax)
      this.rejected = new Map([...this.rejected].slice(rejectedKeysMax / 10));
    this.rejected.set(id, rejections);
    // A limit function may return more than `limitMax`, and each replica would then allow the difference.
    return {
      totalHits: this.hasLimitFunction ? Number.MAX_SAFE_INTEGER : limit + rejections,
      resetTime,
    };
  }

  /** Takes back a request, for `skipSuccessfulRequests` and `skipFailedRequests`. */
  decrement(key: string): void {
    const id = shorten(key);
    const rejections = this.rejected.get(id) ?? 0;
    // `skipFailedRequests` also takes back rejected requests. A refund for those would let every second one pass.
    if (rejections > 0) this.rejected.set(id, rejections - 1);
    else this.readLimiter()?.refund(id);
  }

  /** Starts the window of a key afresh, here at once and on other replicas shortly. Throws ClientError `no-quorum`. */
  async resetKey(key: string): Promise<void> {
    await this.readLimiter()?.reset(shorten(key));
  }

  private createLimiter(given: unknown, windowMs: number): RateLimiter | null {
    const { name, limitMax, shares, keysMax, timeoutMs } = this.options;
    const isFunction = this.hasLimitFunction;
    if (isFunction && limitMax === undefined)
      throw this.invalid("cannot call the limit function", "set its option limitMax to the highest limit");
    // The middleware also accepts fractions, Infinity and numeric strings.
    const limit = Math.min(Math.floor(Number(isFunction ? limitMax : given)), Number.MAX_SAFE_INTEGER);
    if (limit <= 0) return null;
    // A batch that suits the highest limit would take all credits of a key with a low one.
    const { batchSize = isFunction ? 1 : undefined } = this.options;
    return this.client.rateLimit(name, {
      limit,
      windowMs,
      ...(batchSize !== undefined && { batchSize }),
      // The middleware compares the count with a key's own limit, which may be below a share.
      ...(shares !== undefined && !isFunction && { shares }),
      ...(keysMax !== undefined && { keysMax }),
      ...(timeoutMs !== undefined && { timeoutMs }),
    });
  }

  private readLimiter(): RateLimiter | null {
    if (this.limiter instanceof Error) throw this.limiter;
    return this.limiter;
  }

  private invalid(problem: string, remedy: string): ClientError {
    return new ClientError("invalid", `the QuorateStore "${this.options.name}" ${problem}`, { remedy });
  }
}

/** Key generators in JavaScript also return numbers, such as user IDs. */
function shorten(key: unknown): string {
  const text = String(key);
  return text.length <= keyLengthMax ? text : createHash("sha256").update(text).digest("hex");
}
