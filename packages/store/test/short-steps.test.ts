/** Skipped records count toward a read's work budget, so that every step stays short. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Command,
  CompareResult,
  CompareTarget,
  compare,
  deleteRangeRequest,
  MemoryBackend,
  putRequest,
  rangeRequest,
  SortOrder,
  Store,
  txnRequest,
} from "../src/index.ts";
import { watched } from "./watched-backend.ts";

const many = 12_000;
const bytes = (text: string) => new TextEncoder().encode(text);
const put = (key: string) => putRequest({ key: bytes(key), value: new Uint8Array(100) });
const times = (make: (at: number) => Command) => Array.from({ length: many }, (_, at) => make(at));
const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** A store with the keys `a` and `z` at revision 3, and these commands behind them, all committed. */
function storeAfter(commands: readonly Command[]) {
  const watch = watched(new MemoryBackend({ isPersistent: true }));
  // With one entry per block, the records that are read show the work.
  const store = new Store({ backend: watch.backend, tuning: { blockBytes: 1 } });
  store.entrust({ beforeFlush: () => undefined, flushEnded: () => undefined });
  const apply = (command: Command) => store.apply([{ index: store.appliedIndex + 1, term: 1, command }]);
  for (const command of [put("a"), put("z"), ...commands]) apply(command);
  store.flush();
  /** Takes steps until one says that it was the last. */
  const inShortSteps = (step: () => boolean): void => {
    for (let isDone = false; !isDone; watch.passed = 0) {
      isDone = step();
      assert.ok(watch.passed < many / 2, `one step passed over ${watch.passed} entries`);
    }
  };
  return { store, watch, apply, inShortSteps };
}

function afterUncommittedDelete() {
  const made = storeAfter(times((at) => put(`k${at}`)));
  made.apply(deleteRangeRequest({ key: bytes("k"), rangeEnd: bytes("l") }));
  made.watch.passed = 0;
  return made;
}

for (const [start, whole] of [
  ["startKvHash", "hashKv"],
  ["startSha256", "sha256At"],
] as const) {
  test(`${whole} just after a large delete runs in short steps and matches the committed state`, () => {
    const { store, inShortSteps } = afterUncommittedDelete();
    const job = store[start](0);
    assert.ok(job.ok);
    inShortSteps(() => job.response.step(1000));
    store.flush();
    assert.deepEqual({ ok: true, response: job.response.result() }, store[whole](0));
  });
}

test("a snapshot just after a large delete is read in short steps, and restores the state", () => {
  const { store, inShortSteps } = afterUncommittedDelete();
  const reader = store.snapshot();
  const other = new Store({ backend: new MemoryBackend() });
  const restore = other.restore();
  inShortSteps(() => {
    const chunk = reader.next();
    if (chunk !== null) restore.write(chunk);
    return chunk === null;
  });
  restore.finish();
  assert.deepEqual(other.hashKv(0), store.hashKv(0));
});

test("a historical read takes short steps even if most keys were created later", () => {
  const { store, watch, inShortSteps } = storeAfter(times((at) => put(`k${at}`)));
  for (const [sortOrder, options, keys] of [
    [SortOrder.ascend, {}, ["a", "z"]],
    [SortOrder.descend, {}, ["z", "a"]],
    [SortOrder.none, { bytesMax: 4096 }, ["a", "z"]],
  ] as const) {
    watch.passed = 0;
    const job = store.startRange(rangeRequest({ ...everything, revision: 3, sortOrder }), options);
    assert.ok(job);
    inShortSteps(() => job.step(0));
    const result = job.result();
    assert.deepEqual(result.ok && result.response.kvs.map(({ key }) => key), keys.map(bytes));
  }
});

test("a historical read finds one version of a hot key without reading the others", () => {
  const names = ["k", "k\0", "k\0\0"];
  const changing = (at: number): Command => {
    const name = names[at % 3] as string;
    return at % 7 === 6 ? deleteRangeRequest({ key: bytes(name) }) : put(name);
  };
  const { store, watch } = storeAfter([...times(changing), put("a"), put("z")]);
  const rows = (request: Parameters<typeof rangeRequest>[0]) => {
    const result = store.range(rangeRequest(request));
    assert.ok(result.ok);
    return result.response.kvs;
  };
  for (
    let revision = 3;
    revision < store.revision;
    revision += revision < 300 || revision > many - 300 ? 1 : 499
  ) {
    const oneByOne = ["a", ...names, "z"].flatMap((key) => rows({ key: bytes(key), revision }));
    watch.passed = 0;
    assert.deepEqual(rows({ ...everything, revision }), oneByOne);
    assert.deepEqual(rows({ ...everything, revision, sortOrder: SortOrder.descend }), oneByOne.toReversed());
    assert.ok(watch.passed < 500, `${watch.passed} entries were passed`);
  }
});

