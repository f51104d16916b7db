/**
 * The memory of responses that are being built or have not been read, and the queue of bulk work that waits for it.
 *
 * 1. A small response never waits.
 * 2. A client may take a step towards a larger one while it holds less than what is left of half the share. However many clients are
 *    greedy, there is room for one that is not (dynamic thresholds: Choudhury and Hahne, IEEE/ACM ToN 6(2), 1998).
 * 3. The oldest incomplete response that waits may use the other half. If the others are still in its way, the newest start again.
 * 4. While work waits, responses that are not being read are dropped, those of the heaviest client first.
 * 5. If unread responses exceed the share all the same, they are dropped at once, in the same order.
 * 6. One response at a time may outgrow half the share. It then borrows all its memory from the pool, and leaves the share to the others.
 */

import { bytesText, type Clock, OverloadError } from "@quorate/foundation";
import type { ClientUsage } from "./clients.ts";
import type { MemoryPool } from "./memory-pool.ts";
import type { RowMemory } from "./row-memory.ts";

/** A response of up to this many bytes of keys and values is small. */
export const smallResponseBytes = 16 * 1024;
/** A client that holds no more than this may always take a step, unless the memory is full. */
const lightClientBytes = 64 * 1024;
/** More concurrent responses than this would not be sent any sooner. */
const sharedBytesMax = 512 * 1024 * 1024;
/** Bulk work gets one in this many iterations while normal work waits. */
const bulkIterationsMax = 4;

const checkEveryMs = 1000;
/** After this many checks, a response that nobody reads is dropped even if it blocks only its own client. */
const stalledChecksMax = 10;
/** After this many checks of a full memory, responses that are read slowly are dropped too. */
const fullChecksMax = 20;
/**
 * The time before a drop is multiplied for each of these in the largest unread response. The kernel buffers this much, and so hides the
 * progress of a slow reader for seconds.
 */
const patienceBytes = 4 * 1024 * 1024;
const patienceMax = 5;

/** Tells a call that the memory of its incomplete response was taken away. The call must drop its rows, and start again. */
export const restartResponse: Error = new Error("an older response needed the memory");

/** Where a response waits for its client. */
export type ResponseWire = {
  /** Bytes that the client has not taken yet. */
  readonly bufferedBytes: number;
  /** Drops them, and breaks the call or connection. */
  abort?(): void;
};

/** The response memory of one call. */
export type ResponseHolder = {
  readonly client: ClientUsage;
  /** Charged for a response that is being built, and for written bytes. */
  builtBytes: number;
  unsentBytes: number;
  readonly rowMemory?: RowMemory | undefined;
};

type Unsent = { readonly wire: ResponseWire; seenBytes: number; stalledChecks: number };

/** The dependencies of {@link ResponseMemory}. */
export type ResponseMemoryDeps = {
  readonly clock: Clock;
  readonly pool: MemoryPool;
  /** Whether normal work is waiting. */
  readonly isBusy: () => boolean;
  readonly onDropped: (holder: ResponseHolder) => void;
};

/** The response memory of one member. */
export class ResponseMemory {
  private readonly pool: MemoryPool;
  /** Rule 6. */
  private borrower: ResponseHolder | null = null;
  private readonly deps: ResponseMemoryDeps;
  private readonly bytesMax: number;
  private readonly fullBytes: number;
  private readonly sharedBytes: number;
  private readonly unsent = new Map<ResponseHolder, Unsent>();
  /** Incomplete responses, the oldest first. */
  private readonly incomplete = new Set<ResponseHolder>();
  /** The calls that wait for a step, by client, in the order of service. */
  private readonly waiting = new Map<ClientUsage, Map<ResponseHolder, PromiseWithResolvers<void>>>();
  private unsentBytes = 0;
  private isScheduled = false;
  private yieldedIterations = 0;
  private cancelCheck: (() => void) | null = null;
  private fullChecks = 0;

  constructor(deps: ResponseMemoryDeps) {
    const { responseBytes, responseReserveBytes } = deps.pool.shares;
    this.pool = deps.pool;
    this.deps = deps;
    this.bytesMax = responseBytes;
    this.fullBytes = responseBytes - responseReserveBytes;
    this.sharedBytes = Math.min(responseBytes / 2, sharedBytesMax);
  }

  /** The most that one response may take. */
  get largestBytes(): number {
    return this.pool.responseLimitBytes - this.bytesMax / 16;
  }

  /** The number of calls that wait for a step. */
  get waitingCalls(): number {
    let count = 0;
    for (const calls of this.waiting.values()) count += calls.size;
    return count;
  }

