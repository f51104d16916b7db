import assert from "node:assert/strict";
import { test } from "node:test";
import { changesOf } from "../src/backend/backend.ts";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { generationMax } from "../src/keys/key-layout.ts";
import { freeGeneration } from "../src/state/generations.ts";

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
