/** What a running cluster uploads, and when. */

import assert from "node:assert/strict";
import { RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import { lostRequest } from "@quorate/testkit/memory-bucket";
import { keyOf } from "../src/format/records.ts";
import { ArchiveError } from "../src/index.ts";
import { archiveKey, automatic, hanging, type Machine, type Site, scenario, unreachable } from "./site.ts";

/** Makes members compact their log as soon as they may. */
function keepLittle(machine: Machine, laggardBytesMax: number): void {
  machine.flags.set("snapshot-catchup-entries", "1").set("snapshot-count", "5");
  machine.tuning = { flushEntriesMax: 5, limits: { catchUpBytes: 0, laggardBytesMax, flushIntervalMs: 100 } };
}

async function writeMany(site: Site, machine: Machine, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    await machine.client.put(`many/${at}`, "x".repeat(4000));
    await site.sleep(25);
  }
}

scenario("upload: every write is in the archive within the lag, also with default settings", async (site) => {
  site.archive = {};
  const [, follower] = await site.startThree();
  for (const pauseMs of [0, 130, 2700]) {
    await site.sleep(pauseMs);
    const { revision } = await follower.client.put("key", `${pauseMs}`);
    await site.until(() => site.head.tip.revision >= revision, 5000);
  }
  assert.deepEqual((await site.replay()).keys, ["key=2700"]);
});

scenario("upload: an idle cluster makes no request", async (site) => {
  const [leader] = await site.startThree();
  await leader.client.put("key", "v");
  await site.sleep(3000);
  const counts = { ...site.bucket.counts };
  await site.sleep(20_000);
  assert.deepEqual(site.bucket.counts, counts);
});

scenario("upload: an idle cluster with automatic recovery only rewrites the head", async (site) => {
  site.archive = { ...site.archive, ...automatic };
  await site.startThree();
  await site.sleep(3000);
  const { counts, objects } = site.bucket;
  const before = { ...counts, keys: [...objects.keys()] };
  await site.sleep(3 * automatic.outageLimitMs);
  assert.deepEqual({ ...counts, keys: [...objects.keys()], put: before.put }, before);
  assert.ok(counts.put - before.put <= 12, "four renewals per lease");
});

scenario("upload: a single member archives everything when it stops", async (site) => {
  site.archive = { lagMs: 3_600_000 };
  const machine = await site.startAlone();
  await machine.client.put("last", "v");
  await machine.stop();
  assert.deepEqual((await site.replay()).keys, ["last=v"]);
});

scenario("upload: three members that stop at once archive everything", async (site) => {
  site.archive = { lagMs: 3_600_000 };
  const machines = await site.startThree();
  await machines[0].client.put("last", "v");
  await Promise.all(machines.map((machine) => machine.stop()));
  assert.deepEqual((await site.replay()).keys, ["last=v"]);
  assert.equal(site.logged(/stops before/), 0);
});

scenario("upload: the last member archives its entries without a quorum when it stops", async (site) => {
  site.archive = { lagMs: 3_600_000 };
  const [leader, ...others] = await site.startThree();
  await leader.client.put("last", "v");
  for (const other of others) other.kill();
  await leader.stop();
  assert.deepEqual((await site.replay()).keys, ["last=v"]);
});

scenario("upload: a hanging bucket delays no write, and a stop for at most 10 s", async (site) => {
  const machine = await site.startAlone();
  machine.link = hanging;
  for (let at = 0; at < 10; at++) {
    await machine.client.put("key", `${at}`, { timeoutMs: 100 });
    await site.sleep(500);
  }
  const startMs = site.nowMs;
  await machine.stop();
  assert.ok(site.nowMs - startMs < 10_500);
  assert.equal(site.logged(/stops before the writes after revision 1 are archived/), 1);
  await machine.start();
  assert.ok(await machine.accepts("after the restart"));
});

scenario(
  "upload: an outage is logged once, and leaves no gap while the log is within its bound",
  async (site) => {
    const machine = site.add("a");
    keepLittle(machine, 10_000_000);
    await machine.start();
    await machine.client.maintenance.waitForArchive();
    machine.link = unreachable;
    await writeMany(site, machine, 100);
    await site.sleep(5000);
    machine.link = site.direct;
    await machine.client.maintenance.waitForArchive();
    assert.deepEqual([site.logged(/cannot be written/), site.logged(/works again/)], [1, 1]);
    assert.equal((await site.open()).status().spans.length, 1);
    assert.equal((await site.replay({ revision: 51 })).keys.length, 50);
  },
);

