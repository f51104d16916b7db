import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseGrantResponse } from "@quorate/etcd-api";
import { TestClock } from "@quorate/testkit/clock";
import { Caller } from "../src/calls/caller.ts";
import type { Connection } from "../src/index.ts";
import { LeaseHub } from "../src/leases/lease.ts";
import { resolveSettings } from "../src/settings.ts";

test("a refresh of an expired lease fails as lost", async () => {
  const clock = new TestClock();
  /** A member that grants a lease. */
  const unary = () => Promise.resolve(LeaseGrantResponse.create({ id: 7n, ttl: 10 }));
  const dial = () =>
    ({ ready: () => Promise.resolve(), unary, close: () => undefined }) as unknown as Connection;
  const hub = new LeaseHub(new Caller(resolveSettings({ endpoints: ["http://a:2379"], clock, dial }, dial)));
  const lease = await hub.grant({ ttlSeconds: 10 });
  await hub.refresh(lease);
  clock.freeze(10_001);
  assert.equal(lease.isHeld(), false);
  await assert.rejects(hub.refresh(lease), { code: "lease-lost" });
});
