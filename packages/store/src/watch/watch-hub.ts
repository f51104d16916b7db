/**
 * The watch hub delivers each revision to the watchers that are up to date, and lets the others catch up at their own
 * pace. Consumers pull, so the hub never blocks.
 */

import { ByteTree } from "../backend/byte-tree.ts";
import { EventType, type RevisionChanges, type WatchEvent } from "../keys/change.ts";
import { records } from "../keys/key-layout.ts";
import { isEmptyRange, keyRange } from "../keys/key-range.ts";
import type { AppliedChange } from "../keys/key-space.ts";
import type { KeyValue } from "../keys/key-value.ts";
import type { VersionReader } from "../keys/version-reader.ts";
import type { VersionRecord } from "../keys/version-record.ts";
import { IntervalIndex } from "./interval-index.ts";
import { eventsBytes, type WatchBatch, Watcher, type WatchLimits, type WatchRequest } from "./watcher.ts";

/** What the hub reads of the state. */
export type WatchSource = {
  readonly reader: VersionReader;
  readonly revision: number;
  readonly compactRevision: number;
};

/** Why a watch was not created. `range-empty` is etcd's "mvcc: watcher range is empty". */
export type WatchRejection = { readonly ok: false; readonly code: "range-empty" };

/** Changes that one poll of a lagging watcher examines: a few milliseconds of work. */
const catchUpChangesMax = 2000;

/** etcd reads an empty key of a watch as the lowest key. */
const lowestKey: Uint8Array = Uint8Array.of(0);

/** For metrics. */
export type WatchStatistics = {
  readonly lagging: number;
  readonly waitingEvents: number;
  readonly sentEvents: number;
};

type Gathered = {
  readonly concerned: Map<Watcher, WatchEvent[]>;
  /** Watchers that became synced after some events had been examined. */
  readonly late: Set<Watcher>;
};

function nothingGathered(): Gathered {
  return { concerned: new Map(), late: new Set() };
}

/** All watches of a store. */
export class WatchHub {
  private readonly source: () => WatchSource;
  private readonly onReady: () => void;
  private readonly byKey = new ByteTree<Set<Watcher>>();
  private readonly byRange = new IntervalIndex<Watcher>();
  private readonly watchers = new Set<Watcher>();
  private ready: Watcher[] = [];
  /** The events of the command that is being applied incrementally, if any. */
  private gathered: Gathered | null = null;
  private readonly limits: WatchLimits;
  private sentEvents = 0;
  /** Watchers that keep up. */
  private inStep = 0;

  /** `onReady` is called, inside of apply, when the list of ready watchers stops being empty. It must only take note. */
  constructor(source: () => WatchSource, onReady: () => void, limits: WatchLimits) {
    this.source = source;
    this.limits = limits;
    this.onReady = onReady;
  }

  /** Number of open watches. */
  get size(): number {
    return this.watchers.size;
  }

  /** Watches that lag, events that wait for their consumers, and events that were handed out. */
  figures(): WatchStatistics {
    let lagging = 0;
    let waitingEvents = 0;
    for (const watcher of this.watchers) {
      if (!watcher.synced && watcher.nextRevision <= this.source().revision) lagging++;
      waitingEvents += watcher.waitingEvents;
    }
    return { lagging, waitingEvents, sentEvents: this.sentEvents };
  }

  /**
   * Creates a watch. A compacted (or negative) start revision is accepted: the first poll returns `canceled`, as etcd
   * does after `created`. A future start revision is waited for.
   */
  watch(request: WatchRequest): { readonly ok: true; readonly watcher: Watcher } | WatchRejection {
    const range = keyRange(request.key.length === 0 ? lowestKey : request.key, request.rangeEnd);
    if (isEmptyRange(range)) return { ok: false, code: "range-empty" };
    const next = this.source().revision + 1;
    const start = request.startRevision === 0 ? next : request.startRevision;
    const watcher = new Watcher(request, range, start, this.limits);
    this.watchers.add(watcher);
    if (start >= next) this.sync(watcher);
    else this.list(watcher);
    return { ok: true, watcher };
  }

  /** Ends a watch. Nothing is handed out afterwards. */
  cancel(watcher: Watcher): void {
    if (watcher.closed) return;
    watcher.closed = true;
    watcher.take();
    watcher.partial = null;
    this.watchers.delete(watcher);
    this.unsync(watcher);
  }

  /** Takes the list of watchers that have something to hand out. One that is not polled to `null` must be remembered by the taker. */
  takeReady(): readonly Watcher[] {
    const ready = this.ready;
    this.ready = [];
    for (const watcher of ready) watcher.listed = false;
    return ready;
  }

