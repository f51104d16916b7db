/** A map's writes beside an update whose function is running. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { startCluster } from "../support/command-cluster-fixture.ts";

test("an update's function can set and delete its key, while others' writes keep their order", async (context) => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  const map = await client.map<number>("counts");
  const warn = context.mock.method(process, "emitWarning");
  const increment = () =>
    map.update("key", async (count) => {
      await map.sync();
      if (count === undefined) await map.set("key", 10);
      return (count ?? 0) + 1;
    });
  assert.deepEqual(await Promise.all([increment(), increment(), map.set("key", 0), increment()]), [
    11,
    12,
    undefined,
    1,
  ]);
  await map.update("key", async () => void (await map.delete("key")));
  assert.deepEqual([map.has("key"), warn.mock.callCount()], [false, 0]);
});

test("sets pass a stalled update, which then gets their value", async () => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls, requestTimeoutMs: 60_000 });
  const map = await client.map<number>("counts");
  const resume = Promise.withResolvers<void>();
  const updates = [1, 2].map(() => map.update("key", (count = 0) => resume.promise.then(() => count + 1)));
  await Promise.all([map.set("key", 10), map.set("key", 20)]);
  resume.resolve();
  assert.deepEqual(await Promise.all(updates), [21, 22]);
});
