/** The revision and the leases with which a successor cluster starts. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBackend, Store } from "@quorate/store";
import { beginCluster } from "../src/begin-cluster.ts";

test("a bump is added to the revision, unless both exceed 10^15 and so are times", () => {
  for (const [revision, skip, expected] of [
    [2e15, 1e15, 3e15],
    [1e15, 2e15, 3e15],
    [1e15 + 1, 2e15, 2e15],
    [2e15, 1e15 + 1, 2e15 + 1e9],
  ] as const) {
    const store = new Store({ backend: new MemoryBackend() });
    beginCluster(store, { ceiling: revision });
    beginCluster(store, { skip });
    assert.equal(store.revision, expected, `${revision} bumped by ${skip}`);
  }
});

test("a successor that may have lost a renewal gives every lease its full TTL", () => {
  for (const [loss, expected] of [
    ["nothing", 5],
    ["recent-writes", 0],
    ["any-writes", 0],
  ] as const) {
    const store = new Store({ backend: new MemoryBackend() });
    const checkpoints = [{ id: 7n, remainingTtlSeconds: 5 }];
    store.apply([
      { index: 1, term: 1, command: { kind: "lease-grant", id: 7n, ttlSeconds: 60 } },
      { index: 2, term: 1, command: { kind: "lease-checkpoint", checkpoints } },
    ]);
    beginCluster(store, "clock", loss);
    assert.equal(store.leases.lease(7n)?.remainingTtlSeconds, expected, loss);
  }
});
