/**
 * A member's memory budget, and the account through which each call uses it. The package's README describes the design.
 */

import { bytesText, type Clock, OverloadError } from "@quorate/foundation";
import { ClientTable, type ClientUsage, type HeavyClient } from "./clients.ts";
import { MemoryPool, type ResidentShare } from "./memory-pool.ts";
import type { MemoryShares } from "./memory-shares.ts";
import { RequestWindow } from "./request-window.ts";
import {
  type ResponseHolder,
  ResponseMemory,
  type ResponseWire,
  restartResponse,
  smallResponseBytes,
} from "./response-memory.ts";
import type { RowMemory } from "./row-memory.ts";
import { TimeSlices } from "./time-slices.ts";

/** Essential work keeps leases, registrations and the member alive. Bulk work is a large read. The rest is normal. */
export type WorkClass = "essential" | "normal" | "bulk";

/** What calls have used, and what has happened to those that found no room. */
export type BudgetStatistics = {
  readonly requestBytes: number;
  readonly responseBytes: number;
  readonly watchBytes: number;
  /** Calls that wait for their turn. */
  readonly waiting: Readonly<Record<WorkClass, number>>;
  /** Totals since the start. */
  readonly rejections: Readonly<Record<WorkClass, number>>;
  readonly droppedResponses: number;
  /** The most work of one class that one event-loop iteration has done, in units. */
  readonly peakSliceUnits: number;
};

/** About the work of one step of a large read. */
const stepUnits = 500;
/** A connection whose requests hold no more than this is light. */
const lightRequestBytes = 16 * 1024;
/** The part of the budget that one client's JSON text leaves, unless that text takes only a quarter. */
const textReserveBytes = 96 * 1024 * 1024;
/** The messages that an open stream may hold however full the pool is. */
const streamMessageBytes = 2048;
/** About a dozen watches. */
const firstWatchesBytes = 16 * 1024;

/** What the accounts of one member share. */
type Shared = {
  readonly shares: MemoryShares;
  readonly pool: MemoryPool;
  readonly window: RequestWindow;
  readonly clients: ClientTable;
  readonly responses: ResponseMemory;
  readonly essential: TimeSlices;
  readonly normal: TimeSlices;
  readonly rejections: Record<WorkClass, number>;
  /** One error for all rejected requests: a stack trace would cost more than serving one. */
  readonly requestsFull: OverloadError;
  readonly memoryFull: OverloadError;
};

/** The budget of one member. All its listeners share it. */
export class MemoryBudget {
  readonly shares: MemoryShares;
  readonly pool: MemoryPool;
  /** The registry's instances. */
  readonly registry: ResidentShare;
  private readonly clock: Clock;
  private readonly shared: Shared;
  private droppedResponses = 0;

  /** `onDropped` is called when a response is dropped because its client did not read it. It must not throw. */
  constructor(
    shares: MemoryShares,
    clock: Clock,
    onDropped: (client: ClientUsage, bytes: number) => void = () => undefined,
  ) {
    this.shares = shares;
    const pool = new MemoryPool(shares);
    this.pool = pool;
    this.registry = pool.registry;
    this.clock = clock;
    const normal = new TimeSlices(clock);
    this.shared = {
      shares,
      pool,
      window: new RequestWindow(clock, shares.requestBytes / 4),
      clients: new ClientTable(clock.now()),
      responses: new ResponseMemory({
        clock,
        pool,
        isBusy: () => normal.waiting > 0,
        onDropped: ({ client, unsentBytes }) => {
          this.droppedResponses++;
          client.rejections++;
          onDropped(client, unsentBytes);
        },
      }),
      essential: new TimeSlices(clock),
      normal,
      rejections: { essential: 0, normal: 0, bulk: 0 },
      memoryFull: new OverloadError(
        "busy",
        "the member is near the memory limit of its container or heap; send fewer requests at once, close unused streams, or give it more memory",
      ),
      requestsFull: new OverloadError(
        "busy",
        `this connection has used its part of the ${bytesText(pool.requestBytesMax)} that --memory-budget allows for unfinished requests; send fewer at once, and try again`,
      ),
    };
  }

