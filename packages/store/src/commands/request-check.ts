/**
 * Stateless request checks. A front end runs them before proposing, and apply runs them again. They run in etcd's
 * order, since clients see which one fails first.
 */

import { compareBytes, noBytes, successorOf } from "@quorate/foundation/bytes";
import { ByteTree } from "../backend/byte-tree.ts";
import { higherEnd, isEmptyRange, type KeyRange, keyRange } from "../keys/key-range.ts";
import type { RejectionCode } from "./outcome.ts";
import {
  type AuthCommand,
  type Command,
  type Compare,
  type Operation,
  PermissionType,
  type PutRequest,
  type RangeRequest,
  type TxnRequest,
} from "./request.ts";

/** Operations in each list of a transaction (etcd's default of `--max-txn-ops`). */
export const txnOperationsMax = 128;

/** Longest TTL of a lease, in seconds (etcd's bound). */
export const leaseTtlSecondsMax = 9_000_000_000;

/** Validates a command without the state. Returns the rejection, or null. */
export function checkCommand(command: Command): RejectionCode | null {
  switch (command.kind) {
    case "put":
      return checkPut(command);
    case "delete-range":
      return command.key.length === 0 ? "key-empty" : null;
    case "txn":
      return checkTxn(command);
    case "compaction":
      return Number.isSafeInteger(command.revision) ? null : "bad-command";
    case "lease-grant":
      return command.ttlSeconds > leaseTtlSecondsMax ? "lease-ttl-too-large" : null;
    case "lease-revoke":
    case "lease-checkpoint":
    case "start-record":
    case "token-end":
    case "add":
    case "reseal":
      return null;
    case "encryption-set":
      return command.keys.length === 0 ? "bad-command" : null;
    case "alarm":
      return command.action < 0 || command.action > 2 || command.alarm < 0 || command.alarm > 2
        ? "bad-command"
        : null;
    default:
      return checkAuthCommand(command);
  }
}

/** Rejects only malformed commands. As in etcd, names and the rest are validated after the permission check. */
function checkAuthCommand(command: AuthCommand): RejectionCode | null {
  switch (command.kind) {
    case "auth-user-add":
      return (command.passwordHash.length === 0) === command.noPassword ? null : "bad-command";
    case "auth-user-change-password":
      return command.passwordHash.length === 0 ? "bad-command" : null;
    case "auth-role-grant-permission": {
      const type = command.permission?.type ?? PermissionType.read;
      return Object.values<number>(PermissionType).includes(type) ? null : "bad-command";
    }
    default:
      return null;
  }
}

/** Validates a range request without the state. Returns the rejection, or null. */
export function checkRange(request: RangeRequest): RejectionCode | null {
  if (request.key.length === 0) return "key-empty";
  const orderKnown = request.sortOrder >= 0 && request.sortOrder <= 2;
  const targetKnown = request.sortTarget >= 0 && request.sortTarget <= 4;
  return orderKnown && targetKnown ? null : "invalid-sort-option";
}

function checkPut(request: PutRequest): RejectionCode | null {
  if (request.key.length === 0) return "key-empty";
  if (request.ignoreValue && request.value.length !== 0) return "value-provided";
  if (request.ignoreLease && request.lease !== 0n) return "lease-provided";
  return null;
}

/** Validates a transaction without the state. Returns the rejection, or null. */
export function checkTxn(request: TxnRequest): RejectionCode | null {
  const malformed = checkTxnLists(request, txnOperationsMax);
  if (malformed !== null) return malformed;
  return isConflictFree(request.success) && isConflictFree(request.failure) ? null : "duplicate-key";
}

/** A nested transaction gets what its parents' longest lists left over. */
function checkTxnLists(request: TxnRequest, operationsMax: number): RejectionCode | null {
  const longest = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (longest > operationsMax) return "too-many-ops";
  for (const condition of request.compare) {
    const code = checkCompare(condition);
    if (code !== null) return code;
  }
  const left = operationsMax - longest;
  return checkOperations(request.success, left) ?? checkOperations(request.failure, left);
}

function checkOperations(operations: readonly Operation[], operationsMax: number): RejectionCode | null {
  for (const operation of operations) {
    const code = checkOperation(operation, operationsMax);
    if (code !== null) return code;
  }
  return null;
}

function checkCompare(condition: Compare): RejectionCode | null {
  if (condition.key.length === 0) return "key-empty";
  const known =
    condition.result >= 0 && condition.result <= 3 && condition.target >= 0 && condition.target <= 4;
  return known ? null : "bad-command";
}

