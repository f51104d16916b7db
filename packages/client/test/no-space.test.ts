/** A write that a member rejects for lack of space. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { PutResponse, RpcCode } from "@quorate/etcd-api";
import { statusError } from "@quorate/etcd-client/status";
import { TestClock } from "@quorate/testkit/clock";
import { type Connection, createClient } from "../src/index.ts";

const failures = {
  full: [RpcCode.resourceExhausted, "etcdserver: mvcc: database space exceeded"],
  down: [RpcCode.unavailable, "No connection established"],
  slow: [RpcCode.unavailable, "etcdserver: request timed out"],
} as const;

/** A client whose endpoints respond as given, beginning with the first. `sent` lists the endpoint of each attempt. */
function clientOf(...members: readonly (keyof typeof failures | "well")[]) {
  const clock = new TestClock();
  const sent: number[] = [];
  const endpoints = members.map((_, at) => `http://m${at}:2379`);
  const dial = (url: string) => {
    const unary = async (): Promise<PutResponse> => {
      const member = members[endpoints.indexOf(url)] ?? assert.fail();
      sent.push(endpoints.indexOf(url));
      if (member === "well") return PutResponse.create();
      throw statusError(failures[member][0], failures[member][1], url);
    };
    return { ready: () => Promise.resolve(), unary, close: () => undefined } as unknown as Connection;
  };
  const client = createClient({ endpoints, clock, random: () => 0, dial });
  return { sent, put: (options = {}) => clock.run(client.put("k", "v", options)) };
}

const noSpace = { code: "no-space", outcome: "refused" };

test("no-space: the write succeeds at another endpoint, which the client then keeps", async () => {
  const { sent, put } = clientOf("full", "down", "well");
  await put();
  await put();
  assert.deepEqual(sent, [0, 1, 2, 2]);
});

for (const last of ["full", "down"] as const) {
  test(`no-space: is reported after one attempt at each endpoint, the last of which is ${last}`, async () => {
    const { sent, put } = clientOf("full", "full", last);
    await assert.rejects(put(), { ...noSpace, message: /quota or a volume/ });
    assert.deepEqual(sent, [0, 1, 2]);
  });
}

test("no-space: does not hide the unknown outcome of a later attempt", async () => {
  const { sent, put } = clientOf("full", "slow", "well");
  await assert.rejects(put(), { code: "timeout", outcome: "unknown" });
  assert.deepEqual(sent, [0, 1]);
});

test("no-space: a call with `once` or `endpoint` goes to no other endpoint", async () => {
  const { sent, put } = clientOf("full", "well");
  await assert.rejects(put({ once: true }), noSpace);
  await assert.rejects(put({ endpoint: "http://m0:2379" }), noSpace);
  assert.deepEqual(sent, [0, 0]);
});
