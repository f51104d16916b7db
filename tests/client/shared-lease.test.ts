/** The leases of locks and permits, and the queues of one client's tasks. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { after, before, suite, type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { promisify } from "node:util";
import {
  type Client,
  type ClientError,
  type ClientOptions,
  type Connection,
  connect,
  type Hold,
  type Lock,
  op,
} from "@quorate/client";
import { dialGrpc } from "@quorate/etcd-client/grpc-dial";
import { until } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { startCluster } from "../support/command-cluster-fixture.ts";
import { onBothServers } from "./both-servers.ts";

type Options = { waitMs?: number; signal?: AbortSignal; ttlSeconds?: number };
type Held = Hold & { release(): Promise<void> };

const kinds = {
  lock: {
    refusal: "lock-timeout",
    prefixOf: (name: string) => `${name}/`,
    acquire: (client: Client, name: string, options: Options = {}): Promise<Held> =>
      client.lock(name, options),
  },
  semaphore: {
    refusal: "busy",
    prefixOf: (name: string) => `/quorate/semaphore/${name}/`,
    acquire: (client: Client, name: string, { ttlSeconds = 60, ...options }: Options = {}): Promise<Held> =>
      client.semaphore(name, { limit: 1, ttlSeconds }).acquire(options),
  },
};

const range = (length: number): number[] => Array.from({ length }, (_, index) => index);

onBothServers("shared leases", { timeout: 120_000 }, (start) => {
  let cluster: ProcessTestbed;
  let other: Client;
  before(async () => {
    cluster = await start();
    other = await connect({ endpoints: cluster.endpoints });
  });
  after(async () => {
    await other.close();
    await cluster.stop();
  });

  async function open(context: TestContext, options: Partial<ClientOptions> = {}): Promise<Client> {
    const client = await connect({ endpoints: cluster.endpoints, ...options });
    context.after(() => client.destroy());
    return client;
  }

  async function openThroughProxy(
    context: TestContext,
    options: Partial<ClientOptions> = {},
  ): Promise<[Client, Proxy]> {
    const proxy = new Proxy(cluster.endpoints[0] ?? "");
    await proxy.start();
    context.after(() => proxy.stop());
    return [await open(context, { endpoints: [proxy.url], requestTimeoutMs: 4_000, ...options }), proxy];
  }

  /** The unary calls and the watch streams that the server has received. */
  async function calls(): Promise<number> {
    const metrics = await (await fetch(`${cluster.endpoints[0]}/metrics`)).text();
    const lines = metrics.match(/^grpc_server_started_total.*(KV|Lease|Watch)".*$/gm) ?? [];
    const counted = lines.filter((line) => !/KeepAlive|TimeToLive/.test(line));
    return counted.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
  }

  for (const [kind, { acquire, refusal }] of Object.entries(kinds)) {
    test(`a free ${kind} and its release are two calls, and a refused try is one and writes nothing`, async (context) => {
      // No timer fires, so no holder begins to watch its key.
      const clock = { now: () => 0, setTimer: () => () => undefined };
      const [client, rival] = [await open(context, { clock }), await open(context, { clock })];
      for (const each of [client, rival]) await (await acquire(each, "warm")).release();
      const first = await calls();
      await (await acquire(client, "free")).release();
      await (await acquire(client, "free", { waitMs: 0 })).release();
      assert.equal((await calls()) - first, 4);
      const held = await acquire(client, "free");
      await assert.rejects(acquire(rival, "free", { waitMs: 0 }), { code: refusal });
      await assert.rejects(acquire(client, "free", { waitMs: 0 }), { code: refusal });
      assert.equal((await calls()) - first, 6);
      assert.equal((await other.range({ key: "any" })).revision, held.fencingToken);
      await held.release();
    });

    test(`a canceled wait for a ${kind} does not wait for a member that is frozen`, async (context) => {
      const clock = new TestClock();
      const [client, proxy] = await openThroughProxy(context, { clock });
      await acquire(client, "before-freeze");
      proxy.isSilent = true;
      const [abort, { words }] = [new AbortController(), proxy];
      const waiting = assert.rejects(acquire(client, "frozen", { signal: abort.signal }), {
        code: "canceled",
      });
      await until(() => proxy.words > words);
      clock.advanceSync(300);
      abort.abort();
      // Less time passes than any timeout of the clean-up.
      let hasEnded = false;
      void waiting.finally(() => (hasEnded = true));
      for (let turn = 0; turn < 100 && !hasEnded; turn++) {
        await other.get("a round trip");
        clock.advanceSync(1);
      }
      assert.ok(hasEnded);
      await waiting;
    });
  }

  test("a try is refused without a wait after its client has lost and regained the lock", async (context) => {
    const clock = new TestClock();
    const client = await open(context, { clock });
    const lost = await client.lock("regained");
    const waiting = client.lock("regained");
    await until(async () => (await other.getAll("regained/")).length === 2);
    clock.advanceSync(1_000);
    await other.delete(lost.key);
    await until(() => lost.signal.aborted);
    await lost.release();
    const held = await waiting;
    const attempt = client
      .lock("regained", { waitMs: 0 })
      .catch((error: unknown) => (error as ClientError).code);
    assert.equal(await Promise.race([attempt, other.get("a round trip")]), "lock-timeout");
    await held.release();
  });

  test("the holder of a lock only watches its key between its audits", async (context) => {
    const clock = new TestClock();
    // The server's metrics would also count the late calls of other tests' clients.
    const methods: string[] = [];
    const dial = (url: string): Connection => {
      const connection = dialGrpc(url, {});
      const unary = connection.unary.bind(connection);
      connection.unary = (method, ...rest) => (methods.push(method.name), unary(method, ...rest));
      return connection;
    };
    const client = await open(context, { clock, dial });
    const lock = await client.lock("quiet", { ttlSeconds: 600 });
    methods.length = 0;
    for (let second = 0; second < 10; second++) {
      clock.advanceSync(1_000);
      await client.get("a round trip");
    }
    assert.deepEqual(methods, Array(10).fill("Range"));
    await lock.release();
  });

  for (const [kind, { acquire, prefixOf, refusal }] of Object.entries(kinds)) {
    const keys = (name: string) => other.getAll(prefixOf(name), { sortBy: "createRevision" });
    const untilKeys = (name: string, count: number) => until(async () => (await keys(name)).length === count);

    test(`requests for a ${kind} are served in order across clients, although one gives up`, async (context) => {
      const client = await open(context);
      const first = await acquire(client, "order");
      const abort = new AbortController();
      const order: number[] = [];
      const tasks: Promise<unknown>[] = [];
      for (const [id, at] of [client, client, other, client, other].entries()) {
        const wait = acquire(at, "order", id === 1 ? { signal: abort.signal } : {});
        const pass = (held: Held): Promise<void> => {
          order.push(id);
          return held.release();
        };
        tasks.push(id === 1 ? assert.rejects(wait, { code: "canceled" }) : wait.then(pass));
        await untilKeys("order", id + 2);
      }
      abort.abort();
      await first.release();
      await Promise.all(tasks);
      assert.deepEqual(order, [0, 2, 3, 4]);
    });

    test(`an overloaded client keeps its place for a ${kind} while its tasks time out`, async (context) => {
      const clock = new TestClock();
      const client = await open(context, { clock });
      const first = await acquire(other, "overload");
      const request = () => acquire(client, "overload", { waitMs: 100 });
      let waiting = request();
      const replaceTasks = async (count: number): Promise<void> => {
        for (let index = 0; index < count; index++) {
          const refused = assert.rejects(waiting, { code: refusal });
          waiting = request();
          await nextTurn();
          await until(async () => (await keys("overload")).length >= 2);
          clock.advanceSync(50);
          await refused;
        }
      };
      clock.advanceSync(50);
      await replaceTasks(10);
      await untilKeys("overload", 2);
      const behind = acquire(other, "overload");
      await untilKeys("overload", 3);
      const [, place] = await keys("overload");
      await replaceTasks(5);
      await first.release();
      const held = await waiting;
      assert.equal(held.fencingToken, place?.createRevision);
      await held.release();
      await (await behind).release();
    });

    test(`after many canceled waits for a ${kind}, a task inherits the place of the next one that gives up`, async (context) => {
      const client = await open(context, { clock: new TestClock() });
      const first = await acquire(other, "heir");
      const [early, last] = [new AbortController(), new AbortController()];
      const request = ({ signal }: AbortController) =>
        assert.rejects(acquire(client, "heir", { signal }), { code: "canceled" });
      const earlyWaits = range(8).map(() => request(early));
      const lastWait = request(last);
      await untilKeys("heir", 10);
      early.abort();
      await Promise.all(earlyWaits);
      await untilKeys("heir", 2);
      const [, place] = await keys("heir");
      const heir = acquire(client, "heir");
      await nextTurn();
      last.abort();
      await lastWait;
      await first.release();
      const held = await heir;
      assert.equal(held.fencingToken, place?.createRevision);
      await held.release();
    });

    test(`a client with a long queue for a ${kind} takes more places beside one that has many`, async (context) => {
      const [orderly, crowded] = [await open(context), await open(context)];
      const held = await acquire(orderly, "share");
      void Promise.allSettled(range(20).map(() => acquire(orderly, "share")));
      await untilKeys("share", 21);
      void Promise.allSettled(range(100).map(() => acquire(crowded, "share")));
      await untilKeys("share", 31);
      await Promise.all([orderly.close(), crowded.close(), held.release()]);
    });

    test(`a patient task with its own TTL gets a ${kind} that impatient tasks overload`, async (context) => {
      const client = await open(context);
      const first = await acquire(other, "patient");
      const request = (ttlSeconds: number) => {
        const abort = new AbortController();
        const wait = acquire(client, "patient", { ttlSeconds, signal: abort.signal }).catch(() => null);
        const cancel = (): Promise<unknown> => {
          abort.abort();
          return wait;
        };
        return { wait, cancel };
      };
      const early = range(12).map(() => request(60));
      const patient = request(61);
      let latest = request(62);
      await Promise.all(early.map(({ cancel }) => cancel()));
      for (const ttlSeconds of [63, 64]) {
        const previous = latest;
        latest = request(ttlSeconds);
        await previous.cancel();
      }
      await first.release();
      const held = await patient.wait;
      assert.ok(held);
      await latest.cancel();
      await held.release();
    });

    for (const after of ["an earlier grant", "a wait"])
      test(`a ${kind} has its whole TTL after ${after}`, async (context) => {
        const clock = new TestClock();
        const client = await open(context, { clock });
        const [name, options] = [`ttl after ${after}`, { ttlSeconds: 100 }];
        const earlier = await acquire(after === "a wait" ? other : client, name, options);
        const waiting = after === "a wait" ? acquire(client, name, options) : null;
        await (waiting === null ? earlier.release() : untilKeys(name, 2));
        clock.freeze(30_000);
        await earlier.release();
        const held = await (waiting ?? acquire(client, name, options));
        clock.freeze(94_000);
        held.throwIfLost();
        clock.freeze(6_000);
        assert.throws(held.throwIfLost, { code: /lost$/ });
      });

    test(`the stored lease of a ${kind} ends with it, and its revocation ends nothing else`, async (context) => {
      const client = await open(context, { random: () => 0.5 });
      await (await acquire(client, "seen-a")).release();
      const [released, revoked] = [await acquire(client, "seen-a"), await acquire(client, "seen-b")];
      const kept = await acquire(client, "seen-c");
      await other.put(`note/${kind}`, "", { lease: (await keys("seen-a"))[0]?.lease ?? 0n });
      await released.release();
      assert.equal(await other.get(`note/${kind}`), null);
      await other.revokeLease((await keys("seen-b"))[0]?.lease ?? 0n);
      await until(() => revoked.signal.aborted);
      await assert.rejects(acquire(other, "seen-c", { waitMs: 0 }), { code: refusal });
      await kept.release();
    });
  }

  test("in an outage, a try for a permit does not wait for the timeout of another task", async (context) => {
    const [client, proxy] = await openThroughProxy(context, { requestTimeoutMs: 600_000 });
    const semaphore = client.semaphore("stalled", { limit: 1 });
    proxy.isSilent = true;
    semaphore.acquire().catch(() => undefined);
    await assert.rejects(semaphore.acquire({ waitMs: 0 }), { code: "no-quorum" });
  });

  test("a lease that was read from a lock's key never serves another name", async (context) => {
    const clock = new TestClock();
    const client = await open(context, { clock });
    const ids: bigint[] = [];
    for (let hold = 0; hold < 3; hold++)
      await client.withLock("observed", async () => {
        ids.push((await other.leader("observed"))?.lease ?? 0n);
        clock.freeze(1);
      });
    assert.equal(ids[1], ids[2]);
    const unrelated = await client.lock("unrelated");
    for (const id of ids) await other.revokeLease(id);
    assert.notEqual(await other.get(unrelated.key), null);
  });

  test("the places of a client's waiting tasks are bounded over all names", async (context) => {
    const client = await open(context);
    const request = (id: number) => client.lock(`bounded/${id % 20}`, { ttlSeconds: 600 });
    const locks = range(600).map(request);
    void Promise.allSettled(locks);
    await Promise.all(locks.slice(0, 20));
    await until(async () => (await other.count({ prefix: "bounded/" })) >= 20 + 256);
    await client.lock("after the others");
    assert.equal(await other.count({ prefix: "bounded/" }), 20 + 256);
  });

  test("a close completes a release that is in progress", async (context) => {
    const client = await open(context);
    await client.withLock("closing", () => other.get("work"));
    const lock = await client.lock("closing");
    await other.get("work");
    await Promise.all([lock.release(), client.close()]);
    assert.equal(await other.get(lock.key), null);
  });

  test("tasks that wait behind their own client queue again when their leases are lost", async (context) => {
    const client = await open(context);
    await client.lock("rejoin");
    const waits = range(3).map((id) => client.withLock("rejoin", () => id));
    await until(async () => (await other.count({ prefix: "rejoin/" })) === 4);
    for (const { lease } of await other.getAll("rejoin/", { sortBy: "createRevision", order: "descending" }))
      await other.revokeLease(lease);
    assert.deepEqual(await Promise.all(waits), range(3));
  });

  for (const [kind, { acquire, prefixOf }] of Object.entries(kinds))
    test(`the audit of a ${kind}'s reused lease deletes an earlier key, and no other`, async (context) => {
      const clock = new TestClock();
      const client = await open(context, { clock });
      const options = { ttlSeconds: 60 };
      const first = await acquire(client, "earlier", options);
      const [earlier] = await other.getAll(prefixOf("earlier"));
      assert.ok(earlier);
      await first.release();
      // As after a restore.
      await other.put(earlier.key, "", { lease: earlier.lease });
      const { held } = await acquire(client, "later", options);
      await other.put("address", "", { lease: earlier.lease });
      while ((await client.get(earlier.key)) !== null) clock.advanceSync(500);
      assert.notEqual(await other.get("address"), null);
      assert.ok((await other.txn().if(held).commit()).succeeded);
    });

  test("a lock whose lease has run out during a pause puts no key", async (context) => {
    const time = new TestClock();
    const setTimer = (callback: () => void, delayMs: number): (() => void) => {
      // Only the timers of the new lease are this far away.
      if (delayMs > 900_000) queueMicrotask(() => time.freeze(3_000_000));
      return time.setTimer(callback, delayMs);
    };
    const client = await open(context, { clock: { now: () => time.now(), setTimer } });
    const watch = (await open(context)).watch({ prefix: "paused/" });
    await watch.started;
    await assert.rejects(client.lock("paused", { ttlSeconds: 3_000 }), { code: "lease-lost" });
    const { revision } = await other.put("paused/first", "");
    assert.partialDeepStrictEqual((await watch[Symbol.asyncIterator]().next()).value, {
      kind: "events",
      revision,
    });
  });

  test("the lease of a released lock or a former leader is not that of the next lock", async (context) => {
    const client = await open(context, { clock: new TestClock() });
    const released = await client.withLock("former", (lock) => lock);
    const leadership = await client.campaign("former", "");
    const stored = await other.leader("former");
    await leadership.resign();
    const next = await client.lock("next");
    for (const id of [released.lease.id, stored?.lease ?? 0n]) await other.revokeLease(id);
    assert.notEqual(await other.get(next.key), null);
  });

  test("work that reads its lease just after its key was deleted fails as lost", async (context) => {
    const client = await open(context, { clock: new TestClock() });
    const work = client.withLock("read", (lock) => other.delete(lock.key).then(() => lock.lease));
    await assert.rejects(work, { code: "lease-lost" });
  });

  for (const state of ["free", "held", "out of reach"])
    test(`a waitMs that ends between the lease and the key of a lock that is ${state}`, async (context) => {
      const time = new TestClock();
      const leased = Promise.withResolvers<void>();
      const setTimer = (callback: () => void, delayMs: number): (() => void) => {
        // Only the renewal of the new lease is this far away.
        if (delayMs > 900_000) leased.resolve();
        return time.setTimer(callback, delayMs);
      };
      const [client, proxy] = await openThroughProxy(context, { clock: { now: () => time.now(), setTimer } });
      if (state === "held") await other.lock(`distant ${state}`);
      const outcome = client.lock(`distant ${state}`, { waitMs: 600, ttlSeconds: 3_000 }).then(
        () => "granted",
        (error: unknown) => (error as ClientError).code,
      );
      await nextTurn();
      time.advanceSync(400);
      await leased.promise;
      proxy.isSilent = state === "out of reach";
      await nextTurn();
      time.advanceSync(proxy.isSilent ? 600 : 400);
      await nextTurn();
      time.advanceSync(1);
      assert.equal(await outcome, state === "free" ? "granted" : "lock-timeout");
    });

  const deletions: Record<string, (client: Client, lock: Lock) => Promise<unknown>> = {
    key: (client, { key }) => client.delete(key),
    prefix: (client) => client.delete({ prefix: "unlock/" }),
    transaction: (client, { key }) =>
      client
        .txn()
        .do(client.txn().do(op.delete(key)).nested())
        .commit(),
  };
  for (const [by, unlock] of Object.entries(deletions))
    test(`work that deletes its lock by ${by} succeeds only if it has held it until its last step`, async (context) => {
      const clock = new TestClock();
      const client = await open(context, { clock });
      await client.withLock("unlock", (lock) => unlock(client, lock));
      const continues = async (lock: Lock): Promise<void> => {
        await unlock(client, lock);
        clock.advanceSync(10);
      };
      await assert.rejects(client.withLock("unlock", continues), { code: "lease-lost" });
      const isLate = async (lock: Lock): Promise<void> => {
        await other.delete(lock.key);
        await other.put("unlock/next", "");
        await unlock(client, lock);
      };
      await assert.rejects(client.withLock("unlock", isLate), { code: "lease-lost" });
      await other.delete("unlock/next");
    });

  for (const source of ["lock", "key"])
    test(`keys on a lease that was read from the ${source} outlast the lock's key until the release`, async (context) => {
      const client = await open(context);
      const lock = await client.lock("outlast");
      const lease = source === "lock" ? lock.lease.id : ((await other.get(lock.key))?.lease ?? 0n);
      await other.put("outlasting", "", { lease });
      await other.delete(lock.key);
      await until(() => lock.signal.aborted);
      await client.withLock("outlast", () => undefined, { waitMs: 0 });
      assert.ok(lock.lease.isHeld());
      assert.notEqual(await other.get("outlasting"), null);
      await lock.release();
      assert.equal(await other.get("outlasting"), null);
    });

  test("a lease that is first read after the release has its real ID, and ends", async (context) => {
    const client = await open(context, { clock: new TestClock() });
    const lock = await client.lock("afterwards", { ttlSeconds: 600 });
    const stored = await other.get(lock.key);
    await lock.release();
    assert.equal(lock.lease.id, stored?.lease);
    assert.notEqual((await client.lock("afterwards", { ttlSeconds: 600 })).lease.id, lock.lease.id);
    await until(async () => !(await other.leaseIds()).includes(lock.lease.id));
  });

  test("a lock treats `lease: null` as no lease", async (context) => {
    const client = await open(context);
    assert.ok(await client.withLock("null", (lock) => lock.isHeld(), { lease: null as never }));
  });

  test("work whose key is deleted before it is watched fails as lost", async (context) => {
    const client = await open(context, { clock: new TestClock() });
    const underLock = client.withLock("brief", ({ key }) => other.delete(key));
    await assert.rejects(underLock, { code: "lease-lost" });
    const prefix = "/quorate/semaphore/brief/";
    await assert.rejects(
      client.semaphore("brief", { limit: 1 }).run(() => other.delete({ prefix })),
      { code: "lost" },
    );
  });

  test("an observer does not see a leader again because it has read its lease", async (context) => {
    const client = await open(context);
    await client.lock("beside");
    const leadership = await client.campaign("moves", "first");
    const leaders = other.observe("moves");
    context.after(() => leaders.return());
    await leaders.next();
    const next = leaders.next();
    await until(async () => (await other.get(leadership.key))?.lease === leadership.lease.id);
    await other.leader("moves");
    await leadership.proclaim("second");
    assert.equal((await next).value?.text(), "second");
  });

  suite("with other traffic", { concurrency: true }, () => {
    for (const [kind, { acquire, prefixOf, refusal }] of Object.entries(kinds)) {
      test(`a long queue for a ${kind} has one key, keeps its order, and lets another client in`, async (context) => {
        const client = await open(context);
        const prefix = prefixOf("long");
        const order: (number | string)[] = [];
        const task = async (at: Client, id: number | string): Promise<void> => {
          const held = await acquire(at, "long");
          order.push(id);
          await held.release();
        };
        const first = await acquire(client, "long");
        const tasks = [...range(100).map((id) => task(client, id)), task(other, "other")];
        await until(async () => (await other.count({ prefix })) === 2);
        await first.release();
        await Promise.all(tasks);
        assert.deepEqual(order, ["other", ...range(100)]);
        assert.equal(await other.count({ prefix }), 0);
      });

      test(`one of many tries gets a free ${kind}, also while its release is in flight`, async (context) => {
        const clients = [await open(context), await open(context)];
        const tries = await Promise.allSettled(
          clients.flatMap((client) => range(50).map(() => acquire(client, "tried", { waitMs: 0 }))),
        );
        const winner = tries.findIndex(({ status }) => status === "fulfilled");
        const codes = tries.flatMap((one) =>
          one.status === "rejected" ? [(one.reason as ClientError).code] : [],
        );
        assert.deepEqual(codes, Array(99).fill(refusal));
        void (tries[winner] as PromiseFulfilledResult<Held>).value.release();
        await (await acquire(clients[winner < 50 ? 0 : 1] as Client, "tried", { waitMs: 0 })).release();
      });

      test(`tasks that wait in the client for a ${kind} end with their signal, their waitMs or the close`, async (context) => {
        const client = await open(context);
        const held = await acquire(client, "ends");
        const abort = new AbortController();
        const canceled = range(50).map(() => acquire(client, "ends", { signal: abort.signal }));
        const closed = assert.rejects(acquire(client, "ends"), { code: "closed" });
        await assert.rejects(acquire(client, "ends", { waitMs: 20 }), { code: refusal });
        abort.abort();
        await Promise.all(canceled.map((wait) => assert.rejects(wait, { code: "canceled" })));
        await Promise.all([client.close(), closed.then(() => held.release().catch(() => undefined))]);
      });

      test(`a failed release of a ${kind} is repeated, while others keep the lease alive`, async (context) => {
        const [client, proxy] = await openThroughProxy(context);
        const options = { ttlSeconds: 600 };
        const kept = await acquire(client, "kept", options);
        const held = await acquire(client, "stranded", options);
        await proxy.stop();
        await held.release().catch(() => undefined);
        await proxy.start();
        await (await acquire(other, "stranded")).release();
        kept.throwIfLost();
      });

      test(`all tasks that wait for a ${kind} fail when the cluster is out of reach`, async (context) => {
        const [client, proxy] = await openThroughProxy(context);
        await proxy.stop();
        const results = await Promise.allSettled(range(100).map(() => acquire(client, "outage")));
        assert.ok(
          results.every((one) => one.status === "rejected" && (one.reason as ClientError).isTransient),
        );
        await proxy.start();
        await until(() =>
          client.get("any").then(
            () => true,
            () => false,
          ),
        );
        await (await acquire(client, "outage", { waitMs: 0 })).release();
      });

      test(`a released ${kind}: the client deletes its key if it reappears`, async (context) => {
        // No time passes, so the lease outlives the release.
        const client = await open(context, { clock: new TestClock() });
        const options = { ttlSeconds: 8 };
        const kept = await acquire(client, "audit-kept", { ttlSeconds: 600 });
        const held = await acquire(client, "audit", options);
        const [stored] = await other.getAll(prefixOf("audit"));
        assert.ok(stored);
        await held.release();
        // As after a late request or a restore.
        await other.put(stored.key, stored.value, { lease: stored.lease });
        await (await acquire(other, "audit")).release();
        assert.ok((await other.txn().if(kept.held).commit()).succeeded);
      });

      test(`the holder of a ${kind} notices a restore that has its lease but not its key`, async (context) => {
        await using restored = await start();
        const [client, proxy] = await openThroughProxy(context);
        const held = await acquire(client, "restored", { ttlSeconds: 10 });
        const [stored] = await other.getAll(prefixOf("restored"));
        const operator = await open(context, { endpoints: restored.endpoints });
        await operator.lease({ ttlSeconds: 600, id: stored?.lease ?? 0n });
        const redirected = Object.assign(new Proxy(restored.endpoints[0] ?? ""), { port: proxy.port });
        await proxy.stop();
        await redirected.start();
        context.after(() => redirected.stop());
        if (!held.signal.aborted) await once(held.signal, "abort");
        assert.throws(held.throwIfLost, { code: /lost$/, message: /key .*(is gone|was deleted)/ });
      });

      test(`a ${kind} is granted although the client's lease was revoked`, async (context) => {
        const client = await open(context);
        const held = await acquire(client, "revoked");
        const [stored] = await other.getAll(prefixOf("revoked"));
        await held.release();
        await other.revokeLease(stored?.lease ?? 0n);
        await (await acquire(client, "revoked", { waitMs: 0 })).release();
      });
    }

    test("the signals of a lock and a lease are plain properties, which tests can replace", async (context) => {
      await using lock = await (await open(context)).lock("replaced");
      for (const held of [lock, lock.lease])
        assert.deepEqual(Object.getOwnPropertyDescriptor(held, "signal"), {
          value: held.signal,
          writable: true,
          enumerable: true,
          configurable: true,
        });
    });

    test("locks that are held at once each have their own lease", async (context) => {
      const client = await open(context);
      await Promise.all(range(40).map((id) => client.lock(`many/${id}`, { ttlSeconds: 60 + (id % 2) })));
      assert.equal(new Set((await other.getAll("many/")).map(({ lease }) => lease)).size, 40);
    });

    test("a client that closes revokes the leases that it no longer uses", async (context) => {
      // No time passes, so both leases are kept for reuse.
      const client = await open(context, { clock: new TestClock() });
      const leaseOf = async (prefix: string): Promise<bigint> => (await other.getAll(prefix))[0]?.lease ?? 0n;
      const ids = new Set([
        await client.withLock("closes", () => leaseOf("closes/"), { ttlSeconds: 600 }),
        await client
          .semaphore("closes", { limit: 1, ttlSeconds: 600 })
          .run(() => leaseOf("/quorate/semaphore/closes/")),
      ]);
      assert.equal((await other.leaseIds()).filter((id) => ids.has(id)).length, 2);
      await client.close();
      assert.equal((await other.leaseIds()).filter((id) => ids.has(id)).length, 0);
    });

    test("keys under a lock's lease are deleted with that lock, and no others", async (context) => {
      const client = await open(context);
      const alone = await client.lock("own/alone");
      await other.put("attached/alone", "", { lease: alone.lease.id });
      const locks = await Promise.all(["a", "b", "c", "d"].map((name) => client.lock(`own/${name}`)));
      const [released, revoked, removed, kept] = locks;
      assert.ok(released && revoked && removed && kept);
      for (const [index, lock] of locks.entries())
        await client.put(`attached/${index}`, "", { lease: lock.lease });
      await until(async () => (await other.get(removed.key))?.lease === removed.lease.id);
      await alone.release();
      await released.release();
      await revoked.lease.revoke();
      await other.revokeLease(removed.lease.id);
      if (!removed.signal.aborted) await once(removed.signal, "abort");
      assert.deepEqual(
        locks.map((lock) => lock.isHeld()),
        [false, false, false, true],
      );
      assert.deepEqual(
        (await other.getAll("attached/")).map((one) => one.keyText()),
        ["attached/3"],
      );
      assert.equal(await other.count({ prefix: "own/" }), 1);
    });

    test("a semaphore with many permits grants them all to tries, and no more", async (context) => {
      const clients = [await open(context), await open(context)];
      const tries = await Promise.allSettled(
        clients.flatMap((client) =>
          range(60).map(() => client.semaphore("wide", { limit: 40 }).acquire({ waitMs: 0 })),
        ),
      );
      assert.equal(tries.filter(({ status }) => status === "fulfilled").length, 40);
      assert.equal(await other.count({ prefix: "/quorate/semaphore/wide/" }), 40);
    });

    test("a lease without users does not keep the process alive", async () => {
      const program = `
        const client = await (await import("@quorate/client")).connect({ endpoints: [process.argv[1]] });
        await client.withLock("exits", () => undefined, { ttlSeconds: 3600 });
        await client.semaphore("exits", { limit: 1, ttlSeconds: 3600 }).run(() => console.log("done"));`;
      const args = ["--input-type=module", "-e", program, cluster.endpoints[0] ?? ""];
      const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 30_000 });
      assert.equal(stdout, "done\n");
    });
  });
});

test("a wait that is canceled while its key is being put leaves no key behind", async () => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  await using lease = await client.lease({ ttlSeconds: 60 });
  for (let round = 0; round < 24; round++) {
    const abort = new AbortController();
    const waiting = client.lock(`job/${round}`, { lease, signal: abort.signal });
    for (let turn = 0; turn <= round % 8; turn++) await nextTurn();
    abort.abort();
    await waiting.then(
      (lock) => lock.release(),
      () => undefined,
    );
    // This write is ordered after any that is still in flight.
    await client.put("barrier", "");
    assert.equal(await client.count({ prefix: "job/" }), 0, `round ${round}`);
  }
});
