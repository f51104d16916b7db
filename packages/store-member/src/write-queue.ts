/**
 * Admits clients' writes to the log.
 *
 * The log is first in, first out, so a write waits for everything that was proposed before it. A member therefore keeps only a small
 * window of work in flight, and the rest waits here, where clients are served fairly and a rejection still means "no effect". When
 * the disk, apply or compaction falls behind, the window empties more slowly, and so the writers slow down.
 */

import { type CallAccount, type ClientUsage, callEnded, FairQueue, workUnitBytes } from "@quorate/budget";
import { OverloadError } from "@quorate/foundation";
import type { MemberClock } from "@quorate/member";
import { type Command, type Outcome, type ResponseMeter, returnsRows, type Store } from "@quorate/store";
import type { StoreCallOptions } from "./auth-calls.ts";
import type { BulkPause } from "./bulk-pause.ts";
import { type LongReads, slotWaitMs } from "./long-reads.ts";

/** Proposes a command. `meter` counts the rows of its response. */
export type Propose = (
  command: Command,
  options: StoreCallOptions,
  meter?: ResponseMeter,
) => Promise<Outcome>;

/** The work in flight, in keys or 2 KiB: enough for efficient batches, and applied within tens of milliseconds. */
const windowUnitsMax = 2048;

/**
 * While another client has recently made a small write, large ones fill the window sooner, so that fewer of them are ahead of its
 * next. They are batches already, and lose little.
 */
const smallWriteUnits = 16;
const smallWriteRecentMs = 1000;
const largeWritesUnitsMax = 256;

/** A connection may have this many small writes in flight that pass the queue, if none of its writes waits there. */
const lightWritesMax = 4;

/** Whether a command frees leases, space or the cluster, so that other writes must not delay it. */
export function isEssentialCommand({ kind }: Command): boolean {
  return kind === "lease-revoke" || kind === "compaction" || kind === "alarm";
}

/** The queues of one member. */
export class WriteQueue {
  private readonly store: Store;
  private readonly longReads: LongReads;
  private readonly propose: Propose;
  private readonly normal: WriteWindow;
  private readonly essential: WriteWindow;

  constructor(
    store: Store,
    clock: MemberClock,
    longReads: LongReads,
    proposalBytesMax: number,
    propose: Propose,
  ) {
    this.propose = propose;
    this.store = store;
    this.longReads = longReads;
    // Twice the window may be in flight. The last write may exceed it, and must still find room among the proposals.
    const units = Math.min(windowUnitsMax, proposalBytesMax / 4 / workUnitBytes);
    this.normal = new WriteWindow(clock, units, true, longReads.pause);
    this.essential = new WriteWindow(clock, windowUnitsMax, false, null);
  }

  /** Proposes a client's command in its turn. @throws OverloadError; whatever `propose` throws */
  run(command: Command, account: CallAccount, options: StoreCallOptions): Promise<Outcome> {
    const window = account.isEssential || isEssentialCommand(command) ? this.essential : this.normal;
    // The keys of deletions and comparisons cost nothing to apply, but take room in the log.
    const units = Math.max(this.store.costOf(command), Math.floor(account.requestBytes / workUnitBytes) - 1);
    if (units <= smallWriteUnits && window.isOpen && !returnsRows(command))
      return window.track(
        account.client,
        Math.max(1, Math.round(units)),
        this.propose(command, options),
        account.openedAtMs,
      );
    return this.runInTurn(window, command, units, account, options);
  }

  /** Separate, so that the common case allocates no closures. */
  private runInTurn(
    window: WriteWindow,
    command: Command,
    units: number,
    account: CallAccount,
    options: StoreCallOptions,
  ): Promise<Outcome> {
    const { propose } = this;
    if (!returnsRows(command))
      return window.run(account, units, () => propose(command, options), command.kind === "put");
    const size = this.store.responseBytesInSteps(command).next();
    const asBulk = () => this.runBulk(command, units, account, options);
    if (size.done !== true || size.value > account.allowedBytes) return asBulk();
    // The client may have stopped reading while the write waited.
    return window
      .run(account, units + size.value / workUnitBytes, () =>
        size.value > account.allowedBytes
          ? Promise.resolve(null)
          : propose(command, options, { add: (bytes) => account.addApplied(bytes) }),
      )
      .then((outcome) => outcome ?? asBulk());
  }

