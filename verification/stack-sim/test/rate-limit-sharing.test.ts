/** What one replica's rejections, refunds and settings mean for the other replicas of a rate limit. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, RateLimiter } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";

const perMinute = { limit: 100, windowMs: 60_000 };
const exact = { ...perMinute, batchSize: 1 };

/** The number of credits that limiters allow in turn, until all of them reject. */
async function useUp(...limiters: RateLimiter[]): Promise<number> {
  let allowed = 0;
  for (let before = -1; allowed > before;) {
    before = allowed;
    for (const limiter of limiters) if ((await limiter.consume()).isAllowed) allowed++;
  }
  return allowed;
}

async function revisionOf(client: Client): Promise<number> {
  return (await client.range({ prefix: "/" })).revision;
}

test("rate limit: a request is rejected only after the credits taken for it are back", () =>
  withClients(async ({ start }) => {
    const [one, other] = [
      start("a").client.rateLimit("api", exact),
      start("b").client.rateLimit("api", exact),
    ];
    await one.consume("", 91);
    const { isAllowed, remaining } = await other.consume("", 10);
    assert.deepEqual([isAllowed, remaining], [false, 9]);
    assert.equal(await useUp(one), 9);
  }));

test("rate limit: the credits of a request that timed out go back", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    const limiter = replica.client.rateLimit("api", exact);
    await limiter.consume("warm");
    replica.delayResponse(1500);
    const first = limiter.consume("first");
    await sleep(100);
    replica.delayResponse(1500);
    await assert.rejects(limiter.consume("", 10));
    await first;
    await sleep(2000);
    assert.equal(await useUp(start("b").client.rateLimit("api", exact)), 100);
  }));

test("rate limit: a refund reaches a replica that has found the key used up, despite other rejections", () =>
  withClients(async ({ start, sleep }) => {
    const open = (name: string) => start(name).client.rateLimit("api", exact);
    const [one, other, third] = [open("a"), open("b"), open("c")];
    await one.consume("", 100);
    assert.equal(await useUp(other, third), 0);
    one.refund("", 3);
    await sleep(500);
    assert.equal(await useUp(other), 3);
  }));

test("rate limit: refunds within a batch go back after a second, and cost no write each", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const limiter = client.rateLimit("api", perMinute);
    await limiter.consume();
    const before = await revisionOf(client);
    for (let count = 0; count < 50; count++) {
      limiter.refund();
      await limiter.consume();
    }
    assert.equal(await revisionOf(client), before);
    limiter.refund();
    await sleep(1500);
    assert.equal(await useUp(start("b").client.rateLimit("api", perMinute)), 100);
  }));

test("rate limit: a used-up key is rejected from memory, and its first rejection costs one write", () =>
  withClients(async ({ start, sleep }) => {
    await start("a").client.rateLimit("api", exact).consume("", 100);
    const replica = start("b");
    const limiter = replica.client.rateLimit("api", exact);
    const before = await revisionOf(replica.client);
    assert.equal(await useUp(limiter), 0);
    await sleep(5000);
    assert.equal(await revisionOf(replica.client), before + 1);
    replica.onNextTxn(() => assert.fail("the store was asked"));
    assert.equal(await useUp(limiter), 0);
  }));

test("rate limit: a cost above the limit is an error that uses nothing", () =>
  withClients(async ({ start }) => {
    const limiter = start("a").client.rateLimit("api", perMinute);
    await assert.rejects(limiter.consume("", 101), { code: "invalid", message: /101.*100.*raise the limit/ });
    assert.equal((await limiter.consume("", 100)).isAllowed, true);
  }));

for (const [former, next] of [
  [60_000, 3_600_000],
  [3_600_000, 60_000],
] as const)
  test(`rate limit: replicas with windows of ${former} and ${next} ms share one limit`, () =>
    withClients(async ({ start, sleep }) => {
      const open = (name: string, windowMs: number) =>
        start(name).client.rateLimit("api", { limit: 10, windowMs });
      const [old, young] = [open("old", former), open("young", next)];
      await old.consume("", 4);
      assert.equal((await young.peek()).remaining, 6);
      assert.equal(await useUp(young, old), 6);
      await open("operator", next).reset();
      await sleep(500);
      assert.equal((await young.consume()).isAllowed, true);
      young.refund();
      await sleep(500);
      assert.equal(await useUp(old, young), 10);
    }));

