/** Leases through store members: who keeps time, what a renewal means, and what an election does to them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberError } from "@quorate/member";
import { electionTimeoutMs } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import type { StoreMember } from "../src/index.ts";
import { decodeRenewals, encodeStoreRequest } from "../src/peer-requests.ts";

/** How late a revocation may come at most while all is well: one look, and the log. */
const slackMs = 700;

async function remaining(all: StoreCluster, storeMember: StoreMember, id: bigint): Promise<number> {
  return (await all.run(storeMember.leaseTime(id, false))).remainingSeconds;
}

test("a lease that nobody renews is revoked soon after its TTL, with its keys", async () => {
  const all = await StoreCluster.started();
  const beganAtMs = all.nowMs;
  const id = await all.grant(all.follower(), 2);
  await all.put(all.follower(), "key", "value", id);
  await all.cluster.advance(2000 - (all.nowMs - beganAtMs) - 1);
  assert.equal(await all.get(all.follower(), "key", "serializable"), "value");
  await all.cluster.advance(slackMs);
  for (const host of all.cluster.hosts.values()) {
    assert.equal(await all.get(all.on(host), "key", "serializable"), null, host.name);
  }
  assert.ok((all.removedAtMs(id) ?? 0) >= beganAtMs + 2000);
});

test("keep-alives sent to any member keep a lease alive", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 2);
  for (let round = 0; round < 12; round++) {
    await all.cluster.advance(1000);
    const host = [...all.cluster.hosts.values()][round % 3] as VirtualHost;
    const kept = await all.run(all.on(host).keepLeaseAlive(id));
    assert.equal(kept.ttlSeconds, 2, `round ${round}`);
  }
  assert.equal(all.removedAtMs(id), null);
});

test("a keep-alive of an unknown lease returns TTL 0", async () => {
  const all = await StoreCluster.started();
  for (const host of all.cluster.hosts.values()) {
    const kept = await all.run(all.on(host).keepLeaseAlive(12_345n));
    assert.deepEqual(kept, { ttlSeconds: 0, revision: all.on(host).store.revision });
  }
});

test("a negative lease ID is preserved in the log and between members", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 5, -0x7fff_ffff_ffff_fff1n);
  assert.equal((await all.run(all.follower().keepLeaseAlive(id))).ttlSeconds, 5);
  assert.equal(await remaining(all, all.follower(), id), 4);
});

test("a grant with ID 0 gets a unique positive lease ID", async () => {
  const all = await StoreCluster.started();
  const ids = new Set<bigint>();
  for (let count = 0; count < 20; count++) ids.add(await all.grant(all.follower(), 10));
  assert.equal(ids.size, 20);
  for (const id of ids) assert.ok(id > 0n && id < 2n ** 63n);
});

test("a TTL too short to outlast an election is raised", async () => {
  const all = await StoreCluster.started({
    settings: { timing: { electionMinMs: 1000, electionMaxMs: 2000, heartbeatMs: 100 } },
  });
  const response = responseOf(await all.run(all.follower().grantLease(7n, 1)));
  assert.equal(response.kind === "lease-grant" && response.ttlSeconds, 2);
  const again = await all.run(all.follower().grantLease(7n, 1));
  assert.deepEqual(again, { ok: false, code: "lease-exists" });
});

test("time-to-live comes from the leader, lists keys on request, and is −1 for an unknown lease", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 10);
  await all.put(all.follower(), "key", "value", id);
  await all.cluster.advance(4000);
  const time = await all.run(all.follower().leaseTime(id, true));
  assert.equal(time.grantedSeconds, 10);
  assert.equal(time.remainingSeconds, 5);
  assert.equal(time.keys.length, 1);
  const none = await all.run(all.follower().leaseTime(99n, true));
  assert.deepEqual(none, {
    revision: all.follower().store.revision,
    remainingSeconds: -1,
    grantedSeconds: 0,
    keys: [],
  });
});

test("many keep-alives at a follower share one round trip", async () => {
  const all = await StoreCluster.started();
  const ids: bigint[] = [];
  for (let count = 0; count < 50; count++) ids.push(await all.grant(all.follower(), 60));
  const before = all.cluster.events.countOfCore("read-released");
  const follower = all.follower();
  const kept = await all.run(Promise.all([...ids, ...ids].map((id) => follower.keepLeaseAlive(id))));
  assert.ok(kept.every(({ ttlSeconds }) => ttlSeconds === 60));
  assert.ok(all.cluster.events.countOfCore("read-released") - before <= 2);
});

