/**
 * Bursts of requests against one rate limit, with refunds, resets and peeks. The replicas' clocks differ by less than 30 s. On a
 * second rate limit, the replicas disagree about the window. One setting has shares.
 */

import type { RateLimiter, RateLimitOptions } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import type { PrimitiveUsers, Replica, WallTime } from "./replica.ts";

/** What happened to one key in one window. Times are true times. */
class Usage {
  readonly allowed: { readonly startMs: number; readonly cost: number }[] = [];
  /** `hasWaited`: the replica has waited in vain for the shares of others, or has been unable to. */
  readonly rejected: { readonly endMs: number; readonly cost: number; readonly hasWaited: boolean }[] = [];
  /** When each replica's first rejected request began. */
  readonly firstRejectedMs = new Map<Replica, number>();
  /** What `peek()` reported as remaining. */
  readonly peeked: { readonly endMs: number; readonly remaining: number }[] = [];
  /** Each may keep a batch: a replica, counted anew after each jump of its clock. */
  readonly takers = new Set<string>();
  /** Allowed and not refunded. */
  used = 0;
  refunded = 0;
  /** Refunds, and rejections of a costly request that went to the store. Each may add a return and a take. */
  returns = 0;
  resets = 0;
  /** Whether credits may be stranded beyond the slack: by a failed call, or by a request that outlasted the window. */
  hasStranded = false;
}

const settings: readonly (RateLimitOptions & { readonly batchSize: number })[] = [
  { limit: 3, windowMs: 2000, batchSize: 1 },
  { limit: 12, windowMs: 4000, batchSize: 3 },
  { limit: 30, windowMs: 60_000, batchSize: 3 },
  { limit: 200, windowMs: 3_600_000, batchSize: 20 },
  { limit: 48, windowMs: 5000, batchSize: 5, shares: true },
];

/** A rejection waits a second for shares, by a clock that may be fast. */
const recallMs = 950;

const changingLimit = 3;

export class RateLimitUsers implements PrimitiveUsers {
  private readonly round: Round;
  private readonly wall: WallTime;
  private readonly options: (typeof settings)[number];
  /** By their part of the keys in the store. */
  private readonly usages = new Map<string, Usage>();
  /** Each replica, with the number of times that it has read a key that it knew to be used up. */
  private readonly rereads = new Map<Replica, number>();
  /** The replicas that may have a share, by the start of the window. */
  private readonly holders = new Map<number, Set<Replica>>();
  private allowedWithTwoWindows = 0;
  private pending = 0;

  constructor(round: Round, wall: WallTime) {
    this.round = round;
    this.wall = wall;
    this.options = round.random.pick(settings);
  }

  use(replica: Replica): Promise<void> {
    const { random } = this.round;
    const limiter = replica.client.rateLimit("api", this.options);
    const windowMs = (365 + (this.rereads.size % 2)) * 86_400_000;
    const changing = replica.client.rateLimit("changing", { limit: changingLimit, windowMs });
    this.rereads.set(replica, 0);
    const burst = async (key: string): Promise<void> => {
      for (
        let left = random.between(1, Math.ceil(this.options.limit / 3));
        left > 0 && replica.isBusy;
        left--
      )
        if (!(await this.consume(replica, limiter, key, random.pick([1, 1, 1, 3])))) return;
    };
    return replica.repeat(3000, async () => {
      this.pending++;
      if (random.chance(50_000)) {
        this.usageOf("b", replica.wallMs()).resets++;
        await replica.attempt("rate limit reset", limiter.reset("b"));
      } else {
        const keys = random.pick([["a"], ["a", "a"], ["a", "b"]]);
        await Promise.all([
          ...keys.map(burst),
          this.consumeWithTwoWindows(replica, changing),
          this.peek(replica, limiter, random.pick(["a", "a", "b", "unused"])),
        ]);
      }
      this.pending--;
    });
  }

