/**
 * A write that may have been applied must not end with a status on which a client sends it again.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { authService, kvService, leaseService, lockService, RpcCode } from "@quorate/etcd-api";
import { indeterminateError, type MemberErrorCode } from "@quorate/member";
import { authKit, loginAs } from "@quorate/testkit/fixtures/server/auth-kit";
import { MeteredConnection } from "@quorate/testkit/fixtures/server/metered-connection";
import { failureOf, ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";
import { memberErrors, rejectionError, toRpcError } from "../src/protocol/error-table.ts";

const { put, deleteRange, txn, range } = kvService.methods;
const timedOut = "14 etcdserver: request timed out";
const key = bytesOf("a1");
const requestPut = put.request.create({ key });

/** The statuses on which etcd's Go client resends a write (retry_interceptor.go), and those on which ours does (calls/status.ts). */
const resent =
  /^(?:1|4|16) |user name is empty|auth store is old|not supported for learner|no leader|leader changed|too many requests|is starting|change rejected/;
/** With its default policy, npm's etcd3 resends any call after these codes (errors.ts). */
const resentByEtcd3 = new Set([1, 2, 4, 8, 10, 13, 14]);

/** Starts a call at a follower, and partitions that as soon as the leader has applied the call. */
async function appliedUnseen<Call>(
  kit: ServerKit,
  begin: (connection: MeteredConnection) => Call,
  timeout = "",
) {
  const follower = kit.followers[0] as TestServer;
  const { member } = kit.leader.storeMember;
  const { appliedIndex } = member;
  const connection = new MeteredConnection(follower, "127.0.0.1:5000");
  connection.timeout = timeout || null;
  const call = begin(connection);
  while (member.appliedIndex === appliedIndex) await kit.time.advance(0.1);
  kit.cutOff(follower);
  return { call, follower };
}

test("a write whose deadline passes after it was applied ends as timed out, and not with DEADLINE_EXCEEDED", async () => {
  const writes: ((connection: MeteredConnection) => { response(): Promise<unknown> })[] = [
    (connection) => connection.begin(put, { key }),
    (connection) => connection.begin(deleteRange, { key }),
    (connection) =>
      connection.begin(txn, { success: [{ request: { case: "requestPut", value: requestPut } }] }),
    (connection) => connection.begin(leaseService.methods.leaseGrant, { ttl: 60 }),
    (connection) => connection.begin(lockService.methods.unlock, { key }),
    (connection) => connection.begin(authService.methods.roleAdd, { name: "role" }),
  ];
  for (const write of writes) {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const { call } = await appliedUnseen(kit, write, "25m");
    assert.equal(await kit.time.run(failureOf(call.response())), timedOut);
  }
});

test("a read, and a call that waits for a lock, end with DEADLINE_EXCEEDED", async () => {
  const kit = await ServerKit.started({ names: ["a", "b", "c"] });
  const { lock } = lockService.methods;
  await kit.leader.call(lock, { name: key });
  const follower = kit.followers[0] as TestServer;
  const connection = new MeteredConnection(follower, "127.0.0.1:5000");
  connection.timeout = "25m";
  const expired = "4 context deadline exceeded";
  assert.equal(await kit.time.run(failureOf(connection.begin(lock, { name: key }).response())), expired);
  kit.cutOff(follower);
  assert.equal(await kit.time.run(failureOf(connection.begin(range, { key }).response())), expired);
});

test("an applied write whose member is partitioned or stops ends with a status that clients do not resend", async () => {
  for (const stops of [false, true]) {
    const kit = await ServerKit.started({ names: ["a", "b", "c"] });
    const { call, follower } = await appliedUnseen(kit, (connection) => connection.begin(put, { key }));
    if (stops) await kit.time.run(follower.storeMember.stop());
    const status = await kit.time.run(failureOf(call.response()));
    assert.match(status, stops ? /^14 etcdserver: server stopped/ : /^14 etcdserver: request timed out/);
    assert.doesNotMatch(status, resent);
  }
});

test("an applied write succeeds although its token is revoked before the response", async () => {
  const kit = await authKit({ names: ["a", "b", "c"] });
  const { leader } = kit;
  const [root, rita] = [await loginAs(leader, "root"), await loginAs(leader, "rita")];
  await kit.time.advance(100);
  const follower = kit.followers[0] as TestServer;
  const { revision } = leader.core;
  const call = follower.begin(put, { key }, rita);
  while (leader.core.revision === revision) await kit.time.advance(0.1);
  kit.cutOff(follower);
  await leader.call(authService.methods.userChangePassword, { name: "rita", password: "new" }, root);
  kit.heal();
  assert.equal((await kit.time.run(call.response)).header?.revision, revision + 1);
  assert.match(await follower.failure(put, { key }, rita), /invalid auth token/);
});

test("every error of a member with an unknown outcome has a status that clients do not resend", () => {
  for (const code of Object.keys(memberErrors) as MemberErrorCode[]) {
    const status = toRpcError(indeterminateError(code, "what happened"));
    assert.equal(status.code, RpcCode.unavailable, code);
    assert.doesNotMatch(`${status.code} ${status.message}`, resent, code);
  }
});

test("an applied transaction without room for its response has a status that not even etcd3 resends", () => {
  const { code, message } = rejectionError("response-too-large");
  assert.doesNotMatch(`${code} ${message}`, resent);
  assert.ok(!resentByEtcd3.has(code));
});
