/** Which calls are retried when a proxy breaks connections, and automatic re-login. */

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { connect, createClient } from "@quorate/client";
import { WatchCreateRequest, WatchRequest, watchService } from "@quorate/etcd-api";
import { Subprocess } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { onBothServers, stableLeader } from "./both-servers.ts";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

onBothServers("retries", {}, (start) => {
  let cluster: ProcessTestbed;
  let proxy: Proxy;
  before(async () => {
    cluster = await start();
    proxy = new Proxy(cluster.endpoints[0] ?? "");
    await proxy.start();
  });
  after(async () => {
    await proxy.stop();
    await cluster.stop();
  });

  test("a write whose response is lost is not retried, and reports an unknown outcome", async () => {
    await using client = await connect({ endpoints: [proxy.url] });
    await client.put("once", "");
    proxy.cutsLeft = 1;
    await assert.rejects(client.put("once", "again"), { code: "unavailable", outcome: "unknown" });
    // The proxy may have closed the connection at an earlier frame, before the server accepted the write.
    const { version } = (await client.get("once")) ?? {};
    assert.ok(version === 1 || version === 2, `it happened ${version} times`);
  });

  test("reads, and writes marked as safe to repeat, are retried", async () => {
    await using client = await connect({ endpoints: [proxy.url] });
    await client.put("twice", "");
    proxy.cutsLeft = 1;
    await client.put("twice", "again", { repeatable: true });
    assert.equal((await client.get("twice"))?.version, 3, "it happened twice");
    proxy.cutsLeft = 2;
    assert.equal((await client.get("twice"))?.text(), "again");
    assert.equal(proxy.cutsLeft, 0);
    proxy.cutsLeft = 1;
    assert.ok((await client.txn().commit()).succeeded);
    await client.get("twice");
    proxy.cutsLeft = 1;
    await assert.rejects(client.get("twice", { once: true }), { code: "unavailable" });
  });

  test("a write that could not be sent yet waits for a connection", async () => {
    const late = new Proxy(cluster.endpoints[0] ?? "");
    await late.start();
    await using client = await connect({ endpoints: [late.url] });
    await client.put("late", "1");
    await late.stop();
    // Reading finds out that the connection is gone.
    await assert.rejects(client.get("late", { timeoutMs: 200 }), { code: "unavailable" });
    await assert.rejects(client.put("late", "2", { timeoutMs: 100 }), {
      code: "unavailable",
      outcome: "refused",
    });
    const write = client.put("late", "3");
    await late.start();
    await write;
    assert.equal((await client.get("late"))?.version, 2);
    await client.close();
    await late.stop();
  });

  test("an endpoint that is down is skipped", async () => {
    await using client = createClient({
      endpoints: ["http://127.0.0.1:1", proxy.url],
      random: () => 0,
    });
    await client.put("over", "1");
    assert.equal(client.endpoint, proxy.url);
    await assert.rejects(client.put("over", "2", { endpoint: "http://127.0.0.1:1", timeoutMs: 100 }), {
      code: "unavailable",
      outcome: "refused",
    });
    const statuses = await client.maintenance.statuses({ timeoutMs: 3000 });
    assert.deepEqual(
      statuses.map(({ status, error }) => [status?.version !== undefined, error?.code]),
      [
        [false, "unavailable"],
        [true, undefined],
      ],
    );
  });
});