test("a new leader gives every lease its full TTL and an election timeout on top", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 3);
  await all.put(all.follower(), "key", "value", id);
  await all.cluster.advance(2500);
  const old = await all.cluster.leader();
  old.kill();
  await all.cluster.leader(old);
  const sinceMs = all.nowMs;
  await all.cluster.advance(3000 + electionTimeoutMs - 1);
  assert.equal(all.removedAtMs(id), null);
  await all.cluster.advance(slackMs + 100);
  const removedAtMs = all.removedAtMs(id);
  assert.ok(removedAtMs !== null && removedAtMs >= sinceMs + 3000 + electionTimeoutMs - 50);
});

test("with prompt expiry, a new leader revokes a lease as soon as its full TTL has passed", async () => {
  const all = await StoreCluster.started({ store: { promptLeaseExpiry: true } });
  const id = await all.grant(all.follower(), 3);
  await all.cluster.advance(2500);
  const old = await all.cluster.leader();
  old.kill();
  await all.cluster.leader(old);
  await all.cluster.advance(3000 - 50);
  assert.equal(all.removedAtMs(id), null);
  await all.cluster.advance(150);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a partitioned leader revokes no lease, even after it reconnects", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 2);
  const old = await all.cluster.leader();
  all.cluster.cutOff(old);
  const next = await all.cluster.leader(old);
  for (let round = 0; round < 10; round++) {
    assert.equal((await all.run(all.on(next).keepLeaseAlive(id))).ttlSeconds, 2);
    await all.cluster.advance(1000);
  }
  all.cluster.heal();
  await all.cluster.ready();
  for (let round = 0; round < 5; round++) {
    assert.equal((await all.run(all.on(old).keepLeaseAlive(id))).ttlSeconds, 2);
    await all.cluster.advance(1000);
  }
  assert.equal(all.removedAtMs(id), null);
});

test("a partitioned leader does not acknowledge a keep-alive", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 30);
  const old = await all.cluster.leader();
  all.cluster.cutOff(old);
  const error = await all.cluster.rejection(all.on(old).keepLeaseAlive(id, { timeoutMs: 1000 }));
  assert.ok(error instanceof MemberError, error.message);
  // One that waits long enough is answered by the successor when the way is open again.
  const call = all.on(old).keepLeaseAlive(id, { timeoutMs: 10_000 });
  await all.cluster.advance(500);
  all.cluster.heal();
  assert.equal((await all.run(call)).ttlSeconds, 30);
});

test("lease calls that a leader cannot confirm in time are repeated", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 30);
  const old = await all.cluster.leader();
  all.cluster.cutOff(old);
  const call = all.on(old).keepLeaseAlive(id, { timeoutMs: 10_000 });
  await all.cluster.advance(1100);
  all.cluster.heal();
  assert.equal((await all.run(call)).ttlSeconds, 30);
});

test("a leader that was replaced while paused and hears from no peer renews no lease", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 2);
  const old = await all.cluster.leader();
  all.cluster.cutOff(old);
  old.pause();
  await all.cluster.leader(old);
  await all.cluster.advance(1500);
  let renewed = 0;
  old.arrive(() => {
    const call = all.on(old).keepLeaseAlive(id, { timeoutMs: 800 });
    call.then(
      ({ ttlSeconds }) => {
        renewed += ttlSeconds;
      },
      () => undefined,
    );
  });
  old.resume();
  assert.ok(old.running.isLeader, "it knows already");
  await all.cluster.advance(2000);
  assert.equal(renewed, 0);
  assert.notEqual(all.removedAtMs(id), null);
});

