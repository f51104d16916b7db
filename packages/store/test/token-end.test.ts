/** The command of a logout. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { decodeCommand, encodeCommand } from "../src/commands/command-codec.ts";
import type { Command } from "../src/commands/request.ts";
import { Store } from "../src/store.ts";
import { Driver } from "./driver.ts";

const command: Command = { kind: "token-end", tokenDigest: Uint8Array.of(7, 8) };

function digestOf(number: number): Uint8Array {
  return Uint8Array.of(number >> 8, number, ...new Uint8Array(30));
}

function stored(number: number, expiresAtMs: number, dropsBeforeMs: number): Command {
  return { kind: "token-end", tokenDigest: digestOf(number), retention: { expiresAtMs, dropsBeforeMs } };
}

test("token-end: format 1 is stored as these bytes, and a later format is rejected", () => {
  const bytes = Uint8Array.of(1, 68, 1, 1, 1, 2, 7, 8);
  assert.deepEqual([[...encodeCommand(command)], decodeCommand(bytes)], [[...bytes], command]);
  assert.throws(() => decodeCommand(bytes.with(4, 2)), { code: "format" });
});

test("token-end: changes no revision or digest", () => {
  const driver = new Driver();
  const { store } = driver;
  driver.put("a");
  const before = [store.revision, store.auth.revision, store.applyDigest];
  driver.apply(command);
  driver.apply(stored(1, 5, 0));
  assert.deepEqual([store.revision, store.auth.revision, store.applyDigest], before);
});

test("token-end: a retention is stored within the digest's block, and a later format is rejected", () => {
  const bytes = Uint8Array.of(1, 68, 1, 1, 1, 35, ...digestOf(7), 1, 9, 4);
  assert.deepEqual(
    [[...encodeCommand(stored(7, 9, 4))], decodeCommand(bytes)],
    [[...bytes], stored(7, 9, 4)],
  );
  assert.throws(() => decodeCommand(bytes.with(bytes.length - 3, 2)), { code: "format" });
});

test("token-end: later logouts drop only those of expired tokens, and leave at least 1,000", () => {
  const backend = new MemoryBackend({ isPersistent: true });
  const driver = new Driver({ backend });
  const numbers = Array.from({ length: 3000 }, (_, number) => number);
  const kept = ({ auth }: Store) => numbers.filter((number) => auth.isLoggedOut(digestOf(number)));
  for (const number of numbers) driver.apply(stored(number, 1000 + number, 1000));
  driver.store.flush();
  assert.deepEqual(kept(new Store({ backend })), numbers);
  for (let number = 3000; number < 3200; number++) driver.apply(stored(number, 9000, 1500));
  assert.deepEqual(kept(driver.store), numbers.slice(500));
  for (let number = 3200; number < 3400; number++) driver.apply(stored(number, 9000, 8000));
  assert.deepEqual(kept(driver.store), numbers.slice(-600));
});
