/**
 * Queues this process's tasks that want the same lock under the same lease.
 *
 * A contender's key consists of the name and the lease, so the store cannot distinguish such tasks, and each would
 * mistake the other's key for its own. They wait here and enter the store's queue one at a time.
 */

import type { Lease } from "../leases/lease.ts";

/** A task's place in the queue. */
export type Place = {
  /** Whether another task is ahead of this one. */
  readonly isBehind: boolean;
  /** Resolves when all tasks ahead have left: to true if the key may still be in the store because its deletion failed. */
  readonly reached: Promise<boolean>;
  /** Lets the next task continue, once the place is reached. `isKeyLeft` defaults to the result of `reached`. Only the first call counts. */
  leave(isKeyLeft?: boolean): void;
};

type Queue = { tasks: number; tail: Promise<boolean> };

const queues = new WeakMap<Lease, Map<string, Queue>>();

/** Whether a task holds the key or waits for it. */
export function hasTasks(lease: Lease, key: Uint8Array): boolean {
  return (queues.get(lease)?.get(key.join())?.tasks ?? 0) > 0;
}

/** Takes the last place in the queue for a key. */
export function takePlace(lease: Lease, key: Uint8Array): Place {
  const byKey = queues.get(lease) ?? new Map<string, Queue>();
  queues.set(lease, byKey);
  const id = key.join();
  const queue = byKey.get(id) ?? { tasks: 0, tail: Promise.resolve(false) };
  byKey.set(id, queue);
  const reached = queue.tail;
  const { promise: left, resolve } = Promise.withResolvers<boolean>();
  queue.tail = left;
  let hasLeft = false;
  return {
    isBehind: queue.tasks++ > 0,
    reached,
    leave(isKeyLeft) {
      if (hasLeft) return;
      hasLeft = true;
      queue.tasks--;
      void reached.then((wasKeyLeft) => {
        const isLeft = isKeyLeft ?? wasKeyLeft;
        if (!isLeft && queue.tail === left) byKey.delete(id);
        resolve(isLeft);
      });
    },
  };
}
