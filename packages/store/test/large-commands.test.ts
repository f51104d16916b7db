import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Command,
  compare,
  deleteRangeRequest,
  MemoryBackend,
  type Outcome,
  putRequest,
  rangeRequest,
  Store,
  txnRequest,
  type WatchBatch,
} from "../src/index.ts";
import { Driver } from "./driver.ts";

const text = new TextEncoder();
const keys = 5000;
const leaseId = 7n;
const all = rangeRequest({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), countOnly: true });
const allKeys = { key: text.encode("key/"), rangeEnd: text.encode("key0") };

/** A store in which every second key hangs on a lease. */
function fullStore(backend = new MemoryBackend({ isPersistent: true })): Store {
  const store = new Store({ backend });
  const commands: Command[] = [{ kind: "lease-grant", id: leaseId, ttlSeconds: 60 }];
  for (let at = 0; at < keys; at++) {
    const key = text.encode(`key/${String(at).padStart(5, "0")}`);
    commands.push(putRequest({ key, value: text.encode(String(at)), lease: at % 2 === 0 ? leaseId : 0n }));
  }
  store.apply(commands.map((command, at) => ({ index: at + 1, term: 1, command })));
  return store;
}

function count(store: Store): number {
  const result = store.range(all);
  assert.ok(result.ok);
  return result.response.count;
}

/** Everything that can be seen of a state. */
function look(store: Store): unknown {
  const { revision, applyDigest, appliedIndex } = store;
  const leaseKeys = store.leases.leaseKeys(leaseId).length;
  const live = store.sha256At(0);
  return { revision, applyDigest, appliedIndex, leaseKeys, count: count(store), hash: store.hashKv(0), live };
}

/** Long enough to be written in parts. */
const longValue = new Uint8Array(9_000_000).fill(7);

const large: readonly (readonly [string, Command])[] = [
  ["a delete of very many keys", deleteRangeRequest({ ...allKeys, prevKv: true })],
  ["the revocation of a lease with very many keys", { kind: "lease-revoke", id: leaseId }],
  [
    "a transaction with very many keys",
    txnRequest({
      compare: [compare({ ...allKeys, result: 1 })],
      success: [
        putRequest({ key: text.encode("other"), value: text.encode("1") }),
        deleteRangeRequest({ key: text.encode("key/01"), rangeEnd: text.encode("key/04") }),
        rangeRequest({ ...allKeys, limit: 3 }),
        putRequest({ key: text.encode("zzz") }),
      ],
    }),
  ],
  [
    "a put of a very long value",
    putRequest({ key: text.encode("key/00002"), value: longValue, prevKv: true, ignoreLease: true }),
  ],
  [
    "a transaction with a very long value",
    txnRequest({
      success: [
        putRequest({ key: text.encode("key/00001") }),
        putRequest({ key: text.encode("key/00002"), value: longValue }),
      ],
    }),
  ],
];

for (const [name, command] of large) {
  test(`${name} is applied in parts, appears atomically, and matches a single-step apply`, () => {
    const expected = fullStore();
    const inOneGo = expected.applyEntry({ index: keys + 2, term: 1, command });
    const backend = new MemoryBackend({ isPersistent: true });
    const store = fullStore(backend);
    const events: WatchBatch[] = [];
    const begun = store.watches.watch({
      ...{ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), startRevision: 0 },
      ...{ noPut: false, noDelete: false, prevKv: true },
    });
    assert.ok(begun.ok);
    const before = look(store);
    let parts = 1;
    let late: typeof begun | null = null;
    let outcome: Outcome | null = null;
    for (;;) {
      outcome = store.applyPart({ index: keys + 2, term: 1, command });
      if (outcome !== null) break;
      parts++;
      assert.deepEqual(look(store), before);
      assert.equal(store.watches.poll(begun.watcher), null);
      store.flush();
      assert.deepEqual(look(new Store({ backend })), before);
      if (late === null) {
        const another = store.watches.watch(begun.watcher.request);
        assert.ok(another.ok);
        late = another;
      }
    }
    assert.ok(parts > 2, `${parts} parts`);
    assert.deepEqual(outcome, inOneGo);
    assert.deepEqual(look(store), look(expected));
    for (const { watcher } of [begun, late ?? begun]) {
      // Who lags reads so many changes in several calls.
      let batch = store.watches.poll(watcher);
      while (batch === null && store.watches.takeReady().includes(watcher))
        batch = store.watches.poll(watcher);
      assert.ok(batch?.kind === "events");
      events.push(batch);
      assert.equal(batch.groups.length, 1);
    }
    assert.deepEqual(events[0], events[1]);
    store.flush();
    assert.deepEqual(look(new Store({ backend })), look(expected));
  });
}