onSimulatedAndEtcd("other calls", {}, (both) => {
  both("cluster and maintenance calls return their results", async (rig) => {
    const cluster = await rig.start(3, stableLeader);
    await using client = await rig.connect({ endpoints: cluster.endpoints });
    const members = await client.cluster.members();
    assert.deepEqual(
      members.map(({ name }) => name).toSorted(),
      cluster.members.map(({ name }) => name),
    );
    const { leader } = await client.maintenance.status();
    const successor = members.find(({ id }) => id !== leader);
    assert.ok(successor !== undefined);
    await client.maintenance.moveLeader(successor.id);
    let size = 0;
    for await (const { blob } of client.maintenance.snapshot()) size += blob.length;
    assert.equal(size % 512, 32);
    for await (const _ of client.maintenance.snapshot()) break;
    await client.maintenance.defragment({ endpoint: client.endpoint });
    assert.ok((await client.maintenance.hashKv()).hash > 0);
    assert.deepEqual(await client.maintenance.alarms(), []);
  });

  both("the client logs in, and logs in again when its token is invalid", async (rig) => {
    const cluster = await rig.start();
    const root = { username: "root", password: "secret" };
    await using admin = await rig.connect({ endpoints: cluster.endpoints, credentials: root });
    await admin.auth.addUser("root", "secret");
    await admin.auth.addRole("root");
    await admin.auth.grantRole("root", "root");
    await admin.auth.addUser("reader", "r");
    await admin.auth.addRole("reading");
    await admin.auth.grantPermission("reading", "read", { prefix: "r/" });
    await admin.auth.grantRole("reader", "reading");
    await admin.auth.enable();
    await admin.put("r/1", "one");
    const credentials = { username: "reader", password: "r" };
    await using reader = await rig.connect({ endpoints: cluster.endpoints, credentials });
    assert.equal((await reader.get("r/1"))?.text(), "one");
    await assert.rejects(reader.put("r/1", "two"), { code: "permission-denied", outcome: "refused" });
    await assert.rejects(reader.get("x"), { code: "permission-denied" });
    const wrong = { endpoints: cluster.endpoints, credentials: { username: "reader", password: "?" } };
    await assert.rejects(rig.connect(wrong), { code: "unauthenticated" });
    await using nobody = await rig.connect({ endpoints: cluster.endpoints });
    await assert.rejects(nobody.get("r/1"), { code: "unauthenticated" });
    const watch = reader.watch({ prefix: "r/" });
    await watch.started;
    await cluster.members[0]?.kill();
    await cluster.members[0]?.serve();
    // The stopped server kept its tokens only in memory.
    await admin.put("r/1", "three", { timeoutMs: 20_000, repeatable: true });
    for await (const { keyValue } of watch.events()) {
      assert.equal(keyValue.text(), "three");
      break;
    }
    await assert.rejects(
      async () => {
        for await (const _ of reader.watch({ prefix: "x/" })) break;
      },
      { code: "permission-denied" },
    );
  });
});

onBothServers("raw calls and shutdown", {}, (start) => {
  let cluster: ProcessTestbed;
  before(async () => {
    cluster = await start();
  });
  after(() => cluster.stop());

  test("a bidirectional stream yields every response", async () => {
    await using client = await connect({ endpoints: cluster.endpoints });
    const { endpoint, stream } = await client.rpcDuplex(watchService.methods.watch);
    assert.equal(endpoint, cluster.endpoints[0]);
    const key = new TextEncoder().encode("k");
    const value = WatchCreateRequest.create({ key });
    stream.send(WatchRequest.create({ requestUnion: { case: "createRequest", value } }));
    const seen = [];
    for await (const { created, events, header } of stream) {
      seen.push([created, events.length, header !== null]);
      if (created) await client.put("k", "v");
      else stream.cancel();
    }
    assert.deepEqual(seen, [
      [true, 0, true],
      [false, 1, true],
    ]);
  });

  test("a closed client does not keep the process alive", async () => {
    const program = `
      import { connect } from ${JSON.stringify(new URL("../../packages/client/src/index.ts", import.meta.url).href)};
      const client = await connect({ endpoints: ${JSON.stringify([...cluster.endpoints, "http://127.0.0.1:1"])} });
      const lock = await client.lock("l");
      const watch = client.watch({ prefix: "" });
      const reading = (async () => { for await (const _ of watch); })();
      await watch.started;
      void client.lock("l").catch(() => {});
      await client.close();
      await reading;
      console.log("closed", lock.signal.aborted);
    `;
    await using child = new Subprocess([process.execPath, "--input-type=module", "-e", program]);
    assert.deepEqual([(await child.ended).code, child.output], [0, "closed true"]);
  });
});
