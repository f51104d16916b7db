/**
 * The watch hub delivers each revision to the watchers that are up to date, and lets the others catch up at their own
 * pace. Consumers pull, so the hub never blocks.
 *
 * A watcher is in at most one group: that of the synced watchers, or a pass over the history. One that is in none has
 * been listed as ready, and joins a group when its consumer has emptied its buffer and polls again.
 */

import { bytesText, OverloadError } from "@quorate/foundation";
import { noBytes } from "@quorate/foundation/bytes";
import { EventType, type WatchEvent } from "../keys/change.ts";
import { isEmptyRange, keyRange } from "../keys/key-range.ts";
import { type AppliedChange, clockRevisionMin, endOfGap, isPassedOver } from "../keys/key-space.ts";
import type { KeyValue } from "../keys/key-value.ts";
import type { VersionReader } from "../keys/version-reader.ts";
import type { VersionRecord } from "../keys/version-record.ts";
import { StoreError } from "../store-error.ts";
import { type Admission, EventMemory } from "./event-memory.ts";
import { Passes } from "./passes.ts";
import { WatchGroup } from "./watch-group.ts";
import {
  defaultWatchLimits,
  eventBytes,
  listBytes,
  type WatchBatch,
  Watcher,
  type WatchLimits,
  type WatchRequest,
} from "./watcher.ts";

/** What the hub reads of the state. */
export type WatchSource = {
  readonly reader: VersionReader;
  readonly revision: number;
  readonly compactRevision: number;
  readonly idleRevisions: readonly number[];
};

/** Why a watch was not created. `range-empty` is etcd's "mvcc: watcher range is empty". */
export type WatchRejection = { readonly ok: false; readonly code: "range-empty" };

/** Versions that one catch-up step examines, or watchers that it moves: a few milliseconds of work. */
const stepVersionsMax = 1024;
/** Bytes that one step puts into buffers, with a shared event counted for each of its watchers. */
const stepHandedBytesMax = 16 * 1024 * 1024;
/** The memory is checked each time that the events of one revision have grown by this much. */
const measuredEveryBytes = 1024 * 1024;

/** etcd reads an empty key of a watch as the lowest key. */
const lowestKey: Uint8Array = Uint8Array.of(0);

/** For metrics. */
export type WatchStatistics = {
  readonly lagging: number;
  readonly waitingEvents: number;
  readonly sentEvents: number;
  /** About the memory of the events that wait in buffers. See `WatchLimits.totalBytesMax`. */
  readonly bufferedBytes: number;
};

/** The work of a step so far. */
type Work = { versions: number; readBytes: number; handedBytes: number };

/** All watches of a store. */
export class WatchHub {
  /** While the history is being deleted for a snapshot, lagging watchers wait for {@link reset}. @internal */
  isPaused = false;
  private readonly source: () => WatchSource;
  private readonly onReady: () => void;
  private readonly limits: WatchLimits;
  private readonly totalBytesMax: number;
  private readonly memory: EventMemory;
  /** Every open watcher, with its group. */
  private readonly watchers = new Map<Watcher, WatchGroup | null>();
  private readonly synced = new WatchGroup(0);
  private readonly passes = new Passes();
  /** The passes of watchers that read the history in their own polls. */
  private readonly ownPasses = new WeakSet<WatchGroup>();
  /** Watchers with new revisions, and watchers that lag or have just caught up. The latter never delay the former. */
  private readonly ready: Watcher[] = [];
  private readonly readyLagging: Watcher[] = [];
  /** How many of `readyLagging` must be taken before the next step, so that steps do not outrun the consumers. */
  private owed = 0;
  /** Who may take the next step. After a poll has taken one, the passes skip a turn and then get one for certain. */
  private nextStep: "anyone" | "nobody" | "passes" = "anyone";
  /** While a command is applied incrementally: watchers that became synced after some of its events were examined. */
  private late: Set<Watcher> | null = null;
  private sentEvents = 0;

  /** `onReady` is called, also inside of apply, when the hub becomes {@link isBusy}. It must only take note. */
  constructor(source: () => WatchSource, onReady: () => void, limits: WatchLimits) {
    this.source = source;
    this.limits = limits;
    this.onReady = onReady;
    this.totalBytesMax = limits.totalBytesMax ?? defaultWatchLimits.totalBytesMax;
    this.memory = new EventMemory(this.totalBytesMax, (watcher) => this.evict(watcher));
  }

  /** Number of open watches. */
  get size(): number {
    return this.watchers.size;
  }

