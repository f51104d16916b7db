/**
 * The adapters of examples/lock-adapters.
 */

import assert from "node:assert/strict";
import { after, afterEach, before, suite, test } from "node:test";
import type { Client } from "@quorate/client";
import { connect, type JoinedCluster, join } from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { registerStoreTestSuite } from "@verrou/core/test_suite";
import { QuorateLockingProvider } from "../../examples/lock-adapters/medusa-provider.ts";
import { quorateStore } from "../../examples/lock-adapters/verrou-store.ts";

let cluster: JoinedCluster;
let other: Client;
before(async () => {
  cluster = await join({ clientPort: 0, log: { write: () => undefined } });
  other = await connect({ endpoints: cluster.urls });
});
after(async () => {
  await other.close();
  await cluster.close();
});

suite("Verrou's published store tests", () => {
  /** What they use of the assertions of their test runner, Japa. */
  const assertions = {
    isTrue: (value: unknown) => assert.equal(value, true),
    isFalse: (value: unknown) => assert.equal(value, false),
    isString: (value: unknown) => assert.equal(typeof value, "string"),
    equal: assert.equal,
    deepEqual: assert.deepEqual,
    rejects: (call: () => Promise<unknown>, message: string) => assert.rejects(call, { message }),
  };
  /** They sleep, and expect a lock of 400 ms to outlast two requests. A busy machine can break that, so each has several attempts. */
  const attemptsMax = 4;
  let registered = 0;
  const clients: Client[] = [];
  after(() => Promise.all(clients.map((client) => client.close())));

  function register(title: string, body: (context: { assert: typeof assertions }) => Promise<void>) {
    let run = (): Promise<void> => body({ assert: assertions });
    registered++;
    test(title, async (context) => {
      for (let attempt = 1; ; attempt++) {
        // All tests use the same keys and leave them locked, so each attempt gets a prefix of its own.
        const coordination = { prefix: `/verrou/${clients.length}/` };
        clients.push(await connect({ endpoints: cluster.urls, coordination }));
        try {
          return await run();
        } catch (error) {
          if (attempt === attemptsMax || !(error instanceof assert.AssertionError)) throw error;
          context.diagnostic(`attempt ${attempt} has failed: ${error.message}`);
        }
      }
    });
    return {
      throws(message: string, type: new () => Error): void {
        const failing = run;
        run = () => assert.rejects(failing, (error) => error instanceof type && error.message === message);
      },
    };
  }

  registerStoreTestSuite({
    test: register,
    createStore: () => quorateStore(clients.at(-1) ?? assert.fail()),
  });

  test("all of them are registered", () => assert.equal(registered, 25));
});

suite("a locking provider of Medusa's shape", () => {
  const providers = () =>
    [new QuorateLockingProvider({ cluster }), new QuorateLockingProvider({ cluster: other })] as const;
  afterEach(() => providers()[0].releaseAll());

  test("execute sells no item twice, whatever the order of the keys", async () => {
    let stock = 5;
    const buy = async (): Promise<boolean> => {
      const seen = stock;
      await cluster.get("a round trip");
      if (seen > 0) stock = seen - 1;
      return seen > 0;
    };
    const sales = providers().flatMap((provider) =>
      [["item", "cart"], ["cart", "item"], "item", "item"].map((keys) =>
        provider.execute(keys, buy, { timeout: 60 }),
      ),
    );
    assert.equal((await Promise.all(sales)).filter(Boolean).length, 5);
    assert.equal(await providers()[0].execute([], async () => "done"), "done");
    await providers()[0].acquire([]);
    assert.equal(await providers()[0].release([]), true);
  });

  test("one replica acquires for an owner, and another takes the lock again and releases it", async () => {
    const [first, second] = providers();
    await first.acquire(["a", "b"], { ownerId: "workflow", expire: 3_600 });
    await second.acquire("a", { ownerId: "workflow" });
    await assert.rejects(second.acquire("a", { ownerId: "stranger" }), { code: "busy" });
    await assert.rejects(
      second.execute("b", async () => assert.fail(), { timeout: 0.05 }),
      { code: "busy" },
    );
    assert.deepEqual(
      [await second.release("a", { ownerId: "stranger" }), await second.release("a")],
      [false, false],
    );
    assert.equal(await second.release(["a", "b"], { ownerId: "workflow" }), true);
  });

  test("a lock without an owner excludes other such locks, and awaitQueue waits for a release or an expiry", async () => {
    const [first, second] = providers();
    await first.acquire("queue");
    await assert.rejects(second.acquire("queue"), { code: "busy" });
    const waiting = second.acquire("queue", { ownerId: "next", expire: 1, awaitQueue: true });
    await until(async () => (await cluster.semaphore("queue", { limit: 1 }).requests()).length === 2);
    assert.equal(await first.release("queue"), true);
    await waiting;
    await first.acquire("queue", { ownerId: "last", awaitQueue: true });
    assert.equal(await second.release("queue", { ownerId: "next" }), false);
  });

  test("releaseAll releases the locks of one owner, or of all", async () => {
    const [first, second] = providers();
    const names = async () =>
      (await cluster.mutexOwners()).map(({ name }) => name).filter((name) => name.startsWith("all/"));
    await first.acquire(["all/a", "all/b"], { ownerId: "one" });
    await first.acquire("all/c", { ownerId: "two" });
    await second.releaseAll({ ownerId: "one" });
    assert.deepEqual(await names(), ["all/c"]);
    await second.releaseAll();
    assert.deepEqual(await names(), []);
  });
});
