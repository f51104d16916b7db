/**
 * Users of leases. Each returns when it no longer renews any lease.
 */

import type { Client, Lease } from "@quorate/client";
import { LeaseGrantRequest, LeaseKeepAliveRequest, leaseService } from "@quorate/etcd-api";
import type { Application } from "@quorate/testkit/testbed";
import type { Grant, LeaseLedger } from "./lease-ledger.ts";
import { RenewalLog } from "./renewal-log.ts";

const { leaseGrant, leaseKeepAlive } = leaseService.methods;
/** How long a healed cluster may take to keep a lease alive. */
const recoveryMsMax = 60_000;
const roundingMs = 0.01;

/** Holds leases with the client's keep-alive, and ends each process in one of several ways. */
export async function holdLeases(ledger: LeaseLedger, other: Client): Promise<void> {
  const { round } = ledger;
  const { random } = round;
  const application = round.startApplication("holder");
  const renewals = new RenewalLog(application.clock);
  const client = round.client(application, "app", {
    requestTimeoutMs: random.pick([1000, 3000]),
    dial: renewals.observe(application.clientSeams({}).dial),
  });
  const holdOne = async (): Promise<void> => {
    const held = await acquire(ledger, client, random.between(1, 4));
    if (held === null) return;
    const { lease, grant } = held;
    const ending = random.pick(["revoke", "revoked by another user", "abandon", "abandon"]);
    await rely(ledger, application, held, random.below(6000));
    const ageMs = renewals.ageMs(lease.id);
    const remainingMs = lease.remainingMs();
    if (remainingMs > 0 && ageMs + remainingMs > 1000 * lease.ttlSeconds + roundingMs)
      ledger.fail(
        "XT1",
        `lease ${lease.id} of ${lease.ttlSeconds} s has ${remainingMs} ms left, ${ageMs} ms after its last acknowledged request`,
      );
    await ledger.inspect(other, grant);
    if (ending === "abandon") return;
    ledger.noteRevoking(grant);
    if (ending === "revoke") return revoke(ledger, client, lease, grant);
    if ((await ledger.attempt(other.revokeLease(grant.id))).kind === "ok")
      await ledger.expectGone(other, grant);
    await rely(ledger, application, held, 2000 * grant.ttlSeconds);
  };
  await Promise.all([holdOne(), holdOne()]);
  if (random.chance(700_000)) application.kill();
  else await client.close();
}

/** On a healed cluster, holds leases until one has outlived its time to live, unless one already has. */
export async function proveRenewal(ledger: LeaseLedger): Promise<void> {
  const { round } = ledger;
  const application = round.startApplication("late-holder");
  const client = round.client(application);
  for (
    const endMs = round.nowMs + recoveryMsMax;
    !ledger.hasRenewed && !round.isRolledBack;
    await round.sleep(100)
  ) {
    if (round.nowMs > endMs) return ledger.fail("XT5", "no lease outlives its time to live");
    const held = await acquire(ledger, client, 2);
    if (held !== null) await rely(ledger, application, held, 1500 * held.grant.ttlSeconds, true);
  }
  await client.close();
}

type Held = { readonly lease: Lease; readonly grant: Grant };

async function acquire(ledger: LeaseLedger, client: Client, ttlSeconds: number): Promise<Held | null> {
  const granted = await ledger.attempt(client.lease({ ttlSeconds }));
  if (granted.kind !== "ok") return null;
  const lease = granted.value;
  const grant = ledger.add(lease.id, lease.ttlSeconds, ttlSeconds);
  await ledger.attach(client, grant);
  return { lease, grant };
}

/** Relies on a lease for a while, either on its signal or on its remaining time. Reading the time can abort the signal. */
async function rely(
  ledger: LeaseLedger,
  { clock }: Application,
  { lease, grant }: Held,
  durationMs: number,
  isHealed = false,
): Promise<void> {
  const { round } = ledger;
  const usesSignal = round.random.chance(500_000);
  const stepMs = 100;
  const startMs = round.nowMs;
  while (round.nowMs < startMs + durationMs && (round.isActive || isHealed)) {
    const dueMs = round.nowMs + stepMs;
    await new Promise<void>((resolve) => void clock.setTimer(resolve, stepMs));
    // After a pause of the process, the signal is only as recent as the timer that has just fired.
    const untilMs = usesSignal ? dueMs : round.nowMs + lease.remainingMs();
    if (lease.signal.aborted) {
      if (lease.isHeld()) ledger.fail("XT4", `lease ${lease.id} is held although its signal is aborted`);
      return round.mark("lost");
    }
    ledger.promise(grant, untilMs);
    ledger.hasRenewed ||= dueMs > startMs + 1100 * grant.ttlSeconds;
  }
}

