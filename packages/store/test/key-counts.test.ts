import assert from "node:assert/strict";
import { test } from "node:test";
import {
  deleteRangeRequest,
  MemoryBackend,
  putRequest,
  rangeRequest,
  SortOrder,
  Store,
  type StoreEntry,
} from "../src/index.ts";
import { watched } from "./watched-backend.ts";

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

test("a count of very many keys scans few of them, also after a restart", () => {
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
  assert.ok(watch.passed < 10, `${watch.passed} records were read`);
  const reopened = new Store({ backend });
  while (!reopened.compactStep());
  watch.passed = 0;
  assert.equal(count(reopened), 30_000);
  assert.ok(watch.passed < 10, `${watch.passed} records were read after the restart`);
  const command = deleteRangeRequest({ key: text.encode("key/01"), rangeEnd: text.encode("key/02") });
  reopened.apply([{ index: 30_001, term: 1, command }]);
  assert.equal(count(reopened), 20_000);
  assert.equal(count(reopened, { ...all, revision: reopened.revision - 1 }), 30_000);
});

test("a read after a large uncommitted delete scans few of the deleted keys", () => {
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
    assert.ok(watch.passed < 20, `${watch.passed} records were read`);
  }
});
