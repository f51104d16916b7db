/** Every primitive on clients of the last release and of this one, which replace each other as in a rolling deploy. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { join } from "node:path";
import { test } from "node:test";
import * as current from "@quorate/client";
import { until } from "@quorate/testkit";
import { noEtcd, startTestbed } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { previousRelease } from "../support/previous-release.ts";

const skip = onlyInDrills("it installs the last release");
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

async function startReplica(
  { connect }: typeof current,
  endpoints: readonly string[],
  replica: string,
  ledger: Ledger,
) {
  const client = await connect({ endpoints, coordination: { replica } });
  const onError = (error: Error): number => ledger.problems.push(`${replica}: ${error.message}`);
  const counts = new Map<string, number>();
  let isStopping = false;
  const repeat = async (use: string, action: () => Promise<unknown>): Promise<void> => {
    while (!isStopping) {
      try {
        await action();
        counts.set(use, (counts.get(use) ?? 0) + 1);
      } catch (error) {
        const isRefused = ["busy", "lock-timeout"].includes((error as current.ClientError).code);
        if (use !== "try" || !isRefused) onError(error as Error);
      }
      await client.get("a round trip");
    }
  };
  const guarded = (name: string, weight: number, limit: number) => (hold: Pick<current.Hold, "held">) =>
    ledger.hold(name, weight, limit, async () => {
      if (!(await client.txn().if(hold.held).commit()).succeeded) onError(new Error(`${name} is not held`));
    });
  client.singleton(
    "one",
    ({ signal }) => {
      ledger.singletonHolders.add(replica);
      return ledger.hold("the singleton", 1, 1, () => once(signal, "abort"));
    },
    { onError },
  );
  client.schedule("tick", "* * * * * *", ({ slot }) => ledger.slots.push(slot.getTime()), {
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
    await client.close();
  };
  return { counts, stop, [Symbol.asyncDispose]: stop };
}

for (const kind of ["quorate", "etcd"] as const)
  test(`old and new replicas share every primitive on ${kind}`, {
    skip: skip || (kind === "etcd" && noEtcd),
    timeout: 600_000,
  }, async (context) => {
    const previous = (await import(
      join(previousRelease(context), "packages/client/src/index.ts")
    )) as typeof current;
    await using cluster = await startTestbed(kind);
    await using stack = new AsyncDisposableStack();
    const ledger = new Ledger();
    const running: Awaited<ReturnType<typeof startReplica>>[] = [];
    // An upgrade, and a rollback.
    for (const [index, age] of ["old", "old", "old", "new", "new", "new", "old", "old", "old"].entries()) {
      const release = age === "old" ? previous : current;
      running.push(stack.use(await startReplica(release, cluster.endpoints, `${age}-${index}`, ledger)));
      if (running.length > 3) await running.shift()?.stop();
      for (const { counts } of running) counts.clear();
      const slots = ledger.slots.length;
      const isServed = (): boolean =>
        running.every(({ counts }) => uses.every((use) => (counts.get(use) ?? 0) >= 5));
      await until(() => isServed() && ledger.slots.length >= slots + 2);
    }
    await stack.disposeAsync();

    await using client = await current.connect({ endpoints: cluster.endpoints });
    const { problems, slots, numbers } = ledger;
    assert.deepEqual(problems, []);
    assert.deepEqual(
      slots,
      slots.map((_, index) => (slots[0] ?? 0) + index * 1_000),
    );
    assert.equal(new Set(numbers).size, numbers.length);
    assert.equal((await client.map("sums")).get("sum"), ledger.updates);
    assert.ok(ledger.allowed > 0 && ledger.allowed <= quota.limit);
    assert.ok(ledger.singletonHolders.has("new-4") && ledger.singletonHolders.has("old-6"));
    for (const prefix of ["job/", "primary/", "/quorate/semaphore/", "/quorate/singleton/"])
      assert.equal(await client.count({ prefix }), 0, prefix);
    context.diagnostic(`${slots.length} slots, ${ledger.updates} updates, ${numbers.length} numbers`);
  });
