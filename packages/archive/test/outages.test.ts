/** What docs/guarantees.md promises about an archive, in virtual time. Tests that check a stated time use the default settings. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { archiveKey, automatic, hanging, type Machine, Site, unreachable } from "./site.ts";

type Three = readonly [Machine, Machine, Machine];

const defaults = { autoRecover: true };
const short = { lagMs: 1000, ...automatic };
const leaseMs = automatic.outageLimitMs;

function simulate(archive: Site["archive"], run: (site: Site) => Promise<void>): Promise<void> {
  const site = new Site(Number(process.env["SEED"] ?? 1));
  site.archive = archive;
  return site.run(run);
}

/** Three replicas without disks, which have not started. */
function addReplicas(site: Site, names: string): Three {
  const machines = site.addGroup(names);
  for (const machine of machines) machine.isTemporary = true;
  return machines as Three;
}

/** Starts three replicas that have archived the key `kept`. The leader comes first. */
async function startReplicas(site: Site): Promise<Three> {
  const machines = addReplicas(site, "abc");
  await Promise.all(machines.map((machine) => machine.start()));
  const leader = await site.leaderOf(machines);
  await archiveKey(leader, "kept");
  return [leader, ...machines.filter((one) => one !== leader)] as [Machine, Machine, Machine];
}

/** Waits until a successor has its first snapshot in the archive, and these machines run as its members. */
async function untilSuccessor(site: Site, machines: readonly Machine[]): Promise<void> {
  const isMember = ({ server }: Machine): boolean =>
    site.head.cluster.endsWith(`-${server?.storeMember.member.logAccess.incarnation()}`);
  await site.until(
    () => site.head.generation > 1 && site.head.tip.cluster === site.head.cluster && machines.every(isMember),
    90_000,
  );
}

/** Neither a write nor a linearizable read succeeds, also for a caller that does not require a leader. */
async function assertUnavailable({ client, running }: Machine): Promise<void> {
  const options = { timeoutMs: 500 };
  await assert.rejects(running.storeMember.member.read(() => undefined, options));
  await assert.rejects(client.put("rejected", "v", options));
}

test("the survivor continues after a minute with higher revisions, and the majority joins it when it returns", () =>
  simulate(defaults, async (site) => {
    const [leader, follower, survivor] = await startReplicas(site);
    const resume = survivor.pause();
    leader.link = hanging;
    await site.sleep(3000);
    let revision = 0;
    for (let count = 0; count < 5; count++) ({ revision } = await leader.client.put("lost", "v"));
    for (const machine of [leader, follower]) machine.kill();
    resume();
    const lostAtMs = site.nowMs;
    await untilSuccessor(site, [survivor]);
    const waitedMs = site.nowMs - lostAtMs;
    assert.ok(waitedMs >= 60_000 && waitedMs < 70_000, `${waitedMs} ms`);
    assert.ok((await survivor.client.put("later", "v")).revision > revision);
    leader.link = site.direct;
    for (const machine of [leader, follower]) void machine.start();
    await untilSuccessor(site, [leader, follower]);
    for (const key of ["kept", "later"]) assert.ok(await leader.client.get(key));
  }));

test("new replicas continue a minute after the loss of all data, and lack at most the last 5 s", () =>
  simulate(defaults, async (site) => {
    const old = await startReplicas(site);
    const written: { readonly key: string; readonly revision: number; readonly atMs: number }[] = [];
    for (; written.length < 14; await site.sleep(500)) {
      const key = `key ${written.length}`;
      written.push({ key, revision: (await old[0].client.put(key, "v")).revision, atMs: site.nowMs });
    }
    for (const machine of old) machine.kill();
    const lostAtMs = site.nowMs;
    const next = addReplicas(site, "def");
    await Promise.all(next.map((machine) => machine.start()));
    const waitedMs = site.nowMs - lostAtMs;
    assert.ok(waitedMs >= 60_000 && waitedMs < 70_000, `${waitedMs} ms`);
    const { revision } = await next[0].client.put("later", "v");
    const lost = written.filter(({ key }) => !next[0].keys.includes(`${key}=v`));
    assert.ok(lost.length > 0 && lost.every((one) => one.atMs > lostAtMs - 5000 && one.revision < revision));
  }));

test("an outage of the bucket stops the cluster within 30 s, until the bucket is back", () =>
  simulate(defaults, async (site) => {
    const machines = await startReplicas(site);
    // An idle leader renews its lease only now and then.
    await site.sleep(20_000);
    for (const machine of machines) machine.link = unreachable;
    const beganMs = site.nowMs;
    for (const machine of machines) assert.ok(await machine.accepts("unsaved"));
    await site.sleep(20_000);
    for (const { client } of machines) assert.ok(await client.get("unsaved", { timeoutMs: 1000 }));
    await site.sleep(beganMs + 30_000 - site.nowMs);
    await Promise.all(machines.map(assertUnavailable));
    await site.sleep(50_000);
    for (const machine of machines) machine.link = site.direct;
    await site.sleep(5000);
    for (const { client } of machines) assert.ok(await client.get("unsaved"));
    assert.equal(site.head.generation, 1);
  }));

test("without autoRecover, an outage of the bucket has no effect on members with disks", () =>
  simulate({}, async (site) => {
    const machines = await site.startThree();
    for (const machine of machines) machine.link = unreachable;
    await site.sleep(35_000);
    for (const machine of machines) assert.ok(await machine.accepts("during"));
  }));

test("a cluster that has lost the bucket stops serving before its successor begins", () =>
  simulate(short, async (site) => {
    const first = await site.startAlone();
    await archiveKey(first, "kept");
    first.link = hanging;
    const second = site.add("b");
    void second.start();
    await site.sleep(leaseMs);
    await assertUnavailable(first);
    assert.equal(second.server, null);
    await untilSuccessor(site, [second]);
    await assertUnavailable(first);
    assert.ok(await second.accepts("later"));
  }));

