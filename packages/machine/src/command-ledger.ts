/**
 * What a machine knows besides its state: its clock, and the outcomes of recent commands. Only the log changes it.
 *
 * ```
 *  first block   clock, index
 *  other blocks  rows: kind (0: an ID, 1: a proposer, 2: an ID with another lifetime) [, that lifetime], key, time, check, outcome as a block
 * ```
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";

/** How far the clocks of replicas may differ. */
export const clockSkewMsMax = 30_000;
/** For how long a repeated ID is recognized, unless the program chooses a longer time. */
export const idRetentionMsDefault = 600_000;
export const outcomeLifetimeMs = lifetimeOf(idRetentionMsDefault);
/** The longest `id` of a command. */
export const idLengthMax = 200;
/** The limit of the IDs and their outcomes. */
export const ledgerBytesMax = 64 * 1024 * 1024;

const rowOverheadBytes = 16;
/** The objects of a row, and its places in the map and the queue. */
const rowHeapBytes = 400;
const rowsPerBlock = 4096;
const blockBytesMax = 512 * 1024;

/** The outcome of a command with an ID, or the outcomes of a proposer's latest batch. */
export type LedgerRow = {
  /** The ID, or the proposer. */
  readonly key: string;
  readonly atMs: number;
  readonly lifetimeMs: number;
  /** A checksum of the command and its input, or the batch's serial number. */
  readonly check: number;
  readonly outcome: Uint8Array;
};

/** The IDs of one lifetime, from `oldest` on, by age. A Map finds its first entry slowly after many deletions. */
type IdQueue = { rows: LedgerRow[]; oldest: number };

/** Some IDs of a ledger: their number, their size with their outcomes, and an estimate of their memory. */
export type IdUsage = { readonly count: number; readonly bytes: number; readonly heapBytes: number };

const RowKind = { id: 0, batch: 1, lastingId: 2 } as const;

