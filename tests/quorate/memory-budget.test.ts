/** The memory budget of an embedded member, through its thread and through its client port. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, op } from "@quorate/client";
import { fromJsonText, kvService, PutRequest } from "@quorate/etcd-api";
import { join } from "@quorate/quorate";
import { freePort, until } from "@quorate/testkit";

test("lists of many times the budget complete through the thread and the gateway, and the metrics name their client", async () => {
  const clientPort = await freePort();
  const url = `http://127.0.0.1:${clientPort}`;
  await using cluster = await join({ clientPort, server: { memoryBudgetBytes: 48 << 20 } });
  for (let at = 0; at < 30; at++) await cluster.put(`doc/${at}`, new Uint8Array(100_000));
  const body = JSON.stringify({ key: btoa("doc/"), range_end: btoa("doc0") });
  const atGateway = async () =>
    ((await (await fetch(`${url}/v3/kv/range`, { method: "POST", body })).json()) as { kvs: [] }).kvs;
  const lists = await Promise.all(
    Array.from({ length: 30 }, (_, at) => (at < 6 ? atGateway() : cluster.getAll("doc/"))),
  );
  assert.deepEqual(new Set(lists.map(({ length }) => length)), new Set([30]));

  for (let at = 30; at < 60; at++) await cluster.put(`doc/${at}`, new Uint8Array(1_400_000));
  await assert.rejects(
    cluster
      .txn()
      .do(op.range({ prefix: "doc/" }))
      .commit(),
    {
      code: "too-large",
      outcome: "refused",
      message: /--memory-budget/,
    },
  );

  const metrics = async () => (await fetch(`${url}/metrics`)).text();
  await until(async () => (await metrics()).includes('quorate_budget_used_bytes{share="responses"} 0\n'));
  assert.match(await metrics(), /^quorate_budget_rejections_total\{class="bulk"\} 1$/m);
  assert.match(await metrics(), /^quorate_client_work_per_second\{client="in-process:0"\} [1-9]/m);
  assert.equal((await cluster.getAll("doc/")).length, 60);
});

test("a burst of puts of twice the budget is served through the thread and over gRPC", async () => {
  const clientPort = await freePort();
  await using cluster = await join({
    clientPort,
    server: { memoryBudgetBytes: 16 << 20, requestBytesMax: 128 << 10 },
  });
  await using remote = await connect({ endpoints: [`http://127.0.0.1:${clientPort}`] });
  const request = PutRequest.create({ key: Buffer.from("k"), value: new Uint8Array(100_000) });
  const options = { once: true, timeoutMs: 60_000 };
  for (const client of [cluster, remote])
    await Promise.all(Array.from({ length: 320 }, () => client.rpc(kvService.methods.put, request, options)));
  assert.equal((await cluster.getAll("k"))[0]?.version, 640);
});

test("a transaction that returns most of the budget arrives whole over every transport", async () => {
  const clientPort = await freePort();
  const url = `http://127.0.0.1:${clientPort}`;
  await using cluster = await join({
    clientPort,
    server: { memoryBudgetBytes: 8 << 20, requestBytesMax: 128 << 10 },
  });
  await using remote = await connect({ endpoints: [url] });
  const values = Array.from({ length: 60 }, (_, at) => Buffer.alloc(100_000, at));
  const docs = { key: btoa("doc/"), range_end: btoa("doc0") };
  const body = JSON.stringify({
    success: [
      { request_range: { ...docs, count_only: true } },
      { request_delete_range: { ...docs, prev_kv: true } },
    ],
  });
  const { txn } = kvService.methods;
  const overSocket = () =>
    new Promise<string>((resolve, reject) => {
      const socket = new WebSocket(`${url}/v3/kv/txn`);
      socket.addEventListener("open", () => socket.send(body));
      socket.addEventListener("message", ({ data }) => resolve(String(data)));
      socket.addEventListener("close", () => reject(new Error("closed without a response")));
    });
  for (const call of [
    () => cluster.rpc(txn, fromJsonText(txn.request, body)),
    () => remote.rpc(txn, fromJsonText(txn.request, body)),
    async () =>
      fromJsonText(txn.response, await (await fetch(`${url}/v3/kv/txn`, { method: "POST", body })).text()),
    async () => fromJsonText(txn.response, await overSocket()),
  ]) {
    await Promise.all(values.map((value, at) => cluster.put(`doc/${100 + at}`, value)));
    const deleted = (await call()).responses[1]?.response;
    assert.ok(deleted?.case === "responseDeleteRange");
    assert.ok(Buffer.concat(deleted.value.prevKvs.map(({ value }) => value)).equals(Buffer.concat(values)));
  }
});

test("a revocation does not pass its client's earlier puts with the lease", async () => {
  await using cluster = await join({ server: { memoryBudgetBytes: 48 << 20 } });
  const { id } = await cluster.lease({ ttlSeconds: 600 });
  const options = { timeoutMs: 60_000 };
  const puts = Array.from({ length: 1600 }, (_, at) => cluster.put(`l/${at}`, "", { ...options, lease: id }));
  await Promise.all([...puts, cluster.revokeLease(id, options)]);
  assert.equal(await cluster.count({ prefix: "l/" }), 0);
});
