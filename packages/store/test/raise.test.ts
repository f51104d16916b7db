/** The command that raises the revision. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeCommand, encodeCommand } from "../src/commands/command-codec.ts";
import { AlarmAction, AlarmType, type Command } from "../src/commands/request.ts";
import { Driver } from "./driver.ts";

const high = 2 ** 51;
const raise = (revision: number): Command => ({ kind: "compaction", revision, raises: true });

test("keys, leases, watches and compactions continue above a raised revision", () => {
  const driver = new Driver();
  const watcher = driver.watch("a");
  driver.grant(7n);
  driver.put("a", "1", 7n);
  driver.put("b");
  driver.apply(raise(high));
  driver.compactFully();
  assert.deepEqual(driver.keys("a", "z"), ["a", "b"]);
  driver.apply({ kind: "lease-revoke", id: 7n });
  assert.deepEqual(driver.drain(watcher), ["2:put a=1", `${high + 1}:delete a=`]);
  assert.deepEqual(driver.drain(driver.watch("a", { startRevision: high - 5 })), [`canceled ${high}`]);
  driver.compact(high + 1);
  driver.compactFully();
  assert.deepEqual([driver.store.compactRevision, driver.keys("a", "z")], [high + 1, ["b"]]);
});

test("after a raise that keeps the history, only a watch from a skipped revision is canceled", () => {
  const driver = new Driver();
  const skip: Command = { kind: "compaction", revision: high + 1000, raises: true, keepsHistory: true };
  const from = (startRevision: number) => driver.drain(driver.watch("a", { startRevision }));
  driver.apply(raise(high));
  driver.put("a", "1");
  driver.put("b");
  driver.apply(skip);
  assert.deepEqual([from(high + 3), from(high + 4)], [[], [`canceled ${high + 1000}`]]);
  assert.deepEqual(from(high + 1000), [], "a client can resume where the cancellation says");
  driver.put("a", "2");
  const [first, second] = [`${high + 1}:put a=1`, `${high + 1001}:put a=2`];
  assert.deepEqual(
    [1, 3, 4, 999, 1000, 1001].map((at) => from(high + at)),
    [
      ...[[first, second], [second]],
      ...[[`canceled ${high + 1000}`], [`canceled ${high + 1000}`], [second], [second]],
    ],
  );
  assert.partialDeepStrictEqual(driver.apply({ kind: "compaction", revision: high + 500 }), {
    code: "compacted",
  });
  driver.compact(high + 1000);
  driver.compactFully();
  assert.deepEqual([driver.keys("a", "z"), from(high + 1001)], [["a", "b"], [second]]);
  for (const revision of [high + 50_000, high + 100_000]) driver.apply({ ...skip, revision });
  assert.equal(driver.store.compactRevision, high + 1000);
  driver.put("b");
  driver.apply({ ...skip, revision: high + 150_000 });
  assert.equal(driver.store.compactRevision, high + 90_001);
  assert.deepEqual([encodeCommand(skip)[1], decodeCommand(encodeCommand(skip))], [68, skip]);
});

test("a raise works in a full store, and changes nothing if it is repeated or too high", () => {
  const driver = new Driver();
  const { store } = driver;
  driver.apply({ kind: "alarm", action: AlarmAction.activate, memberId: 1n, alarm: AlarmType.noSpace });
  driver.apply(raise(high));
  const digest = store.applyDigest;
  for (const revision of [high, 5, 2 ** 52 + 1]) driver.apply(raise(revision));
  assert.deepEqual([store.revision, store.compactRevision, store.applyDigest], [high, high, digest]);
});

test("a raise is stored with a kind of its own, which earlier releases reject", () => {
  assert.deepEqual([...encodeCommand(raise(5))], [1, 67, 0, 5]);
  assert.deepEqual(decodeCommand(encodeCommand(raise(2 ** 52))), raise(2 ** 52));
});
