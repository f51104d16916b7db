/**
 * Explores every interleaving of the ownership protocol, within bounds on time, writes and faults. Reads are not limited.
 *
 * A request is sent, executed and responded to in three steps, and time can pass between any two steps, which covers pauses. A fault is a
 * crash, or an error in place of a response. A request that was not executed by then may be executed at any later step, or never.
 *
 * Only the execution of a request affects other processes, so orders that differ in nothing else are explored once: a request is sent
 * just before it is executed or time passes.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Operation, type Process, Processes, type Rules, type Version } from "./ownership-process.ts";

type Model = Rules & {
  /** The cluster of each process. One with several never releases the head, because none of its members is the last. */
  readonly clusters: string;
  /** The clusters whose processes may claim the head. */
  readonly claimants: string;
  readonly mayDisarm?: boolean;
  /** What the first process has done before the exploration begins. */
  readonly prelude: readonly Operation[];
  readonly endMs: number;
  readonly writes: number;
  readonly faults: number;
};

type State = {
  readonly nowMs: number;
  readonly version: Version;
  readonly processes: readonly Process[];
  /** For each process, the version against which its request was executed; null if it was not yet. */
  readonly executed: readonly (Version | null)[];
  /** Processes as they were when they gave up on a write that is still on its way. */
  readonly late: readonly Process[];
  readonly writes: number;
  readonly faults: number;
  readonly trace: { readonly name: string; readonly step: string; readonly before: State } | null;
};

type Violation = "two leases" | "a lock outlives its cluster" | "overlapping tokens" | "wrong result";

function violationsIn({ processes, version: { head }, nowMs }: State, leaseMs: number): readonly Violation[] {
  const found: Violation[] = [];
  const grants = processes.flatMap((process) => Object.entries(process.grants));
  const overlap = ([lo, hi]: readonly [number, number], other: readonly [number, number]): boolean =>
    Math.max(lo, other[0]) < Math.min(hi, other[1]);
  for (const [cluster, one] of grants)
    for (const [otherCluster, other] of grants) {
      if (cluster === otherCluster) continue;
      if (one.untilMs > nowMs && other.untilMs > nowMs) found.push("two leases");
      else if (one.untilMs > nowMs && other.untilMs + leaseMs > nowMs)
        found.push("a lock outlives its cluster");
      if (overlap(one.revisions, other.revisions) || overlap(one.terms, other.terms))
        found.push("overlapping tokens");
    }
  const hasOwned = (cluster: string): boolean =>
    head?.cluster === cluster || head?.former.includes(cluster) === true;
  if (processes.some(({ won, lost }) => !won.every(hasOwned) || lost.includes(head?.cluster ?? "")))
    found.push("wrong result");
  return found;
}

function keyOf({ nowMs, version, processes, executed, late }: State): string {
  let key = `${nowMs} ${version.id}`;
  for (const [at, { id }] of processes.entries()) key += ` ${id}:${executed[at]?.id ?? ""}`;
  for (const { id } of late) key += ` ${id}`;
  return key;
}

function describe({ trace }: State): string {
  return trace === null ? "" : `${describe(trace.before)}${trace.name} ${trace.step}; `;
}

function moved(before: State, at: number, step: string, process: Process, on: Version | null = null): State {
  const { processes, executed } = before;
  const trace = { name: process.name, step, before };
  return { ...before, processes: processes.with(at, process), executed: executed.with(at, on), trace };
}

async function firstState(all: Processes, model: Model): Promise<State> {
  const processes = Array.from(model.clusters, (cluster, at) =>
    all.create("pqr".charAt(at), cluster, model.claimants.includes(cluster)),
  );
  let first = processes[0] as Process;
  let version = all.none;
  for (const operation of model.prelude)
    for (first = await all.begin(first, operation, 0); first.running !== null;) {
      const before = version;
      version = await all.execute(first, before);
      first = await all.respond(first, before, 0);
    }
  const { writes, faults } = model;
  return {
    nowMs: 0,
    version,
    processes: processes.with(0, first),
    executed: processes.map(() => null),
    late: [],
    writes,
    faults,
    trace: null,
  };
}