function checkOperation(operation: Operation, operationsMax: number): RejectionCode | null {
  switch (operation.kind) {
    case "range":
      return checkRange(operation);
    case "put":
      return checkPut(operation);
    case "delete-range":
      return operation.key.length === 0 ? "key-empty" : null;
    case "txn":
      return checkTxnLists(operation, operationsMax);
    case "empty":
      return "key-not-found";
  }
}

/** Keys that operations may put, and keys that they may delete. */
type Writes = { readonly puts: ByteTree<true>; readonly deletes: IntervalSet };

function noWrites(): Writes {
  return { puts: new ByteTree<true>(), deletes: new IntervalSet() };
}

/**
 * Whether no key can change twice when these operations run together. Deletes may overlap each other; the two branches
 * of a nested transaction never run together and may share keys.
 */
function isConflictFree(operations: readonly Operation[]): boolean {
  // One operation that nests no others cannot meet any.
  if (operations.length <= 1 && operations[0]?.kind !== "txn") return true;
  return collectWrites(operations) !== null;
}

function collectWrites(operations: readonly Operation[]): Writes | null {
  const writes = noWrites();
  for (const operation of operations) {
    if (operation.kind === "range") continue;
    if (operation.kind === "put") {
      if (writes.deletes.holds(operation.key) || writes.puts.set(operation.key, true) === true) return null;
      continue;
    }
    const more = writesOf(operation);
    if (more === null || !addWrites(writes, more)) return null;
  }
  return writes;
}

function writesOf(operation: Operation): Writes | null {
  const writes = noWrites();
  if (operation.kind === "delete-range") writes.deletes.add(keyRange(operation.key, operation.rangeEnd));
  if (operation.kind !== "txn") return writes;
  for (const branch of [operation.success, operation.failure]) {
    const more = collectWrites(branch);
    if (more === null) return null;
    for (const key of keysOf(more.puts)) writes.puts.set(key, true);
    for (const range of more.deletes.ranges()) writes.deletes.add(range);
  }
  return writes;
}

/** Adds what runs together with `writes`; false when a key could change twice. */
function addWrites(writes: Writes, more: Writes): boolean {
  const deletes = more.deletes.ranges();
  for (const range of deletes) {
    const cursor = writes.puts.cursor(range.low, range.high);
    if (cursor.next()) return false;
  }
  const added = keysOf(more.puts);
  for (const key of added) {
    if (writes.puts.get(key) === true || writes.deletes.holds(key)) return false;
  }
  for (const key of added) writes.puts.set(key, true);
  for (const range of deletes) writes.deletes.add(range);
  return true;
}

function keysOf(tree: ByteTree<true>): Uint8Array[] {
  const keys: Uint8Array[] = [];
  const cursor = tree.cursor(noBytes, null);
  while (cursor.next()) keys.push(cursor.key);
  return keys;
}

/** Whether a transaction only reads. One that nests another always goes through the log, as in etcd. */
export function isReadOnlyTxn(request: TxnRequest): boolean {
  const reads = (operation: Operation): boolean => operation.kind === "range";
  return request.success.every(reads) && request.failure.every(reads);
}

/** A set of keys made of ranges, kept as disjoint intervals: membership in logarithmic time however many ranges overlap. */
class IntervalSet {
  /** Upper ends by lower ends; null is open. */
  private readonly ends = new ByteTree<{ readonly high: Uint8Array | null }>();

  add(range: KeyRange): void {
    if (isEmptyRange(range)) return;
    let low = range.low;
    let high = range.high;
    const before = this.at(range.low);
    if (before !== null) {
      low = before.low;
      high = higherEnd(high, before.high);
    }
    for (;;) {
      const cursor = this.ends.cursor(low, high);
      if (!cursor.next()) break;
      high = higherEnd(high, cursor.value.high);
      this.ends.delete(cursor.key);
    }
    this.ends.set(low, { high });
  }

  holds(key: Uint8Array): boolean {
    return this.ends.size > 0 && this.at(key) !== null;
  }

  /** The disjoint intervals in order. */
  ranges(): KeyRange[] {
    const ranges: KeyRange[] = [];
    const cursor = this.ends.cursor(noBytes, null);
    while (cursor.next()) ranges.push({ low: cursor.key, high: cursor.value.high });
    return ranges;
  }

  private at(key: Uint8Array): KeyRange | null {
    const cursor = this.ends.cursor(noBytes, successorOf(key), true);
    if (!cursor.next()) return null;
    const { high } = cursor.value;
    return high === null || compareBytes(key, high) < 0 ? { low: cursor.key, high } : null;
  }
}
