/** The command of a logout. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeCommand, encodeCommand } from "../src/commands/command-codec.ts";
import type { Command } from "../src/commands/request.ts";
import { Driver } from "./driver.ts";

const command: Command = { kind: "token-end", tokenDigest: Uint8Array.of(7, 8) };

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
  assert.deepEqual([store.revision, store.auth.revision, store.applyDigest], before);
});
