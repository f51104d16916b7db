/** Isolating a member on an operator's request: preconditions, persistence and reconnection. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { MemberError } from "../src/index.ts";

function assertRefused(error: Error, code: string, reasons: RegExp): void {
  assert.ok(error instanceof MemberError, error.stack);
  assert.equal(error.code, code, error.message);
  assert.match(error.reasons.join("\n"), reasons);
}

test("a follower isolated via a peer stays isolated across a restart, and reconnects with its data", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [one, other] = cluster.followers();
  assert.ok(one && other);
  await cluster.propose(lead.name, "before");
  await cluster.converged();
  await cluster.run(other.running.setStatus(one.id, "isolated", { by: "somebody" }));
  assert.ok(one.running.isIsolated);
  assert.equal(cluster.events.of("isolated", one.name)[0]?.event.by, "somebody");
  await cluster.propose(lead.name, "meanwhile");
  // A power failure: what was told to the operator was on the disk before.
  one.crash();
  one.start();
  await cluster.clock.until(() => one.member !== null, 10_000);
  assert.ok(one.running.isIsolated);
  await cluster.advance(2000);
  assert.equal(one.running.inspect().commit < lead.running.commitIndex, true, "it heard nothing");
  const { term } = lead.running;
  await cluster.run(other.running.setStatus(one.id, "active"));
  assert.deepEqual(await cluster.converged(), ["before", "meanwhile"]);
  assert.equal(lead.running.term, term, "nobody had to be elected");
  one.kill();
  one.start();
  await cluster.clock.until(() => one.member !== null, 10_000);
  assert.equal(one.running.isIsolated, false);
});

test("a leader hands over before it is isolated, and accepts a direct request to reconnect", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.advance(500);
  await cluster.run(lead.running.setStatus(lead.id, "isolated"));
  assert.ok(lead.running.isIsolated);
  const next = cluster.findLeader();
  assert.ok(next !== null && next !== lead, "there is a leader already");
  await cluster.run(lead.running.setStatus(lead.id, "isolated"));
  await cluster.run(lead.running.setStatus(lead.id, "active"));
  await cluster.propose(lead.name, "again");
  assert.deepEqual(await cluster.converged(), ["again"]);
});

test("isolation that would break the quorum is rejected unless forced, even one member at a time", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [one, other] = cluster.followers();
  assert.ok(one && other);
  await cluster.run(lead.running.setStatus(one.id, "isolated"));
  for (const member of [lead, other]) {
    const refused = await cluster.rejection(lead.running.setStatus(member.id, "isolated"));
    assertRefused(refused, "refused", /1 of 3 voters are left, and 2 are needed.*\n.*does not respond/);
  }
  await cluster.run(other.running.setStatus(other.id, "isolated", { force: true }));
  await cluster.clock.until(() => lead.running.lead === 0, 10_000);
  const alone = cluster.rejection(lead.running.setStatus(lead.id, "isolated"));
  assertRefused(await alone, "refused", /no leader is known/);
  // Who is isolated can still ask for others.
  await cluster.run(other.running.setStatus(one.id, "active"));
  await cluster.run(one.running.setStatus(other.id, "active"));
  await cluster.ready();
  await cluster.propose(one.name, "again");
  assert.deepEqual(await cluster.converged(), ["again"]);
});

test("two concurrent isolation requests do not both succeed", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.advance(500);
  const all = [...cluster.hosts.values()];
  const asked = all.map((host) => host.running.setStatus(host.id, "isolated"));
  await cluster.run(Promise.allSettled(asked));
  assert.equal(all.filter((host) => host.running.isIsolated).length, 1);
  await cluster.ready().catch(() => undefined);
  await cluster.run(lead.running.setStatus(lead.id, "active"));
});

test("a learner that has caught up takes the place of a dead voter in one change", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [dead] = cluster.followers();
  assert.ok(dead);
  dead.crash();
  const joiner = cluster.startJoiner("d");
  await cluster.run(
    lead.running.addMember({ id: joiner.id, name: "d", addresses: ["d:7000"] }, { as: "learner" }),
  );
  await cluster.clock.until(() => joiner.member !== null, 10_000);
  const ownPlace = await cluster.rejection(lead.running.swapMember(joiner.id, joiner.id));
  assert.match(ownPlace.message, /cannot replace itself/);
  const config = await cluster.run(lead.running.swapMember(dead.id, joiner.id));
  assert.ok(config.voters.includes(joiner.id) && !config.voters.includes(dead.id));
  assert.equal(config.voters.length, 3);
});

test("a step-down dry run returns the leader's plan and changes nothing", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [one, other] = cluster.followers();
  assert.ok(one && other);
  await cluster.advance(500);
  const plan = await cluster.run(one.running.planStepDown(other.id));
  assert.deepEqual(plan, { lead: lead.id, to: other.id, objections: [], canForce: true });
  assert.deepEqual(
    [...(await cluster.run(one.running.lags()))].map(([, lag]) => lag),
    [0, 0, 0],
  );
  other.crash();
  await cluster.advance(3000);
  const without = await cluster.run(one.running.planStepDown());
  assert.equal(without.to, one.id);
  assert.match(without.objections.join(), /member \d+ does not respond to heartbeats/);
  const refused = await cluster.rejection(one.running.stepDown());
  assertRefused(refused, "refused", /^member .* does not respond to heartbeats/);
  assert.equal(await cluster.leader(), lead);
});

test("isolation is rejected when there is no leader, unless forced", async () => {
  const cluster = await VirtualCluster.started();
  for (const name of ["b", "c"]) cluster.host(name).kill();
  await cluster.advance(1000);
  const last = cluster.member("a");
  assert.match((await cluster.run(last.planIsolation(last.id))).join(), /^no leader is known/);
  await cluster.run(last.setStatus(last.id, "isolated", { force: true }));
  assert.ok(last.isIsolated);
});

test("an operator's request waits for an election to finish", async () => {
  const cluster = await VirtualCluster.started({ names: ["a", "b", "c", "d", "e"] });
  const [asked] = cluster.followers();
  assert.ok(asked);
  cluster.loses = () => true;
  await cluster.clock.until(() => asked.running.status().lead === 0, 2000);
  const plan = asked.running.planIsolation(asked.id);
  cluster.loses = () => false;
  assert.doesNotMatch((await cluster.run(plan)).join(), /no leader/);
});

test("an isolation that is cancelled at any point of its start can be requested again", async () => {
  for (const afterMs of [2, 5, 10, 20, 40]) {
    const cluster = await VirtualCluster.started();
    const [one] = cluster.followers();
    assert.ok(one);
    await cluster.advance(500);
    const first = one.running.setStatus(one.id, "isolated").catch(() => undefined);
    await cluster.advance(afterMs);
    await cluster.run(Promise.all([first, one.running.setStatus(one.id, "active")]));
    await cluster.run(one.running.setStatus(one.id, "isolated"));
    assert.ok(one.running.isIsolated, `after ${afterMs} ms`);
  }
});
