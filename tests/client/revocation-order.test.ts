/** A revocation behind more writes than an embedded member takes at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { compare, type Lock, op } from "@quorate/client";
import { kvService, PutRequest } from "@quorate/etcd-api";
import { join } from "@quorate/quorate";

test("a revocation does not pass its client's earlier writes that depend on the lease", async () => {
  await using cluster = await join({ server: { memoryBudgetBytes: 48 << 20 } });
  const options = { timeoutMs: 60_000 };
  const value = new Uint8Array(50_000);
  const txn = cluster.txn();
  const put = txn.do(op.put("k", value));
  const writes: Record<string, (lock: Lock) => Promise<object>> = {
    transaction: ({ lease }) => txn.do(op.put("k", value, { lease })).commit(options),
    nested: ({ lease }) => txn.do(txn.do(op.put("k", value, { lease })).nested()).commit(options),
    guarded: (lock) => lock.guard(put).commit(options),
    compared: ({ key, lease }) => put.if(compare.lease(key).equals(lease.id)).commit(options),
    keepLease: ({ key }) => cluster.put(key, value, { ...options, keepLease: true }),
    raw: ({ key, lease }) =>
      cluster.rpc(kvService.methods.put, PutRequest.create({ key, value, lease: lease.id }), options),
  };
  const passed: string[] = [];
  for (const [kind, write] of Object.entries(writes)) {
    const lock = await cluster.lock(kind, { ttlSeconds: 600 });
    const results = Array.from({ length: 100 }, () => write(lock).catch(() => ({ succeeded: false })));
    await lock.lease.revoke(options);
    if ((await Promise.all(results)).some((one) => "succeeded" in one && !one.succeeded)) passed.push(kind);
  }
  assert.deepEqual(passed, []);
});