  /** Whether {@link takeReady} or {@link catchUp} has something to do. */
  get isBusy(): boolean {
    return this.ready.length + this.readyLagging.length + this.passes.size > 0;
  }

  /** Watches that lag, events that wait for their consumers, and events that were handed out. */
  figures(): WatchStatistics {
    let lagging = 0;
    let waitingEvents = 0;
    for (const watcher of this.watchers.keys()) {
      if (!watcher.synced && this.positionOf(watcher) <= this.source().revision) lagging++;
      waitingEvents += watcher.waitingEvents;
    }
    return { lagging, waitingEvents, sentEvents: this.sentEvents, bufferedBytes: this.memory.bytes };
  }

  /**
   * Creates a watch. A compacted (or negative) start revision is accepted: the first poll returns `canceled`, as etcd
   * does after `created`. A future start revision is waited for.
   */
  watch(request: WatchRequest): { readonly ok: true; readonly watcher: Watcher } | WatchRejection {
    const range = keyRange(request.key.length === 0 ? lowestKey : request.key, request.rangeEnd);
    if (isEmptyRange(range)) return { ok: false, code: "range-empty" };
    const next = this.source().revision + 1;
    const wanted = request.startRevision === 0 ? next : request.startRevision;
    const resumeRevision = this.resumeAfterSkip(wanted);
    const start = resumeRevision > 0 ? -1 : wanted;
    const watcher = new Watcher(request, range, start, this.limits);
    watcher.resumeRevision = resumeRevision;
    this.watchers.set(watcher, null);
    if (start >= next) this.move(watcher, this.synced);
    else this.list(watcher);
    return { ok: true, watcher };
  }

  /** Ends a watch. Nothing is handed out afterwards. */
  cancel(watcher: Watcher): void {
    if (watcher.closed) return;
    watcher.closed = true;
    this.memory.take(watcher);
    this.move(watcher, null);
    this.watchers.delete(watcher);
  }

  /**
   * Takes the watchers that have something to hand out. One that is not polled to `null` must be remembered by the taker.
   * With `countMax`, takes at most so many synced watchers, and as many lagging ones with about `catchUpBytesMax` of events.
   */
  takeReady(countMax: number = Number.POSITIVE_INFINITY): readonly Watcher[] {
    const bytesMax = Number.isFinite(countMax) ? this.limits.catchUpBytesMax : countMax;
    let count = 0;
    let bytes = 0;
    for (const watcher of this.readyLagging) {
      bytes += watcher.waitingBytes;
      if (++count >= countMax || bytes >= bytesMax) break;
    }
    this.owed -= count;
    const taken = this.ready.splice(0, countMax).concat(this.readyLagging.splice(0, count));
    for (const watcher of taken) {
      watcher.listed = false;
      if (watcher.buffered > 0) this.memory.stalled.add(watcher);
    }
    return taken;
  }

  /**
   * Returns a watcher's pending events, in whole revisions; null if there are none now. For a lagging watcher, one call
   * examines at most `catchUpRevisionsMax` revisions; if none matched but more remain, the watcher becomes ready again.
   */
  poll(watcher: Watcher): WatchBatch | null {
    const batch = this.pending(watcher);
    return batch !== null || watcher.closed || watcher.synced ? batch : this.readAlone(watcher);
  }

  /**
   * Like {@link poll}, for an owner that calls {@link catchUp}. A lagging watcher joins a shared pass instead of reading
   * the history, and becomes ready when that has events for it or has reached the current revision.
   */
  pollShared(watcher: Watcher): WatchBatch | null {
    let batch = this.pending(watcher);
    if (batch !== null || this.watchers.get(watcher) !== null) return batch;
    // A pass might fill its buffer in vain again, so a slow consumer reads at the time at which it can take the events.
    if (watcher.evicted && this.nextStep === "anyone") {
      this.nextStep = "nobody";
      batch = this.readAlone(watcher);
    }
    watcher.evicted = false;
    if (watcher.synced) return batch;
    const position = this.positionOf(watcher);
    const wasBusy = this.isBusy;
    this.move(watcher, position > this.source().revision ? this.synced : this.passes.at(position));
    if (!wasBusy && this.isBusy) this.onReady();
    return batch;
  }

  /** Takes one bounded step of one shared pass. Call it once per event-loop iteration, before {@link takeReady}. */
  catchUp(): void {
    if (this.nextStep === "nobody") {
      this.nextStep = "passes";
      return;
    }
    if (this.owed > 0) return;
    this.nextStep = "anyone";
    if (this.passes.size === 0) return;
    const turn = this.passes.begin(this.source().revision);
    this.passes.end(this.step(turn.pass, "may-exceed", turn.isFinishing), turn);
    this.owed = this.readyLagging.length;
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
    this.late ??= new Set();
    this.selectApplied(changes);
  }

