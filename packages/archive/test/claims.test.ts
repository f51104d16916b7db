/** The evidence that a node needs before it founds a cluster or takes an archive over. */

import assert from "node:assert/strict";
import { Ownership } from "../src/ownership.ts";
import { archiveKey, automatic, type Machine, type Site, scenario, unreachable } from "./site.ts";

const leaseMs = automatic.outageLimitMs;
const recovering = { lagMs: 1000, ...automatic };

/** The keys that a machine uploads from now on. */
function uploadsOf(site: Site, machine: Machine): readonly string[] {
  const keys: string[] = [];
  machine.link = (request, apply) => {
    if (request.method === "put") keys.push(request.key);
    return site.direct(request, apply);
  };
  return keys;
}

scenario("claim: empty nodes whose first reads of the archive fail found no cluster", async (site) => {
  (await site.startAlone()).kill();
  const group = site.addGroup("bcd");
  for (const [at, machine] of group.entries()) {
    let failures = [1, 5, Number.POSITIVE_INFINITY][at] ?? 0;
    machine.link = (request, apply) => (failures-- > 0 ? unreachable : site.direct)(request, apply);
    void machine.start();
  }
  await site.sleep(15_000);
  assert.ok(group.every(({ hasData }) => !hasData));
  assert.ok(site.logged(/c: .*holds the data of a cluster/) > 0 && site.logged(/d: .*cannot be read/) > 0);
});

for (const end of ["stop", "kill"] as const)
  scenario(
    `claim: after a ${end}, another deployment gets the archive only by the restore that it names`,
    async (site) => {
      site.archive = recovering;
      const first = await site.startAlone();
      const revision = await archiveKey(first, "a");
      const other = site.addTemporary("s");
      other.flags.set("initial-cluster-token", "staging");
      const starting = other.start();
      await first[end]();
      await site.sleep(3 * leaseMs);
      assert.deepEqual([other.hasData, site.head.generation], [false, 1]);
      await site.add("o").handOver({ to: revision });
      await site.sleep(leaseMs);
      assert.equal(other.hasData, false);
      assert.ok(site.logged(/run "quorate archive restore s3:\/\/memory --despite-answers --yes"/) > 0);
      await site.add("o").handOver({ ignoreResponding: true });
      await starting;
      assert.deepEqual(other.keys, ["a=v"]);
    },
  );

for (const log of ["current", "behind"])
  scenario(
    `claim: an isolated member whose log is ${log} uploads nothing, and the majority returns`,
    async (site) => {
      site.archive = recovering;
      const [leader, follower, isolated] = await site.startThree();
      await archiveKey(isolated, "a");
      await leader.running.storeMember.member.setStatus(isolated.running.storeMember.member.id, "isolated", {
        force: true,
      });
      const uploads = uploadsOf(site, isolated);
      if (log === "behind") await archiveKey(leader, "a");
      await leader.client.put("unsaved", "v");
      for (const machine of [leader, follower]) machine.kill();
      await site.sleep(4 * leaseMs);
      assert.equal(await isolated.accepts("isolated"), false);
      await isolated.stop();
      await Promise.all([leader.start(), follower.start()]);
      await archiveKey(leader, "z");
      assert.deepEqual([uploads, site.head.generation, leader.keys], [[], 1, ["a=v", "unsaved=v", "z=v"]]);
    },
  );

scenario("claim: a copy of a member uploads nothing after its cluster is lost", async (site) => {
  site.archive = recovering;
  const machines = await site.startThree();
  for (const machine of machines) machine.kill();
  const [copy] = machines;
  await copy.writeFile(`${copy.dataDir}/log/copy`, new Uint8Array());
  const uploads = uploadsOf(site, copy);
  void copy.start();
  await site.sleep(5 * leaseMs);
  assert.deepEqual([uploads, copy.hasData], [[], true]);
});

scenario("claim: followers that hear their leader do not replace it while its uploads fail", async (site) => {
  site.archive = recovering;
  const machines = await site.startThree();
  let failing = (_machine: Machine): boolean => true;
  for (const machine of machines)
    machine.link = (request, apply) =>
      (request.method === "put" && failing(machine) ? unreachable : site.direct)(request, apply);
  await site.sleep(3 * leaseMs);
  failing = ({ server }) => server?.storeMember.member.isLeader === true;
  await site.sleep(leaseMs);
  failing = () => false;
  await site.sleep(leaseMs / 2);
  assert.deepEqual([await machines[0].accepts("key"), site.head.generation], [true, 1]);
});

for (const lagMs of [5000, 20_000])
  scenario(
    `claim: a restore refuses beside an unreachable cluster that uploads with a lag of ${lagMs} ms`,
    async (site) => {
      site.archive = { lagMs };
      const first = await site.startAlone();
      const second = site.add("b");
      site.testbed.disconnect({ ...site.testbed.startApplication("tool"), ip: second.ip });
      const confirm = async (): Promise<void> => void (await first.client.put("key", "v"));
      await assert.rejects(second.restore({ confirm }), /still writing/);
      assert.deepEqual([site.head.generation, second.hasData], [1, false]);
    },
  );