test("the keys of a lease are listed in short steps just after a delete of most of them", () => {
  const leased = (key: string): Command => ({ ...put(key), lease: 7n });
  const grant: Command = { kind: "lease-grant", id: 7n, ttlSeconds: 60 };
  const { store, watch, apply, inShortSteps } = storeAfter([
    grant,
    ...times((at) => leased(`k${at}`)),
    leased("m"),
  ]);
  apply(deleteRangeRequest({ key: bytes("k"), rangeEnd: bytes("l") }));
  watch.passed = 0;
  const job = store.startLeaseKeys(7n);
  inShortSteps(() => job.step(1000));
  assert.deepEqual(job.result(), [bytes("m")]);
  job.close();
});

test("a hash reads one long value in a step, also while other changes wait for their commit", () => {
  const long = (): Command => putRequest({ key: bytes("long"), value: new Uint8Array(3_000_000) });
  const { store, watch, apply } = storeAfter([put("a"), long(), long(), long(), long()]);
  apply(put("z"));
  const job = store.startKvHash(0);
  assert.ok(job.ok);
  for (let isDone = false; !isDone;) {
    watch.readBytes = 0;
    isDone = job.response.step(1000);
    assert.ok(watch.readBytes < 4_000_000, `one step read ${watch.readBytes} bytes`);
  }
  job.response.close();
});

test("a transaction is applied in several steps only if the branch that runs is long", () => {
  const { store } = storeAfter(times((at) => put(`k${at}`)));
  const list = rangeRequest(everything);
  const clear = deleteRangeRequest({ key: bytes("k"), rangeEnd: bytes("l") });
  const isLong = (existing: string, operation: typeof list | typeof clear, meter?: null): boolean => {
    const exists = compare({
      key: bytes(existing),
      target: CompareTarget.version,
      result: CompareResult.greater,
    });
    const nested = txnRequest({ compare: [exists], success: [put("b")], failure: [operation] });
    const command = txnRequest({ success: [txnRequest({ success: [put("c")] }), nested] });
    const entry = { index: store.appliedIndex + 1, term: 1, command, meter };
    let pauses = 0;
    while (store.applyPart(entry) === null) pauses++;
    return pauses > 0;
  };
  assert.equal(isLong("a", list), false);
  assert.equal(isLong("a", clear), false);
  assert.equal(isLong("missing", list), true);
  // Without a meter nobody reads the response, so ranges are skipped and deletions are not.
  assert.equal(isLong("missing", list, null), false);
  assert.equal(isLong("missing", clear, null), true);
});

test("compaction merges recent changes into the index in short steps", () => {
  const watch = watched(new MemoryBackend({ isPersistent: true }));
  const store = new Store({ backend: watch.backend, tuning: { blockBytes: 1, cachedBlocks: 8 } });
  const apply = (command: Command) => store.apply([{ index: store.appliedIndex + 1, term: 1, command }]);
  // The second round leaves changes waiting for many blocks of the index.
  for (let at = 0; at < 600; at++) apply(put(`k${at % 300}`));
  apply({ kind: "compaction", revision: store.revision });
  store.flush();
  watch.passed = 0;
  assert.equal(store.compactStep(50), false);
  assert.ok(watch.passed < 50, `one step read ${watch.passed} records`);
});

test("compaction removes deleted keys from the index in short steps", () => {
  const watch = watched(new MemoryBackend({ isPersistent: true }));
  const store = new Store({ backend: watch.backend, tuning: { blockBytes: 1, cachedBlocks: 8 } });
  const apply = (command: Command) => store.apply([{ index: store.appliedIndex + 1, term: 1, command }]);
  for (let at = 0; at < 600; at++) apply(put(`k${at}`));
  apply(deleteRangeRequest(everything));
  apply(put("z"));
  apply({ kind: "compaction", revision: store.revision });
  for (let isDone = false; !isDone;) {
    store.flush();
    watch.passed = 0;
    isDone = store.compactStep(50);
    assert.ok(watch.passed < 300, `one step read ${watch.passed} records`);
  }
});
