/** Lost and damaged objects never pass for a complete archive. */

import assert from "node:assert/strict";
import { op } from "@quorate/client";
import { RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import { ArchiveError } from "../src/archive-error.ts";
import { Objects } from "../src/format/objects.ts";
import { keyOf, type RecordName } from "../src/format/records.ts";
import { Ownership } from "../src/ownership.ts";
import { Maintenance } from "../src/writer/maintenance.ts";
import { archiveKey, automatic, type Machine, type Site, scenario, unreachable } from "./site.ts";

const recovering = { lagMs: 1000, ...automatic };

function truncate(site: Site, record: RecordName = assert.fail()): void {
  site.bucket.objects.set(keyOf(record), { bytes: new Uint8Array(0), etag: "changed" });
}

async function clientWithLostWrite(site: Site) {
  site.archive = recovering;
  const machine = await site.startAlone();
  const client = machine.connect({ requestTimeoutMs: 60_000 });
  await archiveKey(machine, "a");
  await client.put("lost", "v");
  machine.kill();
  await machine.wipe();
  await machine.start();
  return { machine, client };
}

scenario("a snapshot and one segment without a head do not count as an empty archive", async (site) => {
  const machine = await site.startAlone();
  await archiveKey(machine, "a");
  machine.kill();
  for (const key of ["head", ...site.records().slice(2).map(keyOf)]) site.bucket.objects.delete(key);
  await assert.rejects(new Ownership(site.objects).read(), { code: "damaged" });
});

scenario("without a head, the moment before a missing segment is not the latest", async (site) => {
  const machine = await site.startAlone();
  for (const key of "abc") await archiveKey(machine, key);
  machine.kill();
  for (const key of ["head", ...site.records("segment").slice(-2, -1).map(keyOf)])
    site.bucket.objects.delete(key);
  await assert.rejects(site.replay(), /should reach revision 4.* --to 2 /);
  assert.deepEqual((await site.replay({ revision: 2 })).keys, ["a=v"]);
});

for (const kind of ["segment", "snapshot"] as const)
  scenario(`the last temporary replica replaces a damaged ${kind} before it stops`, async (site) => {
    site.archive = recovering;
    const machine = site.addTemporary("a");
    await machine.start();
    for (const key of "ab") await archiveKey(machine, key);
    truncate(site, site.records(kind).at(-1));
    await archiveKey(machine, "c");
    await machine.stop();
    assert.deepEqual((await site.replay()).keys, ["a=v", "b=v", "c=v"]);
  });

for (const isMissing of [false, true])
  scenario(
    `a ${isMissing ? "missing" : "damaged"} copy of the registry is reported, and the keys are restored`,
    async (site) => {
      const [first, second] = [await site.startAlone(), site.add("b")];
      const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port: 1 });
      await first.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
      await site.until(() => site.head.hasRegistry);
      await archiveKey(first, "a");
      await first.stop();
      for (const copy of site.records("registry"))
        if (isMissing) site.bucket.objects.delete(keyOf(copy));
        else truncate(site, copy);
      if (isMissing) assert.match((await site.open()).status().damage.join(), /registry's copy is missing/);
      const warnings: string[] = [];
      await second.restore({ onWarning: (text) => warnings.push(text) });
      assert.equal(warnings.filter((text) => text.includes("must register again")).length, 1);
      await second.start();
      assert.deepEqual(second.keys, ["a=v"]);
    },
  );

scenario(
  "a wait without a revision fails once if a recovery has lost the client's last write",
  async (site) => {
    const { machine, client } = await clientWithLostWrite(site);
    await client
      .txn()
      .do(op.range({ prefix: "a" }))
      .commit();
    await assert.rejects(client.maintenance.waitForArchive(), /may be lost/);
    assert.deepEqual(machine.keys, ["a=v"]);
    assert.equal(site.logged(/writes that were not archived are lost/), 1);
    await client.maintenance.waitForArchive();
  },
);

scenario("an idle leader fills a prefix again that is emptied slowly, the head first", async (site) => {
  site.archive = recovering;
  const machine = await site.startAlone();
  for (const key of "abc") await archiveKey(machine, key);
  const records = site.records().map(keyOf);
  site.bucket.objects.delete("head");
  await site.sleep(4000);
  for (const key of records) site.bucket.objects.delete(key);
  await site.sleep(4000);
  assert.deepEqual((await site.replay()).keys, machine.keys);
});

for (const trouble of ["listings fail once", "a listing is slow", "an object cannot be read"])
  scenario(`the last temporary replica replaces an unusable snapshot although ${trouble}`, async (site) => {
    site.archive = recovering;
    const machine = site.addTemporary("a");
    await machine.start();
    await archiveKey(machine, "a");
    const key = keyOf(site.records("snapshot")[0] ?? assert.fail());
    if (trouble.includes("listing")) site.bucket.objects.delete(key);
    let listings = 0;
    machine.link = async (request, apply) => {
      if (request.key === key) throw new ArchiveError("denied", "InvalidObjectState");
      if (request.method === "list" && trouble.includes("slow")) await site.sleep(1500);
      const fails = request.method === "list" && trouble.includes("fail") && ++listings <= 2;
      return (fails ? unreachable : site.direct)(request, apply);
    };
    await machine.stop();
    site.bucket.objects.delete(key);
    assert.deepEqual((await site.replay()).keys, ["a=v"]);
  });

