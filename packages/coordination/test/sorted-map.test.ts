import assert from "node:assert/strict";
import { test } from "node:test";
import { SortedMap } from "../src/map/sorted-map.ts";

const byBytes = (one: string, other: string): number => Buffer.compare(Buffer.from(one), Buffer.from(other));
const scattered = (step: number): string =>
  `${["", "é", "😀", "😁", "～"][step % 5]}${(step * 7_919) % 1_009}`;

test("SortedMap: lists what a Map has, in byte order, while it grows and shrinks", () => {
  const [map, oracle] = [new SortedMap<number>(), new Map<string, number>()];
  for (let step = 0; step < 18_000; step++) {
    for (const each of [map, oracle])
      if (step >= 12_000 || step % 7 === 0) each.delete(scattered(step));
      else each.set(scattered(step), step);
    if (step % 1_500 === 0)
      assert.deepEqual(
        [...map.entries()],
        [...oracle].sort(([one], [other]) => byBytes(one, other)),
      );
  }
  assert.deepEqual([map.size, ...map.keys()], [0]);
});

test("SortedMap: an open iterator gives the next greater key after any change", () => {
  const map = new SortedMap<number>();
  for (let step = 0; step < 1_200; step++) map.set(scattered(step), 0);
  let [expected] = map.keys();
  let step = 0;
  for (const key of map.keys()) {
    assert.equal(key, expected);
    map.delete(step++ % 2 === 0 ? key : scattered(step));
    map.set(scattered(3 * step), 0);
    expected = map.keys().find((other) => byBytes(other, key) > 0);
  }
  assert.equal(expected, undefined);
});
