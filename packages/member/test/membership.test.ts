/** Membership changes: each is one call that completes or is rolled back. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { MemberError, type NewMember } from "../src/index.ts";

function infoOf(host: VirtualHost): NewMember {
  return { id: host.id, name: host.name, addresses: [`${host.name}:7000`] };
}

/** Proposes at whoever can take it, until it is stopped; returns how many were acknowledged. */
function load(cluster: VirtualCluster): () => string[] {
  const acknowledged: string[] = [];
  let count = 0;
  let isOn = true;
  const next = (): void => {
    if (!isOn) return;
    const hosts = cluster.up().filter((host) => host.member !== null);
    const host = cluster.random.pick(hosts);
    const value = `load ${count++}`;
    host.running.propose(text(value)).then(
      () => acknowledged.push(value),
      () => undefined,
    );
    cluster.clock.setTimer(next, 5);
  };
  next();
  return () => {
    isOn = false;
    return acknowledged;
  };
}

async function checkLoad(cluster: VirtualCluster, acknowledged: readonly string[]): Promise<void> {
  const texts = await cluster.converged();
  for (const value of acknowledged) assert.ok(texts.includes(value), `${value} was acknowledged and lost`);
  assert.equal(new Set(texts).size, texts.length);
}

function assertRefused(error: Error, code: string, pattern: RegExp): void {
  assert.ok(error instanceof MemberError);
  assert.equal(error.code, code, error.message);
  assert.match(error.message, pattern);
}

test("a cluster grows from one to five members and shrinks to one again, under load", async () => {
  const cluster = await VirtualCluster.started({
    names: ["a"],
    settings: { limits: { snapshotEntries: 100, catchUpEntries: 10 } },
  });
  const stopLoad = load(cluster);
  const first = cluster.host("a");
  for (const name of ["b", "c", "d", "e"]) {
    const host = cluster.startJoiner(name);
    const config = await cluster.run(first.running.addMember(infoOf(host)));
    assert.ok(config.voters.includes(host.id));
    await cluster.advance(200);
  }
  assert.equal(first.running.members().length, 5);
  for (const name of ["b", "c", "d", "e"]) {
    const host = cluster.host(name);
    const lead = await cluster.leader();
    const config = await cluster.run(lead.running.removeMember(host.id));
    assert.ok(!config.voters.includes(host.id));
    await cluster.advance(1000);
    if (host.isUp) host.kill();
  }
  await checkLoad(cluster, stopLoad());
  assert.deepEqual(
    first.running.history().map(({ version }) => version),
    first.running.history().map((_, position) => position + 1),
  );
});

test("a dead member is replaced in one call, from a follower", async () => {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "before");
  const [dead, caller] = cluster.followers();
  assert.ok(dead && caller);
  dead.crash();
  const fresh = cluster.startJoiner("d");
  await cluster.run(caller.running.replaceMember(dead.id, infoOf(fresh), { by: "operator" }));
  await cluster.advance(500);
  const names = new Set(caller.running.members().map(({ name }) => name));
  assert.ok(names.has("d") && !names.has(dead.name));
  assert.equal(caller.running.history().at(-1)?.config.votersOutgoing.length, 0);
  assert.ok(caller.running.history().some(({ by }) => by === "operator"));
  await cluster.propose("d", "after");
  assert.deepEqual(await cluster.converged(), ["before", "after"]);
});

test("promoting a learner fails, reporting its lag, until it has caught up", async () => {
  const cluster = await VirtualCluster.started({ settings: { limits: { promotionLagMax: 10 } } });
  const lead = await cluster.leader();
  const learner = cluster.startJoiner("d");
  await cluster.run(lead.running.addMember(infoOf(learner), { as: "learner" }));
  await cluster.advance(500);
  cluster.cutOff(learner);
  for (let count = 0; count < 30; count++) await cluster.propose(lead.name, `value ${count}`);
  const error = await cluster.rejection(lead.running.promoteMember(learner.id));
  assertRefused(error, "learner-not-ready", /30 entries behind, at most 10 allowed|no response from it yet/);
  cluster.heal();
  await cluster.converged();
  await cluster.advance(100);
  const config = await cluster.run(lead.running.promoteMember(learner.id));
  assert.ok(config.voters.includes(learner.id));
});