  /** A write with a large response reserves its memory first, so that it is not applied and then fails. */
  private runBulk(
    command: Command,
    units: number,
    account: CallAccount,
    options: StoreCallOptions,
  ): Promise<Outcome> {
    const { longReads, store, propose } = this;
    const estimate = async (branch: "larger" | "current"): Promise<number> => {
      const steps = store.responseBytesInSteps(command, branch);
      let size = steps.next();
      for (; size.done !== true; size = steps.next()) await longReads.nextStep(options);
      return size.value;
    };
    const reserveAndPropose = async (): Promise<Outcome> => {
      const code = store.auth.authorize(options.principal ?? null, command);
      if (code !== null) return { ok: false, code };
      const largerBytes = await estimate("larger");
      const expectedBytes = account.fits(largerBytes) ? largerBytes : await estimate("current");
      if (!account.fits(expectedBytes)) throw account.responseError();
      for (let left = expectedBytes; left > 0; left -= account.stepBytes) {
        await longReads.nextStep(options);
        if (!account.add(Math.min(left, account.stepBytes))) throw account.responseError();
      }
      let spareBytes = expectedBytes;
      const add = (bytes: number): boolean => {
        const missingBytes = Math.max(0, bytes - spareBytes);
        spareBytes += missingBytes - bytes;
        return account.addApplied(missingBytes);
      };
      return this.normal.run(account, units + expectedBytes / workUnitBytes, () =>
        propose(command, options, { add, expectedBytes }),
      );
    };
    return longReads.hold("paged-range", reserveAndPropose, options);
  }
}

/** A window of work in flight, and the fair queue before it. */
class WriteWindow {
  private readonly clock: MemberClock;
  private readonly unitsMax: number;
  private readonly dropsEnded: boolean;
  private readonly pause: BulkPause | null;
  private readonly queue = new FairQueue<() => void>();
  private units = 0;
  /** The work in flight that has passed the queue. */
  private passingUnits = 0;
  private smallWriter: object | null = null;
  private smallWriteAtMs = Number.NEGATIVE_INFINITY;

  /** `dropsEnded`: whether a waiting write is dropped when its call ends. */
  constructor(clock: MemberClock, unitsMax: number, dropsEnded: boolean, pause: BulkPause | null) {
    this.pause = pause;
    this.clock = clock;
    this.unitsMax = unitsMax;
    this.dropsEnded = dropsEnded;
  }

  /** Whether a write may be proposed at once. */
  get isOpen(): boolean {
    return this.units < this.unitsMax && this.queue.size === 0;
  }

  run<Value>(
    account: CallAccount,
    cost: number,
    propose: () => Promise<Value>,
    isPut = false,
  ): Promise<Value> {
    // Whole numbers, so that the sum returns to zero. Reads of the past have no known cost.
    const units = Math.max(1, Math.round(Math.min(cost, 16 * this.unitsMax)));
    const { client } = account;
    if (this.isOpen) return this.track(client, units, propose(), this.clock.now());
    // A light client's write would be next anyway. In the queue, it would wait for one more round trip.
    const isLight =
      client.openWrites === 0 || (client.openWrites < lightWritesMax && !this.queue.has(client));
    if (units <= smallWriteUnits && isLight && this.passingUnits < this.unitsMax)
      return this.track(client, units, propose(), this.clock.now(), true);
    // A decoded transaction takes about as much memory as its message. The value of a put is a view of it.
    const decodedBytes = units > smallWriteUnits && !isPut ? account.requestBytes : 0;
    if (decodedBytes > 0 && !account.take(decodedBytes)) return Promise.reject(account.requestError());
    const deadlineMs = this.clock.now() + slotWaitMs;
    client.openWrites++;
    return new Promise((resolve, reject) => {
      // It needs no timer: every proposal ends by its timeout, so the queue always moves.
      const entry = this.queue.push(client, units, () => {
        account.onClose = null;
        account.give(decodedBytes);
        client.openWrites--;
        const nowMs = this.clock.now();
        if (nowMs < deadlineMs) resolve(this.track(client, units, propose(), nowMs));
        else reject(account.reject(new OverloadError("busy", waitedTooLong)));
      });
      if (!this.dropsEnded) return;
      account.onClose = () => {
        entry.item = null;
        client.openWrites--;
        reject(callEnded());
      };
    });
  }

  /** Counts a proposal as in flight until it is settled. */
  track<Value>(
    client: ClientUsage,
    cost: number,
    proposed: Promise<Value>,
    nowMs: number,
    isPassing = false,
  ): Promise<Value> {
    const isSmall = cost <= smallWriteUnits;
    if (isSmall) {
      this.smallWriter = client;
      this.smallWriteAtMs = nowMs;
    }
    const delaysOthers =
      !isSmall && this.smallWriter !== client && nowMs - this.smallWriteAtMs < smallWriteRecentMs;
    const units = delaysOthers ? Math.ceil(this.unitsMax / largeWritesUnitsMax) * cost : cost;
    if (isPassing) this.passingUnits += units;
    else this.units += units;
    if (isPassing) this.pause?.setWanted(true);
    client.work += cost;
    client.openWrites++;
    const release = (): void => {
      if (isPassing) this.passingUnits -= units;
      else this.units -= units;
      if (isPassing) this.pause?.setWanted(this.passingUnits > 0);
      client.openWrites--;
      while (this.units < this.unitsMax && this.queue.size > 0) this.queue.shift()?.();
    };
    proposed.then(release, release);
    return proposed;
  }
}

const waitedTooLong = `this write waited ${slotWaitMs / 1000} s for its turn and was not proposed; send fewer writes at once, and try again`;
