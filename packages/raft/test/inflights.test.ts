import assert from "node:assert/strict";
import { describe, test } from "node:test";
import * as fc from "fast-check";
import { Inflights } from "../src/progress.ts";

describe("the window of unacknowledged appends (thesis §10.2.1)", () => {
  test("is full at the message limit", () => {
    const window = new Inflights(2, 0);
    window.add(1, 100);
    assert.equal(window.isFull(), false);
    window.add(2, 100);
    assert.equal(window.isFull(), true);
    assert.throws(() => window.add(3, 1), /full/);
  });

  test("is full at the byte limit, but accepts the message that crosses it", () => {
    const window = new Inflights(10, 100);
    window.add(1, 99);
    assert.equal(window.isFull(), false);
    window.add(2, 500);
    assert.equal(window.isFull(), true);
    window.freeUpTo(1);
    assert.equal(window.isFull(), true);
    window.freeUpTo(2);
    assert.deepEqual([window.isFull(), window.count], [false, 0]);
  });

  test("frees everything up to an index, also between two messages", () => {
    const window = new Inflights(10, 0);
    for (const index of [3, 6, 9]) window.add(index, 1);
    window.freeUpTo(2);
    assert.equal(window.count, 3);
    window.freeUpTo(7);
    assert.equal(window.count, 1);
    window.reset();
    assert.equal(window.count, 0);
  });

  test("matches a plain array as the ring buffer wraps and grows", async () => {
    const step = fc.oneof(
      fc.record({ add: fc.integer({ min: 1, max: 3 }), bytes: fc.nat(50) }),
      fc.record({ free: fc.nat(40) }),
      fc.constant({ reset: true }),
    );
    const run = (steps: readonly object[], countMax: number, bytesMax: number): void => {
      const window = new Inflights(countMax, bytesMax);
      let plain: { index: number; bytes: number }[] = [];
      let last = 0;
      for (const action of steps as { add?: number; bytes?: number; free?: number; reset?: boolean }[]) {
        if (action.reset === true) {
          window.reset();
          plain = [];
        } else if (action.free !== undefined) {
          const upTo = (plain[0]?.index ?? last) + action.free - 3;
          window.freeUpTo(upTo);
          plain = plain.filter(({ index }) => index > upTo);
        } else if (!window.isFull()) {
          last += action.add ?? 1;
          window.add(last, action.bytes ?? 0);
          plain.push({ index: last, bytes: action.bytes ?? 0 });
        }
        const total = plain.reduce((sum, { bytes }) => sum + bytes, 0);
        assert.equal(window.count, plain.length);
        assert.equal(window.isFull(), plain.length >= countMax || (bytesMax > 0 && total >= bytesMax));
      }
    };
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), fc.integer({ min: 1, max: 70 }), fc.nat(300), run),
      { seed: 20260807, numRuns: 300 },
    );
  });
});

test("a window that has wrapped and grown frees only the acknowledged messages", () => {
  const window = new Inflights(256, 0);
  for (let index = 1; index <= 200; index++) {
    window.add(index, 1);
    const acknowledged = Math.floor(index / 3);
    window.freeUpTo(acknowledged);
    assert.equal(window.count, index - acknowledged);
  }
});