for (const ending of ["closes", "crashes"])
  test(`rate limit: a former window stops counting after its last replica ${ending}`, () =>
    withClients(async ({ start, sleep }) => {
      const old = start("old");
      await old.client.rateLimit("api", { limit: 2, windowMs: 60_000 }).consume();
      const young = start("young").client.rateLimit("api", { limit: 10, windowMs: 3_600_000 });
      assert.equal(await useUp(young), 1);
      const { limit, retryAfterMs } = await young.consume();
      assert.ok(limit === 2 && retryAfterMs < 60_000);
      if (ending === "closes") await old.client.close();
      else old.client.destroy(new Error("killed"));
      await sleep(ending === "closes" ? 2000 : 130_000);
      assert.equal(await useUp(young), 9);
    }));

test("rate limit: a program that uses one name with two windows charges each once", () =>
  withClients(async ({ start }) => {
    const tiers = ["a", "b"].map((name) => {
      const { client } = start(name);
      return [60_000, 3_600_000].map((windowMs) => client.rateLimit("api", { limit: 4, windowMs }));
    });
    for (const limiter of [...tiers, ...tiers].flat())
      assert.equal((await limiter.consume()).isAllowed, true);
    assert.equal(await useUp(...tiers.flat()), 0);
  }));

/** Format 1 of the values that replicas of different releases share. */
const stored = {
  returned: '{"version":1,"keys":["alice"]}',
  window: '{"version":1,"windowMs":60000,"limit":2}',
  windowWithShares: '{"version":1,"windowMs":60000,"limit":2,"shares":1}',
};

test("rate limit: a limiter writes format 1 of its registration and of its notice", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const limiter = client.rateLimit("api", { limit: 2, windowMs: 60_000 });
    await limiter.consume("alice");
    limiter.refund("alice");
    await sleep(500);
    const written = await client.getAll("/quorate/rate-limit/api/re");
    assert.deepEqual(
      written.map((each) => [each.keyText().split("/").at(-1), each.text()]),
      [
        ["window", stored.windowWithShares],
        ["returned", stored.returned],
      ],
    );
  }));

test("rate limit: a limiter reads format 1, and passes over damaged values and later formats", () =>
  withClients(async ({ start, sleep }) => {
    const { client } = start("a");
    const prefix = "/quorate/rate-limit/api/";
    const limiter = client.rateLimit("api", { limit: 1, windowMs: 3_600_000 });
    await start("b").client.rateLimit("api", { limit: 1, windowMs: 3_600_000 }).consume("alice");
    assert.equal((await limiter.consume("alice")).isAllowed, false);
    for (const each of await client.getAll(prefix))
      if (each.keyText().includes("/alice/")) await client.delete(each.keyText());
    const unreadable = (text: string): string[] => [text.replace("1", "2"), "null", "{", '{"version":1}'];
    for (const text of unreadable(stored.returned)) await client.put(`${prefix}returned`, text);
    await sleep(500);
    assert.equal((await limiter.consume("alice")).isAllowed, false);
    await client.put(`${prefix}returned`, stored.returned);
    await sleep(500);
    assert.equal((await limiter.consume("alice")).isAllowed, true);

    const other = client.rateLimit("other", { limit: 10, windowMs: 3_600_000 });
    const register = (taker: number, text: string) =>
      client.put(`/quorate/rate-limit/other/registered/${taker}/window`, text);
    for (const [taker, text] of unreadable(stored.window).entries()) await register(taker, text);
    assert.equal((await other.peek()).remaining, 10);
    await register(9, stored.window);
    assert.equal(await useUp(other), 2);
  }));