  /** Whether a client may take a step now (rule 2). */
  hasRoom({ responseBytes }: ClientUsage): boolean {
    if (!this.isFull) return responseBytes <= Math.max(lightClientBytes, this.sharedBytes - this.usedBytes);
    // Slow readers can keep the share full for long. A client that holds nothing then gets a step from half of the reserve.
    const { pool } = this;
    const reserveBytes = pool.shares.responseReserveBytes;
    return (
      responseBytes === 0 &&
      this.unsentBytes > Math.max(reserveBytes, patienceBytes) &&
      !this.wouldBeFull(pool.responseBytes - reserveBytes / 2, this.borrowedBytes)
    );
  }

  /** Charges a growing response. Returns false, and charges nothing, if it is not small and does not fit the pool. */
  grow(holder: ResponseHolder, bytes: number): boolean {
    const { pool } = this;
    const isSmall = bytes <= 0 || holder.builtBytes + bytes <= smallResponseBytes;
    if (!isSmall && pool.responseBytes + bytes > pool.responseLimitBytes) return false;
    this.charge(holder, bytes);
    return true;
  }

  /** Charges a growing response, whether it fits or not. */
  charge(holder: ResponseHolder, bytes: number): void {
    if (bytes > 0) this.pool.noteGrowth(bytes);
    holder.builtBytes += bytes;
    this.change(holder, bytes);
  }

  /** Releases a response that was encoded or abandoned. */
  releaseBuilt(holder: ResponseHolder): void {
    if (this.incomplete.size > 0) this.incomplete.delete(holder);
    holder.rowMemory?.forget();
    const { builtBytes } = holder;
    if (builtBytes === 0) return;
    holder.builtBytes = 0;
    this.change(holder, -builtBytes);
  }

  /** Sets the charge for bytes that wait in a wire. */
  holdUnsent(holder: ResponseHolder, bytes: number, wire: ResponseWire): void {
    if (bytes === 0) {
      this.releaseUnsent(holder);
      return;
    }
    if (holder.unsentBytes === 0) this.unsent.set(holder, { wire, seenBytes: 0, stalledChecks: 0 });
    const difference = bytes - holder.unsentBytes;
    holder.unsentBytes = bytes;
    this.unsentBytes += difference;
    this.change(holder, difference);
    if (this.unsentBytes - (this.borrower?.unsentBytes ?? 0) > this.bytesMax) this.dropUnread();
  }

  releaseUnsent(holder: ResponseHolder): void {
    const { unsentBytes } = holder;
    if (unsentBytes === 0) return;
    this.unsent.delete(holder);
    holder.unsentBytes = 0;
    this.unsentBytes -= unsentBytes;
    this.change(holder, -unsentBytes);
  }

  /**
   * Resolves when a call may take one step, in an event-loop iteration that no other step shares. Clients are served in turn.
   * @throws {@link restartResponse}
   */
  nextStep(holder: ResponseHolder, hasBegun: boolean): Promise<void> {
    if (hasBegun || holder.builtBytes > 0) this.incomplete.add(holder);
    if (holder.builtBytes === 0) holder.rowMemory?.forget();
    const calls = this.waiting.get(holder.client) ?? new Map<ResponseHolder, PromiseWithResolvers<void>>();
    this.waiting.set(holder.client, calls);
    const step = calls.get(holder) ?? Promise.withResolvers<void>();
    calls.set(holder, step);
    this.schedule();
    return step.promise;
  }

  /** Ends a call's wait, if it has one. */
  withdraw(holder: ResponseHolder, makeError: () => Error): void {
    if (this.waiting.size > 0) this.takeWaiting(holder)?.reject(makeError());
  }

  /** What counts against the share. */
  private get usedBytes(): number {
    return this.pool.responseBytes - this.borrowedBytes;
  }

  private get borrowedBytes(): number {
    return this.borrower === null ? 0 : this.borrower.builtBytes + this.borrower.unsentBytes;
  }

  private get isFull(): boolean {
    return this.wouldBeFull(this.pool.responseBytes, this.borrowedBytes);
  }

  private wouldBeFull(bytes: number, borrowedBytes: number): boolean {
    if (bytes > this.bytesMax / 8 && !this.pool.affords("lasting")) return true;
    if (bytes <= this.fullBytes) return false;
    const { responseLimitBytes, shares } = this.pool;
    return bytes - borrowedBytes > this.fullBytes || bytes > responseLimitBytes - shares.responseReserveBytes;
  }

  private change(holder: ResponseHolder, bytes: number): void {
    holder.client.responseBytes += bytes;
    this.pool.responseBytes += bytes;
    if (holder.builtBytes + holder.unsentBytes > this.bytesMax / 2) this.borrower ??= holder;
    else if (this.borrower === holder) this.borrower = null;
    if (bytes < 0) this.schedule();
  }

  private takeWaiting(holder: ResponseHolder): PromiseWithResolvers<void> | undefined {
    const calls = this.waiting.get(holder.client);
    const step = calls?.get(holder);
    calls?.delete(holder);
    if (calls?.size === 0) this.waiting.delete(holder.client);
    if (this.waiting.size === 0) {
      this.cancelCheck?.();
      this.cancelCheck = null;
      this.fullChecks = 0;
    }
    return step;
  }