test("keep-alives that waited while the process was paused come before any expiry", async () => {
  const all = await StoreCluster.started({ names: ["a"] });
  const host = all.cluster.host("a");
  const id = await all.grant(all.on(host), 2);
  const doomed = await all.grant(all.on(host), 2);
  host.pause();
  let ttlSeconds = -1;
  // It comes while the process sleeps, and waits in the socket.
  host.arrive(() => {
    void all
      .on(host)
      .keepLeaseAlive(id)
      .then((kept) => {
        ttlSeconds = kept.ttlSeconds;
      });
  });
  await all.cluster.advance(30_000);
  host.resume();
  await all.cluster.advance(50);
  assert.equal(ttlSeconds, 2);
  await all.cluster.advance(1900);
  assert.equal(all.removedAtMs(id), null);
  assert.notEqual(all.removedAtMs(doomed), null);
  await all.cluster.advance(1000);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a keep-alive of a lease that is being revoked waits for the revocation, and returns TTL 0", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 2);
  const [one, other] = all.cluster.followers();
  assert.ok(one && other);
  await all.cluster.advance(1900);
  const lead = await all.cluster.leader();
  // Appends reach nobody: heartbeats still confirm the leader, but nothing is committed.
  all.cluster.loses = ({ from, lane }) => from === lead.id && lane === "bulk";
  await all.cluster.advance(1000);
  assert.equal(all.removedAtMs(id), null);
  const calls = [lead, one].map((host) => all.on(host).keepLeaseAlive(id, { timeoutMs: 20_000 }));
  let settled = 0;
  for (const call of calls) void call.finally(() => settled++);
  await all.cluster.advance(300);
  assert.equal(settled, 0);
  all.cluster.loses = () => false;
  for (const { ttlSeconds } of await all.run(Promise.all(calls))) assert.equal(ttlSeconds, 0);
  assert.notEqual(all.removedAtMs(id), null);
});

/**
 * A lease of two seconds that ends while its leader hands over to a member that lacks an entry, and gets none: nothing can be
 * proposed meanwhile.
 */
async function endingDuringTransfer(): Promise<{
  readonly all: StoreCluster;
  readonly id: bigint;
  readonly transfer: Promise<unknown>;
}> {
  const all = await StoreCluster.started();
  const lead = await all.cluster.leader();
  const [behind] = all.cluster.followers();
  assert.ok(behind);
  const id = await all.grant(all.on(lead), 2);
  // Raft abandons a transfer after each election timeout. The lessor must not poll just before the next attempt.
  await all.cluster.advance(1850);
  all.cluster.loses = ({ from, to, lane }) => from === lead.id && to === behind.id && lane === "bulk";
  await all.put(all.on(lead), "key", "value");
  const transfer = lead.running.transferLeadership(behind.id).catch((error: unknown) => error);
  await all.cluster.advance(800);
  assert.equal(all.removedAtMs(id), null, "its revocation is refused");
  return { all, id, transfer };
}

test("a revocation that was rejected during a failed leadership transfer is retried soon", async () => {
  const { all, id, transfer } = await endingDuringTransfer();
  assert.ok((await all.run(transfer)) instanceof MemberError);
  await all.cluster.advance(1000 + slackMs);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a lease that expires during a leadership transfer gets its full TTL from the next leader", async () => {
  const { all, id, transfer } = await endingDuringTransfer();
  all.cluster.loses = () => false;
  assert.equal(typeof (await all.run(transfer)), "number");
  await all.cluster.advance(2000);
  assert.equal(all.removedAtMs(id), null);
  await all.cluster.advance(electionTimeoutMs + slackMs);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a lease that expires while leadership is unconfirmed is still revoked", async () => {
  const all = await StoreCluster.started({ settings: { limits: { readsMax: 1 } } });
  const leader = await all.leader();
  const id = await all.grant(leader, 2);
  await all.cluster.advance(1500);
  // There is always one read that waits, and no room for another.
  let isBusy = true;
  const read = (): void => {
    if (isBusy) void leader.confirm().then(read, read);
  };
  read();
  await all.cluster.advance(1500);
  assert.equal(all.removedAtMs(id), null);
  isBusy = false;
  await all.cluster.advance(slackMs);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a lease that ends just after 12,000 others of its TTL is revoked within a second", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  for (let from = 1; from <= 12_000; from += 3000)
    await all.run(
      Promise.all(Array.from({ length: 3000 }, (_, at) => leader.grantLease(BigInt(from + at), 4))),
    );
  await all.run(leader.grantLease(99_999n, 4));
  await all.cluster.advance(3000);
  let mostUnapplied = 0;
  for (let left = 2000; left > 0; left--) {
    await all.cluster.advance(1);
    const { lastIndex, applied } = leader.member.status();
    mostUnapplied = Math.max(mostUnapplied, lastIndex - applied);
  }
  assert.equal(leader.store.leases.size, 0);
  assert.ok(
    mostUnapplied > 100 && mostUnapplied <= 2010,
    `other writes waited behind ${mostUnapplied} entries`,
  );
});

