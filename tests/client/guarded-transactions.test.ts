/** Transactions that a hold guards, whichever branch has the writes. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Client, compare, connect, op } from "@quorate/client";
import { kvService } from "@quorate/etcd-api";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { onBothServers } from "./both-servers.ts";

onBothServers("guarded transactions", {}, (start) => {
  let cluster: ProcessTestbed;
  let client: Client;
  before(async () => {
    cluster = await start();
    client = await connect({ endpoints: cluster.endpoints });
  });
  after(async () => {
    await client.close();
    await cluster.stop();
  });

  const upsert = (key: string) =>
    client.txn().if(compare.exists(key)).do(op.put(key, "updated")).else(op.put(key, "created"), op.get(key));

  async function lostLock(name: string) {
    const lock = await client.lock(name);
    await client.delete(lock.key);
    return lock;
  }

  test("guard: a holder gets the branch, the results and the revision of its own conditions", async () => {
    await using lock = await client.lock("holder");
    const created = await lock.guard(upsert("own")).commit();
    assert.ok(!created.succeeded);
    assert.deepEqual(
      [created.results[1]?.text(), created.results[1]?.modRevision],
      ["created", created.revision],
    );
    const updated = await lock.guard(upsert("own")).commit();
    assert.deepEqual([updated.succeeded, updated.results.length], [true, 1]);
    const outer = await client
      .txn()
      .do(lock.guard(upsert("inner")).nested(), op.get("own"))
      .commit();
    assert.ok(outer.succeeded && !outer.results[0].succeeded);
    assert.deepEqual([outer.results[0].results[1]?.text(), outer.results[1]?.text()], ["created", "updated"]);
  });

  test("guard: a former holder's transaction with a write in else is rejected, and writes nothing", async () => {
    const former = await lostLock("former");
    const released = await client.lock("released");
    await released.release();
    await using current = await client.lock("current");
    const [txn, put] = [client.txn(), op.put("late", "")];
    const inner = former.guard(upsert("late")).nested();
    const { revision } = await client.put("kept", "");
    for (const late of [
      former.guard(upsert("late")),
      former.guard(txn).else(put),
      former.guard(txn).else(op.delete("kept")),
      former.guard(txn).else(txn.do(put).nested()),
      released.guard(upsert("late")),
      current.guard(former.guard(upsert("late"))),
      former.guard(current.guard(upsert("late"))),
      upsert("late").if(former.held),
      upsert("late").if({ ...former.held }),
      upsert("late").if(structuredClone(former.held)),
      txn.do(inner, op.put("beside", "")),
      txn.if(compare.missing("kept")).else(txn.do(inner).nested(), op.put("beside", "")),
    ]) {
      await assert.rejects(late.commit(), { code: "lease-lost", outcome: "refused" });
      assert.equal((await client.rpc(kvService.methods.txn, late.toRequest())).header?.revision, revision);
    }
  });

  test("guard: a former holder gets the results of an else that only reads", async () => {
    const former = await lostLock("reader");
    await client.put("read", "stored");
    const guarded = former.guard(client.txn()).do(op.put("read", "late")).else(op.get("read"));
    const result = await guarded.commit();
    assert.ok(!result.succeeded);
    assert.equal(result.results[0]?.text(), "stored");
    const outer = await client.txn().do(guarded.nested()).commit();
    assert.ok(outer.succeeded && !outer.results[0].succeeded);
  });

  test("guard: work that unlocks in else succeeds", async () => {
    await client.withLock("unlocks", async (lock) => {
      await lock.guard(upsert("unlocked")).else(op.delete(lock.key)).commit();
      await client.get("unlocked");
      await client.get("unlocked");
    });
  });

  test("held: the former holder of a mutex, a list of names or a semaphore writes nothing in else", async () => {
    const permits = [
      await client.mutex("one").acquire(),
      await client.mutex(["a", "b"]).acquire(),
      await client.semaphore("pool", { limit: 2 }).acquire(),
      await client.mutex("owned").acquire({ owner: "me", holdMs: 60_000 }),
    ];
    await client.delete({ prefix: "/quorate/" });
    for (const { held } of permits)
      await assert.rejects(
        upsert("permit")
          .if(...[held].flat())
          .commit(),
        { code: "lost" },
      );
    assert.equal(await client.get("permit"), null);
  });
});
