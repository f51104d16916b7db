/** With automatic recovery, a hold that is longer than the outage limit, and a batch of IDs, are acknowledged only once archived. */

import assert from "node:assert/strict";
import { describe } from "node:test";
import { type Client, compare, op } from "@quorate/client";
import { electionService, lockService } from "@quorate/etcd-api";
import { bytesOf } from "@quorate/testkit/text";
import { guarantee, type Machine, type Site, scenario } from "./site.ts";

/** Prepares a hold with this TTL, and returns the call that takes it. */
type Recipe = (client: Client, ttlSeconds: number) => Promise<() => Promise<unknown>>;

const recipes: Readonly<Record<string, Recipe>> = {
  "a mutex": async (client, ttlSeconds) => () => client.mutex("m", { ttlSeconds }).acquire(),
  "a permit": async (client, ttlSeconds) => () => client.semaphore("s", { limit: 2, ttlSeconds }).acquire(),
  "a singleton": async (client, ttlSeconds) => () =>
    new Promise((resolve) => client.singleton("s", resolve, { ttlSeconds })),
  "an owner's lock": async (client, ttlSeconds) => () =>
    client.mutex("m").acquire({ owner: "me", holdMs: ttlSeconds * 900 }),
  async "the extension of an owner's lock"(client, ttlSeconds) {
    await client.mutex("m").acquire({ owner: "me", holdMs: 20_000 });
    return () => client.mutex("m").extend({ owner: "me", holdMs: ttlSeconds * 900 });
  },
  "lock()": async (client, ttlSeconds) => () => client.lock("l", { ttlSeconds }),
  "campaign()": async (client, ttlSeconds) => () => client.campaign("e", "me", { ttlSeconds }),
  async "the Lock service"(client, ttlSeconds) {
    const { id } = await client.lease({ ttlSeconds });
    return () => client.rpc(lockService.methods.lock, { name: bytesOf("l"), lease: id });
  },
  async "the Election service"(client, ttlSeconds) {
    const { id } = await client.lease({ ttlSeconds });
    return () =>
      client.rpc(electionService.methods.campaign, { name: bytesOf("e"), lease: id, value: bytesOf("") });
  },
  async "a conditional put on a lease"(client, ttlSeconds) {
    const lease = await client.lease({ ttlSeconds });
    return () =>
      client
        .txn()
        .if(compare.missing("k"))
        .do(op.put("k", "", { lease }))
        .commit();
  },
};

/** Starts three members with the default times. The first is the leader. */
async function start(site: Site): Promise<readonly [Machine, Machine, Machine]> {
  site.archive = { autoRecover: true };
  return site.startThree();
}

/** Whether a call waits for the leader's uploads, which are held back for 1.5 s. It must succeed afterwards. */
async function waitsForUpload(site: Site, leader: Machine, call: () => Promise<unknown>): Promise<boolean> {
  const resume = holdUploads(site, leader);
  let isDone = false;
  const calling = call().then(() => (isDone = true));
  await site.sleep(1500);
  const hasWaited = !isDone;
  resume();
  await calling;
  return hasWaited;
}

function holdUploads(site: Site, leader: Machine): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  leader.link = (request, apply) => promise.then(() => site.direct(request, apply));
  return resolve;
}

