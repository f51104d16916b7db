/**
 * A store for Verrou, the lock library of AdonisJS.
 */

import { E_LOCK_NOT_OWNED } from "@verrou/core";
import type { LockStore } from "@verrou/core/types";
import type { Client } from "quorate/client";

/** Pass it to Verrou as `driver: { factory: () => quorateStore(cluster) }`. */
export function quorateStore(cluster: Client): LockStore {
  return {
    async save(key, owner, ttl) {
      // Verrou's locks are not reentrant, and Verrou retries by itself.
      const options = { owner, holdMs: ttl ?? Number.POSITIVE_INFINITY, reentrant: false };
      return (await cluster.mutex(key).tryAcquire(options)) !== null;
    },
    async extend(key, owner, holdMs) {
      if (!(await cluster.mutex(key).extend({ owner, holdMs }))) throw new E_LOCK_NOT_OWNED();
    },
    async delete(key, owner) {
      if (!(await cluster.mutex(key).release({ owner }))) throw new E_LOCK_NOT_OWNED();
    },
    async forceDelete(key) {
      await cluster.mutex(key).forceRelease();
    },
    exists: (key) => cluster.mutex(key).isLocked(),
  };
}
