/** Rare heartbeats in an idle group. See "Rest" in the README. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { MessageType, Role } from "../src/index.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";
import { text } from "./member.ts";

const [heartbeatTicks, electionTicks, restTicks, patienceTicks] = [5, 15, 50, 5];
const settings = { preVote: true, checkQuorum: true, heartbeatTicks, electionTicks, restTicks };

const restingOf = (cluster: Cluster): number[] =>
  cluster.up().flatMap(({ id, node }) => (node.isResting ? [id] : []));
const campaignsOf = (cluster: Cluster): number =>
  cluster.up().flatMap((member) => member.eventsOf("campaign-started")).length;

/** A group whose leader 1 has just begun a rest. */
function resting(options: ClusterOptions = {}): Cluster {
  const cluster = new Cluster({ ...options, settings: { ...settings, ...options.settings } });
  if (cluster.settings.readMode === "lease") cluster.outlivePromises();
  cluster.elect(1);
  cluster.tick(restTicks);
  assert.deepEqual(restingOf(cluster), [...cluster.members.keys()]);
  cluster.delivered = [];
  return cluster;
}

/** Ticks until a member other than 1 leads, and returns the number of ticks. */
function ticksToNextLeader(cluster: Cluster): number {
  cluster.get(2).node.setRandomizedElectionTicks(electionTicks);
  cluster.get(3).node.setRandomizedElectionTicks(2 * electionTicks - 1);
  for (let ticks = 1; ticks < 1000; ticks++) {
    cluster.tick(1);
    if ((cluster.leader()?.id ?? 1) !== 1) return ticks;
  }
  return assert.fail("no leader");
}

describe("an idle group", () => {
  test("sends one heartbeat per rest interval, keeps its leader, and needs no tick in between", () => {
    const cluster = resting({ learners: [4] });
    assert.deepEqual(
      cluster.up().map(({ node }) => node.ticksToEvent() - restTicks),
      [0, patienceTicks, patienceTicks, patienceTicks],
    );
    cluster.tick(10 * restTicks);
    assert.equal(cluster.delivered.length, 10 * 3 * 2);
    assert.deepEqual([restingOf(cluster), campaignsOf(cluster)], [[1, 2, 3, 4], 1]);
  });

  test("rests if it has one member", () => {
    const cluster = resting({ voters: [1] });
    cluster.tick(3 * restTicks);
    assert.deepEqual([restingOf(cluster), cluster.get(1).node.ticksToEvent()], [[1], restTicks]);
  });

  test("confirms reads without ending its rest", () => {
    const cluster = resting();
    for (const { id, node } of cluster.up()) {
      cluster.tick(20);
      node.readIndex(id);
      cluster.settle();
    }
    assert.equal(cluster.delivered.filter(({ type }) => type === MessageType.MsgReadIndexResp).length, 2);
    assert.equal(cluster.get(1).eventsOf("read-released").length, 3);
    cluster.tick(restTicks - 1);
    assert.deepEqual(restingOf(cluster), [1, 2, 3]);
  });
});

describe("a rest does not begin", () => {
  const obstacles: Readonly<Record<string, (cluster: Cluster) => unknown>> = {
    "has no restTicks": (cluster) => cluster.reconfigure(4, { restTicks: 0 }),
    "has other restTicks": (cluster) => cluster.reconfigure(4, { restTicks: restTicks + 1 }),
    "does not allow it": (cluster) => cluster.get(4).node.allowRest(false),
    "is down": (cluster) => cluster.get(4).crash(),
    "lacks an entry": (cluster) => {
      cluster.filter = ({ type, to }) => type !== MessageType.MsgApp || to !== 4;
      cluster.propose(1, "a");
    },
  };
  for (const [condition, prepare] of Object.entries(obstacles))
    test(`while a learner ${condition}`, () => {
      const cluster = new Cluster({ settings, learners: [4] });
      cluster.elect(1);
      prepare(cluster);
      cluster.tick(4 * restTicks);
      const heartbeats = cluster.delivered.filter(({ type }) => type === MessageType.MsgHeartbeat);
      assert.ok(heartbeats.length > 0 && heartbeats.every(({ rejectHint }) => rejectHint === 0));
    });

  test("within one interval after an entry", () => {
    const cluster = resting();
    cluster.propose(2, "a");
    cluster.tick(restTicks - 1);
    assert.deepEqual(restingOf(cluster), []);
    cluster.tick(heartbeatTicks + 1);
    assert.deepEqual(restingOf(cluster), [1, 2, 3]);
  });

  test("with an interval that saves no heartbeats", () => {
    assert.throws(() => new Cluster({ settings: { ...settings, restTicks: heartbeatTicks } }), /restTicks/);
  });
});

