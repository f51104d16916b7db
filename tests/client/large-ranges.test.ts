/**
 * Ranges that one response cannot hold, because of a member's memory budget or a limit on messages.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ClientError, connect, toWireRange, wholeRange } from "@quorate/client";
import { kvService, RangeRequest, SortOrder, SortTarget } from "@quorate/etcd-api";
import { scratch } from "@quorate/testkit";
import { run } from "@quorate/testkit/fixtures/processes";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { onBothServers } from "./both-servers.ts";

test("a map of several times the budget, whose large values follow small ones, can be read in every way", async (context) => {
  const { urls } = await startTestServer(
    await singleSettings({ requestBytesMax: 64 << 10, memoryBudgetBytes: 2 << 20 }),
  );
  await using client = await connect({ endpoints: urls });
  const written = await client.map("m");
  for (let at = 100; at < 300; at++) await written.set(`${at}`, "x".repeat(at < 150 ? 1 : 40_000));
  written.close();
  const prefix = "/quorate/map/";
  assert.equal((await client.map("m")).size, 200);
  const all = await client.getAll(prefix);
  assert.equal(all.length, 200);
  const iterated = [];
  for await (const keyValue of client.iterate({ prefix })) iterated.push(keyValue);
  assert.deepEqual(iterated, all);
  assert.deepEqual(
    await client.getAll(prefix, { sortBy: "modRevision", order: "descending" }),
    all.toReversed(),
  );
  const command = (...args: string[]) => run(context, [...args, "--prefix", "--endpoints", urls.join()]);
  assert.equal((await command("get", prefix, "--print-value-only")).stdout.length, 200);
  const exported = await run(context, ["export", `${scratch(context)}/keys`, "--endpoints", urls.join()]);
  assert.equal(exported.code, 0, exported.stderr.join());
});

test("iterate reads a range of up to one page in one request, which no compaction can fail", async () => {
  const { urls } = await startTestServer(await singleSettings({}));
  await using client = await connect({ endpoints: urls });
  await Promise.all(Array.from({ length: 100 }, (_, at) => client.put(`d/${at}`, new Uint8Array(220_000))));
  for (const options of [{}, { pageSize: 0 }]) {
    let count = 0;
    for await (const _ of client.iterate({ prefix: "d/" }, options))
      if (count++ === 0) await client.compact((await client.put("later", "")).revision);
    assert.equal(count, 100);
  }
});

onBothServers("paged ranges", {}, (start) => {
  test("equal the server's own response, with any order, limit and filter, and survive a compaction", async () => {
    await using cluster = await start();
    await using client = await connect({ endpoints: cluster.endpoints });
    for (let at = 0; at < 14; at++) await client.put(`p/${(at * 7) % 10}`, `${(at * 5) % 17}`);
    const call = (request: RangeRequest) => client.rpc(kvService.methods.range, request);
    const limited = async (request: RangeRequest) => {
      const response = await call(request);
      if (response.kvs.length > 4) throw new ClientError("too-large", "larger than a proxy allows");
      return response;
    };
    const range = toWireRange({ prefix: "p/" });
    const shown = ({ kvs, ...rest }: Awaited<ReturnType<typeof call>>) => [
      rest,
      kvs.map(({ key, value }) => `${key.join()}=${value.join()}`),
    ];
    for (const sortTarget of [SortTarget.KEY, SortTarget.CREATE, SortTarget.MOD, SortTarget.VALUE])
      for (const sortOrder of [SortOrder.ASCEND, SortOrder.DESCEND])
        for (const options of [
          {},
          { limit: 6 },
          { limit: 10, keysOnly: true },
          { minModRevision: 9 },
          { revision: 9 },
        ]) {
          const request = RangeRequest.create({ ...range, sortTarget, sortOrder, ...options });
          assert.deepEqual(shown(await wholeRange(limited, request)), shown(await call(request)));
        }

    let compactions = 0;
    const disturbed = async (request: RangeRequest) => {
      if (request.revision > 0 && compactions++ === 0)
        await client.compact((await client.put("p/", "")).revision);
      return limited(request);
    };
    assert.equal((await wholeRange(disturbed, RangeRequest.create(range))).kvs.length, 11);
  });
});
