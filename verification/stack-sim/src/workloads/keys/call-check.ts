/**
 * Checks key-value calls against the history of their prefix. Each response must be the model's at its revision, revisions must follow
 * real time, and each change must be the effect of exactly one call.
 */

import { type Change, type Due, differenceOf, textOf } from "@quorate/sim";
import type { Operation, OperationResponse } from "@quorate/store";
import { describeChange, type Group, type History, isSameChange } from "./history.ts";

export type Request = Exclude<Operation, { readonly kind: "empty" }>;

/** The revision of a response whose client method does not return it. */
export const unreported = 0;

export type Call = {
  readonly request: Request;
  readonly isLinearizable: boolean;
  /** The highest revision that any user had seen when the call began. */
  readonly floor: number;
  /** A revision that the store had not passed when the call ended; infinite if none is known. */
  ceiling: number;
  /** `rejected` has one of the model's codes. `refused` and `unknown` are failures that depend on neither the request nor the keys. */
  readonly result:
    | { readonly kind: "ok"; readonly response: OperationResponse }
    | { readonly kind: "rejected"; readonly code: string }
    | { readonly kind: "refused" | "unknown" };
};

export type Violation = readonly [invariant: string, text: string];

/** The work budget of one history, in replayed changes: about a second of CPU time. */
const replayedChangesMax = 2_000_000;

class BudgetSpent extends Error {}

export class CallCheck {
  private readonly history: History;
  private readonly groups: ReadonlyMap<number, Group>;
  private readonly budget: number;
  private readonly leases: readonly bigint[];

  /** `leases` exist throughout, and calls name no other lease that does. */
  constructor(history: History, leases: readonly bigint[], budget = replayedChangesMax) {
    this.budget = budget;
    this.history = history;
    this.groups = new Map(history.groups.map((group) => [group.revision, group]));
    this.leases = leases;
  }

  /** Returns the first violation, null if there is none, or "unknown" if the work budget does not suffice. */
  check(calls: readonly Call[]): Violation | "unknown" | null {
    try {
      return this.checkAll(calls);
    } catch (error) {
      if (error instanceof BudgetSpent) return "unknown";
      throw error;
    }
  }

  private checkAll(calls: readonly Call[]): Violation | null {
    const unexplained = new Map(this.groups);
    for (const call of calls) {
      const violation = this.checkCall(call, unexplained);
      if (violation !== null) return [violation[0], `${describeRequest(call.request)}: ${violation[1]}`];
    }
    return this.explain([...unexplained.values()], calls);
  }

  private checkCall(call: Call, unexplained: Map<number, Group>): Violation | null {
    const { request, result, floor } = call;
    if (result.kind === "rejected") {
      return this.checkAtSomeRevision(call, (due) =>
        due === result.code ? null : `rejected with ${result.code}, but ${describeDue(due)}`,
      );
    }
    if (result.kind !== "ok") return null;
    const { response } = result;
    const { revision } = response;
    if (revision === unreported) {
      return this.checkAtSomeRevision(call, (due, at) =>
        differenceOf(due, { ok: true, response: { ...response, revision: at } }),
      );
    }
    const isWrite = hasChanged(response);
    const before = isWrite ? revision - 1 : revision;
    if (call.isLinearizable && before < floor)
      return ["XK4", `it has revision ${revision}, but revision ${floor} was seen before it began`];
    if (!this.history.covers(Math.min(before, ...revisionsRead(request)), revision)) return null;
    const { due, changes } = this.replay(request, before);
    if (isWrite) {
      const group = unexplained.get(revision);
      if (group === undefined)
        return ["XK1", `it was acknowledged at revision ${revision}, but a watch shows no change of it`];
      unexplained.delete(revision);
      const difference = differenceOfChanges(changes, group.changes);
      if (difference !== null) return ["XK1", `at revision ${revision}, ${difference}`];
    }
    const difference = differenceOf(due, { ok: true, response });
    return difference === null ? null : ["XK5", `at revision ${revision}: ${difference.slice(0, 600)}`];
  }

