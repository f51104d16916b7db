/**
 * A model of the store, written from etcd's documentation. It executes the log's commands in order and returns the expected
 * result of each. It shares only the request types with the store.
 *
 * Permissions, users and encrypted values are out of its scope and are checked elsewhere.
 */

import type {
  AlarmRequest,
  Command,
  Compare,
  DeleteRangeRequest,
  LeaseGrantRequest,
  Operation,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from "@quorate/store";
import { textOf } from "../text.ts";
import { type Change, type GroupSeen, KeyHistory } from "./key-history.ts";
import { faultOf, operationsMaxDefault } from "./request-rules.ts";

/** An expected response; `revision` is that of the header. */
export type ModelResult =
  | {
      readonly kind: "range";
      readonly revision: number;
      readonly rows: readonly Change[];
      /** Values are left out. */
      readonly keysOnly: boolean;
      readonly more: boolean;
      readonly count: number;
    }
  | { readonly kind: "put"; readonly revision: number; readonly before: Change | null }
  | {
      readonly kind: "delete-range";
      readonly revision: number;
      readonly deleted: number;
      readonly before: readonly Change[];
    }
  | {
      readonly kind: "txn";
      readonly revision: number;
      readonly succeeded: boolean;
      readonly answers: readonly ModelResult[];
    }
  | {
      readonly kind: "lease-grant";
      readonly revision: number;
      readonly id: bigint;
      readonly ttlSeconds: number;
    }
  | { readonly kind: "alarm"; readonly revision: number; readonly alarms: readonly Alarm[] }
  | { readonly kind: "compaction" | "lease-revoke" | "lease-checkpoint"; readonly revision: number };

/** A request's expected result: a response, or the code of a rejection, which changes nothing. */
export type Due = ModelResult | string;

export type ModelLease = {
  readonly ttlSeconds: number;
  /** Of the last checkpoint; 0: none. */
  remainingSeconds: number;
};

type Alarm = { readonly memberId: bigint; readonly alarm: number };

/** A compaction, and what the revision was then. */
type Compaction = { readonly during: number; readonly revision: number };

/** A transaction whose comparisons have been evaluated, with the operations of the chosen branch. */
type Decided = {
  readonly kind: "decided";
  readonly succeeded: boolean;
  readonly steps: readonly (Exclude<Operation, TxnRequest> | Decided)[];
};

// The numbers of etcd's protocol.
const [ascending, descending] = [1, 2];
const [byKey, byVersion, byCreate, byMod, byValue] = [0, 1, 2, 3, 4];
const [equal, greater, less] = [0, 1, 2];
const [ofVersion, ofCreate, ofMod, ofValue] = [0, 1, 2, 3];
const [noSpace, corrupt] = [1, 2];
const [getAlarms, raise] = [0, 1];

const nothing: Change[] = [];

export class StoreModel {
  /** A new store is at 1; the first change makes it 2. */
  revision = 1;
  /** `--max-txn-ops`. */
  operationsMax = operationsMaxDefault;
  /** Changes by revision, from 2 on, without gaps. */
  readonly groups: GroupSeen[] = [];
  readonly keys = new KeyHistory();
  readonly leases = new Map<bigint, ModelLease>();
  private readonly compactions: Compaction[] = [{ during: 0, revision: -1 }];
  private alarms: readonly Alarm[] = [];
  /** The changes of the command being applied. */
  private changes = nothing;

  /** The revision of the last compaction, or 0. */
  get compactRevision(): number {
    return Math.max(0, this.compacted);
  }

  /** The same, but -1 before the first compaction, because revision 0 can be compacted. */
  get compacted(): number {
    return (this.compactions.at(-1) as Compaction).revision;
  }

  /**
   * Applies the next command of the log. `denial` is its authorization error, if any. Returns null for a command outside the model's scope.
   */
  apply(command: Command, denial = ""): Due | null {
    if (!isKnown(command)) return null;
    const code = this.alarmRefusal(command) || faultOf(command, this.operationsMax) || denial;
    if (code !== "") return code;
    this.changes = [];
    const due = this.execute(command);
    if (this.changes.length > 0) this.groups.push({ revision: ++this.revision, events: this.changes });
    this.changes = nothing;
    return due;
  }

  /**
   * The valid responses to a read while the store is at a revision. There may be several, because a compaction can come between two
   * reads of one revision.
   */
  read(request: RangeRequest | TxnRequest, revision: number): readonly Due[] {
    const fault = faultOf(request, this.operationsMax);
    if (fault !== "") return [fault];
    const decided = request.kind === "txn" ? this.decide(request, revision) : request;
    return this.compactedDuring(revision).map(
      (compacted) => this.refusal(decided, revision, compacted) || this.run(decided, revision),
    );
  }

  /** The expected result of a range in the current state, including the alarms. */
  range(request: RangeRequest): Due {
    if (this.alarms.some(({ alarm }) => alarm === corrupt)) return "corrupt";
    return this.read(request, this.revision).at(-1) as Due;
  }

  private compactedDuring(revision: number): readonly number[] {
    const before = this.compactions.findLast(({ during }) => during < revision);
    const during = this.compactions.filter((one) => one.during === revision);
    return [...(before === undefined ? [] : [before]), ...during].map((one) => one.revision);
  }

  // --- commands

  private execute(command: Known): Due {
    switch (command.kind) {
      case "put":
      case "delete-range":
        return this.refusal(command, this.revision, this.compacted) || this.run(command, this.next);
      case "txn": {
        const decided = this.decide(command, this.revision);
        return this.refusal(decided, this.revision, this.compacted) || this.run(decided, this.next);
      }
      case "compaction": {
        const { revision } = command;
        if (revision <= this.compacted) return "compacted";
        if (revision > this.revision) return "future-revision";
        this.compactions.push({ during: this.revision, revision });
        return { kind: "compaction", revision: this.revision };
      }
      case "lease-grant":
        return this.grant(command);
      case "lease-revoke": {
        if (!this.leases.delete(command.id)) return "lease-not-found";
        for (const version of this.keys.attached(command.id, this.revision)) this.remove(version);
        return { kind: "lease-revoke", revision: this.shown };
      }
      case "lease-checkpoint":
        for (const { id, remainingTtlSeconds } of command.checkpoints) {
          const lease = this.leases.get(id);
          if (lease !== undefined) lease.remainingSeconds = Math.max(0, remainingTtlSeconds);
        }
        return { kind: "lease-checkpoint", revision: this.revision };
      case "add":
        // A leader replaces it with a transaction. One that reaches the log has no effect.
        return "bad-command";
      case "alarm":
        return { kind: "alarm", revision: this.revision, alarms: this.changeAlarms(command) };
    }
  }

  private grant({ id, ttlSeconds: asked }: LeaseGrantRequest): Due {
    if (id === 0n) return "lease-not-found";
    if (this.leases.has(id)) return "lease-exists";
    const ttlSeconds = Math.max(1, asked);
    this.leases.set(id, { ttlSeconds, remainingSeconds: 0 });
    return { kind: "lease-grant", revision: this.revision, id, ttlSeconds };
  }

  /** CORRUPT allows only alarms and checkpoints; NOSPACE allows whatever needs no space. */
  private alarmRefusal(command: Known): string {
    if (this.alarms.length === 0 || command.kind === "alarm" || command.kind === "lease-checkpoint")
      return "";
    const isOn = (kind: number): boolean => this.alarms.some(({ alarm }) => alarm === kind);
    if (isOn(corrupt)) return "corrupt";
    return isOn(noSpace) && takesRoom(command) ? "no-space" : "";
  }

  private changeAlarms({ action, memberId, alarm }: AlarmRequest): readonly Alarm[] {
    if (action === getAlarms) return this.alarms.filter((one) => alarm === 0 || one.alarm === alarm);
    const others = this.alarms.filter((one) => one.memberId !== memberId || one.alarm !== alarm);
    const isOn = others.length < this.alarms.length;
    const asked = { memberId, alarm };
    if (action === raise) {
      if (alarm === 0) return [];
      if (!isOn) this.alarms = [...this.alarms, asked].toSorted(inOrderOfMembers);
      return [asked];
    }
    this.alarms = others;
    return isOn ? [asked] : [];
  }

  // --- operations on keys

  /** The revision that the command will make if it changes anything. */
  private get next(): number {
    return this.revision + 1;
  }

  /** The revision that the command's header has so far. */
  private get shown(): number {
    return this.changes.length > 0 ? this.next : this.revision;
  }

  /** Evaluates all comparisons, including nested ones, before any operation runs. */
  private decide({ compare, success, failure }: TxnRequest, revision: number): Decided {
    const succeeded = compare.every((condition) => this.holds(condition, revision));
    const steps = (succeeded ? success : failure).map((step) =>
      step.kind === "txn" ? this.decide(step, revision) : step,
    );
    return { kind: "decided", succeeded, steps };
  }

  /** All keys of the range must match. In an empty range, numbers compare as zero, and every comparison of values fails. */
  private holds(condition: Compare, revision: number): boolean {
    const { key, rangeEnd, target } = condition;
    const found = this.keys.range(textOf(key), textOf(rangeEnd), revision);
    if (found.length === 0) return target !== ofValue && matches(condition, null);
    return found.every((version) => matches(condition, version));
  }

  /** The error code with which the state rejects a step, or an empty string. */
  private refusal(step: Decided["steps"][number], revision: number, compacted: number): string {
    switch (step.kind) {
      case "range":
        if (step.revision > revision) return "future-revision";
        return step.revision > 0 && step.revision < compacted ? "compacted" : "";
      case "put": {
        if (step.lease !== 0n && !this.leases.has(step.lease)) return "lease-not-found";
        const keeps = step.ignoreValue || step.ignoreLease;
        return keeps && this.keys.at(textOf(step.key), revision) === null ? "key-not-found" : "";
      }
      case "decided":
        for (const inner of step.steps) {
          const code = this.refusal(inner, revision, compacted);
          if (code !== "") return code;
        }
        return "";
      default:
        return "";
    }
  }

  /** Executes a step at `revision`. */
  private run(step: Decided["steps"][number], revision: number): ModelResult {
    switch (step.kind) {
      case "range":
        return this.select(step, revision);
      case "put":
        return this.put(step);
      case "delete-range":
        return this.delete(step);
      case "decided": {
        const answers = step.steps.map((inner) => this.run(inner, revision));
        const header = revision > this.revision ? this.shown : revision;
        return { kind: "txn", revision: header, succeeded: step.succeeded, answers };
      }
      case "empty":
        throw new TypeError("an empty operation was not rejected");
    }
  }

  /** Filters, sorts and limits a range, in the same order as etcd. */
  private select(request: RangeRequest, now: number): ModelResult {
    const { key, rangeEnd, limit, sortOrder, sortTarget, keysOnly, countOnly } = request;
    const at = request.revision > 0 ? request.revision : now;
    const all = this.keys.range(textOf(key), textOf(rangeEnd), at);
    const header = {
      kind: "range",
      revision: now > this.revision ? this.shown : now,
      keysOnly,
      count: all.length,
    } as const;
    if (countOnly) return { ...header, rows: [], more: false };
    const isFiltered =
      request.minModRevision !== 0 ||
      request.maxModRevision !== 0 ||
      request.minCreateRevision !== 0 ||
      request.maxCreateRevision !== 0;
    // Without sorting or filtering, only one row beyond the limit is read.
    const isCutFirst = limit > 0 && sortOrder === 0 && !isFiltered;
    const seen = isCutFirst ? all.slice(0, limit + 1) : all;
    const kept = isFiltered ? seen.filter((version) => isWithin(request, version)) : seen;
    const order = sortOrder === 0 && sortTarget !== byKey ? ascending : sortOrder;
    const sorted = order === 0 ? kept : kept.toSorted((one, other) => inOrder(sortTarget, order, one, other));
    const more = limit > 0 && sorted.length > limit;
    return { ...header, rows: more ? sorted.slice(0, limit) : sorted, more };
  }

  private put(request: PutRequest): ModelResult {
    const key = textOf(request.key);
    const before = this.keys.at(key, this.next);
    this.change({
      type: "put",
      key,
      value: request.ignoreValue && before !== null ? before.value : textOf(request.value),
      createRevision: before?.createRevision ?? this.next,
      modRevision: this.next,
      version: (before?.version ?? 0) + 1,
      lease: request.ignoreLease && before !== null ? before.lease : request.lease,
      before,
    });
    return { kind: "put", revision: this.next, before: request.prevKv ? before : null };
  }

  private delete({ key, rangeEnd, prevKv }: DeleteRangeRequest): ModelResult {
    const found = this.keys.range(textOf(key), textOf(rangeEnd), this.next);
    for (const version of found) this.remove(version);
    const before = prevKv ? found : nothing;
    return { kind: "delete-range", revision: this.shown, deleted: found.length, before };
  }

  private remove(before: Change): void {
    const { key } = before;
    const modRevision = this.next;
    this.change({
      ...{ type: "delete", key, value: "", createRevision: 0, modRevision, version: 0 },
      ...{ lease: 0n, before },
    });
  }

  private change(change: Change): void {
    this.keys.add(change);
    this.changes.push(change);
  }
}

type Known = Extract<
  Command,
  {
    readonly kind:
      | "put"
      | "delete-range"
      | "txn"
      | "compaction"
      | "lease-grant"
      | "lease-revoke"
      | "lease-checkpoint"
      | "alarm"
      | "add";
  }
>;

function isKnown(command: Command): command is Known {
  const { kind } = command;
  return (
    !kind.startsWith("auth-") &&
    kind !== "encryption-set" &&
    kind !== "reseal" &&
    kind !== "start-record" &&
    kind !== "token-end"
  );
}

function takesRoom(operation: Known | Operation): boolean {
  if (operation.kind === "txn") return [...operation.success, ...operation.failure].some(takesRoom);
  return operation.kind === "put" || operation.kind === "add" || operation.kind === "lease-grant";
}

function inOrderOfMembers(one: Alarm, other: Alarm): number {
  if (one.memberId === other.memberId) return one.alarm - other.alarm;
  return one.memberId < other.memberId ? -1 : 1;
}

function matches({ target, result, number, value, lease }: Compare, version: Change | null): boolean {
  if (target === ofVersion) return isSo(result, version?.version ?? 0, number);
  if (target === ofCreate) return isSo(result, version?.createRevision ?? 0, number);
  if (target === ofMod) return isSo(result, version?.modRevision ?? 0, number);
  if (target === ofValue) return isSo(result, version?.value ?? "", textOf(value));
  return isSo(result, version?.lease ?? 0n, lease);
}

function isSo<Value extends number | string | bigint>(result: number, found: Value, asked: Value): boolean {
  if (result === equal) return found === asked;
  if (result === greater) return found > asked;
  return result === less ? found < asked : found !== asked;
}

function isWithin(request: RangeRequest, { modRevision, createRevision }: Change): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return (
    (minModRevision === 0 || modRevision >= minModRevision) &&
    (maxModRevision === 0 || modRevision <= maxModRevision) &&
    (minCreateRevision === 0 || createRevision >= minCreateRevision) &&
    (maxCreateRevision === 0 || createRevision <= maxCreateRevision)
  );
}

/** Rows with equal sort values are in ascending key order, whatever the direction of the sort. */
function inOrder(target: number, order: number, one: Change, other: Change): number {
  const sign = order === descending ? -1 : 1;
  return sign * compared(target, one, other) || compareTexts(one.key, other.key);
}

function compared(target: number, one: Change, other: Change): number {
  switch (target) {
    case byVersion:
      return one.version - other.version;
    case byCreate:
      return one.createRevision - other.createRevision;
    case byMod:
      return one.modRevision - other.modRevision;
    case byValue:
      return compareTexts(one.value, other.value);
    default:
      return compareTexts(one.key, other.key);
  }
}

function compareTexts(one: string, other: string): number {
  if (one === other) return 0;
  return one < other ? -1 : 1;
}
