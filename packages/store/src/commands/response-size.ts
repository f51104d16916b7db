/**
 * Estimates the response of a command from the key index, without loading a value, so that a member can find memory for it before
 * the command is proposed. The state may change before the command is applied, so the result is not a bound.
 */

import { compareBytes, successorOf } from "@quorate/bytes";
import { IndexCursor } from "../keys/index-cursor.ts";
import { type IndexEntry, isLive } from "../keys/index-entry.ts";
import { keyRange } from "../keys/key-range.ts";
import type { VersionReader } from "../keys/version-reader.ts";
import { portionKeys, rowOverheadBytes, type Steps } from "../steps.ts";
import { passes } from "./range.ts";
import type {
  Command,
  DeleteRangeRequest,
  Operation,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from "./request.ts";

/** Whether a command's response may contain rows. */
export function returnsRows(command: Command | Operation): boolean {
  switch (command.kind) {
    case "range":
      return true;
    case "put":
    case "delete-range":
      return command.prevKv;
    case "txn":
      return command.success.some(returnsRows) || command.failure.some(returnsRows);
    default:
      return false;
  }
}

/** How many ranges without a limit a command may list. */
export function countLists(command: Command | Operation): number {
  if (command.kind === "range")
    return command.rangeEnd.length > 0 && command.limit <= 0 && !command.countOnly ? 1 : 0;
  if (command.kind !== "txn") return 0;
  const add = (sum: number, operation: Operation): number => sum + countLists(operation);
  return Math.max(command.success.reduce(add, 0), command.failure.reduce(add, 0));
}

/** A put of at least this many bytes counts towards the later ranges of its transaction. */
const largeValueBytes = 1024;

/**
 * The bytes of the rows that a command would return now. `reader` gives the current state at each step. `succeeds` chooses the branch
 * of a transaction; if it returns null, the larger one counts.
 */
export function* responseBytesInSteps(
  reader: () => VersionReader,
  command: Command,
  succeeds: (request: TxnRequest) => boolean | null,
): Steps<number> {
  let examined = 0;

  function* ofSelection(request: RangeRequest | DeleteRangeRequest): Steps<number> {
    const read = request.kind === "range" ? request : null;
    const ofRow = (key: Uint8Array, entry: IndexEntry | null): number =>
      isLive(entry) && (read === null || passes(read, entry))
        ? rowOverheadBytes + key.length + (read?.keysOnly === true ? 0 : entry.valueBytes)
        : 0;
    if (request.rangeEnd.length === 0) return ofRow(request.key, reader().index.get(request.key));
    const range = keyRange(request.key, request.rangeEnd);
    // With a limit, the first keys stand for those that another order would select.
    const rowsMax = read !== null && read.limit > 0 ? read.limit : Number.POSITIVE_INFINITY;
    let bytes = 0;
    let cursor = new IndexCursor(reader().index, range, false, false);
    for (let rows = 0; rows < rowsMax && cursor.next(); ) {
      const more = ofRow(cursor.key, cursor.entry);
      bytes += more;
      if (more > 0) rows++;
      if (++examined % portionKeys !== 0) continue;
      const low = successorOf(cursor.key);
      yield;
      cursor = new IndexCursor(reader().index, { low, high: range.high }, false, false);
    }
    return bytes;
  }

  /** How much the transaction's own puts add to a range. */
  function* ofGrowth({ key, rangeEnd }: RangeRequest, puts: readonly PutRequest[]): Steps<number> {
    const { low, high } = keyRange(key, rangeEnd);
    let bytes = 0;
    for (const put of puts) {
      if (compareBytes(put.key, low) >= 0 && (high === null || compareBytes(put.key, high) < 0))
        bytes += Math.max(0, put.value.length - (reader().index.get(put.key)?.valueBytes ?? 0));
      if (++examined % portionKeys === 0) yield;
    }
    return bytes;
  }

  function* ofAll(operations: readonly (Command | Operation)[], puts: PutRequest[]): Steps<number> {
    let bytes = 0;
    for (const operation of operations) {
      if (operation.kind === "txn") {
        const isSuccess = succeeds(operation);
        if (isSuccess !== null) yield;
        bytes += Math.max(
          isSuccess === true ? 0 : yield* ofAll(operation.failure, puts),
          isSuccess === false ? 0 : yield* ofAll(operation.success, puts),
        );
      } else if (operation.kind === "put") {
        const entry = operation.prevKv ? reader().index.get(operation.key) : null;
        if (isLive(entry)) bytes += rowOverheadBytes + operation.key.length + entry.valueBytes;
        if (operation.value.length >= largeValueBytes) puts.push(operation);
      } else if (operation.kind === "delete-range") {
        if (operation.prevKv) bytes += yield* ofSelection(operation);
      } else if (operation.kind === "range" && !operation.countOnly) {
        bytes += yield* ofSelection(operation);
        if (puts.length > 0 && !operation.keysOnly) bytes += yield* ofGrowth(operation, puts);
      }
    }
    return bytes;
  }

  return yield* ofAll([command], []);
}
