/**
 * etcdserverpb.Watch. One stream carries any number of watches for one client.
 *
 * A single loop writes to the stream, in this order of priority:
 *
 * 1. responses to the client's requests, in request order, so that `created` precedes every event;
 * 2. events, polled from each watch in turn, and only while the client keeps up and the member has memory for its responses, so a
 *    slow client's backlog stays in the store;
 * 3. requested progress notifications, once every watch has delivered all its events.
 *
 * After users or roles change, every watch is authorized again before anything more is sent. A watch that lost its
 * permission is cancelled and never sees an event that followed the revocation.
 *
 * The next request is read only after the responses to the previous one are sent. A client can therefore grow nothing
 * here except its number of watches, which is limited.
 */

import { sliceUnits, smallResponseBytes } from "@quorate/budget";
import {
  FilterType,
  WatchCreateRequest,
  type WatchRequest,
  type WatchResponse,
  watchPosition,
  watchService,
} from "@quorate/etcd-api";
import { OverloadError } from "@quorate/foundation";
import { nextIteration } from "@quorate/member";
import { type CallContext, type ResponseSink, type Router, RpcCode, RpcError } from "@quorate/rpc";
import type { WatchBatch } from "@quorate/store";
import type { OpenWatch } from "@quorate/store-member";
import { etcdError, etcdPrefix, goStatusText } from "../protocol/error-table.ts";
import {
  controlResponse,
  eventResponses,
  fragmentsOf,
  isSmall,
  noWatchId,
} from "../protocol/watch-responses.ts";
import type { ServerCore } from "./core.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import { WatchCloser } from "./watch-closer.ts";

/** The maximum watches on one stream, and the maximum bytes of their keys. Further watches are rejected. */
export const watchesMax = 100_000;
export const watchKeyBytesMax = 64 * 1024 * 1024;

/** The memory of an open watch: its objects here and in the store, and two copies of its keys. */
const watchBytes = (keyBytes: number): number => 1200 + 2 * keyBytes;
/** Shared, because even an empty array takes about 200 bytes. */
const noRangeEnd = new Uint8Array(0);
const tooManyWatches = new OverloadError(
  "busy",
  "too few of the watches that --memory-budget allows are left for this connection; cancel unused ones, watch a prefix instead of many keys, or raise the budget and the heap's limit",
);

/** The amount by which a message may exceed the request limit, as in etcd. */
const messageOverheadBytes = 512 * 1024;
/** How long one stream may work before it yields to others. */
const stepMsMax = 5;
/**
 * Resuming this many watches counts as a whole time slice, because they catch up outside the slices. A busy member would otherwise
 * accept them faster than it serves them.
 */
const resumedPerSlice = 64;
/** Batches of a watch that may become one. */
const pollsMax = 4;
const progressIntervalMsMin = 100;
const positionEveryMs = 5000;
const positionEveryRevisions = 100;
/** A watch that resumes this far behind gets its position at once. It has probably met a skip to the clock. */
const skipRevisionsMin = 10_000;
/** The random fraction of the interval, so that streams do not all report at once. */
const progressJitter = 0.1;

/** A client has resumed its watches this long after it opened their stream. */
const resumingMs = 60_000;
/** How often a connection is sent to another member in one period. After that, its watches probably fit nowhere. */
const redirectsMax = 4;
const redirectPeriodMs = 300_000;

/** The streams that were ended for lack of memory in the current period, by connection. */
type Redirects = { untilMs: number; readonly counts: Map<string, number> };

/** One watch of the stream. */
type StreamWatch = {
  readonly id: bigint;
  readonly open: OpenWatch;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly takesFragments: boolean;
  readonly wantsProgress: boolean;
  /**
   * The revision at which a watch from "now" began, or 0 if it has a start revision. While it is current, no events
   * are pending.
   */
  readonly begunAt: number;
  /** Whether it sent events since the last periodic progress notification. If so, the next one is skipped. */
  isFresh: boolean;
  /** The events that were polled in advance. */
  polled: WatchBatch | null;
};

/** Registers the service. */
export function registerWatch(router: Router, core: ServerCore, guard: LeaderGuard): void {
  const closer = new WatchCloser(core.clock);
  const redirects: Redirects = { untilMs: 0, counts: new Map() };
  router.duplex(watchService.methods.watch, (requests, context, sink) =>
    guard.run(context, (guarded) => new WatchStream(core, closer, redirects, guarded, sink).run(requests)),
  );
}

