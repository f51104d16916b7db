/**
 * The client's state of one watch: its options, its position and the events not yet consumed. Independent of streams.
 */

import {
  EventType,
  FilterType,
  WatchCreateRequest,
  type WatchResponse,
  type Event as WireEvent,
} from "@quorate/etcd-api";
import { checkOptions, rule } from "../arguments.ts";
import { ClientError } from "../client-error.ts";
import { KeyValue } from "../keys/key-value.ts";
import { isSelection, type Selection, selectionRules, toWireRange } from "../keys/selection.ts";

/** The keys to watch, and the options of the watch. */
export type WatchOptions = Selection & {
  /** The first revision to watch. Default: changes from now on. */
  readonly startRevision?: number;
  /** Adds the key's previous value to each event. Default: `false`. */
  readonly withPrevious?: boolean;
  /** The kind of events to leave out. Default: all events are reported. */
  readonly without?: "puts" | "deletes";
  /**
   * Also yields `progress` batches while there are no events. The server sends them every few minutes, and on request. Default:
   * `false`.
   */
  readonly withProgress?: boolean;
  /**
   * What happens when the watch needs revisions that have been compacted. `fail` throws ClientError `compacted`. `restart` yields a
   * `gap` batch, and continues after the gap. Default: `"fail"`.
   */
  readonly onCompacted?: "fail" | "restart";
  /** Closes the watch without an error. Default: none. */
  readonly signal?: AbortSignal;
};

const watchRules = {
  startRevision: rule.integer,
  withPrevious: rule.flag,
  without: rule.choice(["deletes", "puts"], /^(?:no)?del(?:ete[sd]?|etions?)?$/i),
  withProgress: rule.exactFlag,
  onCompacted: rule.choice(["fail", "restart"], /^(?:fail|error|throw|reject|stop|false|)$/i),
  signal: rule.signal,
};

/** Throws ClientError `invalid`. A bare key selects that key. */
export function checkWatchOptions(options: WatchOptions): void {
  if (isSelection(options))
    checkOptions<object>("watch", options, { ...selectionRules(options), ...watchRules });
}

/** One change of one key. */
export type WatchEvent = {
  /** Whether the key was written or deleted. */
  readonly type: "put" | "delete";
  /** The key and its new value. For a deletion, only the key and the revision are set. */
  readonly keyValue: KeyValue;
  /** The previous key-value pair, if requested and not compacted. */
  readonly previous: KeyValue | null;
  /** Whether the key did not exist before. */
  readonly isCreation: boolean;
};

/**
 * One item of a watch.
 *
 * - `events`: changes in revision order. The changes of one revision are never split.
 * - `progress`: there were no changes up to `revision`.
 * - `gap`: the changes from `fromRevision` to `revision` have been compacted; read the keys again. Later events follow
 *   as usual.
 */
export type WatchBatch = {
  readonly kind: "events" | "progress" | "gap";
  /** Empty unless the kind is `events`. */
  readonly events: readonly WatchEvent[];
  /** Every change up to this revision has been reported or lies in the gap. */
  readonly revision: number;
  /** The start of a gap, or 0 if the watch had not seen a revision yet. Always 0 for other kinds. */
  readonly fromRevision: number;
};

/** A watch that yields the server's responses instead of batches. */
export type RawWatch = {
  /** Replaces the keys and filters of the options. */
  readonly request: WatchCreateRequest;
  readonly onInterrupted: (error: ClientError) => void;
};

/** A buffered item. Only the items of a raw watch have a response. */
type Delivery = WatchBatch & { readonly response?: WatchResponse };

/** The watch ID of a progress response that applies to the whole stream. */
export const allWatchesId = -1n;

/** The limits of a buffer. */
export type BufferBounds = { readonly eventsMax: number; readonly bytesMax: number };

/** How the iteration ends once the buffer is empty. */
type Ending = { readonly error: ClientError | null };

const noEvents: readonly WatchEvent[] = [];
/** The approximate memory of an event, excluding its key and value. */
const eventOverheadBytes = 200;

