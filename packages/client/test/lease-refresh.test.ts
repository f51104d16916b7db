import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseGrantResponse } from "@quorate/etcd-api";
import { Caller } from "@quorate/etcd-client/caller";
import { useGivenLease } from "@quorate/etcd-client/given-lease";
import { LeaseHub } from "@quorate/etcd-client/lease";
import { QueueKey } from "@quorate/etcd-client/queue-key";
import { resolveSettings } from "@quorate/etcd-client/settings";
import { TestClock } from "@quorate/testkit/clock";
import type { Connection } from "../src/index.ts";

async function grantedLease() {
  const clock = new TestClock();
  /** A member that grants a lease. */
  const unary = () => Promise.resolve(LeaseGrantResponse.create({ id: 7n, ttl: 10 }));
  const dial = () =>
    ({ ready: () => Promise.resolve(), unary, close: () => undefined }) as unknown as Connection;
  const caller = new Caller(resolveSettings({ endpoints: ["http://a:2379"], clock, dial }, dial));
  const hub = new LeaseHub(caller);
  const lease = await hub.grant({ ttlSeconds: 10 });
  return { clock, caller, hub, lease };
}

test("a refresh of an expired lease fails as lost", async () => {
  const { clock, hub, lease } = await grantedLease();
  await hub.refresh(lease);
  clock.freeze(10_001);
  assert.equal(lease.isHeld(), false);
  await assert.rejects(hub.refresh(lease), { code: "lease-lost" });
});

test("a queue key frees its place once if it is withdrawn while its put has no response", async () => {
  const { clock, caller, lease } = await grantedLease();
  const key = new QueueKey(
    caller,
    useGivenLease(caller, lease, () => false),
    Uint8Array.of(1),
  );
  let freed = 0;
  key.onLeft = () => freed++;
  key.isInDoubt = true;
  clock.freeze(10_001);
  await Promise.all([key.withdraw(true), clock.advance(1000)]);
  assert.equal(freed, 1);
});