/** One stream of a client. */
class WatchStream {
  private readonly core: ServerCore;
  private readonly closer: WatchCloser;
  private readonly redirects: Redirects;
  private hasNewWatch = false;
  private readonly context: CallContext;
  private readonly sink: ResponseSink<WatchResponse>;
  private readonly watches = new Map<bigint, StreamWatch>();
  private nextId = 0n;
  private keyBytes = 0;
  /** The resumed watches that no time slice has counted yet. */
  private resumed = 0;
  private control: WatchResponse[] = [];
  /** Watches with pending events, longest waiting first. */
  private readonly ready = new Set<StreamWatch>();
  /** The version of the users and roles against which the watches were last authorized. */
  private accessVersion = -1;
  /**
   * The watch for whose large revision the call holds memory. It keeps that until the revision is sent, even if the store evicts the
   * events meanwhile. Otherwise, watches could evict each other for ever.
   */
  private reservedFor: StreamWatch | null = null;
  private isProgressRequested = false;
  private isPositionDue = false;
  /** The lowest position that the client may have. */
  private toldRevision = 0;
  private cancelPosition: (() => void) | null = null;
  private isFull = false;
  private isClosed = false;
  private cancelTimer: (() => void) | null = null;
  /** Wakes the writer. */
  private wake: (() => void) | null = null;
  /** Wakes the reader when the responses are written. */
  private proceed: (() => void) | null = null;

  constructor(
    core: ServerCore,
    closer: WatchCloser,
    redirects: Redirects,
    context: CallContext,
    sink: ResponseSink<WatchResponse>,
  ) {
    this.core = core;
    this.closer = closer;
    this.redirects = redirects;
    this.context = context;
    this.sink = sink;
  }

  /** Serves the stream until its call ends. A client that half-closes still gets its events. */
  async run(requests: AsyncIterable<WatchRequest>): Promise<void> {
    const { signal } = this.context;
    const unsubscribe = this.core.access.onChange(() => this.wakeUp());
    this.toldRevision = this.core.revision;
    const takesPositions = this.context.metadata(watchPosition.metadata) === "true";
    if (takesPositions) this.armPosition();
    const stopListening = takesPositions
      ? this.core.storeMember.onCompaction(() => this.noteCompaction())
      : null;
    const iterator = requests[Symbol.asyncIterator]();
    try {
      // Not `untilAborted`, which takes memory for as long as the stream is open.
      await new Promise((resolve, reject) => {
        signal.throwIfAborted();
        signal.addEventListener("abort", resolve, { once: true });
        this.write().catch(reject);
        this.read(iterator).catch(reject);
      });
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      unsubscribe();
      stopListening?.();
      this.close();
      // Not awaited: a generator handles `return` only after its pending message arrives.
      iterator.return?.().catch(() => undefined);
    }
    throw etcdError("watchCanceled");
  }

  private close(): void {
    this.isClosed = true;
    this.cancelTimer?.();
    this.cancelPosition?.();
    for (const { open } of this.watches.values()) this.closer.close(open);
    this.watches.clear();
    this.ready.clear();
    this.control = [];
    this.wakeUp();
    this.proceed?.();
  }

  // --- requests

  private async read(requests: AsyncIterator<WatchRequest>): Promise<void> {
    // In a callback, so that this function does not keep the last request while it waits.
    while (!this.isClosed && (await requests.next().then((result) => this.handle(result)))) {
      while (this.control.length > 0 && !this.isClosed) await this.written();
      if (this.resumed < resumedPerSlice) continue;
      this.resumed = 0;
      await this.context.account?.run(sliceUnits, () => undefined);
    }
  }

  /** Returns false at the end of the requests or of the stream. */
  private handle(next: IteratorResult<WatchRequest>): boolean {
    if (next.done === true || this.isClosed) return false;
    const { requestUnion } = next.value;
    switch (requestUnion?.case) {
      case "createRequest":
        this.create(requestUnion.value);
        if (requestUnion.value.startRevision > 0) this.resumed++;
        break;
      case "cancelRequest":
        this.cancel(requestUnion.value.watchId);
        break;
      case "progressRequest":
        this.isProgressRequested = this.watches.size > 0;
        break;
      default:
      // A request of a newer client: passed over, as etcd does.
    }
    this.wakeUp();
    return true;
  }

