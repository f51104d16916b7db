/**
 * The requests that etcd rejects in any state: incomplete ones, contradictory ones, and those that would change a key twice
 * (following etcd's API reference and the order of its server's checks).
 */

import type { Command, Compare, Operation, PutRequest, RangeRequest, TxnRequest } from "@quorate/store";
import { textOf } from "../text.ts";
import { isInRange } from "./key-history.ts";

/** Operations of a transaction: the default of `--max-txn-ops`. */
export const operationsMaxDefault = 128;
/** Seconds; etcd's bound. */
const ttlMax = 9_000_000_000;

/** The reasons to reject a command in any state; empty if it is valid. */
export function faultOf(command: Command | RangeRequest, operationsMax = operationsMaxDefault): string {
  switch (command.kind) {
    case "put":
      return faultOfPut(command);
    case "range":
      return faultOfRange(command);
    case "delete-range":
      return command.key.length === 0 ? "key-empty" : "";
    case "txn":
      return faultOfTxn(command, operationsMax) || faultOfWrites(command);
    case "lease-grant":
      return command.ttlSeconds > ttlMax ? "lease-ttl-too-large" : "";
    default:
      return "";
  }
}

function faultOfPut({ key, value, lease, ignoreValue, ignoreLease }: PutRequest): string {
  if (key.length === 0) return "key-empty";
  if (ignoreValue && value.length > 0) return "value-provided";
  return ignoreLease && lease !== 0n ? "lease-provided" : "";
}

function faultOfRange({ key, sortOrder, sortTarget }: RangeRequest): string {
  if (key.length === 0) return "key-empty";
  return sortOrder < 0 || sortOrder > 2 || sortTarget < 0 || sortTarget > 4 ? "invalid-sort-option" : "";
}

/** A nested transaction's limit is what the longest enclosing list leaves of the maximum. */
function faultOfTxn({ compare, success, failure }: TxnRequest, most: number): string {
  const longest = Math.max(compare.length, success.length, failure.length);
  if (longest > most) return "too-many-ops";
  for (const condition of compare) {
    const fault = faultOfCompare(condition);
    if (fault !== "") return fault;
  }
  for (const operation of [...success, ...failure]) {
    const fault = faultOfOperation(operation, most - longest);
    if (fault !== "") return fault;
  }
  return "";
}

function faultOfCompare({ key, result, target }: Compare): string {
  if (key.length === 0) return "key-empty";
  return result < 0 || result > 3 || target < 0 || target > 4 ? "bad-command" : "";
}

function faultOfOperation(operation: Operation, most: number): string {
  if (operation.kind === "txn") return faultOfTxn(operation, most);
  return operation.kind === "empty" ? "key-not-found" : faultOf(operation);
}

// --- keys that would change twice

/** A put or a deletion somewhere in a transaction. */
type Write = {
  readonly isPut: boolean;
  readonly key: string;
  readonly rangeEnd: string;
  /** The branch that each enclosing transaction must take. */
  readonly turns: readonly Branch[];
};

type Branch = { readonly of: TxnRequest; readonly succeeds: boolean };

/** Operations that run together must not put a key twice, or put and delete it. Deleting it twice is allowed. */
function faultOfWrites(txn: TxnRequest): string {
  if (isAlone(txn.success) && isAlone(txn.failure)) return "";
  const writes: Write[] = [];
  gather(txn, [], writes);
  for (const [position, one] of writes.entries())
    for (const other of writes.slice(position + 1))
      if (isSameKey(one, other) && canMeet(one, other)) return "duplicate-key";
  return "";
}

function isAlone(operations: readonly Operation[]): boolean {
  return operations.length === 0 || (operations.length === 1 && operations[0]?.kind !== "txn");
}

function gather(txn: TxnRequest, turns: readonly Branch[], writes: Write[]): void {
  for (const succeeds of [true, false]) {
    const operations = succeeds ? txn.success : txn.failure;
    if (operations.length === 0) continue;
    const within = [...turns, { of: txn, succeeds }];
    for (const operation of operations) {
      if (operation.kind === "txn") gather(operation, within, writes);
      else if (operation.kind === "put")
        writes.push({ isPut: true, key: textOf(operation.key), rangeEnd: "", turns: within });
      else if (operation.kind === "delete-range") {
        const { key, rangeEnd } = operation;
        writes.push({ isPut: false, key: textOf(key), rangeEnd: textOf(rangeEnd), turns: within });
      }
    }
  }
}

function isSameKey(one: Write, other: Write): boolean {
  if (one.isPut && other.isPut) return one.key === other.key;
  if (one.isPut) return isInRange(one.key, other.key, other.rangeEnd);
  return other.isPut && isInRange(other.key, one.key, one.rangeEnd);
}

/** Whether both can run: they are not in opposite branches of one transaction. */
function canMeet(one: Write, other: Write): boolean {
  return !one.turns.some(({ of, succeeds }) =>
    other.turns.some((turn) => turn.of === of && turn.succeeds !== succeeds),
  );
}
