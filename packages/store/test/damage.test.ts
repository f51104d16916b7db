/** Whatever happens to one stored record, the store returns the right data or fails with a typed error. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { equalBytes } from "@quorate/foundation/bytes";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { allRecords, replaceText } from "@quorate/testkit/fixtures/store/stored-state";
import { type BackendView, changesOf } from "../src/backend/backend.ts";
import { checkedCursor } from "../src/backend/checked-records.ts";
import { WriteBuffer } from "../src/backend/write-buffer.ts";
import { MemoryBackend, rangeRequest, Store, StoreError } from "../src/index.ts";
import { AuthDriver } from "./auth-driver.ts";
import { Driver } from "./driver.ts";
import { snapshotBytes } from "./harness.ts";
import { plain } from "./plain.ts";

const tuning = { blockBytes: 120, pageRows: 3, inlineValueBytes: 10, blockDeltaEntries: 4 };
const keys = Array.from({ length: 24 }, (_, at) => `account/${at}`);

function storedRecords() {
  const backend = new MemoryBackend();
  const auth = new AuthDriver({ backend, tuning });
  auth.addUserWith("user", [[2, "a", "b"]]);
  auth.store.flush();
  const driver = new Driver({ backend, tuning });
  for (const id of [1n, 2n, 3n]) driver.grant(id);
  for (const [at, key] of [...keys, ...keys.slice(5, 12)].entries())
    driver.put(key, `balance=${"0".repeat(at % 5)}`, BigInt(at % 4));
  driver.delete("account/2", "account/3");
  driver.store.setSidecar("members", b("a, b, c"));
  driver.store.flush();
  return allRecords(backend);
}

/** Each read by itself, so that the failure of one does not hide a wrong result of another. */
const reads: readonly ((store: Store) => unknown)[] = [
  ...keys.map((key) => (store: Store) => store.range(rangeRequest({ key: b(key) }))),
  (store) => store.range(rangeRequest({ key: b("a"), rangeEnd: b("b"), revision: 20 })),
  ...["a", "account/15", "account/4"].map(
    (key) => (store: Store) =>
      store.range(rangeRequest({ key: b(key), rangeEnd: b("b"), revision: 20, limit: 2 })),
  ),
  (store) => store.range(rangeRequest({ key: b("a"), rangeEnd: b("b"), countOnly: true })),
  (store) => [store.leases.leases(), store.auth.users(), store.auth.roles(), store.revision],
  (store) => store.leases.leaseKeys(2n),
  (store) => store.sidecar("members"),
  (store) => store.hashKv(0),
  (store) => snapshotBytes(store).subarray(-32),
];

function orFailure<Value>(read: () => Value): Value | "failed" {
  try {
    return read();
  } catch (error) {
    if (error instanceof StoreError && (error.code === "corrupt" || error.code === "format")) return "failed";
    throw error;
  }
}

function resultsOf(records: ReturnType<typeof storedRecords>): unknown[] {
  const backend = new MemoryBackend();
  backend.commitNow(changesOf(records));
  const store = orFailure(() => new Store({ backend, tuning }));
  return reads.map((read) => (store === "failed" ? store : orFailure(() => plain(read(store)))));
}

const records = storedRecords();
const right = resultsOf(records);

function assertDetected(damaged: typeof records, what: string): void {
  const results = resultsOf(damaged);
  for (const [at, result] of results.entries())
    if (result !== "failed") assert.deepEqual(result, right[at], `${what}, read ${at}`);
  assert.ok(results.includes("failed"), `${what} went unnoticed`);
}

function flipped(bytes: Uint8Array, bit: number): Uint8Array {
  return bytes.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte));
}

test("a flipped bit in any value is detected", () => {
  assert.ok(!right.includes("failed"));
  for (const [at, { key, value }] of records.entries())
    for (let bit = at % 8; bit < value.length * 8; bit += bit < 16 ? 1 : 61)
      assertDetected(records.with(at, { key, value: flipped(value, bit) }), `bit ${bit} of ${key.join()}`);
});

test("a flipped bit in any record's key is detected, and never looks like a key that does not exist", () => {
  for (const [at, { key, value }] of records.entries())
    for (let bit = at % 8; bit < key.length * 8; bit += 7)
      assertDetected(
        records.with(at, { key: flipped(key, bit), value }),
        `bit ${bit} of the key ${key.join()}`,
      );
});

test("a missing record is detected", () => {
  for (const [at, { key }] of records.entries()) assertDetected(records.toSpliced(at, 1), `no ${key.join()}`);
});

