import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { Mutator } from "../fixtures/fuzz/mutator.ts";

test("a mutation is deterministic per seed, and differs between seeds", () => {
  const mutate = (seed: number): string =>
    new Mutator(seed).bytes(Buffer.from("a valid input")).toString("hex");
  const seeds = Array.from({ length: 100 }, (_, seed) => seed);
  assert.deepEqual(seeds.map(mutate), seeds.map(mutate));
  assert.ok(new Set(seeds.map(mutate)).size > 50);
});

test("the fuzz harness fails an untyped error, a large allocation and a target without valid input", () => {
  const program = `
    import { fuzz } from ${JSON.stringify(new URL("../fixtures/fuzz/fuzz.ts", import.meta.url))};
    const third = (fail) => { let count = 0; return () => void (++count === 3 && fail()); };
    const options = { cases: 5, rejections: [SyntaxError] };
    fuzz("typed", options, () => third(() => JSON.parse("")));
    fuzz("untyped", options, () => third(() => null.field));
    fuzz("large", options, () => third(() => { globalThis.kept = new Uint8Array(2 ** 28); }));
    fuzz("useless", options, () => () => JSON.parse(""));`;
  const args = ["--test-reporter=tap", "--input-type=module", "--eval", program];
  const { stdout } = spawnSync(process.execPath, args, { encoding: "utf8", env: {}, timeout: 60_000 });
  assert.match(stdout, /^ok 1 - fuzz typed/m);
  assert.match(stdout, /npm run fuzz -- --target untyped --seeds 3/);
  assert.match(stdout, /npm run fuzz -- --target large --seeds 3/);
  assert.match(stdout, /^not ok 4 - fuzz useless/m);
});
