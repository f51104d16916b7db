/** Every primitive on replicas of 0.6.0 and of this checkout, which replace each other as in a rolling deploy. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import type { Client, ClientError, Hold } from "@quorate/client";
import * as current from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { noEtcd, startTestbed } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { releasedLibrary } from "../support/previous-release.ts";

const quota = { limit: 150, windowMs: 365 * 86_400_000, timeoutMs: 30_000 };
/** What every replica must have done before the next one is replaced. */
const uses = ["lock", "election", "permit", "map", "counter", "rate limit"];

/** What all replicas together have done. */
class Ledger {
  readonly problems: string[] = [];
  readonly slots: number[] = [];
  readonly numbers: number[] = [];
  readonly singletonHolders = new Set<string>();
  updates = 0;
  allowed = 0;
  private readonly held = new Map<string, number>();

  async hold(name: string, weight: number, limit: number, work: () => Promise<unknown>): Promise<void> {
    const held = (this.held.get(name) ?? 0) + weight;
    this.held.set(name, held);
    if (held > limit) this.problems.push(`${name} has holders with a weight of ${held}`);
    await work();
    this.held.set(name, (this.held.get(name) ?? 0) - weight);
  }
}

async function startReplica(client: Client, replica: string, ledger: Ledger, isClientKept: boolean) {
  const onError = (error: Error): number => ledger.problems.push(`${replica}: ${error.message}`);
  const counts = new Map<string, number>();
  let isStopping = false;
  const repeat = async (use: string, action: () => Promise<unknown>): Promise<void> => {
    while (!isStopping) {
      try {
        await action();
        counts.set(use, (counts.get(use) ?? 0) + 1);
      } catch (error) {
        const isRefused = ["busy", "lock-timeout"].includes((error as ClientError).code);
        if (use !== "try" || !isRefused) onError(error as Error);
      }
      await client.get("a round trip");
    }
  };
  const guarded = (name: string, weight: number, limit: number) => (hold: Pick<Hold, "held">) =>
    ledger.hold(name, weight, limit, async () => {
      if (!(await client.txn().if(hold.held).commit()).succeeded) onError(new Error(`${name} is not held`));
    });
  const singleton = client.singleton(
    "one",
    ({ signal }) => {
      ledger.singletonHolders.add(replica);
      return ledger.hold("the singleton", 1, 1, () => once(signal, "abort"));
    },
    { onError },
  );
  const schedule = client.schedule("tick", "* * * * * *", ({ slot }) => ledger.slots.push(slot.getTime()), {
    delivery: "at-least-once",
    onError,
  });
  const semaphore = client.semaphore("pool", { limit: 3 });
  const map = await client.map<number>("sums", { onError });
  const loops = Promise.all([
    ...[1, 2, 3].flatMap((weight) => [
      repeat("lock", () => client.withLock("job", guarded("the lock", 1, 1))),
      repeat("permit", () => semaphore.run(guarded("the semaphore", weight, 3), { weight })),
    ]),
    repeat("try", () => client.withLock("job", guarded("the lock", 1, 1), { waitMs: 0 })),
    repeat("try", () => semaphore.run(guarded("the semaphore", 1, 3), { waitMs: 0 })),
    repeat("election", async () => {
      await using leadership = await client.campaign("primary", replica);
      await guarded("the election", 1, 1)(leadership);
    }),
    repeat("map", () => map.update("sum", (sum = 0) => sum + 1).then(() => ledger.updates++)),
    repeat("counter", async () => ledger.numbers.push(await client.counter("ids").next({ batchSize: 5 }))),
    repeat("rate limit", async () => {
      if ((await client.rateLimit("api", quota).consume()).isAllowed) ledger.allowed++;
    }),
  ]);
  const stop = async (): Promise<void> => {
    isStopping = true;
    await loops;
    if (isClientKept) await Promise.all([singleton.stop(), schedule.stop()]);
    else await client.close();
  };
  return { counts, stop, [Symbol.asyncDispose]: stop };
}

/** Forms one cluster that has a member of each version. */
async function joinAll(context: TestContext, versions: readonly (typeof current)[]): Promise<Client[]> {
  const ports = await freePorts(versions.length);
  const options = {
    peers: ports.map((port) => `127.0.0.1:${port}`),
    expect: 3,
    bootstrap: "auto" as const,
    secret: "a secret of some length",
    host: "127.0.0.1",
    // A change of the leader would leave the outcome of some writes unknown.
    server: { heartbeatMs: 200, electionMinMs: 2_000, electionMaxMs: 3_000 },
  };
  return Promise.all(
    versions.map((version, at) =>
      version.join({ ...options, port: ports[at], name: `m${at}`, dataDir: scratch(context) }),
    ),
  );
}