describe("a rest ends at all members, without an election,", () => {
  const causes: Readonly<Record<string, (cluster: Cluster) => unknown>> = {
    "with a proposal": (cluster) => cluster.get(1).node.propose(text("a")),
    "when the leader stops allowing it": (cluster) => cluster.get(1).node.allowRest(false),
    "when a follower stops allowing it": (cluster) => cluster.get(2).node.allowRest(false),
    "when a learner stops allowing it": (cluster) => cluster.get(4).node.allowRest(false),
    "when a follower's connection breaks": (cluster) => cluster.get(2).node.reportUnreachable(3),
    "when the leader's connection breaks": (cluster) => cluster.get(1).node.reportUnreachable(3),
  };
  for (const [cause, act] of Object.entries(causes))
    test(cause, () => {
      const cluster = resting({ learners: [4] });
      cluster.tick(restTicks - 10);
      act(cluster);
      cluster.settle();
      cluster.tick(1);
      assert.deepEqual(restingOf(cluster), []);
      cluster.tick(4 * restTicks);
      assert.deepEqual([cluster.leader()?.id, campaignsOf(cluster)], [1, 1]);
    });

  test("when a follower does not respond to one heartbeat", () => {
    const cluster = resting();
    cluster.get(3).crash();
    cluster.tick(restTicks + patienceTicks);
    assert.deepEqual([restingOf(cluster), campaignsOf(cluster)], [[], 1]);
  });

  test("when one heartbeat is lost", () => {
    const cluster = resting();
    cluster.isolate(1);
    cluster.tick(restTicks);
    cluster.heal();
    cluster.tick(patienceTicks + 1);
    assert.deepEqual(restingOf(cluster), []);
    cluster.tick(4 * restTicks);
    assert.deepEqual([restingOf(cluster), campaignsOf(cluster)], [[1, 2, 3], 1]);
  });
});

describe("a resting leader", () => {
  test("that is silent is replaced an election timeout after its next heartbeat was due", () => {
    const cluster = resting();
    cluster.isolate(1);
    assert.equal(ticksToNextLeader(cluster), restTicks + patienceTicks + electionTicks - heartbeatTicks);
  });

  test("that is silent is replaced as fast as ever once a single follower ends its rest", () => {
    const cluster = resting();
    cluster.isolate(1);
    cluster.tick(20);
    cluster.get(3).node.allowRest(false);
    cluster.settle();
    assert.equal(ticksToNextLeader(cluster), electionTicks - heartbeatTicks);
  });

  test("steps down when it is partitioned (thesis §6.2)", () => {
    const cluster = resting();
    cluster.isolate(1);
    cluster.tick(restTicks + patienceTicks + 2 * electionTicks, [1]);
    assert.equal(cluster.get(1).node.role, Role.follower);
  });

  test("is not deposed by a candidate that cannot reach it (thesis §4.2.3)", () => {
    const cluster = resting();
    cluster.partition([1], [3]);
    cluster.filter = ({ type, from }) => from !== 3 || type !== MessageType.MsgHeartbeatResp;
    cluster.tick(restTicks - 10);
    cluster.get(3).node.campaign();
    cluster.settle();
    cluster.tick(4 * restTicks);
    assert.deepEqual([cluster.leader()?.id, cluster.get(2).eventsOf("vote-granted").length], [1, 2]);
  });

  test("hands over on request", () => {
    const cluster = resting();
    cluster.get(1).node.transferLeadership(2);
    cluster.settle();
    assert.deepEqual([cluster.leader()?.id, restingOf(cluster)], [2, []]);
  });

  test("has no longer a lease than at other times (thesis §6.4.1)", () => {
    const cluster = resting({ settings: { readMode: "lease" } });
    const { node } = cluster.get(1);
    assert.equal(node.hasLease(), true);
    cluster.isolate(1);
    cluster.get(3).node.allowRest(false);
    cluster.settle();
    assert.ok(ticksToNextLeader(cluster) >= electionTicks);
    assert.deepEqual([node.role, node.isResting, node.hasLease()], [Role.leader, true, false]);
  });
});
