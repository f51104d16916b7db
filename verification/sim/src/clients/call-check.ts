/**
 * Checks responses against the committed order: every response must match the committed history, and a call that began
 * after another had returned must come later in it.
 */

import type { EventSeen, GroupSeen } from "@quorate/testkit/models";
import { RevisionHistory } from "../invariants/revision-history.ts";
import type { Observation } from "../observe/observation.ts";
import { type KvCall, type KvVersion, keyPrefix } from "./kv-call.ts";
import type { ResultProblem } from "./workload.ts";

/** The first thing that is wrong, or null. */
export function checkCalls(calls: readonly KvCall[], order: CommittedOrder): ResultProblem | null {
  for (const call of calls) {
    const problem = checkEffect(call, order) ?? checkResult(call, order);
    if (problem !== null) return { ...problem, atUs: endOf(call) };
  }
  return checkTime(calls, order);
}

type Finding = { readonly invariant: string; readonly text: string };

function endOf({ returnedAtUs, calledAtUs }: KvCall): number {
  return Number.isFinite(returnedAtUs) ? returnedAtUs : calledAtUs;
}

/** K1: an acknowledged call took effect once, a rejected one never, and none twice. */
function checkEffect(call: KvCall, order: CommittedOrder): Finding | null {
  const { input, fate, output } = call;
  if (input.kind !== "put" && input.kind !== "cas") return null;
  const writes = order.writesOf(input.value);
  const first = writes[0];
  if (writes.length > 1)
    return {
      invariant: "K1",
      text: `${describe(call)} took effect at entries ${writes.map(({ index }) => index).join(", ")}`,
    };
  if (fate === "refused" && first !== undefined)
    return {
      invariant: "K1",
      text: `${describe(call)} failed with a definite error, but took effect at entry ${first.index}`,
    };
  const mustHave =
    fate === "answered" && (output?.kind === "put" || (output?.kind === "cas" && output.succeeded));
  if (mustHave && first?.revision !== output?.revision)
    return {
      invariant: "K1",
      text: `${describe(call)} returned revision ${output?.revision}, but was committed at revision ${first?.revision ?? "none"}`,
    };
  return null;
}

/** Every response matches the committed order at its revision. */
function checkResult(call: KvCall, order: CommittedOrder): Finding | null {
  const { input, output, fate } = call;
  if (fate !== "answered" || output === null) return null;
  const { revision } = output;
  switch (output.kind) {
    case "get":
      return input.kind === "get" ? checkFound(call, order, input.key, revision, output.found) : null;
    case "cas":
      return input.kind === "cas" && !output.succeeded
        ? checkFound(call, order, input.key, revision, output.found)
        : null;
    case "scan": {
      const keys = new Set([...output.found.keys(), ...order.keys()]);
      for (const key of keys) {
        if (!key.startsWith(keyPrefix)) continue;
        const finding = checkFound(call, order, key, revision, output.found.get(key) ?? null);
        if (finding !== null) return finding;
      }
      return null;
    }
    case "delete": {
      if (input.kind !== "delete") return null;
      const before = order.at(input.key, revision - (output.deleted > 0 ? 1 : 0));
      const expected = before === null ? 0 : 1;
      return output.deleted === expected
        ? null
        : {
            invariant: "linearizability",
            text: `${describe(call)} deleted ${output.deleted} at revision ${revision}; the previous value was ${show(before)}`,
          };
    }
    default:
      return null;
  }
}

/** The value that a call found at a key is the committed one at the revision of its response. */
function checkFound(
  call: KvCall,
  order: CommittedOrder,
  key: string,
  revision: number,
  found: KvVersion | null,
): Finding | null {
  const expected = order.at(key, revision);
  if (isSame(found, expected)) return null;
  return {
    invariant: "linearizability",
    text: `${describe(call)} found ${show(found)} at ${key}, revision ${revision}; the committed value is ${show(expected)}`,
  };
}

type Stamp = { readonly call: KvCall; readonly revision: number; readonly isWrite: boolean };

