import assert from "node:assert/strict";
import { test } from "node:test";
import { type Backend, type BackendView, changesOf } from "../src/backend/backend.ts";
import { commitInParts } from "../src/backend/large-commit.ts";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { waitingBackend } from "../src/backend/waiting-backend.ts";

/** A backend whose volume takes a given number of commits. */
function smallBackend(commitsLeft: number, code = "full"): Backend & { commitsLeft: number } {
  const memory = new MemoryBackend();
  const failure = new Error("the commit failed", { cause: Object.assign(new Error("no"), { code }) });
  return {
    commitsLeft,
    isPersistent: true,
    get: (key) => memory.get(key),
    peek: (key) => memory.peek(key),
    cursor: (low, high, reverse) => memory.cursor(low, high, reverse),
    count: (low, high) => memory.count(low, high),
    pin: () => memory.pin(),
    sizes: () => memory.sizes(),
    spareBytes: () => memory.spareBytes(),
    openScratch: () => memory.openScratch(),
    defragment: () => memory.defragment(),
    commit(changes, done) {
      if (this.commitsLeft-- <= 0) done(failure);
      else memory.commit(changes, done);
    },
    commitNow(changes) {
      if (this.commitsLeft-- <= 0) throw failure;
      memory.commitNow(changes);
    },
  };
}

const records = 12_000;
const guard = { key: Uint8Array.of(9), closed: Uint8Array.of(0) };
const one = changesOf([{ key: Uint8Array.of(10), value: Uint8Array.of(1) }]);
const commit = (backend: Backend): Promise<Error | null> => new Promise((done) => backend.commit(one, done));
const sizeOf = (view: BackendView): number => view.count(Uint8Array.of(0), null);

function commitLarge(backend: Backend): Promise<Error | null> {
  const walk = () => {
    let at = -1;
    return {
      get key() {
        return at === records ? guard.key : Uint8Array.of(1, at >> 8, at & 255);
      },
      value: Uint8Array.of(7),
      next: () => ++at <= records,
    };
  };
  return new Promise((done) => commitInParts(backend, walk, guard, done));
}

test("waiting backend: repeats each part of a large commit that finds no room", async () => {
  const small = smallBackend(0);
  const backend = waitingBackend(small, (failures, resume) => {
    if (failures === 3) small.commitsLeft = 1;
    queueMicrotask(() => resume(true));
  });
  assert.equal(await commitLarge(backend), null);
  assert.equal(sizeOf(small), records + 1);
});

test("waiting backend: reports any other failure at once", async () => {
  const small = smallBackend(0, "io");
  assert.notEqual(await commit(waitingBackend(small, () => assert.fail("it waits"))), null);
});

test("waiting backend: opens without room after any part of a large commit, and shows all of it or nothing", async () => {
  const seen = new Set<number>();
  for (let commits = 0; commits < 8; commits++) {
    const small = smallBackend(commits);
    assert.notEqual(await commitLarge(waitingBackend(small, (_, resume) => resume(false))), null);
    const backend = waitingBackend(small, (_, resume) => resume(false));
    const [size, pinned] = [sizeOf(backend), backend.pin()];
    seen.add(size);
    assert.deepEqual(backend.get(guard.key), size === 0 ? undefined : Uint8Array.of(7));
    assert.notEqual(await commit(backend), null);
    small.commitsLeft = Number.POSITIVE_INFINITY;
    assert.equal(await commit(backend), null);
    assert.deepEqual([sizeOf(small), sizeOf(backend), sizeOf(pinned)], [size + 1, size + 1, size]);
    pinned.close();
  }
  assert.deepEqual([...seen], [0, records + 1]);
});
