import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import * as fc from "fast-check";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import type { Hasher } from "../src/state/sha256.ts";
import { SnapshotParser } from "../src/state/snapshot-parser.ts";
import { Store } from "../src/store.ts";
import { Driver } from "./driver.ts";
import { feed, snapshotBytes } from "./harness.ts";
import { openLmdb } from "./temp-folder.ts";

/** Gives a store a snapshot as a member does that has other work meanwhile. */
async function feedInTurns(store: Store, bytes: Uint8Array, chunkBytes: number): Promise<void> {
  const writer = store.restore();
  const settled = (isLast: boolean): Promise<void> =>
    new Promise((resolve, reject) => {
      writer.settle(isLast, (error) => (error === null ? resolve() : reject(error)));
    });
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    writer.write(bytes.subarray(at, at + chunkBytes));
    await settled(false);
  }
  await settled(true);
  writer.finish();
}

function sample(): Driver {
  const driver = new Driver();
  driver.grant(1n);
  for (let at = 0; at < 20; at++) driver.put(`k${at % 6}`, `value ${at}`, at % 3 === 0 ? 1n : 0n);
  driver.delete("k0");
  driver.compact(5);
  return driver;
}

test("a snapshot is unaffected by entries applied while it is read", () => {
  const driver = new Driver({ flushEntriesMax: 50 });
  for (let at = 0; at < 300; at++) driver.put(`k${at}`, "x".repeat(5000));
  const before = driver.store.hashKv(0);
  const { appliedIndex } = driver.store;
  const reader = driver.store.snapshot();
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
    chunks.push(chunk);
    driver.put("k1", "changed");
    driver.delete("k200", "k300");
    driver.compact(driver.store.revision);
    driver.compactFully();
    driver.store.flush();
  }
  assert.ok(chunks.length > 3);
  const other = new Store({ backend: new MemoryBackend() });
  feed(other, Uint8Array.from(Buffer.concat(chunks)), 70_000);
  assert.equal(other.appliedIndex, appliedIndex);
  assert.deepEqual(other.hashKv(0), before);
});

test("a large value in a snapshot is hashed incrementally as it arrives", () => {
  const source = new Driver();
  source.put("long", "x".repeat(3_000_000));
  source.put("short", "y");
  const bytes = snapshotBytes(source.store);
  let longest = 0;
  const hasher = (): Hasher => {
    const hash = createHash("sha256");
    return {
      update(part) {
        longest = Math.max(longest, part.length);
        hash.update(part);
      },
      digest: () => hash.digest(),
    };
  };
  const target = new Store({ backend: new MemoryBackend(), sha256: hasher });
  feed(target, bytes, 70_000);
  assert.ok(longest <= 2 * 70_000, `${longest} bytes at once`);
  assert.deepEqual(target.hashKv(0), source.store.hashKv(0));
});

test("restore detects damage at any byte of a snapshot, and keeps the old state", () => {
  const bytes = snapshotBytes(sample().store);
  const target = new Driver();
  target.put("old", "state");
  for (let at = 0; at < bytes.length; at++) {
    const damaged = bytes.slice();
    damaged[at] = (damaged[at] as number) ^ (1 << (at % 8));
    assertRefused(target, damaged, 64);
    if (at % 7 === 0) assertRefused(target, bytes.subarray(0, at), 64);
  }
  assertRefused(target, Uint8Array.of(...bytes, 0), 64);
  assert.deepEqual(target.keys("\0", "\0"), ["old"]);
  feed(target.store, bytes, 64);
  assert.deepEqual(target.store.hashKv(0), sample().store.hashKv(0));
});

function assertRefused(target: Driver, bytes: Uint8Array, chunkBytes: number): void {
  const writer = target.store.restore();
  let refused: unknown = null;
  try {
    for (let at = 0; at < bytes.length; at += chunkBytes) writer.write(bytes.subarray(at, at + chunkBytes));
    writer.finish();
  } catch (error) {
    refused = error;
  }
  writer.abort();
  assert.match((refused as { code?: string } | null)?.code ?? "accepted", /^(corrupt|format)$/);
  while (!target.store.compactStep());
  target.store.flush();
}