  /** Hands a new revision to the synced watchers. Called by the store, in order. */
  notify(revision: number, changes: readonly AppliedChange[]): void {
    const { synced, late } = this;
    this.late = null;
    // These have not seen all of it: they read it again.
    if (late !== null) for (const watcher of late) this.fallBehind(watcher, revision);
    this.selectApplied(changes);
    if (this.deliver(synced, revision, "within-bound")) return;
    for (const watcher of synced.selected.keys()) this.fallBehind(watcher, revision);
  }

  /** The state was replaced: every watcher's position is recomputed. {@link settle} must have been called first. */
  reset(): void {
    this.isPaused = false;
    this.late = null;
    for (const watcher of this.watchers.keys()) {
      this.move(watcher, null);
      // The new state may have the record that was damaged.
      watcher.failure = null;
      this.list(watcher);
    }
    // The pass starts when all of them have had a chance to join it.
    this.owed = this.readyLagging.length;
  }

  /** Called before the state is replaced, while the revision is still the old one. */
  settle(): void {
    // A synced watcher is complete up to the current revision, but that is not recorded while it stays synced.
    for (const watcher of this.synced.watchers)
      watcher.nextRevision = Math.max(watcher.nextRevision, this.source().revision + 1);
  }

  // --- watchers and their groups

  /** The next revision that a lagging watcher needs. */
  private positionOf(watcher: Watcher): number {
    return Math.max(watcher.nextRevision, this.watchers.get(watcher)?.revision ?? watcher.nextRevision);
  }

  private move(watcher: Watcher, to: WatchGroup | null): void {
    const from = this.watchers.get(watcher);
    watcher.nextRevision = this.positionOf(watcher);
    from?.remove(watcher);
    if (from?.watchers.size === 0) this.passes.remove(from);
    to?.add(watcher);
    this.watchers.set(watcher, to);
    watcher.synced = to === this.synced;
    if (watcher.synced) this.late?.add(watcher);
    else this.late?.delete(watcher);
  }

  /** Takes a watcher out of its group, which goes on with `revision` without it. */
  private fallBehind(watcher: Watcher, revision: number): void {
    this.move(watcher, null);
    watcher.nextRevision = Math.max(watcher.nextRevision, revision);
    this.list(watcher);
  }

  private evict(watcher: Watcher): void {
    this.move(watcher, null);
    watcher.nextRevision = this.memory.take(watcher)[0]?.revision ?? watcher.nextRevision;
    watcher.evicted = true;
    this.list(watcher);
  }

  private list(watcher: Watcher, queue: Watcher[] = this.readyLagging): void {
    if (watcher.listed) return;
    watcher.listed = true;
    queue.push(watcher);
    if (this.ready.length + this.readyLagging.length === 1) this.onReady();
  }

  /** The first revision at which a watch can start, if a restore has passed over the one before `start`; otherwise 0. */
  private resumeAfterSkip(start: number): number {
    const keys = this.source();
    try {
      const end = isPassedOver(keys, start - 1) ? endOfGap(keys, start - 1) : 0;
      return end === start || keys.idleRevisions.includes(start) ? 0 : end;
    } catch (error) {
      // The watch meets the damage itself.
      if (error instanceof StoreError) return 0;
      throw error;
    }
  }

  private isCompacted(watcher: Watcher): boolean {
    const position = this.positionOf(watcher);
    return position < 0 || position < this.source().compactRevision;
  }

  /** What a poll returns without reading: the buffer, or the end of the watch. */
  private pending(watcher: Watcher): WatchBatch | null {
    if (watcher.buffered > 0) return this.takeBuffer(watcher);
    if (watcher.closed || watcher.synced) return null;
    if (watcher.failure !== null) throw watcher.failure;
    if (!this.isCompacted(watcher)) return null;
    this.cancel(watcher);
    const { revision, compactRevision } = this.source();
    if (revision < clockRevisionMin) return { kind: "canceled", compactRevision };
    // Clients resume at this revision, so after a skip it must not be before their start. They recognize the error only if it is positive.
    return { kind: "canceled", compactRevision: Math.max(1, watcher.resumeRevision, compactRevision) };
  }

  private takeBuffer(watcher: Watcher): WatchBatch {
    this.sentEvents += watcher.waitingEvents;
    const groups = this.memory.take(watcher);
    if (!watcher.synced) this.list(watcher);
    const throughRevision = watcher.synced ? this.source().revision : this.positionOf(watcher) - 1;
    return { kind: "events", groups, throughRevision };
  }