/** Revokes a lease, and tries again after a failure. A lease that is already lost is left to expire. */
async function revoke(ledger: LeaseLedger, client: Client, lease: Lease, grant: Grant): Promise<void> {
  const wasHeld = lease.isHeld();
  let outcome = await ledger.attempt(lease.revoke());
  if (outcome.kind !== "ok") outcome = await ledger.attempt(lease.revoke());
  if (!lease.signal.aborted) ledger.fail("XT4", `the signal of the revoked lease ${lease.id} is not aborted`);
  if (outcome.kind !== "ok" || !wasHeld) return;
  await ledger.expectGone(client, grant);
  await ledger.attach(client, grant);
}

/** Holds a lease with `onRegrant`. Another user revokes it, and on the healed cluster there must be a replacement. */
export async function holdWithRegrant(ledger: LeaseLedger, other: Client): Promise<void> {
  const { round } = ledger;
  const regranted = new Set<bigint>();
  const client = round.client(round.startApplication("regranter"), "app", {
    onEvent: (event) => void (event.type === "lease-regranted" && regranted.add(event.leaseId)),
  });
  const all: Held[] = [];
  let callbacks = 0;
  const onRegrant = async (lease: Lease): Promise<void> => {
    const grant = ledger.add(lease.id, lease.ttlSeconds, 2);
    all.push({ lease, grant });
    callbacks++;
    const isAttached = round.random.chance(800_000) && (await ledger.attach(client, grant));
    callbacks--;
    if (!isAttached) throw new Error("no keys were put");
  };
  const first = await round.insist(() => client.lease({ ttlSeconds: 2, onRegrant }));
  await round.think(round.random.below(round.activeMs));
  await round.insist(() => other.revokeLease(first.id));
  await round.healed;
  for (const endMs = round.nowMs + recoveryMsMax; !round.isRolledBack; await round.sleep(100)) {
    if (round.nowMs > endMs) return ledger.fail("XT5", `the lost lease ${first.id} is not replaced`);
    const held = all.filter(({ lease }) => lease.isHeld() && regranted.has(lease.id));
    if (held.length > 1) ledger.fail("XT4", `lease ${first.id} has ${held.length} replacements at once`);
    const [current] = held;
    if (current === undefined || callbacks > 0) continue;
    round.mark("regranted");
    ledger.noteRevoking(current.grant);
    if ((await ledger.attempt(first.revoke())).kind === "ok") await ledger.expectGone(other, current.grant);
    break;
  }
  await client.close();
}

/** Grants a lease with an ID of its own, renews it with single keep-alives and asks for its remaining time. */
export async function renewByHand(ledger: LeaseLedger): Promise<void> {
  const { round } = ledger;
  const { random } = round;
  const application = round.startApplication("manual");
  const client = round.client(application);
  const id = (BigInt(random.next()) << 30n) + BigInt(random.next()) + 1n;
  const ttl = random.pick([-1, 3, 30, 30]);
  const sentMs = round.nowMs;
  const granted = await ledger.attempt(client.rpc(leaseGrant, LeaseGrantRequest.create({ id, ttl })));
  if (granted.kind !== "ok") return;
  const grant = ledger.add(granted.value.id, granted.value.ttl, ttl);
  if (grant.id !== id) ledger.fail("XT4", `lease ${grant.id} was granted instead of ${id}`);
  ledger.promise(grant, sentMs + 1000 * grant.ttlSeconds);
  await ledger.attach(client, grant);
  const tooLong = await ledger.attempt(client.lease({ ttlSeconds: 9_000_000_001 }), "lease-ttl-too-large");
  if (tooLong.kind === "ok") ledger.fail("XT4", "a lease was granted beyond the longest time to live");
  if (ttl === 30 && round.nowMs < sentMs + 5000) {
    const again = await ledger.attempt(client.lease({ id, ttlSeconds: 2 }), "lease-exists");
    if (again.kind === "ok" && round.nowMs < grant.validUntilMs)
      ledger.fail("XT4", `lease ${id} was granted twice`);
  }
  while (round.isActive) {
    if (random.chance(250_000)) await renew(ledger, application, client, grant);
    else await ledger.inspect(client, grant);
    await round.think(random.below(1000), application);
  }
  await round.healed;
  // Without renewals the remaining time must fall.
  for (const endMs = round.nowMs + recoveryMsMax; !round.isRolledBack; await round.sleep(500)) {
    if (((await ledger.inspect(client, grant)) ?? ttl) < grant.ttlSeconds - 1) break;
    if (round.nowMs > endMs) return ledger.fail("XT3", `the remaining time of lease ${id} does not fall`);
  }
  await checkListing(ledger, client, grant);
  ledger.noteRevoking(grant);
  await round.insist(() => client.revokeLease(id));
  await ledger.expectGone(client, grant);
  await checkListing(ledger, client, grant);
  await renew(ledger, application, client, grant);
}