/** R1 and the order of writes: what began after a revision was known has at least that one; a write a higher one. */
function checkTime(calls: readonly KvCall[], order: CommittedOrder): ResultProblem | null {
  const byBegin: Stamp[] = [];
  const byEnd: Stamp[] = [];
  for (const call of calls) {
    const one = stamp(call, order);
    if (one === null) continue;
    insert(byBegin, one, beganLater);
    if (call.fate === "answered") insert(byEnd, one, endedLater);
  }
  let highest: Stamp | null = null;
  let ended = 0;
  for (const one of byBegin) {
    for (; ended < byEnd.length; ended++) {
      const other = byEnd[ended] as Stamp;
      if (other.call.returnedAtUs >= one.call.calledAtUs) break;
      if (highest === null || other.revision > highest.revision) highest = other;
    }
    if (highest === null || one.revision > highest.revision) continue;
    if (!one.isWrite && one.revision === highest.revision) continue;
    return {
      invariant: one.isWrite ? "linearizability" : "R1",
      atUs: endOf(one.call),
      text: `${describe(one.call)} returned revision ${one.revision}, but began after ${describe(highest.call)} had returned revision ${highest.revision}`,
    };
  }
  return null;
}

/** Puts one in its place, behind its equals: calls come nearly in order, so that is quicker than to sort them. */
function insert(sorted: Stamp[], one: Stamp, isLater: (other: Stamp, one: Stamp) => boolean): void {
  let at = sorted.push(one) - 1;
  for (; at > 0 && isLater(sorted[at - 1] as Stamp, one); at--) sorted[at] = sorted[at - 1] as Stamp;
  sorted[at] = one;
}

function beganLater(other: Stamp, one: Stamp): boolean {
  return other.call.calledAtUs > one.call.calledAtUs;
}

function endedLater(other: Stamp, one: Stamp): boolean {
  return other.call.returnedAtUs > one.call.returnedAtUs;
}

function stamp(call: KvCall, order: CommittedOrder): Stamp | null {
  const { input, output, fate } = call;
  if (input.kind === "get" && input.isSerializable) return null;
  if (fate === "answered" && output !== null) {
    const isWrite =
      output.kind === "put" ||
      (output.kind === "cas" && output.succeeded) ||
      (output.kind === "delete" && output.deleted > 0);
    return { call, revision: output.revision, isWrite };
  }
  if (input.kind !== "put" && input.kind !== "cas") return null;
  const write = order.writesOf(input.value)[0];
  return write === undefined ? null : { call, revision: write.revision, isWrite: true };
}

function isSame(one: KvVersion | null, other: KvVersion | null): boolean {
  if (one === null || other === null) return one === other;
  return (
    one.value === other.value &&
    one.version === other.version &&
    one.createRevision === other.createRevision &&
    one.modRevision === other.modRevision
  );
}

function show(version: KvVersion | null): string {
  if (version === null) return "nothing";
  return `${version.value} (created ${version.createRevision}, modified ${version.modRevision}, version ${version.version})`;
}

function describe({ number, client, input }: KvCall): string {
  const what = input.kind === "scan" ? "scan" : `${input.kind} ${input.key}`;
  const value = input.kind === "put" || input.kind === "cas" ? ` ${input.value}` : "";
  return `call ${number} of client ${client} (${what}${value})`;
}

/** A write of a value, which is unique unless something took effect twice. */
type CommittedWrite = { readonly index: number; readonly revision: number };

/**
 * The committed order: every command that took effect, once. It is a witness: if every answer agrees with it, and it agrees with
 * time, then there is nothing to search for.
 */
export class CommittedOrder {
  private readonly history: RevisionHistory;
  /** By value, filled on demand. */
  private readonly writes = new Map<string, CommittedWrite[]>();
  private readonly all: EventSeen[] = [];
  private groups = 0;

  /** `history`: the run's, if there is one. */
  constructor(history: RevisionHistory = new RevisionHistory()) {
    this.history = history;
  }

  /** Takes observations. */
  readonly take = (observation: Observation): void => {
    if (observation.kind === "applied") this.history.take(observation);
  };

  /** All changes of keys. */
  get events(): readonly EventSeen[] {
    this.catchUp();
    return this.all;
  }

  /** The version of a key that is seen at a revision. */
  at(key: string, revision: number): KvVersion | null {
    return this.history.model.keys.at(key, revision);
  }

  /** Where a value was written. */
  writesOf(value: string): readonly CommittedWrite[] {
    this.catchUp();
    return this.writes.get(value) ?? [];
  }

  keys(): Iterable<string> {
    return this.history.model.keys.all;
  }

  /** Only the end of a run asks, so all is sorted then. */
  private catchUp(): void {
    const { groups, indexes } = this.history;
    for (; this.groups < groups.length; this.groups++) {
      const { revision, events } = groups[this.groups] as GroupSeen;
      const index = indexes[this.groups] as number;
      for (const event of events) {
        this.all.push(event);
        if (event.type === "delete") continue;
        const writes = this.writes.get(event.value);
        if (writes === undefined) this.writes.set(event.value, [{ index, revision }]);
        else writes.push({ index, revision });
      }
    }
  }
}
