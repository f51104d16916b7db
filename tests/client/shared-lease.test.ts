/** Locks under a lease that outlives them, against Quorate's server. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect } from "@quorate/quorate";
import { startCluster } from "../support/command-cluster-fixture.ts";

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