  /**
   * Returns a watcher's pending events, in whole revisions; null if there are none now. For a lagging watcher, one call
   * examines at most `catchUpRevisionsMax` revisions; if none matched but more remain, the watcher becomes ready again.
   */
  poll(watcher: Watcher): WatchBatch | null {
    if (watcher.closed) return null;
    const { waitingEvents } = watcher;
    const buffered = watcher.take();
    if (buffered.length > 0) {
      this.sentEvents += waitingEvents;
      if (!watcher.synced) this.list(watcher);
      const throughRevision = watcher.synced ? this.source().revision : watcher.nextRevision - 1;
      return { kind: "events", groups: buffered, throughRevision };
    }
    if (watcher.synced) return null;
    const { compactRevision } = this.source();
    if (watcher.nextRevision < 0 || watcher.nextRevision < compactRevision) {
      this.cancel(watcher);
      return { kind: "canceled", compactRevision };
    }
    return this.catchUp(watcher);
  }

  /**
   * The revision up to which a watcher has received everything, for progress reports; null when it lags, has something
   * buffered, or waits for a future start.
   */
  progress(watcher: Watcher): number | null {
    const { revision } = this.source();
    if (watcher.closed || !watcher.synced || watcher.buffered > 0 || revision < watcher.startRevision)
      return null;
    return revision;
  }

  /**
   * Takes the next events of a command that is applied incrementally, and keeps those that a watcher wants. Nothing is
   * delivered before {@link notify}, which receives the rest.
   */
  gather(changes: readonly AppliedChange[]): void {
    if (changes.length === 0) return;
    this.gathered ??= nothingGathered();
    this.sortByWatcher(this.gathered, changes);
  }

  /** Hands a new revision to the watchers in step. Called by the store, in order. */
  notify(revision: number, changes: readonly AppliedChange[]): void {
    const [first] = changes;
    if (this.gathered === null && this.inStep === 0) return;
    if (this.gathered === null && first !== undefined && changes.length === 1) {
      this.route(first, (watcher, event) => this.hand(watcher, revision, [event]));
      return;
    }
    const gathered = this.gathered ?? nothingGathered();
    this.gathered = null;
    this.sortByWatcher(gathered, changes);
    for (const [watcher, selected] of gathered.concerned) {
      if (watcher.synced && !gathered.late.has(watcher)) this.hand(watcher, revision, selected);
    }
    // These have not seen all of it: they read it again.
    for (const watcher of gathered.late) {
      if (!watcher.synced || watcher.closed) continue;
      watcher.nextRevision = Math.max(watcher.startRevision, revision);
      this.unsync(watcher);
      this.list(watcher);
    }
  }

  /** Groups events by the synced watchers that want them. */
  private sortByWatcher({ concerned }: Gathered, changes: readonly AppliedChange[]): void {
    if (this.inStep === 0) return;
    const add = (watcher: Watcher, event: WatchEvent): void => {
      const list = concerned.get(watcher);
      if (list === undefined) concerned.set(watcher, [event]);
      else list.push(event);
    };
    for (const change of changes) this.route(change, add);
  }

  /** Makes a change's event for each synced watcher that wants it. They share it, and the previous value is read only if needed. */
  private route({ kv, previous }: AppliedChange, take: (watcher: Watcher, event: WatchEvent) => void): void {
    let event: WatchEvent | null = null;
    let withPrevious: WatchEvent | null = null;
    for (const watcher of this.holding(kv.key)) {
      if (!watcher.wants(kv.version === 0)) continue;
      event ??= eventOf({ ...kv, key: copyOf(kv.key), value: copyOf(kv.value) }, null);
      if (!watcher.request.prevKv || previous === 0) take(watcher, event);
      else
        take(
          watcher,
          (withPrevious ??= eventOf(event.kv, this.source().reader.version(previous, event.kv.key))),
        );
    }
  }

  /** Delivers its events to a synced watcher, or marks it as lagging. */
  private hand(watcher: Watcher, revision: number, selected: readonly WatchEvent[]): void {
    if (revision < watcher.startRevision || selected.length === 0) return;
    if (watcher.offer({ revision, events: selected }, eventsBytes(selected))) {
      watcher.nextRevision = revision + 1;
    } else {
      watcher.nextRevision = revision;
      this.unsync(watcher);
    }
    this.list(watcher);
  }

  /** The state was replaced: every watcher's position is recomputed. {@link settle} must have been called first. */
  reset(): void {
    this.gathered = null;
    for (const watcher of this.watchers) {
      this.unsync(watcher);
      watcher.partial = null;
      this.list(watcher);
    }
  }

  /** Called before the state is replaced, while the revision is still the old one. */
  settle(): void {
    for (const watcher of this.watchers) this.settleOne(watcher);
  }

