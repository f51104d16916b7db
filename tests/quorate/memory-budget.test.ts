/** The memory budget of an embedded member, through its thread and through its client port. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "@quorate/client";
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

  for (let at = 30; at < 60; at++) await cluster.put(`doc/${at}`, new Uint8Array(100_000));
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
