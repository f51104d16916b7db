import assert from "node:assert/strict";
import { test } from "node:test";
import { DeadlineQueue } from "../src/deadline-queue.ts";

test("revoked leases leave the queue before their deadlines, and the others expire in order", () => {
  const queue = new DeadlineQueue(() => 86_400);
  const kept: bigint[] = [];
  queue.set(-1n, 0);
  queue.delete(-1n);
  for (let id = 0; id < 5000; id++) {
    const atMs = 1 + ((id * 7919) % 5000);
    queue.set(BigInt(atMs), atMs);
    if (id % 50 === 0) kept.push(BigInt(atMs));
    else queue.delete(BigInt(atMs));
  }
  assert.equal(queue.nextMs, 1);
  for (const id of kept.toSorted((one, other) => Number(one - other)))
    assert.deepEqual(queue.takeDue(Number(id), 10), [id]);
});