  async checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round } = this;
    const { limit, batchSize } = this.options;
    while (this.pending > 0) await round.sleep(100);
    const { client } = round.random.pick(replicas);
    const prefix = `${round.prefix}rate-limit/api/`;
    const stored = await round.insist(() => client.getAll(prefix));
    if (stored.some((one) => one.keyText().includes("/unused/")))
      round.fail("XP41", "peek() has written a key");
    for (const [id, { allowed, rejected, peeked, takers, returns, hasStranded }] of this.usages) {
      // A reset of one window also empties the batches of replicas whose clocks are in another.
      if (hasStranded || id.endsWith("/b")) continue;
      const sharesMax =
        this.options.shares !== true
          ? 0
          : (this.holders.get(Number.parseInt(id, 10))?.size ?? 0) *
            Math.min(batchSize - 1, Math.floor(limit / 12));
      const usedBy = (endMs: number): number =>
        allowed.reduce((sum, one) => (one.startMs <= endMs ? sum + one.cost : sum), 0);
      for (const { endMs, remaining } of peeked) {
        round.mark("peek checked");
        // Each replica may keep a batch, and has a part of a rejected request until it is returned.
        const keptMax = takers.size * (batchSize - 1 + Math.max(1, ...rejected.map(({ cost }) => cost)) - 1);
        if (usedBy(endMs) + keptMax + sharesMax + remaining < limit)
          round.fail("XP41", `${id} showed ${remaining} credits when ${usedBy(endMs)} of ${limit} were used`);
      }
      // The request that reaches the limit may get only a part of its cost, which is hidden until it is returned.
      const slack = (takers.size - 1) * (batchSize - 1) + Math.max(...rejected.map(({ cost }) => cost)) - 1;
      for (const { endMs, cost, hasWaited } of rejected) {
        round.mark("rejection checked");
        const used = usedBy(endMs);
        if (used + slack + (hasWaited ? sharesMax : 0) + cost <= limit)
          round.fail(
            "XP14",
            `${id} rejected ${cost} credits when ${used} of ${limit} were used; the slack is ${slack}`,
          );
      }
      // A taker's batches double up to `batchSize`, and shrink again to an eighth of what is left.
      const writesMax =
        2 * returns +
        takers.size * (Math.log2(batchSize) + 4) +
        limit / batchSize +
        8 * (Math.log(batchSize) + 1);
      const counts = stored.filter((one) => one.keyText().startsWith(`${prefix}${id}/`));
      if (counts.some((one) => one.keyText().endsWith(".used"))) round.mark("share recalled");
      const writes = counts
        .filter((one) => !/\.(share|used)$/.test(one.keyText()))
        .reduce((sum, { version }) => sum + version, 0);
      if (writes > writesMax) round.fail("XP15", `${id} was written ${writes} times for a limit of ${limit}`);
    }
    await this.checkBatches(round.random.pick(replicas));
    await this.checkShares(replicas);
  }

  /** Each replica uses its share of a key, and the last one then takes the rest. The bursts seldom use up a key that has shares. */
  private async checkShares(replicas: readonly Replica[]): Promise<void> {
    const options = { limit: 48, windowMs: 365 * 86_400_000, batchSize: 5, shares: true };
    const used = new Map<number, number>();
    for (const replica of replicas) {
      const limiter = replica.client.rateLimit("shared", options);
      for (let left = replica === replicas.at(-1) ? options.limit / 4 : 1; left > 0; left--) {
        const outcome = await replica.attempt("rate limit", limiter.consume("", 4), ["busy"]);
        if (outcome.kind !== "ok" || !outcome.value.isAllowed) return;
        const total = (used.get(outcome.value.resetAtMs) ?? 0) + 4;
        used.set(outcome.value.resetAtMs, total);
        if (total > options.limit)
          this.round.failUnlessRolledBack(
            "XP13",
            `replicas with shares have used ${total} credits of ${options.limit}`,
          );
      }
    }
  }

  /** A lone caller's batches double up to `batchSize`. Faults and other replicas leave the bursts too much slack to show that. */
  private async checkBatches(replica: Replica): Promise<void> {
    const { round } = this;
    const { client, connections } = replica;
    const [requests, batchSize] = [40, 10];
    const limiter = client.rateLimit("steady", { limit: 1000, windowMs: 365 * 86_400_000, batchSize });
    const { failedRefills } = connections;
    for (let count = 0; count < requests; count++)
      if ((await replica.attempt("rate limit", limiter.consume("lone"), ["busy"])).kind !== "ok") return;
    const stored = await round.insist(() => client.getAll(`${round.prefix}rate-limit/steady/`));
    if (connections.failedRefills !== failedRefills) return;
    for (const count of stored.filter((one) => one.keyText().includes("/lone/"))) {
      round.mark("batches checked");
      if (Number(count.text()) >= requests + batchSize)
        round.fail("XP14", `${requests} requests took ${count.text()} credits in batches of ${batchSize}`);
      if (count.version > requests / batchSize + Math.log2(batchSize) + 2)
        round.fail("XP15", `${requests} requests took ${count.version} writes in batches of ${batchSize}`);
    }
  }

  private usageOf(key: string, wallMs: number): Usage {
    const { windowMs } = this.options;
    const id = `${Math.floor(wallMs / windowMs) * windowMs}-${windowMs}/${key}`;
    return this.usages.getOrInsertComputed(id, () => new Usage());
  }

  /** `peek()` must not show credits that were used before the call. {@link checkHealed} checks that it hides none beyond the slack. */
  private async peek(replica: Replica, limiter: RateLimiter, key: string): Promise<void> {
    const { round } = this;
    const { limit } = this.options;
    await replica.think(round.random.pick([0, 2, 10, 100]));
    const usage = this.usageOf(key, replica.wallMs());
    const { used, refunded } = usage;
    const outcome = await replica.attempt("rate limit peek", limiter.peek(key));
    if (outcome.kind !== "ok") return;
    const { isAllowed, remaining, resetAtMs } = outcome.value;
    const subject = `peek() of ${key} on ${replica.name}`;
    if (this.usageOf(key, resetAtMs - 1) !== usage || isAllowed !== remaining > 0)
      round.fail("XP41", `${subject} returned ${JSON.stringify(outcome.value)}`);
    usage.peeked.push({ endMs: round.nowMs, remaining });
    // The count of a window that has ended may have expired.
    if (key !== "b" && replica.wallMs() < resetAtMs && remaining > limit - used + usage.refunded - refunded)
      round.failUnlessRolledBack(
        "XP41",
        `${subject} shows ${remaining} credits after ${used} of ${limit} were used`,
      );
  }

  /** Resolves to whether the request was allowed. */
  private async consume(
    replica: Replica,
    limiter: RateLimiter,
    key: string,
    cost: number,
    mayRepeat = true,
  ): Promise<boolean> {
    const { round, wall } = this;
    const { limit, windowMs } = this.options;
    const startMs = round.nowMs;
    const wallMs = replica.wallMs();
    const first = this.usageOf(key, wallMs);
    const troubles = (): number => replica.wallSteps + replica.connections.failedRefills;
    const troublesBefore = troubles();
    const outcome = await replica.attempt("rate limit", limiter.consume(key, cost), ["busy"]);
    const current = this.usageOf(key, replica.wallMs());
    for (const atMs of [wallMs, replica.wallMs()])
      this.holders.getOrInsertComputed(atMs - (atMs % windowMs), () => new Set()).add(replica);
    if (outcome.kind !== "ok" || current !== first || troubles() !== troublesBefore) {
      const untilMs = wall.originMs + round.nowMs + wall.skewMsMax + windowMs;
      for (let atMs = wall.originMs + startMs - wall.skewMsMax; atMs < untilMs; atMs += windowMs)
        this.usageOf(key, atMs).hasStranded = true;
    }
    if (outcome.kind !== "ok") return false;
    const { isAllowed, remaining, resetAtMs } = outcome.value;
    const usage = this.usageOf(key, resetAtMs - 1);
    const subject = `the key ${key} in the window before ${new Date(resetAtMs).toISOString()}`;
    if (usage !== first && usage !== current)
      round.fail("XP13", `${replica.name} decided on ${subject}, which its clock is not in`);
    usage.takers.add(`${replica.name} ${replica.wallSteps}`);
    if (!isAllowed) {
      const waitedMs = round.nowMs - usage.firstRejectedMs.getOrInsert(replica, startMs);
      const hasWaited = waitedMs >= recallMs || replica.connections.failedRefills > 0;
      usage.rejected.push({ endMs: round.nowMs, cost, hasWaited });
      if (cost > 1 && round.nowMs > startMs) usage.returns++;
      if (mayRepeat && remaining === 0 && key === "a" && usage === current)
        await this.checkFromMemory(replica, limiter, key);
      return false;
    }
    usage.allowed.push({ startMs, cost });
    usage.used += cost;
    if (usage.used > limit * (1 + usage.resets))
      round.failUnlessRolledBack("XP13", `${subject} has used ${usage.used} credits of ${limit}`);
    if (usage === current && round.random.chance(50_000)) {
      limiter.refund(key, cost);
      usage.used -= cost;
      usage.refunded += cost;
      usage.returns++;
    }
    return true;
  }

  /** Replicas with two windows share one limit, until one of them closes and so withdraws its setting. */
  private async consumeWithTwoWindows(replica: Replica, limiter: RateLimiter): Promise<void> {
    const { round, wall } = this;
    const outcome = await replica.attempt("rate limit", limiter.consume(), ["busy"]);
    if (outcome.kind !== "ok" || [...this.rereads.keys()].some((one) => one.hasEnded && !one.isDestroyed))
      return;
    const isNearBoundary = [365, 366].some(
      (days) => (wall.originMs + 3_600_000) % (days * 86_400_000) < 7_200_000,
    );
    if (!outcome.value.isAllowed) round.mark("rejection with two windows");
    else if (++this.allowedWithTwoWindows > changingLimit && !isNearBoundary)
      round.failUnlessRolledBack(
        "XP13",
        `replicas with two windows have allowed more than ${changingLimit} requests`,
      );
  }

  /** A replica that knows that a window is used up asks the store, which takes time, only after a return of credits. */
  private async checkFromMemory(replica: Replica, limiter: RateLimiter, key: string): Promise<void> {
    const { round } = this;
    const startMs = round.nowMs;
    await this.consume(replica, limiter, key, 1, false);
    const rereads = (this.rereads.get(replica) ?? 0) + Number(round.nowMs > startMs);
    this.rereads.set(replica, rereads);
    if (rereads > [...this.rereads.keys()].reduce((sum, one) => sum + one.connections.creditReturns, 0))
      round.fail("XP15", `${replica.name} asked the store about a window that is used up`);
  }
}
