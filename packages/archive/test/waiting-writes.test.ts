/** With automatic recovery, writes wait while the archive is further behind than its lag. */

import assert from "node:assert/strict";
import { describe } from "node:test";
import { ClientError } from "@quorate/client";
import { LeaseGrantRequest, leaseService } from "@quorate/etcd-api";
import { guarantee, hanging, type Machine, type Site, scenario, unreachable } from "./site.ts";

const lagMs = 5000;

/** Puts a key every 200 ms through each machine, and returns when each was acknowledged. */
async function keepWriting(site: Site, machines: readonly Machine[], forMs: number) {
  const acknowledged: { readonly key: string; readonly atMs: number; readonly tookMs: number }[] = [];
  const endMs = site.nowMs + forMs;
  const write = async (machine: Machine): Promise<void> => {
    for (; site.nowMs < endMs; await site.sleep(200)) {
      const [key, startMs] = [`${machine.name}/${site.nowMs}`, site.nowMs];
      if (await machine.accepts(key))
        acknowledged.push({ key, atMs: site.nowMs, tookMs: site.nowMs - startMs });
      else acknowledged.push({ key: "", atMs: site.nowMs, tookMs: site.nowMs - startMs });
    }
  };
  await Promise.all(machines.map(write));
  return acknowledged;
}

async function lostSpanMs(site: Site, writes: Awaited<ReturnType<typeof keepWriting>>): Promise<number> {
  const { keys } = await site.replay();
  const times = writes.filter(({ key }) => key !== "" && !keys.includes(`${key}=v`)).map(({ atMs }) => atMs);
  assert.ok(times.length > 0);
  return Math.max(...times) - Math.min(...times);
}

function delayBucket(site: Site, machines: readonly Machine[], delayMs: (key: string) => number): void {
  for (const machine of machines)
    machine.link = async (request, apply) => {
      await site.sleep(delayMs(request.key));
      return apply();
    };
}

