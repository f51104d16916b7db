/** What a restore brings back, and what it does about damage. */

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { RegisterRequest, Registration, registryService } from "@quorate/etcd-api";
import { crc32 } from "@quorate/foundation/bytes";
import { bytesOf } from "@quorate/testkit/text";
import { keyOf, type RecordName } from "../src/format/records.ts";
import { StreamUpload } from "../src/format/stream-upload.ts";
import { ArchiveReader } from "../src/index.ts";
import { Ownership } from "../src/ownership.ts";
import { type Machine, type Site, scenario, signal, unreachable, url } from "./site.ts";

const secret = "the first secret of the tests";
const otherSecret = "the second secret of the tests";

/** Puts each key in a segment of its own. */
async function archiveKeys({ client }: Machine, ...keys: readonly string[]): Promise<void> {
  for (const key of keys) await client.maintenance.waitForArchive((await client.put(key, "v")).revision);
}

/** An archive with the keys `a`, `b` and `c` at revisions 2 to 4, whose cluster is gone. */
async function lostCluster(site: Site): Promise<readonly [RecordName, RecordName, RecordName]> {
  const machine = await site.startAlone();
  await archiveKeys(machine, "a", "b", "c");
  machine.kill();
  return site.records("segment").slice(-3) as [RecordName, RecordName, RecordName];
}

function change(site: Site, key: string, edit: (bytes: Buffer) => void): void {
  const bytes = Buffer.from(site.bucket.objects.get(key)?.bytes ?? assert.fail(key));
  edit(bytes);
  site.bucket.objects.set(key, { bytes, etag: "changed" });
}

function flipBit(bytes: Buffer): void {
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 5) ^ 1, bytes.length - 5);
}

function fixChecksum(key: string, bytes: Buffer): void {
  bytes.writeUInt32BE(crc32(bytes.subarray(0, -4), crc32(bytesOf(key))) >>> 0, bytes.length - 4);
}

/** Asserts that a restore fails, and changes neither the bucket nor the data directory. */
async function assertRestoreFails(site: Site, message: RegExp, machine = site.add("z")): Promise<void> {
  const before = new Map(site.bucket.objects);
  await assert.rejects(machine.restore(), { message });
  assert.deepEqual(site.bucket.objects, before);
  assert.deepEqual(await machine.names(`/${machine.ip}`), []);
}

scenario("restore: stops at the revisions on both sides of a raise", async (site) => {
  const { client, running } = await site.startAlone();
  const high = 2 ** 50;
  await client.put("a", "v");
  await running.storeMember.member.life?.tokens?.raise(high);
  await Promise.all(["b", "c"].map((key) => client.put(key, "v")));
  await client.maintenance.waitForArchive();
  assert.deepEqual((await site.replay({ revision: 2 })).keys, ["a=v"]);
  assert.deepEqual((await site.replay({ revision: high + 1 })).keys, ["a=v", "b=v"]);
  assert.ok(site.head.revisionCeiling > high + 2);
});

scenario("restore: every revision has the keys that the cluster had then", async (site) => {
  site.archive = { lagMs: 200 };
  const { client, running } = await site.startAlone();
  const lease = await client.lease({ ttlSeconds: 60 });
  const changes = new Map<number, (keys: Map<string, string>) => unknown>();
  const write = async (name: string): Promise<void> => {
    for (let at = 0; at < 8; at++) {
      const key = `${name}${at % 3}`;
      const { revision } = await client.put(key, `${at}`, name === "z" ? { lease } : {});
      changes.set(revision, (keys) => keys.set(key, `${at}`));
      await site.sleep(30);
    }
  };
  await Promise.all(["x", "y", "z"].map(write));
  const deleteAll = (name: string) => (keys: Map<string, string>) =>
    [0, 1, 2].map((at) => keys.delete(`${name}${at}`));
  changes.set((await client.delete({ prefix: "x" })).revision, deleteAll("x"));
  await client.compact(20);
  await lease.revoke();
  changes.set(running.storeMember.store.revision, deleteAll("z"));
  const last = await client.maintenance.waitForArchive();
  assert.ok(last === 27 && site.records("segment").length > 1);
  const model = new Map<string, string>();
  for (let revision = 1; revision <= last; revision++) {
    changes.get(revision)?.(model);
    const restored = await site.replay({ revision });
    assert.deepEqual(
      [restored.revision, restored.keys],
      [revision, [...model].map((pair) => pair.join("=")).sort()],
    );
  }
  await assert.rejects(site.replay({ revision: last + 1 }), {
    code: "out-of-span",
    message: /ends at revision 27 /,
  });
});