scenario(
  "upload: after the log was compacted, the archive continues from a snapshot and reports the gap",
  async (site) => {
    const machine = site.add("a");
    keepLittle(machine, 20_000);
    await machine.start();
    await machine.client.put("before", "v");
    await machine.client.maintenance.waitForArchive();
    machine.link = unreachable;
    await writeMany(site, machine, 100);
    machine.link = site.direct;
    await machine.client.maintenance.waitForArchive();
    await machine.client.put("after", "v");
    await machine.client.maintenance.waitForArchive();
    assert.ok(site.logged(/after a gap/) > 0);
    const spans = (await site.open()).status().spans.map(({ from, to }) => [from.revision, to.revision]);
    assert.deepEqual([spans[0]?.[1], spans.at(-1)], [2, [102, 103]]);
    assert.deepEqual((await site.replay({ revision: 2 })).keys, ["before=v"]);
    await assert.rejects(site.replay({ revision: 3 }), {
      code: "out-of-span",
      message: /has a gap from revision 2 /,
    });
    assert.deepEqual((await site.replay()).keys, machine.keys);
  },
);

scenario(
  "upload: the segment of a former leader that overlaps its successor's is not part of the archive",
  async (site) => {
    const [former, ...others] = await site.startThree();
    // Otherwise the next leader would write the head for this.
    await site.until(() => site.head.retentionMs !== undefined);
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    let isHeld = false;
    former.link = async (request, apply) => {
      isHeld ||= request.key === "head";
      if (request.key === "head") await released;
      return apply();
    };
    await former.client.put("a", "1");
    await site.until(() => isHeld);
    const resume = former.pause();
    const stale = site.records("segment").at(-1) ?? assert.fail();
    const leader = await site.leaderOf(others);
    await leader.client.put("b", "2");
    await leader.client.maintenance.waitForArchive();
    const { writeId } = site.head;
    release();
    resume();
    await site.sleep(2000);
    const rivals = site.records("segment").filter(({ sequence }) => sequence === stale.sequence);
    assert.deepEqual([rivals.length, rivals[0]?.first], [2, rivals[1]?.first]);
    assert.equal(site.head.writeId, writeId);
    site.bucket.objects.set(keyOf(stale), { bytes: new Uint8Array(), etag: "" });
    assert.deepEqual((await site.replay()).keys, ["a=1", "b=2"]);
  },
);

scenario(
  "upload: a write of the head whose response is lost is neither repeated nor taken for a conflict",
  async (site) => {
    const machine = site.add("a");
    await machine.start();
    let lost = 0;
    machine.link = async (request, apply) => {
      const value = await site.direct(request, apply);
      if (request.method !== "put" || request.key !== "head") return value;
      lost++;
      throw lostRequest();
    };
    for (let at = 0; at < 3; at++) {
      await machine.client.maintenance.waitForArchive();
      await machine.client.put(`${at}`, "v");
    }
    await machine.client.maintenance.waitForArchive();
    assert.ok(lost >= 3);
    assert.deepEqual([site.records("snapshot").length, site.records().length], [1, site.head.last.sequence]);
    assert.equal(site.logged(/another/), 0);
    assert.deepEqual((await site.replay()).keys, machine.keys);
  },
);

scenario(
  "upload: a snapshot that is taken during writes holds exactly the revision in its name",
  async (site) => {
    site.archive = { lagMs: 200, retentionMs: 2000 };
    const machine = await site.startAlone();
    machine.link = (request, apply) => (request.method === "delete" ? hanging : site.direct)(request, apply);
    const writers = ["x", "y", "z"].map(async (name) => {
      for (let at = 0; site.records("snapshot").length < 3; at++) {
        await machine.client.put(`${name}${at}`, "v");
        await site.sleep(5);
      }
    });
    await Promise.all(writers);
    await machine.client.maintenance.waitForArchive();
    for (const { revision } of site.records("snapshot")) {
      const { keys, digests } = await site.replay({ revision });
      assert.deepEqual([keys.length, digests], [revision - 1, 1]);
    }
  },
);

