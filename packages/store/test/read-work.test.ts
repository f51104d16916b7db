/** What reads cost, in records of the backend. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { MemoryBackend, rangeRequest, SortOrder } from "../src/index.ts";
import { Driver } from "./driver.ts";
import { watched } from "./watched-backend.ts";

const keyOf = (number: number): string => `key/${String(number).padStart(6, "0")}`;

function watchedStore(cachedBlocks: number) {
  const watch = watched(new MemoryBackend());
  const driver = new Driver({ backend: watch.backend, tuning: { cachedBlocks, blockBytes: 500 } });
  const recordsOf = (read: () => void): number => {
    driver.store.flush();
    const before = watch.passed;
    read();
    return watch.passed - before;
  };
  return { driver, recordsOf };
}

/** The records that one of three members reads for its pages of a list, after half of the keys were written again. */
function pagingRecords(keys: number, sortOrder: number): number {
  const { driver, recordsOf } = watchedStore(1);
  for (let number = 0; number < keys; number++) driver.put(keyOf(number), "old");
  const { revision } = driver.store;
  for (let number = 0; number < keys; number += 2) driver.put(keyOf((number * 7919) % keys), "new");
  return recordsOf(() => {
    for (let left = keys; left > 0; left -= 300) {
      const low = sortOrder === SortOrder.ascend ? keys - left : 0;
      const range = { key: b(keyOf(low)), rangeEnd: b(keyOf(low + left)) };
      const page = driver.store.range(rangeRequest({ ...range, revision, sortOrder, limit: 100 }));
      assert.partialDeepStrictEqual(page, { response: { count: left } });
    }
  });
}

for (const order of ["ascend", "descend"] as const)
  test(`paging at an old revision (${order}): the work is linear in the number of keys`, () => {
    const [small, large] = [pagingRecords(4000, SortOrder[order]), pagingRecords(16_000, SortOrder[order])];
    assert.ok(large < 5 * small, `${small} and ${large} records`);
  });

test("a list of keys with long histories reads few blocks, once the history has been searched", () => {
  const { driver, recordsOf } = watchedStore(2048);
  for (let version = 0; version < 15_000; version++) driver.put(keyOf(version % 50), `${version}`);
  const listAt = (revision: number) => assert.equal(driver.keys("key/", "key0", { revision }).length, 50);
  recordsOf(() => listAt(5000));
  assert.ok(recordsOf(() => listAt(5000)) < 10);
  assert.ok(recordsOf(() => listAt(5100)) < 50);
});