test("a native snapshot does not pass a damaged record on", () => {
  const backend = new MemoryBackend();
  backend.commitNow(changesOf(records));
  const store = new Store({ backend, tuning });
  const { key, value } = records.at(-1) ?? assert.fail();
  backend.commitNow(changesOf([{ key, value: flipped(value, 3) }]));
  assert.throws(() => snapshotBytes(store, true), {
    code: "corrupt",
    message: /replace it or restore a backup/,
  });
});

/** A backend in which a damaged page number makes scans show the record before `at` twice, and miss the one at `at`. */
function misdirected(at: number): MemoryBackend {
  const backend = new MemoryBackend();
  backend.commitNow(changesOf(records));
  const [repeated, missed] = [records[at - 1] ?? assert.fail(), records[at] ?? assert.fail()];
  const misdirect = (view: BackendView): void => {
    const open = view.cursor.bind(view);
    view.cursor = (...range) => {
      const cursor = open(...range);
      const shown = () => (cursor.key && equalBytes(cursor.key, missed.key) ? repeated : cursor);
      return {
        next: () => cursor.next(),
        skipDeleted: () => cursor.skipDeleted(),
        close: () => cursor.close(),
        get key() {
          return shown().key;
        },
        get value() {
          return shown().value;
        },
      };
    };
  };
  const pin = backend.pin.bind(backend);
  backend.pin = () => {
    const view = pin();
    misdirect(view);
    return view;
  };
  misdirect(backend);
  return backend;
}

test("a scan that repeats one record in place of the next gives no wrong result and no snapshot", () => {
  for (let at = 1; at < records.length; at++) {
    if (records[at]?.key[1] !== records[at - 1]?.key[1]) continue;
    const store = orFailure(() => new Store({ backend: misdirected(at), tuning }));
    if (store === "failed") continue;
    for (const [number, read] of reads.entries()) {
      const result: unknown = orFailure((): unknown => plain(read(store)));
      if (result !== "failed") assert.deepEqual(result, right[number], `record ${at}, read ${number}`);
    }
    assert.throws(() => snapshotBytes(store, true), { code: "corrupt" }, `record ${at}`);
  }
});

test("a scrub finds a flipped bit in any record, and passes an intact store while it changes", () => {
  for (const [at, { key, value }] of records.entries()) {
    const backend = new MemoryBackend();
    backend.commitNow(changesOf(records));
    const store = new Store({ backend, tuning });
    backend.commitNow(changesOf([{ key, value: flipped(value, at % 32) }]));
    assert.throws(() => [...store.scrub()], { code: "corrupt" }, key.join());
  }
  const driver = new Driver({ tuning });
  for (let number = 0; number < 1500; number++) driver.put(`key/${number}`, "a value that is stored apart");
  let steps = 0;
  for (const bytes of driver.store.scrub()) driver.put(`key/${steps++}`, String(bytes));
  assert.ok(steps > 3);
});

test("a compaction that meets a damaged block neither fails nor delays the writes", () => {
  const backend = new MemoryBackend();
  const tuning = { blockBytes: 100, compactionBatch: 1 };
  const first = new Driver({ backend, tuning });
  for (let number = 0; number < 50; number++) first.put("key", number === 0 ? "the first" : "a later one");
  first.store.flush();
  const events: string[] = [];
  const driver = new Driver({
    backend,
    tuning: { ...tuning, cachedBlocks: 1 },
    sink: ({ kind }) => events.push(kind),
  });
  assert.ok(replaceText(backend, "the first", "THE FIRST", { fixesChecksums: false }));
  driver.compact(driver.store.revision);
  const delays = Array.from({ length: 20 }, () => {
    driver.put("other", "v".repeat(1000));
    return driver.store.throttle(0);
  });
  assert.deepEqual(events, ["compacted", "damaged"]);
  assert.deepEqual(
    delays.filter((delay) => delay !== null),
    [0],
  );
});

test("a scrub reports the bytes that it reads, and reads few long values in one step", () => {
  const driver = new Driver();
  for (let number = 0; number < 10; number++) driver.put(`key/${number}`, "v".repeat(100_000));
  driver.store.flush();
  const steps = [...driver.store.scrub()];
  assert.ok(steps.reduce((sum, bytes) => sum + bytes) >= 1_000_000, steps.join());
  assert.ok(Math.max(...steps) < 400_000, steps.join());
});

test("a cursor is closed when it reaches a damaged record", () => {
  const backend = new MemoryBackend();
  backend.commitNow(changesOf(records.map(({ key, value }) => ({ key, value: flipped(value, 0) }))));
  const view = new WriteBuffer(backend).pin();
  const cursor = view.cursor(Uint8Array.of(1), null, false);
  assert.throws(() => checkedCursor(cursor).next(), { code: "corrupt" });
  assert.equal(cursor.next(), false);
  view.close();
});
