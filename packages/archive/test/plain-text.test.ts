/** A new archive needs a secret, and a plain one gets its secret in place. */

import assert from "node:assert/strict";
import { RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import { MemoryBucket } from "@quorate/testkit/memory-bucket";
import { archiveKey, automatic, guarantee, type Machine, type Site, scenario, unreachable } from "./site.ts";

const secret = "1".repeat(32);
const manual = { lagMs: 1000 };
const recovering = { ...manual, ...automatic };
const remedy = /a new one needs a secret.*--archive-secret-file.*--archive-encrypt=false/;
const leaseMs = automatic.outageLimitMs;

/** The keys of the head, the records and the parts that are not encrypted. */
function plainKeys({ bucket }: Site): readonly string[] {
  return [...bucket.objects].flatMap(([key, { bytes }]) =>
    bytes[5] === 0 && !key.startsWith("notes") ? key : [],
  );
}

async function isEncrypted(site: Site): Promise<boolean> {
  return (await site.open()).status().isEncrypted;
}

/** Restarts a member with only these settings. */
async function restart(machine: Machine, archive: Machine["archive"]): Promise<void> {
  await machine.stop();
  await Object.assign(machine, { archive, asksForPlain: false }).start();
}

async function leadAt(site: Site, machines: readonly Machine[], next: Machine): Promise<void> {
  const { member } = next.running.storeMember;
  const leader = await site.leaderOf(machines);
  if (leader !== next) await leader.running.storeMember.member.transferLeadership(member.id);
  await site.until(() => member.isLeader);
}

guarantee(
  "new archive: a member without data and without a secret does not start, and uploads nothing",
  async (site) => {
    for (const archive of [manual, recovering]) {
      const machines = [site.add("alone"), site.addTemporary("temporary")];
      for (const machine of machines)
        await assert.rejects(Object.assign(machine, { archive, asksForPlain: false }).start(), remedy);
    }
    assert.deepEqual([...site.bucket.objects.keys()], []);
  },
);

for (const [title, archive] of Object.entries({ manual, recovering })) {
  for (const change of ["adding", "moving"])
    scenario(
      `new archive, ${title}: ${change} one without a secret stops at the first member`,
      async (site) => {
        site.archive = archive;
        const machines = site.addGroup("abc");
        if (change === "adding") for (const machine of machines) machine.archive = null;
        await Promise.all(machines.map((machine) => machine.start()));
        const [first = assert.fail(), other = assert.fail()] = machines;
        const bucket = (first.otherBucket = new MemoryBucket());
        await assert.rejects(restart(first, archive), remedy);
        await site.sleep(leaseMs);
        assert.deepEqual([await other.accepts("key"), [...bucket.objects.keys()]], [true, []]);
      },
    );

  scenario(`new archive, ${title}: a member that started during an outage uploads nothing`, async (site) => {
    const machine = Object.assign(site.add("a"), { archive: null });
    await machine.start();
    machine.link = unreachable;
    restart(machine, archive).catch(() => undefined);
    await site.sleep(3000);
    machine.link = site.direct;
    await site.until(() => site.logged(remedy) > 0, 400_000);
    assert.deepEqual([...site.bucket.objects.keys()], []);
  });

  scenario(
    `in place, ${title}: the archive is encrypted once the last member has the secret`,
    async (site) => {
      site.archive = { ...archive, retentionMs: 120_000 };
      const plain = site.archive;
      const machines = await site.startThree();
      const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port: 1 });
      await machines[0].client.rpc(
        registryService.methods.register,
        RegisterRequest.create({ registration }),
      );
      const keys: string[] = [];
      const takeTurns = async (): Promise<void> => {
        for (const machine of machines) {
          await leadAt(site, machines, machine);
          for (const writer of machines) {
            const key = `key-${100 + keys.length}`;
            await archiveKey(writer, key);
            keys.push(`${key}=v`);
          }
          assert.deepEqual((await site.replay()).keys, keys);
        }
      };
      for (const machine of machines) await restart(machine, plain);
      const early = await archiveKey(machines[0], "key-0");
      keys.push("key-0=v");
      site.archive = { ...plain, secret, encrypt: false };
      for (const machine of machines) {
        await takeTurns();
        assert.ok(plainKeys(site).includes("head"));
        await restart(machine, site.archive);
      }
      await site.sleep(leaseMs);
      assert.ok(await isEncrypted(site));
      const former = plainKeys(site);
      assert.deepEqual((await site.replay({ revision: early })).keys, ["key-0=v"]);

      site.archive = { ...plain, secret };
      for (const machine of machines) {
        await takeTurns();
        await restart(machine, site.archive);
      }
      await assert.rejects(site.replay({ revision: early }), /is not encrypted.*--archive-encrypt=false/);
      assert.deepEqual(plainKeys(site), former);
      await site.until(() => plainKeys(site).length === 0, 180_000);
      assert.deepEqual((await site.replay()).keys, keys);
    },
  );

  scenario(
    `in place, ${title}: a secret alone stops at the first member, and names the step`,
    async (site) => {
      site.archive = archive;
      const [leader, first] = await site.startThree();
      await assert.rejects(restart(first, { ...archive, secret }), /not encrypted.*--archive-encrypt=false/);
      await archiveKey(leader, "key");
    },
  );
}

