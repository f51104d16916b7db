/**
 * One watch: its request, its undelivered events, and the bounded buffer between the state and its consumer.
 */

import { EventType, type RevisionChanges, type WatchEvent } from "../keys/change.ts";
import { type KeyRange, keyRange, rangeHolds } from "../keys/key-range.ts";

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
  /** About the bytes that one revision's events may have. A larger one ends the watch with an `OverloadError`. Default: any size. */
  readonly revisionBytesMax?: number;
  /** Called as a large revision is read, with its bytes so far. False ends the watch in the same way. @internal */
  readonly hasMemory?: (bytes: number) => boolean;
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
      /** If present, the reason instead: the next revision is too large or damaged, or has a value that cannot be decrypted. `compactRevision` is 0 then. */
      readonly error?: Error;
    };

/** Bounds of the watches of a store. */
export type WatchLimits = {
  /** Events, and about their bytes, that wait for a watcher's consumer; beyond it the watcher lags. */
  readonly bufferEventsMax: number;
  readonly bufferBytesMax: number;
  /**
   * About the bytes that wait for all consumers together; an event that several watchers share counts once. Beyond it,
   * watchers whose consumers do not poll lose their buffers and catch up later. One revision at a time may exceed it.
   * Default: 256 MiB.
   */
  readonly totalBytesMax?: number;
  /** Revisions that one catch-up step examines (etcd's batch), and bytes after which it stops. */
  readonly catchUpRevisionsMax: number;
  readonly catchUpBytesMax: number;
};

export const defaultWatchLimits: Required<WatchLimits> = {
  bufferEventsMax: 1024,
  bufferBytesMax: 1024 * 1024,
  totalBytesMax: 256 * 1024 * 1024,
  catchUpRevisionsMax: 1024,
  catchUpBytesMax: 1024 * 1024,
};

/** The memory of one revision's events, which the buffers of `holders` watchers share. */
export type Charge = { bytes: number; holders: number };

/** A watch on a hub. Made by `WatchHub.watch`, driven by it; the consumer calls `poll`. */
export class Watcher {
  readonly request: WatchRequest;
  /** The first key of its range. */
  readonly low: Uint8Array;
  /** First revision that counts: earlier ones are not this watch's. */
  readonly startRevision: number;
  /** Next revision that was neither handed out, nor buffered, nor found without a match. Its group may be further. */
  nextRevision: number;
  /** If its start follows a revision that a restore has passed over: the first revision after those. Otherwise 0. */
  resumeRevision = 0;
  /** Whether new revisions go straight to the buffer. */
  synced = false;
  closed = false;
  /** Whether the hub's list of watchers with something to do holds it. */
  listed = false;
  /** Whether it lost its buffer to the member's bound since its last poll. */
  evicted = false;
  /** The error that a shared pass met in its place. A poll throws it once the buffer is empty. */
  failure: Error | null = null;
  /** About the bytes of the events that its group has selected for it, if there are any. */
  selectedBytes = 0;
  /** Number in its group's interval index; 0 for a single key. */
  indexId = 0;
  /** One for each revision in the buffer. */
  charges: Charge[] = [];
  /** Null for a single key, whose upper bound would be a fifth of the watch's memory. */
  private readonly interval: KeyRange | null;
  private readonly limits: WatchLimits;
  private groups: RevisionChanges[] = [];
  private events = 0;
  private bytes = 0;

  constructor(request: WatchRequest, range: KeyRange, startRevision: number, limits: WatchLimits) {
    this.request = request;
    this.limits = limits;
    this.low = range.low;
    this.interval = request.rangeEnd.length === 0 ? null : range;
    this.startRevision = startRevision;
    this.nextRevision = startRevision;
  }

  get range(): KeyRange {
    return this.interval ?? keyRange(this.low, this.request.rangeEnd);
  }

  /** Events in the buffer. */
  get waitingEvents(): number {
    return this.events;
  }

  /** About the bytes of those events. */
  get waitingBytes(): number {
    return this.bytes;
  }

  /** Revisions in the buffer. */
  get buffered(): number {
    return this.groups.length;
  }

  /** Whether this watch's filters accept an event; `true` stands for any deletion, and `false` for any put. */
  wants(event: WatchEvent | boolean): boolean {
    const isDeletion = typeof event === "boolean" ? event : event.type === EventType.delete;
    return isDeletion ? !this.request.noDelete : !this.request.noPut;
  }

  /** Whether the buffer has room for a revision's events. An empty buffer takes a revision of any size. */
  hasRoom(events: readonly WatchEvent[]): boolean {
    return (
      this.groups.length === 0 ||
      (this.events + events.length <= this.limits.bufferEventsMax &&
        this.bytes + eventsBytes(events) <= this.limits.bufferBytesMax)
    );
  }

  /** Puts a revision into the buffer. */
  append(group: RevisionChanges, bytes: number, charge: Charge): void {
    this.groups.push(group);
    this.charges.push(charge);
    this.events += group.events.length;
    this.bytes += bytes;
    this.nextRevision = group.revision + 1;
  }

  /** Whether the key is in this watch's range. */
  holds(key: Uint8Array): boolean {
    return rangeHolds(this.range, key);
  }

  /** Takes everything out of the buffer. */
  take(): readonly RevisionChanges[] {
    const groups = this.groups;
    this.groups = [];
    this.charges = [];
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

/** About the bytes of watchers' own lists of a revision's events, which have so many entries together. */
export function listBytes(lists: number, entries: number): number {
  return 120 * lists + 8 * entries;
}

/** Bytes that an event keeps alive, about. */
export function eventBytes({ kv, prevKv }: WatchEvent): number {
  const previous = prevKv === null ? 0 : prevKv.key.length + prevKv.value.length;
  return 200 + kv.key.length + kv.value.length + previous;
}