test("a node that reaches only the bucket does not take over from a cluster that serves", () =>
  simulate(short, async (site) => {
    const first = await site.startAlone();
    const second = site.add("b");
    void second.start();
    await site.sleep(4 * leaseMs);
    assert.deepEqual([second.server, site.head.generation, await first.accepts("key")], [null, 1, true]);
  }));

test("an owner whose renewal gets its response only after a takeover does not serve", () =>
  simulate(short, async (site) => {
    const first = await site.startAlone();
    const late = Promise.withResolvers<void>();
    const second = site.add("b");
    first.link = async (request, apply) => {
      if (request.method !== "put" || request.key !== "head") return site.direct(request, apply);
      first.link = hanging;
      const response = await site.direct(request, apply);
      await late.promise;
      return response;
    };
    void second.start();
    await untilSuccessor(site, [second]);
    late.resolve();
    await site.sleep(100);
    await assertUnavailable(first);
  }));

test("an owner that was paused during a takeover acknowledges no write, not even one in progress", () =>
  simulate(short, async (site) => {
    const first = await site.startAlone();
    const { member } = first.running.storeMember;
    const index = member.logAccess.lastIndex();
    const rejected = assert.rejects(first.connect({ requestTimeoutMs: 60_000 }).put("in progress", "v"));
    while (member.logAccess.lastIndex() === index) await site.sleep(0.05);
    const resume = first.pause();
    const second = site.add("b");
    void second.start();
    await untilSuccessor(site, [second]);
    // It learns of the successor only from the rejection of its renewal.
    first.link = (request, apply) => (request.method === "put" ? site.direct : hanging)(request, apply);
    resume();
    await rejected;
    await site.sleep(500);
    await assertUnavailable(first);
  }));

/**
 * Restarts the owners when `claimant` has decided to take over, and has read the head `reads` more times. They renew their lease before
 * its next read, so it must leave the archive to them.
 */
async function returnDuringTakeover(
  site: Site,
  owners: readonly Machine[],
  claimant: Machine,
  reads: number,
) {
  const returned = Promise.withResolvers<void>();
  // A node that waits writes a note after each listing of the notes, and one that has decided does not.
  const decided = new RegExp(`put notes,get head,list notes(,get head){${reads + 1}}$`);
  let requests = "";
  claimant.link = async (request, apply) => {
    requests += `,${request.method} ${request.key.split("/")[0]}`;
    if (decided.test(requests)) {
      const { writeId } = site.head;
      await Promise.all(owners.map((machine) => machine.start()));
      await site.until(() => site.head.writeId !== writeId);
      returned.resolve();
    }
    return site.direct(request, apply);
  };
  for (const machine of owners) machine.kill();
  await returned.promise;
  await site.sleep(leaseMs);
  assert.equal(site.head.generation, 1);
  for (const machine of owners) assert.ok(await machine.accepts("later"));
}

test("an empty node does not restore an archive whose owner has returned since the decision", () =>
  simulate(short, async (site) => {
    const first = await site.startAlone();
    const second = site.add("b");
    void second.start();
    await returnDuringTakeover(site, [first], second, 0);
  }));

test("a survivor does not continue if the majority has returned since the decision", () =>
  simulate(short, async (site) => {
    const [leader, follower, survivor] = await startReplicas(site);
    await archiveKey(survivor, "current");
    await returnDuringTakeover(site, [leader, follower], survivor, 1);
  }));

test("a survivor that is behind the archive continues with the archived writes", () =>
  simulate(short, async (site) => {
    const [leader, follower, survivor] = await startReplicas(site);
    survivor.kill();
    await archiveKey(leader, "missed");
    for (const machine of [leader, follower]) machine.kill();
    void survivor.start();
    await untilSuccessor(site, [survivor]);
    assert.ok(await survivor.client.get("missed"));
  }));

test("an orderly stop archives the last write, although the first request for it is lost", () =>
  simulate(defaults, async (site) => {
    const first = await site.startAlone();
    await first.client.put("last", "v");
    first.link = (request, apply) => {
      first.link = site.direct;
      return unreachable(request, apply);
    };
    await first.stop();
    assert.deepEqual((await site.startAlone("b")).keys, ["last=v"]);
  }));

test("new replicas wait while the bucket is unreachable, and then continue with the data", () =>
  simulate(short, async (site) => {
    for (const machine of await startReplicas(site)) machine.kill();
    const next = addReplicas(site, "def");
    for (const machine of next) machine.link = unreachable;
    for (const machine of next) void machine.start();
    await site.sleep(3 * leaseMs);
    assert.ok(next.every(({ hasData }) => !hasData));
    for (const machine of next) machine.link = site.direct;
    await untilSuccessor(site, next);
    for (const { client } of next) assert.ok(await client.get("kept"));
  }));

test("a node that is the first to reach the bucket after an outage leaves the archive to its owner", () =>
  simulate(short, async (site) => {
    const first = await site.startAlone();
    const second = site.add("b");
    void second.start();
    await site.sleep(leaseMs);
    first.link = unreachable;
    await first.client.put("unsaved", "v");
    // The node sees the owner's last renewal.
    await site.sleep(leaseMs / 4);
    second.link = unreachable;
    await site.sleep(3 * leaseMs);
    for (const machine of [second, first]) {
      machine.link = site.direct;
      await site.sleep(leaseMs / 2);
    }
    assert.equal(site.head.generation, 1);
    assert.ok(await first.client.get("unsaved"));
  }));