/** Searches breadth first, until it has found all the `wanted` violations. */
async function explore(model: Model, wanted: readonly Violation[] = []) {
  const all = new Processes(model);
  const violations = new Map<Violation, string>();
  /** The most faults that were left in each state. */
  const seen = new Map<string, number>();
  /** The clusters that serve in some state. */
  const serving = new Set<string>();
  let next = [await firstState(all, model)];
  const visit = (state: State): void => {
    const key = keyOf(state);
    if ((seen.get(key) ?? -1) >= state.faults) return;
    seen.set(key, state.faults);
    next.push(state);
    for (const kind of violationsIn(state, model.leaseMs))
      if (!violations.has(kind)) violations.set(kind, describe(state));
    for (const { cluster, grants } of state.processes)
      if ((grants[cluster]?.untilMs ?? 0) > state.nowMs) serving.add(cluster);
  };

  /** The states in which a process has just sent the first request of an operation. */
  async function beginnings(state: State, at: number): Promise<readonly State[]> {
    const process = state.processes[at] as Process;
    const isLast = model.clusters.split(model.clusters.charAt(at)).length === 2;
    const begun: State[] = [];
    for (const operation of all.enabled(process)) {
      const writes = state.writes - Number(operation !== "read");
      if (
        writes < 0 ||
        (operation === "release" && !isLast) ||
        (operation === "disarm" && model.mayDisarm !== true)
      )
        continue;
      begun.push({
        ...moved(state, at, `begins to ${operation}`, await all.begin(process, operation, state.nowMs)),
        writes,
      });
    }
    return begun;
  }

  /** Continues the request that a process has sent. */
  async function carry(state: State, at: number): Promise<void> {
    const { nowMs, version, late, faults } = state;
    const process = state.processes[at] as Process;
    const on = state.executed[at] ?? null;
    if (faults > 0) {
      // A read that is executed late has no effect.
      const isWriting = process.running?.operation !== "read" && process.running?.responses.length === 0;
      const fault = { faults: faults - 1, late: isWriting && on === null ? [...late, process] : late };
      visit({ ...moved(state, at, "crashes", all.crash(process)), ...fault });
      visit({ ...moved(state, at, "gets an error", await all.respond(process, null, nowMs)), ...fault });
    }
    if (on !== null)
      return visit(moved(state, at, "gets its response", await all.respond(process, on, nowMs)));
    const executed = {
      ...moved(state, at, "has its request executed", process, version),
      version: await all.execute(process, version),
    };
    if (nowMs < model.endMs) visit(executed);
    return carry(executed, at);
  }

  async function expand(state: State): Promise<void> {
    const { nowMs, version, processes, late, faults } = state;
    for (const [at, sender] of late.entries()) {
      const trace = { name: sender.name, step: "has its late write executed", before: state };
      visit({ ...state, version: await all.execute(sender, version), late: late.toSpliced(at, 1), trace });
    }
    const beforeTime = nowMs < model.endMs ? [state] : [];
    for (const [at, process] of processes.entries()) {
      if (process.running !== null) {
        await carry(state, at);
        continue;
      }
      if (faults > 0) visit({ ...moved(state, at, "crashes", all.crash(process)), faults: faults - 1 });
      for (const begun of await beginnings(state, at)) await carry(begun, at);
      for (const one of beforeTime.slice()) beforeTime.push(...(await beginnings(one, at)));
    }
    for (const before of beforeTime)
      visit({ ...before, nowMs: nowMs + 1, trace: { name: "time", step: "passes", before } });
  }

  const isDone = (): boolean => violations.size > 0 && wanted.every((kind) => violations.has(kind));
  while (next.length > 0 && !isDone()) {
    const level = next;
    next = [];
    for (const state of level) await expand(state);
  }
  return { states: seen.size, serving, violations };
}

const owned = {
  leaseMs: 1,
  clusters: "AB",
  claimants: "B",
  prelude: ["read", "renew"],
  endMs: 2,
  writes: 3,
  faults: 0,
} as const;
const empty = { ...owned, claimants: "", prelude: [], endMs: 1, writes: 2, faults: 1 } as const;
const disarmed = { ...owned, prelude: ["read", "renew", "disarm"], mayDisarm: true } as const;
const released = { ...owned, claimants: "AB", prelude: ["read", "renew", "release"], endMs: 0 } as const;
const survivor = { ...owned, clusters: "A", claimants: "A" } as const;

const safe: Readonly<Record<string, Model>> = {
  "an owner and a claimant, three writes": owned,
  "an owner and a claimant, two writes and a fault": { ...owned, writes: 2, faults: 1 },
  "two clusters on an empty bucket": empty,
  "a head without a lease": disarmed,
  "a head without a lease that is released": { ...disarmed, endMs: 0, writes: 4, faults: 1 },
  "two claimants of a released head": { ...released, faults: 1 },
  "a survivor that succeeds its own cluster": { ...survivor, faults: 1 },
};

const deeper: Readonly<Record<string, Model>> = {
  "an owner and a claimant, three writes and a fault": { ...owned, faults: 1 },
  "an owner and a claimant, in steps of half a lease": { ...owned, leaseMs: 2, endMs: 4, writes: 2 },
  "two members of the owner and a claimant": { ...owned, clusters: "AAB", writes: 2 },
  "two clusters on an empty bucket, and a claim": {
    ...empty,
    claimants: "B",
    endMs: 2,
    writes: 3,
    faults: 0,
  },
  "a survivor that may remove the lease, and two faults": { ...survivor, mayDisarm: true, faults: 2 },
  "a head without a lease, and a fault": { ...disarmed, faults: 1 },
  "two claimants of a released head, and two faults": { ...released, faults: 2 },
};

for (const [title, model] of Object.entries(
  process.env["QUORATE_LONG_TESTS"] !== undefined ? { ...safe, ...deeper } : safe,
)) {
  test(`ownership never gives two clusters a lease or the same tokens: ${title}`, async (context) => {
    const { states, serving, violations } = await explore(model);
    context.diagnostic(`${states} states`);
    assert.deepEqual(violations, new Map());
    assert.ok(serving.size > 1, "different clusters serve at different times");
  });
}

test("the ownership model check finds violations with a bucket that ignores conditions", async () => {
  const wanted = ["two leases", "overlapping tokens", "wrong result"] as const;
  const { violations } = await explore({ ...owned, ignoresConditions: true }, wanted);
  for (const kind of wanted) assert.ok(violations.has(kind), kind);
});

test("the ownership model check finds two leases, but no repeated token, with a claim that does not wait", async () => {
  const { violations } = await explore({ ...owned, endMs: 1, claimsAtOnce: true }, ["overlapping tokens"]);
  assert.deepEqual([...violations.keys()].sort(), ["a lock outlives its cluster", "two leases"]);
});