scenario("in place: a member that is down keeps the archive plain", async (site) => {
  const [first, second, down] = await site.startThree();
  await down.stop();
  for (const machine of [first, second]) await restart(machine, { ...manual, secret, encrypt: false });
  await archiveKey(first, "key");
  await site.sleep(leaseMs);
  assert.ok(plainKeys(site).includes("head"));
});

for (const changed of [1, 3])
  for (const way of ["automatic recovery", "restore"])
    scenario(
      `in place: ${way} keeps every write when ${changed} of 3 members have the secret`,
      async (site) => {
        site.archive = way === "restore" ? manual : recovering;
        const machines = await site.startThree();
        await archiveKey(machines[0], "a");
        site.archive = { ...site.archive, secret, encrypt: false };
        for (const machine of machines.slice(0, changed)) await restart(machine, site.archive);
        await archiveKey(machines[0], "b");
        for (const machine of machines) machine.kill();
        const next = way === "restore" ? site.add("next") : machines[0];
        await (way === "restore" ? next.restore() : next.wipe());
        await next.start();
        await archiveKey(next, "c");
        await site.sleep(leaseMs);
        site.archive = { secret };
        assert.deepEqual((await site.replay()).keys, ["a=v", "b=v", "c=v"]);
      },
    );

guarantee(
  "downgrade: an encrypted archive is neither replaced by a plain one nor continued in plain text",
  async (site) => {
    site.archive = recovering;
    const machine = await site.startAlone();
    await archiveKey(machine, "key");
    await machine.stop();
    const plain = new Map(site.bucket.objects);
    const putBack = (): void => {
      for (const [key, object] of plain) site.bucket.objects.set(key, object);
    };
    site.archive = machine.archive = { ...recovering, secret, encrypt: false };
    await machine.start();
    await site.sleep(leaseMs);
    await restart(machine, site.archive);
    await machine.stop();
    const former = plainKeys(site);
    for (const asksForPlain of [true, false]) {
      const bare = Object.assign(site.add("bare"), { archive: recovering, asksForPlain });
      await assert.rejects(bare.start(), /is encrypted with a secret/);
    }
    await machine.start();
    putBack();
    await site.until(() => site.logged(/no longer encrypted/) > 0);
    assert.deepEqual(plainKeys(site).toSorted(), [...former, "head"].toSorted());
    machine.kill();

    site.archive = { ...recovering, secret };
    const next = site.add("next");
    await assert.rejects(next.start(), /head is not encrypted/);
    await assert.rejects(next.restore(), /head is not encrypted/);
  },
);