  private written(): Promise<void> {
    return new Promise((resolve) => {
      this.proceed = resolve;
    });
  }

  private create(request: WatchCreateRequest): void {
    const { core } = this;
    const header = core.header(core.revision);
    const refuse = (cancelReason: string): void => {
      this.control.push(controlResponse(header, noWatchId, { created: true, canceled: true, cancelReason }));
    };
    const { context } = this;
    const denial = context.refusal ?? core.access.watchRefusal(context, request.key, request.rangeEnd);
    if (denial !== null) {
      this.note(request.key, request.rangeEnd, denial);
      return refuse(goStatusText(denial));
    }
    if (request.startRevision < 0) return refuse(etcdError("compacted").message);
    const keyBytes = request.key.length + request.rangeEnd.length;
    if (this.watches.size >= watchesMax || this.keyBytes + keyBytes > watchKeyBytesMax)
      return refuse(`${etcdPrefix}too many watches on the stream`);
    let watch: StreamWatch | null = null;
    // Copied, because a watch outlives the message that created it.
    const key = request.key.slice();
    const rangeEnd = request.rangeEnd.length === 0 ? noRangeEnd : request.rangeEnd.slice();
    const open = core.storeMember.watch(
      {
        key,
        rangeEnd,
        startRevision: request.startRevision,
        prevKv: request.prevKv,
        noPut: request.filters.includes(FilterType.NOPUT),
        noDelete: request.filters.includes(FilterType.NODELETE),
        revisionBytesMax: context.account?.largestBytes ?? Number.POSITIVE_INFINITY,
        hasMemory: (bytes) => context.account?.fits(bytes) ?? true,
      },
      () => {
        if (watch === null || this.isClosed) return;
        this.ready.add(watch);
        this.wakeUp();
      },
    );
    if (open === null) return refuse("mvcc: watcher range is empty");
    if (request.watchId !== 0n && this.watches.has(request.watchId)) {
      open.cancel();
      return refuse("mvcc: duplicate watch ID provided on the WatchStream");
    }
    this.hasNewWatch ||= request.startRevision === 0;
    if (context.account?.chargeWatch(watchBytes(keyBytes)) === false) {
      open.cancel();
      const reason = `${etcdPrefix}${context.account.reject(tooManyWatches).message}`;
      if (this.takeRedirect(context.account.openedAtMs)) throw new RpcError(RpcCode.unavailable, reason);
      return refuse(reason);
    }
    const id = request.watchId === 0n ? this.freeId() : request.watchId;
    const { fragment: takesFragments, progressNotify: wantsProgress } = request;
    const begunAt = request.startRevision === 0 ? core.revision : 0;
    watch = { id, open, key, rangeEnd, takesFragments, wantsProgress, begunAt, isFresh: false, polled: null };
    this.watches.set(id, watch);
    this.keyBytes += keyBytes;
    if (wantsProgress) this.armProgress();
    if (this.cancelPosition !== null && request.startRevision > 0) {
      this.toldRevision = Math.min(this.toldRevision, request.startRevision);
      this.isPositionDue ||= core.revision - request.startRevision > skipRevisionsMin;
    }
    this.control.push(controlResponse(header, id, { created: true }));
  }

  /**
   * Whether to end the stream instead of canceling a watch that does not fit. etcd's Go client, which sends `client-api-version`, never
   * retries a canceled watch, but resumes an unavailable stream at the next member. It resumes before it creates new watches.
   */
  private takeRedirect(openedAtMs: number): boolean {
    const { context, redirects } = this;
    const { clock, storeMember } = this.core;
    const isResuming = !this.hasNewWatch && clock.now() - openedAtMs < resumingMs;
    if (!isResuming || context.metadata("client-api-version") === null) return false;
    if (clock.now() >= redirects.untilMs) {
      redirects.untilMs = clock.now() + redirectPeriodMs;
      redirects.counts.clear();
    }
    const count = redirects.counts.get(context.peer) ?? 0;
    if (count >= redirectsMax || storeMember.member.members().length < 2) return false;
    redirects.counts.set(context.peer, count + 1);
    return true;
  }

  private freeId(): bigint {
    while (this.watches.has(this.nextId)) this.nextId++;
    return this.nextId++;
  }

