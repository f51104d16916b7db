import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type Client, type Hold, op } from "@quorate/client";
import { systemClock } from "@quorate/foundation/system-clock";
import { until } from "@quorate/testkit";
import { makeConsistent, open, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";

const web = { service: "web", address: "127.0.0.1", port: 1, ttlMs: 60_000 };

async function openConsistent(context: TestContext, clock = systemClock) {
  const members = await startMembers(1);
  await makeConsistent(members, "core");
  return open(context, urlsOf(members), { namespace: "core", clock, random: () => 0.5 }).registry;
}

/** Asserts that every part of the hold is valid before `lose` and lost after it. */
async function assertLostBy(client: Client, hold: Hold, lose: () => Promise<unknown>): Promise<void> {
  const { signal, held, throwIfLost } = hold;
  throwIfLost();
  assert.equal((await client.txn().if(held).commit()).succeeded, true);
  await lose();
  await until(() => signal.aborted);
  assert.throws(throwIfLost, { code: "lease-lost" });
  assert.equal((await client.txn().if(held).commit()).succeeded, false);
  await assert.rejects(client.txn().if(held).else(op.put("late", "")).commit(), { code: "lease-lost" });
}

test("Hold: a lock and a leadership are lost when their keys are deleted", async (context) => {
  const { client } = await openConsistent(context);
  for (const hold of [await client.lock("lock"), await client.campaign("election", "a")])
    await assertLostBy(client, hold, () => client.delete(hold.key));
});

test("Hold: a role stays lost after its instance has registered again", async (context) => {
  const registry = await openConsistent(context);
  const registration = await registry.register({ ...web, id: "a", role: "primary" });
  const hold = registration.hold();
  await assertLostBy(registry.client, hold, async () => {
    await registry.client.delete("core/web/a");
    registration.report("warning");
    await until(() => registration.fencingToken > hold.fencingToken);
  });
  assert.equal(registration.hold().fencingToken, registration.fence);
});

test("Hold: a role's throwIfLost throws after a process pause, before any timer runs", async (context) => {
  let pausedMs = 0;
  const registry = await openConsistent(context, { ...systemClock, now: () => systemClock.now() + pausedMs });
  const hold = (await registry.register({ ...web, role: "primary" })).hold();
  pausedMs = web.ttlMs;
  assert.throws(hold.throwIfLost, { code: "lease-lost" });
});

test("Hold: a role's TTL counts from when a heartbeat was sent, however late the response is", async (context) => {
  let passedMs = 0;
  const registry = await openConsistent(context, { ...systemClock, now: () => systemClock.now() + passedMs });
  const registration = await registry.register({ ...web, role: "primary", ttlMs: 600_000 });
  const hold = registration.hold();
  passedMs = 100_000;
  registration.report("passing");
  passedMs += 20_000;
  await until(() => registration.expiresInMs > 500_000);
  assert.ok(registration.expiresInMs <= 580_000, `expires in ${registration.expiresInMs} ms`);
  passedMs += 580_000;
  assert.throws(hold.throwIfLost, { code: "lease-lost" });
});

test("Hold: a registration without a role, or still waiting for it, has none", async (context) => {
  const registry = await openConsistent(context);
  const plain = await registry.register(web);
  assert.throws(() => plain.hold(), { code: "invalid" });
  await registry.register({ ...web, id: "a", role: "primary" });
  const waiting = await registry.register({ ...web, id: "b", role: "primary", inBackground: true });
  assert.throws(() => waiting.hold(), { code: "lease-lost" });
});