  private schedule(): void {
    if (this.isScheduled || this.waiting.size === 0) return;
    this.isScheduled = true;
    this.deps.clock.defer(this.grantStep);
  }

  private readonly grantStep = (): void => {
    this.isScheduled = false;
    if (this.deps.isBusy() && ++this.yieldedIterations < bulkIterationsMax) {
      this.schedule();
      return;
    }
    this.yieldedIterations = 0;
    const oldest = this.oldestWithRoom();
    for (const [client, calls] of this.waiting) {
      const privileged = oldest?.client === client ? oldest : undefined;
      const holder = this.hasRoom(client) ? calls.keys().next().value : privileged;
      if (holder === undefined) {
        this.cancelCheck ??= this.deps.clock.setTimer(this.check, checkEveryMs);
        continue;
      }
      this.takeWaiting(holder)?.resolve();
      if (this.waiting.delete(client)) this.waiting.set(client, calls);
      this.schedule();
      return;
    }
  };

  /** Rule 3: the oldest incomplete response that waits, if it may take a step. */
  private oldestWithRoom(): ResponseHolder | undefined {
    const waiting = [...this.incomplete].filter((one) => this.waiting.get(one.client)?.has(one));
    const oldest = waiting.find((one) => one === this.borrower) ?? waiting[0];
    if (oldest === undefined) return undefined;
    // It may have outgrown half the share while another response borrowed.
    this.change(oldest, 0);
    const others = waiting.filter((one) => one !== oldest && one.builtBytes > 0);
    const hasRoom = (bytes: number, borrowedBytes: number): boolean =>
      !this.wouldBeFull(bytes, borrowedBytes) || bytes - oldest.builtBytes <= this.bytesMax / 32;
    // Any other memory is returned when its client has read it.
    let stuckBytes = others.reduce((sum, { builtBytes }) => sum + builtBytes, oldest.builtBytes);
    for (const newest of others.toReversed()) {
      if (hasRoom(stuckBytes, oldest === this.borrower ? oldest.builtBytes : 0)) break;
      stuckBytes -= newest.builtBytes;
      this.takeWaiting(newest)?.reject(restartResponse);
      this.releaseBuilt(newest);
    }
    return hasRoom(this.pool.responseBytes, this.borrowedBytes) ? oldest : undefined;
  }

  /** Rule 4. */
  private readonly check = (): void => {
    this.cancelCheck = null;
    this.fullChecks = this.isFull ? this.fullChecks + 1 : 0;
    const heaviest = this.heaviestUnsent();
    const largestBytes = heaviest[0]?.[0].unsentBytes ?? 0;
    const patience = Math.min(patienceMax, Math.ceil(largestBytes / patienceBytes));
    for (const [holder, unsent] of heaviest) {
      const { bufferedBytes } = unsent.wire;
      unsent.stalledChecks = bufferedBytes === unsent.seenBytes ? unsent.stalledChecks + 1 : 0;
      unsent.seenBytes = bufferedBytes;
      const isInTheWay = this.isFull
        ? unsent.stalledChecks >= patience || this.fullChecks >= patience * fullChecksMax
        : unsent.stalledChecks >= stalledChecksMax && !this.hasRoom(holder.client);
      if (isInTheWay) this.drop(holder, unsent.wire);
    }
    this.schedule();
  };

  /** The error of a response that does not fit beside the others. */
  fullError(): OverloadError {
    return new OverloadError(
      "busy",
      `other responses occupy the ${bytesText(this.pool.responseLimitBytes)} that --memory-budget allows for them; try again, or read fewer keys at once`,
    );
  }

  /** Rule 5. It frees a sixteenth, so that the next response does not have to sort again. */
  private dropUnread(): void {
    for (const [holder, { wire }] of this.heaviestUnsent()) {
      if (this.usedBytes <= (this.bytesMax * 15) / 16) return;
      if (holder !== this.borrower) this.drop(holder, wire);
    }
  }

  private heaviestUnsent(): (readonly [ResponseHolder, Unsent])[] {
    // Node's streams do not report the draining of a short write.
    for (const [holder, { wire }] of this.unsent) if (wire.bufferedBytes === 0) this.releaseUnsent(holder);
    return [...this.unsent].sort(
      ([one], [other]) =>
        other.client.responseBytes - one.client.responseBytes || other.unsentBytes - one.unsentBytes,
    );
  }

  private drop(holder: ResponseHolder, wire: ResponseWire): void {
    this.deps.onDropped(holder);
    this.releaseUnsent(holder);
    // Deferred, because the caller may be inside this wire, or inside apply.
    this.deps.clock.defer(() => wire.abort?.());
  }
}