  private cancel(id: bigint): void {
    const watch = this.watches.get(id);
    if (watch === undefined) return;
    this.forget(watch);
    this.control.push(controlResponse(this.core.header(this.core.revision), id, { canceled: true }));
  }

  private forget(watch: StreamWatch): void {
    watch.open.cancel();
    this.watches.delete(watch.id);
    this.ready.delete(watch);
    this.releaseReserved(watch);
    const keyBytes = watch.key.length + watch.rangeEnd.length;
    this.keyBytes -= keyBytes;
    this.context.account?.chargeWatch(-watchBytes(keyBytes));
  }

  /** Cancels the watches whose keys may not be read any more. */
  private dropDenied(): void {
    const { access } = this.core;
    if (this.accessVersion === access.version) return;
    this.accessVersion = access.version;
    for (const watch of [...this.watches.values()]) {
      const denial = access.watchRefusal(this.context, watch.key, watch.rangeEnd);
      if (denial === null) continue;
      this.forget(watch);
      this.note(watch.key, watch.rangeEnd, denial);
      const header = this.core.header(this.core.revision);
      const fields = { canceled: true, cancelReason: goStatusText(denial) };
      this.control.push(controlResponse(header, watch.id, fields));
    }
  }

  /** Audits a denial. */
  private note(key: Uint8Array, rangeEnd: Uint8Array, denial: RpcError): void {
    const value = WatchCreateRequest.create({ key, rangeEnd });
    this.core.audit.refused({ requestUnion: { case: "createRequest", value } }, this.context, denial);
  }

  // --- responses

  private async write(): Promise<void> {
    const { clock } = this.core;
    let fromMs = clock.now();
    while (!this.isClosed) {
      if (this.isFull) {
        await this.sink.drained();
        // Many streams may be drained in one iteration of the event loop.
        await nextIteration(clock);
        this.isFull = false;
        fromMs = clock.now();
        continue;
      }
      const memory = this.memoryForEvents();
      if (memory !== null) await memory;
      this.dropDenied();
      if (!this.writeOne()) {
        await this.news();
        fromMs = clock.now();
      } else if (clock.now() - fromMs > stepMsMax) {
        // Catching up is expensive, so only one stream continues per event-loop iteration.
        await nextIteration(clock);
        fromMs = clock.now();
      }
    }
  }

  /** Resolves when there is memory for the next watch's events, which stay in the store until then. Null if there is no need to wait. */
  private memoryForEvents(): Promise<void> | null {
    const { account } = this.context;
    const watch = this.ready.values().next().value;
    if (account === undefined || watch === undefined || this.control.length > 0) return null;
    const bytes = watch.open.waitingBytes();
    // A small event, such as the release of a lock, does not wait for large responses. A watch that lags may load more when polled.
    const isKnown = bytes > 0 || this.progressOf(watch) !== null;
    if (isKnown && bytes + this.sink.bufferedBytes <= smallResponseBytes) return null;
    if (bytes <= this.core.settings.requestBytesMax + account.stepBytes)
      return account.hasRoom || this.reservedFor !== null ? null : account.nextStep();
    this.reservedFor = watch;
    return account.reserve(bytes);
  }

  private releaseReserved(watch: StreamWatch): void {
    if (this.reservedFor !== watch) return;
    this.reservedFor = null;
    this.context.account?.releaseBuilt();
  }

