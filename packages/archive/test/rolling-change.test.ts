/** Rolling changes of the settings: a wrong one stops at its first member, and a right one takes effect. */

import assert from "node:assert/strict";
import { untilCurrent } from "@quorate/daemon";
import { type BucketLink, MemoryBucket } from "@quorate/testkit/memory-bucket";
import { ArchiveError, type ArchiveErrorCode } from "../src/archive-error.ts";
import { archiveKey, automatic, hanging, type Machine, type Site, scenario, unreachable } from "./site.ts";

const recovering = { lagMs: 1000, ...automatic };
const leaseMs = automatic.outageLimitMs;
const [one, two] = ["1".repeat(32), "2".repeat(32)];

/** A link that rejects one method, or all. */
function rejecting(site: Site, code: ArchiveErrorCode, method?: string): BucketLink {
  return (request, apply) =>
    request.method === (method ?? request.method)
      ? Promise.reject(new ArchiveError(code, `the provider's ${code}`))
      : site.direct(request, apply);
}

async function restart(machine: Machine, change: Partial<Machine> = {}): Promise<void> {
  await machine.stop();
  await Object.assign(machine, change).start();
}

async function isReady(machine: Machine): Promise<boolean> {
  return (await machine.probe("/readyz")).status === 200;
}

function leadAt(leader: Machine, next: Machine): Promise<unknown> {
  return leader.running.storeMember.member.transferLeadership(next.running.storeMember.member.id);
}

async function bucketOfOtherCluster(site: Site): Promise<MemoryBucket> {
  const other = site.add("other");
  other.otherBucket = new MemoryBucket();
  await other.start();
  await archiveKey(other, "other");
  other.kill();
  return other.otherBucket;
}

const mistakes: Record<string, [named: RegExp, (site: Site) => Promise<Partial<Machine>>]> = {
  "another secret": [/archive-secret-file/, async () => ({ archive: { ...recovering, secret: two } })],
  "no secret": [/archive-secret-file/, async () => ({ archive: recovering })],
  "wrong credentials": [/credentials/, async (site) => ({ link: rejecting(site, "denied") })],
  "credentials that cannot write": [
    /credentials/,
    async (site) => ({ link: rejecting(site, "denied", "put") }),
  ],
  "credentials that cannot list": [
    /credentials/,
    async (site) => ({ link: rejecting(site, "denied", "list") }),
  ],
  "a missing bucket": [/name of the bucket/, async (site) => ({ link: rejecting(site, "no-bucket") })],
  "a wrong region": [/region/, async (site) => ({ link: rejecting(site, "invalid") })],
  "an endpoint that refuses connections": [/endpoint/, async () => ({ link: unreachable })],
  "an endpoint that never responds": [/endpoint/, async () => ({ link: hanging })],
  "another cluster's prefix": [/prefix/, async (site) => ({ otherBucket: await bucketOfOtherCluster(site) })],
};

for (const [title, [named, makeChange]] of Object.entries(mistakes))
  scenario(`rolling change: a member with ${title} is not ready until it is rolled back`, async (site) => {
    site.archive = { ...recovering, secret: one };
    const [leader, changed] = await site.startThree();
    await restart(changed, await makeChange(site));
    // systemd's notification and `join()` wait for this.
    const waiting = new AbortController();
    let isCurrent = false;
    void untilCurrent(changed.running.storeMember, waiting.signal, site.host.clock).then(
      () => (isCurrent = true),
    );
    await site.sleep(2 * leaseMs);
    for (const path of ["/readyz", "/health"]) {
      const { status, text } = await changed.probe(path);
      assert.equal(status, 503);
      assert.match(text, named);
      assert.doesNotMatch(text, /s3:|provider/);
    }
    assert.equal((await changed.probe("/livez")).status, 200);
    assert.match((await changed.client.maintenance.status()).errors.join(), /roll the change back/);
    assert.equal(site.logged(/^(?!.*waiting).*is not ready, because it cannot use the archive/), 1);
    assert.equal(isCurrent, false);
    waiting.abort();

    await leadAt(leader, changed);
    await site.sleep(leaseMs / 4);
    assert.equal(changed.running.storeMember.member.isLeader, false);
    await site.sleep(leaseMs);
    assert.deepEqual([await leader.accepts("key"), await isReady(changed)], [true, false]);

    await restart(changed, { archive: site.archive, link: site.direct, otherBucket: null });
    assert.ok(await isReady(changed));
  });

