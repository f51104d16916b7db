/** Key rotation loses neither values nor the quorum, whatever happens during it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Command, encodeCommand, encryptValue, putRequest, txnRequest } from "@quorate/store";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { storedVersions } from "@quorate/testkit/fixtures/store/stored-state";
import { bytesOf } from "@quorate/testkit/text";
import { Reencryption } from "../src/encryption/reencryption.ts";
import type { EncryptionSettings, EncryptionStatus } from "../src/index.ts";
import { decodeEncryptionAnswer, encodeEncryptionAnswer } from "../src/peer-requests.ts";
import { ToyKeys, toyName } from "./toy-keys.ts";

const options = { timeout: 60_000 };
const prefixes: readonly Uint8Array[] = [bytesOf("s/")];
const keys = ["s/1", "s/2", "s/3\0x", "s/4"];

/** A cluster whose members' keys and prefixes can be changed. */
class Rotation {
  readonly all: StoreCluster;
  readonly notices: string[] = [];
  private readonly settings: Record<string, EncryptionSettings> = {};

  constructor(names: readonly string[], wanted: readonly Uint8Array[]) {
    for (const name of names) this.configure(name, ["k1"], wanted);
    this.all = new StoreCluster({ names, encryptionOf: this.settings, keepsEvents: false });
  }

  /** Starts members that have the key k1, and writes {@link keys}. */
  static async started(names = ["a", "b", "c"], wanted = prefixes): Promise<Rotation> {
    const rotation = new Rotation(names, wanted);
    const { all } = rotation;
    all.cluster.startAll();
    await all.cluster.ready();
    for (const key of keys) await all.put(await all.leader(), key, `value of ${key}`);
    await all.cluster.advance(3000);
    return rotation;
  }

  get hosts(): readonly VirtualHost[] {
    return [...this.all.cluster.hosts.values()];
  }

  /** What a member gets at its next start. */
  configure(name: string, ids: readonly string[], wanted = prefixes): void {
    const onNotice = (text: string): void => void this.notices.push(text);
    this.settings[name] = { keys: new ToyKeys(...ids), prefixes: wanted, onNotice };
  }

  /** Changes the keys of running members. */
  give(ids: readonly string[], hosts = this.hosts): void {
    for (const { name } of hosts) Object.assign(this.settings[name]?.keys ?? {}, { names: ids.map(toyName) });
  }

  /** Crashes members, and starts them with these keys. */
  async restart(ids: readonly string[], hosts = this.hosts): Promise<void> {
    for (const host of hosts) {
      if (host.isUp) host.crash();
      this.configure(host.name, ids);
      host.start();
    }
    await this.reach(() => hosts.every(({ member }) => member !== null && member.lead !== 0));
  }

  status(host: VirtualHost): EncryptionStatus {
    return this.all.on(host).encryption.status() ?? assert.fail("nothing is encrypted");
  }

  isRetired(host: VirtualHost, id: string): boolean {
    return this.status(host).keys.some((key) => key.id === id && !key.isNeeded);
  }

  async reach(condition: () => boolean): Promise<void> {
    const { cluster } = this.all;
    assert.ok(
      await cluster.clock.until(condition, 20_000),
      `${cluster.describe()}; ${this.notices.join("; ")}`,
    );
  }

  /** Puts every key with `ignoreValue` again and again, at every member, until the returned function is called. */
  keepCopying(): () => Promise<void> {
    let isOver = false;
    const writers = this.hosts.flatMap((host, at) =>
      keys.map(async (key) => {
        const put = putRequest({ key: bytesOf(key), ignoreValue: true });
        const command = at === 0 ? txnRequest({ success: [txnRequest({ success: [put] })] }) : put;
        while (!isOver) assert.ok((await this.all.on(host).execute(command)).ok);
      }),
    );
    return async () => {
      isOver = true;
      await this.all.run(Promise.all(writers));
    };
  }

  /** The keys that encrypt the versions of a member at any revision that can be read; `plain` for plaintext. */
  storedKeys(host: VirtualHost): readonly string[] {
    const backend = this.all.backends.get(host.name) ?? assert.fail();
    const found = new Set<string>();
    for (const { value } of storedVersions(backend)) {
      const record = Buffer.from(value);
      if (record.includes("value of")) found.add("plain");
      for (const id of ["k1", "k2", "k3"]) if (record.includes(`\x02${id}`)) found.add(id);
    }
    return [...found].sort();
  }

