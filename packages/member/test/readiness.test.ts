/** What a member serves between its start and the moment it has caught up. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { assembleMember, type Member } from "../src/index.ts";

/** Starts a host and calls `use` in the very step in which its member is returned. */
function atStart<Value>(host: VirtualHost, use: (member: Member<number>) => Promise<Value>): Promise<Value> {
  return new Promise((resolve) => {
    host.program = async (settings, seams) => {
      const member = await assembleMember<number>(settings, seams);
      resolve(use(member));
      return member;
    };
    host.start();
  });
}

function staleTexts(host: VirtualHost): Promise<readonly string[]> {
  return atStart(host, (member) => member.read(() => [...host.machine.texts], { consistency: "stale" }));
}

test("the first stale read of a sole voter has the write that it acknowledged before a crash", async () => {
  const cluster = await VirtualCluster.started({ names: ["a"] });
  await cluster.propose("a", "acknowledged");
  cluster.host("a").crash();
  assert.deepEqual(await cluster.run(staleTexts(cluster.host("a"))), ["acknowledged"]);
});

test("without a quorum, the first stale read has the committed entries of the local log", async () => {
  const cluster = await VirtualCluster.started();
  // The second entry carries the commit index of the first to the disk.
  for (const value of ["first", "second"]) await cluster.propose("a", value);
  await cluster.converged();
  for (const host of cluster.up()) host.crash();
  assert.equal((await cluster.run(staleTexts(cluster.host("a"))))[0], "first");
});

async function withPartitionedJoiner(): Promise<{ cluster: VirtualCluster; joiner: VirtualHost }> {
  const cluster = await VirtualCluster.started();
  await cluster.propose("a", "before it was added");
  const joiner = cluster.addHost("d", { join: true, peers: cluster.addresses() });
  const added = { id: joiner.id, name: "d", addresses: ["d:7000"] };
  await cluster.run(cluster.member("a").addMember(added, { as: "learner" }));
  cluster.loses = ({ kind, to }) => kind === "message" && to === joiner.id;
  return { cluster, joiner };
}

test("a joining member holds a stale read until it has the state from before its addition", async () => {
  const { cluster, joiner } = await withPartitionedJoiner();
  const read = staleTexts(joiner);
  await cluster.advance(1000);
  cluster.loses = () => false;
  assert.deepEqual(await cluster.run(read), ["before it was added"]);
});

test("a stale read of a joining member that gets no data times out", async () => {
  const { cluster, joiner } = await withPartitionedJoiner();
  assert.match((await cluster.rejection(staleTexts(joiner))).message, /has not caught up/);
});

test("a joining member without data is never ready, whatever the wait for a quorum", async () => {
  const { cluster, joiner } = await withPartitionedJoiner();
  let isReady = false;
  const ready = atStart(joiner, (member) => member.ready({ quorumWaitMs: 500 })).finally(() => {
    isReady = true;
  });
  await cluster.advance(20_000);
  assert.equal(isReady, false);
  cluster.loses = () => false;
  assert.equal(await cluster.run(ready), true);
  assert.deepEqual(joiner.machine.texts, ["before it was added"]);
});

test("a restarted member is ready when it has caught up, however long that takes", async () => {
  const cluster = await VirtualCluster.started();
  const lead = await cluster.leader();
  const [away] = cluster.followers();
  assert.ok(away);
  away.crash();
  await cluster.run(lead.running.propose(text("missed")));
  // Heartbeats and requests arrive, entries do not.
  cluster.loses = ({ kind, to, lane }) => kind === "message" && to === away.id && lane === "bulk";
  const seen = atStart(away, async (member) => [
    await member.ready({ quorumWaitMs: 500 }),
    ...away.machine.texts,
  ]);
  await cluster.advance(10_000);
  cluster.loses = () => false;
  assert.deepEqual(await cluster.run(seen), [true, "missed"]);
});

for (const fault of ["no quorum", "a leader that it cannot reach"] as const) {
  test(`a member with ${fault} serves stale reads once its quorum wait expires`, async () => {
    const cluster = await VirtualCluster.started();
    const [host] = cluster.followers();
    assert.ok(host);
    host.crash();
    for (const other of cluster.up()) {
      if (fault === "no quorum") other.crash();
      else cluster.cutOneWay(host, other);
    }
    const ready = atStart(host, (member) => member.ready({ quorumWaitMs: 500 }));
    assert.equal(await cluster.run(ready, 3000), false);
  });
}

test("a sole voter that restarts from a snapshot does not wait for an election timeout", async () => {
  const cluster = await VirtualCluster.started({
    names: ["a"],
    settings: { limits: { snapshotAgeMs: 200 } },
  });
  await cluster.propose("a", "stored");
  await cluster.advance(1000);
  const host = cluster.host("a");
  host.crash();
  await cluster.run(atStart(host, () => Promise.resolve()));
  await cluster.advance(100);
  assert.equal(cluster.findLeader(), host);
});
