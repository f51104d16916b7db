/** Archives of temporary replicas, which have no disk, and whose revisions follow the clock. */

import assert from "node:assert/strict";
import { RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import { MemoryBucket } from "@quorate/testkit/memory-bucket";
import { archiveKey, automatic, type Site, scenario, unreachable } from "./site.ts";

const recovering = { lagMs: 1000, ...automatic };

for (const autoRecover of [true, false])
  for (const end of ["stop", "kill"] as const)
    scenario(
      `tokens: rise after each ${end} and on an empty archive, with autoRecover ${autoRecover}`,
      async (site) => {
        site.archive = { ...recovering, autoRecover };
        let issued = 0;
        for (const name of "abcd") {
          const machine = site.addTemporary(name);
          if (name === "d") site.bucket.objects.clear();
          else if (name !== "a" && !autoRecover) await machine.restore();
          await machine.start();
          assert.ok((await archiveKey(machine, name)) > issued, name);
          issued = (await machine.client.put("last", "v")).revision;
          await machine[end]();
        }
      },
    );

for (const autoRecover of [true, false])
  scenario(
    `tokens: rise at a successor whose clock is an hour slow, with autoRecover ${autoRecover}`,
    async (site) => {
      site.archive = { ...recovering, autoRecover };
      const [first, second] = [site.addTemporary("a"), site.addTemporary("b")];
      await first.start();
      await archiveKey(first, "a");
      for (const key of "xyz") await first.client.put(key, "v");
      const { revision } = first.running.storeMember.store;
      first.kill();
      second.clock.wallOffsetMs -= 3_600_000;
      if (!autoRecover) await second.restore();
      await second.start();
      assert.ok(second.running.storeMember.store.revision > revision);
    },
  );

for (const way of ["without a directory", "after a restore into a directory", "in the restored directory"])
  scenario(`going back: a replica continues from an earlier moment ${way}`, async (site) => {
    site.archive = recovering;
    const [first, second, operator] = [site.addTemporary("a"), site.addTemporary("b"), site.add("o")];
    await first.start();
    const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port: 1 });
    await first.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
    await site.until(() => site.head.hasRegistry);
    const to = await archiveKey(first, "good");
    const bad = await archiveKey(first, "bad");
    await first.stop();
    if (way === "after a restore into a directory") await operator.restore({ to });
    await (way === "in the restored directory" ? second.restore({ to }) : operator.handOver({ to }));
    assert.deepEqual(await operator.names("/tmp"), []);
    await second.start();
    assert.ok((await archiveKey(second, "next")) > bad);
    assert.deepEqual([second.keys, (await site.replay()).keys], [["good=v", "next=v"], second.keys]);
    assert.equal(second.running.registry.directory.instances("default", "db").length, 1);
    await assert.rejects(second.client.maintenance.waitForArchive(bad), /may be lost/);
    assert.deepEqual((await site.replay({ revision: bad })).keys, ["bad=v", "good=v"]);
    if (way !== "after a restore into a directory") return;
    void operator.start();
    await site.until(() => site.logged(/o: this member's data are outdated/) > 0);
    assert.equal(await operator.accepts("rival"), false);
  });

/** A machine with a restored directory and no automatic recovery, and an empty replica that has it. */
async function restoreBesideReplica(site: Site) {
  site.archive = recovering;
  const first = site.addTemporary("a");
  await first.start();
  await archiveKey(first, "a");
  await first.stop();
  const [restored = assert.fail(), empty = assert.fail()] = site.addGroup("bc");
  await restored.restore();
  restored.archive = { lagMs: 1000 };
  return { restored, empty };
}

for (const hasArchive of [true, false])
  scenario(
    `restored directory: a replica that is first waits for it, with the archive: ${hasArchive}`,
    async (site) => {
      const { restored, empty } = await restoreBesideReplica(site);
      const starting = empty.start();
      await site.sleep(3 * automatic.outageLimitMs);
      assert.equal(empty.hasData, false);
      if (!hasArchive) restored.archive = null;
      await Promise.all([restored.start(), starting]);
      await restored.client.put("b", "v");
      await site.until(() => empty.keys.join() === "a=v,b=v");
    },
  );

scenario("restored directory: once it serves, no replica takes the archive over", async (site) => {
  const { restored } = await restoreBesideReplica(site);
  restored.link = (request, apply) => (restored.server ? unreachable : site.direct)(request, apply);
  await restored.start();
  const stranger = site.addTemporary("s");
  void stranger.start();
  await site.sleep(3 * automatic.outageLimitMs);
  assert.deepEqual([stranger.hasData, await restored.accepts("key")], [false, true]);
});

scenario(
  "last copy: the last replica reports it in an outage, although a crashed one is listed",
  async (site) => {
    const machines = site.addGroup("abc");
    for (const machine of machines) machine.isTemporary = true;
    await Promise.all(machines.map((machine) => machine.start()));
    const leader = await site.leaderOf(machines);
    const [follower = assert.fail(), crashed = assert.fail()] = machines.filter((one) => one !== leader);
    await archiveKey(leader, "a");
    crashed.kill();
    await site.sleep(3000);
    for (const machine of machines) machine.link = unreachable;
    await leader.client.put("unsaved", "v");
    for (const machine of [follower, leader]) await machine.stop();
    assert.deepEqual([follower.hasLastCopy, leader.hasLastCopy], [false, true]);
    assert.equal(site.logged(/forceNewCluster/), 0);
  },
);

scenario("last copy: a replica without a quorum names the forced start that archives it", async (site) => {
  const machines = site.addGroup("abc");
  for (const machine of machines) machine.isTemporary = true;
  await Promise.all(machines.map((machine) => machine.start()));
  const last = await site.leaderOf(machines);
  await archiveKey(last, "a");
  last.link = unreachable;
  await last.client.put("unsaved", "v");
  for (const machine of machines) if (machine !== last) machine.kill();
  await last.stop();
  assert.equal(site.logged(/forceNewCluster: true.*new archive prefix/), 1);
  site.bucket.objects.clear();
  last.link = site.direct;
  last.isTemporary = false;
  last.flags.set("force-new-cluster", "true").set("force-new-cluster-bump-revision", "1000000000");
  await last.start();
  await last.stop();
  assert.deepEqual((await site.replay()).keys, ["a=v", "unsaved=v"]);
});

scenario("tokens: rise through recoveries that bump by the time, also from older data", async (site) => {
  const [first, older] = [site.add("a"), site.add("b")];
  let issued = 0;
  for (const machine of [first, first, older]) {
    machine.archive = null;
    await machine.start();
    await machine.stop();
    await site.sleep(1000);
    const nowUs = Math.floor(site.host.wallNow()) * 1000;
    machine.flags.set("force-new-cluster", "true").set("force-new-cluster-bump-revision", `${nowUs}`);
    await machine.start();
    const { revision } = await machine.client.put("key", "v");
    assert.ok(revision > issued);
    issued = revision;
    await machine.stop();
    for (const flag of ["force-new-cluster", "force-new-cluster-bump-revision"]) machine.flags.delete(flag);
  }
});

scenario(
  "resumed directory: without automatic recovery, it stays until a restored cluster runs",
  async (site) => {
    const machines = site.addGroup("abc");
    for (const machine of machines) machine.isTemporary = true;
    await Promise.all(machines.map((machine) => machine.start()));
    const [survivor = assert.fail(), restored = assert.fail(), empty = assert.fail()] = machines;
    await archiveKey(survivor, "a");
    for (const machine of machines) machine.kill();
    for (const machine of [restored, empty]) await machine.wipe();
    for (const machine of machines) void machine.start();
    await site.sleep(60_000);
    assert.ok(!survivor.has("log", /^removed-/));
    restored.kill();
    await restored.wipe();
    await restored.restore({ ignoreResponding: true });
    await restored.start();
    await site.until(() => machines.every(({ server }) => server?.storeMember.member.lead), 60_000);
    assert.deepEqual(survivor.keys, ["a=v"]);
  },
);

for (const change of ["turns the archive off", "moves the archive"])
  scenario(`a deploy that ${change} leaves no lease in the old one`, async (site) => {
    site.archive = recovering;
    const [old, next] = [site.addTemporary("a"), site.addTemporary("b")];
    site.testbed.publish("a", [`${old.ip}:2380`]);
    await old.start();
    await archiveKey(old, "a");
    site.testbed.publish(
      "a",
      [old, next].map(({ ip }) => `${ip}:2380`),
    );
    next.flags.set("join", "a");
    if (change === "moves the archive") next.otherBucket = new MemoryBucket();
    else next.archive = null;
    await next.start();
    await old.running.storeMember.member.handover?.complete();
    await old.stop();
    assert.equal(site.head.leaseMs, 0);
    assert.ok(await next.accepts("b"));
  });

scenario("all nodes with a new token join the cluster that one of them has restored", async (site) => {
  site.archive = recovering;
  const first = site.addTemporary("a");
  await first.start();
  await archiveKey(first, "a");
  await first.stop();
  await site.add("o").handOver();
  const machines = site.addGroup("bcd");
  for (const machine of machines) {
    machine.flags.set("initial-cluster-token", "new");
    void machine.start();
  }
  await site.until(() =>
    machines.every((machine) => machine.server !== null && machine.keys.join() === "a=v"),
  );
});

scenario(
  "a leader that hands over to a new member first archives the entries that the member lacks",
  async (site) => {
    site.archive = { lagMs: 20_000 };
    const [old, next] = [site.addTemporary("a"), site.addTemporary("b")];
    await old.start();
    await archiveKey(old, "a");
    const { revision } = await old.client.put("b", "v");
    await old.client.put("c", "v");
    site.testbed.publish(
      "a",
      [old, next].map(({ ip }) => `${ip}:2380`),
    );
    next.flags.set("join", "a");
    await next.start();
    await old.running.storeMember.member.handover?.complete();
    await old.stop();
    await archiveKey(next, "d");
    assert.deepEqual((await site.replay({ revision })).keys, ["a=v", "b=v"]);
  },
);