test("restore rejects random bytes", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (noise) => {
      const target = new Driver();
      for (const bytes of [noise, Uint8Array.of(0x51, 0x53, 0x4e, 0x50, 1, ...noise)])
        assertRefused(target, bytes, 9);
    }),
    property(200),
  );
});

test("a crash during restore keeps the old state, and the partial data is removed", () => {
  const backend = new MemoryBackend();
  const driver = new Driver({ backend });
  driver.put("old", "state");
  driver.store.flush();
  const entries = backend.count(new Uint8Array(0), null);
  const big = new Driver();
  for (let at = 0; at < 40; at++) big.put(`k${at}`, "x".repeat(100_000));
  const bytes = snapshotBytes(big.store);
  driver.store.restore().write(bytes.subarray(0, bytes.length - 100));
  assert.ok(backend.count(new Uint8Array(0), null) > entries);
  const again = new Driver({ backend });
  assert.deepEqual(again.keys("\0", "\0"), ["old"]);
  again.compactFully();
  again.store.flush();
  assert.equal(backend.count(new Uint8Array(0), null), entries);
});

test("restore replaces the whole old state, including uncommitted changes", () => {
  for (let rounds = 0; rounds < 5; rounds++) {
    const backend = new MemoryBackend({ settling: "manual" });
    const driver = new Driver({ backend });
    driver.put("a", "committing");
    driver.store.flush();
    driver.put("b", "buffered");
    const source = sample();
    feed(driver.store, snapshotBytes(source.store), 1000);
    assert.deepEqual(driver.keys("\0", "\0"), source.keys("\0", "\0"));
    backend.settle();
    assert.deepEqual(driver.store.hashKv(0), source.store.hashKv(0));
    assert.equal(driver.store.durableIndex(), source.store.appliedIndex);
    while (!driver.store.compactStep());
    driver.store.flush();
    backend.settle();
    const again = new Driver({ backend });
    assert.deepEqual(again.keys("\0", "\0"), source.keys("\0", "\0"));
    assert.equal(again.store.applyDigest, source.store.applyDigest);
  }
});

test("LMDB: repeated restores succeed while commits are in flight", async () => {
  const { backend, close } = openLmdb();
  const driver = new Driver({ backend, flushEntriesMax: 5 });
  const source = new Driver();
  for (let round = 0; round < 6; round++) {
    for (let at = 0; at < 200; at++) source.put(`k${at}`, `round ${round}`);
    driver.store.flush();
    feed(driver.store, snapshotBytes(source.store), 10_000);
    assert.deepEqual(driver.store.hashKv(0), source.store.hashKv(0));
    await new Promise((resolve) => setImmediate(resolve));
    driver.store.compactStep(500);
  }
  while (driver.store.flushing) await new Promise((resolve) => setImmediate(resolve));
  await close();
});

test("snapshots can use a native hasher instead of the built-in one", () => {
  const native = (): { update(bytes: Uint8Array): void; digest(): Uint8Array } => {
    const hash = createHash("sha256");
    return { update: (bytes) => void hash.update(bytes), digest: () => hash.digest() };
  };
  const bytes = snapshotBytes(sample().store);
  const target = new Store({ backend: new MemoryBackend(), sha256: native });
  feed(target, bytes, 1000);
  assert.deepEqual(snapshotBytes(target), bytes);
});

test("an aborted restore does not affect the next one, with or without cleanup", () => {
  for (const sweeps of [false, true]) {
    const backend = new MemoryBackend();
    const driver = new Driver({ backend });
    driver.put("old", "state");
    driver.store.flush();
    driver.compactFully();
    const entries = backend.count(new Uint8Array(0), null);
    const big = new Driver();
    for (let at = 0; at < 40; at++) big.put(`big${at}`, "x".repeat(100_000));
    const bytes = snapshotBytes(big.store);
    const writer = driver.store.restore();
    writer.write(bytes.subarray(0, bytes.length - 100));
    writer.abort();
    if (sweeps) {
      driver.compactFully();
      driver.store.flush();
      assert.equal(backend.count(new Uint8Array(0), null), entries);
    }
    const source = sample();
    feed(driver.store, snapshotBytes(source.store), 1000);
    assert.deepEqual(driver.keys("\0", "\0"), source.keys("\0", "\0"));
    assert.deepEqual(driver.store.hashKv(0), source.store.hashKv(0));
  }
});

