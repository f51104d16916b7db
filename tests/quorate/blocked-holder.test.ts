/** What holders are told when their own event loop, and not the cluster, has cost them their holds. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import type { Hold } from "@quorate/client";
import { join } from "@quorate/quorate";

test("every kind of hold that a blocked event loop loses names the event loop", async (t) => {
  const cluster = await join({ log: { write: () => undefined }, onEvent: () => undefined });
  t.after(() => cluster.close());
  const options = { ttlSeconds: 3 };
  const untilAborted = (resolve: (hold: Hold) => void) => (hold: Hold) => {
    resolve(hold);
    return once(hold.signal, "abort");
  };
  const holds: Record<string, Hold> = {
    lock: await cluster.lock("lock", options),
    election: await cluster.campaign("election", "a", options),
    permit: await cluster.semaphore("permit", { limit: 1, ...options }).acquire(),
    singleton: await new Promise((resolve) => cluster.singleton("task", untilAborted(resolve), options)),
    run: await new Promise((resolve, reject) => {
      cluster.schedule("job", "0 0 1 1 *", untilAborted(resolve), options).runNow().catch(reject);
    }),
  };
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000);
  for (const [kind, { signal }] of Object.entries(holds)) {
    if (!signal.aborted) await once(signal, "abort");
    assert.match((signal.reason as Error).message, /event loop was blocked.*ttlSeconds/, kind);
  }
});

test("a wait for a lock whose time has already run out shows no negative time", async (t) => {
  const cluster = await join();
  t.after(() => cluster.close());
  await cluster.lock("lock");
  await assert.rejects(cluster.lock("lock", { waitMs: -20 }), {
    code: "lock-timeout",
    message: /after 0 ms/,
  });
});
