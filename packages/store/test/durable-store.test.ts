/** The store with a flusher: when commits start, what they contain, sidecars, applied positions and stored outcomes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import * as fc from "fast-check";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import type { Outcome } from "../src/commands/outcome.ts";
import { decodeOutcome, encodeOutcome } from "../src/commands/outcome-codec.ts";
import { Store } from "../src/store.ts";
import { StoreMachine } from "../src/store-machine.ts";
import { Driver } from "./driver.ts";

test("a store with a flusher never commits by itself, and calls the flusher before each commit", () => {
  const backend = new MemoryBackend({ isPersistent: true });
  const driver = new Driver({ backend, flushEntriesMax: 2 });
  const ended: (Error | null)[] = [];
  driver.store.entrust({
    beforeFlush: () => driver.store.setSidecar("place", b(String(driver.store.appliedIndex))),
    flushEnded: (error) => ended.push(error),
  });
  for (let at = 0; at < 5; at++) driver.put(`k${at}`);
  assert.equal(driver.store.durableIndex(), 0);
  driver.store.flush();
  assert.deepEqual([driver.store.durableIndex(), ended], [5, [null]]);
  assert.deepEqual(new Store({ backend }).sidecar("place"), b("5"));
});

test("entries applied during a slow commit are split into commits of consistent states", () => {
  const backend = new MemoryBackend({ settling: "manual", isPersistent: true });
  const driver = new Driver({ backend, commitRecords: 100, tuning: { blockBytes: 100 } });
  const { store } = driver;
  const durable: number[] = [];
  store.entrust({
    beforeFlush: () => store.setSidecar("place", b(String(store.appliedIndex))),
    flushEnded: () => durable.push(store.durableIndex()),
  });
  const places = [];
  for (let at = 0; at < 1000; at++) {
    driver.put(`k${at}`);
    if (at > 0 && !store.isCommitFull) continue;
    store.flush();
    places.push(store.appliedIndex);
    assert.equal(store.isCommitFull, false);
  }
  assert.ok(places.length >= 10, `${places.length}`);
  assert.equal(store.pressingBytes, Number.POSITIVE_INFINITY);
  for (const place of places) {
    assert.ok(store.flushing);
    backend.settle();
    assert.equal(store.durableIndex(), place);
    const found = new Store({ backend });
    assert.deepEqual([found.appliedIndex, found.revision], [place, place + 1]);
    assert.deepEqual(found.sidecar("place"), b(String(place)));
  }
  assert.equal(store.flushing, false);
  assert.ok(store.pressingBytes < 1_000_000);
  assert.deepEqual(durable, places);
});

test("a flusher is notified of a commit that fails, once", () => {
  const backend = new MemoryBackend({ settling: "manual" });
  const driver = new Driver({ backend });
  const ended: (Error | null)[] = [];
  driver.store.entrust({ beforeFlush: () => undefined, flushEnded: (error) => ended.push(error) });
  driver.put("k");
  driver.store.flush();
  backend.settle(new Error("no space"));
  assert.equal(ended.length, 1);
  assert.match(ended[0]?.message ?? "", /no space/);
  assert.throws(() => driver.store.flush(), { code: "io" });
});

test("the applied position advances over empty entries, never falls, and is persisted without data", () => {
  const backend = new MemoryBackend({ isPersistent: true });
  const store = new Store({ backend });
  store.advance(4, 2);
  store.flush();
  assert.equal(store.durableIndex(), 4);
  store.advance(4, 3);
  store.flush();
  const again = new Store({ backend });
  assert.deepEqual([again.appliedIndex, again.appliedTerm], [4, 3]);
  assert.throws(() => store.advance(4, 3), { code: "invariant" });
  assert.throws(() => store.advance(3, 9), { code: "invariant" });
});

test("sidecars passed to a restore atomically replace those of the snapshot", () => {
  const sender = new Driver();
  sender.put("k");
  sender.store.setSidecar("one", b("sent"));
  sender.store.setSidecar("two", b("sent"));
  const backend = new MemoryBackend({ isPersistent: true });
  const store = new Store({ backend });
  const writer = store.restore();
  const reader = sender.store.snapshot();
  for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) writer.write(chunk);
  writer.finish(new Map([["one", b("own")]]));
  for (const one of [store, new Store({ backend })]) {
    assert.deepEqual(one.sidecar("one"), b("own"));
    assert.deepEqual(one.sidecar("two"), b("sent"));
    assert.equal(one.durableIndex(), 1);
  }
});

test("the state machine offers durability only on a persistent backend", () => {
  assert.equal(new StoreMachine(new Store({ backend: new MemoryBackend() })).durable, null);
  const backend = new MemoryBackend({ isPersistent: true });
  assert.equal(new StoreMachine(new Store({ backend })).durable?.appliedIndex, 0);
});

test("a command's outcome round-trips through its stored form", async () => {
  const bytes = fc.uint8Array({ maxLength: 20 });
  const kv = fc.record(
    {
      key: bytes,
      createRevision: fc.nat(),
      modRevision: fc.nat(),
      version: fc.nat(),
      lease: fc.bigInt({ min: -(1n << 63n), max: (1n << 63n) - 1n }),
      value: bytes,
    },
    { noNullPrototype: true },
  );
  const outcome: fc.Arbitrary<Outcome> = fc.oneof(
    fc.constant<Outcome>({ ok: false, code: "compacted" }),
    fc
      .record({ revision: fc.nat(), prevKv: fc.option(kv) })
      .map((put): Outcome => ({ ok: true, response: { kind: "put", ...put } })),
    fc.record({ revision: fc.nat(), kvs: fc.array(kv, { maxLength: 3 }) }).map(
      ({ revision, kvs }): Outcome => ({
        ok: true,
        response: {
          kind: "txn",
          revision,
          succeeded: true,
          responses: [{ kind: "range", revision, kvs, more: false, count: kvs.length }],
        },
      }),
    ),
  );
  await fc.assert(
    fc.property(outcome, (one) => assert.deepEqual(decodeOutcome(encodeOutcome(one)), one)),
    property(200),
  );
  assert.throws(() => decodeOutcome(b("{")), { code: "corrupt" });
});