scenario("claim: empty nodes that wait at the former addresses do not prevent a restore", async (site) => {
  const machines = await site.startThree();
  for (const machine of machines) machine.kill();
  for (const machine of machines) await machine.wipe();
  void machines[1].start();
  await site.sleep(1000);
  await assert.rejects(machines[0].handOver(), /needs either --data-dir/);
  await machines[0].restore();
  assert.equal(site.head.generation, 2);
});

scenario(
  "claim: a replaced member leaves the archive alone if its successor does not use it",
  async (site) => {
    site.archive = recovering;
    const machines = await site.startThree();
    for (const machine of machines) machine.kill();
    const [replaced] = machines;
    await replaced.writeFile(`${replaced.dataDir}/log/replaced`, new Uint8Array());
    void replaced.start();
    await site.sleep(5 * leaseMs);
    assert.deepEqual([site.head.generation, await replaced.accepts("key")], [1, false]);
  },
);

scenario(
  "claim: a restore into a directory does not open the archive to another deployment",
  async (site) => {
    site.archive = recovering;
    const first = site.addTemporary("a");
    await first.start();
    await archiveKey(first, "a");
    first.kill();
    const other = site.addTemporary("s");
    other.flags.set("initial-cluster-token", "staging");
    void other.start();
    await site.add("b").restore();
    await site.sleep(3 * leaseMs);
    assert.deepEqual([other.hasData, site.head.generation], [false, 2]);
  },
);

scenario(
  "claim: of the directories that are restored on each machine, only the last serves",
  async (site) => {
    const machines = await site.startThree();
    await archiveKey(machines[0], "a");
    for (const machine of machines) machine.kill();
    for (const machine of machines) {
      await machine.wipe();
      await machine.restore();
    }
    const [first, second, last] = machines;
    for (const machine of [first, second, first])
      await assert.rejects(machine.start(), /restored again.*move this data directory away/);
    await last.start();
    await first.wipe();
    await first.start();
    await archiveKey(first, "b");
    assert.deepEqual(last.keys, ["a=v", "b=v"]);
  },
);

scenario("claim: without the head, an empty node joins a running cluster, and founds none", async (site) => {
  const [leader, follower, replaced] = await site.startThree();
  await archiveKey(leader, "a");
  site.bucket.objects.delete("head");
  replaced.kill();
  await replaced.wipe();
  await replaced.start();
  assert.deepEqual(replaced.keys, ["a=v"]);
  for (const machine of [leader, follower, replaced]) machine.kill();
  await replaced.wipe();
  await assert.rejects(replaced.start(), /head.* is missing/);
});

scenario(
  "claim: of two claims on one head, the second fails, even if it would release the head",
  async (site) => {
    site.archive = recovering;
    (await site.startAlone()).kill();
    const claimants = [new Ownership(site.objects), new Ownership(site.objects)];
    await Promise.all(claimants.map((one) => one.read()));
    const { head } = site;
    const successor = { members: [], place: "", leaseMs, keptRevision: 1, isReleased: true };
    for (const [at, one] of claimants.entries())
      assert.equal(await one.claim(head, { ...successor, cluster: `1-${at}` }), at === 0);
  },
);

scenario(
  "claim: the restore command for another deployment has the options of the archive's URL",
  async (site) => {
    site.archive = recovering;
    await (await site.startAlone()).stop();
    const other = site.addTemporary("s");
    other.url += "?region=eu-west-1";
    other.flags.set("initial-cluster-token", "staging");
    void other.start();
    await site.until(() => site.logged(/quorate archive restore 's3:\/\/memory\?region=eu-west-1' /) > 0);
  },
);

scenario("claim: followers leave the lease in the head while no leader reaches the bucket", async (site) => {
  site.archive = recovering;
  const machines = await site.startThree();
  for (const machine of machines)
    machine.link = (request, apply) =>
      (machine.running.storeMember.member.isLeader ? unreachable : site.direct)(request, apply);
  await site.sleep(leaseMs);
  assert.equal(site.head.leaseMs, leaseMs);
});

scenario(
  "claim: a head without a lease lets only its owner serve, and a missing head only a node that may",
  async (site) => {
    const serves = async (cluster: string, mayServeWithoutHead: boolean): Promise<boolean> => {
      const ownership = new Ownership(site.objects);
      await ownership.readAsOwner(cluster, leaseMs, mayServeWithoutHead);
      return ownership.remainingMs > 0;
    };
    assert.deepEqual([await serves("any", true), await serves("any", false)], [true, false]);
    await site.startAlone();
    assert.deepEqual([await serves(site.head.cluster, false), await serves("other", true)], [true, false]);
  },
);