  /** A result without a revision must be right at some revision during its call. */
  private checkAtSomeRevision(
    { request, isLinearizable, floor, ceiling }: Call,
    differenceAt: (due: Due, revision: number) => string | null,
  ): Violation | null {
    const low = isLinearizable ? floor : 1;
    if (!this.history.covers(Math.min(low, ...revisionsRead(request)), ceiling)) return null;
    const candidates = [low, ...this.groups.keys(), ...revisionsRead(request), ceiling];
    let difference = null;
    for (const revision of candidates.filter((one) => one >= low && one <= ceiling)) {
      difference = differenceAt(this.replay(request, revision).due, revision);
      if (difference === null) return null;
    }
    return ["XK5", `wrong at all revisions from ${low} to ${ceiling}: ${difference?.slice(0, 600)}`];
  }

  /** Gives each change without an acknowledgement its own call of unknown outcome (bipartite matching by augmenting paths). */
  private explain(groups: readonly Group[], calls: readonly Call[]): Violation | null {
    const unknown = calls.filter(({ result }) => result.kind === "unknown");
    const causes = new Map<Group, readonly Call[]>();
    const effects = new Map<Call, Group>();
    const assign = (group: Group, tried: Set<Call>): boolean =>
      (causes.get(group) ?? []).some((call) => {
        if (tried.has(call)) return false;
        tried.add(call);
        const taken = effects.get(call);
        if (taken !== undefined && !assign(taken, tried)) return false;
        effects.set(call, group);
        return true;
      });
    const acknowledged = new Set(
      calls.flatMap(({ result }) =>
        result.kind === "ok" && hasChanged(result.response) ? [result.response.revision] : [],
      ),
    );
    for (const group of groups.filter(({ revision }) => !acknowledged.has(revision))) {
      causes.set(
        group,
        unknown.filter((call) => this.mayCause(call, group)),
      );
      if (assign(group, new Set())) continue;
      const what = describeChange(group.changes[0]);
      const call = calls.findLast((one) => this.mayCause(one, group));
      if (call === undefined) return ["XK3", `no call explains ${what}`];
      const text = `${describeRequest(call.request)} (${call.result.kind})`;
      return call.result.kind === "ok" || call.result.kind === "unknown"
        ? ["XK3", `${text} took effect twice: ${what}`]
        : ["XK2", `${text} took effect: ${what}`];
    }
    return null;
  }

  private mayCause({ request, floor }: Call, { revision, changes }: Group): boolean {
    if (request.kind === "range" || revision <= floor) return false;
    return differenceOfChanges(this.replay(request, revision - 1).changes, changes) === null;
  }

  private replay(request: Request, revision: number): { due: Due; changes: readonly Change[] } {
    if (this.history.replayedChanges > this.budget) throw new BudgetSpent();
    const model = this.history.modelAt(revision);
    // The limit depends on the member's flags, so the caller checks it.
    model.operationsMax = Number.POSITIVE_INFINITY;
    for (const id of this.leases) model.apply({ kind: "lease-grant", id, ttlSeconds: 1 });
    const due = (request.kind === "range" ? model.read(request, revision)[0] : model.apply(request)) as Due;
    return { due, changes: (model.groups[0]?.events ?? []) as readonly Change[] };
  }
}

/** The revisions that a request names, in any branch. */
export function revisionsRead(operation: Operation): readonly number[] {
  if (operation.kind === "txn") return [...operation.success, ...operation.failure].flatMap(revisionsRead);
  return operation.kind === "range" && operation.revision > 0 ? [operation.revision] : [];
}

export function hasChanged(response: OperationResponse): boolean {
  if (response.kind === "txn") return response.responses.some(hasChanged);
  return response.kind === "put" || (response.kind === "delete-range" && response.deleted > 0);
}

function differenceOfChanges(due: readonly Change[], seen: readonly Change[]): string | null {
  for (let at = 0; at < Math.max(due.length, seen.length); at++) {
    const [one, other] = [due[at], seen[at]];
    if (one === undefined || other === undefined || !isSameChange(one, other))
      return `a watch shows ${describeChange(other)}, not ${describeChange(one)}`;
  }
  return null;
}

function describeDue(due: Due): string {
  return typeof due === "string" ? `the right error is ${due}` : "it is valid";
}

/** A request as short JSON, without default fields. */
export function describeRequest(request: Request): string {
  const shorten = (_name: string, value: unknown): unknown => {
    if (value instanceof Uint8Array) return textOf(value.subarray(0, 32)) || undefined;
    return (typeof value === "bigint" && value !== 0n ? String(value) : value) || undefined;
  };
  return JSON.stringify(request, shorten).slice(0, 600);
}
