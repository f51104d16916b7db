/** The revision at which a successor cluster starts. */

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
