/** With automatic recovery, a leader that cannot renew the lease lets the other voters try. */

import assert from "node:assert/strict";
import { automatic, scenario, unreachable } from "./site.ts";

for (const at of [1, 2] as const)
  scenario(
    `handover: the only voter that reaches the bucket becomes the leader (follower ${at})`,
    async (site) => {
      site.archive = { ...site.archive, ...automatic };
      const machines = await site.startThree();
      const { generation } = site.head;
      for (const machine of machines) if (machine !== machines[at]) machine.link = unreachable;
      await site.sleep(3 * automatic.outageLimitMs);
      assert.equal((await site.leaderOf(machines)).name, machines[at].name);
      assert.equal(site.head.generation, generation);
    },
  );

scenario("handover: an outage of the bucket causes no storm of elections", async (site) => {
  site.archive = { ...site.archive, ...automatic };
  const machines = await site.startThree();
  const { storeMember } = machines[0].running;
  const { term } = storeMember;
  for (const machine of machines) machine.link = unreachable;
  await site.sleep(3 * automatic.outageLimitMs);
  assert.ok(storeMember.term - term <= 3 * 6, `${storeMember.term - term} elections`);
});

scenario("a voter that is still checking its data does not turn automatic recovery off", async (site) => {
  site.archive = { ...site.archive, ...automatic };
  const [, restarted, stalled] = await site.startThree();
  await restarted.stop();
  await site.sleep(automatic.outageLimitMs / 4);
  restarted.flags.set("initial-corrupt-check", "true");
  const started = restarted.start();
  const resume = stalled.pause();
  await site.sleep(2 * automatic.outageLimitMs);
  resume();
  await started;
  assert.equal(site.logged(/automatic recovery is off/), 0);
});

scenario(
  "a leader that has moved does not wait for the end of a lease that its followers have",
  async (site) => {
    site.archive = { autoRecover: true, outageLimitMs: 60_000 };
    const machines = site.addGroup("abc");
    const [original = assert.fail(), ...others] = machines;
    // The moved member wins the election, so no leader gives it a share of the lease.
    for (const { flags } of others) flags.set("election-timeout", "5000");
    await Promise.all(machines.map((machine) => machine.start()));
    const { member } = (await site.leaderOf(machines)).running.storeMember;
    const { id } = original.running.storeMember.member;
    if (member.id !== id) await member.transferLeadership(id);
    await original.client.maintenance.waitForArchive();
    original.kill();
    const [moved = assert.fail()] = site.addGroup("a");
    moved.flags.set("join", "abc").set("election-timeout", "500");
    site.testbed.publish(
      "abc",
      [moved, ...others].map(({ ip }) => `${ip}:2380`),
    );
    await moved.copyFrom(original);
    const starting = moved.start();
    await site.until(() => site.head.members.includes(`${moved.ip}:2380`), 25_000);
    await starting;
    await moved.client.put("key", "v");
  },
);