test("an added member that never starts is removed again, and its ID is not reused", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const ghost = cluster.addHost("ghost");
  const error = await cluster.rejection(lead.running.addMember(infoOf(ghost), { timeoutMs: 2000 }));
  assertRefused(error, "rolled-back", /no response from it yet/);
  const { config } = lead.running.status();
  assert.ok(!config.learners.includes(ghost.id) && !config.voters.includes(ghost.id));
  assertRefused(
    await cluster.rejection(lead.running.addMember(infoOf(ghost))),
    "refused",
    /cannot be reused/,
  );
});

test("a removal is rejected if the rest would have no quorum", async () => {
  const cluster = await VirtualCluster.started();
  const [dead, alive] = cluster.followers();
  const lead = await cluster.leader();
  assert.ok(dead && alive);
  dead.crash();
  await cluster.advance(2000);
  assertRefused(
    await cluster.rejection(lead.running.removeMember(alive.id)),
    "unhealthy",
    /needs 2 of 2 voters/,
  );
  await cluster.run(lead.running.removeMember(dead.id));
  assert.equal(lead.running.members().length, 2);
});

for (const moment of ["the caller", "the removed member"]) {
  test(`the survivor of two voters is re-elected after a crash just as ${moment} learns of the removal`, async () => {
    const cluster = await VirtualCluster.started({ names: ["a", "b"] });
    const survivor = await cluster.leader();
    const [removed] = cluster.followers();
    assert.ok(removed);
    survivor.syncMs = 30;
    let isAcknowledged = false;
    survivor.running.removeMember(removed.id).then(
      () => (isAcknowledged = true),
      () => undefined,
    );
    const isKnown = () =>
      moment === "the caller" ? isAcknowledged : removed.running.isRemovedMember(removed.id);
    assert.ok(await cluster.clock.until(isKnown, 5000));
    survivor.crash();
    removed.kill();
    survivor.start();
    assert.equal(await cluster.leader(), survivor);
    await cluster.propose(survivor.name, "after");
  });
}

test("the others elect a leader if only the removed member has learned of the commit before the leader is lost", async () => {
  const cluster = await VirtualCluster.started({ names: ["a", "b", "c", "d"] });
  const lead = await cluster.leader();
  const [removed, ...staying] = cluster.followers();
  assert.ok(removed);
  await cluster.advance(500);
  lead.syncMs = 30;
  const { lastIndex } = lead.running.status();
  lead.running.removeMember(removed.id).catch(() => undefined);
  assert.ok(
    await cluster.clock.until(() => staying.every((one) => one.running.status().lastIndex > lastIndex), 5000),
  );
  for (const host of staying) cluster.cutOneWay(lead, host);
  assert.deepEqual(await cluster.run(removed.running.outcome), { kind: "removed" });
  removed.kill();
  lead.crash();
  assert.ok(staying.includes(await cluster.leader()));
});

test("the last voter cannot be removed", async () => {
  const cluster = await VirtualCluster.started({ names: ["a"] });
  const member = cluster.member("a");
  assertRefused(await cluster.rejection(member.removeMember(member.id)), "not-enough-started", /last voter/);
});

test("adding a member with a removed ID or a duplicate name is rejected", async () => {
  const cluster = await VirtualCluster.started();
  const [gone, other] = cluster.followers();
  const lead = await cluster.leader();
  assert.ok(gone && other);
  await cluster.run(lead.running.removeMember(gone.id));
  gone.kill();
  assertRefused(await cluster.rejection(lead.running.addMember(infoOf(gone))), "refused", /cannot be reused/);
  assertRefused(
    await cluster.rejection(lead.running.addMember(infoOf(other))),
    "member-exists",
    /already in the cluster/,
  );
});

test("a leader that removes itself stops serving, and the others continue", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  await cluster.propose(lead.name, "before");
  const config = await cluster.run(lead.running.removeMember(lead.id));
  assert.ok(!config.voters.includes(lead.id));
  const other = await cluster.leader(lead);
  await cluster.propose(other.name, "after");
  const error = await cluster.rejection(lead.running.propose(text("never"), { timeoutMs: 10_000 }));
  assert.ok(error instanceof MemberError && error.definite);
  lead.kill();
  assert.deepEqual(await cluster.converged(), ["before", "after"]);
});

