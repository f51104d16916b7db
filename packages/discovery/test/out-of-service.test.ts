/** An instance that an operator has taken out of service, and whose process stalls for longer than its TTL. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { DeregisterRequest, DrainRequest, registryService, SetMaintenanceRequest } from "@quorate/etcd-api";
import { type SimulatedRig, simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { startRegistry } from "@quorate/testkit/fixtures/simulated-registry";

const { methods } = registryService;
const ids = ["drained", "maintained", "restored"] as const;

/** The options of an instance whose port accepts connections. */
function listen({ application }: SimulatedRig) {
  const port = application.reservePort();
  const server = application.host.sockets.createServer({});
  server.on("connection", (socket) => socket.on("error", () => undefined)).listen({ port });
  return { service: "web", address: application.ip, port, ttlMs: 3000 };
}

for (const namespace of ["default", "core"]) {
  const mode = namespace === "core" ? "a consistent" : "an AP";

  simulatedTest(
    `an instance of ${mode} namespace stays out of service after it expires, until its process restarts`,
    async (rig) => {
      const { url, directory, open } = await startRegistry(rig);
      const web = listen(rig);
      const proxy = await rig.proxy(url);
      const { registry: stalling } = open({ endpoints: [proxy.url], namespace });
      const { registry: direct } = open({ namespace });
      const { client } = direct;
      const instances = () => ids.flatMap((id) => directory.instances(namespace, id));
      const states = () => instances().map((each) => (each.isDraining ? "draining" : each.maintenance));
      const maintain = (id: string, on: boolean) =>
        client.rpc(
          methods.setMaintenance,
          SetMaintenanceRequest.create({ namespace, id, on, reason: "bug" }),
        );

      for (const id of ids) await stalling.register({ ...web, service: id, id });
      await client.rpc(methods.drain, DrainRequest.create({ namespace, id: "drained" }));
      await maintain("maintained", true);
      for (const on of [true, false]) await maintain("restored", on);
      for (let stalls = 0; stalls < (namespace === "core" ? 2 : 1); stalls++) {
        await proxy.stop();
        await rig.until(() => instances().length === 0);
        await proxy.start();
        await rig.until(() => instances().length === ids.length);
        assert.deepEqual(states(), ["draining", "bug", null]);
      }

      await stalling.close();
      for (const id of ids) await direct.register({ ...web, service: id, id });
      await rig.until(() => states().join() === ",,");
      await maintain("maintained", true);
      await client.rpc(
        methods.deregister,
        DeregisterRequest.create({ namespace, id: "maintained", byOperator: true }),
      );
      assert.deepEqual(await client.getAll("quorate/registry/out-of-service/core/maintained"), []);
    },
    { timeout: 90_000 },
  );
}

simulatedTest(
  "a drained instance that has expired does not take its role again, until its process restarts",
  async (rig) => {
    const { url, directory, open } = await startRegistry(rig);
    const web = listen(rig);
    const proxy = await rig.proxy(url);
    const { registry: stalling, events } = open({ endpoints: [proxy.url] });
    const { registry: direct } = open();
    const count = () => directory.instances("core", "web").length;
    const primary = { ...web, id: "a", role: "primary", stopMs: 1000 };
    await stalling.register(primary);
    await direct.client.rpc(methods.drain, DrainRequest.create({ namespace: "core", id: "a" }));
    await proxy.stop();
    await rig.until(() => count() === 0);
    await proxy.start();
    await rig.until(() => count() > 0 || inspect(events).includes("a is drained"));
    assert.equal(count(), 0);
    await direct.register(primary);
    await rig.until(() => count() === 1);
  },
);
