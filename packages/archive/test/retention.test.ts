/** What retention deletes, and what it must keep. */

import assert from "node:assert/strict";
import {
  EncryptionStatusRequest,
  encryptionService,
  RegisterRequest,
  Registration,
  registryService,
} from "@quorate/etcd-api";
import { bytesOf } from "@quorate/testkit/text";
import { keyOf } from "../src/format/records.ts";
import { Maintenance } from "../src/writer/maintenance.ts";
import { deleteExpired } from "../src/writer/retention.ts";
import { type Machine, type Site, scenario, signal, unreachable } from "./site.ts";

const retentionMs = 4000;
const short = { lagMs: 500, retentionMs };

async function writeFor(site: Site, machine: Machine, durationMs: number): Promise<void> {
  for (const endMs = site.nowMs + durationMs; site.nowMs < endMs; await site.sleep(200))
    await machine.client.put("key", "v");
  await machine.client.maintenance.waitForArchive();
}

scenario("retention: every moment within the time stays, and older ones go", async (site) => {
  site.archive = short;
  const machine = await site.startAlone();
  await writeFor(site, machine, retentionMs);
  for (let round = 0; round < 12; round++) {
    await writeFor(site, machine, 700);
    const atMs = site.host.wallNow() - retentionMs;
    await site.replay({ atMs });
    const [{ from } = assert.fail(), ...later] = (await site.open()).status().spans;
    assert.deepEqual(later, []);
    assert.ok(from.atMs > atMs - retentionMs);
  }
  await assert.rejects(site.replay({ revision: 2 }), { code: "out-of-span" });
  assert.ok(site.records().length < 30);
});

scenario(
  "retention: a cluster that has become idle keeps its last state, and then makes no request",
  async (site) => {
    site.archive = short;
    const machine = await site.startAlone();
    await writeFor(site, machine, 1000);
    await site.sleep(3 * retentionMs);
    const counts = { ...site.bucket.counts };
    await site.sleep(5 * retentionMs);
    assert.deepEqual(site.bucket.counts, counts);
    assert.deepEqual([...site.bucket.objects.keys()].sort(), [
      "head",
      ...site.records("snapshot").slice(-1).map(keyOf),
    ]);
    assert.deepEqual((await site.replay()).keys, ["key=v"]);
  },
);

scenario("retention: copies of the registry expire although no key changes", async (site) => {
  site.archive = short;
  const machine = await site.startAlone();
  for (let port = 1; port <= 60; port++) {
    const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port });
    await machine.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
    await site.sleep(500);
  }
  const copies = site.records("registry");
  assert.ok(copies.length < 20, `${copies.length} copies`);
  machine.kill();
  const second = site.add("b");
  const atMs = Math.floor(site.host.wallNow() - retentionMs + 250);
  await second.restore({ to: Temporal.Instant.fromEpochMilliseconds(atMs) });
  await second.start();
  const [{ port } = assert.fail()] = second.running.registry.directory.instances("default", "db");
  assert.ok(port === 52 || port === 53, `port ${port}`);
});

scenario("retention: deletes what members with other names and addresses have written", async (site) => {
  site.archive = short;
  const first = await site.startAlone("old-host");
  await writeFor(site, first, 1000);
  first.kill();
  const second = site.add("new-host");
  await second.restore();
  await second.start();
  await site.until(() => site.records().every(({ generation }) => generation === 2));
  assert.deepEqual((await site.replay()).keys, ["key=v"]);
});

scenario(
  "retention: keeps the head, so a writer that was paused for longer than the retention time still fails",
  async (site) => {
    site.archive = short;
    const first = site.add("a");
    let resume = null as (() => void) | null;
    // Its creation of the head arrives after the other cluster's clean-up.
    first.link = async (request, apply) => {
      if (request.method === "put" && request.key === "head")
        await new Promise<void>((resolve) => (resume = resolve));
      return site.direct(request, apply);
    };
    await first.start();
    await site.until(() => resume !== null);
    const second = await site.startAlone("b");
    await writeFor(site, second, 1000);
    await site.until(() => site.records().length === 1);
    await site.sleep(retentionMs);
    const { writeId } = site.head;
    resume?.();
    await site.until(() => site.logged(/a: .*belongs to another cluster/) > 0);
    assert.equal(site.head.writeId, writeId);
    assert.deepEqual((await site.replay()).keys, ["key=v"]);
  },
);

