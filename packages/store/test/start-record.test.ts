/** The start record, and the skip that follows a restore. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeCommand, encodeCommand } from "../src/commands/command-codec.ts";
import { decodeIdleRevisions, encodeIdleRevisions } from "../src/commands/idle-revisions.ts";
import type { Command } from "../src/commands/request.ts";
import { decodeStartRecord, encodeStartRecord } from "../src/commands/start-record.ts";
import { Driver } from "./driver.ts";

const record: Command = { kind: "start-record", atMs: 300, lostRevision: 7 };

test("start record: format 1 is stored as these bytes, and a later format is rejected", () => {
  const due = { atMs: 300, lostRevision: 7, due: { skipsFrom: 9 } };
  assert.deepEqual([...encodeStartRecord(due)], [1, 172, 2, 7, 1, 9]);
  assert.deepEqual(decodeStartRecord(Uint8Array.of(1, 172, 2, 7, 1, 9)), due);
  assert.throws(() => decodeStartRecord(Uint8Array.of(2, 0, 0, 0)), { code: "format" });
});

test("start record: its entry is a skip with trailing bytes, and changes no revision or digest", () => {
  const bytes = Uint8Array.of(1, 68, 0, 0, 5, 1, 172, 2, 7, 0);
  assert.deepEqual([[...encodeCommand(record)], decodeCommand(bytes)], [[...bytes], record]);
  const driver = new Driver();
  const { store } = driver;
  driver.put("a");
  const before = [store.revision, store.applyDigest];
  driver.apply(record);
  assert.deepEqual([store.revision, store.applyDigest], before);
  assert.deepEqual(store.startRecord, { atMs: 300, lostRevision: 7, due: null });
});

test("the skip after a restore keeps a long history, and cancels a watch from a lost revision", () => {
  const driver = new Driver();
  const from = (startRevision: number) => driver.drain(driver.watch("a", { startRevision }));
  driver.put("a", "1");
  for (let count = 0; count < 10_100; count++) driver.put("b");
  const { revision } = driver.store;
  driver.store.beginSkip();
  driver.apply({ kind: "compaction", revision: 2 ** 51, raises: true, keepsHistory: true });
  driver.compactFully();
  driver.put("a", "2");
  const latest = `${2 ** 51 + 1}:put a=2`;
  assert.deepEqual([from(2), from(revision + 1)], [["2:put a=1", latest], [latest]]);
  assert.deepEqual(from(revision + 2), [`canceled ${2 ** 51}`]);
});

test("a watch or read continues from a revision between two skips, but not from a lost one", () => {
  const driver = new Driver();
  const skipTo = (revision: number) =>
    driver.apply({ kind: "compaction", revision, raises: true, keepsHistory: true });
  const from = (startRevision: number) => driver.drain(driver.watch("a", { startRevision }));
  const [first, idle, last] = [2 ** 51, 2 ** 51 + 1000, 2 ** 51 + 2000];
  skipTo(first);
  driver.put("a", "1");
  skipTo(idle);
  skipTo(last);
  driver.put("a", "2");
  const latest = [`${last + 1}:put a=2`];
  assert.deepEqual([from(first + 2), from(idle), from(idle + 1)], [latest, latest, latest]);
  assert.deepEqual(driver.keys("a", "", { revision: idle }), driver.keys("a", "", { revision: first + 1 }));
  assert.deepEqual([from(first + 3), from(idle + 2)], [[`canceled ${last}`], [`canceled ${last}`]]);
});

test("idle revisions: format 1 is stored as these bytes, and a later format is rejected", () => {
  assert.deepEqual([...encodeIdleRevisions([7, 300])], [1, 7, 172, 2]);
  assert.deepEqual(decodeIdleRevisions(Uint8Array.of(1, 7, 172, 2)), [7, 300]);
  assert.throws(() => decodeIdleRevisions(Uint8Array.of(2)), { code: "format" });
});

test("the skip that keeps all history is stored as these bytes, and compacts nothing", () => {
  const skip = (revision: number): Command => ({
    kind: "compaction",
    revision,
    raises: true,
    keepsHistory: "all",
  });
  const bytes = Uint8Array.of(1, 69, 172, 2);
  assert.deepEqual([[...encodeCommand(skip(300))], decodeCommand(bytes)], [[...bytes], skip(300)]);
  const driver = new Driver();
  for (const revision of [2 ** 51, 2 ** 51 + 1e6, 2 ** 51 + 2e6]) {
    driver.apply(skip(revision));
    driver.put("a");
  }
  assert.equal(driver.drain(driver.watch("a", { startRevision: 2 ** 51 + 1 })).length, 3);
});
