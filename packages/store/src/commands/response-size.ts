/**
 * Estimates the response of a command from the key index, without loading a value, so that a member can find memory for it before
 * the command is proposed. The state may change before the command is applied, so the result is not a bound.
 */

import { successorOf } from "@quorate/bytes";
import { IndexCursor } from "../keys/index-cursor.ts";
import { isLive } from "../keys/index-entry.ts";
import { type KeyRange, keyRange } from "../keys/key-range.ts";
import type { VersionReader } from "../keys/version-reader.ts";
import { portionKeys, rowOverheadBytes, type Steps } from "../steps.ts";
import type { Command, Operation } from "./request.ts";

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

/** The bytes of the rows that a command would return now, in its larger branch. `reader` gives the current state at each step. */
export function* responseBytesInSteps(reader: () => VersionReader, command: Command): Steps<number> {
  let examined = 0;

  function* ofRange(range: KeyRange, rowsMax: number, withValues: boolean): Steps<number> {
    let bytes = 0;
    let cursor = new IndexCursor(reader().index, range, false, false);
    for (let rows = 0; rows < rowsMax && cursor.next(); rows++) {
      bytes += rowOverheadBytes + cursor.key.length + (withValues ? cursor.entry.valueBytes : 0);
      if (++examined % portionKeys !== 0) continue;
      const low = successorOf(cursor.key);
      yield;
      cursor = new IndexCursor(reader().index, { low, high: range.high }, false, false);
    }
    return bytes;
  }

  function ofKey(key: Uint8Array, withValue: boolean): number {
    const entry = reader().index.get(key);
    return isLive(entry) ? rowOverheadBytes + key.length + (withValue ? entry.valueBytes : 0) : 0;
  }

  function* ofAll(operations: readonly (Command | Operation)[]): Steps<number> {
    let bytes = 0;
    for (const operation of operations) {
      if (operation.kind === "txn") {
        bytes += Math.max(yield* ofAll(operation.success), yield* ofAll(operation.failure));
      } else if (operation.kind === "put") {
        if (operation.prevKv) bytes += ofKey(operation.key, true);
      } else if (
        operation.kind === "range"
          ? !operation.countOnly
          : operation.kind === "delete-range" && operation.prevKv
      ) {
        const { key, rangeEnd, limit = 0, keysOnly = false } = operation as Selection;
        // With a limit, the first keys stand for those that another order would select.
        const rowsMax = limit > 0 ? limit : Number.POSITIVE_INFINITY;
        bytes +=
          rangeEnd.length === 0
            ? ofKey(key, !keysOnly)
            : yield* ofRange(keyRange(key, rangeEnd), rowsMax, !keysOnly);
      }
    }
    return bytes;
  }

  return yield* ofAll([command]);
}

type Selection = {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit?: number;
  readonly keysOnly?: boolean;
};