test("membership changes run one at a time, each waiting for the previous one", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const one = cluster.startJoiner("d");
  const two = cluster.startJoiner("e");
  const first = lead.running.addMember(infoOf(one));
  assertRefused(
    await cluster.rejection(lead.running.addMember(infoOf(two))),
    "change-pending",
    /in progress/,
  );
  await cluster.run(first);
  await cluster.run(lead.running.addMember(infoOf(two)));
  assert.equal(lead.running.members().length, 5);
});

test("an address update reaches every member", async () => {
  const cluster = await VirtualCluster.started();
  const [follower] = cluster.followers();
  assert.ok(follower);
  const moved = { ...infoOf(follower), addresses: ["elsewhere:7001"] };
  await cluster.run(follower.running.updateMember(moved));
  await cluster.converged();
  for (const host of cluster.hosts.values()) {
    assert.deepEqual(
      host.running.members().find(({ id }) => id === follower.id),
      { ...moved, clientUrls: [], awaitsVote: false },
    );
  }
});

test("a membership change either completes after its leader fails, or has no effect", async () => {
  for (let seed = 1; seed <= 6; seed++) {
    const cluster = await VirtualCluster.started({ seed });
    const lead = await cluster.leader();
    const joiner = cluster.startJoiner("d");
    const call = Promise.allSettled([lead.running.addMember(infoOf(joiner), { timeoutMs: 3000 })]);
    await cluster.advance(seed * 3);
    cluster.cutOff(lead);
    const other = await cluster.leader(lead);
    await cluster.propose(other.name, "one");
    cluster.heal();
    const [result] = await cluster.run(call);
    await cluster.advance(1000);
    const members = new Set(other.running.members().map(({ name }) => name));
    if (result.status === "fulfilled") {
      assert.ok(members.has("d"), `seed ${seed}: the added member is missing`);
    } else {
      assert.ok(result.reason instanceof MemberError, String(result.reason));
      if (result.reason.definite)
        assert.ok(!members.has("d"), `seed ${seed}: added despite a definite error`);
    }
    if (!members.has("d")) joiner.kill();
    await cluster.converged();
  }
});

test("a learner can be promoted in the first moment after its start", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const cluster = await VirtualCluster.started({ seed });
    await cluster.propose("a", "before");
    const lead = await cluster.leader();
    const learner = cluster.startJoiner("d");
    learner.kill();
    await cluster.run(lead.running.addMember(infoOf(learner), { as: "learner" }));
    learner.start();
    assert.ok(await cluster.clock.until(() => learner.member !== null, 10_000));
    const config = await cluster.run(lead.running.promoteMember(learner.id));
    assert.ok(config.voters.includes(learner.id));
  }
});

test("a member that requests its own removal gets the response, and reports the removal once", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [leaving] = cluster.followers();
  assert.ok(leaving);
  await cluster.advance(500);
  await cluster.run(leaving.running.removeMember(leaving.id), 500);
  await cluster.advance(3000);
  const told = cluster.events.of("membership", leaving.name).filter(({ event }) => event.step === "removed");
  assert.equal(told.length, 1);
  assert.deepEqual(
    lead.running.status().peers.map(({ role }) => role),
    ["voter", "voter"],
  );
});

test("a learner is promoted even if each progress check directly follows a quorum check", async () => {
  // Both happen every 100 ms with this profile; an election decides how they lie to each other.
  for (let seed = 1; seed <= 12; seed++) {
    const cluster = await VirtualCluster.started({ seed, settings: { profile: "lan" } });
    const lead = (await cluster.leader()).running;
    await cluster.advance(300);
    const { id, name } = cluster.startJoiner("d");
    await cluster.run(lead.addMember({ id, name, addresses: ["d:7000"] }, { as: "voter-later" }));
    assert.ok(
      await cluster.clock.until(() => lead.status().config.voters.includes(id), 3000),
      `seed ${seed}`,
    );
  }
});
