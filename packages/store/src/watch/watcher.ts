/**
 * One watch: its request, its undelivered events, and the bounded buffer between the state and its consumer.
 */

import type { RevisionChanges, WatchEvent } from "../keys/change.ts";
import { type KeyRange, rangeHolds } from "../keys/key-range.ts";

/** The parameters of a watch (WatchCreateRequest). The server's stream handles IDs, fragments and `created`. */
export type WatchRequest = {
  readonly key: Uint8Array;
  /** As in a range request. */
  readonly rangeEnd: Uint8Array;
  /** First revision to see; 0 is "from now on". */
  readonly startRevision: number;
  readonly prevKv: boolean;
  /** Leaves out puts (NOPUT). */
  readonly noPut: boolean;
  /** Leaves out deletions (NODELETE). */
  readonly noDelete: boolean;
};

/** The result of polling a watch: whole revisions, in order. */
export type WatchBatch =
  | {
      readonly kind: "events";
      /** Events by revision, ascending; at least one revision, each with at least one event. */
      readonly groups: readonly RevisionChanges[];
      /** Everything that matches up to here has been handed out with this batch: the revision for its header. */
      readonly throughRevision: number;
    }
  | {
      readonly kind: "canceled";
      /** The watch needs revisions below this one, which are forgotten. The watcher is closed. */
      readonly compactRevision: number;
      /** If present, the reason instead: the next event is damaged, or has a value that cannot be decrypted. `compactRevision` is 0 then. */
      readonly error?: Error;
    };

/** Bounds of the watches of a store. */
export type WatchLimits = {
  /** Events, and about their bytes, that wait for a watcher's consumer; beyond it the watcher lags. */
  readonly bufferEventsMax: number;
  readonly bufferBytesMax: number;
  /** Revisions that one poll of a lagging watcher examines (etcd's batch), and bytes after which it stops. */
  readonly catchUpRevisionsMax: number;
  readonly catchUpBytesMax: number;
  /** @deprecated Has no effect: lagging watches read the version log. */
  readonly recentRevisionsMax: number;
  /** @deprecated Has no effect. */
  readonly recentBytesMax: number;
};

export const defaultWatchLimits: WatchLimits = {
  bufferEventsMax: 1024,
  bufferBytesMax: 1024 * 1024,
  catchUpRevisionsMax: 1000,
  catchUpBytesMax: 4 * 1024 * 1024,
  /* oxlint-disable typescript/no-deprecated -- released fields stay readable */
  recentRevisionsMax: 4096,
  recentBytesMax: 8 * 1024 * 1024,
  /* oxlint-enable typescript/no-deprecated */
};

/** Events of a revision up to the version with the sequence number `next`. */
export type PartialRevision = {
  readonly revision: number;
  readonly events: WatchEvent[];
  readonly next: number;
};

/** A watch on a hub. Made by `WatchHub.watch`, driven by it; the consumer calls `poll`. */
export class Watcher {
  readonly request: WatchRequest;
  readonly range: KeyRange;
  /** First revision that counts: earlier ones are not this watch's. */
  readonly startRevision: number;
  /** Next revision that was neither handed out, nor buffered, nor found without a match. */
  nextRevision: number;
  /** What was read of the next revision, when it is too large to be read in one call. */
  partial: PartialRevision | null = null;
  /** Whether new revisions go straight to the buffer. */
  synced = false;
  closed = false;
  /** Whether the hub's list of watchers with something to do holds it. */
  listed = false;
  /** Number in the hub's interval index; 0 for a single key. */
  indexId = 0;
  private readonly limits: WatchLimits;
  private groups: RevisionChanges[] = [];
  private events = 0;
  private bytes = 0;

  constructor(request: WatchRequest, range: KeyRange, startRevision: number, limits: WatchLimits) {
    this.request = request;
    this.limits = limits;
    this.range = range;
    this.startRevision = startRevision;
    this.nextRevision = startRevision;
  }

  /** Events in the buffer. */
  get waitingEvents(): number {
    return this.events;
  }

  /** Revisions in the buffer. */
  get buffered(): number {
    return this.groups.length;
  }

  /** Whether this watch's filters accept a put or a deletion. */
  wants(isDeletion: boolean): boolean {
    return isDeletion ? !this.request.noDelete : !this.request.noPut;
  }

  holds(key: Uint8Array): boolean {
    return rangeHolds(this.range, key);
  }

  /** Puts a revision into the buffer; false when it is full. An empty buffer takes a revision of any size. */
  offer(group: RevisionChanges, bytes: number): boolean {
    const full =
      this.events + group.events.length > this.limits.bufferEventsMax ||
      this.bytes + bytes > this.limits.bufferBytesMax;
    if (full && this.groups.length > 0) return false;
    this.groups.push(group);
    this.events += group.events.length;
    this.bytes += bytes;
    return true;
  }

  /** Takes everything out of the buffer. */
  take(): readonly RevisionChanges[] {
    const groups = this.groups;
    this.groups = [];
    this.events = 0;
    this.bytes = 0;
    return groups;
  }
}

/** Bytes that a group of events keeps alive, about. */
export function eventsBytes(events: readonly WatchEvent[]): number {
  let bytes = 0;
  for (const event of events) bytes += eventBytes(event);
  return bytes;
}

/** Bytes that an event keeps alive, about. */
function eventBytes({ kv, prevKv }: WatchEvent): number {
  const previous = prevKv === null ? 0 : prevKv.key.length + prevKv.value.length;
  return 200 + kv.key.length + kv.value.length + previous;
}
