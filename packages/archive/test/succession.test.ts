/** Which node takes an expired archive over. */

import assert from "node:assert/strict";
import type { BucketRequest } from "@quorate/testkit/memory-bucket";
import { Objects } from "../src/format/objects.ts";
import { Ownership } from "../src/ownership.ts";
import { Succession } from "../src/recovery/succession.ts";
import { archiveKey, automatic, type Site, scenario, unreachable } from "./site.ts";

const { outageLimitMs } = automatic;

function hasNote(site: Site, kind: string): boolean {
  return [...site.bucket.objects.keys()].some((key) => key.includes(`-${kind}-`));
}

/** Replaces two of three members with empty nodes. The survivor notices that late, and alone has the last write. */
async function replaceMajority(site: Site) {
  site.archive = automatic;
  const [leader, other, survivor] = await site.startThree();
  await survivor.stop();
  survivor.flags.set("election-timeout", "3000");
  await survivor.start();
  await archiveKey(survivor, "archived");
  leader.link = unreachable;
  await survivor.client.put("last", "v");
  for (const machine of [leader, other]) machine.kill();
  for (const machine of [leader, other]) await machine.wipe();
  leader.link = site.direct;
  const started = Promise.all([leader.start(), other.start()]);
  return { machines: [leader, other, survivor], survivor, replacement: leader, started };
}

scenario("empty nodes wait for a survivor that is slow to notice the loss of its leader", async (site) => {
  const { replacement, started } = await replaceMajority(site);
  await started;
  assert.equal((await replacement.client.get("last"))?.text(), "v");
});

for (const [fromShare, toShare] of [
  [0, 0.9],
  [0, 1.7],
  [0.9, 1],
  [1.6, 1.7],
] as const)
  scenario(
    `empty nodes wait for a survivor that is down from ${fromShare} to ${toShare} outage limits after their start`,
    async (site) => {
      const { survivor, replacement, started } = await replaceMajority(site);
      await site.sleep(fromShare * outageLimitMs);
      survivor.kill();
      await site.sleep((toShare - fromShare) * outageLimitMs);
      await Promise.all([survivor.start(), started]);
      assert.equal((await replacement.client.get("last"))?.text(), "v");
    },
  );

for (const method of ["put", "list"] as const)
  for (const fromShare of [0, 1.5])
    scenario(
      `empty nodes wait for a survivor if every ${method} fails from ${fromShare} to 4 outage limits after their start`,
      async (site) => {
        const { machines, survivor, replacement, started } = await replaceMajority(site);
        await site.sleep(fromShare * outageLimitMs);
        for (const machine of machines)
          machine.link = (request, apply) =>
            (request.method === method ? unreachable : site.direct)(request, apply);
        await site.sleep((4 - fromShare) * outageLimitMs);
        for (const machine of machines) {
          if (machine === survivor) await site.sleep(outageLimitMs / 5);
          machine.link = site.direct;
        }
        await started;
        assert.equal((await replacement.client.get("last"))?.text(), "v");
      },
    );

for (const method of ["get", "put"] as const)
  scenario(`empty nodes wait for a survivor whose last ${method} of the head times out`, async (site) => {
    const { survivor, replacement, started } = await replaceMajority(site);
    await site.sleep(1.9 * outageLimitMs);
    survivor.link = async (request, apply) => {
      if (request.method !== method || request.key !== "head") return site.direct(request, apply);
      survivor.link = site.direct;
      await site.sleep(outageLimitMs / 2);
      return unreachable(request, apply);
    };
    await started;
    assert.equal((await replacement.client.get("last"))?.text(), "v");
  });

scenario("an empty node waits for a late second survivor after the best one has died", async (site) => {
  site.archive = automatic;
  const [leader, best, second] = await site.startThree();
  leader.link = unreachable;
  await second.client.put("last", "v");
  await site.sleep(50);
  second.kill();
  await leader.client.put("later", "v");
  leader.kill();
  await leader.wipe();
  leader.link = site.direct;
  const started = leader.start();
  await site.sleep(1.5 * outageLimitMs);
  best.kill();
  await site.sleep(0.6 * outageLimitMs);
  await Promise.all([started, second.start()]);
  assert.equal((await leader.client.get("last"))?.text(), "v");
});

scenario("empty nodes pass over a survivor that keeps announcing itself and cannot claim", async (site) => {
  const { survivor, replacement, started } = await replaceMajority(site);
  survivor.link = (request, apply) =>
    (request.method === "put" && request.key === "head" ? unreachable : site.direct)(request, apply);
  await site.until(() => site.logged(/restored revision/) > 0, 3.5 * outageLimitMs);
  await started;
  assert.deepEqual(replacement.keys, ["archived=v"]);
});

