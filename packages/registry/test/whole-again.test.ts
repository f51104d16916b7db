/** The registry's limits on instances and on running probes are whole again after failures. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { bare, lookedAt, RegistryCluster } from "@quorate/testkit/fixtures/registry-cluster";

test("the limit on instances counts those that are not durable yet, and none that failed or left", async () => {
  const cluster = new RegistryCluster(1, { limits: { instancesMax: 3 } });
  const node = cluster.node(1);
  const attributes = Object.fromEntries(Array.from({ length: 32 }, (_, at) => [`a${at}`, ""]));
  for (const round of ["a", "b"]) {
    assert.equal(node.register({ ...bare("invalid"), tags: ["t".repeat(90_000)], attributes }).ok, false);
    const ids = [1, 2, 3, 4].map((at) => `${round}${at}`);
    assert.deepEqual(
      ids.map((id) => node.register(bare(id)).ok),
      [true, true, true, false],
    );
    for (const id of ids) node.deregister("default", id, "client", "test");
    await cluster.clock.advance(100);
  }
});

test("the only slot for probes is free again after probes that fail, time out or lose their instance", async () => {
  const cluster = new RegistryCluster(1, { limits: { probesMax: 1 } });
  const node = cluster.node(1);
  const probed = new Set<string>();
  cluster.looks = (_from, { id }) => {
    probed.add(id);
    if (id === "removed") node.deregister("default", id, "client", "test");
    return { status: "critical", output: id, isSilent: id === "silent" };
  };
  for (const id of ["failing", "silent", "removed", "last"]) {
    node.register(lookedAt(id));
    assert.ok(await cluster.clock.until(() => probed.has(id), 30_000), id);
  }
});