  async assertReadable(): Promise<void> {
    for (const host of this.hosts)
      for (const key of keys) assert.equal(await this.all.get(this.all.on(host), key), `value of ${key}`);
  }

  /** Records a rotation to k2 as complete although every version is left as it was, as releases before the count could. */
  async claimRotated(): Promise<void> {
    const { member, store } = await this.all.leader();
    const command: Command = {
      ...{ kind: "encryption-set", version: store.encryption?.version ?? 0, prefixes, isSwept: true },
      keys: [
        { ...toyName("k1"), isNeeded: false },
        { ...toyName("k2"), isNeeded: true },
      ],
    };
    assert.ok((await this.all.run(member.propose(encodeCommand(command)))).ok);
  }
}

test(
  "a key rotation completes during ignore_value puts, and no version needs the old key",
  options,
  async () => {
    const rotation = await Rotation.started();
    const { hosts } = rotation;
    rotation.give(["k2", "k1"]);
    await rotation.all.cluster.advance(700);
    const stop = rotation.keepCopying();
    await rotation.reach(() => rotation.all.follower().store.encryption?.keys[0]?.isNeeded === false);
    await stop();
    await rotation.reach(() => hosts.some((host) => rotation.isRetired(host, "k1")));
    // One member's word is enough, even if all crash at this moment.
    await rotation.restart(["k2"]);
    for (const host of hosts) assert.deepEqual(rotation.storedKeys(host), ["k2"]);
    await rotation.assertReadable();
  },
);

test("the first encryption leaves no plaintext during ignore_value puts", options, async () => {
  const rotation = await Rotation.started(["a"], []);
  const [host] = rotation.hosts as [VirtualHost];
  assert.deepEqual(rotation.storedKeys(host), ["plain"]);
  await rotation.restart(["k1"]);
  await rotation.all.cluster.advance(700);
  const stop = rotation.keepCopying();
  await rotation.reach(() => rotation.status(host).isSwept && rotation.status(host).keys.length > 0);
  await stop();
  await rotation.all.cluster.advance(1500);
  assert.deepEqual(rotation.storedKeys(host), ["k1"]);
});

test(
  "an encryption key stays required while entries in the log keep copying its values",
  options,
  async () => {
    const rotation = await Rotation.started();
    const { all, hosts } = rotation;
    const leader = await all.leader();
    rotation.give(["k2", "k1"]);
    // Straight into the log: the value is not re-encrypted first. Every re-encryption finds its version superseded.
    let isOver = false;
    const copy = encodeCommand(putRequest({ key: bytesOf("s/1"), ignoreValue: true }));
    const copying = Promise.all(
      [0, 1, 2].map(async () => {
        while (!isOver) await leader.member.propose(copy);
      }),
    );
    await rotation.reach(() => leader.encryption.status()?.resealed !== 0);
    await all.cluster.advance(1500);
    for (const host of hosts)
      assert.equal(rotation.isRetired(host, "k1"), !rotation.storedKeys(host).includes("k1"));
    isOver = true;
    await all.run(copying);
    await rotation.reach(() => hosts.every((host) => rotation.isRetired(host, "k1")));
    for (const host of hosts) assert.deepEqual(rotation.storedKeys(host), ["k2"]);
  },
);

test("a new key is not used while a member does not respond", options, async () => {
  const rotation = await Rotation.started();
  const { cluster } = rotation.all;
  const [a, b, c] = rotation.hosts as [VirtualHost, VirtualHost, VirtualHost];
  const used = (): readonly string[] => rotation.status(a).keys.map(({ id }) => id);
  rotation.give(["k2", "k1"], [a]);
  for (const silenceMs of [1500, 2500, 4000]) {
    cluster.cutOff(a);
    await cluster.advance(silenceMs);
    cluster.heal();
    await cluster.advance(5000);
    assert.deepEqual([used(), b.failure, c.failure], [["k1"], null, null]);
  }
  // A majority is not enough either.
  c.crash();
  rotation.give(["k2", "k1"], [b]);
  await cluster.advance(10_000);
  assert.deepEqual(used(), ["k1"]);
  assert.match(rotation.status(a).obstacle ?? "", /"k2" is not used yet: no response from c .*remove it/);
  await rotation.all.put(rotation.all.on(a), "s/5", "still writable");
  await cluster.run((await rotation.all.leader()).member.removeMember(c.id));
  await rotation.reach(() => rotation.isRetired(a, "k1"));
});

