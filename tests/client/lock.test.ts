/** Locks and elections: queueing, fencing and interoperation with other clients. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { type Client, compare, connect, type Lock, op } from "@quorate/client";
import { LockRequest, lockService, UnlockRequest } from "@quorate/etcd-api";
import { systemClock } from "@quorate/foundation/system-clock";
import { until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { onBothServers } from "./both-servers.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

onBothServers("locks and elections", {}, (start) => {
  let cluster: ProcessTestbed;
  let client: Client;
  let other: Client;
  before(async () => {
    cluster = await start();
    client = await connect({ endpoints: cluster.endpoints });
    other = await connect({ endpoints: cluster.endpoints });
  });
  after(async () => {
    await client.close();
    await other.close();
    await cluster.stop();
  });

  /** Resolves when the lock has this many holders and waiters. */
  async function queued(name: string, count: number): Promise<void> {
    const watch = client.watch({ prefix: `${name}/`, startRevision: 1 });
    const keys = new Set<string>();
    for await (const { type, keyValue } of watch.events()) {
      if (type === "put") keys.add(keyValue.keyText());
      else keys.delete(keyValue.keyText());
      if (keys.size === count) return;
    }
  }

  test("a copy of a lock, and a proxy, have its lease", async () => {
    await using lock = await client.lock("copied");
    const id = (await other.get(lock.key))?.lease;
    assert.deepEqual([{ ...lock }.lease.id, new globalThis.Proxy(lock, {}).lease.id], [id, id]);
  });

  test("a lease serves another name after a short hold without I/O, and after no other", async () => {
    let nowMs = 0;
    await using own = await connect({
      endpoints: cluster.endpoints,
      clock: { ...systemClock, now: () => nowMs },
    });
    const leaseOf = (name: string, heldMs: number, hasIo = false) =>
      own.withLock(name, async ({ key }) => {
        if (hasIo) await setImmediate();
        nowMs += heldMs;
        return new TextDecoder().decode(key).split("/")[1];
      });
    const ids = [
      await leaseOf("a", 5),
      await leaseOf("b", 5, true),
      await leaseOf("c", 20),
      await leaseOf("d", 0),
    ];
    assert.deepEqual(
      ids.map((id) => ids.indexOf(id)),
      [0, 0, 2, 3],
    );
  });

  test("a stall of the process does not use up waitMs for a free lock", async () => {
    const locking = client.lock("stalled", { waitMs: 1500, ttlSeconds: 31 });
    await setImmediate();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1550);
    await using lock = await locking;
    assert.ok(lock.isHeld());
  });

  test("tasks that share a lease hold a lock one after the other, with growing tokens", async () => {
    await using lease = await client.lease({ ttlSeconds: 30 });
    const log: string[] = [];
    const task = (at: Client, name: string): Promise<number> =>
      at.withLock(
        "shared",
        async (lock) => {
          log.push(`${name} enters`);
          await at.put("shared-work", name);
          log.push(`${name} leaves`);
          return lock.fencingToken;
        },
        { lease },
      );
    const [a, b, c] = await Promise.all([task(client, "a"), task(client, "b"), task(other, "c")]);
    assert.deepEqual(
      log,
      ["a", "b", "c"].flatMap((name) => [`${name} enters`, `${name} leaves`]),
    );
    assert.ok(a < b && b < c);
  });

  test("a task that gives up waiting does not take the lock from the holder that shares its lease", async () => {
    await using lease = await client.lease({ ttlSeconds: 30 });
    const held = await client.campaign("gives-up", "first", { lease });
    await assert.rejects(client.campaign("gives-up", "second", { lease, waitMs: 0 }), {
      code: "lock-timeout",
    });
    await assert.rejects(client.lock("gives-up", { lease, waitMs: 20 }), { code: "lock-timeout" });
    const abort = new AbortController();
    const canceled = client.lock("gives-up", { lease, signal: abort.signal });
    const next = client.lock("gives-up", { lease });
    abort.abort();
    await assert.rejects(canceled, { code: "canceled" });
    assert.equal((await client.get(held.key))?.text(), "first");
    await held.resign();
    await using lock = await next;
    assert.ok(lock.fencingToken > held.fencingToken);
  });

  test("a client that closes leaves the queues in which it waits, and keeps the locks that it holds", async () => {
    const closing = await connect({ endpoints: cluster.endpoints });
    await closing.lock("kept", { ttlSeconds: 3_600 });
    await using ahead = await client.lock("awaited");
    const waits = [
      closing.withLock("awaited", () => assert.fail("the lock is held"), { ttlSeconds: 3_600 }),
      closing.campaign("awaited", "me", { ttlSeconds: 3_600 }),
    ].map((wait) => assert.rejects(wait, { code: "closed" }));
    await queued("awaited", 2);
    await closing.close();
    await Promise.all(waits);
    assert.equal(await client.count({ prefix: "awaited/" }), 1);
    assert.ok(ahead.isHeld());
    assert.equal(await client.count({ prefix: "kept/" }), 1);
  });

  test("a key left by a failed release under a shared lease is not mistaken for a new acquisition", async () => {
    await using lease = await client.lease({ ttlSeconds: 30 });
    const third = await connect({ endpoints: cluster.endpoints });
    const first = await third.lock("left", { lease });
    await third.close();
    await assert.rejects(first.release(), { code: "closed" });
    await using second = await client.lock("left", { lease });
    assert.ok(second.fencingToken > first.fencingToken);
  });

  test("a key that a restore brought back under a shared lease does not reissue its old token", async () => {
    await using lease = await client.lease({ ttlSeconds: 30 });
    const { revision } = await other.put(`restored/${lease.id.toString(16)}`, "old", { lease });
    await using leadership = await client.campaign("restored", "new", { lease });
    assert.ok(leadership.fencingToken > revision);
    assert.equal((await other.leader("restored"))?.text(), "new");
  });

  test("a wait that ends before its lease is granted fails as lock-timeout", async () => {
    const proxy = new Proxy(cluster.endpoints[0] as string);
    await proxy.start();
    await using cut = await connect({ endpoints: [proxy.url] });
    await proxy.stop();
    await assert.rejects(cut.lock("unreachable", { waitMs: 20 }), { code: "lock-timeout" });
  });

  test("a lock whose release failed is freed later, although its shared lease is still alive", async (context) => {
    await using lease = await client.lease({ ttlSeconds: 30 });
    const proxy = new Proxy(cluster.endpoints[0] as string);
    await proxy.start();
    context.after(() => proxy.stop());
    // The release waits this long. A shorter time could fail the acquisition on a slow disk.
    await using cut = await connect({ endpoints: [proxy.url], requestTimeoutMs: 5000 });
    const held = await cut.lock("stranded", { lease });
    await proxy.stop();
    await assert.rejects(held.release());
    await proxy.start();
    await other.withLock("stranded", () => undefined, { waitMs: 15_000 });
    assert.ok(lease.isHeld());
  });

  test("a key from a request that is applied after the release does not block the queue", async (context) => {
    await using lease = await client.lease({ ttlSeconds: 30 });
    const proxy = new Proxy(cluster.endpoints[0] as string);
    await proxy.start();
    context.after(() => proxy.stop());
    await using cut = await connect({ endpoints: [proxy.url] });
    await cut.get("late");
    proxy.cutsLeft = 1;
    await cut.withLock("late", () => undefined, { lease });
    // What the first attempt does if it is delayed until after the release.
    await other.put(`late/${lease.id.toString(16)}`, "", { lease });
    await other.withLock("late", () => undefined, { waitMs: 8000 });
    assert.ok(lease.isHeld());
  });

  test("clients acquire the lock in request order, with increasing tokens", async () => {
    await using stack = new AsyncDisposableStack();
    const order: number[] = [];
    const tokens: number[] = [];
    const first = await client.lock("queue");
    const rest: Promise<void>[] = [];
    for (let index = 0; index < 4; index += 1) {
      const work = (lock: Lock): void => {
        order.push(index);
        tokens.push(lock.fencingToken);
      };
      rest.push(stack.use(await connect({ endpoints: cluster.endpoints })).withLock("queue", work));
      await queued("queue", index + 2);
    }
    assert.deepEqual(order, []);
    await first.release();
    await Promise.all(rest);
    assert.deepEqual(order, [0, 1, 2, 3]);
    assert.deepEqual(
      [first.fencingToken, ...tokens].toSorted((a, b) => a - b),
      [first.fencingToken, ...tokens],
    );
    assert.equal(await client.count({ prefix: "queue/" }), 0);
  });

  test("a waiter that gives up leaves the queue", async () => {
    await using held = await client.lock("vain");
    await assert.rejects(other.lock("vain", { waitMs: 0 }), { code: "lock-timeout" });
    await assert.rejects(other.lock("vain", { waitMs: 30 }), { code: "lock-timeout" });
    const stop = new AbortController();
    const waiting = assert.rejects(other.lock("vain", { signal: stop.signal }), { code: "canceled" });
    await queued("vain", 2);
    stop.abort();
    await waiting;
    await until(async () => (await client.count({ prefix: "vain/" })) === 1);
    assert.ok(held.isHeld());
  });

  test("the store rejects a guarded write from a former holder", async () => {
    const former = await client.lock("fence");
    const write = (lock: Lock, value: string) =>
      lock.guard(client.txn()).do(op.put("fenced", value)).commit();
    assert.ok((await write(former, "mine")).succeeded);
    // As after a pause longer than the lease: the server has granted the lock to the next waiter.
    await other.revokeLease(former.lease.id);
    await using next = await other.lock("fence");
    assert.ok(next.fencingToken > former.fencingToken);
    assert.ok(!(await write(former, "late")).succeeded);
    assert.ok((await write(next, "theirs")).succeeded);
    assert.equal((await client.get("fenced"))?.text(), "theirs");
  });

  test("deleting the lock's key ends the lock and aborts the work under it", async () => {
    const started = Promise.withResolvers<Lock>();
    const work = client.withLock("deleted", async (lock) => {
      started.resolve(lock);
      await once(lock.signal, "abort");
    });
    const outcome = assert.rejects(work, { code: "lease-lost" });
    await other.delete((await started.promise).key);
    await outcome;
  });

  test("work that commits and unlocks in one guarded transaction succeeds", async () => {
    const work = (lock: Lock) =>
      lock.guard(client.txn()).do(op.put("result", ""), op.delete(lock.key)).commit();
    assert.ok((await client.withLock("unlocks", work)).succeeded);
  });

  test("a caller's lease can back several locks, and survives their release", async () => {
    await using lease = await client.lease({ ttlSeconds: 30 });
    const locks = [await client.lock("many/1", { lease }), await client.lock("many/2", { lease })];
    await Promise.all(locks.map((lock) => lock.release()));
    assert.ok(lease.isHeld());
    assert.equal(await client.count({ prefix: "many/" }), 0);
    await assert.rejects(
      client.withLock("many/3", async () => lease.revoke(), { lease }),
      { code: "lease-lost" },
    );
  });

  test("the lock shares its queue with users of the server's lock service", async () => {
    const theirs = await client.rpc(lockService.methods.lock, LockRequest.create({ name: bytes("mixed") }));
    const ours = other.lock("mixed");
    await queued("mixed", 2);
    await client.rpc(lockService.methods.unlock, UnlockRequest.create({ key: theirs.key }));
    const held = await ours;
    const request = LockRequest.create({ name: bytes("mixed") });
    const again = client.rpc(lockService.methods.lock, request);
    await queued("mixed", 2);
    await held.release();
    const { key } = await again;
    await client.delete(key);
  });

  test("a guard fails after the release, although the key could not be deleted yet", async (context) => {
    const proxy = new Proxy(cluster.endpoints[0] as string);
    await proxy.start();
    context.after(() => proxy.stop());
    await using cutOff = await connect({ endpoints: [proxy.url] });
    const lock = await cutOff.lock("released", { ttlSeconds: 60 });
    await proxy.stop();
    const releasing = lock.release();
    assert.notEqual(await client.get(lock.key), null);
    assert.equal((await lock.guard(client.txn()).do(op.put("late", "")).commit()).succeeded, false);
    await proxy.start();
    await releasing;
  });

  test("an election has one leader, which observers see", async () => {
    const seen: (string | null)[] = [];
    const enough = Promise.withResolvers<void>();
    const stop = new AbortController();
    const observing = (async () => {
      for await (const leader of other.observe("elect", { signal: stop.signal })) {
        seen.push(leader?.text() ?? null);
        if (leader?.text() === "b2") enough.resolve();
      }
    })();
    await until(() => seen.length > 0);
    assert.equal(await client.leader("elect"), null);
    const first = await client.campaign("elect", "a");
    const second = other.campaign("elect", "b");
    await queued("elect", 2);
    assert.equal((await client.leader("elect"))?.text(), "a");
    await first.proclaim("a2");
    assert.equal((await client.leader("elect"))?.text(), "a2");
    await first.resign();
    const leadership = await second;
    assert.ok(leadership.fencingToken > first.fencingToken);
    assert.ok(first.signal.aborted && !leadership.signal.aborted);
    await assert.rejects(first.proclaim("a3"), { code: "not-elected" });
    await leadership.proclaim("b2");
    await enough.promise;
    stop.abort();
    await observing;
    assert.equal(seen[0], null);
    assert.equal(seen.at(-1), "b2");
    const guarded = leadership.guard(client.txn()).do(op.put("by-leader", "")).commit();
    assert.ok((await guarded).succeeded);
    await leadership.resign();
    const left = await client.txn().if(compare.missing(leadership.key)).commit();
    assert.ok(left.succeeded);
  });
});