scenario(
  "restore: a time has no later write, and all that are half a second older, across a change of leader",
  async (site) => {
    site.archive = {};
    const [leader, follower] = await site.startThree();
    const writes: { readonly startMs: number; readonly endMs: number; readonly revision: number }[] = [];
    for (let at = 0; at < 24; at++) {
      const startMs = site.host.wallNow();
      const { revision } = await follower.client.put("key", `${at}`);
      writes.push({ startMs, endMs: site.host.wallNow(), revision });
      if (at === 17) await leader.running.storeMember.member.stepDown();
      await site.sleep(290);
    }
    await follower.client.maintenance.waitForArchive();
    const [{ from, to } = assert.fail()] = (await site.open()).status().spans;
    for (let atMs = from.atMs; atMs <= to.atMs; atMs += 310) {
      const { revision } = await site.replay({ atMs });
      for (const write of writes) {
        if (write.startMs > atMs) assert.ok(revision < write.revision);
        if (write.endMs < atMs - 510) assert.ok(revision >= write.revision);
      }
    }
    await assert.rejects(site.replay({ atMs: from.atMs - 1 }), { code: "out-of-span", message: /begins at/ });
    await assert.rejects(site.replay({ atMs: to.atMs + 1 }), { code: "out-of-span", message: /ends at/ });
  },
);

scenario(
  "restore: a lease that would expire during a slow replay keeps its keys, and then runs out",
  async (site) => {
    const first = await site.startAlone();
    const lease = await first.client.lease({ ttlSeconds: 2 });
    await first.client.maintenance.waitForArchive();
    await first.client.put("leased", "v", { lease });
    await archiveKeys(first, "later");
    first.kill();
    const second = site.add("b");
    second.link = async (request, apply) => {
      await site.sleep(request.key.includes("segment") ? 10_000 : 0);
      return site.direct(request, apply);
    };
    await second.restore();
    await second.start();
    assert.deepEqual(second.keys, ["later=v", "leased=v"]);
    await site.until(() => second.keys.length === 1, 5000);
  },
);

scenario("restore: users, permissions and the registry come back", async (site) => {
  const first = await site.startAlone();
  const { auth } = first.client;
  const registration = Registration.create({ service: "db", id: "one", address: "10.9.9.9", port: 1 });
  await first.client.rpc(registryService.methods.register, RegisterRequest.create({ registration }));
  for (const name of ["root", "reader"]) await auth.addUser(name, "password");
  await auth.addRole("root");
  await auth.grantRole("root", "root");
  await auth.enable();
  await site.sleep(2000);
  first.kill();
  const second = site.add("b");
  await second.restore();
  await second.start();
  const as = (username: string) => second.connect({ credentials: { username, password: "password" } });
  await as("root").put("key", "v");
  await assert.rejects(as("reader").get("key"), /permission denied/);
  assert.deepEqual(
    second.running.registry.directory.instances("default", "db").map(({ id }) => id),
    ["one"],
  );
});