scenario("a restarted member does not continue the count of nodes that have stopped", async (site) => {
  site.archive = automatic;
  const [leader, other, first] = await site.startThree();
  for (const machine of [leader, other]) machine.kill();
  const empty = site.addTemporary("s");
  empty.flags.set("join", "abc");
  void empty.start();
  await site.sleep(1.8 * outageLimitMs);
  assert.ok(hasNote(site, "silence"));
  for (const machine of [first, empty]) machine.kill();
  const starting = first.start();
  await site.sleep(1.5 * outageLimitMs);
  await Promise.all([starting, leader.start(), other.start()]);
  await archiveKey(first, "a");
  assert.equal(site.head.generation, 1);
});

scenario("members that hear their leader share no count, although it cannot write the head", async (site) => {
  site.archive = automatic;
  const machines = await site.startThree();
  for (const machine of machines)
    machine.link = (request, apply) =>
      (request.method === "put" && request.key === "head" ? unreachable : site.direct)(request, apply);
  await site.objects.write(`notes/0-survivor-${site.head.writeId}-99-99`, []);
  await site.until(() => hasNote(site, "silence"));
  await site.sleep(outageLimitMs);
  const counts = [...site.bucket.objects.keys()].flatMap((key) => /-silence-\w+-(\d+)$/.exec(key)?.[1] ?? []);
  assert.deepEqual(new Set(counts), new Set(["0"]));
});

scenario("empty nodes take over within three outage limits if an announced survivor dies", async (site) => {
  const { survivor, replacement, started } = await replaceMajority(site);
  const endMs = site.nowMs + 3 * outageLimitMs;
  await site.until(() => hasNote(site, "survivor"));
  survivor.kill();
  await site.until(() => site.logged(/restored revision/) > 0, endMs - site.nowMs);
  await started;
  assert.deepEqual(replacement.keys, ["archived=v"]);
});

scenario(
  "survivors go in the order of their logs, although the best began to watch the head late",
  async (site) => {
    site.archive = automatic;
    (await site.startAlone()).kill();
    const order: number[] = [];
    const watch = async (index: number, afterMs: number) => {
      const { objects } = site;
      const ownership = new Ownership(objects);
      const succession = new Succession(objects, ownership);
      await site.sleep(afterMs);
      do {
        await site.sleep(outageLimitMs / 10);
        await ownership.read();
      } while (!(await succession.isNext({ term: 1, index })));
      order.push(index);
    };
    await Promise.all([watch(6, 0), watch(7, 0), watch(8, outageLimitMs / 2)]);
    assert.deepEqual(order, [8, 7, 6]);
  },
);

scenario(
  "a former leader announces itself in time, although it has waited for an earlier head",
  async (site) => {
    site.archive = automatic;
    (await site.startAlone()).kill();
    const { objects } = site;
    const ownership = new Ownership(objects);
    const succession = new Succession(objects, ownership);
    const watchFor = async (leases: number): Promise<void> => {
      do {
        await site.sleep(outageLimitMs / 10);
        await ownership.read();
        await succession.isNext({ term: 1, index: 9 });
      } while (ownership.unchangedMs < leases * outageLimitMs);
    };
    await watchFor(1.9);
    await ownership.write(site.head);
    await watchFor(1);
    assert.ok(hasNote(site, `survivor-${site.head.writeId}`));
  },
);

for (const [title, isLost, delayMs] of [
  ["every eighth read times out", ({ method }, count) => method === "get" && count % 8 === 0, 0],
  ["every fifth listing times out", ({ method }, count) => method === "list" && count % 5 === 0, 0],
  ["every request takes a third of the outage limit", () => false, outageLimitMs / 3],
] satisfies [string, (request: BucketRequest, count: number) => boolean, number][])
  scenario(`a node takes the archive over although ${title}`, async (site) => {
    site.archive = automatic;
    (await site.startAlone()).kill();
    const counts = { get: 0, put: 0, list: 0, delete: 0 };
    const bucket = site.bucket.client(async (request, apply) => {
      const timesOut = isLost(request, ++counts[request.method]);
      await site.sleep(timesOut ? outageLimitMs : delayMs);
      return (timesOut ? unreachable : site.direct)(request, apply);
    });
    const objects = new Objects(site.host, bucket, []);
    const ownership = new Ownership(objects);
    const succession = new Succession(objects, ownership);
    const poll = () => ownership.read().then(() => succession.isNext({ term: 1, index: 9 }));
    for (const endMs = site.nowMs + 12 * outageLimitMs; !(await poll().catch(() => false));) {
      assert.ok(site.nowMs < endMs, "the count does not reach the expiry");
      await site.sleep(outageLimitMs / 10);
    }
  });

