/** Which cluster may write to an archive, and automatic recovery. */

import assert from "node:assert/strict";
import { MemoryBucket } from "@quorate/testkit/memory-bucket";
import { ArchiveError } from "../src/archive-error.ts";
import { keyOf } from "../src/format/records.ts";
import { archiveKey, automatic, hanging, type Machine, type Site, scenario, unreachable } from "./site.ts";

const leaseMs = automatic.outageLimitMs;
const recovering = { lagMs: 1000, ...automatic };

/** Starts a member, and a stopped copy of its disk on another machine. */
async function withCopy(site: Site): Promise<readonly [Machine, Machine]> {
  const original = await site.startAlone();
  await archiveKey(original, "a");
  original.kill();
  const copy = site.add("a");
  await copy.copyFrom(original);
  return [original, copy];
}

scenario(
  "one writer: of two new clusters on one prefix, one gets the archive and the other is told",
  async (site) => {
    const machines = [site.add("a"), site.add("b")];
    await Promise.all(machines.map((machine) => machine.start()));
    for (const { client, name } of machines) await client.put(name, "v");
    await site.sleep(3000);
    const owner = machines.find(({ ip }) => site.head.members.includes(`${ip}:2380`)) ?? assert.fail();
    assert.deepEqual((await site.replay()).keys, owner.keys);
    assert.deepEqual(
      [site.logged(/belongs to another cluster/), site.logged(new RegExp(`${owner.name}: .*another`))],
      [1, 0],
    );
  },
);

scenario("one writer: a node without data begins no cluster over an archive", async (site) => {
  (await site.startAlone()).kill();
  const { writeId } = site.head;
  const empty = site.add("b");
  await assert.rejects(empty.start(), /holds the data of a cluster, so no empty one is bootstrapped/);
  const group = site.addGroup("cde");
  for (const machine of group) void machine.start();
  await site.sleep(5000);
  assert.deepEqual(
    [empty, ...group].filter(({ hasData }) => hasData),
    [],
  );
  assert.equal(site.head.writeId, writeId);
});

scenario("one writer: a cluster that returns after a restore cannot write to the archive", async (site) => {
  const first = await site.startAlone();
  first.kill();
  const second = site.add("b");
  await second.restore();
  await first.start();
  await first.client.put("former", "v");
  await site.until(() => site.logged(/a: .*was restored, and belongs to the restored cluster/) > 0);
  await first.stop();
  await second.start();
  await archiveKey(second, "restored");
  assert.deepEqual((await site.replay()).keys, ["restored=v"]);
});

