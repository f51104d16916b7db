/** Hundreds of locks of one client. A burst keeps this process busy, so it must not run beside tests with short TTLs. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { after, before, suite, type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { type Client, type ClientError, type ClientOptions, connect } from "@quorate/client";
import { TestClock } from "@quorate/testkit/clock";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

const range = (length: number): number[] => Array.from({ length }, (_, index) => index);

async function open(context: TestContext, options: ClientOptions): Promise<Client> {
  const client = await connect(options);
  context.after(() => client.destroy());
  return client;
}

onSimulatedAndEtcd("many held locks", { timeout: 120_000 }, (both) => {
  both("each of many locks notices a restore that has its lease but not its key", async (rig) => {
    const cluster = await rig.start();
    const restored = await rig.start();
    const proxy = await rig.proxy(cluster.url);
    const client = await rig.connect({ endpoints: [proxy.url] });
    const locks = await Promise.all(range(150).map((id) => client.lock(`audited/${id}`, { ttlSeconds: 8 })));
    const operator = await rig.connect({ endpoints: restored.endpoints });
    await Promise.all(locks.map(({ lease }) => operator.lease({ ttlSeconds: 600, id: lease.id })));
    await proxy.stop();
    await rig.proxy(restored.url, proxy.port);
    for (const lock of locks) {
      if (!lock.signal.aborted) await once(lock.signal, "abort");
      assert.throws(() => lock.throwIfLost(), { code: "lease-lost", message: /key .* is gone/ });
    }
  });
});

onSimulatedAndEtcd("bursts of locks", { timeout: 120_000 }, (both) => {
  both(
    "a burst of locks over many names is served in turn, so that later locks reuse leases",
    async (rig) => {
      const cluster = await rig.start();
      // No time passes, so every lease is kept for reuse.
      const client = await rig.connect({ endpoints: cluster.endpoints, clock: new TestClock() });
      const leases = await Promise.all(
        range(1_200).map((id) =>
          client.withLock(`burst/${id}`, ({ key }) => Buffer.from(key).toString().split("/")[2], {
            ttlSeconds: 600,
          }),
        ),
      );
      assert.ok(new Set(leases).size < leases.length, "no lock has waited for the lease of an earlier one");
      assert.deepEqual(await client.getAll("burst/"), []);
    },
  );

  both("requests with and without waitMs keep their order behind a burst over other names", async (rig) => {
    const cluster = await rig.start();
    const client = await rig.connect({ endpoints: cluster.endpoints, clock: new TestClock() });
    const semaphore = client.semaphore("behind-burst", { limit: 2, ttlSeconds: 600 });
    await semaphore.acquire();
    const burst = range(600).map((id) => client.lock(`ahead/${id}`, { ttlSeconds: 600 }));
    const first = semaphore.run(({ fencingToken }) => fencingToken);
    await rig.nextTurn();
    burst.push(...range(600).map((id) => client.lock(`between/${id}`, { ttlSeconds: 600 })));
    const second = semaphore.run(({ fencingToken }) => fencingToken, { waitMs: 9_000 });
    await Promise.all(burst);
    assert.ok((await first) < (await second));
  });
});

simulatedTest("a close waits for work that has released its permit early", async (rig) => {
  const cluster = await rig.start();
  const client = await rig.connect({ endpoints: cluster.endpoints });
  const started = Promise.withResolvers<void>();
  const running = client.semaphore("released", { limit: 1 }).run(async (permit) => {
    started.resolve();
    await once(permit.signal, "abort");
    await permit.release();
    for (let count = 0; count < 20; count++) await client.put("steps", String(count));
    return "ended";
  });
  await started.promise;
  assert.deepEqual(await Promise.all([client.close(), running]), [undefined, "ended"]);
});

simulatedTest(
  "a try that fits into a wide semaphore does not make the store scan the holders",
  async (rig) => {
    const cluster = await rig.start();
    const client = await rig.connect({ endpoints: cluster.endpoints, clock: new TestClock() });
    const semaphore = client.semaphore("wide", { limit: 70, ttlSeconds: 600 });
    const transactions = async (): Promise<number> => {
      const metrics = await rig.request(`${cluster.url}/metrics`);
      return Number(/^grpc_server_started_total\{.*"Txn".*\} (\d+)$/m.exec(metrics)?.[1]);
    };
    for (const _ of range(20)) await semaphore.acquire();
    const before = await transactions();
    for (const _ of range(50)) await semaphore.acquire({ waitMs: 0 });
    assert.equal((await transactions()) - before, 50);
    await assert.rejects(semaphore.acquire({ waitMs: 0 }), { code: "busy" });
  },
);

suite("on a real event loop", () => {
  let cluster: ProcessTestbed;
  before(async () => {
    cluster = await startTestbed("quorate", { members: 1 });
  });
  after(() => cluster.stop());

  test("a process keeps its locks although each event-loop iteration takes a tenth of their TTL", async (context) => {
    const clock = new TestClock();
    const client = await open(context, { endpoints: cluster.endpoints, clock });
    const locks = await Promise.all(range(40).map((id) => client.lock(`busy/${id}`, { ttlSeconds: 600 })));
    for (const _ of range(25)) {
      clock.freeze(60_000);
      clock.advanceSync(0);
      await nextTurn();
      // The member has responded to what it has received once it responds to another process.
      execFileSync(process.execPath, [
        "-e",
        `require("http").get("${cluster.endpoints[0]}/health", () => process.exit())`,
      ]);
    }
    assert.equal(locks.filter(({ signal }) => signal.aborted).length, 0);
  });

  test("a stall of the process does not make a semaphore report a lost quorum", async (context) => {
    const client = await open(context, { endpoints: cluster.endpoints });
    const other = await open(context, { endpoints: cluster.endpoints });
    await other.semaphore("taken", { limit: 1, ttlSeconds: 600 }).acquire();
    const run = (name: string, waitMs: number): Promise<string> =>
      client
        .semaphore(name, { limit: 1 })
        .run(() => "granted", { waitMs })
        .catch((error: unknown) => (error as ClientError).code);
    const outcomes = Promise.all([run("tried", 0), run("awaited", 1_000), run("taken", 0)]);
    await nextTurn();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_300);
    assert.deepEqual(await outcomes, ["granted", "granted", "busy"]);
  });
});
