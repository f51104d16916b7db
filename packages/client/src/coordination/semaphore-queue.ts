/**
 * The queue of one semaphore, as all of a client's holders and waiters see it.
 *
 * Each request is a key under a lease of its own. In the order of create revisions, requests are granted while their
 * weights add up to no more than the lowest limit that any of them names. Older keys only disappear, so a request that
 * fits in an outdated copy of the queue still fits.
 */

import type { KeyValue } from "../keys/key-value.ts";
import type { Coordinator } from "./coordinator.ts";
import { Mirror } from "./mirror.ts";

/** A request for permits of a semaphore. */
export type SemaphoreRequest = {
  /** The `coordination.replica` of its client. */
  readonly replica: string;
  readonly weight: number;
  readonly fencingToken: number;
  /** False while it waits. */
  readonly isHeld: boolean;
};

const probeEveryMs = 5_000;

/** A copy of the queue, which is kept while it has users. */
export class SemaphoreQueue {
  readonly mirror: Mirror;
  users = 0;
  /** The create revision of the newest request that is granted, as of `grantedAt`. */
  private lastGranted = 0;
  private grantedAt = 0;

  constructor(coordinator: Coordinator, prefix: string) {
    this.mirror = new Mirror(coordinator, prefix, { probeEveryMs });
  }

  /** Whether the request with this create revision, which must be in the copy, is granted. */
  isGranted(fencingToken: number): boolean {
    if (this.grantedAt !== this.mirror.revision) {
      this.grantedAt = this.mirror.revision;
      this.lastGranted = 0;
      for (const request of this.requests()) {
        if (!request.isHeld) break;
        this.lastGranted = request.fencingToken;
      }
    }
    return fencingToken <= this.lastGranted;
  }

  /** All requests, oldest first. */
  *requests(): Generator<SemaphoreRequest, void, undefined> {
    let total = 0;
    let lowestLimit = Number.POSITIVE_INFINITY;
    for (const keyValue of [...this.mirror.values()].sort(
      (one, other) => one.createRevision - other.createRevision,
    )) {
      const { replica, weight, limit } = readRequest(keyValue);
      total += weight;
      lowestLimit = Math.min(lowestLimit, limit);
      yield { replica, weight, fencingToken: keyValue.createRevision, isHeld: total <= lowestLimit };
    }
  }
}

/** A key that another program has written counts as one permit. */
function readRequest(keyValue: KeyValue): { replica: string; weight: number; limit: number } {
  try {
    const { replica, weight, limit } = keyValue.json() as Record<string, unknown>;
    if (typeof replica === "string" && typeof weight === "number" && typeof limit === "number" && weight > 0)
      return { replica, weight, limit };
  } catch {
    // Not JSON.
  }
  return { replica: "", weight: 1, limit: Number.POSITIVE_INFINITY };
}
