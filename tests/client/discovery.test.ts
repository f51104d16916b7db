/** Discovery in CP namespaces: through the registry of Quorate, and through plain keys on etcd, which has no registry. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";
import { connect } from "@quorate/client";
import { registryService, SetNamespaceRequest } from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { offered, open, ownPort } from "@quorate/testkit/fixtures/discovery";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { onBothServers } from "./both-servers.ts";

const [port, otherPort] = await Promise.all([ownPort(), ownPort()]);
const web = { service: "web", address: "127.0.0.1", port } as const;

onBothServers("discovery in a CP namespace", {}, (start, kind) => {
  let cluster: ProcessTestbed;
  before(async () => {
    cluster = await start();
    if (kind === "etcd") return;
    await using client = await connect({ endpoints: cluster.endpoints });
    for (const name of ["one", "two", "three", "four", "five", "twins"])
      await client.rpc(
        registryService.methods.setNamespace,
        SetNamespaceRequest.create({ name, mode: "cp" }),
      );
  });
  after(() => cluster?.stop());

  if (kind === "etcd")
    test("rejects an AP namespace with an explanation", async (context) => {
      const { registry } = open(context, cluster.endpoints);
      await assert.rejects(registry.register(web), {
        code: "failed-precondition",
        message:
          /is an etcd without Quorate's registry, where nothing is registered without a quorum: .+ set mode: "cp"/,
      });
    });

  test("keeps instances in the layout of gRPC's resolvers, on a lease, with their state", async (context) => {
    const options = { mode: "cp", namespace: "one" } as const;
    const { registry } = open(context, cluster.endpoints, options);
    const { registry: other } = open(context, cluster.endpoints, options);
    const registration = await registry.register({ ...web, id: "a", tags: ["v1"], zone: "east" });
    await until(() => offered(other) === "a");
    const [found] = other.service("web").instances();
    assert.deepEqual([found?.host, found?.tags, found?.zone], [`127.0.0.1:${port}`, ["v1"], "east"]);
    const key = await registry.client.get("one/web/a");
    assert.match(key?.text() ?? "", new RegExp(`"Addr":"127\\.0\\.0\\.1:${port}"`));
    assert.equal(key?.createRevision, registration.fence);
    assert.equal((await registry.client.leaseInfo(key?.lease ?? 0n)).grantedTTL, 15);

    // As etcd's own naming package writes it.
    await registry.client.put("one/web/b", `{"Op":0,"Addr":"127.0.0.1:${otherPort}","Metadata":null}`);
    await until(() => offered(other) === "a b");
    registration.report("critical");
    await until(() => offered(other) === "b");
    registration.report("passing");
    await registration.update({ tags: ["v2"] });
    await until(() => other.service("web").instances()[0]?.tags.join() === "v2" && offered(other) === "a b");

    const [untold = ""] = await registration.drain();
    assert.match(untold, kind === "etcd" ? /which does not report its watchers/ : /^$/);
    await until(() => offered(other) === "b");
    await registration.deregister();
    assert.equal((await registry.client.leaseInfo(key?.lease ?? 0n)).ttl, -1);
  });

  test("gives a role to one instance, and to the next when that one is gone", async (context) => {
    const options = { mode: "cp", namespace: "two" } as const;
    const { registry } = open(context, cluster.endpoints, options);
    const { registry: other } = open(context, cluster.endpoints, options);
    const first = await registry.register({ ...web, id: "a", role: "primary" });
    const second = { ...web, id: "b", role: "primary", ttlMs: 1000 };
    await assert.rejects(other.register(second), {
      code: "already-exists",
      message: `a is primary of web${kind === "etcd" ? "" : ` (${cluster.endpoints[0]})`}`,
    });
    const waiting = await other.register({ ...second, inBackground: true });
    await first.deregister();
    await until(() => waiting.isRegistered);
    assert.ok(waiting.fence > first.fence);
  });

  test("keeps a role from a successor with the same ID until leave() has finished", async (context) => {
    const options = { mode: "cp", namespace: "twins" } as const;
    const { registry } = open(context, cluster.endpoints, options);
    const { registry: twin } = open(context, cluster.endpoints, options);
    const primary = { ...web, id: "a", role: "primary", ttlMs: 2000 };
    const held = /a is primary of web in another process/;
    const first = await registry.register(primary);
    for (const role of ["primary", ""]) await assert.rejects(twin.register({ ...primary, role }), held);
    const finished = Promise.withResolvers<void>();
    const left = registry.leave({ finish: () => finished.promise });
    assert.equal(first.signal.aborted, true);
    const endMs = performance.now() + 2 * primary.ttlMs;
    await until(() => first.expiresInMs > 0 && performance.now() > endMs);
    await assert.rejects(twin.register(primary), held);
    finished.resolve();
    await left;
    assert.ok((await twin.register(primary)).fence > first.fence);
  });

  if (kind === "etcd")
    test("keeps a primary that registers between the reads of a process with the same ID", async (context) => {
      const options = { mode: "cp", namespace: "race" } as const;
      const { registry } = open(context, cluster.endpoints, options);
      const { registry: twin } = open(context, cluster.endpoints, options);
      const primary = { ...web, id: "a", role: "primary", stopMs: 900 };
      // The twin's reads of single keys, which follow its scans, are delayed until the other process holds the role.
      const get = twin.client.get.bind(twin.client);
      let holding: ReturnType<typeof registry.register> | undefined;
      twin.client.get = async (...request) => {
        await (holding ??= registry.register(primary));
        return get(...request);
      };
      await assert.rejects(twin.register(primary), /a is primary of web in another process/);
      assert.equal((await registry.client.get("race/web/a"))?.createRevision, (await holding)?.fence);
    });

  test("re-registers an instance after its lease is lost, with a higher fence", async (context) => {
    const { registry } = open(context, cluster.endpoints, { mode: "cp", namespace: "three" });
    const story: string[] = [];
    const registration = await registry.register({
      ...web,
      id: "a",
      ttlMs: 2000,
      onLost: () => void story.push("lost"),
      onRegistered: () => void story.push("registered"),
    });
    const { fence } = registration;
    const key = await registry.client.get("three/web/a");
    await registry.client.revokeLease(key?.lease ?? 0n);
    await until(() => story.length === 3);
    assert.deepEqual(story, ["registered", "lost", "registered"]);
    assert.ok(registration.fence > fence);
  });

  test("notifies a primary that its key was deleted, or that its lease is about to expire", async (context) => {
    const proxy = new Proxy(cluster.endpoints[0] ?? "");
    await proxy.start();
    context.after(() => proxy.stop());
    const { registry } = open(context, [proxy.url], { mode: "cp", namespace: "five" });
    const registration = await registry.register({
      ...web,
      id: "a",
      role: "primary",
      ttlMs: 2000,
      stopMs: 900,
    });
    const { fence } = registration;
    const twin = open(context, cluster.endpoints, { mode: "cp", namespace: "five" }).registry;
    await assert.rejects(
      twin.register({ ...web, id: "a", role: "primary", stopMs: 900 }),
      /a is primary of web in another process/,
    );
    await registry.client.delete("five/web/a");
    await until(() => registration.fence > fence && registration.isRegistered);
    proxy.isSilent = true;
    await once(registration.signal, "abort");
    assert.match(
      (registration.signal.reason as Error).message,
      kind === "etcd" ? /a may expire soon/ : /a may be gone from the registry/,
    );
    await registry.close();
  });

  test("keeps the instance list while etcd is down, and reports its age", async (context) => {
    const { registry } = open(context, cluster.endpoints, { mode: "cp", namespace: "four" });
    await registry.register({ ...web, id: "a" });
    await until(() => offered(registry) === "a");
    const [member] = cluster.machines;
    await member?.stop("kill");
    await until(() => registry.service("web").ageMs > 0);
    assert.equal(offered(registry), "a");
    await member?.serve();
    await until(() => registry.service("web").ageMs === 0);
  });
});
