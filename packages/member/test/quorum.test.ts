/** Quorum loss, isolation, step-down and shutdown: the errors that callers get, and who becomes leader. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { electionTimeoutMs, VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { MemberError } from "../src/index.ts";

function assertCode(error: unknown, code: string, definite: boolean): void {
  assert.ok(error instanceof MemberError);
  assert.deepEqual([error.code, error.definite], [code, definite], error.message);
}

test("until a lost quorum returns, requests fail fast with a definite error and stale reads work", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "before");
  await cluster.converged();
  const [survivor, ...dead] = cluster.up();
  assert.ok(survivor);
  for (const host of dead) host.crash();
  await cluster.clock.until(() => survivor.running.status().hasLostQuorum, 10_000);
  assert.ok(survivor.running.status().hasLostQuorum);
  const beforeMs = cluster.clock.now();
  assertCode(await cluster.rejection(survivor.running.propose(text("x"))), "no-quorum", true);
  assertCode(await cluster.rejection(survivor.running.read(() => 0)), "no-quorum", true);
  assert.equal(cluster.clock.now(), beforeMs, "they failed at once");
  const count = (): number => survivor.machine.texts.length;
  assert.equal(await cluster.run(survivor.running.read(count, { consistency: "stale" })), 1);
  for (const host of dead) host.start();
  await cluster.ready();
  assert.ok(!survivor.running.status().hasLostQuorum);
  await cluster.propose(survivor.name, "after");
  assert.deepEqual(await cluster.converged(), ["before", "after"]);
  assert.equal(cluster.events.of("quorum-regained", survivor.name).length, 1);
});

test("a member names missing voters only while those that respond are no majority", async () => {
  const cluster = await VirtualCluster.started();
  const { running } = cluster.host("a");
  for (const name of "bc") cluster.host(name).crash();
  await cluster.advance(10_000);
  const outages = new Set<string | undefined>();
  cluster.host("b").start();
  await cluster.clock.until(() => {
    outages.add(running.describeOutage()?.split(".")[0]);
    return running.lead !== 0;
  }, 10_000);
  assert.deepEqual([...outages], ["the cluster has no quorum, and needs 1 of b, c", undefined]);
});

test("pending requests fail when quorum loss is detected", async () => {
  const cluster = await VirtualCluster.started();
  const [survivor, ...dead] = cluster.up();
  assert.ok(survivor);
  for (const host of dead) host.crash();
  await cluster.advance(1000);
  const proposal = cluster.rejection(survivor.running.propose(text("x"), { timeoutMs: 60_000 }));
  const read = cluster.rejection(survivor.running.read(() => 0, { timeoutMs: 60_000 }));
  assertCode(await proposal, "no-quorum", true);
  assertCode(await read, "no-quorum", true);
});

test("an isolated member rejects requests, disrupts nobody, and resumes when reconnected", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  lead.running.isolate(true);
  assertCode(await cluster.rejection(lead.running.propose(text("x"))), "isolated", true);
  assertCode(await cluster.rejection(lead.running.read(() => 0)), "isolated", true);
  const [follower] = cluster.followers();
  follower?.running.isolate(true);
  assert.deepEqual([lead.running.lead, follower?.running.lead], [0, 0], "they know of no leader");
  follower?.running.isolate(false);
  const other = await cluster.leader(lead);
  await cluster.propose(other.name, "meanwhile");
  const { term } = other.running.status();
  await cluster.advance(5000);
  lead.running.isolate(false);
  await cluster.advance(1000);
  assert.equal(other.running.status().term, term, "an isolated member that comes back starts no election");
  await cluster.propose(lead.name, "again");
  assert.deepEqual(await cluster.converged(), ["meanwhile", "again"]);
  assert.equal(cluster.events.of("isolated", lead.name).length, 2);
});

test("pending requests settle when their member is isolated", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const proposal = Promise.allSettled([lead.running.propose(text("x"), { timeoutMs: 1000 })]);
  const read = Promise.allSettled([lead.running.read(() => 0, { timeoutMs: 1000 })]);
  lead.running.isolate(true);
  const [[proposed], [wasRead]] = await cluster.run(Promise.all([proposal, read]), 5000);
  assert.ok(proposed.status === "rejected" && wasRead.status === "rejected");
  assertCode(proposed.reason, "no-leader", true);
  assertCode(wasRead.reason, "timeout", true);
});

test("a step-down requested at any member transfers to the named or the best successor", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [target, caller] = cluster.followers();
  assert.ok(target && caller);
  await cluster.advance(500);
  assert.equal(await cluster.run(caller.running.stepDown({ to: target.id })), target.id);
  assert.equal(await cluster.leader(), target);
  assert.notEqual(await cluster.run(target.running.stepDown()), target.id);
  await cluster.propose(lead.name, "after");
});

test("a step-down is quicker than an election", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.advance(500);
  const beforeMs = cluster.clock.now();
  await cluster.run(lead.running.stepDown());
  assert.ok(cluster.clock.now() - beforeMs < electionTimeoutMs / 2);
});

test("leadership is not transferred to a voter that just crashed, and writes continue meanwhile", async () => {
  for (const at of [0, 1]) {
    const cluster = await VirtualCluster.started();
    const lead = await cluster.leader();
    await cluster.advance(500);
    const [dead, living] = [cluster.followers()[at], cluster.followers()[1 - at]];
    assert.ok(dead && living);
    const { id } = dead;
    dead.crash();
    const asked = Promise.all([
      lead.running.planStepDown(),
      lead.running.stepDown().then(
        () => assert.fail("handed over"),
        (error: unknown) => error,
      ),
      lead.running.transferLeadership(id).then(
        () => assert.fail("handed over"),
        (error: unknown) => error,
      ),
    ]);
    await cluster.advance(1);
    const beforeMs = cluster.clock.now();
    await cluster.propose(lead.name, "meanwhile");
    assert.ok(cluster.clock.now() - beforeMs < electionTimeoutMs / 2);
    const [plan, stepDown, transfer] = await cluster.run(asked);
    assert.deepEqual(plan.objections, [`member ${id} does not respond to heartbeats`]);
    assert.equal(plan.to, living.id);
    assertCode(stepDown, "refused", true);
    assertCode(transfer, "unhealthy", true);
  }
});

test("a step-down waits for a successor whose disk is only a moment behind the majority", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [target] = cluster.followers();
  assert.ok(target);
  await cluster.advance(500);
  target.stallDisk();
  await cluster.propose(lead.name, "committed by the others");
  const plan = lead.running.planStepDown(target.id);
  await cluster.advance(30);
  target.unstallDisk();
  assert.deepEqual((await cluster.run(plan)).objections, []);

  target.stallDisk();
  await cluster.propose(lead.name, "and another");
  const done = lead.running.stepDown({ to: target.id }).catch(String);
  await cluster.advance(30);
  target.unstallDisk();
  assert.equal(await cluster.run(done), target.id);
});

test("a leader that has just taken over may step down, before its successor has written its entry", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [target, other] = cluster.followers();
  assert.ok(target && other);
  await cluster.advance(500);
  other.stallDisk();
  await cluster.run(lead.running.stepDown({ to: target.id }));
  const done = target.running.stepDown({ to: other.id }).catch(String);
  await cluster.advance(30);
  other.unstallDisk();
  assert.equal(await cluster.run(done), other.id);
});

test("a step-down is rejected while a follower is unresponsive, unless forced", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [silent, target] = cluster.followers();
  assert.ok(silent && target);
  await cluster.advance(500);
  silent.crash();
  await cluster.advance(1000);
  const error = await cluster.rejection(lead.running.stepDown({ to: target.id }));
  assertCode(error, "refused", true);
  assert.match(error.message, new RegExp(`member ${silent.id} does not respond to heartbeats`));
  assert.equal(await cluster.run(lead.running.stepDown({ to: target.id, force: true })), target.id);
});

test("a step-down is rejected while the successor lags", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { stepDownLagMax: 5 } } });
  const lead = await cluster.leader();
  const [target] = cluster.followers();
  assert.ok(target);
  await cluster.advance(500);
  // Only its log stands still; it goes on answering.
  target.stallDisk();
  for (let count = 0; count < 20; count++) await cluster.propose(lead.name, `value ${count}`);
  const error = await cluster.rejection(lead.running.stepDown({ to: target.id }));
  assertCode(error, "refused", true);
  assert.match(error.message, /\d+ entries behind, at most 5 allowed/);
  target.unstallDisk();
  await cluster.converged();
});

test("a step-down to a non-voter is rejected, even if forced", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  for (const force of [false, true]) {
    const error = await cluster.rejection(lead.running.stepDown({ to: 12_345, force }));
    assertCode(error, "refused", true);
    assert.match(error.message, /not a voter/);
  }
});

test("a stopping leader transfers leadership first, and its pending calls settle", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.advance(500);
  const { term } = lead.running.status();
  const member = lead.running;
  await cluster.run(lead.stop());
  const other = await cluster.leader(lead);
  assert.equal(other.running.status().term, term + 1);
  await cluster.propose(other.name, "after");
  const error = await cluster.rejection(member.propose(text("x")));
  assert.ok(error instanceof MemberError);
  assert.equal(error.code, "stopped");
});

test("a member stops under load, and its disk has what it acknowledged", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const cluster = await VirtualCluster.started({ seed });
    for (const host of cluster.hosts.values()) host.syncMs = 7;
    const [follower] = cluster.followers();
    assert.ok(follower);
    const acknowledged: string[] = [];
    let isOn = true;
    const load = (count: number): void => {
      if (!isOn) return;
      for (const { name, member } of cluster.up()) {
        if (member === null) continue;
        member.propose(text(`${name} ${count}`)).then(
          () => acknowledged.push(`${name} ${count}`),
          () => undefined,
        );
      }
      cluster.clock.setTimer(() => load(count + 1), 3);
    };
    load(0);
    await cluster.advance(50 + seed);
    await cluster.run(follower.stop(), 5000);
    follower.crash();
    await cluster.advance(200);
    follower.start();
    await cluster.advance(300);
    isOn = false;
    const texts = await cluster.converged();
    for (const value of acknowledged) assert.ok(texts.includes(value), value);
  }
});

test("a member completes its shutdown even if its disk fails meanwhile", async () => {
  const cluster = await VirtualCluster.started();
  const [follower] = cluster.followers();
  assert.ok(follower);
  const lead = await cluster.leader();
  lead.running.propose(text("x")).catch(() => undefined);
  await cluster.clock.until(() => follower.disk.stalledCount > 0 || lead.running.status().lastIndex > 3, 100);
  follower.syncMs = 20;
  lead.running.propose(text("y")).catch(() => undefined);
  await cluster.advance(5);
  follower.failDisk(({ kind }) => (kind === "datasync" ? { kind: "error", code: "io" } : null));
  await cluster.run(Promise.allSettled([follower.stop()]), 5000);
});
