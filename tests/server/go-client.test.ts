/**
 * Calls the server with etcd's Go clientv3 over grpc-go, which estimates bandwidth with pings.
 */

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { buildGoClient, playScene } from "./go-client.ts";

const reason = await buildGoClient();

describe("clientv3", { skip: reason ?? false }, () => {
  const endpoints: string[] = [];
  const size = 32_000_000;

  before(async () => {
    const server = await startTestServer(await singleSettings());
    endpoints.push(...server.urls);
    assert.deepEqual(await playScene("fill", endpoints), { keys: 32 });
  });

  test("reads lists of several and of many megabytes", async () => {
    assert.deepEqual(await playScene("list", endpoints), { some: 4_000_000, all: size });
  });

  test("reads a list as a stream", async () => {
    assert.deepEqual(await playScene("stream", endpoints), { all: size, count: 32 });
  });

  test("reads a snapshot", async () => {
    assert.deepEqual(await playScene("snapshot", endpoints), { isWhole: true });
  });

  test("keeps a lease alive while it reads", async () => {
    assert.deepEqual(await playScene("lease", endpoints), { renewals: 3 });
  });

  test("watches a long history, and what comes after it", async () => {
    assert.deepEqual(await playScene("watch", endpoints), { events: 33, size });
  });
});