test("a key is needed until a member that crashed during the rotation has caught up", options, async () => {
  const rotation = await Rotation.started();
  const { all } = rotation;
  const leader = await all.cluster.leader();
  const others = all.cluster.followers();
  rotation.give(["k2", "k1"]);
  // The leader, with its re-encryption under way.
  await rotation.reach(() => all.on(leader).store.encryption?.resealings === 1);
  leader.crash();
  await all.cluster.advance(15_000);
  for (const host of others) {
    assert.deepEqual([rotation.storedKeys(host), rotation.isRetired(host, "k1")], [["k2"], false]);
    assert.match(rotation.status(host).obstacle ?? "", /keep the encryption key "k1": no response from \w/);
  }
  await rotation.restart(["k2", "k1"], [leader]);
  await rotation.reach(() => others.every((host) => rotation.isRetired(host, "k1")));
  assert.deepEqual(
    others.map((host) => rotation.status(host).obstacle),
    [null, null],
  );
  await rotation.restart(["k2"]);
  await rotation.assertReadable();
});

test("a rotation that was wrongly recorded as complete is found and repaired", options, async () => {
  const rotation = await Rotation.started();
  const { all, hosts } = rotation;
  await all.put(await all.leader(), "s/1", "value of s/1");
  rotation.give(["k1", "k2"]);
  await rotation.claimRotated();
  await all.cluster.advance(150);
  await rotation.restart(["k2"]);
  await all.cluster.advance(5000);
  for (const host of hosts) {
    const { isSwept, obstacle } = rotation.status(host);
    assert.deepEqual([isSwept, rotation.isRetired(host, "k1")], [false, false]);
    assert.match(obstacle ?? "", /encrypted with the key "k1", which this member does not have/);
  }
  assert.equal(rotation.notices.filter((text) => text.includes('"k1"')).length, hosts.length);

  // What cannot be read fails its reader, and nothing else.
  const reader = all.follower();
  await assert.rejects(all.get(reader, "s/2"), { code: "encryption-key" });
  const request = {
    key: bytesOf("s/2"),
    rangeEnd: bytesOf(""),
    prevKv: false,
    noPut: false,
    noDelete: false,
  };
  const ends: string[] = [];
  const watch = reader.watch({ ...request, startRevision: 0 }, () => {
    const batch = watch?.poll();
    if (batch?.kind === "canceled") ends.push(String(batch.error));
  });
  assert.ok((await all.run(reader.execute(putRequest({ key: bytesOf("s/2"), ignoreValue: true })))).ok);
  await all.cluster.advance(100);
  assert.match(ends.join(), /key "k1"/);

  // Any one member that gets the key back is enough.
  rotation.give(["k2", "k1"], all.cluster.followers().slice(0, 1));
  await rotation.reach(() => hosts.every((host) => rotation.isRetired(host, "k1")));
  for (const host of hosts) {
    assert.deepEqual(rotation.storedKeys(host), ["k2"]);
    assert.deepEqual([rotation.status(host).isSwept, rotation.status(host).obstacle], [true, null]);
  }
  await rotation.assertReadable();
});

test("plaintext that was wrongly recorded as encrypted is found and encrypted", options, async () => {
  const rotation = await Rotation.started(["a"], []);
  const [host] = rotation.hosts as [VirtualHost];
  rotation.give(["k2"]);
  await rotation.claimRotated();
  assert.equal(rotation.status(host).isSwept, false);
  await rotation.reach(() => rotation.status(host).isSwept);
  await rotation.all.cluster.advance(1500);
  assert.deepEqual(rotation.storedKeys(host), ["k2"]);
});

test(
  "a damaged version does not block key rotation, and needs its key until it is compacted",
  options,
  async () => {
    const rotation = await Rotation.started(["a"]);
    const { all } = rotation;
    const [host] = rotation.hosts as [VirtualHost];
    const storeMember = all.on(host);
    const value = encryptValue(new ToyKeys("k1"), "k1", bytesOf("another key"), bytesOf("x"));
    const damaged = { ...putRequest({ key: bytesOf("s/0"), value }), sealed: true } as const;
    await all.run(storeMember.member.propose(encodeCommand(damaged)));
    rotation.give(["k2", "k1"]);
    await all.cluster.advance(5000);
    assert.deepEqual([rotation.status(host).resealed, rotation.isRetired(host, "k1")], [keys.length, false]);
    assert.match(rotation.status(host).obstacle ?? "", /s\/0.* is damaged/);
    await all.run(storeMember.compact(await all.put(storeMember, "s/0", "new"), false));
    await rotation.reach(() => rotation.isRetired(host, "k1"));
    assert.deepEqual(rotation.storedKeys(host), ["k2"]);
  },
);