scenario(
  "upload: a snapshot that keeps failing is repeated rarely, while segments continue",
  async (site) => {
    site.archive = { lagMs: 200, retentionMs: 10_000 };
    const machine = await site.startAlone();
    for (const key of ["a", "b", "c"]) await machine.client.put(key, key.repeat(800_000));
    let attempts = 0;
    machine.link = async (request, apply) => {
      if (!request.key.startsWith("parts/")) return site.direct(request, apply);
      attempts++;
      throw new ArchiveError("denied", "the quota is exceeded");
    };
    await site.sleep(14_000);
    await machine.client.maintenance.waitForArchive((await machine.client.put("d", "v")).revision);
    assert.deepEqual([attempts, site.logged(/the quota is exceeded/)], [2, 2]);
    machine.link = site.direct;
    await site.until(() => site.records("snapshot").length === 2);
  },
);

scenario("upload: a busy cluster lists nothing, and writes two objects per upload", async (site) => {
  const machine = await site.startAlone();
  await site.sleep(1000);
  const before = { ...site.bucket.counts };
  for (const endMs = site.nowMs + 7000; site.nowMs < endMs; await site.sleep(20))
    await machine.client.put("key", "v");
  assert.deepEqual({ ...site.bucket.counts, put: before.put }, before);
  assert.ok(site.bucket.counts.put - before.put <= 22);
});

scenario(
  "waitForArchive: on a follower, it uploads at once and resolves only when the head has the write",
  async (site) => {
    site.archive = { lagMs: 3_600_000 };
    const [leader, follower] = await site.startThree();
    const { revision } = await follower.client.put("key", "v");
    leader.link = unreachable;
    await assert.rejects(follower.client.maintenance.waitForArchive(revision, { timeoutMs: 2000 }));
    leader.link = site.direct;
    assert.equal(await follower.client.maintenance.waitForArchive(revision, { timeoutMs: 5000 }), revision);
    assert.equal(site.head.tip.revision, revision);
    await assert.rejects(follower.client.maintenance.waitForArchive(revision + 1), /future revision/);
  },
);

scenario(
  "waitForArchive: rejects a revision that a restore has skipped, and a member without an archive",
  async (site) => {
    const first = await site.startAlone();
    const kept = await first.client.put("kept", "v");
    await first.client.maintenance.waitForArchive();
    const lost = await first.client.put("lost", "v");
    first.kill();
    const second = site.add("b");
    await second.restore();
    await second.start();
    await second.client.maintenance.waitForArchive(kept.revision);
    await assert.rejects(second.client.maintenance.waitForArchive(lost.revision), /revision 3 may be lost/);
    await second.stop();
    second.archive = null;
    await second.start();
    await assert.rejects(second.client.maintenance.waitForArchive(), /has no archive/);
  },
);

for (const fault of ["fails for 8 s", "takes one write per key and second"])
  scenario(`upload: a stop archives everything while the bucket ${fault}`, async (site) => {
    site.archive = { autoRecover: true };
    const machine = await site.startAlone();
    await machine.client.put("last", "v");
    const startMs = site.nowMs;
    const writtenAtMs = new Map([["head", startMs]]);
    machine.link = (request, apply) => {
      const isWrite = request.method === "put";
      const isEarly = isWrite && site.nowMs < (writtenAtMs.get(request.key) ?? -1000) + 1000;
      if (fault === "fails for 8 s" ? site.nowMs < startMs + 8000 : isEarly)
        return unreachable(request, apply);
      if (isWrite) writtenAtMs.set(request.key, site.nowMs);
      return site.direct(request, apply);
    };
    await machine.stop();
    assert.deepEqual([(await site.replay()).keys, site.head.isReleased], [["last=v"], true]);
  });

