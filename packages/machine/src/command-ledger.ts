/**
 * What a machine knows besides its state: its clock, and the outcomes of recent commands. Only the log changes it.
 *
 * ```
 *  first block   clock, index
 *  other blocks  rows: flag (a proposer's row), key, time, check, outcome as a block
 * ```
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";

/** How far the clocks of replicas may differ. */
export const clockSkewMsMax = 30_000;
/** Ten minutes, even between the slowest clock and the fastest. */
export const outcomeLifetimeMs = 600_000 + 2 * clockSkewMsMax;
/** The longest `id` of a command. */
export const idLengthMax = 200;
/** Beyond this size of the rows, commands with new IDs must not be proposed. */
export const ledgerBytesMax = 64 * 1024 * 1024;

const rowOverheadBytes = 16;
/** The objects of a row, and its places in the map and the queue. */
export const rowHeapBytes = 400;
const rowsPerBlock = 4096;
const blockBytesMax = 512 * 1024;

/** The outcome of a command with an ID, or the outcomes of a proposer's latest batch. */
export type LedgerRow = {
  /** The ID, or the proposer. */
  readonly key: string;
  readonly atMs: number;
  /** A checksum of the command and its input, or the batch's serial number. */
  readonly check: number;
  readonly outcome: Uint8Array;
};

/** Keeps a machine's clock, and the outcomes by which a repeated command is recognized. */
export class CommandLedger {
  /** The latest time that a command has carried, in milliseconds since 1970; 0 if none has. */
  nowMs = 0;
  /** The index of the latest command, for a log that does not number its commands. */
  index = 0;
  private bytes = 0;
  private batchBytes = 0;
  private readonly ids = new Map<string, LedgerRow>();
  /** The rows of `ids` from `oldest` on, by age. A Map finds its first entry slowly after many deletions. */
  private queue: LedgerRow[] = [];
  private oldest = 0;
  /** By age. */
  private readonly batches = new Map<string, LedgerRow>();

  /** Reverses {@link encode}. @throws FormatError */
  static decode(blocks: readonly Uint8Array[]): CommandLedger {
    const ledger = new CommandLedger();
    for (const [at, block] of blocks.entries()) ledger.readBlock(block, at === 0);
    return ledger;
  }

  /** One step of {@link decode}. @throws FormatError, and has then changed nothing */
  readBlock(block: Uint8Array, isFirst: boolean): void {
    const reader = new ByteReader(block);
    if (isFirst) return void ([this.nowMs, this.index] = [reader.varint(), reader.varint()]);
    const rows: (readonly [boolean, LedgerRow])[] = [];
    while (reader.remaining > 0) {
      const [isBatch, key, atMs, check] = [
        reader.flag(),
        reader.exactText(),
        reader.varint(),
        reader.varint(),
      ];
      rows.push([isBatch, { key, atMs, check, outcome: new Uint8Array(reader.block()) }]);
    }
    for (const [isBatch, row] of rows)
      if (isBatch) this.addBatch(row);
      else this.add(row);
  }

  /** An estimate of the memory for the IDs and their outcomes. */
  get heapBytes(): number {
    return this.bytes + this.batchBytes + (this.ids.size + this.batches.size) * rowHeapBytes;
  }

  /** Whether {@link advance} to this time would forget an ID. */
  hasExpiredIds(stampMs: number): boolean {
    const first = this.queue[this.oldest];
    return first !== undefined && isExpired(first, stampMs);
  }

  /** Moves the clock forward to a proposer's time, and forgets old outcomes. */
  advance(stampMs: number): void {
    if (stampMs <= this.nowMs) return;
    this.nowMs = stampMs;
    for (let row = this.queue[this.oldest]; row && isExpired(row, stampMs); row = this.queue[++this.oldest]) {
      this.ids.delete(row.key);
      this.bytes -= sizeOf(row);
    }
    if (2 * this.oldest > this.queue.length) {
      this.queue = this.queue.slice(this.oldest);
      this.oldest = 0;
    }
    for (const row of this.batches.values()) {
      if (!isExpired(row, stampMs)) break;
      this.removeBatch(row.key);
    }
  }

  /** The row of an ID, unless {@link advance} to this time would forget it. */
  find(id: string, stampMs = this.nowMs): LedgerRow | undefined {
    const row = this.ids.get(id);
    return row !== undefined && isExpired(row, stampMs) ? undefined : row;
  }

  /** Records the outcome of an ID that has none. */
  record(id: string, check: number, outcome: Uint8Array): void {
    this.add({ key: id, atMs: this.nowMs, check, outcome });
  }

  /** Whether a command with this ID may be proposed at this time. Error texts differ between engines, so the log must not depend on it. */
  hasRoom(id: string, stampMs: number, hasMemory = true): boolean {
    return (
      (hasMemory && this.bytes < ledgerBytesMax) ||
      this.ids.has(id) ||
      this.ids.size === 0 ||
      this.hasExpiredIds(stampMs)
    );
  }

  lastBatchOf(proposer: string): LedgerRow | undefined {
    return this.batches.get(proposer);
  }

  recordBatch(proposer: string, serial: number, outcomes: Uint8Array): void {
    this.addBatch({ key: proposer, atMs: this.nowMs, check: serial, outcome: outcomes });
  }

  /** Returns the ledger as it is now, in blocks that are not empty and take about a millisecond each. */
  encode(): Generator<Uint8Array, void, undefined> {
    const first = new ByteWriter().varint(this.nowMs).varint(this.index).copy();
    return encodeRows(first, this.queue.slice(this.oldest), [...this.batches.values()]);
  }

  private addBatch(row: LedgerRow): void {
    this.removeBatch(row.key);
    this.batches.set(row.key, row);
    this.batchBytes += sizeOf(row);
  }

  private removeBatch(proposer: string): void {
    const row = this.batches.get(proposer);
    if (row !== undefined && this.batches.delete(proposer)) this.batchBytes -= sizeOf(row);
  }

  private add(row: LedgerRow): void {
    this.ids.set(row.key, row);
    this.queue.push(row);
    this.bytes += sizeOf(row);
  }
}

/** Why a value cannot be the `id` of a command; null if it can. */
export function findIdProblem(id: unknown): string | null {
  return typeof id === "string" && id !== "" && id.length <= idLengthMax && id.isWellFormed()
    ? null
    : `id must be a string of 1 to ${idLengthMax} characters`;
}

/** The latest time that a majority of the clocks have reached. */
export function majorityTimeMs(clocksMs: readonly number[]): number {
  return clocksMs.toSorted((one, other) => other - one)[clocksMs.length >> 1] ?? 0;
}

function isExpired(row: LedgerRow, nowMs: number): boolean {
  return nowMs - row.atMs > outcomeLifetimeMs;
}

function sizeOf({ key, outcome }: LedgerRow): number {
  return key.length + outcome.length + rowOverheadBytes;
}

function* encodeRows(
  first: Uint8Array,
  ids: readonly LedgerRow[],
  batches: readonly LedgerRow[],
): Generator<Uint8Array, void, undefined> {
  yield first;
  for (const rows of [ids, batches])
    for (let at = 0; at < rows.length;) {
      const writer = new ByteWriter();
      for (const end = Math.min(rows.length, at + rowsPerBlock); at < end && writer.length < blockBytesMax;) {
        const { key, atMs, check, outcome } = rows[at++] as LedgerRow;
        writer
          .flag(rows === batches)
          .text(key)
          .varint(atMs)
          .varint(check)
          .block(outcome);
      }
      yield writer.detach();
    }
}