  /**
   * Opens the account of a call from `peer` (`address:port`). The caller must close it. `responseCopies` is how many times the size
   * of its keys and values a response takes while it is encoded: by default only the rows, which are encoded in pieces.
   */
  open(peer: string, isEssential = false, responseCopies = 1): CallAccount {
    const nowMs = this.clock.now();
    const client = this.shared.clients.enter(peer, nowMs);
    return new CallAccount(this.shared, client, isEssential, responseCopies, nowMs);
  }

  /** Call for each new connection. Node accepts one per event-loop iteration, so full slices would admit only 40 per second. */
  noteConnection(): void {
    this.shared.normal.takeBreak();
  }

  statistics(): BudgetStatistics {
    const { pool, window, responses, essential, normal, rejections } = this.shared;
    return {
      requestBytes: pool.requestBytes,
      responseBytes: pool.responseBytes,
      watchBytes: pool.watches.usedBytes,
      waiting: {
        essential: essential.waiting,
        normal: normal.waiting + window.waitingCalls,
        bulk: responses.waitingCalls,
      },
      rejections: { ...rejections },
      droppedResponses: this.droppedResponses,
      peakSliceUnits: Math.max(essential.peakUnits, normal.peakUnits),
    };
  }

  /** Up to `count` clients, by their recent work and the memory that they hold. */
  heaviestClients(count: number): readonly HeavyClient[] {
    return this.shared.clients.heaviest(count, this.clock.now());
  }
}

/** The memory and the work of one call. Closing it returns every byte, and ends whatever the call waits for. */
export class CallAccount implements ResponseHolder {
  readonly client: ClientUsage;
  readonly isEssential: boolean;
  /** On the budget's clock. */
  readonly openedAtMs: number;
  isClosed = false;
  /** What {@link take} has charged. */
  requestBytes = 0;
  /** Maintained by `ResponseMemory`. */
  builtBytes = 0;
  unsentBytes = 0;
  /** Set by a handler that keeps no row beyond its response. The memory is reused when that has been sent. */
  rowMemory: RowMemory | undefined = undefined;
  /** Called when the account is closed. A call waits in one queue at a time, which sets this. */
  onClose: (() => void) | null = null;
  private readonly shared: Shared;
  private readonly slices: TimeSlices;
  private readonly responseCopies: number;
  private watchBytes = 0;
  private exceeded: "budget" | "process" | null = null;
  private hadRivals = false;
  private appliedBytes = 0;
  private isInWindow = false;
  /** {@link take} never fails up to this many bytes. */
  private assuredBytes = 0;

  /** Use {@link MemoryBudget.open}. */
  constructor(
    shared: Shared,
    client: ClientUsage,
    isEssential: boolean,
    responseCopies: number,
    nowMs: number,
  ) {
    this.openedAtMs = nowMs;
    this.shared = shared;
    this.client = client;
    this.isEssential = isEssential;
    this.responseCopies = responseCopies;
    this.slices = this.isEssential ? shared.essential : shared.normal;
  }

  close(): void {
    if (this.isClosed) return;
    if (this.requestBytes > 0) this.changeRequest(-this.requestBytes);
    if (this.watchBytes > 0) this.chargeWatch(-this.watchBytes);
    this.isClosed = true;
    const { responses, clients } = this.shared;
    responses.releaseBuilt(this);
    responses.releaseUnsent(this);
    responses.withdraw(this, callEnded);
    this.leaveWindow();
    clients.leave(this.client);
    this.onClose?.();
  }

