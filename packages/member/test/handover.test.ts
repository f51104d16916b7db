/** A leader that must go hands leadership only to a member that responds now. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";

/** With long timeouts the failure detector takes seconds to notice that a member is gone. */
const electionMinMs = 4000;

async function fiveMembers(): Promise<{ cluster: VirtualCluster; lead: VirtualHost; first: VirtualHost }> {
  const timing = { heartbeatMs: 100, electionMinMs, electionMaxMs: 2 * electionMinMs };
  const cluster = await VirtualCluster.started({ names: ["a", "b", "c", "d", "e"], settings: { timing } });
  await cluster.advance(1000);
  const lead = await cluster.leader();
  // Among followers with equal logs, the one with the lowest ID is preferred.
  const [first] = cluster.followers().sort((one, other) => one.id - other.id);
  assert.ok(first);
  return { cluster, lead, first };
}

async function assertWritableWithin(
  cluster: VirtualCluster,
  old: VirtualHost,
  limitMs: number,
): Promise<void> {
  const isReplaced = (): boolean => (cluster.findLeader() ?? old) !== old;
  assert.ok(await cluster.clock.until(isReplaced, limitMs), cluster.describe());
  await cluster.propose((await cluster.leader(old)).name, "after");
}

const departures: Record<string, (cluster: VirtualCluster, host: VirtualHost) => unknown> = {
  "was stopped": (cluster, host) => cluster.run(host.stop()),
  crashed: (_cluster, host) => host.crash(),
  "was partitioned": (cluster, host) => cluster.cutOff(host),
  "is paused": (_cluster, host) => host.pause(),
};

for (const [how, depart] of Object.entries(departures)) {
  test(`a stopping leader does not hand over to a follower that ${how} a moment ago`, async () => {
    const { cluster, lead, first } = await fiveMembers();
    await depart(cluster, first);
    void lead.stop();
    await assertWritableWithin(cluster, lead, 200);
  });

  test(`a leader whose disk stalls does not hand over to a follower that ${how}`, async () => {
    const { cluster, lead, first } = await fiveMembers();
    lead.stallDisk();
    lead.running.propose(text("during")).catch(() => undefined);
    await cluster.advance(100);
    await depart(cluster, first);
    await assertWritableWithin(cluster, lead, electionMinMs / 2);
  });
}

test("a successor that dies during the transfer is replaced by another", async () => {
  const { cluster, lead, first } = await fiveMembers();
  const stop = lead.running.subscribe(({ source, event }) => {
    if (source !== "raft" || event.kind !== "transfer-started") return;
    stop();
    cluster.clock.setTimer(() => first.crash(), 0);
  });
  void lead.stop();
  await assertWritableWithin(cluster, lead, electionMinMs / 2);
  assert.equal(first.isUp, false);
});

test("a leader whose followers have all exited stops without waiting for them", async () => {
  const { cluster, lead } = await fiveMembers();
  for (const host of cluster.followers()) host.kill();
  await cluster.run(lead.stop(), electionMinMs / 2);
});

test("a successor takes over as soon as it has applied the last membership change", async () => {
  const { cluster, lead, first } = await fiveMembers();
  const removed = cluster.followers().find((host) => host !== first) ?? assert.fail();
  // The successor stores the change at once, and its commit index late.
  lead.stallDisk();
  const others = cluster.followers().filter((host) => host !== first);
  for (const host of others) host.stallDisk();
  const removal = lead.running.removeMember(removed.id);
  await cluster.advance(50);
  first.stallDisk();
  for (const host of [lead, ...others]) host.unstallDisk();
  await cluster.run(removal);
  const transfer = lead.running.stepDown({ to: first.id, force: true });
  await cluster.advance(50);
  first.unstallDisk();
  await assertWritableWithin(cluster, lead, 200);
  await cluster.run(transfer);
});