  private news(): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }

  private wakeUp(): void {
    this.wake?.();
    this.wake = null;
  }

  /** Does the next thing; false when there is nothing to do. */
  private writeOne(): boolean {
    const answer = this.control.shift();
    if (answer !== undefined) {
      if (this.control.length === 0) {
        this.proceed?.();
        this.proceed = null;
      }
      return this.send(answer);
    }
    const watch = this.ready.values().next().value;
    if (watch !== undefined) return this.take(watch);
    return (this.isProgressRequested || this.isPositionDue) && this.reportAll();
  }

  private send(response: WatchResponse): true {
    if (!this.sink.write(response)) this.isFull = true;
    return true;
  }

  private take(watch: StreamWatch): true {
    this.ready.delete(watch);
    const batch = this.poll(watch);
    // Nothing is pending. The watch signals when that changes.
    if (batch === null) return true;
    if (batch.kind === "canceled") {
      // The stream fails, so that the client tries another member, which may have the key.
      const { compactRevision, error } = batch;
      if (error !== undefined && !(error instanceof OverloadError)) throw error;
      this.forget(watch);
      if (error !== undefined) this.context.account?.reject(error, "bulk");
      const cancelReason = error === undefined ? "" : `${etcdPrefix}${error.message}`;
      return this.send(
        controlResponse(this.core.header(0), watch.id, { canceled: true, compactRevision, cancelReason }),
      );
    }
    this.releaseReserved(watch);
    // More events may be waiting, but other watches are served first.
    this.ready.add(watch);
    watch.isFresh = true;
    const makeHeader = (revision: number) => this.core.header(revision);
    const responses = eventResponses(makeHeader, watch.id, batch);
    const bytesMax = this.core.settings.requestBytesMax + messageOverheadBytes;
    // All at once: fragments must be consecutive, and only written bytes count against the budget.
    for (const response of responses)
      for (const part of watch.takesFragments ? fragmentsOf(response, bytesMax) : [response]) this.send(part);
    return true;
  }

  /**
   * Polls a watch. While it catches up, small batches are merged, so that a long history of small changes takes few
   * messages.
   */
  private poll(watch: StreamWatch): WatchBatch | null {
    let batch = watch.polled ?? watch.open.poll();
    watch.polled = null;
    for (let polls = 1; polls < pollsMax && batch !== null && batch.kind === "events"; polls++) {
      if (batch.throughRevision >= this.core.revision || !isSmall(batch)) break;
      const next = watch.open.poll();
      if (next === null) break;
      if (next.kind === "canceled") {
        watch.polled = next;
        break;
      }
      batch = { ...next, groups: [...batch.groups, ...next.groups] };
    }
    return batch;
  }

  // --- progress

  /**
   * Returns the revision up to which a watch has delivered all events, or null while it lags. The store treats "now"
   * as a future start.
   */
  private progressOf({ open, begunAt }: StreamWatch): number | null {
    return begunAt === this.core.revision ? begunAt : open.progress();
  }

  /** Sends the requested progress notification once all watches have delivered their events. */
  private reportAll(): boolean {
    this.isPositionDue = false;
    let revision = this.core.revision;
    for (const watch of this.watches.values()) {
      const told = this.progressOf(watch);
      if (told === null) return false;
      revision = Math.min(revision, told);
    }
    const watchId = this.isProgressRequested ? noWatchId : watchPosition.watchId;
    this.isProgressRequested = false;
    this.toldRevision = revision;
    if (this.watches.size === 0) return false;
    return this.send(controlResponse(this.core.header(revision), watchId, {}));
  }

  /** Called inside apply. If this member stopped now, a client could not resume at a position that the compaction has passed. */
  private noteCompaction(): void {
    if (this.core.storeMember.store.compactRevision <= this.toldRevision) return;
    this.isPositionDue = true;
    this.wakeUp();
  }

  /** Sends the position well before an automatic compaction reaches the last one, and after one that a watch was not ready for. */
  private armPosition(): void {
    this.cancelPosition = this.core.clock.setTimer(() => {
      const { revision, storeMember } = this.core;
      const { toldRevision } = this;
      this.isPositionDue =
        revision - toldRevision >= positionEveryRevisions || storeMember.store.compactRevision > toldRevision;
      this.armPosition();
      if (this.isPositionDue) this.wakeUp();
    }, positionEveryMs);
  }

  private armProgress(): void {
    if (this.cancelTimer !== null) return;
    const intervalMs = Math.max(this.core.settings.watchProgressIntervalMs, progressIntervalMsMin);
    const jitterMs = this.core.random.below(Math.max(1, Math.floor(intervalMs * progressJitter)));
    const tick = (): void => {
      if (this.isClosed) return;
      this.cancelTimer = this.core.clock.setTimer(tick, intervalMs + jitterMs);
      this.reportEach();
    };
    this.cancelTimer = this.core.clock.setTimer(tick, intervalMs + jitterMs);
  }

  /** Sends the periodic progress notifications, unless the client has unread messages. */
  private reportEach(): void {
    if (this.isFull || this.control.length > 0) return;
    for (const watch of this.watches.values()) {
      if (!watch.wantsProgress) continue;
      const revision = watch.isFresh ? null : this.progressOf(watch);
      watch.isFresh = false;
      if (revision !== null) this.control.push(controlResponse(this.core.header(revision), watch.id, {}));
    }
    this.wakeUp();
  }
}
