/** How long the client considers a lease held, on a manual clock. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseExpiry, sharedMomentMs } from "@quorate/etcd-client/lease-expiry";
import { TestClock } from "@quorate/testkit/clock";
import { ClientError } from "../src/index.ts";

function hold(ttlSeconds = 9): { clock: TestClock; expiry: LeaseExpiry; told: string[] } {
  const clock = new TestClock();
  const told: string[] = [];
  const expiry = new LeaseExpiry(1n, ttlSeconds, clock.now(), clock, {
    onDue: () => told.push(`due ${clock.now()}`),
    onSilence: () => told.push(`silence ${clock.now()}`),
    onLost: () => told.push(`lost ${clock.now()}`),
  });
  return { clock, expiry, told };
}

test("a renewal is due after a third of the TTL, counted from when the last one was sent", () => {
  const { clock, expiry, told } = hold();
  clock.advanceSync(3_000);
  assert.deepEqual(told, ["due 3000"]);
  expiry.sent();
  clock.advanceSync(1_000);
  expiry.answered(9);
  assert.equal(expiry.remainingMs(), 8_000);
  clock.advanceSync(2_000);
  assert.deepEqual(told, ["due 3000", "due 6000"]);
});

test("a lease is lost after exactly one TTL without a response", () => {
  const { clock, expiry, told } = hold();
  clock.advanceSync(8_999);
  assert.equal(expiry.signal.aborted, false);
  clock.advanceSync(1);
  assert.ok(expiry.signal.aborted);
  assert.ok(expiry.signal.reason instanceof ClientError);
  assert.equal(expiry.signal.reason.code, "lease-lost");
  assert.deepEqual(told, ["due 3000", "lost 9000"]);
  assert.equal(clock.timers, 0);
});

test("a lease is lost on time if its stream ends during a renewal, and no other opens", () => {
  const { clock, expiry, told } = hold();
  clock.advanceSync(3_000);
  expiry.sent();
  expiry.unanswered();
  clock.advanceSync(6_000);
  assert.deepEqual(told, ["due 3000", "lost 9000"]);
});

test("after a process pause, an expired lease reads as lost before any timer has run", () => {
  const { clock, expiry, told } = hold();
  clock.freeze(9_000);
  assert.equal(expiry.remainingMs(), 0);
  assert.ok(expiry.signal.aborted);
  assert.deepEqual(told, ["lost 9000"]);
});

test("a response that was delayed by a pause does not revive a lost lease", () => {
  const { clock, expiry } = hold();
  clock.advanceSync(3_000);
  expiry.sent();
  clock.freeze(7_000);
  expiry.answered(9);
  assert.ok(expiry.signal.aborted);
});

test("a renewal without a response is reported once, in time to try another member", () => {
  const { clock, expiry, told } = hold();
  clock.advanceSync(3_000);
  expiry.sent();
  clock.advanceSync(1_499);
  assert.deepEqual(told, ["due 3000"]);
  clock.advanceSync(1);
  assert.deepEqual(told, ["due 3000", "silence 4500"]);
  expiry.unanswered();
  expiry.sent();
  clock.advanceSync(100);
  expiry.answered(9);
  assert.equal(expiry.remainingMs(), 8_900);
});

test("a response with TTL 0 marks the lease as lost", () => {
  const { clock, expiry, told } = hold();
  clock.advanceSync(3_000);
  expiry.sent();
  expiry.answered(0);
  assert.deepEqual(told, ["due 3000", "lost 3000"]);
});

test("a released lease emits no event and leaves no timer", () => {
  const { clock, expiry, told } = hold();
  expiry.release(new ClientError("closed", "given back"));
  clock.advanceSync(20_000);
  assert.ok(expiry.signal.aborted);
  assert.deepEqual(told, []);
  assert.equal(clock.timers, 0);
});

test("many leases are renewed at a few shared moments, slightly early and never late", () => {
  const clock = new TestClock();
  const dueAtMs = new Map<LeaseExpiry, number>();
  const owner = {
    hasManyLeases: true,
    onDue: (expiry: LeaseExpiry) => dueAtMs.set(expiry, clock.now()),
    onSilence: () => assert.fail("no renewal was sent"),
    onLost: () => assert.fail("no TTL has passed"),
  };
  const leases = Array.from({ length: 1_000 }, (_, at) => {
    clock.advanceSync(1);
    return new LeaseExpiry(BigInt(at), 15, clock.now(), clock, owner);
  });
  clock.advanceSync(5_000);
  assert.deepEqual([...new Set(dueAtMs.values())], [5_000, 5_250, 5_500, 5_750, 6_000]);
  for (const lease of leases) {
    const afterMs = (dueAtMs.get(lease) ?? 0) - lease.heldSinceMs;
    assert.ok(afterMs > 4_750 && afterMs <= 5_000, `due after ${afterMs} ms`);
  }
});

test("a group of renewals spans a quarter of a second at most, so that it fits a member's rate limit", () => {
  for (const ttlMs of [15_000, 300_000, 3_600_000]) {
    const times = Array.from({ length: 2_000 }, (_, at) => ttlMs + at);
    const groups = Map.groupBy(times, (atMs) => sharedMomentMs(atMs, ttlMs));
    assert.equal(Math.max(...Array.from(groups.values(), ({ length }) => length)), 250);
  }
});

test("a lost lease names the event loop only if a stall has used up the time for its renewal", () => {
  const blocked = /event loop was blocked.* at least \d+ ms.*ttlSeconds/;
  const messageAfter = (events: (held: ReturnType<typeof hold>) => void): string => {
    const held = hold();
    events(held);
    held.clock.advanceSync(9_000);
    return (held.expiry.signal.reason as ClientError).message;
  };
  const beyondTtl = messageAfter(({ clock }) => clock.freeze(10_000));
  assert.match(beyondTtl, blocked);
  const untilJustBefore = messageAfter(({ clock, expiry }) => {
    clock.freeze(8_990);
    clock.advanceSync(1);
    expiry.sent();
  });
  assert.match(untilJustBefore, blocked);
  const atEndOfOutage = messageAfter(({ clock }) => {
    clock.advanceSync(8_900);
    clock.freeze(20_000);
  });
  assert.doesNotMatch(atEndOfOutage, /event loop/);
  const beforeLastRenewal = messageAfter(({ clock, expiry }) => {
    clock.freeze(8_000);
    clock.advanceSync(1);
    expiry.sent();
    expiry.answered(9);
  });
  assert.doesNotMatch(beforeLastRenewal, /event loop/);
});