scenario(
  "retention: a clean-up with an outdated head keeps later records and recent parts, but not abandoned ones",
  async (site) => {
    const machine = await site.startAlone();
    const { head } = site;
    await writeFor(site, machine, 2000);
    const nowMs = site.host.wallNow();
    await site.objects.write(`parts/${nowMs}-${site.objects.newId()}-0`, []);
    for (const foreign of [
      "notes/2024-01-05-meeting.md",
      "parts/4711-gearbox.pdf",
      "parts/1600000000000-gearbox-1",
    ])
      await site.objects.write(foreign, []);
    const kept = [...site.bucket.objects.keys()];
    const [oldMs, id] = [nowMs - 25 * 3_600_000, site.objects.newId()];
    for (const key of [
      `parts/${oldMs}-${id}-0`,
      `notes/${oldMs}-probe-${id}`,
      `notes/${oldMs}-survivor-${id}-2-9`,
      `notes/${oldMs}-silence-${id}-30000`,
    ])
      await site.objects.write(key, []);
    const listing = { listed: site.records(), parts: await site.objects.bucket.list("parts") };
    await deleteExpired(site.objects, head, listing, nowMs, signal);
    assert.deepEqual([...site.bucket.objects.keys()], kept);
  },
);

scenario(
  "retention: a key of encrypted values is reported as needed for as long as the archive needs it",
  async (site) => {
    site.archive = short;
    const machine = site.add("a");
    const [oldKey, newKey] = [`old ${"ab".repeat(32)}\n`, `new ${"cd".repeat(32)}\n`];
    await machine.writeFile("/keys/file", bytesOf(oldKey));
    machine.flags.set("encryption-keys-file", "/keys/file").set("encrypted-prefixes", "key");
    await machine.start();
    await writeFor(site, machine, 500);
    await site.sleep(2 * retentionMs);
    await machine.writeFile("/keys/file", bytesOf(`${newKey}${oldKey}`));
    await machine.running.reloadEncryptionKeys();
    const { store } = machine.running.storeMember;
    await site.until(() => store.encryption?.keys.find(({ id }) => id === "old")?.isNeeded === false);
    const isNeeded = async (): Promise<boolean> => {
      const { keys } = await machine.client.rpc(
        encryptionService.methods.status,
        EncryptionStatusRequest.create(),
      );
      return keys.some(({ id, needed }) => id === "old" && needed);
    };
    assert.ok(await isNeeded());
    assert.deepEqual((await site.open()).status().valueKeys.toSorted().slice(-1), ["old"]);
    const startMs = site.nowMs;
    while (await isNeeded()) {
      assert.ok(site.nowMs - startMs < 4 * retentionMs, "an idle cluster frees the key too");
      await site.sleep(200);
    }
    assert.ok(site.nowMs - startMs >= retentionMs);
    assert.deepEqual((await site.open()).status().valueKeys, ["new"]);
    const [{ from } = assert.fail()] = (await site.open()).status().spans;
    const options = { target: { atMs: from.atMs }, signal };
    const keys = await (await site.open()).withStore(
      "oldest",
      options,
      async (oldest) => oldest.store.encryption?.keys ?? [],
    );
    assert.deepEqual(
      keys.flatMap((key) => (key.isNeeded ? [key.id] : [])),
      ["new"],
    );
  },
);

scenario("retention: a clock that is briefly far ahead expires nothing", async (site) => {
  site.archive = { lagMs: 500, retentionMs: 3_600_000 };
  const machine = await site.startAlone();
  await writeFor(site, machine, 1000);
  for (const jumpMs of [2_000_000, 8_000_000, -10_000_000]) {
    machine.clock.wallOffsetMs += jumpMs;
    await writeFor(site, machine, 1000);
  }
  assert.ok(site.records("snapshot").length > 1);
  assert.equal((await site.replay({ revision: 2 })).revision, 2);
});

scenario(
  "maintenance: reports objects that somebody else has deleted, and uploads a new snapshot",
  async (site) => {
    const machine = await site.startAlone();
    await writeFor(site, machine, 1000);
    await machine.stop();
    for (const record of site.records("snapshot")) site.bucket.objects.delete(keyOf(record));
    await assert.rejects(site.replay(), { code: "damaged" });
    await machine.start();
    await site.until(() => site.records("snapshot").length > 0);
    await site.sleep(100);
    assert.equal(site.logged(/objects are missing/), 1);
    assert.deepEqual((await site.replay()).keys, ["key=v"]);
  },
);

for (const kind of ["snapshot", "segment"] as const)
  scenario(
    `waitForArchive: after the deletion of a ${kind}, confirms only a write that can be restored`,
    async (site) => {
      const [leader, follower] = await site.startThree();
      await writeFor(site, leader, 2000);
      await follower.client.maintenance.waitForArchive();
      site.bucket.objects.delete(keyOf(site.records(kind).at(-1) ?? assert.fail()));
      const { revision } = await follower.client.put("key", "last");
      await follower.client.maintenance.waitForArchive(revision);
      assert.deepEqual((await site.replay()).keys, ["key=last"]);
    },
  );

