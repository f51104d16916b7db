import assert from "node:assert/strict";
import { test } from "node:test";
import { RisingMap } from "@quorate/foundation";
import * as fc from "fast-check";

/** Mostly the next number, or the one behind it; now and then an earlier one. Taken: the oldest, or any. */
const step = fc.oneof(
  { weight: 6, arbitrary: fc.tuple(fc.constant("add"), fc.constantFrom(1, 1, 1, 2)) },
  { weight: 1, arbitrary: fc.tuple(fc.constant("set"), fc.nat(30)) },
  { weight: 3, arbitrary: fc.tuple(fc.constant("take"), fc.nat(12)) },
  { weight: 3, arbitrary: fc.tuple(fc.constant("take oldest"), fc.nat(1)) },
);

test("RisingMap: matches a Map, and iterates in key order", async () => {
  const holds = (steps: [string, number][]): void => {
    const map = new RisingMap<{ at: number }>();
    const model = new Map<number, { at: number }>();
    const sorted = (): number[] => [...model.keys()].toSorted((one, other) => one - other);
    let highest = 0;
    for (const [at, [what, by]] of steps.entries()) {
      if (what === "add") highest += by;
      const key = what === "add" ? highest : what === "take oldest" ? (sorted()[by] ?? 0) : highest - by;
      if (what.startsWith("take")) {
        assert.equal(map.take(key), model.get(key));
        model.delete(key);
      } else {
        const value = { at };
        map.set(key, value);
        model.set(key, value);
      }
      assert.equal(map.size, model.size);
      assert.deepEqual(
        map.values(),
        sorted().map((number) => model.get(number)),
      );
      for (let near = key - 3; near <= key + 3; near++) assert.equal(map.get(near), model.get(near));
    }
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 300, size: "max" }), holds), {
    numRuns: 100,
    seed: 1,
  });
});

test("RisingMap: is reusable after growing and emptying, and may be modified during iteration", () => {
  const map = new RisingMap<{ key: number }>();
  for (let key = 1; key <= 5000; key++) map.set(key, { key });
  for (const { key } of map.values()) assert.deepEqual(map.take(key), { key });
  assert.deepEqual([map.size, map.values(), map.has(5000)], [0, [], false]);
  map.set(7, { key: 7 });
  assert.deepEqual(map.values(), [{ key: 7 }]);
});