/** The position of one watch, and its buffer. */
export class Subscription {
  readonly options: WatchOptions;
  readonly raw: RawWatch | null;
  /** Whether a server has ever confirmed the watch. */
  isConfirmed = false;
  /** The first revision that has not been seen; 0: from now on. */
  nextRevision: number;
  /** Cancelled at the server until the consumer has caught up. */
  isParked = false;
  /** The highest revision that the store has been seen to have. */
  seenRevision = 0;
  /** Resolves to the first watched revision at the first confirmation. Rejects if the watch fails before that. */
  readonly started: Promise<number>;

  private readonly bounds: BufferBounds;
  private readonly onDrained: (subscription: Subscription) => void;
  private readonly start = Promise.withResolvers<number>();
  /**
   * The first revision whose events are new on the current stream: the requested one, or the one after the last event.
   * It differs from `nextRevision` because a progress notification must never cause an event to be dropped as a duplicate.
   */
  private freshRevision = 0;
  private batches: { readonly batch: Delivery; readonly events: number; readonly bytes: number }[] = [];
  private events = 0;
  private bytes = 0;
  private waiting: ((result: IteratorResult<Delivery, undefined>) => void) | null = null;
  private failWaiting: ((error: ClientError) => void) | null = null;
  private ending: Ending | null = null;
  /** Events of a revision that is not complete. */
  private tail: readonly WireEvent[] = [];

  /** `onDrained` is called when a parked subscription's buffer is half empty. */
  constructor(
    options: WatchOptions,
    bounds: BufferBounds,
    onDrained: (subscription: Subscription) => void,
    raw: RawWatch | null = null,
  ) {
    this.options = options;
    this.raw = raw;
    this.nextRevision = options.startRevision ?? 0;
    this.bounds = bounds;
    this.onDrained = onDrained;
    this.started = this.start.promise;
    this.started.catch(() => {});
  }

  /** Whether the watch has ended, for any reason. */
  get isOver(): boolean {
    return this.ending !== null;
  }

  /** Whether the buffer exceeds a limit. */
  get isFull(): boolean {
    return this.events >= this.bounds.eventsMax || this.bytes >= this.bounds.bytesMax;
  }

  /** The request that resumes the watch at its position. Discards a revision that the last stream delivered in part. */
  toRequest(): WatchCreateRequest {
    this.tail = [];
    this.freshRevision = this.nextRevision;
    if (this.raw !== null)
      return { ...this.raw.request, startRevision: this.nextRevision, watchId: 0n, fragment: false };
    const { without, withPrevious, withProgress } = this.options;
    const filters =
      without === undefined ? [] : [without === "puts" ? FilterType.NOPUT : FilterType.NODELETE];
    return WatchCreateRequest.create({
      ...toWireRange(this.options),
      startRevision: this.nextRevision,
      progressNotify: withProgress ?? false,
      filters,
      prevKv: withPrevious ?? false,
      fragment: true,
    });
  }

  /** Records that the server started the watch at this store revision. */
  confirm(storeRevision: number): void {
    this.isConfirmed = true;
    this.seenRevision = Math.max(this.seenRevision, storeRevision);
    if (this.nextRevision === 0) this.nextRevision = storeRevision + 1;
    this.start.resolve(this.nextRevision);
  }

  /** Adds received events. `isPartial`: their last revision continues in the next message. */
  take(events: readonly WireEvent[], isPartial: boolean): void {
    const all = this.tail.length === 0 ? events : [...this.tail, ...events];
    const lastRevision = all.at(-1)?.kv?.modRevision ?? 0;
    const complete = isPartial ? all.findIndex(({ kv }) => kv?.modRevision === lastRevision) : all.length;
    this.tail = isPartial ? all.slice(complete) : [];
    // A server that starts before the requested revision would otherwise cause duplicates.
    const fresh = all.slice(0, complete).filter(({ kv }) => (kv?.modRevision ?? 0) >= this.freshRevision);
    const revision = fresh.at(-1)?.kv?.modRevision;
    if (revision === undefined) return;
    this.seenRevision = Math.max(this.seenRevision, revision);
    this.nextRevision = revision + 1;
    this.freshRevision = this.nextRevision;
    if (this.raw !== null) return;
    this.push({ kind: "events", events: fresh.flatMap(toWatchEvent), revision, fromRevision: 0 }, fresh);
  }