scenario(
  "maintenance: a cluster that takes writes replaces a deleted snapshot after a minute",
  async (site) => {
    const machine = await site.startAlone();
    await writeFor(site, machine, 1000);
    for (const record of site.records("snapshot")) site.bucket.objects.delete(keyOf(record));
    await site.sleep(60_000);
    await writeFor(site, machine, 5000);
    assert.deepEqual((await site.replay()).keys, ["key=v"]);
  },
);

for (const kind of ["snapshot", "registry"] as const)
  scenario(`waitForArchive: has a ${kind} replaced that was deleted after the upload`, async (site) => {
    const [, follower] = await site.startThree();
    const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port: 1 });
    await follower.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
    await site.sleep(3000);
    assert.ok(site.records(kind).length > 0);
    for (const record of site.records(kind)) site.bucket.objects.delete(keyOf(record));
    await follower.client.maintenance.waitForArchive();
    assert.equal(site.records(kind).length, 1);
  });

scenario("waitForArchive: confirms nothing while listings fail", async (site) => {
  const machine = await site.startAlone();
  machine.link = (request, apply) => (request.method === "list" ? unreachable : site.direct)(request, apply);
  const { revision } = await machine.client.put("key", "v");
  await assert.rejects(machine.client.maintenance.waitForArchive(revision, { timeoutMs: 5000 }));
  assert.equal(site.head.tip.revision, revision);
  machine.link = site.direct;
  assert.equal(await machine.client.maintenance.waitForArchive(revision), revision);
});

for (const mayUpload of [true, false])
  scenario(
    `stop: after the deletion of the snapshot, the last member ${mayUpload ? "replaces it" : "reports the last copy if it cannot upload"}`,
    async (site) => {
      const machine = await site.startAlone();
      await writeFor(site, machine, 1000);
      await machine.client.maintenance.waitForArchive();
      for (const record of site.records("snapshot")) site.bucket.objects.delete(keyOf(record));
      machine.link = (request, apply) =>
        (request.method === "put" && !mayUpload ? unreachable : site.direct)(request, apply);
      await machine.stop();
      assert.equal(machine.hasLastCopy, !mayUpload);
      if (mayUpload) assert.deepEqual((await site.replay()).keys, ["key=v"]);
    },
  );

for (const when of ["before", "after"])
  scenario(
    `retention: a new archive ${when === "after" ? "needs" : "does not need"} a key that was replaced ${when} its first snapshot`,
    async (site) => {
      const machine = site.add("a");
      const [oldKey, newKey] = [`old ${"ab".repeat(32)}\n`, `new ${"cd".repeat(32)}\n`];
      const replaceKey = async (): Promise<void> => {
        await machine.writeFile("/keys/file", bytesOf(`${newKey}${oldKey}`));
        await machine.running.reloadEncryptionKeys();
        const { store } = machine.running.storeMember;
        await site.until(() => store.encryption?.keys.find(({ id }) => id === "old")?.isNeeded === false);
      };
      await machine.writeFile("/keys/file", bytesOf(oldKey));
      machine.flags.set("encryption-keys-file", "/keys/file").set("encrypted-prefixes", "key");
      machine.archive = null;
      await machine.start();
      await machine.client.put("key", "v");
      if (when === "before") await replaceKey();
      await machine.stop();
      machine.archive = site.archive;
      machine.link = async (request, apply) => {
        if (when === "after" && request.method === "put" && request.key.includes("snapshot"))
          await replaceKey();
        return site.direct(request, apply);
      };
      await machine.start();
      await site.until(() => site.bucket.objects.has("head"));
      assert.deepEqual(
        (await site.open()).status().valueKeys.toSorted(),
        when === "after" ? ["new", "old"] : ["new"],
      );
    },
  );

scenario("maintenance: the end of a run is reported, with whether objects are missing", async (site) => {
  const machine = await site.startAlone();
  await writeFor(site, machine, 200);
  machine.kill();
  const losses: boolean[] = [];
  const run = async (): Promise<void> => {
    new Maintenance(site.objects, 3_600_000, (hasLoss) => losses.push(hasLoss)).startIfDue(site.head);
    await site.sleep(5000);
  };
  await run();
  for (const record of site.records("snapshot")) site.bucket.objects.delete(keyOf(record));
  await run();
  assert.deepEqual(losses, [false, true]);
});
