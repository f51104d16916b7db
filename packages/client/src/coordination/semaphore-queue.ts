/**
 * The queue of one semaphore, as all of a client's holders and waiters see it.
 *
 * Each request is a key of its own. In the order of create revisions, requests are granted while their
 * weights add up to no more than the lowest limit that any of them names. Older keys only disappear, so a request that
 * fits in an outdated copy of the queue still fits.
 */

import { LocalQueue } from "../locks/local-queue.ts";
import type { Coordinator } from "./coordinator.ts";
import { readRequests } from "./key-layout.ts";
import { Mirror } from "./mirror.ts";

const probeEveryMs = 5_000;

/** One client's state of a semaphore. */
export class SemaphoreQueue {
  readonly local: LocalQueue;
  /** This client's requests that are in the store or on their way there. */
  keys = 0;
  /** A revision at which a request fitted, or 0. Unless a key was created since, the next one probably fits too. */
  roomAt = 0;
  private readonly coordinator: Coordinator;
  private readonly prefix: string;
  private users = 0;
  private openMirror: Mirror | null = null;
  /** The create revision of the newest request that is granted, as of the mirror's revision `grantedAt`. */
  private lastGranted = 0;
  private grantedAt = 0;

  constructor(coordinator: Coordinator, prefix: string) {
    this.coordinator = coordinator;
    this.prefix = prefix;
    this.local = new LocalQueue(coordinator.clock);
  }

  /** A copy of the store's queue, which is opened on first use and closed after the last user. */
  get mirror(): Mirror {
    this.openMirror ??= new Mirror(this.coordinator, this.prefix, { probeEveryMs });
    return this.openMirror;
  }

  enter(): void {
    this.users++;
  }

  leave(): void {
    if (--this.users > 0) return;
    this.openMirror?.close();
    this.openMirror = null;
  }

  /** Whether the request with this create revision, which must be in the mirror, is granted. */
  isGranted(fencingToken: number): boolean {
    const { mirror } = this;
    if (this.grantedAt !== mirror.revision) {
      this.grantedAt = mirror.revision;
      this.lastGranted = readRequests(mirror.values()).findLast(({ isHeld }) => isHeld)?.fencingToken ?? 0;
    }
    return fencingToken <= this.lastGranted;
  }
}
