/** An operator's action is rejected if it arrives late, or if the cluster is no longer as the operator saw it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { actionLifetimeMs } from "@quorate/foundation";
import { encodeText } from "@quorate/foundation/bytes";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { MemberError } from "../src/index.ts";

async function started() {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.advance(500);
  const [one, other] = cluster.followers();
  assert.ok(one && other);
  return { cluster, lead, one, other };
}

function assertRejected(error: Error, message: RegExp): void {
  assert.ok(error instanceof MemberError && error.definite, error.stack);
  assert.match(error.message, message);
}

test("a member that is paused at any step of its isolation is not isolated after an error", async () => {
  const outcomes = new Set<string>();
  for (let pauseAfterMs = 0; !outcomes.has("done"); pauseAfterMs++) {
    const { cluster, one, other } = await started();
    const request = other.running.setStatus(one.id, "isolated").then(
      () => "done",
      (error: unknown) => (error instanceof MemberError && error.definite ? "rejected" : "unknown"),
    );
    await cluster.advance(pauseAfterMs);
    one.pause();
    const outcome = await cluster.run(request, 60_000);
    await cluster.advance(actionLifetimeMs);
    one.resume();
    await cluster.advance(1000);
    assert.equal(one.running.isIsolated, outcome === "done", `${outcome}, paused after ${pauseAfterMs} ms`);
    outcomes.add(outcome);
  }
  assert.deepEqual([...outcomes], ["rejected", "unknown", "done"]);
});

test("an isolated member rejects a late reinstatement, and is not reinstated without a deadline", async () => {
  const { cluster, one, other } = await started();
  await cluster.run(other.running.setStatus(one.id, "isolated"));
  const inquire = (more: object) =>
    cluster.network.memory.inquire(
      one.id,
      encodeText(JSON.stringify({ reinstate: one.id, by: "x", ...more })),
    );
  const deadline = one.running.newDeadline();
  await cluster.run(inquire({ deadline: null }));
  await cluster.advance(actionLifetimeMs);
  assert.match((await cluster.rejection(inquire({ deadline }))).message, /expired/);
  await cluster.run(inquire({}));
  assert.ok(one.running.isIsolated);
  await cluster.run(inquire({ deadline: one.running.newDeadline() }));
  assert.equal(one.running.isIsolated, false);
});

test("a request for a paused member is rejected, and does not isolate it when it resumes", async () => {
  const { cluster, one, other } = await started();
  one.pause();
  const error = await cluster.rejection(other.running.setStatus(one.id, "isolated"));
  one.resume();
  await cluster.advance(2000);
  assert.equal(one.running.isIsolated, false);
  assertRejected(error, /did not respond/);
});

test("a step-down and a removal are rejected if another member has become the leader", async () => {
  const { cluster, lead, one, other } = await started();
  const preconditions = { deadline: other.running.newDeadline(), lead: lead.id };
  await cluster.run(lead.running.stepDown({ to: one.id }));
  const { term } = one.running;
  const requests = [
    () => other.running.stepDownIf(preconditions, {}),
    () => other.running.removeMember(one.id, { preconditions }),
    () => other.running.setStatus(one.id, "isolated", { preconditions }),
  ];
  for (const request of requests) assertRejected(await cluster.rejection(request()), /has become the leader/);
  assert.deepEqual([one.running.isLeader, one.running.term, one.running.members().length], [true, term, 3]);
});

test("the leader removes itself under the precondition that it is the leader", async () => {
  const { cluster, lead, one } = await started();
  const preconditions = { deadline: one.running.newDeadline(), lead: lead.id };
  const { voters } = await cluster.run(one.running.removeMember(lead.id, { preconditions }));
  assert.equal(voters.includes(lead.id), false);
});

test("a removal is rejected if a voter has left since it was planned", async () => {
  const { cluster, lead, one, other } = await started();
  const preconditions = { voters: [lead.id, one.id, other.id] };
  await cluster.run(lead.running.removeMember(one.id, { preconditions }));
  const error = await cluster.rejection(other.running.removeMember(other.id, { preconditions }));
  assertRejected(error, /a voter has left/);
});

test("an operator's forced step-down is rejected if the named successor is paused", async () => {
  const { cluster, lead, one } = await started();
  one.pause();
  const error = await cluster.rejection(lead.running.stepDownIf({}, { to: one.id, force: true }));
  one.resume();
  await cluster.advance(2000);
  assertRejected(error, /does not respond/);
  assert.ok(lead.running.isLeader);
});

test("a deadline holds at every member until it passes, or its issuer restarts", async () => {
  const { cluster, one, other } = await started();
  const deadline = one.running.newDeadline();
  await cluster.advance(actionLifetimeMs - 1000);
  for (const { running } of [one, other]) await cluster.run(running.admitAction({ deadline }));
  await cluster.advance(1000);
  for (const { running } of [one, other])
    assertRejected(await cluster.rejection(running.admitAction({ deadline })), /expired/);
  const beforeRestart = one.running.newDeadline();
  one.kill();
  one.start();
  await cluster.clock.until(() => one.member !== null, 5000);
  assertRejected(await cluster.rejection(one.running.admitAction({ deadline: beforeRestart })), /expired/);
});
