import assert from "node:assert/strict";
import { test } from "node:test";
import { commitInParts, recoverCommit } from "../src/backend/large-commit.ts";
import { MemoryBackend } from "../src/backend/memory-backend.ts";

/** Five parts: the first, the last, and some between. */
const records = 20_000;
const guardKey = Uint8Array.of(1, 1, 1);
const guard = { key: guardKey, closed: Uint8Array.of(255) };

function keyOf(number: number): Uint8Array {
  return Uint8Array.of(1, 2, number >>> 16, number >>> 8, number);
}

/** Deletes every key and gives the guard another value. */
function changes() {
  let at = -1;
  return {
    get key() {
      return at === 0 ? guardKey : keyOf(at - 1);
    },
    get value() {
      return at === 0 ? Uint8Array.of(2) : null;
    },
    next: () => ++at <= records,
  };
}

function fullBackend(): MemoryBackend {
  const backend = new MemoryBackend({ settling: "manual" });
  backend.commitNow({
    forEach: (change) => {
      change(guardKey, Uint8Array.of(1));
      for (let number = 0; number < records; number++) change(keyOf(number), guardKey);
    },
  });
  return backend;
}

function entries(backend: MemoryBackend): number {
  return backend.count(new Uint8Array(0), null);
}

test("a multi-part commit is atomic across a crash after any of its transactions", () => {
  const ends = new Set<number>();
  for (let crashAfter = 0; ; crashAfter++) {
    const backend = fullBackend();
    let isDone = false;
    commitInParts(backend, changes, guard, (error) => {
      assert.equal(error, null);
      isDone = true;
    });
    for (let settled = 0; settled < crashAfter && !isDone; settled++) backend.settle();
    if (isDone) {
      assert.equal(entries(backend), 1);
      break;
    }
    backend.crash();
    const isClosed = backend.get(guardKey)?.[0] === 255;
    recoverCommit(backend);
    assert.equal(entries(backend), isClosed ? 1 : records + 1);
    assert.deepEqual(backend.get(guardKey), Uint8Array.of(isClosed ? 2 : 1));
    ends.add(entries(backend));
  }
  assert.deepEqual([...ends], [records + 1, 1]);
});

test("a failed multi-part commit is reported once, and its journal is removed at the next start", () => {
  const backend = fullBackend();
  const errors: (Error | null)[] = [];
  commitInParts(backend, changes, guard, (error) => errors.push(error));
  backend.settle();
  backend.settle(new Error("no room"));
  assert.deepEqual(
    errors.map((error) => error?.message),
    ["no room"],
  );
  recoverCommit(backend);
  assert.equal(entries(backend), records + 1);
});