test("a member that joins without the key does not become a voter", options, async () => {
  const rotation = await Rotation.started(["a"]);
  const { all } = rotation;
  const leader = await all.leader();
  const joiner = all.cluster.addHost("b", { join: true, peers: all.cluster.addresses() });
  all.equip(joiner);
  joiner.start();
  const added = { id: joiner.id, name: "b", addresses: ["b:7000"] };
  await all.run(leader.member.addMember(added, { as: "voter-later" }));
  await rotation.reach(() => joiner.failure !== null);
  assert.match(String(joiner.failure), /key "k1", which this member does not have/);
  await all.cluster.advance(3000);
  await all.put(leader, "s/5", "the quorum is kept");
  assert.deepEqual(leader.member.status().config.voters, [leader.member.id]);
  await rotation.restart(["k1"], [joiner]);
  await rotation.reach(() => leader.member.status().config.voters.length === 2);
  await rotation.assertReadable();
});

test("the encryption key response decodes with the list of spare keys", () => {
  const agreed = { prefixes, keys: [{ ...toyName("k1"), isNeeded: false }], isSwept: true };
  const answer = { hasKey: true, agreed, spare: ["k1"] };
  assert.deepEqual(decodeEncryptionAnswer(encodeEncryptionAnswer(answer)), answer);
});

test("followers leave re-encryption to the leader, also after an earlier rotation", options, async () => {
  const rotation = await Rotation.started();
  const { all, hosts } = rotation;
  for (const [next, old] of [
    ["k2", "k1"],
    ["k3", "k2"],
  ] as const) {
    rotation.give([next, old]);
    await rotation.reach(() => hosts.every((host) => rotation.isRetired(host, old)));
  }
  assert.deepEqual(
    all.cluster.followers().map((host) => rotation.status(host).resealed),
    [0, 0],
  );
});

test("a write that cannot be encrypted yet is retried at intervals, then fails", options, async () => {
  const a = { keys: new ToyKeys("k1"), prefixes, onNotice: () => undefined };
  const b = { ...a, keys: new ToyKeys("k2"), prefixes: [] };
  const all = await StoreCluster.started({ names: ["a", "b"], encryptionOf: { a, b } });
  const writer = all.on([...all.cluster.hosts.values()][0] as VirtualHost);
  const put = putRequest({ key: bytesOf("s/1"), value: bytesOf("secret") });
  // Each poll ends with a quorum read.
  const reads = (): number => all.cluster.events.countOfCore("read-released");
  const before = reads();
  await assert.rejects(all.run(writer.execute(put, { timeoutMs: 500 })), {
    code: "failed",
    definite: true,
    message: /must be encrypted.*b must have it, too/,
  });
  const polls = reads() - before;
  assert.ok(polls >= 2 && polls <= 15, `${polls} polls`);
  assert.equal(await all.get(writer, "s/1"), null);
});

test(
  "a member that lacks the encryption state learns from the leader that a key is missing",
  options,
  async () => {
    const rotation = await Rotation.started(["a", "b", "c"], []);
    const { all } = rotation;
    const [behind, other] = all.cluster.followers() as [VirtualHost, VirtualHost];
    behind.stallDisk();
    await rotation.restart(["k1"], [other]);
    await rotation.reach(() => all.on(other).store.encryption !== null);
    const { store, encryption } = all.on(behind);
    assert.equal(store.encryption, null);
    await all.run(encryption.checkAgainstLeader());
    rotation.give(["k2"], [behind]);
    await assert.rejects(all.run(encryption.checkAgainstLeader()), {
      code: "encryption-key",
      message: /"k1"/,
    });
  },
);

test("a scan for stale versions does not count if a snapshot is restored meanwhile", options, async () => {
  const { all } = await Rotation.started(["a"]);
  const { member, store } = await all.leader();
  const reencryption = new Reencryption({
    ...{ member, store, prefixes, clock: all.cluster.clock, keys: new ToyKeys("k1") },
    propose: (command) => member.propose(encodeCommand(command)),
    read: () => assert.fail("no client reads"),
    compacted: () => Promise.resolve(),
    onNotice: (text) => assert.fail(text),
  });
  const interrupted = reencryption.run();
  reencryption.noteRestore();
  await all.run(interrupted);
  assert.equal(reencryption.isClean, false);
  await all.run(reencryption.run());
  assert.equal(reencryption.isClean, true);
});
