/**
 * Executes operations on keys, alone or in transactions: conditions first, then everything that could fail, then the writes.
 */

import { compareBytes, noBytes } from "@quorate/foundation/bytes";
import { type Decryptor, encryptionKeyId } from "../encryption/encrypted-value.ts";
import { activeKey, type EncryptionState, isEncryptedKey } from "../encryption/encryption-state.ts";
import { type IndexEntry, isLive } from "../keys/index-entry.ts";
import { isEmptyRange, keyRange } from "../keys/key-range.ts";
import { isPassedOver, isSkipped, type KeySpace, type ReadableKeys } from "../keys/key-space.ts";
import type { KeyValue } from "../keys/key-value.ts";
import type { Lessor } from "../keys/lessor.ts";
import { newest, type SlotRun, withoutValue } from "../keys/version-reader.ts";
import { costOfBytes, finish, type Pace, rowBytes, type Steps, unbroken } from "../steps.ts";
import { invariant } from "../store-error.ts";
import {
  type DeleteRangeResponse,
  done,
  type OperationResponse,
  type PutResponse,
  type RangeResponse,
  type RejectionCode,
  type Result,
  refused,
  type TxnResponse,
} from "./outcome.ts";
import { executeRange, isBounded, noRows, type RangeOptions, type RangeRows, rangeInSteps } from "./range.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type DeleteRangeRequest,
  type Operation,
  type PutRequest,
  type RangeRequest,
  SortTarget,
  type TxnRequest,
} from "./request.ts";

/** The value size from which a put may take several event-loop iterations. */
const longValueBytes = 1024 * 1024;

/**
 * What the ranges of one transaction may return besides the largest of them, unless a `ResponseMeter` decides. A short transaction can repeat a range thousands of
 * times; if that exhausted the heap during apply, it would do so on every member, and again at every start.
 */
export const txnResponseBytesMax = 256 * 1024 * 1024;

/** Bytes that the ranges of a transaction have returned. `isCut`: some were skipped because of {@link txnResponseBytesMax}. */
type Returned = { bytes: number; largest: number; isCut: boolean };

/**
 * The branches taken by a transaction and its nested ones, in evaluation order; `at` is the next. `hasReadEncrypted`: a
 * condition read an encrypted value that cannot be decrypted here, so `turns` is meaningless.
 */
type Path = { readonly turns: boolean[]; at: number; hasReadEncrypted: boolean };

/** The target of writes, and its rules for encrypted values. */
type Target = {
  readonly keys: KeySpace;
  readonly lessor: Lessor;
  readonly meta: { readonly encryption: EncryptionState | null };
};

/** The result of a condition, and what must hold for that result to stay valid. */
export type Judgement = { readonly holds: boolean; readonly guards: readonly Compare[] };

/** How much was executed since the store was opened: plain numbers, for metrics. Operations of transactions count as well. */
export type OperationCounts = {
  ranges: number;
  puts: number;
  /** Bytes of the keys and values of those. */
  putBytes: number;
  deletes: number;
  /** As in etcd: transactions and revocations that executed more than one operation. */
  txns: number;
};

/** Executes operations on a key space. Requests were checked by themselves before. */
export class OperationExecutor {
  private readonly keys: ReadableKeys;
  private readonly counts: OperationCounts;
  private readonly target: Target | null;
  private readonly open: Decryptor | null;

  /**
   * `target` receives the writes, or is null if none are allowed. `open` decrypts values, only for reads: apply must
   * not depend on the keys that a member has.
   */
  constructor(
    keys: ReadableKeys,
    target: Target | null,
    counts: OperationCounts,
    open: Decryptor | null = null,
  ) {
    this.keys = keys;
    this.counts = counts;
    this.target = target;
    this.open = open;
  }

  /** Reads. Outside of a transaction the revision is checked here. */
  range(request: RangeRequest, options?: RangeOptions): Result<RangeResponse> {
    const code = this.revisionRefusal(request.revision);
    if (code !== null) return refused(code);
    const at = this.readRevision(request.revision);
    return done(this.answer(executeRange(this.keys.reader, request, at, this.open, options), options));
  }

  /** Reads, in portions. */
  *rangeInSteps(request: RangeRequest, pace: Pace, options?: RangeOptions): Steps<Result<RangeResponse>> {
    const code = this.revisionRefusal(request.revision);
    return code === null ? whole(yield* this.read(request, pace, options), pace) : refused(code);
  }

