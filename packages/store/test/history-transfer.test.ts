/** Exporting and importing a history preserves it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { command } from "@quorate/testkit/fixtures/store/arbitrary";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import * as fc from "fast-check";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { type Command, putRequest } from "../src/commands/request.ts";
import { HistoryExport } from "../src/state/history-export.ts";
import { HistoryImport } from "../src/state/history-import.ts";
import { Store } from "../src/store.ts";
import { Driver } from "./driver.ts";
import { feed, snapshotBytes } from "./harness.ts";

const landed = (write: (done: (error: Error | null) => void) => void): Promise<void> =>
  new Promise((resolve, reject) => write((error) => (error === null ? resolve() : reject(error))));

/** The same state as another program would take it over. */
async function transferred(store: Store): Promise<Store> {
  const copy = new MemoryBackend();
  feed(new Store({ backend: copy }), snapshotBytes(store), 70_000);
  const source = new HistoryExport(copy);
  const { place } = source;
  const backend = new MemoryBackend();
  const target = new HistoryImport(backend, place.compactRevision);
  for (const lease of source.leases) target.lease(lease);
  for (const { kv, revision, number, isDeletion } of source.versions()) {
    if (isDeletion) target.delete(kv.key, revision, number);
    else target.put(kv, number);
    await landed((done) => target.settle(done));
  }
  await landed((done) => target.finish(place, done));
  return new Store({ backend });
}

/** Everything that a client can see of a store's past and present. */
function visible(store: Store): unknown {
  const revisions = [];
  for (let at = Math.max(1, store.compactRevision); at <= store.revision; at++)
    revisions.push([at, store.hashKv(at), store.sha256At(at)]);
  const driver = new Driver({ backend: new MemoryBackend() });
  feed(driver.store, snapshotBytes(store), 70_000);
  const watcher = driver.watch("\0", {
    rangeEnd: b("\0"),
    startRevision: Math.max(1, store.compactRevision),
    prevKv: true,
  });
  const leases = store.leases.leases().map((lease) => [lease, store.leases.leaseKeys(lease.id)]);
  return { revisions, leases, events: driver.drain(watcher), applied: store.appliedIndex };
}

async function checkTransfer(commands: readonly Command[]): Promise<void> {
  const driver = new Driver();
  for (const each of commands) driver.apply(each);
  driver.compactFully();
  const other = await transferred(driver.store);
  assert.deepEqual(visible(other), visible(driver.store));
  // And it can be gone on with.
  for (const store of [driver.store, other]) {
    const request = { kind: "compaction", revision: store.revision } as const;
    store.apply([{ index: store.appliedIndex + 1, term: 1, command: request }]);
    while (!store.compactStep());
  }
  assert.deepEqual(other.hashKv(0), driver.store.hashKv(0));
}

test("history import keeps older keys that were live at the compacted revision", async () => {
  const puts = ["old", "older", "at", "later"].map((key) => putRequest({ key: b(key), value: b(key) }));
  await checkTransfer([...puts, { kind: "compaction", revision: 4 }]);
});

test("a random history round-trips through export and import", async () => {
  await fc.assert(
    fc.property(fc.array(command, { minLength: 1, maxLength: 60 }), checkTransfer),
    property(150),
  );
});

test("a revision bump compacts earlier history, and survives export and import", async () => {
  const driver = new Driver();
  driver.put("a", "1");
  driver.put("a", "2");
  driver.store.leap(1000);
  assert.equal(driver.store.revision, 1003);
  assert.deepEqual(driver.range("a", "", { revision: 3 }), { code: "compacted" });
  const other = await transferred(driver.store);
  assert.deepEqual([other.revision, other.compactRevision], [1003, 1003]);
  assert.deepEqual(driver.put("a", "3")["revision"], 1004);
  assert.throws(() => driver.store.leap(0), /revisions to skip must be positive/);
});
