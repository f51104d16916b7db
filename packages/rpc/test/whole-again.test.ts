/** The limits of a listener and of a connection are whole again after calls that fail, time out or are cancelled. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { kvService, type RangeRequest, RangeResponse } from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { frameOf, TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater, serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { RpcCode, RpcError } from "../src/calls/rpc-error.ts";

const { range } = kvService.methods;
const key = new Uint8Array(50_000);

test("the streams, the receive window and the memory of a connection are whole again", async () => {
  const budget = testBudget();
  const { client } = await serve(
    {
      range: (request) => {
        const { limit } = request as RangeRequest;
        if (limit === 1) throw new RpcError(RpcCode.notFound, "failed");
        return limit === 2 ? new Promise(() => undefined) : RangeResponse.create();
      },
    },
    { budget, limits: { streamsPerConnectionMax: 2, connectionWindowBytes: 128 * 1024 } },
  );
  // A leak of a stream or of a request's window would block the later rounds.
  for (let round = 0; round < 8; round++) {
    assert.equal((await client.call(range, { key, limit: 1 })).code, RpcCode.notFound);
    const late = await client.call(range, { key, limit: 2 }, { "grpc-timeout": "5m" });
    assert.equal(late.code, RpcCode.deadlineExceeded);
    await until(() => budget.statistics().requestBytes === 0);
    const half = client.open(range.path);
    half.stream.write(frameOf(key).subarray(0, 40_000));
    await until(() => budget.statistics().requestBytes > 0);
    half.stream.destroy();
    await until(() => budget.statistics().requestBytes === 0);
  }
  assert.equal((await client.call(range, { key })).code, RpcCode.ok);
});

test("the limit on connections is whole again after connections that were refused or broke during a call", async () => {
  const budget = testBudget();
  const fixture = await serve({}, { budget, limits: { connectionsMax: 3 } });
  assert.equal((await fixture.client.call(range, {})).code, RpcCode.ok);
  for (let round = 0; round < 3; round++) {
    const clients = Array.from({ length: 4 }, () => new TestClient(fixture.url));
    for (const client of clients) closeLater(() => client.close());
    const endings = await Promise.all(clients.map((client) => client.call(range, {})));
    const served = clients.filter((_, at) => endings[at]?.code === RpcCode.ok);
    assert.equal(served.length, 2);
    for (const client of served) client.open(range.path);
    await until(() => budget.statistics().requestBytes > 0);
    for (const client of clients) client.close();
    await until(() => budget.pool.connections === 1 && budget.statistics().requestBytes === 0);
  }
});