describe("writes with automatic recovery", () => {
  for (const [fault, link] of Object.entries({ "rejects requests": unreachable, hangs: hanging }))
    scenario(
      `the writes that the archive lacks span at most the lag while the bucket ${fault}`,
      async (site) => {
        site.archive = { autoRecover: true };
        const machines = await site.startThree();
        for (const machine of machines) machine.link = link;
        const writes = await keepWriting(site, machines, 20_000);
        assert.ok((await lostSpanMs(site, writes)) <= lagMs);
      },
    );

  guarantee("a follower that restarts during an outage does not count the lag afresh", async (site) => {
    site.archive = { autoRecover: true, outageLimitMs: 120_000 };
    const machines = await site.startThree();
    const [leader, follower] = machines;
    leader.link = (request, apply) =>
      request.key.startsWith("log/") ? unreachable(request, apply) : site.direct(request, apply);
    const before = await keepWriting(site, [leader], 6000);
    await follower.stop();
    await follower.start();
    await follower.client.get("any");
    const after = await keepWriting(site, [follower], 3000);
    assert.ok((await lostSpanMs(site, [...before, ...after])) <= lagMs);
  });

  scenario("a leader whose disk has stalled counts the lag from the commit of a write", async (site) => {
    site.archive = { autoRecover: true, lagMs: 1000 };
    const [leader, follower] = await site.startThree();
    leader.link = (request, apply) =>
      request.key.startsWith("log/") ? unreachable(request, apply) : site.direct(request, apply);
    const endStall = leader.stallDisk();
    const before = await keepWriting(site, [follower], 600);
    endStall();
    const after = await keepWriting(site, [leader], 1500);
    assert.ok(before.every(({ key }) => key !== ""));
    assert.ok((await lostSpanMs(site, [...before, ...after])) <= 1000);
  });

  guarantee(
    "a write fails definitely at its timeout, and reads, renewals and releases go on",
    async (site) => {
      site.archive = { autoRecover: true };
      const machines = await site.startThree();
      const { client } = machines[1];
      const [kept, released] = [
        await client.mutex("kept").acquire(),
        await client.mutex("released").acquire(),
      ];
      const lock = await client.lock("lock");
      for (const machine of machines) machine.link = unreachable;
      await keepWriting(site, machines, lagMs);
      for (const machine of machines) {
        const startMs = site.nowMs;
        const error: unknown = await machine.client
          .put("late", "v", { timeoutMs: 3000 })
          .catch((e: unknown) => e);
        assert.ok(error instanceof ClientError);
        assert.deepEqual([error.code, error.outcome, error.isTransient], ["unavailable", "refused", true]);
        assert.match(error.message, /the archive is behind/);
        assert.ok(site.nowMs - startMs > 2500);
      }
      await released.release();
      await lock.release();
      assert.equal(await client.mutex("released").isLocked(), false);
      assert.deepEqual(await client.getAll("lock/"), []);
      assert.equal(await client.get("late"), null);
      assert.equal(kept.signal.aborted, false);
      const waiting = client.put("waiting", "v");
      await site.sleep(500);
      for (const machine of machines) machine.link = site.direct;
      await waiting;
    },
  );

  guarantee("steady writes do not wait for a bucket that takes 400 ms per request", async (site) => {
    site.archive = { autoRecover: true };
    const machines = await site.startThree();
    delayBucket(site, machines, () => 400);
    const writes = await keepWriting(site, machines, 30_000);
    assert.ok(writes.every(({ tookMs }) => tookMs < 100));
  });

  scenario("steady writes do not wait for the upload of a large snapshot", async (site) => {
    site.archive = { autoRecover: true, retentionMs: 10_000 };
    const leader = await site.startAlone();
    for (let count = 0; count < 5; count++)
      await leader.client.put(`large/${count}`, Buffer.alloc(1_000_000));
    const slowParts: string[] = [];
    delayBucket(site, [leader], (key) => (key.startsWith("parts/") && slowParts.push(key) > 0 ? 4000 : 50));
    const writes = await keepWriting(site, [leader], 25_000);
    assert.ok(slowParts.length >= 2);
    assert.ok(writes.every(({ tookMs }) => tookMs < 100));
  });

  scenario("the first write after an idle time or a change of the leader does not wait", async (site) => {
    site.archive = { autoRecover: true };
    const machines = await site.startThree();
    delayBucket(site, machines, () => 400);
    for (const machine of machines) {
      await site.sleep(20_000);
      assert.ok((await keepWriting(site, [machine], 1)).every(({ tookMs }) => tookMs < 100));
    }
    await site.sleep(20_000);
    await machines[0].running.storeMember.member.transferLeadership(
      machines[1].running.storeMember.member.id,
    );
    assert.ok((await keepWriting(site, machines, 10_000)).every(({ tookMs }) => tookMs < 100));
  });

  scenario("without automatic recovery, the bucket delays no write", async (site) => {
    const leader = await site.startAlone();
    leader.link = unreachable;
    const writes = await keepWriting(site, [leader], 10_000);
    assert.ok(writes.every(({ tookMs }) => tookMs < 100));
    await leader.client.mutex("long", { ttlSeconds: 300 }).acquire();
    assert.equal(await leader.client.counter("ids").next(), 1);
  });
});

for (const disk of ["lost", "kept"])
  scenario(
    `a recovery gives a lease its full TTL, because it may have lost a renewal (a survivor's disk is ${disk})`,
    async (site) => {
      site.archive = { autoRecover: true };
      const machines = site.addGroup("abc");
      for (const { flags } of machines)
        flags.set("enable-lease-checkpoint", "true").set("lease-checkpoint-interval", "100s");
      await Promise.all(machines.map((machine) => machine.start()));
      const leader = await site.leaderOf(machines);
      const survivor = machines.find((one) => one !== leader) ?? assert.fail();
      const { id } = await leader.client.rpc(
        leaseService.methods.leaseGrant,
        LeaseGrantRequest.create({ ttl: 600 }),
      );
      const checkpointOf = ({ running }: Machine): number | undefined =>
        [...running.storeMember.store.leases.leases()].find((one) => one.id === id)?.remainingTtlSeconds;
      await site.until(() => (checkpointOf(survivor) || 600) < 550, 300_000);
      await survivor.client.maintenance.waitForArchive();
      for (const machine of machines) machine.kill();
      if (disk === "lost") await survivor.wipe();
      void survivor.start();
      await site.until(
        () =>
          site.head.generation === 2 &&
          survivor.server !== null &&
          site.head.tip.cluster === site.head.cluster,
        200_000,
      );
      assert.equal(checkpointOf(survivor), 0);
    },
  );