test("a short lease does not wait behind the expiry of many longer ones", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  await all.run(Promise.all(Array.from({ length: 5000 }, (_, at) => leader.grantLease(BigInt(at + 1), 8))));
  await all.cluster.advance(6000);
  await all.run(leader.grantLease(9999n, 2));
  await all.cluster.advance(1900);
  for (let left = 900; left > 0 && leader.store.leases.lease(9999n) !== null; left--)
    await all.cluster.advance(1);
  assert.equal(leader.store.leases.lease(9999n), null);
  assert.ok(leader.store.leases.size >= 1500, `${leader.store.leases.size} left`);
});

test("with checkpoints, a keep-alive restores the full TTL but an election does not", async () => {
  const all = await StoreCluster.started({ store: { leaseCheckpointMs: 2000 } });
  const idle = await all.grant(all.follower(), 20);
  const kept = await all.grant(all.follower(), 20);
  await all.cluster.advance(15_000);
  assert.equal((await all.run(all.follower().keepLeaseAlive(kept))).ttlSeconds, 20);
  const old = await all.cluster.leader();
  old.kill();
  const next = await all.leader(old);
  await all.cluster.advance(electionTimeoutMs);
  assert.ok((await remaining(all, next, idle)) <= 8);
  assert.ok((await remaining(all, next, kept)) >= 19);
});

test("a cluster that is marked corrupt keeps its leases, and does not fill its log with revocations", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  const id = await all.grant(leader, 2);
  await all.run(leader.execute({ kind: "alarm", action: 1, memberId: 0n, alarm: 2 }));
  // Members announce themselves in the log, too.
  await all.cluster.advance(1000);
  const before = leader.member.commitIndex;
  await all.cluster.advance(10_000);
  assert.equal(leader.member.commitIndex, before);
  assert.equal(all.removedAtMs(id), null);
  await all.run(leader.execute({ kind: "alarm", action: 2, memberId: 0n, alarm: 2 }));
  await all.cluster.advance(1000);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a lease expires even if checkpoints fill the proposal queue at every expiry check", async () => {
  const all = await StoreCluster.started({
    store: { leaseCheckpointMs: 100 },
    settings: { limits: { uncommittedBytesMax: 30 } },
  });
  const leader = await all.leader();
  await all.cluster.advance(1000);
  await all.grant(leader, 3600);
  const id = await all.grant(leader, 2);
  await all.cluster.advance(8000);
  assert.notEqual(all.removedAtMs(id), null);
});

test("checkpoints of successive leaders do not add up to more than a lease's TTL", async () => {
  const all = await StoreCluster.started({ store: { leaseCheckpointMs: 100 } });
  const id = await all.grant(await all.leader(), 2);
  for (let round = 0; round < 15; round++) {
    await all.cluster.advance(150);
    await all.run((await all.leader()).member.stepDown({ force: true }));
  }
  await all.cluster.advance(2000 + electionTimeoutMs + slackMs);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a lease that reuses the ID of a revoked one lasts for its own TTL", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 2);
  responseOf(await all.run(all.follower().execute({ kind: "lease-revoke", id })));
  await all.grant(all.follower(), 60, id);
  await all.put(all.follower(), "key", "value", id);
  await all.cluster.advance(2000 + slackMs);
  assert.equal(await all.get(all.follower(), "key"), "value");
});

test("a lease that reuses the ID of an expired one can be renewed, and expires", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 2);
  await all.cluster.advance(2000 + slackMs);
  await all.grant(all.follower(), 2, id);
  await all.put(all.follower(), "key", "value", id);
  assert.equal((await all.run(all.follower().keepLeaseAlive(id))).ttlSeconds, 2);
  await all.cluster.advance(2000 + slackMs);
  assert.equal(await all.get(all.follower(), "key"), null);
});

test("a leader that has stopped forgets its deadlines, and lists leases by ID", async () => {
  const all = await StoreCluster.started({ names: ["a"] });
  const leader = await all.leader();
  for (const ttlSeconds of [60, 90, 30]) await all.grant(leader, ttlSeconds);
  const byId = leader.store.leases.leases().map(({ id }) => id);
  assert.notDeepEqual(leader.leaseIds(), byId);
  await all.run(leader.stop());
  assert.deepEqual(leader.leaseIds(), byId);
});

test("a follower does not acknowledge a keep-alive that another member forwards to it", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  const id = await all.grant(leader, 10);
  await all.cluster.advance(500);
  const request = encodeStoreRequest({ kind: "renew", ids: [id] });
  const forward = async (from: StoreMember, to: StoreMember) =>
    decodeRenewals(await all.run(from.member.request(to.member.id, request, 1000)));
  assert.deepEqual(await forward(all.follower(), leader), [10]);
  assert.equal(await forward(leader, all.follower()), null);
});
