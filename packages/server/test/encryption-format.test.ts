/**
 * Encrypted data of format 1 stays readable: state, commands and single values.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { decodeCommand, encryptValue, MemoryBackend, rangeRequest, Store } from "@quorate/store";
import { bytesOf } from "@quorate/testkit/text";
import { parseKeys } from "../src/encryption/key-file.ts";
import { ValueCipher } from "../src/encryption/value-cipher.ts";

/** Lines of a name and bytes in base64: the keys, a snapshot, and commands. */
const lines = readFileSync(join(import.meta.dirname, "encryption-format-1.txt"), "utf8")
  .trimEnd()
  .split("\n")
  .map((line) => line.split(" ") as [string, string]);
const stored = (name: string): readonly Uint8Array[] =>
  lines.filter(([each]) => each === name).map(([, text]) => Uint8Array.from(Buffer.from(text, "base64")));

function cipher(): ValueCipher {
  const [text] = stored("keys");
  return new ValueCipher(parseKeys(Buffer.from(text as Uint8Array).toString(), "the fixture"));
}

function restored(valueKeys: ValueCipher | null): Store {
  const store = new Store({ backend: new MemoryBackend(), ...(valueKeys === null ? {} : { valueKeys }) });
  const restore = store.restore();
  for (const chunk of stored("snapshot")) restore.write(chunk);
  restore.finish();
  return store;
}

function valuesOf(store: Store, revision = 0): readonly string[] {
  const all = store.range(rangeRequest({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), revision }));
  assert.ok(all.ok);
  return all.response.kvs.map(({ value }) => Buffer.from(value).toString());
}

test("a state in format 1 opens completely, and its commands are applied", () => {
  const store = restored(cipher());
  assert.deepEqual(valuesOf(store), ["open", "second secret", ""]);
  assert.deepEqual(valuesOf(store, 3), ["open", "first secret"]);
  assert.deepEqual(
    store.encryption?.keys.map(({ id, isNeeded }) => [id, isNeeded]),
    [["spring", true]],
  );
  for (const bytes of stored("command")) {
    const outcome = store.applyEntry({
      index: store.appliedIndex + 1,
      term: 1,
      command: decodeCommand(bytes),
    });
    assert.deepEqual([outcome.ok, outcome.ok ? null : outcome.code], [true, null]);
  }
  assert.deepEqual(valuesOf(store), ["open", "third secret", ""]);
});

test("reads fail with the wrong key, and a store without keys reveals no plaintext", () => {
  const other = new ValueCipher([{ id: "other", secret: new Uint8Array(32) }]);
  assert.throws(() => restored(other).range(rangeRequest({ key: bytesOf("a") })), { code: "encryption-key" });
  assert.equal(
    valuesOf(restored(null)).some((value) => value.includes("secret")),
    false,
  );
});

test("a ciphertext is randomized, and decrypts only unmodified and for its own key", () => {
  const keys = new ValueCipher([{ id: "k", secret: new Uint8Array(32).fill(7) }]);
  const [key, value] = [bytesOf("door"), bytesOf("open sesame")];
  const sealed = keys.seal("k", key, value);
  assert.deepEqual(keys.open("k", key, sealed), value);
  assert.notDeepEqual(keys.seal("k", key, value), sealed);
  assert.equal(keys.open("k", bytesOf("roof"), sealed), null);
  for (let at = 0; at < sealed.length; at++) {
    const changed = sealed.slice();
    changed[at] = (changed[at] as number) ^ 1;
    assert.equal(keys.open("k", key, changed), null, `byte ${at}`);
    assert.equal(keys.open("k", key, sealed.subarray(0, at)), null);
  }
  const other = new ValueCipher([{ id: "k", secret: new Uint8Array(32).fill(8) }]);
  assert.equal(other.open("k", key, sealed), null);
  assert.equal(encryptValue(keys, "k", key, new Uint8Array(0)).length, 2 + 45);
});

test("after a rotation former keys still decrypt, and a key's name cannot be reused", () => {
  const one = { id: "one", secret: new Uint8Array(32).fill(1) };
  const two = { id: "two", secret: new Uint8Array(32).fill(2) };
  const keys = new ValueCipher([one]);
  const sealed = keys.seal("one", bytesOf("a"), bytesOf("b"));
  keys.replace([two]);
  assert.deepEqual(
    [keys.names, keys.former].map((names) => names.map(({ id }) => id)),
    [["two"], ["one"]],
  );
  assert.deepEqual(keys.open("one", bytesOf("a"), sealed), bytesOf("b"));
  assert.throws(() => keys.replace([{ ...one, secret: two.secret }]), /"one" has changed/);
});

test("a key file accepts base64, hex and comments, and its errors reveal no secret", () => {
  const hex = "ab".repeat(32);
  const base64 = Buffer.alloc(32, 5).toString("base64");
  const keys = parseKeys(`# the keys\n\n a ${hex}\r\nb.2 ${base64}\n`, "F");
  assert.deepEqual(
    keys.map(({ id, secret }) => [id, secret[0], secret.length]),
    [
      ["a", 0xab, 32],
      ["b.2", 5, 32],
    ],
  );
  for (const [text, expected] of [
    ["", /there is no encryption key in F/],
    [`a ${hex}00`, /line 1 of F must be a name and 32 bytes/],
    [`a ${hex} more`, /line 1 of F must be/],
    [`\na/b ${hex}`, /line 2 of F: a key's name/],
    [`a ${hex}\na ${base64}`, /line 2 of F: duplicate key name/],
  ] as const) {
    assert.throws(
      () => parseKeys(text, "F"),
      (error: Error) => expected.test(error.message) && !error.message.includes(hex.slice(0, 8)),
    );
  }
});
