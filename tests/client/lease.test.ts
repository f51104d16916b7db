/** Leases: renewal, loss and regranting. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type Client, ClientError, type ClientEvent, type Lease } from "@quorate/client";
import { LeaseGrantRequest, leaseService } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import { TestClock } from "@quorate/testkit/clock";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

async function aborted(signal: AbortSignal): Promise<ClientError> {
  if (!signal.aborted) await once(signal, "abort");
  assert.ok(signal.reason instanceof ClientError);
  return signal.reason;
}

/** Resolves when the server has deleted the key. */
async function deleted(client: Client, key: string, startRevision: number): Promise<void> {
  for await (const event of client.watch({ key, startRevision }).events())
    if (event.type === "delete") return;
}

onSimulatedAndEtcd("leases", {}, (test) => {
  test("a renewed lease outlives its TTL and a server restart; an unrenewed one expires", async (rig) => {
    const cluster = await rig.start();
    // The client's clock stops during the restart, which can take longer than the TTL on a busy machine.
    const clock = new TestClock();
    let isRestarting = false;
    const tick = (): void => {
      if (!isRestarting) clock.advanceSync(20);
      cancelTick = rig.clock.setTimer(tick, 20);
    };
    let cancelTick = rig.clock.setTimer(tick, 20);
    rig.after(() => cancelTick());
    await using client = await rig.connect({ endpoints: cluster.endpoints, clock });
    const lease = await client.lease({ ttlSeconds: 2 });
    await client.put("kept", "", { lease });
    const grant = LeaseGrantRequest.create({ ttl: 1 });
    const orphan = await client.rpc(leaseService.methods.leaseGrant, grant);
    const { revision } = await client.put("orphan", "", { lease: orphan.id });
    await deleted(client, "orphan", revision);
    isRestarting = true;
    await cluster.members[0]?.kill();
    await cluster.members[0]?.serve();
    isRestarting = false;
    const again = await client.rpc(leaseService.methods.leaseGrant, grant, { repeatable: true });
    await client.put("orphan", "", { lease: again.id, repeatable: true });
    await deleted(client, "orphan", revision + 2);
    assert.ok(lease.isHeld());
    assert.notEqual(await client.get("kept"), null);
    assert.deepEqual((await client.leaseInfo(lease.id, { withKeys: true })).keys.length, 1);
    // A revocation that failed is sent again by the next call.
    await assert.rejects(lease.revoke({ timeoutMs: 0 }), { code: "timeout" });
    assert.notEqual(await client.get("kept"), null);
    await lease.revoke();
    assert.equal(await client.get("kept"), null);
    await lease.revoke();
    assert.deepEqual(await client.leaseIds(), []);
  });

  test("a lease is reported lost while its server is paused, and replaced when it resumes", async (rig) => {
    const cluster = await rig.start();
    const [member] = cluster.members;
    assert.ok(member !== undefined);
    const events: string[] = [];
    const onEvent = ({ type }: ClientEvent): void => void events.push(type);
    await using client = await rig.connect({ endpoints: cluster.endpoints, onEvent });
    const regranted = Promise.withResolvers<Lease>();
    let tries = 0;
    const lease = await client.lease({
      ttlSeconds: 1,
      onRegrant: async (next, lost) => {
        tries += 1;
        if (tries === 1) throw new Error("not yet");
        assert.equal(lost.id, lease.id);
        await client.put("again", "", { lease: next });
        regranted.resolve(next);
      },
    });
    const resume = member.pause();
    const error = await aborted(lease.signal);
    assert.equal(error.code, "lease-lost");
    assert.throws(() => lease.throwIfLost(), { code: "lease-lost" });
    resume();
    const next = await regranted.promise;
    assert.ok(next.isHeld() && !lease.isHeld());
    assert.ok(events.includes("lease-lost") && events.includes("callback-failed"));
    assert.equal((await client.get("again"))?.lease, next.id);
    await lease.revoke();
    assert.ok(!next.isHeld());
    assert.equal(await client.get("again"), null);
  });

  test("renewal fails over to another member when the current one stops responding", async (rig) => {
    const cluster = await rig.start(3);
    await using client = await rig.connect({ endpoints: cluster.endpoints, random: () => 0 });
    const lease = await client.lease({ ttlSeconds: 4 });
    // The failover needs short elections, so a busy machine can change the leader during this write.
    await client.put("kept", "", { lease, repeatable: true });
    cluster.members[0]?.pause();
    // As long as it would have lasted without a renewal.
    for (let waits = 0; waits < 45; waits += 1) {
      await pause(rig.clock, 100);
      assert.ok(lease.isHeld());
    }
    await using other = await rig.connect({ endpoints: cluster.endpoints.slice(1) });
    assert.notEqual(await other.get("kept"), null);
  });

  test("a revocation that has been sent is not repeated if its ID may be granted again", async (rig) => {
    const proxy = await rig.proxy((await rig.start()).url);
    await using client = await rig.connect({ endpoints: [proxy.url] });
    const revoke = async (options: { id?: bigint }, send: (lease: Lease) => Promise<void>): Promise<void> => {
      const lease = await client.lease({ ttlSeconds: 600, ...options });
      proxy.cutsLeft = 1;
      await send(lease);
    };
    const unknown = { outcome: "unknown" };
    await assert.rejects(
      revoke({ id: 1n }, (lease) => lease.revoke()),
      unknown,
    );
    await assert.rejects(
      revoke({ id: 2n }, ({ id }) => client.revokeLease(id)),
      unknown,
    );
    await revoke({ id: 3n }, ({ id }) => client.revokeLease(id, { repeatable: true }));
    await revoke({}, (lease) => lease.revoke());
  });

  test("a lease's signal aborts when another client revokes it or its own client closes", async (rig) => {
    const cluster = await rig.start();
    await using client = await rig.connect({ endpoints: cluster.endpoints });
    const other = await rig.connect({ endpoints: cluster.endpoints });
    const lease = await client.lease({ ttlSeconds: 1 });
    await other.revokeLease(lease.id);
    assert.equal((await aborted(lease.signal)).code, "lease-lost");
    const theirs = await other.lease({ ttlSeconds: 60, id: 4711n });
    assert.equal(theirs.id, 4711n);
    await other.close();
    assert.equal((await aborted(theirs.signal)).code, "closed");
    await assert.rejects(client.lease({ ttlSeconds: 60, id: 4711n }), { code: "already-exists" });
  });
});
