/** Encrypted values in a cluster: what clients see, what is stored, and key rotation. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  CompareTarget,
  compare,
  deleteRangeRequest,
  type Outcome,
  putRequest,
  rangeRequest,
  SortOrder,
  SortTarget,
  txnRequest,
} from "@quorate/store";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { EncryptionSettings, StoreMember } from "../src/index.ts";
import { ToyKeys } from "./toy-keys.ts";

const secret = "the secret of the house";
const prefixes = [bytesOf("secrets/")];
const names = ["a", "b", "c"] as const;

/** Members with these keys, of which the first is told what to encrypt. */
function told(...ids: readonly string[]): Readonly<Record<(typeof names)[number], EncryptionSettings>> {
  return {
    a: { keys: new ToyKeys(...ids), prefixes },
    b: { keys: new ToyKeys(...ids) },
    c: { keys: new ToyKeys(...ids) },
  };
}

async function started(encryptionOf: Readonly<Record<string, EncryptionSettings>>): Promise<StoreCluster> {
  return StoreCluster.started({ names, encryptionOf });
}

function members(all: StoreCluster): readonly StoreMember[] {
  return [...all.cluster.hosts.values()].map((host) => all.on(host));
}

/** Lets time pass until something is so. */
async function until(all: StoreCluster, isSo: () => boolean): Promise<void> {
  for (let tries = 0; !isSo(); tries++) {
    assert.ok(tries < 500, "it does not happen");
    await all.cluster.advance(100);
  }
}

/** Everything that a member would put into a snapshot. */
async function snapshotText(all: StoreCluster, storeMember: StoreMember): Promise<string> {
  const read = async (): Promise<string> => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of storeMember.snapshot()) chunks.push(chunk.slice());
    return Buffer.concat(chunks).toString("latin1");
  };
  return all.run(read());
}

function valuesOf(outcome: Outcome): readonly string[] {
  const response = responseOf(outcome);
  if (response.kind === "put") return response.prevKv === null ? [] : [textOf(response.prevKv.value)];
  if (response.kind === "delete-range") return response.prevKvs.map(({ value }) => textOf(value));
  assert.equal(response.kind, "txn");
  return response.responses.flatMap((inner) =>
    inner.kind === "range"
      ? inner.kvs.map(({ value }) => textOf(value))
      : valuesOf({ ok: true, response: inner }),
  );
}

test("encrypted values are plaintext to clients only", async () => {
  const all = await started(told("k1"));
  const [one, other, third] = members(all) as [StoreMember, StoreMember, StoreMember];
  const news: string[] = [];
  const request = { key: bytesOf("secrets/"), rangeEnd: bytesOf("secrets0"), startRevision: 0 };
  const watch = third.watch({ ...request, prevKv: true, noPut: false, noDelete: false }, () => {
    for (let batch = watch?.poll(); batch?.kind === "events"; batch = watch?.poll())
      for (const { events } of batch.groups)
        for (const { kv, prevKv } of events)
          news.push(`${textOf(kv.value)}<${prevKv === null ? "" : textOf(prevKv.value)}`);
  });
  const key = bytesOf("secrets/door");
  // The member that was told: its first write waits until all have agreed.
  await all.put(one, "secrets/door", secret);
  await all.put(other, "secrets/roof", `${secret} 2`);
  await all.put(other, "public", "for everybody");
  for (const storeMember of members(all)) assert.equal(await all.get(storeMember, "secrets/door"), secret);
  const put = putRequest({ key, value: bytesOf(`${secret} 3`), prevKv: true });
  assert.deepEqual(valuesOf(await all.run(other.execute(put))), [secret]);
  const sorted = rangeRequest({
    ...{ key: bytesOf("secrets/"), rangeEnd: bytesOf("secrets0") },
    ...{ sortTarget: SortTarget.value, sortOrder: SortOrder.descend, limit: 1 },
  });
  const isDoor = compare({ key, target: CompareTarget.value, value: bytesOf(`${secret} 3`) });
  const success = [sorted, putRequest({ key: bytesOf("public"), value: bytesOf("changed") })];
  const txn = await all.run(third.execute(txnRequest({ compare: [isDoor], success })));
  assert.deepEqual(valuesOf(txn), [`${secret} 3`]);
  assert.deepEqual(valuesOf(await all.run(one.execute(deleteRangeRequest({ key, prevKv: true })))), [
    `${secret} 3`,
  ]);
  await all.cluster.advance(100);
  assert.deepEqual(news, [`${secret}<`, `${secret} 2<`, `${secret} 3<${secret}`, `<${secret} 3`]);
  for (const storeMember of members(all)) {
    const text = await snapshotText(all, storeMember);
    assert.equal(text.includes(secret), false);
    assert.equal(text.includes("for everybody"), true);
  }
});