  // --- events

  private selectApplied(changes: readonly AppliedChange[]): void {
    const { synced } = this;
    if (synced.watchers.size === 0) return;
    for (const { kv, previous } of changes) {
      const holding = synced.holding(kv.key);
      const takers = holding.length === 0 ? holding : this.takersOf(synced, holding, kv);
      if (takers.length > 0) this.select(synced, takers, kv, previous);
    }
  }

  private takersOf(group: WatchGroup, holding: readonly Watcher[], change: KeyValue): readonly Watcher[] {
    return holding.filter((watcher) => this.takes(group, watcher, change));
  }

  /** Whether a watcher takes a change of one of its keys. It falls behind instead if the group has selected too much. */
  private takes(group: WatchGroup, watcher: Watcher, change: KeyValue | VersionRecord): boolean {
    if (!watcher.wants(change.version === 0) || change.modRevision < watcher.nextRevision) return false;
    // A pass must complete a revision of any size, but not for any number of watchers. Its oldest one stays.
    const isOverfull = watcher.synced
      ? group.eventBytes + group.listBytes > this.totalBytesMax
      : group.listBytes > this.totalBytesMax &&
        group.selected.size > 1 &&
        watcher !== group.watchers.values().next().value;
    if (isOverfull) this.fallBehind(watcher, change.modRevision);
    return !isOverfull;
  }

  /**
   * Makes a change's event, which its takers share, and returns its size. The previous version, given by its sequence
   * number, is read only if it is needed.
   */
  private select(group: WatchGroup, takers: readonly Watcher[], kv: KeyValue, previous: number): number {
    const type = kv.version === 0 ? EventType.delete : EventType.put;
    const event: WatchEvent = { type, kv: copyOf(kv), prevKv: null };
    const withPrevious =
      previous !== 0 && takers.some(({ request }) => request.prevKv)
        ? { ...event, prevKv: copyOf(this.source().reader.version(previous, kv.key)) }
        : event;
    for (const watcher of takers) group.select(watcher, watcher.request.prevKv ? withPrevious : event);
    const bytes = eventBytes(withPrevious);
    group.eventBytes += bytes;
    return bytes;
  }

  /** Moves the selected events of a whole revision into the buffers. False: they stay selected, for lack of room. */
  private deliver(group: WatchGroup, revision: number, admission: Admission): boolean {
    if (group.selected.size === 0) return true;
    // A pass evicts nothing for a consumer that has yet to take its earlier events: it might evict those.
    const mustEvict = admission === "may-exceed" && !this.memory.fits(group);
    for (const [watcher, events] of group.selected) {
      const isStalled = this.memory.stalled.has(watcher);
      if (watcher.hasRoom(events) && !(mustEvict && isStalled)) continue;
      // A pass waits until the consumer has had a chance to poll, so that prompt consumers stay together.
      if (!watcher.synced && !isStalled) return false;
      this.fallBehind(watcher, revision);
    }
    if (!this.memory.admit(group, revision, admission)) return false;
    if (admission !== "at-once") {
      const queue = group === this.synced ? this.ready : this.readyLagging;
      for (const watcher of group.selected.keys()) this.list(watcher, queue);
    }
    group.clearSelection();
    return true;
  }

  // --- catching up

  private readAlone(watcher: Watcher): WatchBatch | null {
    let pass = this.watchers.get(watcher) ?? null;
    if (pass === null || !this.ownPasses.has(pass)) {
      pass = new WatchGroup(this.positionOf(watcher));
      this.ownPasses.add(pass);
      this.move(watcher, pass);
    }
    this.step(pass, "at-once", false);
    if (!watcher.synced) this.list(watcher);
    return this.pending(watcher);
  }