scenario(
  "rolling change: a member that starts without a leader is not ready once it has one",
  async (site) => {
    site.archive = { ...recovering, outageLimitMs: 60_000 };
    const [changed, ...others] = await site.startThree();
    for (const machine of [changed, ...others]) machine.kill();
    changed.link = rejecting(site, "denied");
    await changed.start();
    await Promise.all(others.map((machine) => machine.start()));
    await site.sleep(3000);
    assert.deepEqual([await others[0].accepts("key"), await isReady(changed)], [true, false]);
  },
);

for (const [title, link] of Object.entries({ "rejects requests": unreachable, "does not respond": hanging }))
  for (const role of ["leader", "follower"])
    scenario(`outage: a ${role} restarts and is ready while the bucket ${title}`, async (site) => {
      site.archive = { autoRecover: true };
      const machines = await site.startThree();
      const restarted = machines[role === "leader" ? 0 : 1];
      for (const machine of machines) machine.link = link;
      restarted.kill();
      const startMs = site.nowMs;
      // A leader hands over when its request times out, which a hanging link never does.
      if (link === hanging) await site.leaderOf(machines.filter((one) => one !== restarted));
      await restarted.start();
      assert.deepEqual([await isReady(restarted), await restarted.client.get("key")], [true, null]);
      // After a leader's restart a write would wait, because the archive lacks the entry of the new term.
      if (role === "follower") assert.ok(await restarted.accepts("key"));
      assert.ok(site.nowMs - startMs < 10_000, `${site.nowMs - startMs} ms`);
    });

scenario("outage: it excuses neither another secret nor an endpoint that has failed before", async (site) => {
  site.archive = { autoRecover: true, secret: one };
  const [leader, early, late] = await site.startThree();
  await restart(early, { link: unreachable });
  leader.link = unreachable;
  late.kill();
  void Object.assign(late, { link: unreachable, archive: { ...site.archive, secret: two } }).start();
  await site.sleep(8000);
  assert.deepEqual([await isReady(leader), await isReady(early), await isReady(late)], [true, false, false]);
  early.link = site.direct;
  await site.sleep(4000);
  assert.ok(await isReady(early));
});

scenario(
  "rolling change: the secret is rotated, and the archive moved, with every member ready",
  async (site) => {
    site.archive = { ...recovering, secret: one };
    const machines = await site.startThree();
    const steps: readonly Partial<Machine>[] = [
      ...[[one, two], [two, one], [two]].map((secret) => ({ archive: { ...recovering, secret } })),
      { otherBucket: new MemoryBucket(), archive: { ...recovering, secret: one } },
    ];
    for (const step of steps)
      for (const machine of machines) {
        await restart(machine, step);
        await site.sleep(leaseMs / 2);
        assert.deepEqual([await isReady(machine), await machine.accepts("key")], [true, true]);
      }
    await archiveKey(machines[0], "moved");
  },
);

scenario("rolling change: a replica that cannot reach its archive does not act as a client", async (site) => {
  site.archive = recovering;
  const machines = site.addGroup("abcdefgh");
  const clients = new Set<string>();
  for (const machine of machines) {
    const actAsClient = (): Promise<null> => new Promise(() => clients.add(machine.name));
    Object.assign(machine, {
      isTemporary: true,
      replica: { ...machine.replica, asClient: "enough", actAsClient },
    });
  }
  const [right = assert.fail(), wrong = assert.fail(), ...members] = machines;
  site.testbed.publish(
    "abcdefgh",
    members.map(({ ip }) => `${ip}:2380`),
  );
  await Promise.all(members.map((machine) => machine.start()));
  wrong.link = unreachable;
  for (const machine of [right, wrong]) void machine.start();
  await site.until(() => clients.size > 0 && wrong.server !== null);
  assert.deepEqual([[...clients], await isReady(wrong)], [[right.name], false]);
});

for (const mistake of ["another secret", "another cluster's prefix"])
  scenario(`rollback: one voter ends the outage after all have got ${mistake}`, async (site) => {
    site.archive = { ...recovering, secret: one };
    const machines = await site.startThree();
    const change = await mistakes[mistake]?.[1](site);
    for (const machine of machines) machine.kill();
    for (const machine of machines) void Object.assign(machine, change).start();
    await site.sleep(3 * leaseMs);
    const [first] = machines;
    assert.match((await first.probe("/readyz")).text, /cannot use the archive/);
    first.kill();
    void Object.assign(first, { archive: site.archive, otherBucket: null }).start();
    await site.until(() => first.server !== null, leaseMs);
    assert.deepEqual([await first.accepts("key"), site.head.generation], [true, 1]);
  });