describe("holds with automatic recovery", () => {
  for (const [name, prepare] of Object.entries(recipes))
    for (const [ttlSeconds, waits] of [
      [40, true],
      [30, false],
    ] as const)
      scenario(
        `${name} with a TTL of ${ttlSeconds} s ${waits ? "waits" : "does not wait"} for the archive`,
        async (site) => {
          const [leader, { client }] = await start(site);
          assert.equal(await waitsForUpload(site, leader, await prepare(client, ttlSeconds)), waits);
        },
      );

  scenario("a scheduled run with a long TTL starts only once its claim is archived", async (site) => {
    const [, follower] = await start(site);
    const { clock } = site.testbed;
    const client = follower.connect({
      clock: {
        now: () => clock.now(),
        wallNow: () => site.host.wallNow(),
        setTimer: (callback, delayMs) => clock.setTimer(callback, delayMs),
      },
    });
    const claims: boolean[] = [];
    const job = ({ fencingToken }: { readonly fencingToken: number }): void =>
      void claims.push(site.head.tip.revision >= fencingToken);
    client.schedule("job", "*/3 * * * * *", job, { ttlSeconds: 300 });
    await site.until(() => claims.length === 3);
    assert.deepEqual(claims, [true, true, true]);
  });

  scenario("keys with a TTL, map entries, rate limits and additions do not wait", async (site) => {
    const [leader, { client }] = await start(site);
    const write = async (): Promise<void> => {
      await client.put("key", "v", { ttlSeconds: 3600 });
      await client.get("key");
      const map = await client.map<number>("m");
      await map.set("a", 1, { ttlSeconds: 3600 });
      await map.update("b", () => 1, { ttlSeconds: 3600 });
      await client.rateLimit("r", { limit: 5, windowMs: 3_600_000 }).consume("caller");
      await client.counter("c").add(1000);
    };
    assert.equal(await waitsForUpload(site, leader, write), false);
  });

  scenario(
    "a batch of counter.next() waits for the archive, and its further numbers do not",
    async (site) => {
      const [leader, { client }] = await start(site);
      const counter = client.counter("ids");
      assert.equal(await waitsForUpload(site, leader, () => counter.next()), true);
      assert.equal(await waitsForUpload(site, leader, () => counter.next()), false);
    },
  );

  guarantee(
    "a grant that has timed out is found by no repetition, read or watch before it is archived",
    async (site) => {
      const [leader, one, other] = await start(site);
      const lease = await one.client.lease({ ttlSeconds: 300 });
      const take = ({ client }: Machine, timeoutMs: number) =>
        client
          .txn()
          .if(compare.missing("k"))
          .do(op.put("k", "", { lease: lease.id }))
          .else(op.get("k"))
          .commit({ timeoutMs });
      const watch = other.client.watch({ key: "k" });
      await other.client.get("k");
      const resume = holdUploads(site, leader);
      await assert.rejects(take(one, 300), { outcome: "unknown" });
      let found = 0;
      const ways = [
        take(other, 5000),
        other.client.get("k"),
        leader.client.getAll(""),
        watch[Symbol.asyncIterator]().next(),
      ];
      for (const way of ways) void way.then(() => found++);
      assert.equal(await other.client.get("unrelated"), null);
      await site.sleep(1500);
      assert.equal(found, 0);
      resume();
      await Promise.all(ways);
    },
  );

  for (const name of ["a mutex", "lock()", "the Lock service"])
    for (const ttlSeconds of [300, 30])
      scenario(
        `${name} with a TTL of ${ttlSeconds} s waits for its predecessor's release only if it is long`,
        async (site) => {
          const [leader, one, other] = await start(site);
          const owned = { owner: "first", holdMs: 20_000 };
          await one.client.mutex("m").acquire(owned);
          const lock = await one.client.lock("l");
          const waiting = (await (recipes[name] as Recipe)(other.client, ttlSeconds))();
          await site.sleep(3000);
          await leader.client.maintenance.waitForArchive();
          const release = () =>
            Promise.all([lock.release(), one.client.mutex("m").release({ owner: "first" }), waiting]);
          assert.equal(await waitsForUpload(site, leader, release), ttlSeconds > 30);
        },
      );

  guarantee("a recovery grants no long hold again, and repeats no ID", async (site) => {
    site.archive = { autoRecover: true };
    const lost = await site.startAlone();
    const held = await lost.client.mutex("m", { ttlSeconds: 300 }).acquire();
    const id = await lost.client.counter("ids").next();
    lost.kill();
    const successor = site.add("b");
    await successor.start();
    assert.equal(await successor.client.mutex("m").tryAcquire(), null);
    assert.equal(held.signal.aborted, false);
    assert.ok((await successor.client.counter("ids").get()) >= id);
  });
});