  /** Counts a rejection of this call, and returns its error. */
  reject(
    error: OverloadError,
    workClass: WorkClass = this.isEssential ? "essential" : "normal",
  ): OverloadError {
    this.shared.rejections[workClass]++;
    this.client.rejections++;
    return error;
  }

  get shares(): MemoryShares {
    return this.shared.shares;
  }

  /** The number of leases that fit the budget now. */
  get leasesMax(): number {
    return this.shared.pool.leasesMax;
  }

  // --- requests

  /**
   * Charges bytes of the request. Returns false, and charges nothing, if they do not fit; see {@link requestError}. A client may hold
   * twice what is free, so there is always room for another.
   */
  take(bytes: number): boolean {
    if (this.isClosed || (this.requestBytes + bytes > this.assuredBytes && !this.hasRoomFor(bytes)))
      return false;
    this.changeRequest(bytes);
    return true;
  }

  /** Like {@link take}, for JSON text, which takes about twice its size. A small container has no room for that beside Node itself. */
  takeText(bytes: number): boolean {
    const { totalBytes } = this.shared.shares;
    const limitBytes = Math.max(totalBytes / 4, totalBytes - textReserveBytes);
    const isExempt = this.isEssential || this.requestBytes + bytes <= this.assuredBytes;
    return (isExempt || this.client.requestBytes + bytes <= limitBytes) && this.take(bytes);
  }

  private hasRoomFor(bytes: number): boolean {
    const { client, isEssential } = this;
    const { pool, shares } = this.shared;
    if (!this.affords("heavy", bytes)) return false;
    if (pool.requestBytes + bytes <= shares.requestBytes / 2) return true;
    const heldBytes = isEssential ? client.essentialBytes : client.requestBytes;
    // Other uses may have grown since heavy clients borrowed, which must not shut out anybody else.
    const limitBytes =
      isEssential || heldBytes + bytes <= lightRequestBytes ? pool.requestBytesMax : pool.requestLimitBytes;
    const freeBytes = limitBytes + (isEssential ? shares.essentialBytes : 0) - pool.requestBytes;
    return bytes <= freeBytes && heldBytes <= 2 * freeBytes;
  }

  /**
   * Whether the process has the memory for this call to go on, or to stay open if it is `lasting`; see {@link requestError}. A few calls
   * always may, because they can free memory.
   */
  affords(use: "lasting" | "heavy", bytes = 0): boolean {
    const { client, isEssential } = this;
    const { pool, shares } = this.shared;
    if (pool.affords(use, bytes) || pool.requestBytes + bytes <= shares.essentialBytes) return true;
    const isLight = (isEssential ? client.essentialBytes : client.requestBytes) + bytes <= lightRequestBytes;
    if (use === "lasting") return isLight && pool.affords(isEssential ? "light" : "heavy");
    return (isLight && isEssential) || ((isLight || isEssential) && pool.affords("light"));
  }

  /** Lets an accepted stream receive small messages whatever else its connection does. */
  assureMessages(): void {
    this.assuredBytes = this.requestBytes + streamMessageBytes;
  }

  /**
   * Announces a large request, once. Returns false if its client should be held back until `onAdmitted` is called. Bytes that arrive
   * all the same are charged by {@link take}, as always.
   */
  expect(bytes: number, onAdmitted: () => void): boolean {
    if (this.isEssential || this.isInWindow || this.isClosed) return true;
    this.isInWindow = true;
    return this.shared.window.enter(this, this.client, bytes, onAdmitted);
  }

  /** Makes room for the next large request, when this one has its outcome. */
  leaveWindow(): void {
    if (!this.isInWindow) return;
    this.isInWindow = false;
    this.shared.window.leave(this);
  }

  /** Releases bytes of the request early. */
  give(bytes: number): void {
    if (this.isClosed || bytes === 0) return;
    if (bytes > this.requestBytes)
      throw new Error(`released ${bytes} bytes, but only ${this.requestBytes} were charged`);
    this.changeRequest(-bytes);
  }