/**
 * Lets a long lease run down, renews it and moves the leadership at once. The new leader must honour the renewal, whatever
 * checkpoint came before it.
 */
export async function renewBeforeElection(ledger: LeaseLedger): Promise<void> {
  const { round } = ledger;
  const ttl = 20;
  const application = round.startApplication("mover");
  const client = round.client(application, "root");
  const waited = round.think(round.activeMs - 500);
  const granted = await ledger.attempt(client.rpc(leaseGrant, LeaseGrantRequest.create({ ttl })));
  await waited;
  if (granted.kind !== "ok" || !round.isActive) return;
  const grant = ledger.add(granted.value.id, granted.value.ttl, ttl);
  await round.operate(async () => {
    const statuses = await client.maintenance.statuses({ timeoutMs: 300 });
    const target = statuses.find(
      ({ status }) => status?.isLearner === false && status.leader !== status.header?.memberId,
    );
    const leader = statuses.find(
      ({ status }) => status !== null && status.leader === status.header?.memberId,
    );
    const targetId = target?.status?.header?.memberId;
    if (targetId === undefined || leader === undefined) return;
    await renew(ledger, application, client, grant);
    // Checks on the healed cluster do not expect an election.
    if (!round.isActive) return;
    const moved = await round.attempt(
      client.maintenance.moveLeader(targetId, { endpoint: leader.endpoint, once: true }),
    );
    if (moved.kind === "ok") round.mark("renewed before an election");
  });
  await ledger.inspect(client, grant);
}

/** Sends one keep-alive, and records what its response promises. */
export async function renew(
  ledger: LeaseLedger,
  { clock }: Application,
  client: Client,
  grant: Grant,
): Promise<void> {
  const { id, ttlSeconds } = grant;
  const sentMs = ledger.round.nowMs;
  const wasGone = grant.goneAtMs <= sentMs;
  const timeout = new AbortController();
  const cancel = clock.setTimer(() => timeout.abort(), 3000);
  const exchange = async () => {
    const { stream } = await client.rpcDuplex(leaseKeepAlive, { signal: timeout.signal });
    stream.send(LeaseKeepAliveRequest.create({ id }));
    stream.end();
    for await (const response of stream) return response;
    return null;
  };
  const outcome = await ledger.attempt(exchange());
  cancel();
  if (outcome.kind !== "ok" || outcome.value === null) return;
  const { ttl } = outcome.value;
  if (outcome.value.id !== id || (ttl !== 0 && (wasGone || ttl !== ttlSeconds)))
    ledger.fail(
      "XT4",
      `lease ${id} of ${ttlSeconds} s${wasGone ? ", which had ended," : ""} was renewed for ${ttl} s`,
    );
  if (ttl === 0) await ledger.expectGone(client, grant);
  else ledger.promise(grant, sentMs + 1000 * ttl);
}

/** The list of leases is a member's own, so a linearizable read at that member comes first. */
async function checkListing(ledger: LeaseLedger, client: Client, grant: Grant): Promise<void> {
  const { round } = ledger;
  const options = { endpoint: client.endpoint };
  const wasGone = grant.goneAtMs <= round.nowMs;
  const listed = await ledger.attempt(client.get(round.prefix, options).then(() => client.leaseIds(options)));
  if (listed.kind !== "ok") return;
  if (!listed.value.includes(grant.id)) ledger.noteGone(grant);
  else if (wasGone) ledger.fail("XT4", `lease ${grant.id} is listed after its end`);
}
