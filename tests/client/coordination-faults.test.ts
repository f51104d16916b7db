/**
 * The coordination primitives on a store that has authentication, is slow, is replaced or is never compacted.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { after, before, suite, type TestContext, test } from "node:test";
import { type Client, type ClientOptions, connect, type Hold } from "@quorate/client";
import { join } from "@quorate/quorate";
import { freePorts, until } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { noEtcd, type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

const sameId = ["--initial-cluster-token=same"];
const longWindow = { windowMs: 365 * 86_400_000, timeoutMs: 30_000 };

async function clientFor(context: TestContext, options: ClientOptions): Promise<Client> {
  const client = await connect(options);
  context.after(() => client.destroy());
  return client;
}

/** Enables authentication through `admin`, and calls `holder()` and `peek()` with and without a permission. */
async function checkReadsWithLogin(
  { auth }: Client,
  open: (options: Pick<ClientOptions, "credentials" | "coordination">) => Promise<Client>,
): Promise<void> {
  for (const name of ["root", "app"]) {
    await auth.addUser(name, "secret");
    await auth.addRole(name);
    await auth.grantRole(name, name);
  }
  await auth.grantPermission("app", "readwrite", { prefix: "/app/" });
  await auth.enable();
  const start = async (prefix: string, replica: string) => {
    const client = await open({
      credentials: { username: "app", password: "secret" },
      coordination: { prefix, replica },
    });
    const singleton = client.singleton("one", () => undefined, { onError: () => undefined });
    return { singleton, limiter: client.rateLimit("api", { limit: 2, ...longWindow }) };
  };
  const first = await start("/app/", "first");
  await first.singleton.holder();
  await first.limiter.consume();
  const second = await start("/app/", "second");
  assert.equal((await second.singleton.holder()).replica, "first");
  assert.equal((await second.limiter.peek()).remaining, 1);
  const stranger = await start("/other/", "stranger");
  const denied = { code: "permission-denied", message: /coordination\.prefix/ };
  await assert.rejects(stranger.singleton.holder(), denied);
  await assert.rejects(stranger.limiter.peek(), denied);
}

test("holder() and peek() of join() work with a permission for the prefix, and name it if it is missing", async (context) => {
  const ports = await freePorts(4);
  const peers = `127.0.0.1:${ports[0]}`;
  const replicas: Client[] = [];
  context.after(() => Promise.all(replicas.map((replica) => replica.close())));
  const open = async (options: object): Promise<Client> => {
    const place = { host: "127.0.0.1", port: ports[replicas.length] };
    const replica = await join({
      peers,
      expect: 1,
      temporary: true,
      secret: "a secret of some length",
      log: { write() {} },
      ...place,
      ...options,
    });
    replicas.push(replica);
    return replica;
  };
  await checkReadsWithLogin(await open({}), open);
});