  /** The error for a failed {@link take}. */
  requestError(): OverloadError {
    const { pool, requestsFull, memoryFull } = this.shared;
    return this.reject(pool.affords("lasting") ? requestsFull : memoryFull);
  }

  private changeRequest(bytes: number): void {
    this.requestBytes += bytes;
    this.shared.pool.requestBytes += bytes;
    if (this.isEssential) this.client.essentialBytes += bytes;
    else this.client.requestBytes += bytes;
  }

  /**
   * Charges an open watch, or releases one if `bytes` is negative. Returns false if it does not fit. A client may hold eight times
   * what is free, and some room is kept for the first watches of each connection.
   */
  chargeWatch(bytes: number): boolean {
    const { shared, client } = this;
    const { watches } = shared.pool;
    const freeBytes = watches.bytesMax - watches.usedBytes;
    const heldBytesMax = Math.max(firstWatchesBytes, 8 * (freeBytes - shared.shares.watcherBytes / 4));
    if (this.isClosed || (bytes > 0 && (bytes > freeBytes || client.watchBytes > heldBytesMax))) return false;
    if (bytes > 0 && !shared.pool.affords(client.watchBytes > firstWatchesBytes ? "lasting" : "heavy", bytes))
      return false;
    this.watchBytes += bytes;
    client.watchBytes += bytes;
    watches.charge(bytes);
    return true;
  }

  // --- work

  /** Counts work of about `units` if it may run now. If it returns false, pass the work to {@link runLater}. */
  admit(units: number): boolean {
    if (!this.slices.admit(this.client, units)) return false;
    this.spend(units);
    return true;
  }

  /** Runs work of about `units` now, or in its client's turn. Work that waited for a call that has ended is rejected instead. */
  run<Value>(units: number, work: () => Value | Promise<Value>): Value | Promise<Value> {
    return this.admit(units) ? work() : this.runLater(units, work);
  }

  /** Runs work that {@link admit} has refused. */
  runLater<Value>(units: number, work: () => Value | Promise<Value>): Promise<Value> {
    return new Promise((resolve, reject) => {
      this.slices.enqueue(this.client, units, () => {
        try {
          if (this.isClosed) throw callEnded();
          this.spend(units);
          resolve(work());
        } catch (error) {
          // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- whatever `work` throws
          reject(error);
        }
      });
    });
  }

  /** Counts work that was done inside {@link run}. */
  spend(units: number): void {
    this.client.work += units;
    this.slices.spend(units);
  }

  // --- responses

  /** Whether this call's client may take a step towards a large response now. */
  get hasRoom(): boolean {
    return this.isEssential || this.shared.responses.hasRoom(this.client);
  }

  /** The keys and values that one step may load. */
  get stepBytes(): number {
    return this.shared.shares.stepBytes;
  }

  /** The keys and values that may be loaded without waiting for {@link nextStep}. */
  get allowedBytes(): number {
    return this.hasRoom ? this.stepBytes : Math.min(this.stepBytes, smallResponseBytes);
  }

  /**
   * Resolves when the call may take one step of bulk work. One that `hasBegun` does not wait for its client's other responses.
   * @throws `restartResponse`, if it has begun or has charged rows; an AbortError if the call has ended
   */
  nextStep(hasBegun = false): Promise<void> {
    if (this.isClosed) return Promise.reject(callEnded());
    this.client.work += stepUnits;
    return this.shared.responses.nextStep(this, hasBegun);
  }

  /** What {@link add} has counted. */
  get rowBytes(): number {
    return this.builtBytes / this.responseCopies;
  }

  /** The keys and values that one response may have. */
  get largestBytes(): number {
    return this.shared.responses.largestBytes / this.responseCopies;
  }

