/** npm's etcd3 sends a write again after a lost response, unless it has the setting that docs/compatibility.md gives. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { Etcd3, type IOptions } from "etcd3";
import { onBothServers } from "../client/both-servers.ts";

onBothServers("etcd3", {}, (start) => {
  test("repeats a write whose response is lost, unless its global policy is turned off", async (context) => {
    const cluster = await start();
    context.after(() => cluster.stop());
    const proxy = new Proxy(cluster.endpoints[0] ?? "");
    await proxy.start();
    context.after(() => proxy.stop());
    const versionAfterLoss = async (key: string, options: Partial<IOptions>): Promise<string | undefined> => {
      const client = new Etcd3({ hosts: proxy.url, ...options });
      context.after(() => client.close());
      await client.put(key).value("first");
      proxy.cutsLeft = 1;
      await Promise.allSettled([client.put(key).value("second")]);
      return (await client.get(key).exec()).kvs[0]?.version;
    };
    assert.equal(await versionAfterLoss("default", {}), "3");
    const faultHandling = { global: { execute: (call: () => unknown) => call() } } as never;
    assert.equal(await versionAfterLoss("once", { faultHandling }), "2");
  });
});
