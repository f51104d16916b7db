import assert from "node:assert/strict";
import { test } from "node:test";
import { changesOf } from "../src/backend/backend.ts";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { WriteBuffer } from "../src/backend/write-buffer.ts";
import { generationMax } from "../src/keys/key-layout.ts";
import { freeGeneration, Sweeper } from "../src/state/generations.ts";

test("the last free generation is found wherever it lies, unless it is reserved", () => {
  const all = Array.from({ length: generationMax }, (_, at) => at + 1);
  const edges = [1, 2, generationMax - 1, generationMax];
  for (const free of edges) {
    const backend = new MemoryBackend();
    const keys = all.filter((generation) => generation !== free).map((used) => Uint8Array.of(used, 1));
    backend.commitNow(changesOf(keys.map((key) => ({ key, value: key }))));
    for (const current of edges.filter((generation) => generation !== free)) {
      assert.equal(freeGeneration(backend, current), free);
      assert.equal(freeGeneration(backend, current, free), -1);
      assert.equal(freeGeneration(backend, free, current), -1);
    }
  }
});

test("an unused generation is deleted in bounded steps, which take fewer records if those are large", () => {
  for (const [valueBytes, expected] of [
    [0, 2],
    [20_000, 8],
  ] as const) {
    const backend = new MemoryBackend();
    const value = new Uint8Array(valueBytes);
    backend.commitNow(
      changesOf(Array.from({ length: 8 }, (_, at) => ({ key: Uint8Array.of(2, at), value }))),
    );
    const sweeper = new Sweeper(new WriteBuffer(backend), 1);
    let steps = 1;
    while (!sweeper.step(4)) steps++;
    assert.equal(steps, expected);
  }
});