  /** Charges, in steps, until the call holds `bytes` of keys and values or {@link largestBytes}. Rejects if the call ends, or the process lacks the memory. */
  async reserve(bytes: number): Promise<void> {
    const missingBytes = (): number =>
      Math.floor(Math.min(bytes, this.largestBytes) - this.builtBytes / this.responseCopies);
    const { pool, responses, memoryFull } = this.shared;
    if (!pool.affordsResponse(Math.min(bytes, this.largestBytes) * this.responseCopies))
      throw this.reject(memoryFull, "bulk");
    while (missingBytes() > 0) {
      try {
        await this.nextStep();
        if (!this.isClosed)
          responses.grow(this, Math.min(missingBytes(), this.stepBytes) * this.responseCopies);
      } catch (error) {
        if (error !== restartResponse) throw error;
      }
    }
  }

  /** Whether a response with this many bytes of keys and values can ever fit. If not, see {@link responseError}. */
  fits(bytes: number): boolean {
    this.exceeded = null;
    if (bytes <= smallResponseBytes) return true;
    if (bytes > this.largestBytes) this.exceeded = "budget";
    else if (!this.affordsResponse(bytes * this.responseCopies)) this.exceeded = "process";
    return this.exceeded === null;
  }

  /** A read may grow in a fuller process beside other responses and their garbage, because its next step waits for their memory. */
  private affordsResponse(bytes: number): boolean {
    const { pool } = this.shared;
    const { builtBytes, stepBytes } = this;
    this.hadRivals ||= pool.responseBytes - builtBytes > stepBytes;
    return (
      (this.hadRivals && bytes - builtBytes <= stepBytes && pool.affords("light")) ||
      pool.affordsResponse(bytes)
    );
  }

  /** Charges keys and values that the response keeps; negative if it drops some. If that fails, see {@link responseError}. */
  add(bytes: number): boolean {
    if (this.isClosed || !this.fits(this.builtBytes / this.responseCopies + bytes)) return false;
    return this.shared.responses.grow(this, bytes * this.responseCopies);
  }

  /**
   * Like {@link add}, for the rows of a write that is being applied. That can neither wait nor be rejected, so it overdraws the pool.
   * It fails only where the process itself has no memory left.
   */
  addApplied(bytes: number): boolean {
    const { pool, responses } = this.shared;
    this.appliedBytes += bytes;
    // `fits` admits a response within the reserve without measuring.
    const isAssured =
      this.appliedBytes <= smallResponseBytes ||
      pool.responseBytes + bytes <= pool.shares.responseReserveBytes;
    if (bytes > 0 && !isAssured && !pool.affords("light", bytes)) return false;
    // The handler of a call that has ended may still need the outcome, to undo the write.
    if (!this.isClosed) responses.charge(this, bytes * this.responseCopies);
    return true;
  }

  /** The error for a failed {@link add} or {@link fits}. */
  responseError(): Error {
    const { responses } = this.shared;
    if (this.isClosed) return callEnded();
    if (this.exceeded === null) return this.reject(responses.fullError(), "bulk");
    const reason =
      this.exceeded === "process"
        ? "the member has too little free memory; read the keys in pages with a limit, use RangeStream, or give the member more memory"
        : `--memory-budget allows ${bytesText(this.largestBytes)} for one response; read the keys in pages with a limit, use RangeStream, or raise the budget`;
    return this.reject(new OverloadError("too-large", reason), "bulk");
  }

  /** Releases what {@link add} has charged. */
  releaseBuilt(): void {
    this.shared.responses.releaseBuilt(this);
  }

  /** Sets the charge for bytes that the client has not read. If they are in the way for too long, the wire is aborted. */
  holdUnsent(bytes: number, wire: ResponseWire): void {
    if (!this.isClosed) this.shared.responses.holdUnsent(this, bytes, wire);
  }
}

const ended = Object.assign(new Error("the call has ended"), { name: "AbortError" });

/** Nobody receives this error, so all calls share one. */
export function callEnded(): Error {
  return ended;
}
