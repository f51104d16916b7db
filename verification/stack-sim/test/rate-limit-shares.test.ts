/** The shares from which a rate limit gives each key's first credits without a write. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, RateLimiter, RateLimitOptions } from "@quorate/client";
import { type Scene, withBothClients, withClients } from "./scripted-clients.ts";

const hourly = { limit: 150, windowMs: 3_600_000, shares: true };
const share = 12;
const prefix = "/quorate/rate-limit/api/";

/** Starts replicas that make their first request together. */
async function startReplicas({ start }: Scene, count: number, options: RateLimitOptions = hourly) {
  const replicas = Array.from({ length: count }, (_, at) => {
    const replica = start(`r${at}`);
    return Object.assign(replica, { limiter: replica.client.rateLimit("api", options) });
  });
  await Promise.all(replicas.map(({ limiter }) => limiter.consume("first")));
  const [a = assert.fail(), b = assert.fail(), c = b] = replicas;
  return { replicas, a, b, c };
}

/** The number of credits that a limiter allows before its first rejection. */
async function useUp(limiter: RateLimiter, key = "k", cost = 1): Promise<number> {
  let allowed = 0;
  while ((await limiter.consume(key, cost)).isAllowed) allowed += cost;
  return allowed;
}

async function revisionOf(client: Client): Promise<number> {
  return (await client.range({ prefix: "/" })).revision;
}

async function keysWith(client: Client, part: string): Promise<string[]> {
  return (await client.getAll(prefix)).filter((one) => one.keyText().includes(part)).map((one) => one.text());
}

test("shares: three replicas allow ten requests of each user without a call, in each window", () =>
  withBothClients(async (scene) => {
    const { replicas, a } = await startReplicas(scene, 3, { ...hourly, windowMs: 60_000 });
    for (let window = 0; window < 3; window++) {
      const before = await revisionOf(a.client);
      for (const { limiter, rounds } of replicas) {
        const calls = rounds.length;
        for (let user = 0; user < 20; user++)
          for (let count = 1; count <= 10; count++) {
            const { isAllowed, remaining } = await limiter.consume(`user-${user}`);
            assert.deepEqual([isAllowed, remaining], [true, 150 - count]);
          }
        assert.equal(rounds.length, calls);
      }
      assert.equal(await revisionOf(a.client), before);
      await scene.sleep(60_000);
      await Promise.all(replicas.map(({ limiter }) => limiter.consume("first")));
    }
  }));

for (const count of [3, 7, 30])
  test(`shares: one of ${count} replicas gets all that the others have not used, and no more`, () =>
    withClients(async (scene) => {
      const { replicas, a } = await startReplicas(scene, count, { ...hourly, windowMs: 60_000 });
      // The second window's shares suit the number of replicas.
      for (let window = 0; window < 2; window++) {
        for (const { limiter } of replicas) await limiter.consume("k");
        assert.equal(await useUp(a.limiter), 150 - count);
        for (const { limiter } of replicas) assert.equal(await useUp(limiter), 0);
        assert.equal(await useUp(a.limiter, "alone"), 150);
        await scene.sleep(60_000);
      }
    }));

test("shares: concurrent requests and a cost of the whole limit wait for the others' shares", () =>
  withClients(async (scene) => {
    const { replicas, a, b } = await startReplicas(scene, 3);
    const burst = async (key: string, limiters: RateLimiter[]): Promise<number> => {
      const calls = limiters.flatMap((limiter) => Array.from({ length: 200 }, () => limiter.consume(key)));
      return (await Promise.all(calls)).filter(({ isAllowed }) => isAllowed).length;
    };
    assert.equal(await burst("one", [a.limiter]), 150);
    assert.equal(
      await burst(
        "all",
        replicas.map(({ limiter }) => limiter),
      ),
      150,
    );
    assert.equal((await a.limiter.consume("whole", 150)).isAllowed, true);
    await b.limiter.consume("costly", 5);
    assert.equal((await a.limiter.consume("costly", 146)).isAllowed, false);
    assert.equal(await useUp(a.limiter, "costly", 5), 145);
  }));

test("shares: remaining falls by one with each request of a lone replica", () =>
  withClients(async ({ start }) => {
    const limiter = start("a").client.rateLimit("api", hourly);
    for (let left = 149; left >= 0; left--) {
      assert.equal((await limiter.consume()).remaining, left);
      assert.equal((await limiter.peek()).remaining, left);
    }
  }));

