import assert from "node:assert/strict";
import { test } from "node:test";
import { compareBytes } from "@quorate/bytes";
import fc from "fast-check";
import { WriteBuffer } from "../src/backend/write-buffer.ts";
import {
  deleteRangeRequest,
  MemoryBackend,
  putRequest,
  rangeRequest,
  SortOrder,
  Store,
  type StoreEntry,
} from "../src/index.ts";
import { KeyCounts, type KeyPart } from "../src/keys/key-counts.ts";
import { property } from "./property-options.ts";
import { watched } from "./watched-backend.ts";

const low = Uint8Array.of(2);
const end = Uint8Array.of(3);
const key = fc.uint8Array({ minLength: 1, maxLength: 2 }).map((bytes) => Uint8Array.of(2, ...bytes));
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant("put" as const), key }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("delete" as const), key }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("extend" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("tidy" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("commit" as const) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("count" as const), from: key, to: key }) },
);

function keysIn(buffer: WriteBuffer, from: Uint8Array, to: Uint8Array, reverse: boolean): string[] {
  const keys: string[] = [];
  const cursor = buffer.cursor(from, to, reverse);
  while (cursor.next()) keys.push(String(cursor.key));
  cursor.close();
  return keys;
}

/** The same, part by part. */
function occupiedKeys(buffer: WriteBuffer, counts: KeyCounts, range: KeyPart, reverse: boolean): string[] {
  const keys: string[] = [];
  for (let rest = range; ; ) {
    const part = counts.occupied(rest.low, rest.high, reverse);
    if (part === null) return keys;
    assert.ok(compareBytes(part.low, part.high) < 0);
    keys.push(...keysIn(buffer, part.low, part.high, reverse));
    rest = reverse ? { low: rest.low, high: part.low } : { low: part.high, high: rest.high };
  }
}

test("counts and parts with keys are those of a walk, whatever was written, committed, divided and joined", () => {
  fc.assert(
    fc.property(fc.uniqueArray(key, { selector: String, maxLength: 60 }), fc.array(step), (before, steps) => {
      const buffer = new WriteBuffer(new MemoryBackend());
      for (const there of before) buffer.put(there, low);
      buffer.commit(() => undefined);
      const counts = new KeyCounts(buffer, low, end, 4);
      for (const one of steps) {
        if (one.kind === "extend") counts.extend(2);
        else if (one.kind === "tidy") counts.tidy();
        else if (one.kind === "commit") buffer.commit(() => undefined);
        else if (one.kind === "count") {
          const [from, to] = compareBytes(one.from, one.to) <= 0 ? [one.from, one.to] : [one.to, one.from];
          assert.equal(counts.count(from, to), buffer.count(from, to));
          for (const reverse of [false, true]) {
            const found = occupiedKeys(buffer, counts, { low: from, high: to }, reverse);
            assert.deepEqual(found, keysIn(buffer, from, to, reverse));
          }
        } else if (one.kind === "put") {
          const isNew = buffer.get(one.key) === undefined;
          buffer.put(one.key, low);
          if (isNew) counts.add(one.key);
        } else if (buffer.get(one.key) !== undefined) {
          buffer.delete(one.key);
          counts.remove(one.key);
        }
        assert.equal(counts.count(low, end), buffer.count(low, end));
      }
    }),
    property(500),
  );
});

const text = new TextEncoder();
const all = rangeRequest({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), countOnly: true });

function putKeys(store: Store, from: number, to: number): void {
  const entries: StoreEntry[] = [];
  for (let at = from; at < to; at++) {
    const command = putRequest({ key: text.encode(`key/${String(at).padStart(6, "0")}`) });
    entries.push({ index: at + 1, term: 1, command });
  }
  store.apply(entries);
}

function count(store: Store, request = all): number {
  const result = store.range(request);
  assert.ok(result.ok);
  return result.response.count;
}

test("a count of very many keys walks over few of them, also after a restart", () => {
  const watch = watched(new MemoryBackend({ isPersistent: true }));
  const { backend } = watch;
  const store = new Store({ backend });
  putKeys(store, 0, 30_000);
  store.flush();
  watch.passed = 0;
  assert.equal(count(store), 30_000);
  assert.equal(
    count(store, { ...all, key: text.encode("key/000100"), rangeEnd: text.encode("key/029900") }),
    29_800,
  );
  assert.ok(watch.passed < 10_000, `${watch.passed} entries were passed`);
  const reopened = new Store({ backend });
  while (!reopened.compactStep());
  watch.passed = 0;
  assert.equal(count(reopened), 30_000);
  assert.ok(watch.passed < 10_000, `${watch.passed} entries were passed after the restart`);
  const command = deleteRangeRequest({ key: text.encode("key/01"), rangeEnd: text.encode("key/02") });
  reopened.apply([{ index: 30_001, term: 1, command }]);
  assert.equal(count(reopened), 20_000);
  assert.equal(count(reopened, { ...all, revision: reopened.revision - 1 }), 30_000);
});

test("a read behind a large delete passes over few of the keys that are gone, before that is committed", () => {
  const watch = watched(new MemoryBackend({ isPersistent: true }));
  const store = new Store({ backend: watch.backend });
  store.entrust({ beforeFlush: () => undefined, flushEnded: () => undefined });
  putKeys(store, 0, 30_000);
  store.flush();
  const command = deleteRangeRequest({ key: text.encode("key/001000"), rangeEnd: text.encode("key/029000") });
  store.apply([{ index: 30_001, term: 1, command }]);
  for (const sortOrder of [SortOrder.ascend, SortOrder.descend]) {
    const read = { ...all, key: text.encode("key/000900"), countOnly: false, limit: 150, sortOrder };
    watch.passed = 0;
    const result = store.range(read);
    assert.ok(result.ok);
    assert.deepEqual([result.response.kvs.length, result.response.count], [150, 1100]);
    assert.ok(watch.passed < 5000, `${watch.passed} entries were passed`);
  }
});
