/** States of the formats 1 to 3 are migrated when they are opened. `tests/compatibility/released.test.ts` opens real ones. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { allRecords, earlierFormat } from "@quorate/testkit/fixtures/store/stored-state";
import { changesOf } from "../src/backend/backend.ts";
import { type MemoryBackend, migrateState, putRequest, Store, type StoreEvent } from "../src/index.ts";
import { Table } from "../src/keys/key-layout.ts";
import { storageTuning } from "../src/keys/storage-tuning.ts";
import { Migration } from "../src/state/migration.ts";
import { Driver } from "./driver.ts";
import { snapshotBytes } from "./harness.ts";
import { openLmdb } from "./temp-folder.ts";

const tuning = { blockBytes: 200, pageRows: 4, blockDeltaEntries: 4, deltaEntries: 20 };

/** Has keys from before, at and after its compacted revision, some of them deleted, leased or superseded. */
function original(): Driver {
  const driver = new Driver();
  driver.grant(5n);
  for (let at = 0; at < 300; at++) {
    driver.put(`k${(at * 7) % 90}`, `v${at}`, at % 10 === 0 ? 5n : 0n);
    if (at % 11 === 0) driver.delete(`k${at % 9}`, `k${at % 9}5`);
    if (at === 220) driver.compact(driver.store.revision);
  }
  driver.store.setSidecar("members", b("a, b"));
  return driver;
}

function assertSame(store: Store, expected: Store): void {
  assert.deepEqual(snapshotBytes(store), snapshotBytes(expected));
  for (let revision = store.compactRevision; revision <= store.revision; revision += 5)
    assert.deepEqual(store.hashKv(revision), expected.hashKv(revision));
}

function migrateSome(backend: MemoryBackend, steps: number): Migration {
  const migration = new Migration(backend, 1, storageTuning(tuning));
  for (let left = steps; left > 0 && !migration.step(15); left--) migration.buffer.commitNow();
  return migration;
}

test("a migration continues where it was interrupted, at any commit", () => {
  const { store: expected } = original();
  for (let steps = 0, isLast = false; !isLast; steps++) {
    const backend = earlierFormat(expected);
    const before = allRecords(backend);
    const interrupted = migrateSome(backend, steps);
    isLast = interrupted.doneRecords === interrupted.countRecords();
    assert.deepEqual(
      allRecords(backend).slice(0, before.length),
      before,
      "the earlier release can still open it",
    );
    const events: StoreEvent[] = [];
    assertSame(new Store({ backend, tuning, sink: (event) => events.push(event) }), expected);
    const [begun] = events;
    assert.ok(begun?.kind === "migration" && begun.doneRecords > 0 === steps > 0);
    assertSame(new Store({ backend, sink: () => assert.fail("it is migrated once") }), expected);
  }
});

test("a migration starts again if the earlier release has run in between", () => {
  const driver = original();
  const backend = earlierFormat(driver.store);
  migrateSome(backend, 6);
  driver.put("k0", "written by the earlier release");
  earlierFormat(driver.store, backend);
  assertSame(new Store({ backend }), driver.store);
});

test("the earlier layout is deleted in the background, and does not count against the quota meanwhile", () => {
  const backend = earlierFormat(original().store);
  const quotaBytes = backend.sizes().inUseBytes;
  const store = new Store({ backend, quotaBytes });
  assert.ok(backend.sizes().inUseBytes > quotaBytes);
  assert.equal(store.quotaRefusal(putRequest({ key: b("new") })), null);
  while (!store.compactStep(50)) store.flush();
  store.flush();
  assert.ok(allRecords(backend).every(({ key }) => key[0] !== 1));
});

test("a state whose tables contradict each other is not migrated", () => {
  const expected = original().store;
  for (const table of [Table.current, Table.changes]) {
    const backend = earlierFormat(expected);
    const last = allRecords(backend).findLast(({ key }) => key[1] === table) ?? assert.fail();
    backend.commitNow(changesOf([{ key: last.key, value: null }]));
    assert.throws(() => new Store({ backend }), { code: "corrupt" });
  }
});

test("a state can be inspected without being migrated", () => {
  const expected = original().store;
  const backend = earlierFormat(expected);
  const before = allRecords(backend);
  const store = new Store({ backend, skipsMigration: true });
  assert.deepEqual([store.appliedIndex, store.sidecar("members")], [expected.appliedIndex, b("a, b")]);
  assert.deepEqual(allRecords(backend), before);
});

test("migrateState converts an LMDB file and reports its progress", async (context) => {
  const { backend, close } = openLmdb();
  context.after(close);
  const expected = original().store;
  earlierFormat(expected, backend);
  const steps: string[] = [];
  const { promise, resolve } = Promise.withResolvers();
  migrateState(backend, (event) => event.kind === "migration" && steps.push(event.step), resolve);
  assert.equal(await promise, null);
  assert.deepEqual(steps, ["begun", "done"]);
  assertSame(new Store({ backend }), expected);
});