onSimulatedAndEtcd("coordination under faults", { concurrency: true, timeout: 60_000 }, (both) => {
  both(
    "the primitives need a permission for their prefix only, and name it if it is missing",
    async (rig) => {
      const cluster = await rig.start();
      const { endpoints } = cluster;
      const { auth } = await rig.connect({ endpoints });
      for (const name of ["root", "app"]) {
        await auth.addUser(name, "secret");
        await auth.addRole(name);
        await auth.grantRole(name, name);
      }
      await auth.grantPermission("app", "readwrite", { prefix: "/app/" });
      await auth.enable();
      const credentials = { username: "app", password: "secret" };
      const client = await rig.connect({ endpoints, credentials, coordination: { prefix: "/app/" } });

      const [elected, ran] = [Promise.withResolvers<Hold>(), Promise.withResolvers<Hold>()];
      client.singleton("one", elected.resolve, { onError: elected.reject });
      client.schedule("job", "* * * * * *", ran.resolve, { missed: "all", onError: ran.reject });
      await Promise.all([elected.promise, ran.promise]);
      assert.equal(await client.semaphore("pool", { limit: 1 }).run(() => "done"), "done");
      assert.equal(await client.counter("hits").add(2), 2);
      const map = await client.map<number>("sums");
      await map.set("sum", 1, { ttlSeconds: 3_600 });
      await map.update("sum", (sum = 0) => sum + 1);
      await map.sync();
      assert.equal(map.get("sum"), 2);
      const limiter = client.rateLimit("api", { limit: 1, ...longWindow });
      assert.equal((await limiter.consume()).isAllowed, true);
      await limiter.reset();
      assert.equal((await limiter.consume()).isAllowed, true);
      await client.close();

      const stranger = await rig.connect({ endpoints, credentials });
      assert.equal(await stranger.count({ prefix: "/app/singleton/" }), 0);
      await assert.rejects(stranger.map("sums"), {
        code: "permission-denied",
        message: /^map "sums" .*coordination\.prefix/,
      });
    },
  );

  both(
    "with authentication, any user who may write a mutex's keys can use an owner's lock, and no other",
    async (rig) => {
      const cluster = await rig.start();
      const { endpoints } = cluster;
      const { auth } = await rig.connect({ endpoints });
      for (const name of ["root", "first", "second", "reader"]) {
        await auth.addUser(name, "secret");
        await auth.addRole(name);
        await auth.grantRole(name, name);
        await auth.grantPermission(name, name === "reader" ? "read" : "readwrite", { prefix: "/quorate/" });
      }
      await auth.enable();
      const login = (username: string) =>
        rig.connect({ endpoints, credentials: { username, password: "secret" } });
      const [first, second, reader] = await Promise.all([login("first"), login("second"), login("reader")]);
      const [names, options] = [["a", "b"], { owner: "w", holdMs: 3_600_000 }];

      assert.equal(await first.mutex(names).run(() => "done"), "done");
      await first.mutex(names).acquire(options);
      await first.close();
      const denied = reader.mutex(names);
      for (const call of [
        () => denied.acquire(options),
        () => denied.extend(options),
        () => denied.release({ owner: "w" }),
        () => denied.forceRelease(),
        () => reader.mutex("free").tryAcquire(),
      ])
        await assert.rejects(call, { code: "permission-denied", message: /^mutex .*coordination\.prefix/ });
      for (const { lease } of await reader.getAll("/quorate/semaphore/"))
        await assert.rejects(reader.revokeLease(lease), { code: "permission-denied" });
      assert.deepEqual([await denied.isLocked(), (await reader.mutexOwners()).length], [true, 2]);

      assert.equal(await second.mutex(names).tryAcquire(), null);
      assert.equal(await second.mutex(names).extend(options), true);
      assert.equal(await second.mutex("a").release({ owner: "w" }), true);
      assert.equal(await second.mutex("b").forceRelease(), true);
      assert.equal(await denied.isLocked(), false);
    },
  );

  both(
    "holder() and peek() work with a permission for the prefix, and name it if it is missing",
    async (rig) => {
      const cluster = await rig.start();
      const { endpoints } = cluster;
      await checkReadsWithLogin(await rig.connect({ endpoints }), (options) =>
        rig.connect({ endpoints, ...options }),
      );
    },
  );

  both("a release is repeated after errors that are not transient", async (rig) => {
    const cluster = await rig.start();
    const { endpoints } = cluster;
    const clock = new TestClock();
    const client = await rig.connect({ endpoints, clock });
    const lock = await client.lock("job", { ttlSeconds: 3_600 });
    await client.auth.addUser("root", "secret");
    await client.auth.grantRole("root", "root");
    await client.auth.enable();
    const root = await rig.connect({
      endpoints,
      credentials: { username: "root", password: "secret" },
    });
    const isStored = async (): Promise<boolean> => {
      clock.advanceSync(500);
      return (await root.get(lock.key)) !== null;
    };
    await assert.rejects(lock.release(), { isTransient: false });
    for (let step = 0; step < 20; step++) await isStored();
    await root.auth.disable();
    await rig.until(async () => !(await isStored()));
  });

  both("a run that holds up later slots for a minute is reported", async (rig) => {
    const cluster = await rig.start();
    // Only the timer of the report is shortened.
    const setTimer = (callback: () => void, delayMs: number) =>
      rig.clock.setTimer(callback, delayMs === 60_000 ? 0 : delayMs);
    const client = await rig.connect({
      endpoints: cluster.endpoints,
      clock: { ...rig.clock, setTimer },
    });
    const { promise, resolve: onError } = Promise.withResolvers<Error>();
    client.schedule("hung", "* * * * * *", () => new Promise(() => undefined), { missed: "all", onError });
    assert.match(
      (await promise).message,
      /^the run of schedule "hung" .* is still running; .* set timeoutMs/,
    );
  });

  both("the audit of the schedules' lease deletes a stray key, and keeps the one in use", async (rig) => {
    const cluster = await rig.start();
    const client = await rig.connect({
      endpoints: cluster.endpoints,
      coordination: { ttlSeconds: 8 },
    });
    client.schedule("job", "0 0 1 6 *", () => undefined);
    const candidates = () => client.getAll("/quorate/schedule/job/candidate/");
    await rig.until(async () => (await candidates()).length === 1);
    const [{ lease, createRevision } = assert.fail()] = await candidates();
    await client.put("/quorate/schedule/stray", "", { lease });
    await rig.until(async () => (await client.get("/quorate/schedule/stray")) === null);
    assert.equal((await candidates())[0]?.createRevision, createRevision);
  });

  both("a map follows a cluster that has replaced the first one, without polling", async (rig) => {
    const first = await rig.start();
    const second = await rig.start();
    const proxy = await rig.proxy(first.url);
    const clock = new TestClock();
    const client = await rig.connect({ endpoints: [proxy.url], clock });
    // Opening a map waits for no timer either.
    const map = await client.map<number>("flags", { staleAfterMs: 3_600_000 });
    await map.set("old", 1);
    const writer = await rig.connect({ endpoints: second.endpoints });
    await writer.put("/quorate/map/flags/new", "1");
    await proxy.stop();
    await rig.proxy(second.url, proxy.port);
    await rig.until(() => {
      clock.advanceSync(20);
      return map.has("new");
    });
    // The clock is frozen, so only a watch can deliver this.
    await writer.put("/quorate/map/flags/new", "2");
    await rig.until(() => map.get("new") === 2);
    assert.equal(map.has("old"), false);
  });

  both("a request of a rate limit that queues behind a slow write fails after timeoutMs", async (rig) => {
    const cluster = await rig.start();
    const proxy = await rig.proxy(cluster.url);
    const clock = new TestClock();
    const client = await rig.connect({ endpoints: [proxy.url], clock });
    const limiter = client.rateLimit("api", { limit: 5, ...longWindow, timeoutMs: 600_000 });
    await limiter.consume("warm");
    const slow = limiter.consume("slow");
    await Promise.resolve();
    const queued = limiter.consume("queued");
    clock.freeze(100_000);
    await slow;
    proxy.isSilent = true;
    clock.advanceSync(530_000);
    await assert.rejects(queued, { code: "no-quorum", message: /600000 ms/ });
  });

  both("a rate limit decides all requests again once an outage is over", async (rig) => {
    const cluster = await rig.start();
    const proxy = await rig.proxy(cluster.url);
    const client = await rig.connect({ endpoints: [proxy.url] });
    const limiter = client.rateLimit("api", { limit: 5, ...longWindow, timeoutMs: 4_000 });
    await proxy.stop();
    await assert.rejects(limiter.consume("during"), { code: "no-quorum" });
    await proxy.start();
    await client.put("healthy", "");
    const results = await Promise.all(["a", "b", "c"].map((key) => limiter.consume(key)));
    assert.ok(results.every(({ isAllowed }) => isAllowed));
  });

  both("an idle rate limit closes its watch, and sees resets again once it is used", async (rig) => {
    const cluster = await rig.start();
    const { endpoints } = cluster;
    const clock = Object.assign(new TestClock(), { wallNow: (): number => clock.now() });
    const limiterFor = async () =>
      (await rig.connect({ endpoints, clock })).rateLimit("api", { limit: 1, windowMs: 5_000 });
    const [limiter, other] = [await limiterFor(), await limiterFor()];
    const hasWatchers = async (count: number): Promise<boolean> => {
      const metrics = await rig.request(`${cluster.url}/metrics`);
      return metrics.includes(`\netcd_debugging_mvcc_watcher_total ${count}\n`);
    };
    await limiter.consume();
    await rig.until(() => hasWatchers(1));
    clock.advanceSync(10_000);
    await rig.until(() => hasWatchers(0));
    assert.equal((await limiter.consume()).isAllowed, true);
    assert.equal((await limiter.consume()).isAllowed, false);
    await other.reset();
    await rig.until(async () => (await limiter.consume()).isAllowed);
  });

  both("a store that approaches its quota causes one warning before it rejects writes", async (rig) => {
    const cluster = await rig.start(1, ["--quota-backend-bytes=4194304"]);
    const client = await rig.connect({ endpoints: cluster.endpoints });
    // Before 3.6, etcd does not report its quota, and the client assumes 2 GiB.
    if ((await client.maintenance.status()).dbSizeQuota === 0) return;
    const warnings: string[] = [];
    const listener = (warning: Error & { code?: string }): void => {
      if (warning.code === "QUORATE_HISTORY_GROWS") warnings.push(warning.message);
    };
    process.on("warning", listener);
    rig.after(() => process.off("warning", listener));
    const map = await client.map("large");
    // Quorate compacts a history before it warns, so each write has a key of its own.
    for (let count = 0; warnings.length === 0; count++) await map.set(`${count}`, "x".repeat(1500));
    for (let count = 0; count < 101; count++) await map.set("small", count);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0] ?? "", /uses [569]\d % of its quota.*--auto-compaction-retention/);
  });
});

