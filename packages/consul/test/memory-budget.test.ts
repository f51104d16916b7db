/** Consul's port shares the member's memory budget. */

import assert from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";
import { sliceUnits, workUnitBytes } from "@quorate/budget";
import { ConsulServer } from "@quorate/consul";
import { until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

/** A member that allows 2.8 MB for one list, with `count` values of 100 kB. */
async function start(count: number) {
  const server = await startTestServer(
    await singleSettings({ memoryBudgetBytes: 16 << 20, requestBytesMax: 128 << 10 }),
  );
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  closeLater(() => consul.stop());
  await consul.open(server);
  const url = consul.urls[0] as string;
  for (let at = 0; at < count; at++)
    await fetch(`${url}/v1/kv/doc/${at}`, { method: "PUT", body: "v".repeat(100_000) });
  const isEmpty = () =>
    server.budget.statistics().requestBytes + server.budget.statistics().responseBytes === 0;
  return { budget: server.budget, url, isEmpty };
}

test("a list or transaction beyond the budget gets 413 with the remedy, and its keys can still be listed", async () => {
  const { url, isEmpty } = await start(30);
  const body = JSON.stringify([
    { KV: { Verb: "set", Key: "seen" } },
    { KV: { Verb: "get-tree", Key: "doc/" } },
  ]);
  for (const response of [
    await fetch(`${url}/v1/kv/doc?recurse`),
    await fetch(`${url}/v1/txn`, { method: "PUT", body }),
  ]) {
    assert.equal(response.status, 413);
    assert.match(await response.text(), /--memory-budget allows/);
  }
  assert.equal(((await (await fetch(`${url}/v1/kv/?keys`)).json()) as string[]).length, 30);
  await until(isEmpty);
});

test("lists that together exceed the budget all complete, as the JSON that one step would give", async () => {
  const { url, isEmpty } = await start(12);
  const list = async (query: string) => (await fetch(`${url}/v1/kv/doc?recurse&${query}`)).text();
  const [pretty, ...texts] = await Promise.all([
    list("pretty"),
    ...Array.from({ length: 5 }, (_, at) => list(`separator=${at}`)),
  ]);
  const entries = JSON.parse(pretty) as unknown[];
  assert.equal(entries.length, 12);
  assert.equal(pretty, `${JSON.stringify(entries, null, 4)}\n`);
  for (const text of texts) assert.equal(text, JSON.stringify(entries));
  await until(isEmpty);
});

test("blocking queries that wake together get a large body in bounded slices", async () => {
  const { budget, url, isEmpty } = await start(8);
  const first = await fetch(`${url}/v1/kv/doc?recurse`);
  await first.arrayBuffer();
  const query = `${url}/v1/kv/doc?recurse&index=${first.headers.get("x-consul-index")}`;
  const responses = Array.from({ length: 40 }, async () => {
    const response = await fetch(query, { headers: { "accept-encoding": "identity" } });
    return ((await response.json()) as unknown[]).length;
  });
  await until(() => budget.statistics().requestBytes >= 40 * 4096);
  await fetch(`${url}/v1/kv/doc/new`, { method: "PUT", body: "v" });
  assert.deepEqual(new Set(await Promise.all(responses)), new Set([9]));
  await until(isEmpty);
  const bodyUnits = 1_100_000 / workUnitBytes;
  const { peakSliceUnits } = budget.statistics();
  assert.ok(
    peakSliceUnits > 0.9 * bodyUnits && peakSliceUnits < sliceUnits + bodyUnits + 100,
    `${peakSliceUnits}`,
  );
});

test("unfinished bodies that fill the budget leave room for the leader's address, and return their bytes", async () => {
  const { budget, url, isEmpty } = await start(0);
  const sockets = Array.from({ length: 180 }, () =>
    connect(Number(new URL(url).port), "127.0.0.1").on("error", () => undefined),
  );
  for (const socket of sockets)
    socket.write(
      `PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000\r\n\r\n${"v".repeat(90_000)}`,
    );
  await until(() => budget.statistics().rejections.normal > 0);
  assert.ok(budget.statistics().requestBytes <= budget.shares.poolBytes);
  assert.equal((await fetch(`${url}/v1/status/leader`)).status, 200);
  for (const socket of sockets) socket.destroy();
  await until(isEmpty);
});

test("blocking queries that fail, time out or are cancelled return their bytes", async () => {
  const { budget, url, isEmpty } = await start(4);
  const first = await fetch(`${url}/v1/kv/doc?recurse`);
  await first.text();
  const query = `${url}/v1/kv/doc?recurse&index=${first.headers.get("x-consul-index")}`;
  await until(isEmpty);
  const controller = new AbortController();
  const cancelled = fetch(query, { signal: controller.signal }).catch(() => "cancelled");
  await until(() => budget.statistics().responseBytes > 0);
  controller.abort();
  assert.equal(await cancelled, "cancelled");
  for (const [wait, status] of [
    ["10ms", 200],
    ["never", 400],
  ] as const) {
    const response = await fetch(`${query}&wait=${wait}`);
    assert.equal(response.status, status, await response.text());
  }
  await until(isEmpty);
});

/** Registers 60 instances of `web`, each with large tags and metadata, and a small one of `db`. */
async function fillRegistry(url: string): Promise<void> {
  const register = async (service: object): Promise<void> => {
    const body = JSON.stringify(service);
    const response = await fetch(`${url}/v1/agent/service/register`, { method: "PUT", body });
    assert.equal(response.status, 200, await response.text());
  };
  const texts = (count: number, prefix: string, length: number) =>
    Array.from({ length: count }, (_, at) => `${prefix}-${at}é"😀`.padEnd(length, "x"));
  await register({ Name: "db" });
  for (let at = 0; at < 60; at++)
    await register({
      Name: "web",
      ID: `web-${at}`,
      Tags: texts(100, String(at), 190),
      Meta: Object.fromEntries(texts(40, "meta", 500).entries()),
      Check: { TTL: "1h", Status: "passing" },
    });
}

const registryLists = [
  "/v1/catalog/services",
  "/v1/catalog/service/web",
  "/v1/health/service/web",
  "/v1/health/state/any",
  "/v1/agent/services",
  "/v1/agent/checks",
  "/v1/agent/health/service/name/web",
  "/prometheus/targets",
];

test("a registry read that the process has no memory for gets 413 with the remedy, and a small one is served", async () => {
  const { budget, url } = await start(0);
  await fillRegistry(url);
  budget.pool.measureFill = () => 1.2;
  for (const path of [...registryLists, "/eureka/apps"]) {
    const response = await fetch(url + path);
    assert.equal(response.status, 413, path);
    assert.match(await response.text(), /one service.*more memory/);
  }
  assert.equal((await fetch(`${url}/v1/health/service/db`)).status, 200);
  const other = budget.open("127.0.0.1:1", false, 1);
  other.holdUnsent(1 << 20, { bufferedBytes: 1 << 20, abort: () => undefined });
  assert.equal((await fetch(`${url}/v1/agent/services`)).status, 429, "while another response is unsent");
  other.close();
});

test("a registry read that fits only once is served whole and uncompressed", async () => {
  const { budget, url } = await start(0);
  await fillRegistry(url);
  const marginBytes = budget.shares.totalBytes / 4;
  for (const path of registryLists) {
    budget.pool.measureFill = () => 0;
    const pretty = await (await fetch(`${url}${path}?pretty`)).text();
    assert.ok(pretty === `${JSON.stringify(JSON.parse(pretty), null, 4)}\n`, path);
    assert.equal(new Set(pretty.match(/(?<=web-)\d+|\d+(?=-99é)/g)).size, 60, path);
    const expected = JSON.stringify(JSON.parse(pretty));
    const freeBytes = Buffer.byteLength(expected);
    budget.pool.measureFill = (moreBytes) => (moreBytes + marginBytes) / freeBytes;
    await until(() => budget.pool.responseBytes === 0);
    const response = await fetch(url + path);
    assert.equal(response.headers.get("content-encoding"), null, path);
    assert.ok((await response.text()) === expected, path);
  }
});