for (const autoRecover of [true, false])
  for (const next of ["a segment", "a snapshot", "a pause", "a crash"])
    scenario(
      `emptied bucket: the archive begins again after ${next}, with autoRecover ${autoRecover}`,
      async (site) => {
        site.archive = { ...automatic, autoRecover, lagMs: 1000, retentionMs: 20_000 };
        const machine = await site.startAlone();
        const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port: 1 });
        await machine.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
        await site.until(() => site.head.hasRegistry);
        for (const key of "abc") await archiveKey(machine, key);
        let isEmptied = false;
        machine.link = (request, apply) => {
          if (!isEmptied && request.key.includes(next === "a snapshot" ? "snapshot" : "segment")) {
            site.bucket.objects.clear();
            isEmptied = true;
            if (next === "a crash") machine.kill();
          }
          return site.direct(request, apply);
        };
        if (next === "a pause") {
          site.bucket.objects.clear();
          isEmptied = true;
          await site.sleep(3000);
        }
        await machine.client.put("d", "v");
        await site.until(() => isEmptied);
        if (next === "a crash") await machine.start();
        await site.until(() => site.bucket.objects.has("head"));
        await archiveKey(machine, "e");
        assert.deepEqual((await site.replay()).keys, ["a=v", "b=v", "c=v", "d=v", "e=v"]);
        assert.deepEqual([site.head.hasRegistry, (await site.open()).status().damage], [true, []]);
      },
    );

scenario("upload: a member keeps an entry in its log only until it is archived", async (site) => {
  const machine = site.add("a");
  keepLittle(machine, 10_000_000);
  await machine.start();
  await machine.client.maintenance.waitForArchive();
  // The log after a new snapshot is kept for a while in any case.
  await site.sleep(65_000);
  machine.link = unreachable;
  await machine.client.put("first", "v");
  const { appliedIndex, logAccess } = machine.running.storeMember.member;
  await writeMany(site, machine, 30);
  assert.equal(logAccess.committedEntries(appliedIndex, 0).length, 1);
  machine.link = site.direct;
  await machine.client.maintenance.waitForArchive();
  await writeMany(site, machine, 10);
  await site.until(() => logAccess.committedEntries(appliedIndex, 0).length === 0);
});

/** A member whose next start uploads its first snapshot, which has several parts. */
async function stoppedWithLargeState(site: Site): Promise<Machine> {
  const machine = site.add("a");
  machine.archive = null;
  await machine.start();
  for (const key of "abc") await machine.client.put(key, key.repeat(720_000));
  await machine.stop();
  machine.archive = site.archive;
  return machine;
}

scenario(
  "upload: a snapshot is repeated if it has taken so long that its parts may be deleted",
  async (site) => {
    const machine = await stoppedWithLargeState(site);
    let attempts = 0;
    machine.link = (request, apply) => {
      if (request.method === "put" && request.key.startsWith("parts/") && ++attempts === 1)
        machine.clock.wallOffsetMs += 13 * 3_600_000;
      return site.direct(request, apply);
    };
    await machine.start();
    await site.until(() => site.bucket.objects.has("head"));
    assert.deepEqual(
      [attempts, site.records("snapshot").length, site.logged(/snapshot has taken too long/)],
      [2, 1, 1],
    );
  },
);

scenario("upload: a follower that stops uploads nothing if its leader has no archive", async (site) => {
  const [follower, leader] = await site.startThree();
  await leader.stop();
  leader.archive = null;
  await leader.start();
  await follower.running.storeMember.member.transferLeadership(leader.running.storeMember.member.id);
  await follower.client.put("key", "v");
  await site.sleep(1000);
  const records = site.records();
  await follower.stop();
  assert.deepEqual(site.records(), records);
  assert.equal(site.logged(/stops before .*the leader has no archive/), 1);
});

scenario(
  "upload: the snapshot after a gap restores the latest moment when only segments remain before it",
  async (site) => {
    const machine = site.add("a");
    keepLittle(machine, 20_000);
    await machine.start();
    await machine.client.maintenance.waitForArchive();
    await archiveKey(machine, "before");
    machine.link = unreachable;
    await writeMany(site, machine, 30);
    machine.link = site.direct;
    await machine.client.maintenance.waitForArchive();
    assert.ok(site.logged(/after a gap/) > 0);
    for (const record of site.records("snapshot").slice(0, -1)) site.bucket.objects.delete(keyOf(record));
    assert.deepEqual((await site.replay()).keys, machine.keys);
  },
);

