import assert from "node:assert/strict";
import { test } from "node:test";
import { ChunkPool, chunkBytes, SpilledChunks } from "../src/backend/chunks.ts";

test("chunks that are needed again and again return to memory", () => {
  const [count, pool] = [100, new ChunkPool()];
  const stored: Uint8Array[] = [];
  let reads = 0;
  const read = (bytes: Uint8Array, position: number): void => {
    reads++;
    bytes.set(stored[position / chunkBytes] ?? []);
  };
  const chunks = new SpilledChunks(
    { append: (bytes) => void stored.push(bytes.slice()), read, close() {} },
    pool,
  );
  for (let number = 0; number < count; number++) {
    const chunk = pool.take(0);
    chunk.bytes.fill(number);
    chunks.add(number, chunk);
  }
  for (let at = 0; at < 50 * count; at++) assert.equal(chunks.peek(at % count).bytes[0], at % count);
  assert.ok(reads > 2 * count && reads <= 17 * count, `${reads} reads`);
});