test("restoring a large state yields to other work and gives an identical state", async () => {
  const source = new Driver();
  for (let at = 0; at < 100; at++) source.put(`k${String(at).padStart(3, "0")}`, "x".repeat(100_000 + at));
  const bytes = snapshotBytes(source.store);
  const { backend, close } = openLmdb();
  const driver = new Driver({ backend });
  driver.put("old", "state");
  let turns = 0;
  const count = (): void => {
    turns++;
    if (turns > 0) setImmediate(count);
  };
  setImmediate(count);
  await feedInTurns(driver.store, bytes, 65_536);
  assert.ok(turns > 2, "others had their turn");
  turns = Number.NEGATIVE_INFINITY;
  assert.deepEqual(driver.store.hashKv(0), source.store.hashKv(0));
  assert.deepEqual(snapshotBytes(driver.store), bytes);
  await close();
});

test("a crash partway through restoring a large state keeps the old one", async () => {
  const source = new Driver();
  for (let at = 0; at < 200; at++) source.put(`k${at}`, "x".repeat(100_000));
  const bytes = snapshotBytes(source.store);
  const backend = new MemoryBackend({ settling: "manual" });
  const driver = new Driver({ backend });
  driver.put("old", "state");
  driver.store.flush();
  backend.settle();
  const writer = driver.store.restore();
  let parts = 0;
  for (let at = 0; at < bytes.length; at += 65_536) {
    writer.write(bytes.subarray(at, at + 65_536));
    let isSettled = false;
    writer.settle(false, () => {
      isSettled = true;
    });
    // The one before must be on the disk before there is room for more.
    while (!isSettled) {
      backend.settle();
      parts++;
    }
  }
  assert.ok(parts >= 1);
  assert.throws(() => writer.finish(), "a part is on its way");
  backend.crash();
  const again = new Driver({ backend });
  assert.deepEqual(again.keys("\0", "\0"), ["old"]);
});

test("a disk failure while restoring a large state is reported to the caller", async () => {
  const source = new Driver();
  for (let at = 0; at < 60; at++) source.put(`k${at}`, "x".repeat(100_000));
  const backend = new MemoryBackend({ settling: "manual" });
  const writer = new Store({ backend }).restore();
  const told: (Error | null)[] = [];
  writer.settle(false, (error) => assert.equal(error, null));
  writer.write(snapshotBytes(source.store));
  writer.settle(true, (error) => told.push(error));
  assert.equal(told.length, 0);
  backend.settle(new Error("no space"));
  assert.match(told[0]?.message ?? "", /no space/);
});

test("a multi-megabyte value is streamed into and out of a snapshot in chunks", () => {
  const source = new Driver();
  source.put("a", "small");
  source.put("b", "y".repeat(9_000_000));
  source.put("c", "small");
  const reader = source.store.snapshot();
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) chunks.push(chunk);
  assert.ok(Math.max(...chunks.map(({ length }) => length)) <= 1_400_000);
  const target = new Store({ backend: new MemoryBackend() });
  feed(target, new Uint8Array(Buffer.concat(chunks)), 65_536);
  assert.deepEqual(target.hashKv(0), source.store.hashKv(0));
});

test("a snapshot begins with QSNP and its format, as those of every release do", () => {
  assert.equal(Buffer.from(snapshotBytes(new Driver().store)).toString("latin1", 0, 5), "QSNP\u0001");
});