  /** Buffers a response if this is a raw watch. The ID on the shared stream changes with each resumption, so it is hidden. */
  forward(received: WatchResponse): void {
    if (this.raw === null) return;
    const watchId = received.watchId === allWatchesId ? allWatchesId : this.raw.request.watchId;
    const response = { ...received, watchId };
    this.push({ kind: "events", events: noEvents, revision: 0, fromRevision: 0, response }, response.events);
  }

  /** Records that nothing changed up to this revision. `isSure`: a later stream may safely resume after it. `isRequested`: see `Watch.requestPosition`. */
  progress(revision: number, isSure = true, isRequested = false): void {
    if (revision < this.nextRevision - 1 || this.tail.length > 0) return;
    this.seenRevision = Math.max(this.seenRevision, revision);
    if (isSure) this.nextRevision = revision + 1;
    if (!isRequested && this.options.withProgress !== true) return;
    this.push({ kind: "progress", events: noEvents, revision, fromRevision: 0 }, []);
  }

  /** Like {@link progress}, without telling the reader. */
  advance(revision: number): void {
    if (revision < this.nextRevision || this.tail.length > 0) return;
    this.seenRevision = Math.max(this.seenRevision, revision);
    this.nextRevision = revision + 1;
  }

  /** Records that the changes up to this revision are no longer available. */
  skip(compactRevision: number): void {
    const fromRevision = this.nextRevision;
    this.nextRevision = compactRevision + 1;
    this.push({ kind: "gap", events: noEvents, revision: compactRevision, fromRevision }, []);
  }

  /** Ends the watch. With an error, the buffer is delivered first and then the error; without one, nothing more is. */
  end(error: ClientError | null): void {
    if (this.ending !== null) return;
    this.ending = { error };
    this.tail = [];
    if (error === null) this.batches = [];
    if (!this.isConfirmed)
      this.start.reject(error ?? new ClientError("canceled", "the watch was closed before it had started"));
    const resolve = this.waiting;
    const reject = this.failWaiting;
    this.waiting = null;
    this.failWaiting = null;
    if (error === null) resolve?.({ done: true, value: undefined });
    else if (reject !== null) {
      this.ending = { error: null };
      reject(error);
    }
  }

  /** The next batch, when there is one. Throws ClientError once if the watch failed. One call at a time. */
  next(): Promise<IteratorResult<Delivery, undefined>> {
    const first = this.batches.shift();
    if (first !== undefined) {
      this.events -= first.events;
      this.bytes -= first.bytes;
      if (this.isParked && this.isHalfEmpty()) this.onDrained(this);
      return Promise.resolve({ done: false, value: first.batch });
    }
    if (this.ending !== null) {
      const { error } = this.ending;
      this.ending = { error: null };
      return error === null ? Promise.resolve({ done: true, value: undefined }) : Promise.reject(error);
    }
    if (this.waiting !== null) return Promise.reject(new Error("a watch allows only one reader at a time"));
    return new Promise((resolve, reject) => {
      this.waiting = resolve;
      this.failWaiting = reject;
    });
  }

  private isHalfEmpty(): boolean {
    return this.events <= this.bounds.eventsMax / 2 && this.bytes <= this.bounds.bytesMax / 2;
  }

  private push(batch: Delivery, events: readonly WireEvent[]): void {
    if (this.ending !== null) return;
    const resolve = this.waiting;
    if (resolve !== null) {
      this.waiting = null;
      this.failWaiting = null;
      resolve({ done: false, value: batch });
      return;
    }
    const bytes = events.reduce((sum, event) => sum + bytesOf(event), 0);
    this.batches.push({ batch, events: events.length, bytes });
    this.events += events.length;
    this.bytes += bytes;
  }
}

function toWatchEvent({ type, kv, prevKv }: WireEvent): WatchEvent[] {
  if (kv === null) return [];
  const isPut = type === EventType.PUT;
  return [
    {
      type: isPut ? "put" : "delete",
      keyValue: new KeyValue(kv),
      previous: prevKv === null ? null : new KeyValue(prevKv),
      isCreation: isPut && kv.createRevision === kv.modRevision,
    },
  ];
}

function bytesOf({ kv, prevKv }: WireEvent): number {
  const now = kv === null ? 0 : kv.key.length + kv.value.length;
  const before = prevKv === null ? 0 : prevKv.key.length + prevKv.value.length;
  return eventOverheadBytes + now + before;
}