test("a replica of 0.6.0 waits for an owner's lock and for a list of names, and they wait for it; its map spares shared leases", async (context) => {
  const former = await releasedLibrary(context);
  const members = await joinAll(context, [former, former, current]);
  await using stack = new AsyncDisposableStack();
  stack.defer(async () => void (await Promise.all(members.map((member) => member.close()))));
  const [old, , client] = members as [Client, Client, Client];
  const [semaphore, both] = [old.semaphore("b", { limit: 1 }), client.mutex(["a", "b"])];
  const holds = async (): Promise<string> => (await semaphore.requests()).map(({ isHeld }) => isHeld).join();
  const options = { owner: "w", holdMs: 3_600_000 };

  const first = await semaphore.acquire();
  const owning = both.acquire(options);
  await until(async () => (await holds()) === "true,false");
  const waiting = semaphore.acquire();
  await until(async () => (await holds()) === "true,false,false");
  await first.release();
  const { fencingTokens } = await owning;
  assert.equal(await both.extend(options), true);
  assert.equal(await holds(), "true,false");
  await assert.rejects(old.semaphore("a", { limit: 5 }).acquire({ waitMs: 0 }), { code: "busy" });
  assert.equal(await both.release({ owner: "w" }), true);
  const second = await waiting;
  assert.ok(second.fencingToken > (fencingTokens["b"] ?? Number.NaN));
  assert.equal(await both.tryAcquire(), null);
  await second.release();
  await both.run(() => assert.rejects(semaphore.acquire({ waitMs: 0 }), { code: "busy" }));

  // A nested lock of 0.6.0 gets the name that a waiting list has taken first.
  const outer = await semaphore.acquire();
  const listing = both.run(() => undefined);
  await until(async () => (await holds()) === "true,false");
  await old.semaphore("a", { limit: 1 }).run(() => undefined);
  await outer.release();
  await listing;

  // A map of 0.6.0 revokes the leases that it replaces, but never one that other entries share.
  const open = (replica: Client) => replica.map<number>("sessions", { ttlSeconds: 86_400 });
  const [oldMap, map] = [await open(old), await open(client)];
  const leaseOf = async (key: string) => (await client.get(`/quorate/map/sessions/${key}`))?.lease;
  await Promise.all(["kept", "set", "updated", "deleted"].map((key) => map.set(key, 1)));
  assert.equal(await leaseOf("set"), await leaseOf("kept"));
  await oldMap.sync();
  await Promise.all([oldMap.set("set", 2), oldMap.update("updated", () => 2), oldMap.delete("deleted")]);
  const replaced = await leaseOf("set");
  await map.set("set", 3);
  await until(async () => (await client.leaseIds()).every((id) => id !== replaced));
  await map.sync();
  assert.deepEqual(Object.fromEntries(map), { kept: 1, set: 3, updated: 2 });
});

const drill = onlyInDrills("join() covers the same primitives");
const kinds = [
  ["join()", false],
  ["quorate", drill],
  ["etcd", drill || noEtcd],
] as const;
for (const [kind, skip] of kinds)
  test(`replicas of 0.6.0 and this checkout share every primitive on ${kind}`, {
    skip,
  }, async (context) => {
    const former = await releasedLibrary(context);
    const versions = [former, former, current];
    await using servers = new AsyncDisposableStack();
    const isEmbedded = kind === "join()";
    const members = isEmbedded ? await joinAll(context, versions) : [];
    servers.defer(async () => void (await Promise.all(members.map((member) => member.close()))));
    const endpoints = isEmbedded ? [] : servers.use(await startTestbed(kind)).endpoints;
    await using stack = new AsyncDisposableStack();
    const ledger = new Ledger();
    const running: Awaited<ReturnType<typeof startReplica>>[] = [];
    const started: string[] = [];
    // Indexes of `versions`. Clients go through an upgrade and a rollback.
    for (const at of isEmbedded ? [0, 1, 2, 0, 1, 2] : [0, 0, 0, 2, 2, 2, 0, 0, 0]) {
      const replica = `${versions[at] === current ? "current" : "former"}-${started.length}`;
      started.push(replica);
      // A member's next replica uses the same client, so the previous one stops first.
      if (isEmbedded && running.length === 3) await running.shift()?.stop();
      const client =
        members[at] ?? (await (versions[at] ?? current).connect({ endpoints, coordination: { replica } }));
      running.push(stack.use(await startReplica(client, replica, ledger, isEmbedded)));
      if (running.length > 3) await running.shift()?.stop();
      for (const { counts } of running) counts.clear();
      const slots = ledger.slots.length;
      const isServed = (): boolean =>
        running.every(({ counts }) => uses.every((use) => (counts.get(use) ?? 0) >= (isEmbedded ? 2 : 5)));
      await until(
        () => isServed() && ledger.slots.length >= slots + 2,
        () =>
          `progress with ${replica}: ${JSON.stringify(running.map(({ counts }) => [...counts]))} ${ledger.problems.join()}`,
      );
    }
    await stack.disposeAsync();

    const client = members[2] ?? servers.use(await current.connect({ endpoints }));
    const { problems, slots, numbers } = ledger;
    assert.deepEqual(problems, []);
    assert.deepEqual(
      slots,
      slots.map((_, index) => (slots[0] ?? 0) + index * 1_000),
    );
    assert.equal(new Set(numbers).size, numbers.length);
    assert.equal((await client.map("sums")).get("sum"), ledger.updates);
    assert.ok(ledger.allowed > 0 && ledger.allowed <= quota.limit);
    for (const replica of started.slice(0, -2)) assert.ok(ledger.singletonHolders.has(replica), replica);
    for (const prefix of ["job/", "primary/", "/quorate/semaphore/", "/quorate/singleton/"])
      assert.equal(await client.count({ prefix }), 0, prefix);
    context.diagnostic(`${slots.length} slots, ${ledger.updates} updates, ${numbers.length} numbers`);
  });
