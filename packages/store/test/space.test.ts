/** How much room the state takes in an LMDB file. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { b, text } from "@quorate/testkit/fixtures/store/bytes-of";
import { allRecords } from "@quorate/testkit/fixtures/store/stored-state";
import { randomStream } from "@quorate/testkit/random";
import { MemoryBackend, rangeRequest, type Store } from "../src/index.ts";
import { Driver } from "./driver.ts";
import { openLmdb } from "./temp-folder.ts";

async function commit(store: Store): Promise<void> {
  for (store.flush(); store.flushing || store.pendingEntries > 0; store.flush()) await sleep(1);
}

for (const valueBytes of [4096, 8192, 5000])
  test(`a value of ${valueBytes} bytes needs no extra page for its last bytes`, async (context) => {
    const { backend, close } = openLmdb();
    context.after(close);
    const driver = new Driver({ backend });
    const valueFor = (number: number): string => `${number}`.padEnd(valueBytes - 1, "abc") + (number % 10);
    for (let number = 0; number < 500; number++) driver.put(`k${number}`, valueFor(number));
    await commit(driver.store);
    assert.ok(backend.sizes().inUseBytes < 1.15 * 500 * valueBytes);
    const result = new Driver({ backend }).store.range(rangeRequest({ key: b("k"), rangeEnd: b("l") }));
    assert.ok(result.ok && result.response.kvs.length === 500);
    for (const { key, value } of result.response.kvs)
      assert.equal(text(value), valueFor(Number(text(key).slice(1))));
  });

test("under steady overwrites and compaction, the file stays within twice the live data", async (context) => {
  const { backend, close } = openLmdb();
  context.after(close);
  const driver = new Driver({ backend });
  const { store } = driver;
  const [keys, value] = [5000, "v".repeat(1000)];
  for (let number = 0; number < keys; number++) driver.put(`key/${number}`, value);
  const random = randomStream(1);
  for (let round = 0; round < 30; round++) {
    for (let left = keys / 10; left > 0; left--) driver.put(`key/${random.below(keys)}`, value);
    driver.compact(store.revision);
    while (!store.compactStep()) await commit(store);
    await commit(store);
  }
  const ratio = backend.sizes().totalBytes / (keys * value.length);
  assert.ok(ratio < 2, `${ratio}`);
});

test("the versions that successive compactions leave behind share their blocks", () => {
  const backend = new MemoryBackend();
  const driver = new Driver({ backend });
  for (let round = 0; round < 60; round++) {
    driver.put(`key/${round}`, "superseded");
    driver.put(`key/${round}`, "kept");
    driver.compact(driver.store.revision);
    driver.compactFully();
  }
  driver.store.flush();
  const { length } = allRecords(backend);
  assert.ok(length < 20, `${length} records`);
});
