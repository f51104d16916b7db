/** What a pinned view may keep from being reused: pages of the file, and memory of the write buffer. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { PinnedViews } from "../src/backend/pinned-views.ts";
import { WriteBuffer } from "../src/backend/write-buffer.ts";
import { rangeRequest, SortTarget, type Store } from "../src/index.ts";
import { runJob } from "../src/steps.ts";
import { Driver } from "./driver.ts";
import { openLmdb } from "./temp-folder.ts";

const mebibyte = 1024 * 1024;

async function commit(store: Store): Promise<void> {
  for (store.flush(); store.flushing || store.pendingEntries > 0; store.flush()) await sleep(1);
}

function readAll(reader: { next(): Uint8Array | null }): void {
  while (reader.next() !== null);
}

/** Each starts to read, and returns a function that reads the rest. */
const holders: Record<string, (store: Store) => () => unknown> = {
  "a portable snapshot": (store) => {
    const reader = store.snapshot();
    reader.next();
    return () => readAll(reader);
  },
  "a native snapshot, which has a cursor open": (store) => {
    const reader = store.snapshot({ isNative: true });
    reader.next();
    return () => readAll(reader);
  },
  "a hash": (store) => {
    const job = store.startKvHash(0);
    return () => job.ok && runJob(job.response);
  },
  "a long read": (store) => {
    const job = store.startRange(
      rangeRequest({ key: b("k"), rangeEnd: b("l"), sortTarget: SortTarget.value }),
    );
    return () => job !== null && runJob(job);
  },
};

for (const [name, hold] of Object.entries(holders)) {
  test(`${name} loses its view at twice the quota, however often it is retried`, async (context) => {
    const { backend, close } = openLmdb();
    context.after(close);
    const quotaBytes = 4 * mebibyte;
    const driver = new Driver({ backend, quotaBytes, tuning: { stepReads: 10 } });
    const { store } = driver;
    let puts = 0;
    const overwrite = async (): Promise<void> => {
      for (let left = 20; left > 0; left--) driver.put(`k${puts++ % 100}`, "v".repeat(20_000));
      driver.compact(store.revision);
      while (!store.compactStep());
      await commit(store);
    };
    while (puts < 100) await overwrite();
    for (let attempt = 0; attempt < 5; attempt++) {
      const readRest = hold(store);
      for (let round = 0; round < 20; round++) await overwrite();
      const { totalBytes } = backend.sizes();
      assert.ok(totalBytes < 2.4 * quotaBytes, `the file has ${totalBytes} bytes`);
      assert.equal(store.figures().openReads, 0);
      assert.throws(readRest, { code: "busy", message: /8 MiB.*--quota-backend-bytes/ });
    }
  });
}

test("the pages that small commits copy count against a view", async (context) => {
  const { backend, close } = openLmdb();
  context.after(close);
  const driver = new Driver({ backend, quotaBytes: mebibyte });
  const reader = driver.store.snapshot();
  for (let round = 0; round < 400; round++) {
    driver.put("key");
    await commit(driver.store);
  }
  assert.ok(backend.sizes().totalBytes < 2.5 * mebibyte, `${backend.sizes().totalBytes}`);
  reader.close();
});

test("views that keep too much of the write buffer alive are closed, the least recently read first", () => {
  const driver = new Driver({ tuning: { pinnedBytes: 2.5 * mebibyte } });
  const { store } = driver;
  const pinAndCommit = (count: number) => {
    for (let key = 0; key < 10; key++) driver.put(`k${key}`, "v".repeat(100_000));
    const readers = Array.from({ length: count }, () => store.snapshot());
    store.flush();
    return readers;
  };
  const [busy = assert.fail()] = pinAndCommit(1);
  const idle = pinAndCommit(3);
  assert.equal(store.figures().openReads, 4, "views of the same commit share its memory");
  busy.next();
  const [latest = assert.fail()] = pinAndCommit(1);
  for (const reader of idle) assert.throws(() => readAll(reader), { code: "busy", message: /memory/ });
  readAll(busy);
  readAll(latest);
});

test("a closed cursor of a pinned view returns no more entries", () => {
  const buffer = new WriteBuffer(new MemoryBackend());
  for (const key of ["a", "b"]) buffer.put(b(key), b("v"));
  const view = buffer.pin();
  const cursor = view.cursor(b("a"), null, false);
  assert.equal(cursor.next(), true);
  cursor.close();
  assert.equal(cursor.next(), false);
  view.close();
});

test("a view frees a cursor that has reached its end, and all cursors when it is revoked", async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc") as () => void;
  const isFreed = async (reference: WeakRef<object>): Promise<boolean> => {
    // A weak reference keeps its target alive until the current task ends.
    await sleep(0);
    collectGarbage();
    return reference.deref() === undefined;
  };
  const views = new PinnedViews();
  views.fileBytesMax = mebibyte;
  const view = views.add(new MemoryBackend(), []);
  const openCursor = (isRead: boolean): WeakRef<object> => {
    const cursor = view.cursor(b("a"), null, false);
    if (isRead) assert.equal(cursor.next(), false);
    return new WeakRef(cursor);
  };
  assert.ok(await isFreed(openCursor(true)), "at its end");
  const unread = openCursor(false);
  views.beforeCommit(10 * mebibyte);
  assert.ok(await isFreed(unread), "after the revocation");
  assert.throws(() => view.get(b("a")), { code: "busy" });
});

test("a pinned view and the current state each read their own version of a compacted block", () => {
  const driver = new Driver({ tuning: { blockBytes: 400 } });
  for (let at = 0; at < 60; at++) driver.put(`k${Math.floor(at / 2)}`, `value ${at}`);
  const { store } = driver;
  store.flush();
  const [hash, job, first] = [store.hashKv(0), store.startKvHash(0), driver.range("k1")];
  assert.ok(hash.ok && job.ok);
  driver.compact(store.revision);
  driver.compactFully();
  while (!job.response.step(1)) assert.deepEqual(driver.range("k1"), first);
  assert.deepEqual(job.response.result(), hash.response);
  job.response.close();
});
