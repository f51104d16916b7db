import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Command,
  CompareTarget,
  compare,
  deleteRangeRequest,
  MemoryBackend,
  putRequest,
  type RangeRequest,
  type ReadJob,
  type Result,
  rangeRequest,
  SortOrder,
  SortTarget,
  Store,
  txnRequest,
} from "../src/index.ts";

const text = new TextEncoder();
const keys = 20_000;
const all = { key: text.encode("key/"), rangeEnd: text.encode("key0") };

function keyOf(at: number): Uint8Array {
  return text.encode(`key/${String(at).padStart(6, "0")}`);
}

function apply(store: Store, commands: readonly Command[]): void {
  const { appliedIndex } = store;
  store.apply(commands.map((command, at) => ({ index: appliedIndex + at + 1, term: 1, command })));
}

/** Keys whose values are in no order, some written twice, some deleted. */
function fullStore(): Store {
  const store = new Store({ backend: new MemoryBackend() });
  const valueOf = (at: number): Uint8Array => text.encode(String((at * 7919) % 10_007));
  apply(
    store,
    Array.from({ length: keys }, (_, at) => putRequest({ key: keyOf(at), value: valueOf(at) })),
  );
  apply(store, [deleteRangeRequest({ key: keyOf(100), rangeEnd: keyOf(200) })]);
  apply(
    store,
    Array.from({ length: 50 }, (_, at) => putRequest({ key: keyOf(at * 3), value: valueOf(at) })),
  );
  return store;
}

/** Does a read to its end while others write; says how many turns it took. */
function finish<Response>(store: Store, job: ReadJob<Response> | null): [Result<Response>, number] {
  assert.ok(job !== null, "it is not quick");
  let turns = 1;
  for (; !job.step(0); turns++) {
    apply(store, [
      putRequest({ key: keyOf((turns * 997) % keys) }),
      deleteRangeRequest({ key: keyOf(turns * 31) }),
    ]);
    if (turns % 4 === 0) store.flush();
  }
  job.close();
  return [job.result(), turns];
}

const reads: readonly (readonly [string, Partial<RangeRequest>])[] = [
  ["newest keys", { sortTarget: SortTarget.mod, sortOrder: SortOrder.descend, limit: 10 }],
  ["all keys sorted by value", { sortTarget: SortTarget.value, sortOrder: SortOrder.ascend }],
  ["all backwards", { sortOrder: SortOrder.descend }],
  ["recently changed keys", { minModRevision: keys, limit: 5 }],
  ["first keys at a past revision", { revision: 10_000, limit: 5 }],
  ["count at a past revision", { revision: keys - 5, countOnly: true }],
];

for (const [name, fields] of reads) {
  test(`a long read (${name}) sees the state at its start, despite concurrent writes`, () => {
    const store = fullStore();
    const request = rangeRequest({ ...all, ...fields });
    const expected = fullStore().range(request);
    const [result, turns] = finish(store, store.startRange(request));
    assert.deepEqual(result, expected);
    assert.ok(turns > 1 || request.countOnly, `${turns} turns`);
  });
}

test("a long read-only transaction sees the state at its start", () => {
  const store = fullStore();
  const request = txnRequest({
    compare: [compare({ ...all, result: 1, number: 0 })],
    success: [rangeRequest({ ...all, limit: 3 }), rangeRequest(all)],
  });
  const expected = store.readTxn(request);
  const [result, turns] = finish(store, store.startReadTxn(request));
  assert.deepEqual(result, expected);
  assert.ok(turns > 5);
});

test("a short read completes at once, and a read of a missing revision is rejected", () => {
  const store = fullStore();
  assert.equal(store.startRange(rangeRequest({ ...all, limit: 10 })), null);
  assert.equal(store.startRange(rangeRequest({ ...all, countOnly: true })), null);
  const [future] = finish(store, store.startRange(rangeRequest({ ...all, revision: 1_000_000 })));
  assert.deepEqual(future, { ok: false, code: "future-revision" });
});

