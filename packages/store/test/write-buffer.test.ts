import assert from "node:assert/strict";
import { test } from "node:test";
import { walk, walkModel } from "@quorate/testkit/fixtures/store/backend-contract";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import * as fc from "fast-check";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { WriteBuffer } from "../src/backend/write-buffer.ts";
import { openLmdb } from "./temp-folder.ts";

const key = fc
  .array(fc.constantFrom(0, 1, 2), { minLength: 1, maxLength: 3 })
  .map((bytes) => Uint8Array.from(bytes));
const action = fc.oneof(
  { weight: 8, arbitrary: fc.tuple(key, fc.option(fc.uint8Array({ maxLength: 2 }), { nil: null })) },
  { weight: 1, arbitrary: fc.constantFrom("commit" as const, "close" as const, "settle" as const) },
);
const ranges = fc.array(fc.tuple(key, fc.option(key, { nil: null }), fc.boolean()), { maxLength: 6 });

test("write buffer: reads match a sorted array throughout a commit, and pinned views do not change", async () => {
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 60 }), ranges, fc.nat(60), (actions, bounds, pinAt) => {
      const backend = new MemoryBackend({ settling: "manual" });
      const buffer = new WriteBuffer(backend);
      const model = new Map<string, readonly [Uint8Array, Uint8Array | null]>();
      let pinned: { view: ReturnType<WriteBuffer["pin"]>; model: typeof model } | null = null;
      const check = (view: Parameters<typeof walk>[0], truth: typeof model): void => {
        for (const [low, high, reverse] of bounds) {
          const expected = walkModel(truth, low, high, reverse);
          assert.deepEqual(walk(view, low, high, reverse), expected);
          assert.equal(view.count(low, high), expected.length);
        }
      };
      actions.forEach((step, at) => {
        if (at === pinAt) pinned = { view: buffer.pin(), model: new Map(model) };
        if (step === "settle") backend.settle();
        else if (step === "close") buffer.close();
        else if (step === "commit") {
          if (!buffer.committing) buffer.commit(() => {});
        } else {
          const [place, value] = step;
          if (value === null) {
            buffer.delete(place);
            model.delete(place.join());
          } else {
            buffer.put(place, value);
            model.set(place.join(), [place, value]);
          }
          assert.deepEqual(buffer.get(place), value ?? undefined);
        }
        check({ ...bound(buffer) }, model);
      });
      const kept = pinned as { view: ReturnType<WriteBuffer["pin"]>; model: typeof model } | null;
      if (kept !== null) check(kept.view, kept.model);
    }),
    property(300),
  );
});

function bound(buffer: WriteBuffer): Parameters<typeof walk>[0] {
  return {
    get: (place) => buffer.get(place),
    peek: (place) => buffer.peek(place),
    cursor: (low, high, reverse) => buffer.cursor(low, high, reverse),
    count: (low, high) => buffer.count(low, high),
  };
}

const backends = {
  memory: () => ({ backend: new MemoryBackend(), close: () => Promise.resolve() }),
  lmdb: openLmdb,
};

for (const [name, open] of Object.entries(backends)) {
  test(`${name}: read, pinned and committed data is unchanged when later commits reuse the memory`, async () => {
    const { backend, close } = open();
    const buffer = new WriteBuffer(backend);
    // Within the heap, outside of it, and on both sides of what is copied.
    const lengths = [0, 3, 100, 8192, 8193];
    const valueOf = (round: number, at: number) => new Uint8Array(lengths[at % 5] ?? 0).fill(round + at);
    const places = Array.from({ length: 100 }, (_, at) => at);
    const seen: [() => Uint8Array | undefined, Uint8Array][] = [];
    const pins = [];
    for (let round = 1; round <= 8; round++) {
      const place = Uint8Array.of(round, 0);
      for (const at of places) buffer.put(place.fill(at, 1), valueOf(round, at));
      const cursor = buffer.cursor(Uint8Array.of(round), null);
      for (const at of places) {
        assert.ok(cursor.next());
        const [{ key: walked, value }, got] = [cursor, buffer.get(Uint8Array.of(round, at))];
        for (const read of [() => value, () => got, () => backend.get(walked)])
          seen.push([read, valueOf(round, at)]);
      }
      cursor.close();
      // Once of what takes writes, once of what waits for its commit.
      if (round === 5) buffer.close();
      if (round === 3 || round === 5) {
        const pin = buffer.pin();
        pins.push(pin);
        for (const at of places) seen.push([() => pin.get(Uint8Array.of(round, at)), valueOf(round, at)]);
      }
      assert.equal(await new Promise((ended) => buffer.commit(ended)), null);
    }
    for (const [read, expected] of seen) assert.deepEqual(new Uint8Array(read() ?? [255]), expected);
    for (const pin of pins) pin.close();
    await close();
  });
}

test("the buffered bytes include only the last value of a key", () => {
  const buffer = new WriteBuffer(new MemoryBackend());
  const place = Uint8Array.of(1);
  buffer.delete(place);
  const overhead = buffer.bufferedBytes;
  for (const length of [100, 20_000, 3, null, null, 50]) {
    if (length === null) buffer.delete(place);
    else buffer.put(place, new Uint8Array(length));
    assert.equal(buffer.bufferedBytes, overhead + (length ?? 0));
  }
});

test("write buffer: entries written before a draft still count as pending after it", () => {
  const buffer = new WriteBuffer(new MemoryBackend());
  buffer.put(Uint8Array.of(1), Uint8Array.of(1));
  buffer.openDraft();
  buffer.put(Uint8Array.of(2), Uint8Array.of(2));
  buffer.takeDraft();
  assert.deepEqual([buffer.openEntries, buffer.pendingEntries], [2, 2]);
});
