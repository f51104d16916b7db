/**
 * Segments that are too long to be read at once: zeros at the end of an entry are data, and data far past the end
 * of the log is found.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { EntryType, makeEntry } from "@quorate/raft";
import { MemoryDisk } from "../src/index.ts";
import { createStore, directory, entries, isError, logOf, openStore } from "./fixture.ts";

const segmentBytes = 5 * 1024 * 1024;
const path = `${directory}/log-0000000000000001`;

/** A log that ends with such an entry, and was killed; with a mark the last batch is known to have been acknowledged. */
async function makeLog(data: Uint8Array, isMarked: boolean) {
  const disk = new MemoryDisk();
  const store = await createStore(disk, { segmentBytes });
  await store.append({ hardState: { term: 1, vote: 7, commit: 0 }, entries: entries(1, 3, 1) });
  const before = logOf(store);
  await store.append({ hardState: null, entries: [makeEntry(EntryType.normal, 1, 3, data)] });
  if (isMarked) await store.confirm();
  return { disk: disk.fork(), before, whole: logOf(store) };
}

for (const zeroBytes of [0, 1, 500, 100_000, 1024 * 1024, 3_000_000]) {
  test(`an entry of ${zeroBytes} zeros at the end of the log is recovered intact`, async () => {
    const { disk, whole } = await makeLog(new Uint8Array(zeroBytes), false);
    const store = await openStore(disk, { segmentBytes });
    assert.deepEqual(logOf(store), whole);
    assert.deepEqual(store.warnings, []);
    await store.close();
  });
}

test("a torn last write is truncated, or reported as corrupt if it had been acknowledged", async () => {
  for (const isMarked of [true, false]) {
    const { disk, before } = await makeLog(new Uint8Array(3_000_000).fill(1, 2_999_999), isMarked);
    const lastByte = disk.contents(path).lastIndexOf(1);
    disk.tamper(path, { write: new Uint8Array(1), position: lastByte });
    const opening = openStore(disk, { segmentBytes });
    if (isMarked) {
      await assert.rejects(opening, isError("corrupt", { file: "log-0000000000000001" }));
      continue;
    }
    const store = await opening;
    assert.deepEqual(logOf(store), before);
    assert.deepEqual(
      store.warnings.map(({ kind }) => kind),
      ["torn-tail"],
    );
    await store.close();
  }
});

test("a valid batch far past the end of the log is reported as corruption", async () => {
  const { disk } = await makeLog(new Uint8Array(10), false);
  const batch = disk.contents(path).slice(1024, 1536);
  for (const position of [1536, 1024 * 1024, segmentBytes - 512]) {
    const other = disk.fork();
    other.tamper(path, { write: batch, position });
    await assert.rejects(openStore(other, { segmentBytes }), isError("corrupt"), `at ${position}`);
  }
});

test("stray bits far past the end of the log are cleared with a warning", async () => {
  for (const position of [1024 * 1024 - 1, 1024 * 1024, segmentBytes - 1]) {
    const { disk, whole } = await makeLog(new Uint8Array(10), true);
    disk.tamper(path, { write: Uint8Array.of(4), position });
    const store = await openStore(disk, { segmentBytes });
    assert.deepEqual(logOf(store), whole);
    assert.deepEqual(
      store.warnings.map(({ kind }) => kind),
      ["torn-tail"],
    );
    await store.close();
    assert.equal(disk.contents(path)[position], 0);
  }
});

test("recovery, which reuses its buffers, writes the last batch again intact wherever that ends", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk, { segmentBytes });
  // Four batches fill one read exactly.
  const dataOf = (index: number): Uint8Array => new Uint8Array(256 * 1024 - 200).fill(index);
  for (let index = 1; index <= 17; index++) {
    await store.append({ hardState: null, entries: [makeEntry(EntryType.normal, 1, index, dataOf(index))] });
    const killed = disk.fork();
    await (await openStore(killed, { segmentBytes })).close();
    const again = await openStore(killed, { segmentBytes });
    assert.deepEqual(again.storage.entries(index, index + 1, 0), store.storage.entries(index, index + 1, 0));
    await again.close();
  }
  await store.close();
});

test("a batch that is written in several slices is recovered intact, and so is the next batch", async () => {
  const disk = new MemoryDisk();
  const store = await createStore(disk, { segmentBytes, batchBytesMax: 1000 });
  const data = new Uint8Array(Buffer.alloc(2_500_000, "no two slices are equal"));
  const written = [makeEntry(EntryType.normal, 1, 1, data), ...entries(2, 3, 1)];
  for (const entry of written) await store.append({ hardState: null, entries: [entry] });
  const again = await openStore(disk.fork(), { segmentBytes });
  assert.deepEqual(again.warnings, []);
  assert.deepEqual(again.storage.entries(1, 3, segmentBytes), written);
  await again.close();
  await store.close();
});

test("a long torn tail is cleared in writes of at most a mebibyte", async () => {
  const { disk } = await makeLog(new Uint8Array(3_000_000).fill(1, 2_999_000), false);
  const lastByte = disk.contents(path).lastIndexOf(1);
  disk.tamper(path, { write: new Uint8Array(512), position: lastByte - (lastByte % 512) });
  let longest = 0;
  disk.onOperation = (operation) => {
    if (operation.kind === "write" && operation.path === path) longest = Math.max(longest, operation.bytes);
    return null;
  };
  await (await openStore(disk, { segmentBytes })).close();
  assert.equal(longest, 1024 * 1024);
});