test("a paced restore rebuilds the index in steps before it finishes, and can be aborted in between", () => {
  const source = new Driver();
  for (let at = 0; at < 50; at++) source.put(`k${at % 30}`, `v${at}`);
  const backend = new MemoryBackend({ settling: "manual" });
  const { store } = new Driver({ backend, tuning: { replayedVersions: 10 } });
  for (const abortsAt of [3, Number.POSITIVE_INFINITY]) {
    const writer = store.restore();
    writer.write(snapshotBytes(source.store, true));
    let [isSettled, steps] = [false, 0];
    writer.settle(true, () => (isSettled = true));
    for (; backend.unsettled && steps < abortsAt; steps++) backend.settle();
    assert.equal(isSettled, steps < abortsAt);
    assert.equal(store.revision, 1);
    if (isSettled) {
      assert.equal(steps, 1 + 50 / 10);
      writer.finish();
    } else {
      writer.abort();
      backend.settle();
    }
  }
  assert.deepEqual(store.hashKv(0), source.store.hashKv(0));
});

test("the state that a snapshot replaced is deleted although a commit is always in progress", () => {
  const reader = new Driver().store.snapshot();
  const backend = new MemoryBackend({ settling: "manual" });
  const driver = new Driver({ backend });
  const { store } = driver;
  driver.put("old", "v".repeat(100_000));
  store.flush();
  backend.settle();
  const restore = store.restore();
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) restore.write(chunk);
  restore.finish();
  for (let round = 0; round < 3; round++) {
    driver.put("new");
    store.flush();
    store.compactStep();
    backend.settle();
  }
  assert.ok(backend.sizes().inUseBytes < 10_000, `${backend.sizes().inUseBytes}`);
});

test("a snapshot restores a key that is longer than several chunks", () => {
  const source = new Driver();
  const key = "k".repeat(700_000);
  source.put(key, "v");
  const target = new Driver();
  feed(target.store, snapshotBytes(source.store), 70_000);
  assert.deepEqual(target.keys("k", "l"), [key]);
  assert.deepEqual(target.store.hashKv(0), source.store.hashKv(0));
});

test("a snapshot record that arrives in parts is available with its last byte", () => {
  const source = new Driver();
  const value = "x".repeat(1000);
  source.put("k", value);
  const bytes = snapshotBytes(source.store);
  const end = Buffer.from(bytes).indexOf(value) + value.length;
  const parser = new SnapshotParser(1, createHash("sha256"));
  parser.write(bytes.subarray(0, end - 1));
  parser.takeBatch();
  parser.write(bytes.subarray(end - 1, end));
  assert.deepEqual(
    parser.takeBatch().map((record) => Buffer.from(record.value).includes(value)),
    [true],
  );
});

test("a paced restore pauses after each portion of the versions that it replays", () => {
  const source = new Driver();
  for (let at = 0; at < 100; at++) source.put(`k${at % 5}`);
  const pauses = (replayedVersions: number): number => {
    const backend = new MemoryBackend({ settling: "manual" });
    const target = new Store({ backend, tuning: { replayedVersions } });
    const writer = target.restore();
    const reader = source.store.snapshot({ isNative: true });
    for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) writer.write(chunk);
    const results: (Error | null)[] = [];
    writer.settle(true, (error) => results.push(error));
    let count = 0;
    for (; results.length === 0 && count < 100; count++) backend.settle();
    assert.deepEqual(results, [null]);
    writer.finish();
    assert.deepEqual(target.hashKv(0), source.store.hashKv(0));
    return count;
  };
  assert.equal(pauses(30) - pauses(1000), 3);
});

test("the cleanup of an earlier state does not remove the records of a restore in progress", async () => {
  const { store } = new Driver();
  // The second restore leaves the records of the first to be cleaned up.
  for (let round = 0; round < 2; round++) feed(store, snapshotBytes(sample().store), 1000);
  const source = new Driver();
  for (let at = 0; at < 12; at++) source.put(`k${at}`, "x".repeat(100_000));
  const writer = store.restore();
  writer.write(snapshotBytes(source.store, true));
  for (let step = 0; step < 20; step++) store.compactStep();
  assert.equal(
    await new Promise((resolve) => {
      writer.settle(true, resolve);
    }),
    null,
  );
  writer.finish();
  assert.deepEqual(store.hashKv(0), source.store.hashKv(0));
});