test("shares: peek() counts the shares of others as used until they are returned", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 3);
    await b.limiter.consume("k", 5);
    assert.equal((await a.limiter.peek("k")).remaining, 150 - 2 * share);
    await a.limiter.consume("k", 20);
    await scene.sleep(500);
    assert.equal((await a.limiter.peek("k")).remaining, 125);
  }));

test("shares: a replica that closes returns what it has not used, and leaves no claim or guard", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 2);
    for (let user = 0; user < 250; user++) await b.limiter.consume(`user-${user}`, 3);
    await b.client.close();
    assert.equal(await useUp(a.limiter, "user-249"), 147);
    assert.equal(await useUp(a.limiter, "unused"), 150);
    assert.equal((await keysWith(a.client, "%shares")).length, 1);
    assert.equal((await keysWith(a.client, "/guard")).length, 1);
  }));

test("shares: a replica that closes during its claim leaves none", () =>
  withClients(async ({ start, sleep }) => {
    const replica = start("a");
    replica.onNext("LeaseGrant", (send) => (replica.delayResponse(500), send()));
    const request = replica.client
      .rateLimit("api", hourly)
      .consume("first")
      .catch(() => null);
    await sleep(300);
    await Promise.all([replica.client.close(), request]);
    assert.equal(await useUp(start("b").client.rateLimit("api", hourly)), 150);
  }));

test("shares: a crash costs each key one share, and only its first rejection waits", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 3);
    await b.limiter.consume("k", share);
    b.client.destroy(new Error("killed"));
    const restarted = scene.start("restarted").client.rateLimit("api", hourly);
    assert.equal(await useUp(restarted), 150 - share);
    assert.equal(await useUp(a.limiter, "unused"), 150 - share);
    const nowMs = scene.now();
    assert.equal(await useUp(a.limiter, "unused"), 0);
    assert.equal(scene.now(), nowMs);
  }));

test("shares: a partitioned replica uses only its share, and returns the rest afterwards", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 3);
    const reconnect = b.partition();
    assert.equal(await useUp(a.limiter), 150 - share);
    assert.equal((await b.limiter.consume("k", 5)).isAllowed, true);
    await assert.rejects(b.limiter.consume("k", 8), { code: "no-quorum" });
    reconnect();
    await scene.sleep(20_000);
    assert.equal(await useUp(a.limiter), share - 5);
    assert.equal(await useUp(b.limiter), 0);
  }));

test("shares: a rejection waits for a replica that is paused briefly", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 3);
    void scene.sleep(700).then(b.process.pause());
    assert.equal(await useUp(a.limiter), 150);
  }));

test("shares: a later replica has none of a key that has counts, and is covered for the others", () =>
  withClients(async (scene) => {
    const { a } = await startReplicas(scene, 2);
    assert.equal(await useUp(a.limiter), 150);
    const late = scene.start("late");
    const limiter = late.client.rateLimit("api", hourly);
    await limiter.consume("other", 7);
    assert.equal(await useUp(limiter), 0);
    assert.equal(await useUp(a.limiter, "other"), 143);
  }));

test("shares: a replica whose clock is 29 s behind gets what the others have left of its window", () =>
  withClients(async (scene) => {
    const options = { ...hourly, windowMs: 60_000 };
    const { a, b } = await startReplicas(scene, 2, options);
    await b.limiter.consume("k", 5);
    await scene.sleepUntil(85_000);
    await b.limiter.consume("k");
    a.skewMs = -29_000;
    assert.equal(await useUp(a.limiter), 145);
  }));

test("shares: a clock that is set back finds its earlier share used", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 2, { ...hourly, windowMs: 10_000 });
    await a.limiter.consume("k", share);
    for (const skewMs of [10_000, 0]) {
      a.skewMs = skewMs;
      await a.limiter.consume("k");
    }
    assert.equal((await useUp(b.limiter)) + (await useUp(a.limiter)), 150 - share - 1);
  }));

test("shares: refunds return to all replicas, before and after a recall", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 3);
    await b.limiter.consume("k", 10);
    b.limiter.refund("k", 2);
    assert.equal(await useUp(a.limiter), 142);
    assert.equal(await useUp(b.limiter), 0);
    b.limiter.refund("k", 3);
    assert.equal(await useUp(b.limiter), 3);
    b.limiter.refund("k", 100);
    await scene.sleep(1500);
    assert.equal(await useUp(a.limiter), 8);
  }));