  /** An upper bound of an operation's cost, in keys; values count by the page. Historical reads are unbounded. */
  costOf(operation: Operation): number {
    switch (operation.kind) {
      case "put":
        return 1 + costOfBytes(operation.value.length);
      case "txn":
        return (
          this.sumOf(operation.compare) +
          Math.max(this.sumOf(operation.success), this.sumOf(operation.failure))
        );
      case "delete-range":
        return this.keysIn(operation);
      case "range":
        if (operation.rangeEnd.length === 0) return 1;
        if (this.readRevision(operation.revision) !== newest) return Number.POSITIVE_INFINITY;
        return isBounded(operation) ? 1 + operation.limit : this.keysIn(operation);
      default:
        return 0;
    }
  }

  /** Like {@link costOf}, for only the work that will be done. Counting a small range costs about as much as reading it. */
  private costOfPath(request: TxnRequest, path: Path, pace: Pace): number {
    let cost = this.sumOf(request.compare);
    for (const operation of path.turns[path.at++] === true ? request.success : request.failure) {
      if (operation.kind === "txn") cost += this.costOfPath(operation, path, pace);
      else cost += operation.kind === "range" && !pace.wantsRows ? 1 : this.costOf(operation);
    }
    return cost;
  }

  private sumOf(operations: readonly (Operation | Compare)[]): number {
    let cost = 0;
    for (const operation of operations) {
      cost += "kind" in operation ? this.costOf(operation) : this.keysIn(operation);
    }
    return cost;
  }

