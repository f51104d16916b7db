/** An instance that an operator has taken out of service, and whose process stalls for longer than its TTL. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { DeregisterRequest, DrainRequest, registryService, SetMaintenanceRequest } from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { makeConsistent, open, ownPort, startMembers } from "@quorate/testkit/fixtures/discovery";

const { methods } = registryService;
const web = { service: "web", address: "127.0.0.1", port: await ownPort(), ttlMs: 3000 } as const;
const ids = ["drained", "maintained", "restored"] as const;

for (const namespace of ["default", "core"]) {
  const mode = namespace === "core" ? "a consistent" : "an AP";

  test(`an instance of ${mode} namespace stays out of service after it expires, until its process restarts`, {
    timeout: 90_000,
  }, async (context) => {
    const [member = assert.fail()] = await startMembers(1);
    await makeConsistent([member], "core");
    const proxy = new Proxy(member.url);
    await proxy.start();
    context.after(() => proxy.stop());
    const { registry: stalling } = open(context, [proxy.url], { namespace });
    const { registry: direct } = open(context, [member.url], { namespace });
    const { client } = direct;
    const instances = () => ids.flatMap((id) => member.server.registry.directory.instances(namespace, id));
    const states = () => instances().map((each) => (each.isDraining ? "draining" : each.maintenance));
    const maintain = (id: string, on: boolean) =>
      client.rpc(methods.setMaintenance, SetMaintenanceRequest.create({ namespace, id, on, reason: "bug" }));

    for (const id of ids) await stalling.register({ ...web, service: id, id });
    await client.rpc(methods.drain, DrainRequest.create({ namespace, id: "drained" }));
    await maintain("maintained", true);
    for (const on of [true, false]) await maintain("restored", on);
    for (let stalls = 0; stalls < (namespace === "core" ? 2 : 1); stalls++) {
      await proxy.stop();
      await until(() => instances().length === 0);
      await proxy.start();
      await until(() => instances().length === ids.length);
      assert.deepEqual(states(), ["draining", "bug", null]);
    }

    await stalling.close();
    for (const id of ids) await direct.register({ ...web, service: id, id });
    await until(() => states().join() === ",,");
    await maintain("maintained", true);
    await client.rpc(
      methods.deregister,
      DeregisterRequest.create({ namespace, id: "maintained", byOperator: true }),
    );
    assert.deepEqual(await client.getAll("quorate/registry/out-of-service/core/maintained"), []);
  });
}

test("a drained instance that has expired does not take its role again, until its process restarts", async (context) => {
  const [member = assert.fail()] = await startMembers(1);
  await makeConsistent([member], "core");
  const proxy = new Proxy(member.url);
  await proxy.start();
  context.after(() => proxy.stop());
  const { registry: stalling, events } = open(context, [proxy.url], { namespace: "core" });
  const { registry: direct } = open(context, [member.url], { namespace: "core" });
  const count = () => member.server.registry.directory.instances("core", "web").length;
  const primary = { ...web, id: "a", role: "primary", stopMs: 1000 };
  await stalling.register(primary);
  await direct.client.rpc(methods.drain, DrainRequest.create({ namespace: "core", id: "a" }));
  await proxy.stop();
  await until(() => count() === 0);
  await proxy.start();
  await until(() => count() > 0 || inspect(events).includes("a is drained"));
  assert.equal(count(), 0);
  await direct.register(primary);
  await until(() => count() === 1);
});