/** Has 30 keys, and reads 10 in a step. */
function smallStore(): Store {
  const store = new Store({ backend: new MemoryBackend(), tuning: { stepReads: 10 } });
  apply(
    store,
    Array.from({ length: 30 }, (_, at) => putRequest({ key: keyOf(at) })),
  );
  return store;
}

test("a range with a limit is a long read if the limit exceeds one step", () => {
  const store = smallStore();
  assert.equal(store.isLongRead(rangeRequest({ ...all, limit: 5 })), false);
  assert.equal(store.isLongRead(rangeRequest({ ...all, limit: 20 })), true);
});

test("a transaction is a long read if either of its branches is long", () => {
  const store = smallStore();
  const [short, long] = [[rangeRequest({ key: keyOf(0) })], [rangeRequest(all)]];
  assert.equal(store.isLongRead(txnRequest({ success: short, failure: short })), false);
  assert.equal(store.isLongRead(txnRequest({ success: long, failure: short })), true);
  assert.equal(store.isLongRead(txnRequest({ success: short, failure: long })), true);
});

test("a metered read counts each row once, and fails if the meter rejects it", () => {
  const store = new Store({ backend: new MemoryBackend() });
  apply(store, [putRequest({ key: keyOf(0), value: new Uint8Array(10_000) })]);
  for (const request of [rangeRequest({ key: keyOf(0) }), rangeRequest(all)]) {
    for (const fits of [true, false]) {
      let counted = 0;
      const add = (bytes: number): boolean => {
        counted += bytes;
        return fits;
      };
      const [result] = finish(store, store.startMeteredRead(request, { add }));
      assert.equal(result.ok, fits);
      assert.ok(counted > 10_000 && counted < 11_000, `${counted} bytes`);
    }
  }
});

test("conditions on small values are judged in one step, and those on large values in several", () => {
  const stepsFor = (valueBytes: number): number => {
    const store = new Store({ backend: new MemoryBackend() });
    apply(store, [putRequest({ key: keyOf(0), value: new Uint8Array(valueBytes) })]);
    const job = store.startJudging(
      Array.from({ length: 20 }, () => compare({ key: keyOf(0), target: CompareTarget.value })),
    );
    let steps = 1;
    while (!job.step(0)) steps++;
    assert.equal(job.result().size, 20);
    job.close();
    return steps;
  };
  assert.equal(stepsFor(10), 1);
  assert.ok(stepsFor(1_000_000) > 2);
});

test("the estimate of a response counts a row's key and value, whichever operation returns it", () => {
  const store = new Store({ backend: new MemoryBackend() });
  const key = new Uint8Array(1000).fill(1);
  apply(store, [putRequest({ key, value: new Uint8Array(5000) })]);
  const fields = { key, prevKv: true };
  for (const operation of [putRequest(fields), deleteRangeRequest(fields), rangeRequest({ key })]) {
    const steps = store.responseBytesInSteps(txnRequest({ success: [operation] }));
    let step = steps.next();
    while (step.done !== true) step = steps.next();
    assert.ok(step.value >= 6000 && step.value < 6500, `${operation.kind}: ${step.value} bytes`);
  }
});

test("a metered read counts the bytes of keys as well as those of values", () => {
  const store = new Store({ backend: new MemoryBackend() });
  apply(store, [putRequest({ key: text.encode("key/".padEnd(5000, "k")), value: new Uint8Array(5000) })]);
  let counted = 0;
  const add = (bytes: number): boolean => {
    counted += bytes;
    return true;
  };
  finish(store, store.startMeteredRead(rangeRequest(all), { add }));
  assert.ok(counted > 10_000 && counted < 11_000, `${counted} bytes`);
});

test("after a failed commit, the cost of a read is not estimated either", () => {
  const backend = new MemoryBackend({ settling: "manual" });
  const store = new Store({ backend });
  apply(store, [putRequest({ key: keyOf(0) })]);
  store.flush();
  backend.settle(new Error("disk full"));
  assert.throws(() => store.isLongRead(rangeRequest(all)), { code: "io" });
});
