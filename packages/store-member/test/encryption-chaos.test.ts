/**
 * Encryption under crashes and key rotation: no acknowledged write is lost or wrong, and all members end with the
 * same bytes, encrypted with one key.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Command, CompareTarget, compare, putRequest, txnRequest } from "@quorate/store";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { type RandomStream, randomStream } from "@quorate/testkit/random";
import { bytesOf } from "@quorate/testkit/text";
import type { EncryptionSettings, StoreMember } from "../src/index.ts";
import { ToyKeys } from "./toy-keys.ts";

const names = ["a", "b", "c"] as const;
const marker = "in the clear";

/** Values that a key may have: the last that was acknowledged, and those of which nobody knows. */
type Expected = { acknowledged: string; readonly unknown: Set<string> };

class Chaos {
  private readonly random: RandomStream;
  private readonly rings = names.map(() => new ToyKeys("k0"));
  private readonly all: StoreCluster;
  private readonly expected = new Map<string, Expected>();
  private keys = 0;
  private writes = 0;
  acknowledged = 0;

  constructor(seed: number) {
    this.random = randomStream(seed, "encryption chaos");
    const prefixes = [bytesOf("secrets/")];
    const told = this.rings.map((keys): EncryptionSettings => ({ keys, prefixes }));
    const encryptionOf = Object.fromEntries(names.map((name, at) => [name, told[at] as EncryptionSettings]));
    this.all = new StoreCluster({ seed, names, encryptionOf, keepsEvents: false });
  }

  async run(steps: number): Promise<void> {
    const { cluster } = this.all;
    cluster.startAll();
    await cluster.ready();
    for (let step = 0; step < steps; step++) {
      const host = cluster.host(names[this.random.below(3)] as string);
      const roll = this.random.below(12);
      if (roll === 0) await this.restart(host);
      else if (roll === 1) this.giveKey(this.random.below(3));
      else if (host.member !== null) await this.write(host);
      await cluster.advance(this.random.below(200));
    }
    await this.rest();
    await this.check();
  }

  private async restart(host: VirtualHost): Promise<void> {
    if (host.member === null) return;
    if (this.random.oneIn(2)) host.crash();
    else host.kill();
    await this.all.cluster.advance(this.random.below(2000));
    host.start();
  }

  /** One member after the other gets a new key; the others get it with their next turn. */
  private giveKey(at: number): void {
    const ring = this.rings[at] as ToyKeys;
    const [first] = ring.names;
    if (first?.id === `k${this.keys}`) this.keys++;
    const ids = Array.from({ length: this.keys + 1 }, (_, number) => `k${this.keys - number}`);
    ring.names = new ToyKeys(...ids).names;
  }

  private async write(host: VirtualHost): Promise<void> {
    const key = `secrets/${this.random.below(4)}`;
    const before = this.expected.get(key) ?? { acknowledged: "", unknown: new Set() };
    this.expected.set(key, before);
    const value = `${marker} ${++this.writes}`;
    const put = putRequest({ key: bytesOf(key), value: bytesOf(value) });
    const isOld = compare({
      ...{ key: bytesOf(key), target: CompareTarget.value },
      value: bytesOf(before.acknowledged),
    });
    const isCompared = before.acknowledged !== "" && this.random.oneIn(2);
    const command: Command = isCompared ? txnRequest({ compare: [isOld], success: [put] }) : put;
    before.unknown.add(value);
    const written = this.all.on(host).execute(command, { timeoutMs: 1500 });
    const outcome = await this.all.run(Promise.race([written, host.died]).catch(() => null));
    if (outcome?.ok !== true) return;
    if (outcome.response.kind === "txn" && !outcome.response.succeeded) {
      // Only a write of which nobody knew can have come between.
      assert.ok(before.unknown.size > 1, `${key} was not ${before.acknowledged}`);
      before.unknown.delete(value);
      return;
    }
    this.acknowledged++;
    before.acknowledged = value;
    before.unknown.delete(value);
  }

  private async rest(): Promise<void> {
    const { cluster } = this.all;
    for (const host of cluster.hosts.values()) if (!host.isUp) host.start();
    for (const at of names.keys()) {
      const ids = Array.from({ length: this.keys + 1 }, (_, number) => `k${this.keys - number}`);
      (this.rings[at] as ToyKeys).names = new ToyKeys(...ids).names;
    }
    const isDone = ({ store }: StoreMember): boolean =>
      store.encryption?.isSwept === true && store.encryption.keys.at(-1)?.id === `k${this.keys}`;
    for (let tries = 0; ; tries++) {
      assert.ok(tries < 300, `it does not come to rest: ${cluster.describe()}`);
      await cluster.advance(200);
      const hosts = [...cluster.hosts.values()];
      if (hosts.every((host) => host.member !== null && isDone(this.all.on(host)))) return;
    }
  }

  private async check(): Promise<void> {
    const members = [...this.all.cluster.hosts.values()].map((host) => this.all.on(host));
    for (const [key, { acknowledged, unknown }] of this.expected) {
      for (const member of members) {
        const value = (await this.all.get(member, key)) ?? "";
        assert.ok(value === acknowledged || unknown.has(value), `${key} is ${value}, not ${acknowledged}`);
      }
    }
    for (const { store } of members) {
      const needed = store.encryption?.keys.filter(({ isNeeded }) => isNeeded).map(({ id }) => id);
      assert.deepEqual(needed, [`k${this.keys}`]);
      assert.deepEqual(store.hashKv(0), members[0]?.store.hashKv(0));
      const reader = store.snapshot();
      for (let chunk = reader.next(); chunk !== null; chunk = reader.next())
        assert.equal(Buffer.from(chunk).includes(marker), false);
    }
  }
}

for (let seed = 1; seed <= 8; seed++) {
  test(`encrypted writes survive crashes and key rotations, seed ${seed}`, async () => {
    const chaos = new Chaos(seed);
    await chaos.run(150);
    assert.ok(chaos.acknowledged > 50, `${chaos.acknowledged} writes`);
  });
}