  private keysIn({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): number {
    return rangeEnd.length === 0 ? 1 : this.keys.reader.count(keyRange(key, rangeEnd), newest);
  }

  /** Writes a key. */
  put(request: PutRequest, pace: Pace): Result<PutResponse> {
    const code = this.putRefusal(request);
    return code === null ? whole(this.write(request, pace), pace) : refused(code);
  }

  /** Writes a key; if its value is long, in portions. */
  *putInSteps(request: PutRequest, pace: Pace): Steps<Result<PutResponse>> {
    const code = this.putRefusal(request);
    if (code !== null) return refused(code);
    if (pace.isLong(this.costOf(request))) yield;
    return whole(yield* this.putLong(request, pace), pace);
  }

  /** Deletes; if there is much to delete, in portions. */
  *deleteRangeInSteps(request: DeleteRangeRequest, pace: Pace): Steps<Result<DeleteRangeResponse>> {
    const first = this.firstSlots(request);
    if (pace.isLong(first.next === null ? first.cost : Number.POSITIVE_INFINITY)) yield;
    return whole(yield* this.deleteKeys(request, pace, first), pace);
  }

  /** Executes a transaction in one go. */
  txn(request: TxnRequest): Result<TxnResponse> {
    return finish(this.txnInSteps(request, unbroken));
  }

  /** Executes a transaction; if there is much to do, in portions. */
  *txnInSteps(request: TxnRequest, pace: Pace): Steps<Result<TxnResponse>> {
    const path: Path = { turns: [], at: 0, hasReadEncrypted: false };
    for (const guard of request.guards ?? []) {
      const isMet =
        guard.rangeEnd.length === 0 ? this.holds(guard, path) : yield* this.allHold(guard, path, pace);
      if (!isMet) return refused("encryption-outdated");
    }
    yield* this.choose(request, path, pace);
    if (path.hasReadEncrypted) return refused("encryption-outdated");
    const code = this.branchRefusal(request, path);
    if (code !== null) return refused(code);
    path.at = 0;
    if (
      pace !== unbroken &&
      pace.isLong(this.costOfPath(request, path, pace) + costOfBytes(pace.meter?.expectedBytes ?? 0))
    )
      yield;
    path.at = 0;
    const returned: Returned = { bytes: 0, largest: 0, isCut: false };
    const response = yield* this.run(request, path, returned, pace);
    if (operationsIn(response) > 1) this.counts.txns++;
    // The writes are complete all the same: the state must not depend on this limit.
    return returned.isCut ? refused("response-too-large") : whole(response, pace);
  }

  /** Whether a transaction's conditions hold now. Null if that takes more than one step to find out, or needs encrypted values. */
  succeedsNow(request: TxnRequest, pace: Pace): boolean | null {
    const path: Path = { turns: [], at: 0, hasReadEncrypted: false };
    const { done: isDone } = this.choose({ ...request, success: [], failure: [] }, path, pace).next();
    return isDone === true && !path.hasReadEncrypted ? path.turns[0] === true : null;
  }

  /** Whether a revision cannot be read: compacted, or not there yet. */
  revisionRefusal(revision: number): RejectionCode | null {
    if (revision > this.keys.revision) return "future-revision";
    const isMissing = this.target === null ? isPassedOver : isSkipped;
    return revision > 0 && (revision < this.keys.compactRevision || isMissing(this.keys, revision))
      ? "compacted"
      : null;
  }

  /** How to read at a revision of a request: straight when it is the newest state, by history otherwise. */
  private readRevision(requested: number): number {
    return requested <= 0 || requested === this.keys.visibleRevision ? newest : requested;
  }

  private get written(): Target {
    const { target } = this;
    invariant(target !== null, "a read-only operation tried to write");
    return target;
  }

  private firstSlots({ key, rangeEnd }: DeleteRangeRequest): SlotRun {
    const { reader } = this.keys;
    return rangeEnd.length === 0 ? reader.slot(key) : reader.slots(keyRange(key, rangeEnd));
  }

  private *deleteKeys(request: DeleteRangeRequest, pace: Pace, first?: SlotRun): Steps<DeleteRangeResponse> {
    this.counts.deletes++;
    const { low, high } = keyRange(request.key, request.rangeEnd);
    const find = (from: Uint8Array): SlotRun => this.keys.reader.slots({ low: from, high });
    const prevKvs: KeyValue[] = [];
    const kept = request.prevKv ? prevKvs : undefined;
    const { keys, lessor } = this.written;
    const run = first ?? this.firstSlots(request);
    const isMany = !request.prevKv && keys.reader.index.fillsBlock(run.slots.length);
    const deletion = isMany ? keys.deleteMany({ low, high }, pace) : keys.deleteRuns(run, find, pace, kept);
    const deleted = yield* run.next === null ? deletion : lessor.detachAfter(deletion, { low, high }, pace);
    return { kind: "delete-range", revision: this.keys.visibleRevision, deleted, prevKvs };
  }

  private *read(request: RangeRequest, pace: Pace, options?: RangeOptions): Steps<RangeResponse> {
    if (!pace.wantsRows) return this.answer(noRows);
    const at = this.readRevision(request.revision);
    return this.answer(yield* rangeInSteps(this.keys.reader, request, at, this.open, pace, options));
  }

  private answer({ kvs, more, count }: RangeRows, options?: RangeOptions): RangeResponse {
    if (options?.isForMetrics !== true) this.counts.ranges++;
    return { kind: "range", revision: this.keys.visibleRevision, kvs, more, count };
  }

  private write(request: PutRequest, pace: Pace): PutResponse {
    const entry = this.keys.reader.index.get(request.key);
    const before = this.neededVersion(request, entry, pace);
    const { value, sealed } = request.ignoreValue && before !== null ? before : request;
    this.written.keys.put(request.key, entry, {
      value,
      lease: leaseFor(request, entry),
      isEncrypted: sealed === true,
    });
    return this.putAnswer(request, before);
  }

  private *putLong(request: PutRequest, pace: Pace): Steps<PutResponse> {
    const { key, value, sealed } = request;
    const entry = this.keys.reader.index.get(key);
    const before = this.neededVersion(request, entry, pace);
    if (before !== null && pace.spend(costOfBytes(before.value.length))) yield;
    const contents = { value, lease: leaseFor(request, entry), isEncrypted: sealed === true };
    yield* this.written.keys.putInSteps(key, entry, contents, pace);
    return this.putAnswer(request, before);
  }

  /** The version that a put replaces, if the put needs its value. */
  private neededVersion(request: PutRequest, entry: IndexEntry | null, pace: Pace): KeyValue | null {
    const isReturned = request.prevKv && pace.wantsRows;
    if (!isLive(entry) || !(isReturned || request.ignoreValue)) return null;
    const kv = this.keys.reader.version(entry.sequence, new Uint8Array(request.key));
    if (isReturned) pace.keep(rowBytes(kv));
    return kv;
  }

  private putAnswer(request: PutRequest, before: KeyValue | null): PutResponse {
    this.counts.puts++;
    this.counts.putBytes += request.key.length + request.value.length;
    return { kind: "put", revision: this.keys.visibleRevision, prevKv: request.prevKv ? before : null };
  }

  private putRefusal(request: PutRequest): RejectionCode | null {
    if (!isEncryptedAsAgreed(this.written.meta.encryption, request)) return "encryption-outdated";
    if (request.lease !== 0n && !this.written.lessor.has(request.lease)) return "lease-not-found";
    if (!request.ignoreValue && !request.ignoreLease) return null;
    return isLive(this.keys.reader.index.get(request.key)) ? null : "key-not-found";
  }

  /** Evaluates the conditions of a transaction and of those nested in the chosen branch, before anything is written. */
  private *choose(request: TxnRequest, path: Path, pace: Pace): Steps<void> {
    let succeeded = true;
    for (const condition of request.compare) {
      if (!succeeded) break;
      succeeded =
        condition.rangeEnd.length === 0
          ? this.holds(condition, path)
          : yield* this.allHold(condition, path, pace);
    }
    path.turns.push(succeeded);
    for (const operation of succeeded ? request.success : request.failure) {
      if (operation.kind === "txn") yield* this.choose(operation, path, pace);
    }
  }

  /** What would fail in the chosen branches. */
  private branchRefusal(request: TxnRequest, path: Path): RejectionCode | null {
    for (const operation of path.turns[path.at++] === true ? request.success : request.failure) {
      const code = this.operationRefusal(operation, path);
      if (code !== null) return code;
    }
    return null;
  }

  private operationRefusal(operation: Operation, path: Path): RejectionCode | null {
    switch (operation.kind) {
      case "range":
        return this.revisionRefusal(operation.revision) ?? this.orderRefusal(operation);
      case "put":
        return this.putRefusal(operation);
      case "txn":
        return this.branchRefusal(operation, path);
      case "delete-range":
        return null;
      case "empty":
        return "key-not-found";
    }
  }

  /** An order by values that may be encrypted is made by the proposer. */
  private orderRefusal({ sortTarget }: RangeRequest): RejectionCode | null {
    const isOpen = sortTarget !== SortTarget.value || (this.target?.meta.encryption ?? null) === null;
    return isOpen ? null : "encryption-outdated";
  }

  private *run(request: TxnRequest, path: Path, returned: Returned, pace: Pace): Steps<TxnResponse> {
    const succeeded = path.turns[path.at++] === true;
    const operations = succeeded ? request.success : request.failure;
    const responses: OperationResponse[] = [];
    for (const operation of operations) {
      if (operation.kind === "range") {
        returned.isCut = returned.bytes - returned.largest > txnResponseBytesMax;
        if (returned.isCut) continue;
        const response = yield* this.read(operation, pace);
        if (pace.meter === undefined) noteReturned(returned, response);
        responses.push(response);
      } else if (operation.kind === "put") {
        responses.push(
          isLongPut(operation) ? yield* this.putLong(operation, pace) : this.write(operation, pace),
        );
        if (pace.spend(1 + costOfBytes(operation.value.length))) yield;
      } else if (operation.kind === "delete-range") {
        responses.push(yield* this.deleteKeys(operation, pace));
      } else if (operation.kind === "txn") {
        responses.push(yield* this.run(operation, path, returned, pace));
      }
    }
    return { kind: "txn", revision: this.keys.visibleRevision, succeeded, responses };
  }

  /** Whether a condition holds for one key. */
  private holds(condition: Compare, path: Path): boolean {
    const { key, target } = condition;
    const { reader } = this.keys;
    const kv =
      target === CompareTarget.value ? reader.current(key) : withoutValue(key, reader.index.get(key));
    return kv === null ? holdsForAbsent(condition) : holdsFor(condition, this.legible(condition, kv, path));
  }

  /** Whether a condition holds for all keys of its range. */
  private *allHold(condition: Compare, path: Path, pace: Pace): Steps<boolean> {
    const range = keyRange(condition.key, condition.rangeEnd);
    if (isEmptyRange(range)) return holdsForAbsent(condition);
    let any = false;
    let all = true;
    const take = (kv: KeyValue): boolean => {
      any = true;
      all = holdsFor(condition, this.legible(condition, kv, path));
      return all;
    };
    yield* this.keys.reader.visit(range, newest, false, pace, take, condition.target === CompareTarget.value);
    return any ? all : holdsForAbsent(condition);
  }

  /** A version whose value a condition may be held against. */
  private legible({ target }: Compare, kv: KeyValue, path: Path): KeyValue {
    if (kv.sealed !== true || target !== CompareTarget.value) return kv;
    if (this.open !== null) return this.open(kv);
    path.hasReadEncrypted = true;
    return kv;
  }

  /**
   * Compares values as they are here and now, for a proposer that cannot leave it to apply. The guards hold now, and as long as they
   * hold the judgement is right: a value that was found to differ has not been written since, or none that was found to match.
   */
  *judge(condition: Compare, pace: Pace): Steps<Judgement> {
    const { key, rangeEnd } = condition;
    const { equal, less, greater } = CompareResult;
    // Guards go into the log: what was compared does not.
    const place = { key, rangeEnd, value: noBytes, lease: 0n };
    const isNone: Compare = { ...place, target: CompareTarget.version, result: equal, number: 0 };
    const unchanged = ({ key: one, modRevision }: KeyValue): Compare => ({
      ...{ ...isNone, key: one, rangeEnd: noBytes },
      ...{ target: CompareTarget.mod, number: modRevision },
    });
    const path: Path = { turns: [], at: 0, hasReadEncrypted: false };
    if (rangeEnd.length === 0) {
      const kv = this.keys.reader.current(key);
      if (kv === null) return { holds: false, guards: [isNone] };
      if (pace.spend(1 + costOfBytes(kv.value.length))) yield;
      return { holds: holdsFor(condition, this.legible(condition, kv, path)), guards: [unchanged(kv)] };
    }
    let last = null as KeyValue | null;
    let holds = false;
    yield* this.keys.reader.visit(keyRange(key, rangeEnd), newest, false, pace, (kv) => {
      last = kv;
      holds = holdsFor(condition, this.legible(condition, kv, path));
      return holds;
    });
    if (last === null) return { holds, guards: [isNone] };
    if (!holds) return { holds, guards: [unchanged(last)] };
    const isOld = { ...isNone, target: CompareTarget.mod, result: less, number: this.keys.revision + 1 };
    return { holds, guards: [isOld, { ...isNone, result: greater }] };
  }
}

/** The response, unless the meter has rejected a part of it. Writes are complete in both cases. */
function whole<Response>(response: Response, pace: Pace): Result<Response> {
  return pace.isOverflowed ? refused("response-too-large") : done(response);
}

function noteReturned(returned: Returned, { kvs }: RangeResponse): void {
  let bytes = 0;
  for (const kv of kvs) bytes += rowBytes(kv);
  returned.bytes += bytes;
  returned.largest = Math.max(returned.largest, bytes);
}

/** Whether a put is worth to be done in portions. */
export function isLongPut({ value, ignoreValue }: PutRequest): boolean {
  return value.length >= longValueBytes && !ignoreValue;
}

/** Whether a put's value is encrypted exactly when required, and with the active key. */
function isEncryptedAsAgreed(
  agreed: EncryptionState | null,
  { key, value, ignoreValue, sealed }: PutRequest,
): boolean {
  if (agreed === null) return sealed !== true;
  if (ignoreValue) return true;
  if (!isEncryptedKey(agreed.prefixes, key)) return sealed !== true;
  return sealed === true && encryptionKeyId(value) === activeKey(agreed).id;
}

function leaseFor(request: PutRequest, before: IndexEntry | null): bigint {
  return request.ignoreLease && before !== null ? before.lease : request.lease;
}

/** An absent key compares as zeros, except that every comparison of its value fails. */
function holdsForAbsent(condition: Compare): boolean {
  if (condition.target === CompareTarget.value) return false;
  return verdict(
    condition.result,
    condition.target === CompareTarget.lease ? order(0n, condition.lease) : 0 - condition.number,
  );
}

function holdsFor(condition: Compare, kv: KeyValue): boolean {
  switch (condition.target) {
    case CompareTarget.version:
      return verdict(condition.result, kv.version - condition.number);
    case CompareTarget.create:
      return verdict(condition.result, kv.createRevision - condition.number);
    case CompareTarget.mod:
      return verdict(condition.result, kv.modRevision - condition.number);
    case CompareTarget.value:
      return verdict(condition.result, compareBytes(kv.value, condition.value));
    default:
      return verdict(condition.result, order(kv.lease, condition.lease));
  }
}

function order(left: bigint, right: bigint): number {
  return left < right ? -1 : left > right ? 1 : 0;
}

function verdict(result: number, difference: number): boolean {
  switch (result) {
    case CompareResult.equal:
      return difference === 0;
    case CompareResult.greater:
      return difference > 0;
    case CompareResult.less:
      return difference < 0;
    default:
      return difference !== 0;
  }
}

/** How many operations a transaction has executed, those of nested ones included. */
function operationsIn({ responses }: TxnResponse): number {
  return responses.reduce((sum, each) => sum + (each.kind === "txn" ? operationsIn(each) : 1), 0);
}
