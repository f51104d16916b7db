/** The shares of a rate limit beside real clients of 0.8.0, with and without shares of their own. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Client, RateLimiter } from "@quorate/client";
import * as current from "@quorate/quorate";
import { releasedLibrary } from "../support/previous-release.ts";
import { serveOne } from "./mixed-clusters.ts";

const quota = { limit: 150, windowMs: 365 * 86_400_000, timeoutMs: 30_000 };

/** Starts a server, and returns what connects clients to it. */
async function setUp(context: TestContext) {
  const [former, endpoints] = [await releasedLibrary(), await serveOne(context)];
  const stack = new AsyncDisposableStack();
  const open = async (version: typeof current, shares = version === current) => {
    const client: Client = await version.connect({ endpoints });
    stack.defer(() => client.close());
    return {
      client,
      limiter: client.rateLimit("api", { ...quota, shares }),
    };
  };
  const { client } = await open(current);
  const guards = async (): Promise<number> =>
    (await client.getAll("/quorate/rate-limit/api/registered/")).filter((one) =>
      one.keyText().endsWith("/guard"),
    ).length;
  return { former, open, guards, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** The number of requests that a limiter allows before its first rejection. */
async function useUp(limiter: RateLimiter, key: string): Promise<number> {
  let allowed = 0;
  while ((await limiter.consume(key)).isAllowed) allowed++;
  return allowed;
}

test("rate limit: a client of 0.8.0 stays within the limit beside the share of a crashed replica", async (context) => {
  await using scene = await setUp(context);
  const [crashed, other] = [await scene.open(current), await scene.open(current)];
  for (const key of ["unwritten", "written"]) await crashed.limiter.consume(key, 12);
  crashed.client.destroy(new Error("killed"));
  await other.limiter.consume("written", 100);
  await other.client.close();
  const { limiter } = await scene.open(scene.former);
  assert.equal(await useUp(limiter, "unwritten"), 138);
  assert.equal(await useUp(limiter, "written"), 38);
});

test("rate limit: after a rollback, a client of 0.8.0 gets exactly what the shares have left", async (context) => {
  await using scene = await setUp(context);
  const replicas = await Promise.all([0, 1, 2].map(() => scene.open(current)));
  for (const { limiter } of replicas) await limiter.consume("k", 10);
  assert.equal(await scene.guards(), 3);
  await Promise.all(replicas.map(({ client }) => client.close()));
  const { limiter } = await scene.open(scene.former);
  assert.equal(await useUp(limiter, "k"), 120);
  assert.equal(await useUp(limiter, "unused"), 150);
});

test("rate limit: replicas of 0.8.0 and new ones return their shares to each other, and keep the limit in a burst", async (context) => {
  await using scene = await setUp(context);
  const limiters = await Promise.all(
    [scene.former, current].map(async (version) => (await scene.open(version, true)).limiter),
  );
  for (const limiter of limiters) for (const key of ["burst", "0", "1"]) await limiter.consume(key, 10);
  assert.equal(await scene.guards(), 2);
  for (const [at, limiter] of limiters.entries()) assert.equal(await useUp(limiter, `${at}`), 130);
  const burst = await Promise.all(
    limiters.flatMap((limiter) => Array.from({ length: 100 }, () => limiter.consume("burst"))),
  );
  let allowed = burst.filter(({ isAllowed }) => isAllowed).length;
  for (const limiter of limiters) allowed += await useUp(limiter, "burst");
  assert.ok(allowed <= 130, `${allowed} requests were allowed`);
});

test("rate limit: by default, a client of 0.8.0 gets the whole limit beside a replica of this release", async (context) => {
  await using scene = await setUp(context);
  await (await scene.open(current)).client.rateLimit("plain", quota).consume("other");
  const limiter = (await scene.open(scene.former)).client.rateLimit("plain", quota);
  assert.equal((await limiter.consume("k", 150)).isAllowed, true);
});

test("rate limit: 3 to 30 replicas reject no earlier than those of 0.8.0", async (context) => {
  await using scene = await setUp(context);
  const connect = (version: typeof current) =>
    Promise.all(Array.from({ length: 30 }, () => scene.open(version)));
  const sides = [await connect(scene.former), await connect(current)];
  for (const [count, each] of [
    [3, 0],
    [3, 5],
    [3, 13],
    [3, 20],
    [6, 3],
    [10, 3],
    [30, 0],
    [30, 3],
  ] as const) {
    const allowed: number[] = [];
    for (const [side, replicas] of sides.entries()) {
      const [busy = assert.fail(), ...others] = replicas
        .slice(0, count)
        .map(({ client }) =>
          client.rateLimit(`${side}-${count}-${each}`, { ...quota, ...(side === 1 && { shares: true }) }),
        );
      await Promise.all([busy, ...others].map((limiter) => limiter.consume("first")));
      for (const limiter of others)
        for (let made = 0; made < each; made++) assert.ok((await limiter.consume("k")).isAllowed);
      allowed.push(others.length * each + (await useUp(busy, "k")));
    }
    const [before = 0, now = 0] = allowed;
    assert.ok(
      before <= now && now <= quota.limit,
      `${count} replicas with ${each} requests: ${now} of ${before}`,
    );
  }
});