for (const [name, command] of [
  ["a delete", deleteRangeRequest({ ...allKeys, prevKv: true })],
  ["the revocation of a lease", { kind: "lease-revoke", id: leaseId }],
] as const) {
  test(`${name} with few keys, but long values, is applied in parts as well`, () => {
    const [inOneGo, inParts] = [true, false].map(() => {
      const store = new Store({ backend: new MemoryBackend() });
      const value = longValue.subarray(0, 700_000);
      const commands: Command[] = [{ kind: "lease-grant", id: leaseId, ttlSeconds: 60 }];
      for (let at = 0; at < 12; at++)
        commands.push(putRequest({ key: text.encode(`key/${at}`), value, lease: leaseId }));
      store.apply(commands.map((put, at) => ({ index: at + 1, term: 1, command: put })));
      return store;
    }) as [Store, Store];
    const entry = { index: 14, term: 1, command };
    const expected = inOneGo.applyEntry(entry);
    let parts = 1;
    let outcome = inParts.applyPart(entry);
    for (; outcome === null; parts++) outcome = inParts.applyPart(entry);
    assert.ok(parts > 3, `${parts} parts`);
    assert.deepEqual(outcome, expected);
    assert.deepEqual(look(inParts), look(inOneGo));
  });
}

test("a command that was half applied when a member stopped is applied again from the log", () => {
  const backend = new MemoryBackend({ isPersistent: true });
  const store = fullStore(backend);
  store.flush();
  const entry = { index: keys + 2, term: 1, command: deleteRangeRequest(allKeys) };
  assert.equal(store.applyPart(entry), null);
  store.flush();
  const reopened = new Store({ backend });
  assert.equal(reopened.appliedIndex, keys + 1);
  assert.equal(count(reopened), keys);
  reopened.applyEntry(entry);
  const expected = fullStore();
  expected.applyEntry(entry);
  assert.deepEqual(look(reopened), look(expected));
});

test("a lease's keys are listed in parts, from a consistent view", () => {
  const store = fullStore();
  const expected = store.leases.leaseKeys(leaseId);
  const job = store.startLeaseKeys(leaseId);
  let parts = 1;
  for (; !job.step(1000); parts++) {
    if (parts === 1)
      store.applyEntry({ index: keys + 2, term: 1, command: { kind: "lease-revoke", id: leaseId } });
  }
  assert.ok(parts > 2, `${parts} parts`);
  assert.deepEqual(job.result(), expected);
  job.close();
  assert.deepEqual(store.leases.leaseKeys(leaseId), []);
});

test("while a command is half applied no other is accepted", () => {
  const store = fullStore();
  assert.equal(store.applyPart({ index: keys + 2, term: 1, command: deleteRangeRequest(allKeys) }), null);
  assert.throws(() => store.applyEntry({ index: keys + 3, term: 1, command: null }), /partially applied/);
});

/** A crash behind every so many transactions. */
const crashEvery = process.env["QUORATE_LONG_TESTS"] === undefined ? 9 : 3;