simulatedTest(
  "a watch fails when a cluster with the same ID and fewer revisions has replaced its own",
  async (rig) => {
    const first = await rig.start(1, sameId);
    const second = await rig.start(1, sameId);
    const proxy = await rig.proxy(first.url);
    const client = await rig.connect({ endpoints: [proxy.url] });
    const events = client.watch({ key: "key" }).events();
    await client.put("key", "old");
    await events.next();
    await proxy.stop();
    await rig.proxy(second.url, proxy.port);
    await assert.rejects(events.next(), { code: "cluster-changed" });
  },
  { timeout: 20_000 },
);

/** Has a waiter get a lock after it has watched the holder's key. */
async function passLock(
  rig: Pick<Rig, "until" | "request">,
  holder: Client,
  waiter: Client,
  url: string,
): Promise<void> {
  const held = await holder.lock("lock");
  const release = async (): Promise<void> => {
    await rig.until(async () =>
      /^etcd_debugging_mvcc_watcher_total [2-9]/m.test(await rig.request(`${url}/metrics`)),
    );
    await held.release();
  };
  const [next] = await Promise.all([waiter.lock("lock"), release()]);
  assert.ok(next.fencingToken > held.fencingToken);
  await next.release();
}

simulatedTest("a client waits for locks in a cluster that has replaced its first one", async (rig) => {
  const first = await rig.start();
  const second = await rig.start();
  const proxy = await rig.proxy(first.url);
  const client = await rig.connect({ endpoints: [proxy.url] });
  await passLock(rig, await rig.connect({ endpoints: first.endpoints }), client, first.url);
  await proxy.stop();
  await rig.proxy(second.url, proxy.port);
  await client.get("reconnect");
  await passLock(rig, await rig.connect({ endpoints: second.endpoints }), client, second.url);
});