scenario(
  "restore: revisions and terms never repeat, whichever moment is restored and however often",
  async (site) => {
    let machine = await site.startAlone();
    await archiveKeys(machine, "a", "b");
    for (const [name, options] of Object.entries({ b: { to: 2 }, c: { to: 2 }, d: {}, e: { to: 3 } })) {
      const issued = (await machine.client.put("never archived", "v")).revision;
      const { term } = machine.running.storeMember;
      machine.kill();
      machine = site.add(name);
      await machine.restore(options);
      // Its successor cannot tell from the archive that it has run.
      if (name === "c") machine.link = () => new Promise(() => undefined);
      await machine.start();
      assert.ok((await machine.client.put(name, "v")).revision > issued);
      assert.ok(machine.running.storeMember.term > term);
      if (name !== "c") await machine.client.maintenance.waitForArchive();
    }
    assert.deepEqual(machine.keys, ["a=v", "b=v", "e=v"]);
  },
);

scenario(
  "restore: the latest moment is that of the last generation, and the abandoned ones remain",
  async (site) => {
    await lostCluster(site);
    const second = site.add("b");
    const { newRevision } = await second.restore({ to: 2 });
    await second.start();
    await archiveKeys(second, "x");
    assert.deepEqual((await site.replay()).keys, ["a=v", "x=v"]);
    assert.deepEqual((await site.replay({ revision: 4 })).keys, ["a=v", "b=v", "c=v"]);
    assert.deepEqual(
      (await site.open()).status().spans.map(({ generation }) => generation),
      [1, 2],
    );
    await assert.rejects(site.replay({ revision: newRevision - 1 }), {
      code: "out-of-span",
      message: /has a gap/,
    });
  },
);

scenario("restore: many small segments are downloaded in parallel, after one listing", async (site) => {
  site.archive = { lagMs: 100 };
  const machine = await site.startAlone();
  await archiveKeys(machine, ...Array.from({ length: 64 }, (_, at) => `${at}`));
  const { list } = site.bucket.counts;
  const slow = site.bucket.client((_request, apply) => site.sleep(1000).then(apply));
  const startMs = site.nowMs;
  assert.equal((await site.replay(null, undefined, slow)).keys.length, 64);
  assert.ok(site.nowMs - startMs < 10_000, "fewer than ten round trips");
  assert.equal(site.bucket.counts.list, list + 1);
});

scenario(
  "restore: an export only reads the archive, and a restore beside a running cluster is rejected",
  async (site) => {
    const machine = await site.startAlone();
    await archiveKeys(machine, "a");
    const { put, delete: deleted } = site.bucket.counts;
    const second = site.add("b");
    assert.equal((await second.export()).keys, 1);
    await assertRestoreFails(site, /a server responds at 10\.2\.0\.1:2380/, second);
    assert.deepEqual([site.bucket.counts.put, site.bucket.counts.delete], [put, deleted]);
    const confirm = (): Promise<void> => archiveKeys(machine, "b");
    await assert.rejects(second.restore({ ignoreResponding: true, confirm }), /still writing/);
    assert.deepEqual([site.head.generation, second.hasData], [1, false]);
  },
);

scenario(
  "damage: a restore stops at an altered, swapped or missing segment, and names the moment before it",
  async (site) => {
    const [first, second, third] = await lostCluster(site);
    const { objects } = site.bucket;
    const key = keyOf(second);
    const intact = objects.get(key) ?? assert.fail();
    change(site, key, flipBit);
    await assertRestoreFails(site, /fails its checksum; the moments up to revision 2 /);
    objects.set(key, objects.get(keyOf(first)) ?? assert.fail());
    await assertRestoreFails(site, /fails its checksum; the moments up to revision 2 /);
    objects.set(key, { bytes: new Uint8Array(), etag: "" });
    await assertRestoreFails(site, /is not an object of a Quorate archive/);
    assert.deepEqual((await site.replay({ revision: 2 })).keys, ["a=v"]);
    assert.deepEqual((await site.replay({ atMs: first.atMs })).keys, ["a=v"]);
    objects.delete(key);
    await assertRestoreFails(site, /records are missing after revision 2 .*--to 2 /);
    objects.set(key, intact);
    objects.delete(keyOf(third));
    await assertRestoreFails(site, /records are missing after revision 3 /);
    assert.match((await site.open()).status().damage.join(), /records are missing/);
  },
);