test("a delete that spans many backend transactions is atomic across a crash, and is replayed", () => {
  const many = 15_000;
  const entry = { index: many + 1, term: 1, command: deleteRangeRequest(allKeys) };
  const found = new Set<number>();
  for (let settled = 0; settled < 20; settled += crashEvery) {
    const backend = new MemoryBackend({ isPersistent: true, settling: "manual" });
    const store = new Store({ backend, flushEntriesMax: Number.POSITIVE_INFINITY });
    const commands = Array.from({ length: many }, (_, at) => putRequest({ key: text.encode(`key/${at}`) }));
    store.apply(commands.map((command, at) => ({ index: at + 1, term: 1, command })));
    store.flush();
    while (store.flushing) backend.settle();
    store.applyEntry(entry);
    store.flush();
    for (let times = 0; times < settled; times++) backend.settle();
    backend.crash();
    const reopened = new Store({ backend });
    found.add(count(reopened));
    if (reopened.appliedIndex < entry.index) reopened.applyEntry(entry);
    assert.equal(reopened.appliedIndex, entry.index);
    assert.equal(reopened.applyDigest, store.applyDigest);
    assert.equal(count(reopened), 0);
    assert.deepEqual(reopened.hashKv(0), store.hashKv(0));
  }
  assert.deepEqual([...found], [many, 0]);
});

test("however a delete is split, current and lagging watches get each key once, in one revision", () => {
  for (const deleted of Array.from({ length: 12 }, (_, at) => 492 + at)) {
    const store = fullStore();
    const request = { ...allKeys, noPut: true, noDelete: false, prevKv: false };
    const watchers = [0, store.revision].map((startRevision) => {
      const begun = store.watches.watch({ ...request, startRevision });
      assert.ok(begun.ok);
      return begun.watcher;
    });
    const rangeEnd = text.encode(`key/${String(deleted).padStart(5, "0")}`);
    const entry = { index: keys + 2, term: 1, command: deleteRangeRequest({ ...allKeys, rangeEnd }) };
    let outcome: Outcome | null = null;
    while (outcome === null) outcome = store.applyPart(entry);
    const { revision } = store;
    assert.deepEqual(outcome, {
      ok: true,
      response: { kind: "delete-range", revision, deleted, prevKvs: [] },
    });
    // This one begins in memory, if the revision is there.
    const behind = store.watches.watch({ ...request, startRevision: revision });
    assert.ok(behind.ok);
    for (const watcher of [...watchers, behind.watcher]) {
      const batch = store.watches.poll(watcher);
      assert.ok(batch?.kind === "events");
      const groups = batch.groups.map((group) => [
        group.revision,
        group.events.map(({ kv }) => Number(new TextDecoder().decode(kv.key).slice(4))),
      ]);
      assert.deepEqual(groups, [[revision, Array.from({ length: deleted }, (_, at) => at)]]);
    }
  }
});

/** The number of parts in which so many keys are deleted, each of which has a lease of its own. */
function partsToDelete(keyCount: number): number {
  const store = new Store({ backend: new MemoryBackend() });
  const entryOf = (command: Command) => ({ index: store.appliedIndex + 1, term: 1, command });
  for (let id = 1n; id <= keyCount; id++) {
    store.applyEntry(entryOf({ kind: "lease-grant", id, ttlSeconds: 60 }));
    store.applyEntry(entryOf(putRequest({ key: text.encode(`key/${id}`), lease: id })));
  }
  const entry = entryOf(deleteRangeRequest(allKeys));
  let parts = 1;
  while (store.applyPart(entry) === null) parts++;
  assert.equal(count(store), 0);
  return parts;
}

test("a delete of a few keys is applied in one part", () => {
  assert.equal(partsToDelete(3), 1);
});

test("a large delete detaches the keys of many leases in each part", () => {
  const parts = partsToDelete(600);
  assert.ok(parts > 2 && parts < 20, `${parts} parts`);
});

test("a watch gets each change once from a delete that has several parts", () => {
  const driver = new Driver();
  const { store } = driver;
  for (let at = 0; at < 1100; at++) driver.put(`key/${at}`);
  const watcher = driver.watch("key/0");
  const entry = {
    index: store.appliedIndex + 1,
    term: 1,
    command: deleteRangeRequest({ ...allKeys, prevKv: true }),
  };
  let parts = 1;
  while (store.applyPart(entry) === null) parts++;
  assert.ok(parts > 2, `${parts} parts`);
  assert.equal(driver.drain(watcher).length, 1);
});
