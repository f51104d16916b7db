/**
 * State format 4 and snapshot format 2 as they were first written. `formats/state-4.qsnp` is the native snapshot of `recorded()`, which
 * contains the stored records unchanged. Do not record it again.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { allRecords } from "@quorate/testkit/fixtures/store/stored-state";
import { MemoryBackend, Store } from "../src/index.ts";
import { Table } from "../src/keys/key-layout.ts";
import { Driver } from "./driver.ts";
import { feed, snapshotBytes } from "./harness.ts";

function recorded(): Store {
  const driver = new Driver({
    tuning: { blockBytes: 400, pageRows: 4, inlineValueBytes: 30, blockDeltaEntries: 8 },
  });
  driver.grant(9n);
  for (let at = 0; at < 700; at++) {
    driver.put(
      at % 3 === 0 ? `key/${(at * 7) % 120}` : "busy",
      `${at}`.repeat(at % 14),
      at % 9 === 0 ? 9n : 0n,
    );
    if (at % 50 === 0) driver.delete(`key/${at % 7}`, `key/${at % 7}3`);
    if (at === 100) driver.compact(driver.store.revision);
  }
  driver.store.setSidecar("members", b("a"));
  return driver.store;
}

test("a state in format 4 opens with all its data", () => {
  const backend = new MemoryBackend();
  feed(new Store({ backend }), readFileSync(new URL("formats/state-4.qsnp", import.meta.url)), 4096);
  const tables = new Set(allRecords(backend).map(({ key }) => key[1]));
  for (let table = Table.header; table <= Table.values; table++)
    assert.ok(tables.has(table), `table ${table}`);
  const [store, expected] = [new Store({ backend }), recorded()];
  assert.deepEqual(snapshotBytes(store), snapshotBytes(expected));
  for (let revision = store.compactRevision; revision <= store.revision; revision += 37)
    assert.deepEqual(store.sha256At(revision), expected.sha256At(revision));
});
