/** Snapshots that are sent from a view, or restored, on a volume with little room. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { scratch, until } from "@quorate/testkit";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { putRequest, rangeRequest } from "../src/commands/request.ts";
import type { SnapshotReader } from "../src/state/snapshot.ts";
import { Store } from "../src/store.ts";

const mebibyte = 1024 * 1024;
const all = rangeRequest({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) });

/** Writes keys of 20 kB, and commits each. */
function fill(store: Store, prefix: string, count: number): Store {
  for (let at = 0; at < count; at++) {
    const command = putRequest({ key: Buffer.from(`${prefix}${at % 80}`), value: Buffer.alloc(20_000, at) });
    store.apply([{ index: store.appliedIndex + 1, term: 1, command }]);
    store.flush();
  }
  return store;
}

function bytesOf(reader: SnapshotReader): Buffer {
  const chunks: Buffer[] = [];
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

function volumeWith(availableBytes: () => number): { availableBytes(): number; reserveBytes(): number } {
  return { availableBytes, reserveBytes: () => 0 };
}

function call(step: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => step((error) => (error === null ? resolve() : reject(error))));
}

async function restore(store: Store, bytes: Uint8Array, afterRoom: () => void): Promise<void> {
  const writer = store.restore();
  await call((done) => writer.makeRoom(bytes.length, done));
  afterRoom();
  writer.write(bytes);
  await call((done) => writer.settle(true, done));
  writer.finish();
}

for (const isNative of [false, true]) {
  const format = isNative ? "native" : "portable";

  test(`interleaved passes over a ${format} snapshot give the same bytes while the store changes`, () => {
    const store = fill(new Store({ backend: new MemoryBackend() }), "k", 100);
    const view = store.snapshot({ isNative });
    const first = bytesOf(view.reread());
    const passes = [view.reread(), view.reread()].map((reader) => ({ reader, chunks: [] as Buffer[] }));
    for (let step = 0; step < 40; step++) {
      fill(store, "k", 1);
      for (const { reader, chunks } of passes.slice(0, step + 1))
        chunks.push(Buffer.from(reader.next() ?? []));
    }
    for (const { chunks } of passes) assert.ok(Buffer.concat(chunks).equals(first));
    view.close();
    assert.equal(store.figures().openReads, 0);
  });

  test(`a ${format} restore without room for both states deletes the old one first, and no read sees a part of it`, async () => {
    const source = fill(new Store({ backend: new MemoryBackend() }), "new", 100);
    const backend = new MemoryBackend();
    const store = fill(new Store({ backend, volume: volumeWith(() => mebibyte) }), "old", 80);
    await restore(store, bytesOf(source.snapshot({ isNative })), () => {
      assert.ok(backend.sizes().inUseBytes < 1000);
      assert.throws(() => store.range(all), { code: "busy" });
      assert.deepEqual([...store.scrub()], []);
    });
    assert.deepEqual(store.range(all), source.range(all));
  });
}

test("a restore reuses the pages of the state that it has deleted (seed 1230166)", async (t) => {
  const source = fill(new Store({ backend: new MemoryBackend() }), "new", 80);
  const backend = new LmdbBackend({ path: join(scratch(t), "state"), mapBytes: 64 * mebibyte });
  const store = fill(new Store({ backend, volume: volumeWith(() => 0) }), "old", 80);
  await until(() => {
    store.flush();
    return !store.flushing && store.durableIndex() === store.appliedIndex;
  });
  const before = backend.sizes().totalBytes;
  await restore(store, bytesOf(source.snapshot({ isNative: true })), () => undefined);
  const grownBytes = backend.sizes().totalBytes - before;
  await backend.close();
  assert.ok(grownBytes < before / 4, `${before} bytes have grown by ${grownBytes}`);
});

test("a restore with room keeps the old state readable until it ends", async () => {
  const source = fill(new Store({ backend: new MemoryBackend() }), "new", 100);
  const store = fill(
    new Store({ backend: new MemoryBackend(), volume: volumeWith(() => 9 * mebibyte) }),
    "old",
    80,
  );
  const before = store.range(all);
  await restore(store, bytesOf(source.snapshot()), () => assert.deepEqual(store.range(all), before));
  assert.deepEqual(store.range(all), source.range(all));
});

test("a crash at any commit of a restore that deletes the old state leaves a store that restores again", async () => {
  const source = fill(new Store({ backend: new MemoryBackend() }), "new", 100);
  const bytes = bytesOf(source.snapshot({ isNative: true }));
  const volume = volumeWith(() => mebibyte);
  const found = new Set<number>();
  for (let commits = 0, isDone = false; !isDone; commits++) {
    const backend = new MemoryBackend({ settling: "manual", isPersistent: true });
    const settle = async (times: number): Promise<void> => {
      for (let left = times; left > 0; left--) {
        backend.settle();
        await new Promise(setImmediate);
      }
    };
    const first = fill(new Store({ backend, volume }), "old", 80);
    await settle(3);
    first.flush();
    await settle(3);
    void restore(first, bytes, () => undefined).then(() => (isDone = true));
    await settle(commits);
    backend.crash();
    const second = new Store({ backend, volume });
    found.add(second.appliedIndex);
    const restored = restore(second, bytes, () => assert.ok(backend.sizes().inUseBytes < 1000));
    await settle(30);
    await restored;
    assert.deepEqual(second.range(all), source.range(all));
  }
  assert.deepEqual([...found], [80, 0, 100]);
});

test("a view that a snapshot is sent from is revoked before writes fill the volume, and a backup's view is not", () => {
  const store = fill(
    new Store({ backend: new MemoryBackend(), volume: volumeWith(() => 2 * mebibyte) }),
    "k",
    10,
  );
  const [sent, backup] = [store.snapshot().reread(), store.snapshot()];
  fill(store, "k", 30);
  assert.equal(store.figures().openReads, 2);
  fill(store, "k", 30);
  assert.throws(() => bytesOf(sent), { code: "busy", message: /enlarge the volume/ });
  assert.ok(bytesOf(backup).length > 200_000);
});

test("a view that a snapshot is sent from is revoked when another program has filled the volume", () => {
  let availableBytes = 100 * mebibyte;
  const store = fill(
    new Store({ backend: new MemoryBackend(), volume: volumeWith(() => availableBytes) }),
    "k",
    10,
  );
  const sent = store.snapshot().reread();
  availableBytes = 10_000;
  fill(store, "k", 1);
  assert.throws(() => bytesOf(sent), { code: "busy" });
});

test("writes keep waiting for a view that a snapshot is sent from, long after a normal reader would have finished", () => {
  const delays = [false, true].map((isSent) => {
    const store = fill(new Store({ backend: new MemoryBackend(), quotaBytes: mebibyte }), "k", 10);
    const view = store.snapshot();
    if (isSent) view.reread();
    store.throttle(0);
    fill(store, "k", 70);
    return store.throttle(600_000);
  });
  assert.deepEqual(delays, [null, 50]);
});