scenario(
  "copy: a copied disk does not write beside its original, before or after their logs differ",
  async (site) => {
    const [original, copy] = await withCopy(site);
    original.link = unreachable;
    await original.start();
    await copy.start();
    await copy.client.put("copy", "v");
    await site.until(
      () => site.logged(/another copy of this cluster: a server responds at 10\.2\.0\.1:2380/) > 0,
    );
    original.link = site.direct;
    await archiveKey(original, "original");
    await original.stop();
    await copy.client.put("copy", "w");
    await copy.stop();
    assert.equal(site.logged(/stops before .*it holds entries that this member's log does not/), 1);
    assert.deepEqual((await site.replay()).keys, ["a=v", "original=v"]);
  },
);

scenario("copy: a disk that has moved to another machine continues the archive", async (site) => {
  const [, moved] = await withCopy(site);
  await moved.start();
  await archiveKey(moved, "b");
  assert.deepEqual([(await site.replay()).keys, site.head.generation], [["a=v", "b=v"], 1]);
});

scenario("copy: with automatic recovery, a copied disk never serves beside its original", async (site) => {
  site.archive = recovering;
  const [original, copy] = await withCopy(site);
  await original.start();
  void copy.start();
  for (const endMs = site.nowMs + 4 * leaseMs; site.nowMs < endMs; await site.sleep(300))
    assert.deepEqual([await original.accepts("original"), await copy.accepts("copy")], [true, false]);
  assert.deepEqual((await site.replay()).keys, ["a=v", "original=v"]);
});

scenario(
  "copy: with automatic recovery, a disk that has moved serves after the lease, and its original no longer",
  async (site) => {
    site.archive = recovering;
    const [original, moved] = await withCopy(site);
    const startMs = site.nowMs;
    await moved.start();
    await archiveKey(moved, "b");
    assert.ok(site.nowMs - startMs >= leaseMs);
    void original.start();
    await site.sleep(3 * leaseMs);
    assert.deepEqual([await original.accepts("original"), await moved.accepts("c")], [false, true]);
  },
);

scenario(
  "recovery: a member with intact data continues from them, however long it was down",
  async (site) => {
    site.archive = { ...recovering, lagMs: 3_600_000 };
    const machine = await site.startAlone();
    await machine.client.put("never archived", "v");
    machine.kill();
    await site.sleep(10 * leaseMs);
    await machine.start();
    assert.deepEqual([machine.keys, site.head.generation], [["never archived=v"], 1]);
  },
);

scenario("recovery: three members that restart serve again at once, with their data", async (site) => {
  site.archive = { autoRecover: true };
  const machines = await site.startThree();
  await machines[0].client.put("never archived", "v");
  for (const machine of machines) machine.kill();
  await site.sleep(100_000);
  const starting = Promise.all(machines.map((machine) => machine.start()));
  const startMs = site.nowMs;
  await starting;
  await machines[1].client.get("never archived");
  assert.ok(site.nowMs - startMs < 2900, "less than the pause between a follower's reads of the head");
  assert.deepEqual([machines[1].keys, site.head.generation], [["never archived=v"], 1]);
});

scenario(
  "recovery: after an orderly stop, an empty node continues at once and loses nothing",
  async (site) => {
    site.archive = { autoRecover: true };
    const first = await site.startAlone();
    const { revision } = await first.client.put("last", "v");
    await first.stop();
    const startMs = site.nowMs;
    const second = await site.startAlone("b");
    assert.ok(site.nowMs - startMs < 5000);
    assert.deepEqual(second.keys, ["last=v"]);
    assert.ok((await second.client.put("next", "v")).revision > revision);
  },
);

scenario(
  "recovery: a cluster without the bucket stops serving a lease before its successor begins, and never returns",
  async (site) => {
    site.archive = recovering;
    const first = await site.startAlone();
    await archiveKey(first, "a");
    first.link = hanging;
    const second = site.add("b");
    void second.start();
    let servedAtMs = 0;
    for (const endMs = site.nowMs + 5 * leaseMs; second.server === null; await site.sleep(100)) {
      assert.ok(site.nowMs < endMs);
      if (await first.accepts("unsaved")) servedAtMs = site.nowMs;
    }
    assert.ok(servedAtMs > 0 && site.nowMs - servedAtMs >= leaseMs);
    await assert.rejects(first.client.get("a", { timeoutMs: 1000 }));
    first.kill();
    first.link = site.direct;
    void first.start();
    await site.until(() => site.logged(/a: this member's data are outdated, and were renamed/) > 0);
    await site.sleep(3 * leaseMs);
    assert.deepEqual([first.server, second.keys], [null, ["a=v"]]);
  },
);

scenario(
  "recovery: an outage of the bucket stops the cluster, which then continues without a recovery",
  async (site) => {
    site.archive = recovering;
    const machines = await site.startThree();
    for (const machine of machines) machine.link = unreachable;
    await site.sleep(leaseMs);
    for (const machine of machines) assert.equal(await machine.accepts("during"), false);
    await site.sleep(2 * leaseMs);
    for (const machine of machines) machine.link = site.direct;
    await site.sleep(leaseMs / 2);
    for (const machine of machines) assert.ok(await machine.accepts("after"));
    assert.equal(site.head.generation, 1);
  },
);

scenario(
  "recovery: a leader whose requests time out passes leadership on before the lease ends",
  async (site) => {
    site.archive = { autoRecover: true };
    const [leader, follower] = await site.startThree();
    leader.link = (request, apply) => site.sleep(10_000).then(() => unreachable(request, apply));
    for (const endMs = site.nowMs + 20_000; site.nowMs < endMs; await site.sleep(1000)) {
      // Writes wait from the end of the lag until the next leader has caught up.
      await follower.accepts("key");
      assert.ok(await follower.client.get("key", { timeoutMs: 1000 }));
    }
    assert.ok(await follower.accepts("key"));
    assert.deepEqual(
      [leader.running.storeMember.member.isLeader, site.logged(/without a lease/)],
      [false, 0],
    );
  },
);

scenario(
  "recovery: a survivor that is ahead of the archive goes before empty nodes, and former members join it",
  async (site) => {
    site.archive = { ...recovering, lagMs: 3_600_000 };
    const [leader, survivor, third] = await site.startThree();
    leader.link = hanging;
    await survivor.client.put("never archived", "v");
    leader.kill();
    third.kill();
    await third.wipe();
    void third.start();
    await site.until(() => site.head.tip.cluster === site.head.cluster && site.head.generation === 2);
    leader.link = site.direct;
    void leader.start();
    await site.until(() =>
      [leader, survivor, third].every(({ server }) => server?.storeMember.member.members().length === 3),
    );
    for (const { client } of [leader, survivor, third]) assert.ok(await client.get("never archived"));
    assert.equal(site.head.generation, 2);
  },
);

scenario(
  "recovery: a survivor that is behind the archive sets its data aside, and restores",
  async (site) => {
    site.archive = recovering;
    const [leader, survivor, third] = await site.startThree();
    survivor.kill();
    await archiveKey(leader, "missed");
    leader.kill();
    third.kill();
    void survivor.start();
    await site.until(() => site.head.generation === 2 && survivor.server !== null);
    assert.deepEqual(survivor.keys, ["missed=v"]);
    assert.ok((await survivor.names(survivor.dataDir)).some((name) => name.startsWith("removed-")));
  },
);

scenario("recovery: a failed or damaged download never starts an empty cluster", async (site) => {
  site.archive = recovering;
  const first = await site.startAlone();
  await archiveKey(first, "a");
  await first.stop();
  const before = new Map(site.bucket.objects);
  const second = site.add("b");
  for (const isLost of [(): boolean => true, (key: string): boolean => key.includes("segment")]) {
    second.link = (request, apply) => (isLost(request.key) ? unreachable : site.direct)(request, apply);
    void second.start();
    await site.sleep(5 * leaseMs);
    assert.deepEqual([second.server, site.bucket.objects], [null, before]);
    second.kill();
  }
  assert.ok(site.logged(/the restore failed, and is repeated/) > 1);
  second.link = site.direct;
  const key = keyOf(site.records("segment").at(-1) ?? assert.fail());
  site.bucket.objects.set(key, { bytes: new Uint8Array(20), etag: "" });
  await assert.rejects(second.start(), /is not an object/);
  assert.equal(second.hasData, false);
  second.kill();
  site.bucket.objects.set(key, before.get(key) ?? assert.fail());
  await second.start();
  assert.deepEqual(second.keys, ["a=v"]);
});

scenario(
  "recovery: a restore by an operator waits until the lease of an unreachable cluster is over",
  async (site) => {
    site.archive = recovering;
    const first = await site.startAlone();
    first.link = hanging;
    const startMs = site.nowMs;
    await site.add("b").restore({ ignoreResponding: true });
    assert.ok(site.nowMs - startMs >= 2 * leaseMs);
    assert.equal(await first.accepts("key"), false);
  },
);

scenario("a node without data does not start with credentials that can only read", async (site) => {
  site.archive = recovering;
  const [, follower] = await site.startThree();
  follower.kill();
  await follower.wipe();
  follower.link = (request, apply) =>
    request.method === "put"
      ? Promise.reject(new ArchiveError("denied", "read only"))
      : site.direct(request, apply);
  await assert.rejects(follower.start(), /read only/);
});

for (const role of ["leader", "follower"])
  scenario(
    `rolling restart: a partitioned ${role} does not continue alone from the archive that the others have left`,
    async (site) => {
      site.archive = recovering;
      const [first, ...moved] = await site.startThree();
      const otherBucket = new MemoryBucket();
      for (const machine of moved) {
        await machine.stop();
        machine.otherBucket = otherBucket;
        await machine.start();
        if (role === "follower" && machine === moved[0])
          await first.running.storeMember.member.transferLeadership(machine.running.storeMember.member.id);
        await site.sleep(leaseMs);
      }
      assert.equal(first.running.storeMember.member.isLeader, role === "leader");
      site.testbed.disconnect(first);
      await site.sleep(4 * leaseMs);
      assert.deepEqual([site.head.generation, await moved[0].accepts("key")], [1, true]);
    },
  );

for (const [title, other] of Object.entries({ "an archive": { lagMs: 1000 }, "no archive": null })) {
  scenario(
    `rolling restart: a partitioned leader does not continue alone beside followers with ${title}`,
    async (site) => {
      site.archive = recovering;
      const [leader, ...followers] = await site.startThree();
      for (const follower of followers) {
        await follower.stop();
        follower.archive = other;
        follower.link = unreachable;
        await follower.start();
        await site.sleep(leaseMs / 2);
      }
      assert.ok(leader.running.storeMember.member.isLeader);
      assert.equal(site.logged(/automatic recovery is off while/), 2);
      site.testbed.disconnect(leader);
      await site.sleep(4 * leaseMs);
      assert.deepEqual([site.head.generation, await followers[0].accepts("key")], [1, true]);
    },
  );

  scenario(
    `rolling restart: a cluster with ${title} turns automatic recovery on and off, and keeps serving`,
    async (site) => {
      const machines = site.addGroup("abc");
      for (const machine of machines) machine.archive = other;
      await Promise.all(machines.map((machine) => machine.start()));
      const acknowledged: string[] = [];
      for (const archive of [recovering, other]) {
        for (const restarted of machines) {
          await restarted.stop();
          restarted.archive = archive;
          await restarted.start();
          for (const endMs = site.nowMs + 1.2 * leaseMs; site.nowMs < endMs; await site.sleep(800))
            for (const machine of machines) {
              const key = `${acknowledged.length}`.padStart(3, "0");
              assert.ok(await machine.accepts(key), `${machine.name} after the restart of ${restarted.name}`);
              acknowledged.push(`${key}=v`);
            }
        }
        assert.deepEqual(
          [site.head.leaseMs, site.head.generation],
          [archive === recovering ? leaseMs : 0, 1],
        );
        if (archive === null) continue;
        await machines[0]?.client.maintenance.waitForArchive();
        assert.deepEqual((await site.replay()).keys, acknowledged);
      }
    },
  );
}

scenario(
  "static members: a founder that starts after the first upload, and an added member, join their cluster",
  async (site) => {
    const [first, second, late, added] = [site.add("a"), site.add("b"), site.add("c"), site.add("d")];
    const listOf = (...machines: readonly Machine[]): string =>
      machines.map(({ name, ip }) => `${name}=http://${ip}:2380`).join();
    for (const { flags } of [first, second, late]) flags.set("initial-cluster", listOf(first, second, late));
    await Promise.all([first.startWithout(late), second.start()]);
    await archiveKey(first, "a");
    await late.start();
    await archiveKey(late, "b");
    await site.sleep(6000);
    await first.client.cluster.add([`http://${added.ip}:2380`], { isLearner: true });
    added.flags
      .set("initial-cluster", listOf(first, second, late, added))
      .set("initial-cluster-state", "existing");
    await added.start();
    assert.deepEqual(
      [late.keys, added.keys],
      [
        ["a=v", "b=v"],
        ["a=v", "b=v"],
      ],
    );
  },
);

scenario(
  "static members: a late founder joins its running cluster while it cannot reach the bucket",
  async (site) => {
    const machines = [site.add("a"), site.add("b"), site.add("c")] as const;
    const [first, second, late] = machines;
    for (const { flags } of machines)
      flags.set("initial-cluster", machines.map(({ name, ip }) => `${name}=http://${ip}:2380`).join());
    await Promise.all([first.startWithout(late), second.start()]);
    await archiveKey(first, "a");
    late.link = unreachable;
    await late.start();
    assert.deepEqual(late.keys, ["a=v"]);
  },
);

scenario(
  "static members: three that have lost their disks begin no cluster over their archive",
  async (site) => {
    const machines = [site.add("a"), site.add("b"), site.add("c")] as const;
    const list = machines.map(({ name, ip }) => `${name}=http://${ip}:2380`).join();
    for (const { flags } of machines) flags.set("initial-cluster", list);
    await Promise.all(machines.map((machine) => machine.start()));
    await archiveKey(machines[0], "a");
    for (const machine of machines) machine.kill();
    for (const machine of machines) await machine.wipe();
    const errors: string[] = [];
    for (const machine of machines) machine.start().catch((error: unknown) => errors.push(String(error)));
    await site.sleep(10_000);
    assert.match(errors.join(), /holds the data of a cluster/);
    assert.deepEqual(
      machines.filter(({ hasData }) => hasData),
      [],
    );
  },
);

scenario(
  "automatic recovery: a single member on an older copy of its disk continues from the archive",
  async (site) => {
    site.archive = recovering;
    const [original, copy] = await withCopy(site);
    await original.start();
    await archiveKey(original, "b");
    original.kill();
    void copy.start();
    await site.until(() => site.head.generation === 2 && copy.server !== null);
    assert.deepEqual(copy.keys, ["a=v", "b=v"]);
  },
);

scenario("copy: members that all change from addresses to host names keep writing", async (site) => {
  const machines = await site.startThree();
  for (const machine of machines) machine.kill();
  for (const { flags, ip } of machines) flags.set("initial-advertise-peer-urls", `http://${ip}.test:2380`);
  // Until the member list has the new names.
  for (const machine of machines) machine.link = unreachable;
  await Promise.all(machines.map((machine) => machine.start()));
  const isRenamed = ({ addresses }: { addresses: readonly string[] }): boolean =>
    addresses.join().includes(".test");
  await site.until(() =>
    machines.every(({ running }) => running.storeMember.member.members().every(isRenamed)),
  );
  for (const machine of machines) machine.link = site.direct;
  await archiveKey(await site.leaderOf(machines), "renamed");
  assert.deepEqual((await site.replay()).keys, ["renamed=v"]);
});

scenario("a node recovers the archive although every tenth request fails", async (site) => {
  site.archive = recovering;
  const first = await site.startAlone();
  await archiveKey(first, "a");
  first.kill();
  const second = site.add("b");
  let requests = 0;
  second.link = (request, apply) =>
    (++requests % 10 === 0 && site.logged(/restoring/) === 0 ? unreachable : site.direct)(request, apply);
  const started = second.start();
  await site.until(() => site.logged(/restoring/) > 0, 4 * leaseMs);
  await started;
  assert.deepEqual(second.keys, ["a=v"]);
});

scenario("a restore into a directory that never started can be repeated without one", async (site) => {
  site.archive = recovering;
  const first = await site.startAlone();
  await archiveKey(first, "a");
  await first.stop();
  const [operator, second] = [site.add("o"), site.add("b")];
  await operator.restore();
  const warnings: string[] = [];
  await site.add("p").restore({ onWarning: (text) => warnings.push(text) });
  assert.match(warnings.join(), /restore on one machine/);
  await operator.handOver();
  await second.start();
  assert.deepEqual(second.keys, ["a=v"]);
});

scenario(
  "copy: a disk that has moved reads the head about ten times while it waits for the lease",
  async (site) => {
    site.archive = recovering;
    const [, moved] = await withCopy(site);
    let reads = 0;
    moved.link = (request, apply) => {
      if (request.method === "get" && request.key === "head") reads++;
      return site.direct(request, apply);
    };
    await moved.start();
    await archiveKey(moved, "b");
    assert.ok(reads <= 15, `${reads} reads`);
  },
);

scenario(
  "lease: a member logs once that it has lost the lease, and once that it serves again",
  async (site) => {
    site.archive = recovering;
    const machine = await site.startAlone();
    const counts = (): readonly number[] => [
      site.logged(/a: this member does not serve without a lease on /),
      site.logged(/serves again/),
    ];
    machine.link = unreachable;
    await site.sleep(2 * leaseMs);
    assert.deepEqual(counts(), [1, 0]);
    machine.link = site.direct;
    await site.sleep(leaseMs);
    assert.deepEqual(counts(), [1, 1]);
  },
);

scenario(
  "copy: a leader that has moved no longer reports its wait once it has stepped down",
  async (site) => {
    site.archive = { ...recovering, outageLimitMs: 120_000 };
    const machines = await site.startThree();
    for (const machine of machines) machine.kill();
    for (const { flags, ip } of machines) flags.set("initial-advertise-peer-urls", `http://${ip}.test:2380`);
    for (const machine of machines) void machine.start();
    // Followers add a remedy to this line.
    const isLeader = ({ name }: Machine): boolean =>
      site.logged(new RegExp(`${name}: .*copy of a running one$`)) > 0;
    await site.until(() => machines.some(isLeader));
    const leader = machines.find(isLeader) ?? assert.fail();
    site.testbed.disconnect(leader);
    await site.until(() => leader.server !== null);
    await site.sleep(500);
    await assert.rejects(
      leader.running.storeMember.member.propose(new Uint8Array(1)),
      /no leader has renewed it/,
    );
  },
);

scenario(
  "rolling restart: a follower that has only known a leader with another bucket removes the lease as it stops",
  async (site) => {
    site.archive = recovering;
    const machines = await site.startThree();
    const [last, ...others] = machines;
    for (const machine of machines) machine.kill();
    const otherBucket = new MemoryBucket();
    const connect = otherBucket.client.bind(otherBucket);
    otherBucket.client = (link) => ({ ...connect(link), name: "s3://other" });
    for (const machine of others) machine.otherBucket = otherBucket;
    await Promise.all(others.map((machine) => machine.start()));
    last.link = unreachable;
    await last.start();
    // Between two periodic reads of the head.
    await site.sleep(leaseMs / 8);
    assert.equal(site.head.leaseMs, leaseMs);
    last.link = site.direct;
    await last.stop();
    assert.equal(site.head.leaseMs, 0);
  },
);
