/** Applying encrypted values: what is rejected, that no key is needed, and the formats that older versions reject. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b, text } from "@quorate/testkit/fixtures/store/bytes-of";
import { encodeCommand } from "../src/commands/command-codec.ts";
import {
  type Command,
  CompareTarget,
  compare,
  type Principal,
  type PutRequest,
  putRequest,
  rangeRequest,
  SortTarget,
  txnRequest,
} from "../src/commands/request.ts";
import { encryptValue, type ValueKeys } from "../src/encryption/encrypted-value.ts";
import { type KnownKey, missingKey } from "../src/encryption/encryption-state.ts";
import { metaKey } from "../src/state/meta.ts";
import { Driver } from "./driver.ts";

/** Turns values round. */
const keys: ValueKeys = {
  names: ["k1", "k2"].map((id) => ({ id, check: b(id) })),
  former: [],
  seal: (_id, _key, value) => value.toReversed(),
  open: (_id, _key, sealed) => sealed.toReversed(),
};

const known = (id: string, isNeeded = true): KnownKey => ({ id, check: b(id), isNeeded });

function agree(version: number, ...ids: readonly string[]): Command {
  const [prefixes, all] = [[b("s/")], ids.map((id) => known(id))];
  return { kind: "encryption-set", version, prefixes, keys: all, isSwept: false };
}

function sealed(key: string, value: string, id = "k1"): PutRequest {
  const bytes = encryptValue(keys, id, b(key), b(value));
  return { ...putRequest({ key: b(key), value: bytes, prevKv: true }), sealed: true };
}

const outdated = { code: "encryption-outdated" };

test("apply rejects values that do not match the current encryption settings, and changes nothing", () => {
  const driver = new Driver({ valueKeys: keys });
  assert.deepEqual(driver.apply(sealed("s/a", "x")), outdated);
  driver.apply(agree(0, "k1"));
  assert.deepEqual(driver.apply(agree(0, "k2")), outdated);
  const digest = driver.store.applyDigest;
  for (const refused of [
    putRequest({ key: b("s/a"), value: b("x") }),
    sealed("public", "x"),
    sealed("s/a", "x", "k2"),
    txnRequest({ success: [putRequest({ key: b("public") }), putRequest({ key: b("s/a") })] }),
  ]) {
    assert.deepEqual(driver.apply(refused), outdated);
  }
  assert.deepEqual([driver.store.revision, driver.store.applyDigest], [1, digest]);
  driver.apply(sealed("s/a", "one"));
  driver.apply(agree(1, "k1", "k2"));
  assert.deepEqual(driver.apply(sealed("s/a", "two")), outdated);
  driver.apply(sealed("s/a", "two", "k2"));
  const read = driver.store.range(rangeRequest({ key: b("s/a") }));
  assert.ok(read.ok);
  assert.deepEqual(
    read.response.kvs.map(({ value }) => text(value)),
    ["two"],
  );
});

test("apply neither compares encrypted values nor sorts by them, and obeys guards", () => {
  const driver = new Driver({ valueKeys: keys });
  driver.apply(agree(0, "k1"));
  driver.apply(sealed("s/a", "one"));
  const isOne = compare({ key: b("s/a"), target: CompareTarget.value, value: b("one") });
  const write = putRequest({ key: b("public") });
  assert.deepEqual(driver.apply(txnRequest({ compare: [isOne], success: [write] })), outdated);
  const sorted = rangeRequest({ key: b("a"), rangeEnd: b("z"), sortTarget: SortTarget.value });
  assert.deepEqual(driver.apply(txnRequest({ success: [write, sorted] })), outdated);
  const judgement = driver.store.judge(isOne);
  assert.equal(judgement.holds, true);
  // What was compared does not go into the log.
  assert.deepEqual(
    judgement.guards.map(({ value }) => value.length),
    [0],
  );
  const guarded = { ...txnRequest({ success: [write] }), guards: judgement.guards };
  assert.equal(driver.apply(guarded)["succeeded"], true);
  driver.apply(sealed("s/a", "two"));
  assert.deepEqual(driver.apply(guarded), outdated);
});

test("apply gives the same result with and without keys, and re-encryption is not a visible change", () => {
  const [one, other] = [new Driver({ valueKeys: keys }), new Driver()];
  const watcher = one.watch("s/", { rangeEnd: b("s0") });
  const commands: readonly Command[] = [
    agree(0, "k1"),
    sealed("s/a", "one"),
    sealed("s/a", "two"),
    { kind: "delete-range", key: b("s/a"), rangeEnd: b(""), prevKv: true },
    sealed("s/a", "three"),
    agree(1, "k1", "k2"),
  ];
  for (const command of commands) for (const driver of [one, other]) driver.apply(command);
  one.drain(watcher);
  const { versions, next } = one.store.findUnswept(null, 1_000_000);
  assert.deepEqual([versions.map(({ value }) => text(value)), next], [["one", "two", "three"], null]);
  const values = versions.map(({ key, modRevision, value }) => {
    return { key, modRevision, value: encryptValue(keys, "k2", key, value) };
  });
  const { revision } = one.store;
  for (const driver of [one, other]) driver.apply({ kind: "reseal", values });
  assert.deepEqual([one.store.revision, one.drain(watcher)], [revision, []]);
  assert.deepEqual(one.store.findUnswept(null, 1_000_000).versions, []);
  assert.equal(one.store.applyDigest, other.store.applyDigest);
  assert.deepEqual(one.store.hashKv(0), other.store.hashKv(0));
  const past = one.store.range(rangeRequest({ key: b("s/a"), revision: 3 }));
  assert.deepEqual(past.ok ? past.response.kvs.map(({ value }) => text(value)) : past, ["two"]);
  assert.deepEqual(one.store.findUnswept(null, 1_000_000).next, null);
});