  /** A synced watcher is complete up to the current revision, but that is not recorded while it stays synced. */
  private settleOne(watcher: Watcher): void {
    if (!watcher.synced) return;
    watcher.nextRevision = Math.max(watcher.nextRevision, watcher.startRevision, this.source().revision + 1);
  }

  private list(watcher: Watcher): void {
    if (watcher.listed) return;
    watcher.listed = true;
    this.ready.push(watcher);
    if (this.ready.length === 1) this.onReady();
  }

  private sync(watcher: Watcher): void {
    watcher.synced = true;
    this.inStep++;
    this.gathered?.late.add(watcher);
    if (watcher.request.rangeEnd.length > 0) {
      watcher.indexId = this.byRange.add(watcher.range, watcher);
      return;
    }
    const others = this.byKey.get(watcher.range.low);
    if (others === undefined) this.byKey.set(watcher.range.low, new Set([watcher]));
    else others.add(watcher);
  }

  private unsync(watcher: Watcher): void {
    if (!watcher.synced) return;
    watcher.synced = false;
    this.inStep--;
    if (watcher.request.rangeEnd.length > 0) {
      this.byRange.remove(watcher.range, watcher.indexId);
      return;
    }
    const others = this.byKey.get(watcher.range.low);
    others?.delete(watcher);
    if (others?.size === 0) this.byKey.delete(watcher.range.low);
  }

  /** The watchers in step that hold a key. */
  private holding(key: Uint8Array): Watcher[] {
    const watchers: Watcher[] = [];
    const add = (watcher: Watcher): void => {
      watchers.push(watcher);
    };
    if (this.byKey.size > 0) this.byKey.get(key)?.forEach(add);
    if (this.byRange.size > 0) this.byRange.stab(key, add);
    return watchers;
  }

  private catchUp(watcher: Watcher): WatchBatch | null {
    const { revision } = this.source();
    const last = Math.min(revision, watcher.nextRevision + this.limits.catchUpRevisionsMax - 1);
    const groups = this.fromHistory(watcher, last);
    if (watcher.nextRevision > revision) this.sync(watcher);
    else this.list(watcher);
    if (groups.length === 0) return null;
    for (const { events } of groups) this.sentEvents += events.length;
    return { kind: "events", groups, throughRevision: watcher.nextRevision - 1 };
  }

  /** Reads whole revisions; one with more changes than a call may examine is gathered over several calls. */
  private fromHistory(watcher: Watcher, last: number): RevisionChanges[] {
    const groups: RevisionChanges[] = [];
    const begun = watcher.partial;
    watcher.partial = null;
    let revision = begun?.revision ?? 0;
    let events = begun?.events ?? [];
    let bytes = 0;
    let passed = 0;
    const { log } = this.source().reader;
    for (let next = begun?.next ?? log.after(watcher.nextRevision - 1); ; ) {
      const record = log.seek(next);
      if (record === null) break;
      if (record.modRevision !== revision) {
        if (events.length > 0) groups.push({ revision, events });
        bytes += eventsBytes(events);
        events = [];
        watcher.nextRevision = revision === 0 ? watcher.nextRevision : revision + 1;
        if (
          record.modRevision > last ||
          bytes >= this.limits.catchUpBytesMax ||
          passed >= catchUpChangesMax
        ) {
          if (record.modRevision > last) watcher.nextRevision = last + 1;
          return groups;
        }
        revision = record.modRevision;
      } else if (passed >= catchUpChangesMax) {
        watcher.partial = { revision, events, next };
        return groups;
      }
      passed++;
      next = record.sequence + 1;
      const event = this.storedEvent(watcher, record);
      if (event !== null) events.push(event);
    }
    if (events.length > 0) groups.push({ revision, events });
    watcher.nextRevision = last + 1;
    return groups;
  }

  private storedEvent(watcher: Watcher, record: VersionRecord): WatchEvent | null {
    const key = record.key();
    if (!watcher.wants(record.version === 0) || !watcher.holds(key)) return null;
    const { reader, compactRevision } = this.source();
    const { previous, previousRevision, modRevision } = record;
    const kv = reader.log.keyValue(record, key);
    const wantsPrevious = watcher.request.prevKv && previousRevision !== 0 && modRevision > compactRevision;
    return eventOf(kv, wantsPrevious ? reader.version(previous, key) : null);
  }
}

function eventOf(kv: KeyValue, prevKv: KeyValue | null): WatchEvent {
  return { type: kv.version === 0 ? EventType.delete : EventType.put, kv, prevKv };
}

function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = records.cut(bytes.length);
  copy.set(bytes);
  return copy;
}
