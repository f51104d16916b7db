import assert from "node:assert/strict";
import { createClient } from "@quorate/client";
import { scenario } from "./self-forming-cluster.ts";

scenario("a watch of a quiet key resumes after a compaction of the writes to other keys", async (cluster) => {
  cluster.makeStatic("a");
  cluster.start("a");
  await cluster.until(() => cluster.roles === "a+");
  const endpoints = cluster.machines("a").map(({ clientUrl }) => clientUrl);
  const client = createClient({ endpoints, ...cluster.testbed.startApplication("watcher").clientSeams({}) });
  const watch = client.watch({ key: "quiet", withProgress: true });
  await watch.started;
  for (let count = 0; count < 10; count++) await client.put("busy", "");
  await client.compact(10);
  // Far less than the interval at which positions are sent without a compaction.
  await cluster.sleep(50);
  await cluster.stop("a");
  cluster.start("a");
  await cluster.until(() => cluster.roles === "a+");
  // A write on the connection from before the loss of power would have an unknown outcome.
  await client.get("quiet");
  const { revision } = await client.put("quiet", "");
  assert.partialDeepStrictEqual((await watch[Symbol.asyncIterator]().next()).value, {
    kind: "events",
    revision,
  });
});