/** Keeps a machine's clock, and the outcomes by which a repeated command is recognized. */
export class CommandLedger {
  /** The latest time that a command has carried, in milliseconds since 1970; 0 if none has. */
  nowMs = 0;
  /** The index of the latest command, for a log that does not number its commands. */
  index = 0;
  private bytes = 0;
  private batchBytes = 0;
  private readonly ids = new Map<string, LedgerRow>();
  /** The rows of `ids`, by lifetime. */
  private readonly queues = new Map<number, IdQueue>();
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
      const kind = reader.u8();
      if (kind > RowKind.lastingId) throw new FormatError(`a row of the ledger has the unknown kind ${kind}`);
      const lifetimeMs = kind === RowKind.lastingId ? reader.varint() : outcomeLifetimeMs;
      const [key, atMs, check] = [reader.exactText(), reader.varint(), reader.varint()];
      rows.push([
        kind === RowKind.batch,
        { key, atMs, lifetimeMs, check, outcome: new Uint8Array(reader.block()) },
      ]);
    }
    for (const [isBatch, row] of rows)
      if (isBatch) this.addBatch(row);
      else this.add(row);
  }

  /** An estimate of the memory for the IDs and their outcomes. */
  get heapBytes(): number {
    return this.bytes + this.batchBytes + (this.ids.size + this.batches.size) * rowHeapBytes;
  }

  /** Of all IDs. */
  get idUsage(): IdUsage {
    return usageOf(this.ids.size, this.bytes);
  }

  /** Of the IDs that {@link advance} to this time would leave. */
  idUsageAt(stampMs: number): IdUsage {
    let { count, bytes } = this.idUsage;
    for (const row of this.expiredRows(stampMs)) [count, bytes] = [count - 1, bytes - sizeOf(row)];
    return usageOf(count, bytes);
  }

  /** The oldest IDs that have this share of the bytes, from 0 to 1, and all that are as old. They are those before `beforeMs`. */
  oldestIds(share: number): IdUsage & { readonly beforeMs: number } {
    let [count, bytes, beforeMs] = [0, 0, 0];
    for (const row of [...this.ids.values()].sort((one, other) => one.atMs - other.atMs)) {
      if (bytes >= share * this.bytes && row.atMs >= beforeMs) break;
      [count, bytes, beforeMs] = [count + 1, bytes + sizeOf(row), row.atMs + 1];
    }
    return { ...usageOf(count, bytes), beforeMs };
  }

  /** Forgets the IDs that were recorded before a time. The others keep their lifetimes. */
  forgetIdsBefore(beforeMs: number): void {
    this.forgetIds((row) => row.atMs < beforeMs);
  }

  /** Whether {@link advance} to this time would forget an ID. */
  hasExpiredIds(stampMs: number): boolean {
    for (const { rows, oldest } of this.queues.values())
      if (isExpired(rows[oldest] as LedgerRow, stampMs)) return true;
    return false;
  }

  /** Moves the clock forward to a proposer's time, and forgets old outcomes. */
  advance(stampMs: number): void {
    if (stampMs <= this.nowMs) return;
    this.nowMs = stampMs;
    this.forgetIds((row) => isExpired(row, stampMs));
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
  record(id: string, check: number, outcome: Uint8Array, lifetimeMs = outcomeLifetimeMs): void {
    this.add({ key: id, atMs: this.nowMs, lifetimeMs, check, outcome });
  }

  /**
   * Whether a command with this ID may be proposed at this time, for a log whose commands run only when they are applied. Error texts
   * differ between engines, so the log must not depend on it.
   * @param pendingCount how many commands with IDs are proposed and not applied. Each counts as an ID of the average size.
   */
  hasRoom(id: string, stampMs: number, pendingCount = 0): boolean {
    if (this.find(id, stampMs) !== undefined) return true;
    let bytes = this.bytes + (pendingCount * this.bytes) / Math.max(1, this.ids.size);
    if (bytes < ledgerBytesMax) return true;
    for (const row of this.expiredRows(stampMs)) if ((bytes -= sizeOf(row)) < ledgerBytesMax) return true;
    return false;
  }

  lastBatchOf(proposer: string): LedgerRow | undefined {
    return this.batches.get(proposer);
  }

  recordBatch(proposer: string, serial: number, outcomes: Uint8Array): void {
    this.addBatch({
      key: proposer,
      atMs: this.nowMs,
      lifetimeMs: outcomeLifetimeMs,
      check: serial,
      outcome: outcomes,
    });
  }

  /** Returns the ledger as it is now, in blocks that are not empty and take about a millisecond each. */
  encode(): Generator<Uint8Array, void, undefined> {
    const first = new ByteWriter().varint(this.nowMs).varint(this.index).copy();
    // Replicas whose queues have begun in another order must store the same bytes.
    const queues = [...this.queues].sort(([one], [other]) => one - other);
    const ids = ([] as LedgerRow[]).concat(...queues.map(([, { rows, oldest }]) => rows.slice(oldest)));
    return encodeRows(first, ids, [...this.batches.values()]);
  }

  private forgetIds(isOld: (row: LedgerRow) => boolean): void {
    for (const [lifetimeMs, queue] of this.queues) {
      const { rows } = queue;
      for (let row = rows[queue.oldest]; row && isOld(row); row = rows[++queue.oldest]) {
        this.ids.delete(row.key);
        this.bytes -= sizeOf(row);
      }
      if (queue.oldest === rows.length) this.queues.delete(lifetimeMs);
      else if (2 * queue.oldest > rows.length) [queue.rows, queue.oldest] = [rows.slice(queue.oldest), 0];
    }
  }

  private *expiredRows(stampMs: number): Generator<LedgerRow, void, undefined> {
    for (const { rows, oldest } of this.queues.values())
      for (let at = oldest, row = rows[at]; row && isExpired(row, stampMs); row = rows[++at]) yield row;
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
    const queue = this.queues.get(row.lifetimeMs);
    if (queue === undefined) this.queues.set(row.lifetimeMs, { rows: [row], oldest: 0 });
    else queue.rows.push(row);
    this.bytes += sizeOf(row);
  }
}

/** How long a ledger keeps an ID, so that it lasts for its retention even between the slowest clock and the fastest. */
export function lifetimeOf(retentionMs: number): number {
  return retentionMs + 2 * clockSkewMsMax;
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
  return nowMs - row.atMs > row.lifetimeMs;
}

/** What a row counts towards {@link ledgerBytesMax}. */
export function sizeOf({ key, outcome }: Pick<LedgerRow, "key" | "outcome">): number {
  return key.length + outcome.length + rowOverheadBytes;
}

/** Of so many rows with this size together. */
export function usageOf(count: number, bytes: number): IdUsage {
  return { count, bytes, heapBytes: bytes + count * rowHeapBytes };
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
        const { key, atMs, lifetimeMs, check, outcome } = rows[at++] as LedgerRow;
        if (lifetimeMs !== outcomeLifetimeMs) writer.u8(RowKind.lastingId).varint(lifetimeMs);
        else writer.u8(rows === batches ? RowKind.batch : RowKind.id);
        writer.text(key).varint(atMs).varint(check).block(outcome);
      }
      yield writer.detach();
    }
}