scenario(
  "damage: a segment with a valid checksum but other entries fails the comparison of digests",
  async (site) => {
    const [, second] = await lostCluster(site);
    const key = keyOf(second);
    change(site, key, (bytes) => {
      bytes.write("w", bytes.lastIndexOf("v", -5));
      fixChecksum(key, bytes);
    });
    await assertRestoreFails(site, /does not lead to the cluster's state at revision 3/);
  },
);

scenario("damage: an earlier snapshot replaces one with a missing part", async (site) => {
  site.archive = { lagMs: 1000, retentionMs: 20_000 };
  const machine = await site.startAlone();
  for (const key of ["a", "b", "c"]) await machine.client.put(key, key.repeat(800_000));
  await site.until(() => site.records("snapshot").length === 2);
  await archiveKeys(machine, "d");
  const lengths = ({ keys }: { readonly keys: readonly string[] }) => keys.map(({ length }) => length);
  assert.deepEqual(lengths(await site.replay()), lengths(machine));
  site.bucket.objects.delete(
    [...site.bucket.objects.keys()].find((key) => key.startsWith("parts/")) ?? assert.fail(),
  );
  await assert.rejects(site.replay(), { code: "damaged", message: /parts\/.* is missing/ });
  assert.match((await site.open()).status().damage.join(), /parts of the latest snapshot are missing/);
  const warnings: string[] = [];
  assert.deepEqual(lengths(await site.replay(null, (text) => warnings.push(text))), lengths(machine));
  assert.match(warnings.join(), /an earlier snapshot is used/);
});

for (const fault of ["damaged", "missing"]) {
  scenario(
    `damage: with a ${fault} head, no cluster writes or begins, and a restore repairs the archive`,
    async (site) => {
      const first = await site.startAlone();
      await archiveKeys(first, "a", "b");
      const { revisionCeiling, termCeiling } = site.head;
      if (fault === "missing") site.bucket.objects.delete("head");
      else change(site, "head", flipBit);
      await first.client.put("c", "v");
      await site.until(() => site.logged(/cannot be written: s3:\/\/memory\/head/) > 0);
      first.kill();
      const second = site.add("b");
      await assert.rejects(second.start(), /s3:\/\/memory\/head/);
      assert.match((await site.open()).status().damage.join(), /until it is restored/);
      const third = site.add("c");
      await third.restore();
      await third.start();
      await archiveKeys(third, "x");
      const { store, term } = third.running.storeMember;
      assert.ok(store.revision > revisionCeiling && term > termCeiling);
      assert.deepEqual(
        (await site.replay()).keys.filter((key) => key !== "c=v"),
        ["a=v", "b=v", "x=v"],
      );
      assert.deepEqual((await site.open()).status().damage, []);
    },
  );

  scenario(
    `damage: with a ${fault} head, a restore waits until the former owner has stopped serving`,
    async (site) => {
      site.archive = { autoRecover: true };
      const first = await site.startAlone();
      await archiveKeys(first, "x", "y", "z");
      first.link = unreachable;
      if (fault === "missing") site.bucket.objects.delete("head");
      else change(site, "head", flipBit);
      await first.client.put("b", "v");
      await site.add("b").restore();
      await assert.rejects(first.client.put("c", "v"));
      const { writeId } = site.head;
      first.link = site.direct;
      await site.sleep(10_000);
      assert.deepEqual([site.head.writeId, await first.accepts("c")], [writeId, false]);
    },
  );

  scenario(
    `damage: an owner with a lease replaces its ${fault} head, and a restore is refused`,
    async (site) => {
      site.archive = { autoRecover: true };
      const first = await site.startAlone();
      await archiveKeys(first, "x", "y", "z");
      if (fault === "missing") site.bucket.objects.delete("head");
      else change(site, "head", flipBit);
      await first.client.put("b", "v");
      await assert.rejects(site.add("b").restore(), /still writing/);
      await archiveKeys(first, "c");
      assert.deepEqual([(await site.replay()).keys, site.head.generation], [first.keys, 1]);
    },
  );
}

scenario("format: an archive of a later format is neither restored nor replaced", async (site) => {
  await lostCluster(site);
  change(site, "head", (bytes) => {
    bytes[4] = 2;
    fixChecksum("head", bytes);
  });
  await assertRestoreFails(site, /has format 2, but this release supports only 1/);
  await assert.rejects(site.add("b").start(), /has format 2/);
});

scenario(
  "secret: objects are encrypted and authenticated, and a wrong or missing secret changes nothing",
  async (site) => {
    site.archive = { lagMs: 1000, secret };
    const first = await site.startAlone();
    await archiveKeys(first, "a visible key");
    await first.stop();
    for (const { bytes } of site.bucket.objects.values())
      assert.ok(!/visible|cluster/.test(Buffer.from(bytes).toString("latin1")));
    for (const [wrong, message] of [
      [otherSecret, /encrypted with another secret/],
      [undefined, /encrypted with a secret/],
    ] as const) {
      const machine = site.add("b");
      machine.archive = wrong === undefined ? {} : { secret: wrong };
      await assertRestoreFails(site, message, machine);
      await assert.rejects(machine.start(), { message });
    }
    const before = new Map(site.bucket.objects);
    first.archive = { secret: otherSecret };
    await first.start();
    await site.until(() => site.logged(/cannot be written: .* another secret/) > 0);
    assert.ok(await first.accepts("key"));
    await first.stop();
    assert.deepEqual(site.bucket.objects, before);
    const key = keyOf(site.records("segment").at(-1) ?? assert.fail());
    change(site, key, (bytes) => {
      flipBit(bytes);
      fixChecksum(key, bytes);
    });
    await assertRestoreFails(site, /was altered/);
  },
);

scenario("secret: a plain archive is not accepted in place of an encrypted one", async (site) => {
  await lostCluster(site);
  await assert.rejects(ArchiveReader.open(site.host, { url, secret }, signal, site.bucket.client()), {
    code: "plain",
    message: /is not encrypted/,
  });
});

scenario(
  "secret: after a change, the old one is needed only for the moments that depend on older objects",
  async (site) => {
    site.archive = { lagMs: 200, retentionMs: 4000, secret };
    const machine = await site.startAlone();
    await archiveKeys(machine, "a");
    await machine.stop();
    machine.archive = { ...site.archive, secret: [otherSecret, secret] };
    await machine.start();
    await archiveKeys(machine, "b");
    site.archive = { secret: otherSecret };
    await assert.rejects(site.replay(), { code: "secret" });
    await site.until(() => site.head.snapshot.revision === 3);
    assert.deepEqual((await site.replay()).keys, ["a=v", "b=v"]);
  },
);

scenario("restore: after a clock was briefly ahead, a time still gives its own moment", async (site) => {
  const machine = await site.startAlone();
  const put = async (key: string): Promise<void> => {
    await machine.client.maintenance.waitForArchive((await machine.client.put(key, "v")).revision);
    await site.sleep(1000);
  };
  await put("a");
  machine.clock.wallOffsetMs += 600_000;
  await put("b");
  machine.clock.wallOffsetMs -= 600_000;
  await put("c");
  const atMs = site.head.tip.atMs + 500;
  await site.sleep(200);
  await put("d");
  const warnings: string[] = [];
  assert.deepEqual((await site.replay({ atMs }, (text) => warnings.push(text))).keys, ["a=v", "b=v", "c=v"]);
  assert.match(warnings.join(), /clock was wrong: the result includes revision 3/);
  assert.ok(atMs < (site.records("snapshot")[0]?.atMs ?? 0) + 10_000);
});

scenario(
  "restore: an archive that began under a fast clock restores the times after its correction",
  async (site) => {
    site.archive = {};
    const machine = site.add("a");
    machine.clock.wallOffsetMs += 7_200_000;
    await machine.start();
    await archiveKeys(machine, "a", "b");
    machine.clock.wallOffsetMs -= 7_200_000;
    const early = site.host.wallNow() - 1000;
    const moments = new Map<number, readonly string[]>();
    for (const key of "cdefg") {
      await machine.client.put(key, "v");
      await site.sleep(1000);
      moments.set(site.host.wallNow(), machine.keys);
      await site.sleep(100);
    }
    await archiveKeys(machine, "h");
    for (const [atMs, keys] of moments) {
      const warnings: string[] = [];
      assert.deepEqual((await site.replay({ atMs }, (text) => warnings.push(text))).keys, keys);
      assert.match(warnings.join(), /clock was wrong/);
    }
    const [{ from, to } = assert.fail()] = (await site.open()).status().spans;
    assert.ok(from.atMs < to.atMs);
    for (const atMs of [early, to.atMs + 1])
      await assert.rejects(site.replay({ atMs }), { code: "out-of-span" });
  },
);

scenario("restore: a claim whose request is lost once is repeated", async (site) => {
  (await site.startAlone()).kill();
  const second = site.add("b");
  let claims = 0;
  second.link = (request, apply) =>
    (request.method === "put" && request.key === "head" && ++claims === 1 ? unreachable : site.direct)(
      request,
      apply,
    );
  await second.restore();
  assert.deepEqual([claims, site.head.generation], [2, 2]);
});

for (const role of ["leader", "follower"])
  scenario(`wait: a ${role} that is given no revision covers changes of users too`, async (site) => {
    site.archive = { lagMs: 60_000 };
    const machines = await site.startThree();
    const { client } = machines[role === "leader" ? 0 : 1];
    await client.auth.addRole("late");
    const { appliedIndex } = machines[0].running.storeMember.member;
    await client.maintenance.waitForArchive();
    assert.ok(site.head.tip.index >= appliedIndex);
  });

scenario(
  "restore: warns of a time among writes that were uploaded after a restart, and of no other",
  async (site) => {
    const machine = await site.startAlone();
    const after = async (key: string): Promise<number> => {
      await machine.client.put(key, "v");
      await site.sleep(5000);
      return site.host.wallNow() - 2000;
    };
    await site.sleep(1000);
    const before = await after("a");
    await archiveKeys(machine, "b");
    machine.link = unreachable;
    const during = await after("c");
    machine.kill();
    machine.link = site.direct;
    await machine.start();
    const later = await after("d");
    await archiveKeys(machine, "e");
    const warningsAt = async (atMs: number): Promise<string> => {
      const warnings: string[] = [];
      await site.replay({ atMs }, (text) => warnings.push(text));
      return warnings.join();
    };
    assert.match(await warningsAt(during), /may lack writes: those after revision 3 .* up to revision 4 /);
    assert.deepEqual([await warningsAt(before), await warningsAt(later)], ["", ""]);
  },
);

scenario("wait: a follower whose URL leads to another bucket of that name confirms nothing", async (site) => {
  const [, follower, other] = await site.startThree();
  // That bucket has no objects.
  follower.link = async ({ method }, apply) => (method === "get" ? (null as never) : apply());
  await assert.rejects(archiveKeys(follower, "a"), /cannot read the leader's archive/);
  await archiveKeys(other, "b");
});

scenario("restore: warns of writes that are dated too late after a clock was 40 s fast", async (site) => {
  const machine = await site.startAlone();
  await site.sleep(3000);
  const before = site.host.wallNow();
  await site.sleep(3000);
  machine.clock.wallOffsetMs += 40_000;
  await archiveKeys(machine, "fast");
  machine.clock.wallOffsetMs -= 40_000;
  await site.sleep(3000);
  await archiveKeys(machine, "a", "b");
  await site.sleep(3000);
  const warningsAt = async (atMs: number): Promise<string> => {
    const warnings: string[] = [];
    await site.replay({ atMs }, (text) => warnings.push(text));
    return warnings.join();
  };
  assert.match(await warningsAt(site.host.wallNow()), /may lack writes/);
  assert.equal(await warningsAt(before), "");
});

scenario("restore: warns of a change of a role that was uploaded after a restart", async (site) => {
  const machine = await site.startAlone();
  await archiveKeys(machine, "a");
  machine.link = unreachable;
  await machine.client.auth.addRole("late");
  await site.sleep(5000);
  const atMs = site.host.wallNow() - 2000;
  machine.kill();
  machine.link = site.direct;
  await machine.start();
  await site.sleep(5000);
  await archiveKeys(machine, "b");
  const warnings: string[] = [];
  await site.replay({ atMs }, (text) => warnings.push(text));
  assert.match(warnings.join(), /may lack writes/);
});

scenario("restore: a snapshot whose contents differ from its digest is rejected", async (site) => {
  (await site.startAlone()).kill();
  const key = keyOf(site.records("snapshot")[0] ?? assert.fail());
  const body = Buffer.from(await site.objects.read(key, signal));
  const lastDigit = body.indexOf("}", body.indexOf('"digest":')) - 1;
  body.writeUInt8(body.readUInt8(lastDigit) ^ 1, lastDigit);
  await site.bucket.client().put(key, site.objects.encode(key, [body]));
  await assertRestoreFails(site, /snapshot.* does not lead to the cluster's state/);
});

scenario("restore: a revision excludes later entries that change no revision", async (site) => {
  const { client, running } = await site.startAlone();
  const { revision } = await client.put("a", "v");
  const { appliedIndex } = running.storeMember.member;
  await client.auth.addRole("later");
  await client.maintenance.waitForArchive();
  const options = { target: { revision }, signal };
  const reader = await site.open();
  assert.equal(
    await reader.withStore("scratch", options, async ({ replica }) => replica.applied),
    appliedIndex,
  );
});

scenario("restore: a handover leaves no listener on the caller's signal", async (site) => {
  site.archive = { autoRecover: true };
  await (await site.startAlone()).stop();
  const caller = new AbortController();
  await site.add("b").handOver({ signal: caller.signal });
  assert.equal(getEventListeners(caller.signal, "abort").length, 0);
});

scenario("wait: a follower confirms a write once the bucket responds to it again", async (site) => {
  const [, follower] = await site.startThree();
  const { revision } = await follower.client.put("a", "v");
  const endMs = site.nowMs + 6000;
  follower.link = (request, apply) => (site.nowMs < endMs ? unreachable : site.direct)(request, apply);
  await follower.client.maintenance.waitForArchive(revision, { once: true, timeoutMs: 20_000 });
  assert.ok(site.nowMs >= endMs);
});

scenario("an empty copy of the registry yields nothing to import", async (site) => {
  const machine = await site.startAlone();
  await archiveKeys(machine, "key");
  machine.kill();
  const { objects, head } = site;
  async function* noChunks(): AsyncGenerator<Uint8Array> {
    yield* [];
  }
  const mark = { ...head.tip, digest: 0 };
  const upload = new StreamUpload(objects, async () => ({ mark, term: mark.term, chunks: noChunks() }));
  await upload.ended;
  const ownership = new Ownership(objects);
  await ownership.read();
  await ownership.write(await upload.record(head, "registry", upload.uploaded ?? assert.fail()));
  const archive = await site.open();
  const chunks: Uint8Array[] = [];
  await archive.withStore("latest", { target: null, signal }, async ({ registry }) => {
    for await (const chunk of registry()) chunks.push(chunk);
  });
  assert.deepEqual(chunks, []);
});

scenario("restore: the history stays, and the lost revisions count as compacted", async (site) => {
  await lostCluster(site);
  const next = site.add("b");
  await next.restore({ to: 3 });
  await next.start();
  const { client } = next;
  const { revision } = await client.put("d", "v");
  assert.deepEqual(
    [(await client.get("a", { revision: 2 }))?.text(), await client.get("b", { revision: 2 })],
    ["v", null],
  );
  for (const lost of [4, revision - 2])
    await assert.rejects(client.get("a", { revision: lost }), { code: "compacted" });
});
