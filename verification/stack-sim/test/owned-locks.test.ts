/** An owner's lock lasts for its duration, and no longer than documented, when requests are late, lost or repeated. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { dropped, withClients } from "./scripted-clients.ts";

const owner = "workflow";

test("an owner's lock of a dead process lasts at least holdMs, and at most 6 % and 3 s longer, whatever the wall clocks say", async () => {
  for (const holdMs of [1, 400, 2_000, 9_900, 60_000])
    await withClients(async ({ start, now }) => {
      const [holder, next] = [start("holder"), start("next")];
      [holder.skewMs, next.skewMs] = [-3_600_000, 3_600_000];
      const startMs = now();
      await holder.client.mutex("job", { ttlSeconds: 1 }).acquire({ owner, holdMs });
      const takenMs = now();
      holder.client.destroy();
      await next.client.mutex("job").acquire();
      // The holder's clock may be 5 % slower than the leader's.
      assert.ok(now() - startMs >= holdMs / 0.95, `${holdMs} ms`);
      assert.ok(now() - takenMs <= holdMs * 1.06 + 3_000, `${holdMs} ms`);
    });
});

test("a brief lock ends on time while its replica runs", () =>
  withClients(async ({ start, now }) => {
    const startMs = now();
    await start("holder").client.mutex("job").acquire({ owner, holdMs: 300 });
    await start("next").client.mutex("job").acquire();
    assert.ok(now() - startMs >= 300 && now() - startMs < 600, `${now() - startMs} ms`);
  }));

test("an owner's time starts when its wait is over", () =>
  withClients(async ({ start, sleep, now }) => {
    const permit = await start("first").client.mutex("job").acquire();
    const owning = start("holder").client.mutex("job").acquire({ owner, holdMs: 5_000 });
    await sleep(20_000);
    const freedMs = now();
    await permit.release();
    await owning;
    await start("next").client.mutex("job").acquire();
    assert.ok(now() - freedMs >= 5_000);
  }));

test("an owner's acquire on another replica leaves the later of the two ends", async () => {
  const cases = [
    [60_000, 100, 1_000],
    [60_000, 100, 20_000],
    [60_000, 50_000, 20_000],
    [60_000, 58_000, 5_000],
    [60_000, 59_900, 4_000],
    [9_000, 100, 100],
    // The lease has 3 s left, but its writer would revoke it in 2.3 s.
    [9_600, 7_300, 2_800],
    [1_000, 100, 60_000],
  ] as const;
  for (const [firstMs, afterMs, secondMs] of cases)
    await withClients(async ({ start, sleep, now }) => {
      const firstEndMs = now() + firstMs;
      await start("first").client.mutex("job").acquire({ owner, holdMs: firstMs });
      await sleep(afterMs);
      const endMs = Math.max(firstEndMs, now() + secondMs);
      assert.ok(await start("second").client.mutex("job").acquire({ owner, holdMs: secondMs }));
      await start("next").client.mutex("job").acquire();
      const lateMs = now() - endMs;
      assert.ok(
        lateMs >= 0 && lateMs <= Math.max(firstMs, secondMs) * 0.06 + 3_000,
        `${firstMs} and ${secondMs} ms: ${lateMs} ms late`,
      );
    });
});

test("frequent shorter acquisitions do not prolong an owner's lock", async () => {
  for (const holdMs of [9_000, 30_000])
    await withClients(async ({ start, sleep, now }) => {
      const mutex = start("holder").client.mutex("job");
      const startMs = now();
      await mutex.acquire({ owner, holdMs });
      for (; now() < startMs + holdMs - 500; await sleep(200)) await mutex.acquire({ owner, holdMs: 300 });
      await start("next").client.mutex("job").acquire();
      assert.ok(
        now() - startMs >= holdMs && now() - startMs <= holdMs * 1.06 + 3_000,
        `${now() - startMs} ms`,
      );
    });
});

test("each name of an owner's list keeps its own later end", () =>
  withClients(async ({ start, sleep }) => {
    const [{ client }, other] = [start("first"), start("second")];
    const names = async () => (await client.mutexOwners()).map(({ name }) => name).join();
    await client.mutex("a").acquire({ owner, holdMs: Number.POSITIVE_INFINITY });
    await client.mutex(["a", "b"]).acquire({ owner, holdMs: 30_000 });
    await client.mutex(["b", "c"]).acquire({ owner, holdMs: 8_000 });
    const all = other.client.mutex(["a", "b", "c", "d"]);
    await all.acquire({ owner, holdMs: 1_000 });
    other.onNextTxn((read) => {
      other.loseResponse();
      return read();
    });
    await all.acquire({ owner, holdMs: 1_000 });
    for (const [sleepMs, expected] of [
      [7_000, "a,b,c"],
      [22_000, "a,b"],
      [30_000, "a"],
    ] as const) {
      await sleep(sleepMs);
      assert.equal(await names(), expected);
    }
  }));

test("concurrent acquisitions leave an owner the longest time, whichever write arrives last", async () => {
  for (const durations of [
    [60_000, 500, 12_000],
    [500, 12_000, 60_000],
    [12_000, 60_000, 500],
  ])
    await withClients(async ({ start, sleep }) => {
      const { client } = start("other");
      await client.mutex("a").acquire({ owner, holdMs: 400 });
      await client.mutex("b").acquire({ owner, holdMs: 20_000 });
      const calls = durations.map((holdMs, at) => {
        const replica = start(`replica ${at}`);
        // All read before any writes.
        replica.delayResponse(50 + 50 * at);
        return replica.client.mutex(["a", "b"]).acquire({ owner, holdMs });
      });
      await Promise.all(calls);
      await sleep(59_000);
      assert.equal((await client.mutexOwners()).length, 2);
    });
});

test("a late copy of an extension does not shorten a later one", () =>
  withClients(async ({ start, sleep }) => {
    const [slow, other] = [start("slow"), start("other").client.mutex("job")];
    await other.acquire({ owner, holdMs: 60_000 });
    // The first transaction reads, and the second one writes.
    slow.onNextTxn((read) => {
      slow.onNextTxn((write) =>
        sleep(500)
          .then(write)
          .then(() => sleep(60_000))
          .then(write),
      );
      return read();
    });
    slow.client
      .mutex("job")
      .extend({ owner, holdMs: 2_000 })
      .catch(() => undefined);
    await sleep(200);
    assert.equal(await other.extend({ owner, holdMs: 60_000 }), true);
    await sleep(8_000);
    assert.equal(await other.isLocked(), true);
  }));

test("a late copy of a failed release does not free the lock that its owner has taken again", () =>
  withClients(async ({ start }) => {
    const [slow, other] = [start("slow"), start("other").client.mutex("job")];
    await other.acquire({ owner, holdMs: 600_000 });
    const delayed = Promise.withResolvers<() => Promise<unknown>>();
    let reconnect = (): void => undefined;
    slow.onNextTxn((read) => {
      slow.onNextTxn((write) => {
        delayed.resolve(write);
        reconnect = slow.refuse();
        return Promise.reject(dropped());
      });
      return read();
    });
    await assert.rejects(slow.client.mutex("job").release({ owner }), {
      code: "no-quorum",
      outcome: "unknown",
    });
    await other.acquire({ owner, holdMs: 60_000 });
    reconnect();
    await (await delayed.promise)();
    assert.equal(await other.isLocked(), true);
  }));

test("an extension and a release whose responses are lost succeed", () =>
  withClients(async ({ start, sleep }) => {
    const holder = start("holder");
    const mutex = holder.client.mutex(["a", "b"]);
    const loseWrite = (): void =>
      holder.onNextTxn((read) => {
        holder.loseResponse();
        return read();
      });
    await mutex.acquire({ owner, holdMs: 2_000 });
    loseWrite();
    assert.equal(await mutex.extend({ owner, holdMs: 60_000 }), true);
    await sleep(10_000);
    assert.equal((await holder.client.leaseIds()).length, 2);
    loseWrite();
    assert.equal(await mutex.release({ owner }), true);
    await sleep(1_000);
    assert.deepEqual([await mutex.isLocked(), await holder.client.leaseIds()], [false, []]);
  }));

test("the names of a list share one waitMs", () =>
  withClients(async ({ start, sleep, now }) => {
    const { client } = start("first");
    const [a] = [await client.mutex("a").acquire(), await client.mutex("b").acquire()];
    const startMs = now();
    const refused = assert.rejects(start("next").client.mutex(["b", "a"]).acquire({ waitMs: 5_000 }), {
      code: "busy",
    });
    await sleep(4_000);
    await a.release();
    await refused;
    assert.ok(now() - startMs >= 5_000 && now() - startMs < 6_000);
    assert.equal(await client.mutex("a").isLocked(), false);
  }));