  /** Reads on for a pass, and returns it, or the pass into which it was merged. */
  private step(first: WatchGroup, admission: Admission, isFinishing: boolean): WatchGroup {
    if (this.isPaused) return first;
    const { reader, revision, compactRevision } = this.source();
    const { catchUpRevisionsMax, catchUpBytesMax } = this.limits;
    const work: Work = { versions: 0, readBytes: 0, handedBytes: 0 };
    // Half of the bound stays free for the synced watchers.
    const handedBytesMax =
      admission === "at-once" ? stepHandedBytesMax : Math.min(stepHandedBytesMax, this.totalBytesMax / 2);
    const hasDone = (steps: number): boolean =>
      work.versions >= steps * stepVersionsMax ||
      work.readBytes > steps * catchUpBytesMax ||
      work.handedBytes > steps * handedBytesMax;
    let pass = first;
    if (pass.revision < compactRevision)
      for (const watcher of pass.watchers) if (this.isCompacted(watcher)) this.fallBehind(watcher, 0);
    try {
      let next = pass.nextSequence;
      for (let revisions = 0; pass.watchers.size > 0 && pass.revision <= revision;) {
        next ||= reader.log.after(pass.revision - 1);
        const record = reader.log.seek(next);
        if (record !== null && record.modRevision <= pass.revision) {
          // Only a large revision is read in several steps.
          if (hasDone(2)) break;
          next = pass.nextSequence = record.sequence + 1;
          this.selectStored(pass, record, work);
          continue;
        }
        if (!this.deliver(pass, pass.revision, admission)) break;
        if (pass.nextSequence !== 0) revisions++;
        const passed = pass.revision;
        pass.nextSequence = 0;
        pass.revision = Math.min(record?.modRevision ?? revision + 1, revision + 1);
        if (admission !== "at-once") pass = this.merge(pass, passed + 1, work);
        if (isFinishing || revisions >= catchUpRevisionsMax || hasDone(1)) break;
      }
    } catch (error) {
      this.fail(pass.watchers, error);
    }
    if (pass.revision > revision) this.finish(pass, admission);
    return pass;
  }

  private selectStored(pass: WatchGroup, record: VersionRecord, work: Work): void {
    const key = record.key();
    const holding = pass.holding(key);
    work.versions++;
    work.readBytes += key.length;
    work.handedBytes += listBytes(holding.length, holding.length);
    const takers = holding.filter((watcher) => this.takes(pass, watcher, record));
    if (takers.length === 0) return;
    const { reader, compactRevision } = this.source();
    const previous =
      record.previousRevision !== 0 && record.modRevision > compactRevision ? record.previous : 0;
    const before = pass.eventBytes;
    try {
      const bytes = this.select(pass, takers, reader.log.keyValue(record, key), previous);
      work.readBytes += bytes;
      work.handedBytes += bytes * takers.length;
    } catch (error) {
      this.fail(takers, error);
      return;
    }
    const isMeasured =
      Math.floor(pass.eventBytes / measuredEveryBytes) > Math.floor(before / measuredEveryBytes);
    for (const watcher of takers) {
      const { revisionBytesMax = Number.POSITIVE_INFINITY, hasMemory } = watcher.request;
      const isTooLarge = watcher.selectedBytes > revisionBytesMax;
      if (!isTooLarge && !(isMeasured && hasMemory?.(watcher.selectedBytes) === false)) continue;
      const limit = isTooLarge
        ? `${bytesText(revisionBytesMax)} that --memory-budget allows for one response`
        : "member's free memory";
      watcher.failure = new OverloadError(
        "too-large",
        `the events of revision ${pass.revision} exceed the ${limit}; watch fewer keys or without prev_kv, read the keys and watch from then on, or raise the budget`,
      );
      this.fallBehind(watcher, 0);
    }
  }

  /** Merges a pass with those that it has reached, from a revision on. The smaller of two moves. */
  private merge(first: WatchGroup, fromRevision: number, work: Work): WatchGroup {
    const { revision } = first;
    for (let pass = first; ;) {
      const other = this.passes.between(fromRevision, revision);
      if (other === null) return pass;
      this.passes.remove(other);
      other.revision = revision;
      const [from, to] = other.watchers.size > pass.watchers.size ? [pass, other] : [other, pass];
      work.versions += from.watchers.size;
      for (const watcher of from.watchers) this.move(watcher, to);
      pass = to;
    }
  }

  /** Syncs the watchers of a pass that has reached the current revision. If they are many, the rest follow in later steps. */
  private finish(pass: WatchGroup, admission: Admission): void {
    let count = 0;
    for (const watcher of pass.watchers) {
      if (++count > stepVersionsMax) return;
      this.move(watcher, this.synced);
      // Its owner may be waiting to report progress.
      if (admission !== "at-once") this.list(watcher);
    }
  }

  /** Ends the watchers that need a damaged record. The others go on. */
  private fail(watchers: Iterable<Watcher>, error: unknown): void {
    if (!(error instanceof StoreError)) throw error;
    for (const watcher of watchers) {
      watcher.failure = error;
      this.fallBehind(watcher, 0);
    }
  }
}

/** A copy with memory of its own. A view would keep a whole log entry or slab alive, beyond what is counted. */
function copyOf(kv: KeyValue): KeyValue {
  return {
    ...kv,
    key: new Uint8Array(kv.key),
    value: kv.value.length === 0 ? noBytes : new Uint8Array(kv.value),
  };
}