test("shares: a reset clears what the shares have given", () =>
  withClients(async (scene) => {
    const { a, b, c } = await startReplicas(scene, 3);
    await b.limiter.consume("k", 10);
    for (let round = 0; round < 2; round++) {
      await c.limiter.reset("k");
      await scene.sleep(500);
      assert.equal(await useUp(a.limiter), 150);
      assert.equal(await useUp(b.limiter), 0);
    }
  }));

test("shares: a reset leaves the use of a replica whose clock is in the next window", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 2, { ...hourly, windowMs: 60_000 });
    await scene.sleepUntil(58_000);
    b.skewMs = 3_000;
    for (let used = 0; used < share; used++) await b.limiter.consume("k");
    await a.limiter.reset("k");
    await scene.sleepUntil(62_000);
    assert.equal(share + (await useUp(a.limiter)) + (await useUp(b.limiter)), 150);
  }));

test("shares: by default there are none, so replicas that exit take nothing of other keys", () =>
  withClients(async (scene) => {
    const options = { limit: 150, windowMs: 3_600_000 };
    const { a, b, c } = await startReplicas(scene, 3, options);
    for (const { client } of [b, c]) client.destroy(new Error("killed"));
    assert.equal((await a.limiter.peek("k")).remaining, 150);
    assert.equal(await useUp(a.limiter), 150);
  }));

test("shares: a batchSize of 1 has none, and is exact even beside replicas that have some", () =>
  withClients(async (scene) => {
    const { a, b } = await startReplicas(scene, 2);
    await a.limiter.consume("k", 4);
    const { client } = scene.start("exact");
    const exact = client.rateLimit("api", { ...hourly, batchSize: 1 });
    assert.equal(await useUp(exact), 146);
    assert.equal(await useUp(b.limiter), 0);
    await scene.sleep(500);
    assert.deepEqual(await keysWith(client, "%shares"), []);
    await exact.consume("fresh");
    assert.equal((await b.limiter.peek("fresh")).remaining, 149);
  }));

for (const [options, allowed] of [
  [{ ...hourly, limit: 20 }, 10],
  [{ ...hourly, limit: 600 }, 590],
  [{ ...hourly, windowMs: 60_000 }, 140],
] as const)
  test(`shares: a replica with ${JSON.stringify(options)} counts what they have given`, () =>
    withClients(async (scene) => {
      const { b } = await startReplicas(scene, 3);
      await b.limiter.consume("k", 10);
      assert.equal(await useUp(scene.start("changed").client.rateLimit("api", options)), allowed);
    }));

test("shares: a claim or a return whose response is lost strands nothing", () =>
  withClients(async (scene) => {
    const replica = scene.start("a");
    replica.onNext("LeaseGrant", (send) => (replica.loseResponse(), send()));
    await replica.client.rateLimit("api", hourly).consume("k", 4);
    const other = scene.start("b").client.rateLimit("api", hourly);
    await other.consume("first");
    replica.loseResponse();
    assert.equal(await useUp(other), 146);
  }));

test("shares: keys count against keysMax", () =>
  withClients(async ({ start }) => {
    const limiter = start("a").client.rateLimit("api", { ...hourly, keysMax: 2 });
    for (const key of ["a", "b"]) await limiter.consume(key);
    await assert.rejects(limiter.consume("c"), { code: "busy" });
  }));

test("shares: an idle limiter deletes its guard once no clock can be in its window", () =>
  withClients(async (scene) => {
    const { a } = await startReplicas(scene, 2, { ...hourly, windowMs: 10_000 });
    await scene.sleepUntil(39_000);
    assert.equal((await keysWith(a.client, "/guard")).length, 2);
    await scene.sleepUntil(43_000);
    assert.deepEqual(await keysWith(a.client, "/guard"), []);
  }));

test("shares: a limiter writes format 1, and takes a claim of a later format for the whole window", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const limiter = client.rateLimit("api", hourly);
    await limiter.consume("k", 13);
    assert.deepEqual(await keysWith(client, "%shares"), ['{"version":1,"size":12,"limit":150}']);
    assert.deepEqual(await keysWith(client, "/guard"), ['{"version":1,"windowMs":39600000,"limit":75}']);
    assert.deepEqual(await keysWith(client, "recalled"), [
      '{"version":1,"startMs":1893456000000,"windowMs":3600000,"keys":["k"],"isFinal":false}',
    ]);
    await client.put(`${prefix}1893456000000-3600000/%shares/later`, '{"version":2}');
    assert.equal((await limiter.consume("other", 13)).isAllowed, false);
  }));