scenario("an earlier copy of the registry does not pass for a missing latest one", async (site) => {
  const machine = await site.startAlone();
  for (const count of [1, 2]) {
    const registration = Registration.create({ service: "db", id: `${count}`, address: "10.9.9.9", port: 1 });
    await machine.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
    await site.until(() => site.head.snapshot.copies === count);
  }
  const damage = async (): Promise<string> => (await site.open()).status().damage.join();
  assert.equal(await damage(), "");
  site.bucket.objects.delete(keyOf(site.records("registry").at(-1) ?? assert.fail()));
  assert.match(await damage(), /registry's copy is missing/);
  await archiveKey(machine, "a");
  assert.equal(await damage(), "");
});

scenario("a write after a recovery does not hide a lost one from a wait without a revision", async (site) => {
  const { client } = await clientWithLostWrite(site);
  await client.get("a");
  await client.put("later", "v");
  await assert.rejects(client.maintenance.waitForArchive(), /revision 3 may be lost/);
  await client.maintenance.waitForArchive();
});

/** Turns the archive on, and leaves what a crash just before the first head would. */
async function leaveOnlySnapshot(site: Site, machine: Machine) {
  await machine.stop();
  machine.archive = site.archive;
  await machine.start();
  await site.until(() => site.bucket.objects.has("head"));
  machine.kill();
  for (const key of ["head", ...site.records("segment").map(keyOf)]) site.bucket.objects.delete(key);
}

scenario("a first snapshot with data does not count as an empty archive without its head", async (site) => {
  const machine = site.add("a");
  machine.archive = null;
  await machine.start();
  await machine.client.put("a", "v");
  await leaveOnlySnapshot(site, machine);
  await assert.rejects(site.add("b").start(), /quorate archive restore/);
  await machine.wipe();
  await machine.restore();
  await machine.start();
  assert.deepEqual(machine.keys, ["a=v"]);
});

for (const isDamaged of [true, false])
  scenario(
    `an idle leader ${isDamaged ? "replaces a damaged" : "keeps an intact"} snapshot that is a day old`,
    async (site) => {
      const machine = await site.startAlone();
      await machine.stop();
      if (isDamaged) truncate(site, site.records("snapshot")[0]);
      machine.clock.wallOffsetMs += 25 * 3_600_000;
      await machine.start();
      await site.sleep(5000);
      assert.equal(site.records("snapshot").length, isDamaged ? 2 : 1);
      assert.equal(site.logged(/a new snapshot is uploaded/) > 0, isDamaged);
      assert.equal((await site.replay()).revision, 1);
    },
  );

for (const hasData of [true, false])
  scenario(
    `a temporary replica ${hasData ? "waits for the restore of" : "ignores"} a first snapshot without a head, ${hasData ? "with" : "without"} data`,
    async (site) => {
      const first = site.addTemporary("a");
      first.link = async (request, apply) => {
        if (request.key === "head" && request.method === "put") return unreachable(request, apply);
        await site.sleep(500);
        return site.direct(request, apply);
      };
      await first.start();
      if (hasData) await first.client.put("a", "v");
      await site.until(() => site.records("snapshot").length > 0);
      first.kill();
      site.archive = recovering;
      const second = site.addTemporary("b");
      const started = second.start();
      if (hasData) {
        await site.until(() => site.logged(/has a snapshot of a cluster but no head/) > 0);
        await site.add("c").handOver();
      }
      await started;
      assert.deepEqual(second.keys, hasData ? ["a=v"] : []);
    },
  );

scenario("an idle archive is read every day, and at the next regular run after a failure", async (site) => {
  await (await site.startAlone()).stop();
  const { host, head } = site;
  let hour = 0;
  const hoursOfReads = new Set<number>();
  const bucket = site.bucket.client((request, apply) => {
    if (request.method === "get") hoursOfReads.add(hour);
    return (request.method === "get" && hour === 48 ? unreachable : site.direct)(request, apply);
  });
  const clock = {
    ...host.clock,
    now: () => hour * 3_600_000,
    setTimer: host.clock.setTimer.bind(host.clock),
  };
  const objects = new Objects(
    { ...host, clock, wallNow: () => head.snapshot.atMs + clock.now() },
    bucket,
    [],
  );
  const maintenance = new Maintenance(objects, 7 * 24 * 3_600_000, () => undefined);
  for (; hour < 90; hour++) {
    maintenance.startIfDue(head);
    await site.sleep(hour === 48 ? 120_000 : 100);
  }
  // The listing is repeated at hour 49, and the regular runs count from there.
  assert.deepEqual([...hoursOfReads], [24, 48, 55, 79]);
  assert.equal(maintenance.takeError(), null);
});

for (const content of ["a user", "an instance", "nothing"])
  scenario(
    `an empty node ${content === "nothing" ? "ignores" : "preserves"} a first snapshot with ${content}, no key and no head`,
    async (site) => {
      const machine = site.add("a");
      machine.archive = null;
      await machine.start();
      const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port: 1 });
      if (content === "a user") await machine.client.auth.addUser("root", "secret");
      if (content === "an instance")
        await machine.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
      await leaveOnlySnapshot(site, machine);
      const started = site.add("b").start();
      await (content === "nothing"
        ? started
        : assert.rejects(started, /has a snapshot of a cluster but no head/));
    },
  );

scenario("a late static founder joins its cluster between the first snapshot and its head", async (site) => {
  const machines = [site.add("a"), site.add("b"), site.add("c")] as const;
  const [first, second, late] = machines;
  for (const machine of machines) {
    machine.flags.set("initial-cluster", machines.map(({ name, ip }) => `${name}=http://${ip}:2380`).join());
    machine.link = async (request, apply) => {
      await site.sleep(request.key === "head" && request.method === "put" ? 60_000 : 200);
      return apply();
    };
  }
  await Promise.all([first.startWithout(late), second.start()]);
  await first.client.auth.addUser("root", "secret");
  await site.until(() => site.records("snapshot").length > 0);
  await late.start();
  assert.deepEqual(late.running.storeMember.store.auth.users(), ["root"]);
});