for (const when of ["before", "after"])
  scenario(
    `rollback: a standby ends the outage of voters that lost access ${when} their start`,
    async (site) => {
      site.archive = recovering;
      const voters = await site.startThree();
      await archiveKey(voters[0], "kept");
      for (const machine of voters) machine.link = rejecting(site, "denied");
      if (when === "before") {
        for (const machine of voters) machine.kill();
        for (const machine of voters) void machine.start();
      }
      await site.sleep(2 * leaseMs);
      const [standby = assert.fail()] = site.addGroup("d");
      standby.flags.set("join", "abc");
      site.testbed.publish(
        "abc",
        [...voters, standby].map(({ ip }) => `${ip}:2380`),
      );
      void standby.start();
      await site.until(() => standby.server !== null, 2.5 * leaseMs);
      await site.sleep(2 * leaseMs);
      assert.deepEqual(
        [await standby.accepts("key"), standby.keys[0], site.head.generation],
        [true, "kept=v", 1],
      );
    },
  );

// --- the retention

const short = { lagMs: 500, retentionMs: 4000 };
const long = { lagMs: 500, retentionMs: 3_600_000 };

/** Whether a moment can still be restored after writes for several times the short retention. */
async function keepsHistory(site: Site, machine: Machine): Promise<boolean> {
  const revision = await archiveKey(machine, "early");
  for (const endMs = site.nowMs + 4 * short.retentionMs; site.nowMs < endMs; await site.sleep(500))
    await machine.client.put("key", "v");
  return (await site.open()).status().spans.some(({ from }) => from.revision <= revision);
}

scenario("retention: a leader's shorter one deletes nothing, and is logged", async (site) => {
  site.archive = long;
  const [leader, odd] = await site.startThree();
  await restart(odd, { archive: short });
  await site.until(() => site.logged(/retention is 4s at \w and 1h/) === 1, 2000);
  await leadAt(leader, odd);
  assert.ok(await keepsHistory(site, odd));
  assert.equal(site.records("snapshot").length, 1);
});

scenario("retention: a rolling change takes effect, a shorter one at its last member", async (site) => {
  site.archive = long;
  const machines = await site.startThree();
  const [first, second, last] = machines;
  for (const machine of [first, second]) await restart(machine, { archive: short });
  assert.ok(await keepsHistory(site, first));
  await restart(last, { archive: short });
  assert.equal(await keepsHistory(site, first), false);
  const leader = await site.leaderOf(machines);
  await restart(leader === first ? second : first, { archive: long });
  assert.ok(await keepsHistory(site, leader));
});

for (const [title, absent] of Object.entries({ longer: long, same: short }))
  scenario(`retention: a restarted leader counts the ${title} one of a member that is down`, async (site) => {
    site.archive = short;
    const [first, second, down] = await site.startThree();
    await restart(down, { archive: absent });
    await site.sleep(2000);
    for (const machine of [down, first, second]) machine.kill();
    await Promise.all([first.start(), second.start()]);
    assert.equal(await keepsHistory(site, first), absent === long);
  });

scenario("retention: a new leader deletes nothing before the running members have reported", async (site) => {
  site.archive = short;
  const machines = await site.startThree();
  await keepsHistory(site, machines[0]);
  for (const machine of machines) machine.kill();
  await site.sleep(2 * short.retentionMs);
  const snapshots = site.records("snapshot");
  assert.ok(snapshots.length > 1);
  // The member with the short retention wins the election, and the others report late.
  for (const machine of machines.slice(1)) {
    machine.archive = { ...long, lagMs: 5000 };
    machine.flags.set("election-timeout", "5000");
  }
  await Promise.all(machines.map((machine) => machine.start()));
  await site.sleep(short.retentionMs);
  assert.ok(machines[0].running.storeMember.member.isLeader);
  assert.deepEqual(site.records("snapshot").slice(0, snapshots.length), snapshots);
});

scenario(
  "retention: a running member without an archive prevents deletions, which is logged",
  async (site) => {
    site.archive = short;
    const machines = await site.startThree();
    const [leader, odd] = machines;
    await restart(odd, { archive: null });
    // Reports count for one term.
    await leadAt(leader, machines[2]);
    assert.ok(await keepsHistory(site, machines[2]));
    assert.ok(site.logged(/nothing is deleted from the archive until/) > 0);
  },
);