scenario("a new node joins the successor although the former leader had begun to add it", async (site) => {
  site.archive = automatic;
  const [survivor, ...followers] = await site.startThree();
  await archiveKey(survivor, "archived");
  const [added = assert.fail()] = site.addGroup("d");
  added.flags.set("join", "abc");
  for (const machine of followers) machine.kill();
  // The leader appends the new ID without a quorum, and its recovery then removes all other members.
  await added.start();
  assert.match(site.virtual.lines.join("\n"), /d: .*removed before it had any data/);
  assert.equal((await added.client.get("archived"))?.text(), "v");
});

scenario("a removed member joins a restored cluster, which does not know of its removal", async (site) => {
  site.archive = automatic;
  const [leader, other, removed] = await site.startThree();
  await leader.client.cluster.remove(BigInt(removed.running.storeMember.member.id));
  await site.until(() => removed.hasEnded);
  await archiveKey(leader, "archived");
  for (const machine of [leader, other, removed]) machine.kill();
  for (const machine of [leader, other]) await machine.wipe();
  await Promise.all([leader.start(), other.start()]);
  // The head would show the successor too, if it arrived before the member stops as a removed one.
  removed.link = async (request, apply) => site.sleep(600).then(() => site.direct(request, apply));
  void removed.start();
  await site.until(() => removed.server?.storeMember.member.health().isRemoved === false);
  assert.equal((await removed.client.get("archived"))?.text(), "v");
});

scenario(
  "a removed member keeps its data beside an archive, which only an empty node restores",
  async (site) => {
    site.archive = automatic;
    const machines = await site.startThree();
    const [leader, , removed] = machines;
    await leader.client.cluster.remove(BigInt(removed.running.storeMember.member.id));
    await site.until(() => removed.hasEnded);
    await archiveKey(leader, "archived");
    for (const machine of machines) machine.kill();
    void removed.start();
    // Its cluster may have left the archive, and be down only for a moment.
    await site.sleep(30_000);
    assert.ok(!removed.has("log", /^removed-/));
    await leader.wipe();
    await leader.start();
    void removed.start();
    await site.until(() => removed.server?.storeMember.member.health().isRemoved === false);
    assert.equal((await removed.client.get("archived"))?.text(), "v");
  },
);

scenario(
  "a removed member keeps its data if automatic recovery is turned on with an empty archive",
  async (site) => {
    site.archive = automatic;
    const machines = await site.startThree();
    const [leader, , removed] = machines;
    await leader.client.cluster.remove(BigInt(removed.running.storeMember.member.id));
    await site.until(() => removed.hasEnded);
    for (const machine of machines) machine.kill();
    site.bucket.objects.clear();
    void removed.start();
    await site.sleep(10_000);
    assert.ok(removed.hasData);
  },
);

scenario(
  "a removed seed joins the member that polls it instead of restoring an archive that it has left",
  async (site) => {
    site.archive = automatic;
    const [seed = assert.fail(), other = assert.fail()] = site.addGroup("ab");
    site.testbed.publish("ab", [`${seed.ip}:2380`]);
    for (const { flags } of [seed, other]) flags.set("bootstrap-expect", "2");
    await Promise.all([seed.start(), other.start()]);
    await archiveKey(other, "archived");
    await other.client.cluster.remove(BigInt(seed.running.storeMember.member.id));
    await site.until(() => seed.hasEnded);
    await other.stop();
    other.archive = null;
    await other.start();
    await site.leaderOf([other]);
    await other.client.put("later", "v");
    await seed.start();
    assert.equal((await seed.client.get("later"))?.text(), "v");
  },
);

scenario("a survivor does not continue a count that was written while it was paused", async (site) => {
  site.archive = automatic;
  (await site.startAlone()).kill();
  const { objects } = site;
  const ownership = new Ownership(objects);
  const succession = new Succession(objects, ownership);
  const watch = async (): Promise<number> => {
    for (let reads = 0; reads < 3; reads++) {
      await site.sleep(outageLimitMs / 10);
      await ownership.read();
      await succession.isNext({ term: 1, index: 9 });
    }
    return ownership.unchangedMs;
  };
  const note = `silence-${site.head.writeId}-${outageLimitMs}`;
  await watch();
  await objects.write(`notes/1-${note}`, []);
  await site.sleep(2 * outageLimitMs);
  assert.ok((await watch()) < outageLimitMs, "the writer of an old note may have stopped");
  await objects.write(`notes/2-${note}`, []);
  assert.ok((await watch()) >= outageLimitMs, "the writer of a new note is running");
});