simulatedTest("watches that resume at a full member wait until it has room", async (rig) => {
  const cluster = await rig.start(1, ["--memory-budget=1MiB", "--max-request-bytes=32768"]);
  const proxy = await rig.proxy(cluster.url);
  const problems: string[] = [];
  const client = await rig.connect({
    endpoints: [proxy.url],
    onEvent: (event) => "error" in event && problems.push(event.error.message),
  });
  const key = "k".repeat(20_000);
  const watches = Array.from({ length: 10 }, () => client.watch({ key }));
  await Promise.all(watches.map(({ started }) => started));
  await proxy.stop();
  const rival = await rig.connect({ endpoints: cluster.endpoints });
  await Promise.allSettled(Array.from({ length: 30 }, () => rival.watch({ key }).started));
  await rival.put(key, "value");
  await proxy.start();
  const [events] = await Promise.all([
    Promise.all(watches.map((watch) => watch.events().next())),
    rig.until(() => problems.some((text) => text.includes("no memory"))).then(() => rival.close()),
  ]);
  assert.ok(events.every(({ value }) => value?.keyValue.text() === "value"));
});

simulatedTest("a rate limit keeps deciding on its keys after the store has gone back", async (rig) => {
  const first = await rig.start(1, sameId);
  const second = await rig.start(1, sameId);
  const proxy = await rig.proxy(first.url);
  const client = await rig.connect({ endpoints: [proxy.url] });
  const limiter = client.rateLimit("api", { limit: 3, ...longWindow, timeoutMs: 10_000 });
  await Promise.all(Array.from({ length: 20 }, () => client.put("key", "")));
  for (const key of ["ann", "bob", "bob", "bob"]) await limiter.consume(key);
  await proxy.stop();
  await rig.proxy(second.url, proxy.port);
  assert.equal((await limiter.consume("ann")).isAllowed, true);
  await limiter.reset("bob");
  assert.equal((await limiter.consume("bob")).isAllowed, true);
});

