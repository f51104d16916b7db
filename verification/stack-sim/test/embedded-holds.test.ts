/** The calls with which the client of `join()` takes, renews and releases its holds, also when they are late, lost or rejected. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, Hold } from "@quorate/client";
import { applyHoldNotice } from "@quorate/client/embedded";
import { dropped, holdKinds, type Scene, withClients } from "./scripted-clients.ts";

type Run = (client: Client, name: string, work: (hold: Hold) => unknown) => Promise<unknown>;

const runs: Record<string, Run> = {
  lock: (client, name, work) => client.withLock(name, work),
  semaphore: (client, name, work) => client.semaphore(name, { limit: 3 }).run(work),
  mutex: (client, name, work) => client.mutex(name).run(work),
};

const withEmbedded = (script: (scene: Scene) => Promise<void>): Promise<void> => withClients(script, true);
const logLength = async (client: Client): Promise<number> => (await client.maintenance.status()).raftIndex;

test("a hold with work takes two rounds, or three for lock(), with three log entries and no read, and leaves no lease", async () => {
  for (const [kind, run] of Object.entries(runs))
    await withEmbedded(async ({ start, sleep }) => {
      const [{ client, rounds }, other] = [start("holder"), start("other").client];
      for (const name of ["a", "b", "b", "b"]) {
        const before = await logLength(other);
        await run(client, name, () => sleep(20));
        const taking = kind === "lock" ? [["LeaseGrant"], ["Txn"]] : [["LeaseGrant", "Txn"]];
        assert.deepEqual(rounds.splice(0), [...taking, ["Release"]], kind);
        assert.equal((await logLength(other)) - before, 3, kind);
        assert.deepEqual(await other.leaseIds(), []);
      }
    });
});

test("a release deletes the keys that another program has attached to the lease", async () => {
  for (const run of Object.values(runs))
    await withEmbedded(async ({ start }) => {
      const other = start("other").client;
      await run(start("holder").client, "job", async () => {
        await other.put("note", "", { lease: (await other.getAll())[0]?.lease ?? assert.fail() });
      });
      assert.equal(await other.count({ prefix: "" }), 0);
    });
});

test("a release reports a deleted key or lease, also beside an attached key", async () => {
  for (const run of Object.values(runs))
    for (const change of ["key", "key beside another", "lease"])
      await withEmbedded(async ({ start }) => {
        const [holder, other] = [start("holder"), start("other").client];
        const work = async (): Promise<void> => {
          const [{ key, lease } = assert.fail()] = await other.getAll();
          if (change === "key beside another") await other.put("note", "", { lease });
          await (change === "lease" ? other.revokeLease(lease) : other.delete(key));
        };
        await assert.rejects(run(holder.client, "job", work), { code: /lost$/ }, change);
        assert.deepEqual(await other.leaseIds(), []);
      });
});

test("a release whose response is lost reports no loss", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    holder.onNext("Release", (send) => send().then(() => Promise.reject(dropped())));
    await holder.client.withLock("job", () => sleep(20));
  }));

test("a lock() that fails before its grant has sent no put, which nobody would remove after close()", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    holder.onNext("LeaseGrant", (send) => sleep(500).then(send));
    await assert.rejects(holder.client.lock("job", { waitMs: 100 }), { code: "lock-timeout" });
    assert.ok(!holder.rounds.flat().includes("Txn"), holder.rounds.join());
  }));

test("a put that overtakes its grant is repeated", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    holder.onNext("LeaseGrant", (send) => sleep(100).then(send));
    await holder.client.mutex("job").acquire({ waitMs: 0 });
    assert.deepEqual(holder.rounds, [["LeaseGrant", "Txn"], ["Txn"]]);
  }));

test("a lock whose grant has lost its response keeps its key, and is aborted before the next grant", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    holder.onNext("LeaseGrant", async (send) => {
      await send();
      await sleep(2000);
      throw dropped();
    });
    const held = await holder.client.mutex("job", { ttlSeconds: 10 }).acquire();
    assert.equal((await holder.client.leaseIds()).length, 1);
    holder.partition();
    await start("next").client.mutex("job").acquire();
    assert.equal(held.signal.aborted, true);
  }));

test("a wait that ends before the response to its grant leaves no key", async () => {
  const waits: ((client: Client, signal: AbortSignal) => Promise<unknown>)[] = [
    (client) => client.lock("job", { waitMs: 20 }),
    (client, signal) => client.lock("job", { signal }),
    (client, signal) => client.mutex("job").acquire({ signal }),
  ];
  for (const wait of waits)
    await withEmbedded(async ({ start, sleep }) => {
      const holder = start("holder");
      holder.onNext("LeaseGrant", (send) => sleep(100).then(send));
      const abort = new AbortController();
      void sleep(20).then(() => abort.abort());
      await assert.rejects(wait(holder.client, abort.signal), {
        code: /^(?:lock-timeout|canceled)$/,
      });
      await sleep(200);
      assert.equal(await holder.client.count({ prefix: "" }), 0);
    });
});

test("a canceled lock whose key is stored is revoked, although the response to its grant is late", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    holder.onNext("LeaseGrant", (send) => send().then((response) => sleep(100).then(() => response)));
    const abort = new AbortController();
    void sleep(50).then(() => abort.abort());
    await assert.rejects(holder.client.mutex("job").acquire({ signal: abort.signal }), { code: "canceled" });
    assert.deepEqual(await holder.client.leaseIds(), []);
  }));

test("a lock whose lease ID is taken leaves that lease and its holder alone", async () => {
  for (const isOwn of [true, false])
    await withEmbedded(async ({ start }) => {
      const contender = start("contender");
      const { client } = contender;
      await (isOwn ? contender : start("holder")).client.mutex("job").acquire();
      const [{ lease: id, key } = assert.fail()] = await client.getAll();
      contender.nextLeaseId = id;
      await assert.rejects(client.mutex("job").acquire({ waitMs: 500 }), { code: "busy" });
      contender.nextLeaseId = id;
      await client.mutex("free").acquire({ waitMs: 0 });
      assert.deepEqual((await client.leaseInfo(id, { withKeys: true })).keys, [key]);
    });
});

test("a lock is not granted by a cluster that has given way while the responses were on their way", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    holder.onNext("LeaseGrant", (send) => send().then((response) => sleep(100).then(() => response)));
    const locking = holder.client.mutex("job").acquire();
    await sleep(50);
    const [stored = assert.fail()] = await holder.client.getAll();
    applyHoldNotice(holder.client, { hasYielded: true });
    assert.ok((await locking).fencingToken > stored.createRevision);
  }));

test("all holds of a process share their renewals, and no key is read again", () =>
  withEmbedded(async ({ start, sleep }) => {
    const { client, rounds } = start("holder");
    const holds: Hold[] = [];
    for (let at = 0; at < 20; at++) {
      for (const [kind, take] of Object.entries(holdKinds))
        holds.push(await take(client, `${kind}-${at}`, [10, 15][at % 2]));
      await sleep(170);
    }
    const lease = await client.lease({ ttlSeconds: 20 });
    await sleep(20_000);
    rounds.length = 0;
    await sleep(30_000);
    assert.deepEqual(new Set(rounds.flat()), new Set(["Renew"]));
    assert.ok(rounds.flat().length <= 20, `${rounds.flat().length} calls`);
    for (const hold of [...holds, lease]) hold.throwIfLost();
  }));

test("a short TTL is renewed in time beside a long one, and a revoked lease is lost alone", () =>
  withEmbedded(async ({ start, sleep }) => {
    const { client } = start("holder");
    const leases = await Promise.all([1, 2, 5, 60, 5].map((ttlSeconds) => client.lease({ ttlSeconds })));
    await start("other").client.revokeLease(leases[4]?.id ?? 0n);
    await sleep(1700);
    assert.equal(leases[4]?.signal.aborted, true);
    await sleep(70_000);
    for (const lease of leases.slice(0, 4)) lease.throwIfLost();
  }));

test("a renewal that fails continues on a stream", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    const held = await holdKinds.lock(holder.client, "job");
    holder.onNext("Renew", () => Promise.reject(dropped()));
    await sleep(30_000);
    held.throwIfLost();
    const renewals = holder.rounds.flat().filter((method) => /Renew|KeepAlive/.test(method));
    assert.deepEqual(renewals.slice(0, 3), ["Renew", "LeaseKeepAlive", "Renew"]);
  }));

test("a late response to a shared renewal does not extend the hold", () =>
  withEmbedded(async ({ start, sleep }) => {
    const holder = start("holder");
    const held = await holdKinds.lock(holder.client, "job");
    holder.onNext("Renew", async (send) => {
      const response = await send();
      holder.partition();
      await sleep(1500);
      return response;
    });
    await start("next").client.lock("job");
    assert.equal(held.signal.aborted, true);
  }));

test("a holder reads its key again after a break of its watch, and notices a loss that no watch shows", async () => {
  for (const [kind, take] of Object.entries(holdKinds))
    await withEmbedded(async ({ start, sleep, until }) => {
      const holder = start("holder");
      const held = await take(holder.client, "job");
      await sleep(25_000);
      // As after a restore, the streams end and the key is missing without an event.
      holder.hidesEvents = true;
      holder.refuse()();
      await start("operator").client.delete({ prefix: "" });
      await until(
        () => held.signal.aborted,
        kind === "semaphore" ? 5000 : 10_000,
        () => kind,
      );
    });
});

test("the periodic requests of a singleton, schedules and a map leave at the same moments", () =>
  withEmbedded(async ({ start, sleep }) => {
    const { client, rounds } = start("replica");
    await holdKinds.singleton(client, "task");
    for (const hour of [1, 2, 3, 4, 5]) client.schedule(`job-${hour}`, `0 ${hour} 2 * *`, () => undefined);
    await sleep(333);
    const map = await client.map("flags");
    await sleep(15_000);
    rounds.length = 0;
    await sleep(30_000);
    assert.ok(rounds.length <= 20, `${rounds.length} rounds`);
    assert.equal(map.isStale, false);
  }));