test("one of many concurrent compare-and-swaps of an encrypted value wins each time", async () => {
  const all = await started(told("k1"));
  await all.put(all.on(all.cluster.host("a")), "secrets/count", "0");
  const key = bytesOf("secrets/count");
  let wins = 0;
  const count = async (storeMember: StoreMember): Promise<void> => {
    for (let done = 0; done < 5;) {
      const read = await storeMember.range(rangeRequest({ key }), "linearizable");
      assert.ok(read.ok);
      const before = Number(textOf((read.response.kvs[0] as { value: Uint8Array }).value));
      const same = compare({ key, target: CompareTarget.value, value: bytesOf(`${before}`) });
      const next = putRequest({ key, value: bytesOf(`${before + 1}`) });
      const outcome = responseOf(await storeMember.execute(txnRequest({ compare: [same], success: [next] })));
      if (outcome.kind !== "txn" || !outcome.succeeded) continue;
      done++;
      wins++;
    }
  };
  await all.run(Promise.all([...members(all), ...members(all)].map(count)), 600_000);
  assert.equal(wins, 30);
  assert.equal(await all.get(all.follower(), "secrets/count"), "30");
});

test("enabling encryption transparently encrypts existing values and their old versions", async () => {
  const encryption: Record<string, EncryptionSettings> = {};
  const all = await started(encryption);
  const [one] = members(all) as [StoreMember];
  for (let at = 0; at < 3; at++) await all.put(one, "secrets/old", `${secret} ${at}`);
  // One after the other, as in a cluster that goes on.
  for (const host of all.cluster.hosts.values()) {
    host.crash();
    Object.assign(encryption, { [host.name]: told("k1")[host.name as (typeof names)[number]] });
    host.start();
    await until(all, () => host.member !== null && host.member.lead !== 0);
  }
  const after = members(all);
  await until(all, () => after.every(({ store }) => store.encryption?.isSwept === true));
  for (const storeMember of after) {
    assert.equal((await snapshotText(all, storeMember)).includes(secret), false);
    const old = storeMember.store.range(rangeRequest({ key: bytesOf("secrets/old"), revision: 3 }));
    assert.ok(old.ok);
    assert.deepEqual(
      old.response.kvs.map(({ value, modRevision, version }) => [textOf(value), modRevision, version]),
      [[`${secret} 1`, 3, 2]],
    );
    assert.equal(storeMember.store.revision, 4);
  }
});

test("a new key is used once all members have it, and the old one is released after re-encryption", async () => {
  const encryption = told("k1");
  const all = await started(encryption);
  await all.put(all.on(all.cluster.host("a")), "secrets/x", secret);
  const ringOf = (name: (typeof names)[number]): ToyKeys => encryption[name].keys as ToyKeys;
  const current = (): readonly string[] =>
    (all.on(all.cluster.host("a")).store.encryption?.keys ?? []).map(
      ({ id, isNeeded }) => `${id} ${isNeeded}`,
    );
  ringOf("a").names = new ToyKeys("k2", "k1").names;
  ringOf("b").names = new ToyKeys("k1", "k2").names;
  await all.cluster.advance(5000);
  assert.deepEqual(current(), ["k1 true"]);
  assert.match(
    all.on(all.cluster.host("a")).encryption.status()?.obstacle ?? "",
    /"k2" is not used yet: c must/,
  );
  ringOf("c").names = new ToyKeys("k1", "k2").names;
  await until(all, () =>
    members(all).every(({ store }) => store.encryption?.isSwept === true && current().length === 2),
  );
  assert.deepEqual(current(), ["k1 false", "k2 true"]);
  // Members whose old key still comes first do not turn it back.
  await all.cluster.advance(5000);
  for (const name of names) ringOf(name).names = new ToyKeys("k2").names;
  for (const storeMember of members(all)) assert.equal(await all.get(storeMember, "secrets/x"), secret);
  await all.put(all.follower(), "secrets/x", `${secret} 2`);
  assert.deepEqual(current(), ["k1 false", "k2 true"]);
});

test("a member that lacks a required encryption key fails to start and names the key", async () => {
  const encryption: Record<string, EncryptionSettings> = { ...told("k1") };
  const all = await started(encryption);
  await all.put(all.on(all.cluster.host("a")), "secrets/x", secret);
  await all.cluster.advance(3000);
  const host = all.cluster.host("c");
  for (const keys of [new ToyKeys(), new ToyKeys("other")]) {
    host.crash();
    encryption["c"] = { keys };
    host.start();
    await until(all, () => host.failure !== null);
    assert.match(String(host.failure), /encrypted with the key "k1", which this member does not have/);
  }
  encryption["c"] = { keys: new ToyKeys("k1") };
  host.start();
  await until(all, () => host.member !== null);
  assert.equal(await all.get(all.on(host), "secrets/x"), secret);
});

test("a write that is under way when encryption begins succeeds, and returns plaintext", async () => {
  const all = await started(told("k1"));
  const [one, other] = members(all) as [StoreMember, StoreMember];
  const put = putRequest({ key: bytesOf("secrets/door"), value: bytesOf(secret), prevKv: true });
  await all.run(other.execute(put));
  assert.equal(other.store.encryption, null);
  const writes = [one.execute(put)];
  for (; other.store.encryption === null; await all.cluster.advance(1)) writes.push(other.execute(put));
  for (const outcome of await all.run(Promise.all(writes))) assert.deepEqual(valuesOf(outcome), [secret]);
});
