/**
 * Estimates the response of a command from the key index, without loading a value, so that a member can find memory for it before
 * the command is proposed. The state may change before the command is applied, so the result is not a bound.
 */

import { compareBytes, successorOf } from "@quorate/foundation/bytes";
import { IndexCursor } from "../keys/index-cursor.ts";
import { type IndexEntry, isLive } from "../keys/index-entry.ts";
import { type KeyRange, keyRange, rangeHolds } from "../keys/key-range.ts";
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

/** Whether a transaction may return the keys of a range more than once. */
export function repeatsLists(command: Command): boolean {
  if (command.kind !== "txn" || !returnsRows(command)) return false;
  const lists = listsOf(command, []).sort((one, other) => compareBytes(one.low, other.low));
  return lists.some(({ low }, at) => at > 0 && rangeHolds(lists[at - 1] as KeyRange, low));
}

/** Adds the ranges that the branch with more of them lists. */
function listsOf(operation: Operation, lists: KeyRange[]): KeyRange[] {
  if (operation.kind === "range" && operation.rangeEnd.length > 0 && !operation.countOnly)
    lists.push(keyRange(operation.key, operation.rangeEnd));
  if (operation.kind !== "txn") return lists;
  const [success, failure]: [KeyRange[], KeyRange[]] = [[], []];
  for (const each of operation.success) listsOf(each, success);
  for (const each of operation.failure) listsOf(each, failure);
  for (const range of success.length < failure.length ? failure : success) lists.push(range);
  return lists;
}

/** A put of at least this many bytes counts towards the later ranges of its transaction. */
const largeValueBytes = 1024;

/**
 * The bytes of the rows that a command would return now. `reader` gives the current state at each step. `succeeds` chooses the branch
 * of a transaction; if it returns null, the larger one counts.
 */
export function responseBytesInSteps(
  reader: Estimate["reader"],
  command: Command,
  succeeds: Estimate["succeeds"],
): Steps<number> {
  return new Estimate(reader, succeeds).ofAll([command], []);
}

/** A class, because nested generator functions would get new prototypes with every call. */
class Estimate {
  readonly reader: () => VersionReader;
  readonly succeeds: (request: TxnRequest) => boolean | null;
  private examined = 0;

  constructor(reader: Estimate["reader"], succeeds: Estimate["succeeds"]) {
    this.reader = reader;
    this.succeeds = succeeds;
  }

  private *ofSelection(request: RangeRequest | DeleteRangeRequest): Steps<number> {
    const read = request.kind === "range" ? request : null;
    const ofRow = (key: Uint8Array, entry: IndexEntry | null): number =>
      isLive(entry) && (read === null || passes(read, entry))
        ? rowOverheadBytes + key.length + (read?.keysOnly === true ? 0 : entry.valueBytes)
        : 0;
    if (request.rangeEnd.length === 0) return ofRow(request.key, this.reader().index.get(request.key));
    const range = keyRange(request.key, request.rangeEnd);
    // With a limit, the first keys stand for those that another order would select.
    const rowsMax = read !== null && read.limit > 0 ? read.limit : Number.POSITIVE_INFINITY;
    let bytes = 0;
    let cursor = new IndexCursor(this.reader().index, range, false, false);
    for (let rows = 0; rows < rowsMax && cursor.next();) {
      const more = ofRow(cursor.key, cursor.entry);
      bytes += more;
      if (more > 0) rows++;
      if (++this.examined % portionKeys !== 0) continue;
      const low = successorOf(cursor.key);
      yield;
      cursor = new IndexCursor(this.reader().index, { low, high: range.high }, false, false);
    }
    return bytes;
  }

  /** How much the transaction's own puts add to a range. */
  private *ofGrowth({ key, rangeEnd }: RangeRequest, puts: readonly PutRequest[]): Steps<number> {
    const { low, high } = keyRange(key, rangeEnd);
    let bytes = 0;
    for (const put of puts) {
      if (compareBytes(put.key, low) >= 0 && (high === null || compareBytes(put.key, high) < 0))
        bytes += Math.max(0, put.value.length - (this.reader().index.get(put.key)?.valueBytes ?? 0));
      if (++this.examined % portionKeys === 0) yield;
    }
    return bytes;
  }

  *ofAll(operations: readonly (Command | Operation)[], puts: PutRequest[]): Steps<number> {
    let bytes = 0;
    for (const operation of operations) {
      if (operation.kind === "txn") {
        const isSuccess = this.succeeds(operation);
        if (isSuccess !== null) yield;
        bytes += Math.max(
          isSuccess === true ? 0 : yield* this.ofAll(operation.failure, puts),
          isSuccess === false ? 0 : yield* this.ofAll(operation.success, puts),
        );
      } else if (operation.kind === "put") {
        const entry = operation.prevKv ? this.reader().index.get(operation.key) : null;
        if (isLive(entry)) bytes += rowOverheadBytes + operation.key.length + entry.valueBytes;
        if (operation.value.length >= largeValueBytes) puts.push(operation);
      } else if (operation.kind === "delete-range") {
        if (operation.prevKv) bytes += yield* this.ofSelection(operation);
      } else if (operation.kind === "range" && !operation.countOnly) {
        bytes += yield* this.ofSelection(operation);
        if (puts.length > 0 && !operation.keysOnly) bytes += yield* this.ofGrowth(operation, puts);
      }
    }
    return bytes;
  }
}
