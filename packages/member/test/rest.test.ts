/** Members that rest while their cluster is idle. All times are virtual. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { electionTimeoutMs, VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { HostSettings, VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import type { MemberEvent } from "../src/index.ts";

const alarms = ["heartbeat-late", "peer-suspected", "paused", "read-index-slow", "leader-changed"] as const;

function isResting({ events }: VirtualCluster, { name }: VirtualHost): boolean {
  return events.of("rest-started", name).length > events.of("rest-ended", name).length;
}

async function untilResting(cluster: VirtualCluster): Promise<void> {
  const haveAll = (): boolean => cluster.up().every((host) => isResting(cluster, host));
  assert.ok(await cluster.clock.until(haveAll, 5000), cluster.describe());
}

/** A cluster that has just begun to rest, and a count of its events from then on. */
async function resting(settings: HostSettings = {}, seed = 1) {
  const cluster = await VirtualCluster.started({ seed, settings: { restWhenIdle: true, ...settings } });
  await untilResting(cluster);
  const { length } = cluster.events.events;
  const count = (...kinds: readonly (MemberEvent["kind"] | "campaign-started")[]): number =>
    cluster.events.events
      .slice(length)
      .filter(({ sourced }) => kinds.some((kind) => kind === sourced.event.kind)).length;
  const [follower = assert.fail(), other = assert.fail()] = cluster.followers();
  return { cluster, count, follower, other, lead: await cluster.leader() };
}

test("an idle follower runs twice a second, and no member misreads the rest", async () => {
  const { cluster, count, follower } = await resting();
  let iterations = 0;
  follower.running.observeIterations(() => iterations++);
  await cluster.advance(60_100);
  assert.equal(iterations, 120);
  assert.equal(count("rest-ended", ...alarms), 0);
  for (const { running } of cluster.up()) assert.equal(running.health().healthyVoters.length, 3);
});

test("a write ends the rest at any moment without an alarm, and the next rest follows", async () => {
  const { cluster, count } = await resting();
  for (let round = 0; round < 12; round++) {
    await cluster.advance(1000 + 45 * round);
    await cluster.propose("abc"[round % 3] ?? "", `value ${round}`);
    assert.equal(count("rest-ended"), 3 * (round + 1));
    await untilResting(cluster);
  }
  assert.equal(count(...alarms), 0);
});

test("occasional reads and requests keep the rest, and a stream of reads ends it", async () => {
  const { cluster, count, follower, lead } = await resting();
  lead.running.onRequest(async (_peer, bytes) => bytes);
  for (let round = 0; round < 20; round++) {
    await cluster.advance(330);
    for (const { running } of cluster.up()) await cluster.run(running.read(() => undefined));
    await cluster.run(follower.running.request(lead.id, text("renew"), 500));
  }
  assert.equal(count("rest-ended"), 0);
  for (let round = 0; round < 1000; round++) await cluster.run(follower.running.read(() => undefined));
  assert.deepEqual([count("rest-ended"), count("rest-started")], [3, 0]);
  await untilResting(cluster);
});

test("a cluster does not rest while a member has the setting off, or is down", async () => {
  const { cluster, count, follower } = await resting();
  follower.kill();
  await cluster.advance(5000);
  assert.equal(count("rest-ended"), 2);
  follower.start({ restWhenIdle: false });
  await cluster.advance(5000);
  assert.equal(count("rest-started"), 0);
  follower.kill();
  follower.start({ restWhenIdle: true });
  await cluster.advance(5000);
  assert.equal(count("rest-started"), 3);
});

test("an idle cluster notices the silent loss of its leader within 0.8 s", async () => {
  for (let seed = 1; seed <= 12; seed++) {
    const { cluster, count, lead } = await resting({}, seed);
    await cluster.advance(40 * seed);
    if (seed % 2 === 0) lead.pause();
    else cluster.cutOff(lead);
    assert.ok(await cluster.clock.until(() => count("campaign-started") > 0, 800), `seed ${seed}`);
    await cluster.leader(lead);
  }
});

test("an idle cluster reports a silent follower, and a partitioned leader steps down, within 1.2 s", async () => {
  for (const role of ["follower", "lead"] as const) {
    const { cluster, [role]: lost, other } = await resting();
    await cluster.advance(10);
    cluster.cutOff(lost);
    await cluster.advance(1200);
    assert.equal(other.running.status().peers.find(({ id }) => id === lost.id)?.health, "failed");
    assert.equal(lost.running.isLeader, false);
  }
});

test("a broken link between two followers ends the rest, and is reported", async () => {
  const { cluster, count, follower, other } = await resting();
  cluster.cutOneWay(follower, other);
  cluster.cutOneWay(other, follower);
  await cluster.advance(5000);
  assert.deepEqual([count("peer-failed"), count("rest-ended"), count("rest-started")], [2, 3, 0]);
  assert.equal(count("leader-changed"), 0);
});

const requests: Readonly<Record<string, (host: VirtualHost, lead: VirtualHost) => Promise<unknown>>> = {
  write: ({ running }) => running.propose(text("a")),
  read: ({ running }) => running.read(() => undefined),
  "request to the leader": ({ running }, lead) => running.request(lead.id, text("renew"), 500),
  "operator's request": ({ running }) => running.lags(),
};
for (const [kind, send] of Object.entries(requests))
  test(`after one ${kind}, a silent resting leader is noticed within an ordinary election timeout`, async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const { cluster, count, follower, lead } = await resting({}, seed);
      await cluster.advance(60);
      lead.pause();
      send(follower, lead).catch(() => undefined);
      await cluster.advance(electionTimeoutMs);
      assert.ok(count("campaign-started") > 0, `seed ${seed}`);
    }
  });

test("a read at a partitioned resting leader ends on time, and no lease serves it", async () => {
  const { cluster, follower, lead } = await resting({ leaseReads: true });
  await cluster.advance(10);
  cluster.cutOff(lead);
  follower.running.propose(text("a")).catch(() => undefined);
  await cluster.leader(lead);
  assert.ok(lead.running.isLeader && isResting(cluster, lead));
  const read = lead.running.read(() => undefined, { consistency: "lease", timeoutMs: 200 });
  assert.match((await cluster.rejection(read, 330)).message, /no quorum confirmed/);
});

test("periodic timers fire with a heartbeat at rest, and are exact once it ends", async () => {
  const { cluster, follower } = await resting();
  const { periodicTimers } = follower.running;
  const startMs = cluster.clock.now();
  const fired: number[] = [];
  const set = (delayMs: number) =>
    periodicTimers.setTimer(() => fired.push(Math.round((cluster.clock.now() - startMs) / 10) * 10), delayMs);
  for (const delayMs of [100, 700, 900, 1300, 9000]) set(delayMs);
  set(200)();
  const cancel = set(1400);
  await cluster.advance(1100);
  await cluster.propose(follower.name, "a");
  cancel();
  await cluster.advance(10_000);
  assert.deepEqual(fired, [500, 500, 1000, 1300, 9000]);
});

test("a resting leader hands over when it stops, and its rest ends", async () => {
  const { cluster, lead } = await resting();
  await cluster.advance(400);
  await cluster.run(lead.stop());
  assert.ok(cluster.findLeader() !== null && !isResting(cluster, lead));
});
