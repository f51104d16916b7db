/**
 * Keys and transactions against Quorate and etcd.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { after, before, test } from "node:test";
import { type Client, ClientError, compare, connect, op } from "@quorate/client";
import { kvService, RangeRequest } from "@quorate/etcd-api";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { onBothServers, stableLeader } from "./both-servers.ts";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

onBothServers("keys", {}, (start) => {
  let client: Client;
  let cluster: ProcessTestbed;
  before(async () => {
    cluster = await start();
    client = await connect({ endpoints: cluster.endpoints });
  });
  after(async () => {
    await client.close();
    await cluster.stop();
  });

  test("get returns the value that was put, with its revisions", async () => {
    assert.equal(await client.get("kv/a"), null);
    const first = await client.put("kv/a", "one");
    const second = await client.put("kv/a", new Uint8Array([0, 255]), { withPrevious: true });
    assert.equal(second.previous?.text(), "one");
    assert.equal(second.revision, first.revision + 1);
    const found = await client.get("kv/a");
    assert.deepEqual(
      [
        found?.keyText(),
        [...(found?.value ?? [])],
        found?.createRevision,
        found?.modRevision,
        found?.version,
      ],
      ["kv/a", [0, 255], first.revision, second.revision, 2],
    );
    assert.equal((await client.get("kv/a", { revision: first.revision }))?.text(), "one");
  });

  test("a range read supports sorting, limits and counts", async () => {
    for (const key of ["b", "a", "c"]) await client.put(`range/${key}`, JSON.stringify({ key }));
    const all = await client.range(
      { prefix: "range/" },
      { limit: 2, sortBy: "createRevision", order: "descending" },
    );
    assert.deepEqual(
      [all.keyValues.map((found) => found.json()), all.count, all.more],
      [[{ key: "c" }, { key: "a" }], 3, true],
    );
    assert.equal(await client.count({ from: "range/a", to: "range/c" }), 2);
    assert.deepEqual((await client.delete({ prefix: "range/" }, { withPrevious: true })).previous.length, 3);
    assert.deepEqual(await client.getAll("range/"), []);
  });

  for (const options of [{}, { revision: 0 }, { revision: -1 }]) {
    test(`all pages come from one revision despite concurrent writes (${JSON.stringify(options)})`, async () => {
      const keys = Array.from({ length: 25 }, (_, index) => `page/${String(index).padStart(2, "0")}`);
      await client.delete({ prefix: "page/" });
      for (const key of keys) await client.put(key, "old");
      const seen: string[] = [];
      for await (const found of client.iterate({ prefix: "page/" }, { ...options, pageSize: 4 })) {
        if (seen.length % 4 === 0) await client.put(`page/${seen.length}x`, "new");
        await client.put(found.keyText(), "new");
        seen.push(`${found.keyText()} ${found.text()}`);
      }
      assert.deepEqual(
        seen,
        keys.map((key) => `${key} old`),
      );
    });
  }

  test("a transaction runs one branch and returns typed results", async () => {
    const txn = (expected: number) =>
      client
        .txn()
        .if(compare.version("txn/k").equals(expected))
        .do(op.put("txn/k", "v"), op.get("txn/k"))
        .else(op.range({ prefix: "txn/" }))
        .commit();
    const done = await txn(0);
    assert.ok(done.succeeded);
    const [put, got] = done.results;
    assert.equal(put.revision, done.revision);
    assert.equal(got?.text(), "v");
    const refused = await txn(0);
    assert.ok(!refused.succeeded);
    assert.equal(refused.results[0].count, 1);
  });

  test("transactions can be nested", async () => {
    const inner = client
      .txn()
      .if(compare.missing("nest/k"))
      .do(op.put("nest/k", "inner"))
      .else(op.get("nest/k"));
    const outer = () => client.txn().do(inner.nested(), op.delete("nest/other")).commit();
    const first = await outer();
    assert.ok(first.succeeded && first.results[0].succeeded);
    const second = await outer();
    assert.ok(second.succeeded && !second.results[0].succeeded);
    assert.equal(second.results[0].results[0]?.text(), "inner");
    assert.equal(second.results[1].deleted, 0);
  });

  test("errors have a code, etcd's message and an outcome", async () => {
    await assert.rejects(client.put("", "x"), (error: unknown) => {
      assert.ok(error instanceof ClientError);
      assert.deepEqual(
        [error.code, error.outcome, error.grpcCode, error.serverText, error.endpoint],
        ["invalid", "refused", 3, "etcdserver: key is not provided", client.endpoints[0]],
      );
      return true;
    });
    await assert.rejects(client.get("kv/a", { revision: 1_000_000 }), { code: "future-revision" });
    await assert.rejects(client.put("kv/x", "y", { lease: 4711n }), { code: "lease-not-found" });
    const { revision } = await client.put("kv/b", "1");
    await client.compact(revision);
    await assert.rejects(client.get("kv/b", { revision: revision - 1 }), { code: "compacted" });
    await assert.rejects(client.get("kv/b", { endpoint: "http://127.0.0.1:1" }), { code: "invalid" });
  });

  test("rpc() returns the raw response with its header", async () => {
    const request = RangeRequest.create({ key: new TextEncoder().encode("kv/none") });
    const { header, count } = await client.rpc(kvService.methods.range, request);
    assert.ok(header !== null && header.clusterId > 0n && header.raftTerm > 0);
    assert.equal(count, 0);
  });

  test("an abort signal cancels a call, and a closed client rejects calls", async () => {
    await assert.rejects(client.get("a", { signal: AbortSignal.abort() }), {
      code: "canceled",
      outcome: "refused",
    });
    const other = await connect({ endpoints: client.endpoints });
    const pending = assert.rejects(other.get("a"), { code: "closed" });
    await other.close();
    await pending;
    await assert.rejects(other.get("a"), { code: "closed" });
  });

  test("connecting succeeds beside endpoints that accept and never respond", async (context) => {
    const frozen = createServer((socket) => context.after(() => void socket.destroy()));
    context.after(() => void frozen.close());
    await once(frozen.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${(frozen.address() as AddressInfo).port}`;
    await using other = await connect({ endpoints: [url, ...cluster.endpoints], random: () => 0 });
    assert.equal(await other.get("absent", { timeoutMs: 4000 }), null);
  });

  test("connecting to a dead endpoint fails in time with the reason", async () => {
    const options = { endpoints: ["http://127.0.0.1:1"], dialTimeoutMs: 300 };
    await assert.rejects(connect(options), (error: unknown) => {
      assert.ok(error instanceof ClientError);
      assert.deepEqual([error.code, error.outcome], ["unavailable", "refused"]);
      assert.match(error.message, /ECONNREFUSED/);
      return true;
    });
  });
});

onSimulatedAndEtcd("keys without a quorum", { timeout: 60_000 }, (both) => {
  both("a transaction with only comparisons needs a quorum", async (rig) => {
    const cluster = await rig.start(2, stableLeader);
    const client = await rig.connect({ endpoints: cluster.endpoints.slice(0, 1) });
    const { revision } = await client.put("holder", "me");
    const isHeld = client.txn().if(compare.createRevision("holder").equals(revision));
    assert.deepEqual(await isHeld.commit(), { revision, succeeded: true, results: [] });
    const isFree = client.txn().if(compare.missing("holder"));
    assert.deepEqual(await isFree.commit(), { revision, succeeded: false, results: [] });

    await cluster.members[1]?.kill();
    await assert.rejects(isHeld.commit({ timeoutMs: 500 }), ClientError);
  });
});