test("states and commands use the encryption formats only if something is encrypted", () => {
  const system: Principal = { kind: "system" };
  const plain = putRequest({ key: b("a") });
  const formatOf = (command: Command, principal: Principal | null = null): number | undefined =>
    encodeCommand(command, principal)[0];
  assert.deepEqual([formatOf(plain), formatOf(plain, system)], [1, 2]);
  const secret = sealed("s/a", "x");
  assert.deepEqual([formatOf(secret), formatOf(secret, system)], [3, 4]);
  assert.deepEqual([formatOf(txnRequest({ success: [txnRequest({ failure: [secret] })] }))], [3]);
  assert.deepEqual([formatOf(agree(0, "k1")), formatOf({ kind: "reseal", values: [] }, system)], [3, 4]);

  const driver = new Driver({ valueKeys: keys });
  const stored = (): number | undefined => {
    const snapshot = driver.store.snapshot();
    const chunk = snapshot.next() as Uint8Array;
    snapshot.close();
    // Magic number and format, the key of the meta record with its length, the value's length.
    return chunk[5 + 1 + (metaKey(1).length - 1) + 1];
  };
  driver.apply(plain);
  assert.equal(stored(), 1);
  driver.apply(agree(0, "k1"));
  assert.equal(stored(), 3);
});

test("a store that lacks a required encryption key stops serving and names the key", () => {
  const driver = new Driver({ valueKeys: { ...keys, names: [{ id: "k1", check: b("another") }] } });
  driver.apply(agree(0, "k1"));
  const expected = { code: "encryption-key", message: /key "k1" of this member differs from/ };
  assert.throws(() => driver.put("a"), expected);
  assert.throws(() => driver.range("a"), expected);
});

test("a key that no value needs any more may be missing", () => {
  const [old, present] = [
    { id: "old", check: b("1") },
    { id: "present", check: b("2") },
  ];
  const agreed = { version: 2, prefixes: [b("s/")], isSwept: true, resealings: 1 };
  const missing = (isNeeded: boolean) =>
    missingKey(
      {
        ...agreed,
        keys: [
          { ...old, isNeeded },
          { ...present, isNeeded: true },
        ],
      },
      [present],
    );
  assert.deepEqual([missing(true), missing(false)], [{ id: "old", isOther: false }, null]);
});

test("re-encryption keeps values of every size, and searches many versions in several portions", () => {
  const driver = new Driver({ valueKeys: keys });
  const texts = [10, 3000, 100_000].map((length) => "ab".repeat(length));
  driver.apply(agree(0, "k1"));
  for (let count = 0; count < 5000; count++) driver.apply(putRequest({ key: b("public") }));
  for (const [at, value] of texts.entries()) driver.apply(sealed(`s/${at}`, value));
  driver.apply(agree(1, "k1", "k2"));
  let portions = 0;
  for (let from: Uint8Array | null = null; from !== null || portions === 0; portions++) {
    const { versions, next } = driver.store.findUnswept(from, 1_000_000);
    const values = versions.map(({ key, modRevision, value }) => ({
      key,
      modRevision,
      value: encryptValue(keys, "k2", key, value),
    }));
    if (values.length > 0) driver.apply({ kind: "reseal", values });
    from = next;
  }
  assert.ok(portions > 1);
  const read = driver.store.range(rangeRequest({ key: b("s/"), rangeEnd: b("s0") }));
  assert.deepEqual(read.ok && read.response.kvs.map(({ value }) => text(value)), texts);
});

test("members that re-encrypt a value differently have different apply digests", () => {
  const digestAfter = (plaintext: string): number => {
    const driver = new Driver({ valueKeys: keys });
    for (const command of [agree(0, "k1"), sealed("s/a", "one"), agree(1, "k1", "k2")]) driver.apply(command);
    const { key, value } = sealed("s/a", plaintext, "k2");
    driver.apply({ kind: "reseal", values: [{ key, modRevision: 2, value }] });
    return driver.store.applyDigest;
  };
  assert.equal(digestAfter("one"), digestAfter("one"));
  assert.notEqual(digestAfter("one"), digestAfter("two"));
});