scenario(
  "upload: without automatic recovery, a stop also waits for a bucket that fails for 5 s",
  async (site) => {
    const machine = await site.startAlone();
    await site.sleep(3000);
    const endMs = site.nowMs + 5000;
    machine.link = (request, apply) => (site.nowMs < endMs ? unreachable : site.direct)(request, apply);
    await machine.client.put("last", "v");
    await machine.stop();
    assert.deepEqual((await site.replay()).keys, ["last=v"]);
  },
);

scenario("upload: a leader uploads early when it hands over, and not when a member joins", async (site) => {
  site.archive = { lagMs: 60_000 };
  const [first, second] = [site.addTemporary("a"), site.addTemporary("b")];
  await first.start();
  await archiveKey(first, "a");
  const { index } = site.head.tip;
  second.flags.set("join", "a");
  await second.start();
  await site.sleep(3000);
  assert.equal(site.head.tip.index, index);
  const { revision } = await first.client.put("b", "v");
  second.link = unreachable;
  await first.stop();
  assert.equal(site.head.tip.revision, revision);
});

scenario("upload: a member that finds a head does not wait for its probe of the bucket", async (site) => {
  const machine = await site.startAlone();
  await machine.stop();
  machine.link = (request, apply) => (request.key.includes("probe") ? hanging : site.direct)(request, apply);
  await machine.start();
  await archiveKey(machine, "a");
});

scenario(
  "upload: a member that leads again does not wait for a snapshot of its earlier term",
  async (site) => {
    const [first, second] = await site.startThree();
    const [one, other] = [first.running.storeMember.member, second.running.storeMember.member];
    let parts = 0;
    first.link = (request, apply) =>
      (request.method === "put" && request.key.startsWith("parts/") && ++parts === 1 ? hanging : site.direct)(
        request,
        apply,
      );
    for (const key of "abc") await first.client.put(key, key.repeat(720_000));
    site.bucket.objects.delete(keyOf(site.records("snapshot")[0] ?? assert.fail()));
    await site.until(() => parts > 0);
    second.link = unreachable;
    await one.transferLeadership(other.id);
    await site.sleep(500);
    await other.transferLeadership(one.id);
    await site.until(() => site.records("snapshot").length > 0, 3000);
  },
);

scenario("upload: a member that has stopped does not repeat the parts of a snapshot", async (site) => {
  const machine = await stoppedWithLargeState(site);
  const stopped = Promise.withResolvers<void>();
  let parts = 0;
  machine.link = (request, apply) => {
    if (request.method !== "put" || !request.key.startsWith("parts/")) return site.direct(request, apply);
    parts++;
    return stopped.promise.then(() => unreachable(request, apply));
  };
  await machine.start();
  await site.until(() => parts > 0);
  // The process continues, as an application does.
  await machine.running.stop();
  stopped.resolve();
  await site.sleep(5000);
  assert.equal(parts, 1);
});

scenario("upload: a leader with nothing to save stops without waiting for the bucket", async (site) => {
  const machine = await site.startAlone();
  await archiveKey(machine, "key");
  machine.link = unreachable;
  const startMs = site.nowMs;
  await machine.stop();
  assert.ok(site.nowMs - startMs < 2000, `${site.nowMs - startMs} ms`);
});

scenario(
  "upload: a member that leads again records no copy of the registry from its earlier term",
  async (site) => {
    const [first, second] = await site.startThree();
    const [one, other] = [first.running.storeMember.member, second.running.storeMember.member];
    const register = async (id: string): Promise<void> => {
      const registration = Registration.create({ service: "db", id, address: "10.9.9.9", port: 1 });
      await first.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
      await site.sleep(3000);
    };
    first.link = (request, apply) =>
      (request.key.includes("registry") ? unreachable : site.direct)(request, apply);
    await register("early");
    await one.transferLeadership(other.id);
    await register("late");
    const count = site.records("registry").length;
    first.link = site.direct;
    await other.transferLeadership(one.id);
    await site.until(() => site.records("registry").length > count);
    const indexes = site.records("registry").map(({ index }) => index);
    assert.deepEqual(
      indexes,
      indexes.toSorted((low, high) => low - high),
    );
  },
);
