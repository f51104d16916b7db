/** Locks, semaphores and singletons have one holder, with rising tokens, when requests are late, lost or repeated. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, Hold } from "@quorate/client";
import { applyHoldNotice } from "@quorate/client/embedded";
import { holdKinds, withBothClients } from "./scripted-clients.ts";

const kinds = Object.entries(holdKinds);
const releasableKinds = [holdKinds.lock, holdKinds.semaphore];

/** Call at the moment of the next grant. */
function assertSucceeds(next: Hold, former: Hold, message?: string): void {
  assert.equal(former.signal.aborted, true, message);
  assert.ok(next.fencingToken > former.fencingToken, message);
}

/** Deletes the key of the holder (0) or of a waiter. The store must have no other keys. */
async function deleteQueueKey(client: Client, position: number): Promise<void> {
  const { keyValues } = await client.range({ prefix: "" }, { sortBy: "createRevision" });
  await client.delete(keyValues[position]?.key ?? assert.fail("no such key"));
}

test("a partitioned holder's signal is aborted before the next grant, although its clock is 4.9 % slower", async () => {
  for (const [kind, take] of kinds)
    await withBothClients(async ({ start, sleep }) => {
      const holder = start("holder");
      holder.process.machineClock.setDrift(-49_000);
      const held = await take(holder.client, "job");
      await sleep(5000);
      holder.partition();
      assertSucceeds(await take(start("next").client, "job"), held, kind);
    });
});

test("a holder that cannot reconnect after a renewal without a response is aborted before the next grant", () =>
  withBothClients(async ({ start, sleep }) => {
    const holder = start("holder");
    const held = await holdKinds.lock(holder.client, "job");
    holder.partition();
    await sleep(4000);
    holder.refuse();
    assertSucceeds(await holdKinds.lock(start("next").client, "job"), held);
  }));

test("a late response to the renewal at a grant does not extend the hold", () =>
  withBothClients(async ({ start, sleep }) => {
    const waiter = start("waiter");
    const first = await holdKinds.lock(start("first").client, "job");
    const waiting = holdKinds.lock(waiter.client, "job");
    await sleep(1000);
    waiter.renewalDelayMs = 1500;
    await first.release();
    await sleep(500);
    waiter.partition();
    const held = await waiting;
    assertSucceeds(await holdKinds.lock(start("next").client, "job"), held);
  }));

test("a partitioned holder whose lease had been idle is aborted before the next grant", () =>
  withBothClients(async ({ start, sleep }) => {
    const holder = start("holder");
    const earlier = await holdKinds.lock(holder.client, "job");
    await earlier.release();
    await sleep(4000);
    const held = await holdKinds.lock(holder.client, "job");
    assert.deepEqual(held.key, earlier.key, "the lease is reused");
    holder.partition();
    assertSucceeds(await holdKinds.lock(start("next").client, "job"), held);
  }));

test("a late copy of a release does not free the next hold of the same lease", () =>
  withBothClients(async ({ start }) => {
    const holder = start("holder");
    const earlier = await holdKinds.lock(holder.client, "job");
    let repeat = (): Promise<unknown> => assert.fail("no release was sent");
    holder.onNextTxn((send) => (repeat = send)());
    await earlier.release();
    const held = await holdKinds.lock(holder.client, "job");
    assert.deepEqual(held.key, earlier.key, "the lease is reused");
    await repeat();
    await assert.rejects(start("next").client.lock("job", { waitMs: 0 }), { code: "lock-timeout" });
  }));

test("a release aborts the signal before the next grant, although its response is late", async () => {
  for (const take of releasableKinds)
    await withBothClients(async ({ start }) => {
      const holder = start("holder");
      const held = await take(holder.client, "job");
      holder.delayResponse(1000);
      const releasing = held.release();
      assertSucceeds(await take(start("next").client, "job"), held);
      await releasing;
    });
});

test("a request whose response is lost still waits for the holder", async () => {
  for (const take of releasableKinds)
    await withBothClients(async ({ start, sleep }) => {
      const held = await take(start("holder").client, "job");
      const next = start("next");
      next.loseResponse();
      await Promise.all([
        take(next.client, "job").then((hold) => assertSucceeds(hold, held)),
        sleep(2000).then(() => held.release()),
      ]);
    });
});

test("a waiter whose predecessor gives up still waits for the holder", () =>
  withBothClients(async ({ start, sleep }) => {
    const held = await start("holder").client.lock("job");
    const impatient = start("impatient").client.lock("job", { waitMs: 1000 });
    await sleep(500);
    await Promise.all([
      assert.rejects(impatient, { code: "lock-timeout" }),
      holdKinds.lock(start("next").client, "job").then((hold) => assertSucceeds(hold, held)),
      sleep(2000).then(() => held.release()),
    ]);
  }));

test("a waiter whose key is gone is not granted together with another", async () => {
  for (const take of releasableKinds)
    await withBothClients(async ({ start, sleep }) => {
      const { client } = start("holder");
      const held = await take(client, "job");
      const granted: string[] = [];
      for (const name of ["keyless", "next"]) {
        take(start(name).client, "job").then(
          () => granted.push(name),
          () => undefined,
        );
        await sleep(500);
      }
      await deleteQueueKey(client, 1);
      await sleep(500);
      await held.release();
      await sleep(500);
      assert.deepEqual(granted, ["next"]);
    });
});

test("a holder is aborted when it reconnects, if the deletion of its key has been compacted", async () => {
  for (const [kind, take] of kinds)
    await withBothClients(async ({ start, sleep, until }) => {
      const [holder, { client }] = [start("holder"), start("operator")];
      const held = await take(holder.client, "job", 600);
      await sleep(1000);
      const accept = holder.refuse();
      await deleteQueueKey(client, 0);
      await client.put("later", "");
      await client.compact((await client.put("later", "")).revision);
      accept();
      await until(
        () => held.signal.aborted,
        5000,
        () => kind,
      );
    });
});

test("every hold ends at once when another cluster may take the place of its own", async () => {
  for (const notice of [{ hasLapsed: true }, { hasYielded: true }])
    await withBothClients(async ({ start }) => {
      const { client } = start("holder");
      const holds = await Promise.all(kinds.map(([kind, take]) => take(client, kind)));
      holds.push(await client.lock("own lease", { lease: await client.lease({ ttlSeconds: 10 }) }));
      applyHoldNotice(client, notice);
      assert.deepEqual(
        holds.map(({ signal }) => signal.aborted),
        [true, true, true, true],
      );
    });
});

test("a waiter gets no token below those that another cluster may have issued", async () => {
  for (const take of releasableKinds)
    await withBothClients(async ({ start, sleep }) => {
      const { client } = start("waiter");
      const held = await take(start("holder").client, "job");
      const waiting = take(client, "job");
      await sleep(500);
      const { revision: tokenFloor } = await client.put("later", "");
      applyHoldNotice(client, { tokenFloor });
      await held.release();
      assert.ok((await waiting).fencingToken > tokenFloor);
    });
});

test("a permit's token exceeds all that were granted before its request, although an earlier response is late", () =>
  withBothClients(async ({ start, sleep }) => {
    const slow = start("slow");
    const semaphore = slow.client.semaphore("pool", { limit: 3 });
    slow.delayResponse(1000);
    const first = semaphore.acquire();
    await sleep(200);
    const between = await start("other").client.semaphore("pool", { limit: 3 }).acquire();
    assert.ok((await semaphore.acquire()).fencingToken > between.fencingToken);
    await first;
    await assert.rejects(semaphore.acquire({ waitMs: 0 }), { code: "busy" });
  }));
