/** Calls of an application that blocks its event loop for longer than their timeout, while the member runs on. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { connect, join } from "@quorate/quorate";
import { freePort } from "@quorate/testkit";

const timeoutMs = 1500;
const block = (): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, timeoutMs + 100);

test("a blocked event loop fails no write of join() or connect(), whenever it begins", async (t) => {
  const clientPort = await freePort();
  const cluster = await join({ clientPort, log: { write: () => undefined } });
  const client = await connect({ endpoints: [`127.0.0.1:${clientPort}`] });
  t.after(() => client.close().then(() => cluster.close()));
  const put = (key: string) => [cluster, client].map((each) => each.put(key, "value", { timeoutMs }));
  const writes = put("early");
  for (let iterations = 0; iterations < 2; iterations++) {
    await nextIteration();
    writes.push(...put(`after-${iterations}`));
  }
  // The last two requests have not left the process yet.
  block();
  await nextIteration();
  block();
  await Promise.all(writes);
  assert.equal((await cluster.getAll("after-")).length, 2);
});
