/** Hashing large values in steps gives the same result as hashing them at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { pinnedView } from "../src/backend/backend.ts";
import { MemoryBackend, putRequest, Store } from "../src/index.ts";

/** A store in which each key was put with each value of its list, one after the other. */
function storeOf(values: readonly (readonly Uint8Array[])[], backend = new MemoryBackend()): Store {
  const store = new Store({ backend });
  const commands = values.flatMap((versions, at) =>
    versions.map((value) => putRequest({ key: Uint8Array.of(at), value })),
  );
  store.apply(commands.map((command, at) => ({ index: at + 1, term: 1, command })));
  store.flush();
  return store;
}

const longValue = Uint8Array.from({ length: 3_500_000 }, (_, at) => at * 31);
const halfLong = longValue.subarray(0, 100_000);
const short = longValue.subarray(0, 10);

for (const [name, values, stepsMin] of [
  ["a long value", [[longValue], [short]], 2],
  ["many values that are rather long", Array.from({ length: 60 }, () => [halfLong]), 3],
  ["many long versions of a key", [[short], Array.from({ length: 6 }, () => longValue), [short]], 12],
] as const) {
  test(`${name}: hashed in steps, with the same result`, () => {
    const store = storeOf(values);
    const job = store.startKvHash(0);
    assert.ok(job.ok);
    let steps = 1;
    while (!job.response.step(2000)) steps++;
    assert.ok(steps >= stepsMin, `${steps} steps`);
    const whole = store.hashKv(0);
    assert.ok(whole.ok);
    assert.deepEqual(job.response.result(), whole.response);
    job.response.close();
  });
}

test("a hash step reads at most one large version of a key", () => {
  const backend = new MemoryBackend();
  const store = storeOf([Array.from({ length: 6 }, () => longValue)], backend);
  const pin = backend.pin.bind(backend);
  let bytes = 0;
  backend.pin = () => {
    const view = pin();
    const cursor: typeof view.cursor = (...range) => {
      const walk = view.cursor(...range);
      return {
        get key() {
          return walk.key;
        },
        get value() {
          return walk.value;
        },
        next() {
          const isThere = walk.next();
          if (isThere) bytes += walk.value.length;
          return isThere;
        },
        skipDeleted: () => walk.skipDeleted(),
        close: () => walk.close(),
      };
    };
    return { ...pinnedView(view, () => view.close()), cursor };
  };
  const job = store.startKvHash(0);
  assert.ok(job.ok);
  for (let isDone = false; !isDone;) {
    assert.ok(bytes < 1.5 * longValue.length, `${bytes} bytes`);
    bytes = 0;
    isDone = job.response.step(2000);
  }
  job.response.close();
});
