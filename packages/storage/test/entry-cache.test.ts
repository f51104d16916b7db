import assert from "node:assert/strict";
import { test } from "node:test";
import { type Entry, EntryType, makeEntry } from "@quorate/raft";
import * as fc from "fast-check";
import { EntryCache } from "../src/log/entry-cache.ts";

/** Nothing, a little, enough to fill blocks, and too much for one. */
const length = fc.constantFrom(0, 1, 100, 5000, 60_000, 65_536, 65_537);
const step = fc.oneof(
  { weight: 30, arbitrary: fc.tuple(fc.constant("push"), length) },
  { weight: 1, arbitrary: fc.tuple(fc.constantFrom("drop first", "drop last"), fc.nat(12)) },
);

test("entry cache: keeps the newest entries within its limits, and returned entries survive memory reuse", async () => {
  const holds = (steps: [string, number][], bytesMax: number, entriesMax: number): void => {
    const cache = new EntryCache(bytesMax, entriesMax);
    const given: [Entry | null, Entry][] = [];
    let kept: Entry[] = [];
    let next = 1;
    for (const [at, [what, amount]] of steps.entries()) {
      if (what === "push") {
        const type = at % 2 === 0 ? EntryType.normal : EntryType.confChange;
        const entry = makeEntry(type, 1 + at, next++, new Uint8Array(amount).fill(at));
        cache.push(entry);
        kept.push(entry);
        const bytes = (): number => kept.reduce((sum, { data }) => sum + data.length + 96, 0);
        while (kept.length > 1 && (kept.length > entriesMax || bytes() > bytesMax)) kept.shift();
      } else if (what === "drop first") {
        cache.dropBefore((kept[0]?.index ?? 0) + amount);
        kept = kept.slice(amount);
      } else {
        next = Math.max(1, next - amount);
        cache.dropFrom(next);
        kept = kept.filter(({ index }) => index < next);
      }
      assert.equal(cache.get(next), null);
      assert.equal(cache.get((kept[0]?.index ?? next) - 1), null);
      const [oldest] = kept;
      if (oldest !== undefined) given.push([cache.get(oldest.index), oldest]);
    }
    for (const entry of kept) given.push([cache.get(entry.index), entry]);
    for (const [got, entry] of given) assert.deepEqual(got, entry);
  };
  const steps = fc.array(step, { maxLength: 300, size: "max" });
  const bounds = [fc.constantFrom(0, 600_000, 1e9), fc.constantFrom(1, 40, 100)] as const;
  await fc.assert(fc.property(steps, ...bounds, holds), { numRuns: 60, seed: 1 });
});