simulatedTest("a refund that cannot be written serves the next request", async (rig) => {
  const cluster = await rig.start();
  const proxy = await rig.proxy(cluster.url);
  const client = await rig.connect({ endpoints: [proxy.url] });
  const limiter = client.rateLimit("api", { limit: 1, ...longWindow, timeoutMs: 3000 });
  await limiter.consume();
  await proxy.stop();
  limiter.refund();
  await assert.rejects(limiter.consume("other"), { code: "no-quorum" });
  await proxy.start();
  await client.put("healthy", "");
  assert.deepEqual([(await limiter.consume()).isAllowed, (await limiter.consume()).isAllowed], [true, false]);
});

simulatedTest("a replica keeps at most one batch of refunds", async (rig) => {
  const cluster = await rig.start();
  const { url } = await rig.proxy(cluster.url);
  const open = async () =>
    (await rig.connect({ endpoints: [url] })).rateLimit("api", {
      limit: 10,
      ...longWindow,
    });
  const [one, other] = [await open(), await open()];
  await one.consume("ann", 5);
  one.refund("ann", 5);
  // This write is not earlier than that of the refund.
  await one.consume("bob");
  assert.equal((await other.consume("ann", 9)).isAllowed, true);
});

simulatedTest(
  "a costly request that is rejected leaves the rest of the limit to other replicas",
  async (rig) => {
    const cluster = await rig.start();
    const endpoints = [(await rig.proxy(cluster.url)).url];
    const open = async () =>
      (await rig.connect({ endpoints })).rateLimit("api", {
        limit: 1000,
        ...longWindow,
      });
    const [one, other] = [await open(), await open()];
    await one.consume("ann", 200);
    const [cheap, costly] = await Promise.all([other.consume("ann"), other.consume("ann", 900)]);
    assert.deepEqual([cheap.isAllowed, costly.isAllowed], [true, false]);
    assert.equal((await other.consume("ann", 900)).isAllowed, false);
    assert.equal((await one.consume("ann", 799)).isAllowed, true);
  },
);

test("locks and schedules work through etcd's gRPC proxy", { skip: noEtcd }, async (context) => {
  await using cluster = await startTestbed("etcd", { members: 1 });
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const flags = [
    `--endpoints=${cluster.endpoints[0]}`,
    `--listen-addr=${address}`,
    `--advertise-client-url=${address}`,
  ];
  const proxy = spawn("etcd", ["grpc-proxy", "start", ...flags], { stdio: "ignore" });
  context.after(() => proxy.kill("SIGKILL"));
  await until(() =>
    fetch(`http://${address}/health`).then(
      () => true,
      () => false,
    ),
  );
  const client = await clientFor(context, { endpoints: [`http://${address}`] });
  const request = async (url: string): Promise<string> => (await fetch(url)).text();
  const holder = await clientFor(context, { endpoints: cluster.endpoints });
  await passLock({ until, request }, holder, client, cluster.endpoints[0] ?? "");
  await new Promise((resolve, onError) =>
    client.schedule("job", "* * * * * *", resolve, { missed: "all", onError }),
  );
});

suite("on a real event loop", () => {
  let cluster: ProcessTestbed;
  before(async () => {
    cluster = await startTestbed("quorate", { members: 1 });
  });
  after(() => cluster.stop());

  test("a stall of the process does not use up the timeout of a rate limit", async (context) => {
    const clock = new TestClock();
    const client = await clientFor(context, { endpoints: cluster.endpoints, clock });
    const limiter = client.rateLimit("patient", { limit: 5, ...longWindow, timeoutMs: 2000 });
    await limiter.consume("ann");
    const decision = limiter.consume("bob");
    // The request is sent, and the event loop cannot read its response.
    await new Promise((resolve) => process.nextTick(resolve));
    clock.advanceSync(2500);
    assert.equal((await decision).isAllowed, true);
  });

  test("a request whose credit a stall has stranded fails, and is not denied", async (context) => {
    const clock = new TestClock();
    const [client, observer] = [
      await clientFor(context, { endpoints: cluster.endpoints, clock }),
      await clientFor(context, { endpoints: cluster.endpoints }),
    ];
    const limiter = client.rateLimit("api", { limit: 1, ...longWindow, timeoutMs: 2000 });
    await limiter.consume("ann");
    const [own = assert.fail()] = await observer.getAll("/quorate/rate-limit/api/");
    // This is what the write leaves if it arrives.
    await observer.put(own.keyText().replace("ann", "bob"), "1");
    const decision = limiter.consume("bob");
    await new Promise((resolve) => process.nextTick(resolve));
    clock.advanceSync(2500);
    await assert.rejects(decision, { code: "no-quorum" });
  });
});

for (const isEmbedded of [true, false])
  test(
    isEmbedded
      ? "the compaction of join() spares its own open iterator"
      : "an abandoned iterator does not delay the compaction of a separate cluster",
    async (context) => {
      await using cluster = isEmbedded ? null : await startTestbed("quorate", { members: 1 });
      const coordination = { keepRevisions: 100 };
      await using client = await (cluster === null
        ? join({ coordination })
        : clientFor(context, { endpoints: cluster.endpoints, coordination }));
      await client.put("source/1", "");
      const { revision } = await client.put("source/2", "");
      const map = await client.map("copy");
      const write = () => Promise.all(Array.from({ length: 200 }, (_, at) => map.set(`${at}`, at)));
      if (isEmbedded)
        for await (const _ of client.iterate({ prefix: "source/" }, { pageSize: 1 })) await write();
      // An iterator on its last page needs no history.
      await client.iterate({ prefix: "source/" }, { pageSize: isEmbedded ? 10 : 1 }).next();
      const { revision: peeked } = await client.put("other", "");
      await write();
      for (const old of [revision, peeked])
        await until(() =>
          client.get("source/1", { revision: old }).then(
            () => false,
            () => true,
          ),
        );
    },
  );
