/**
 * Decides when this process replaces the plan. Any process may, by compare-and-swap. The newest goes first, and only its list of keys counts.
 */

import type { Compare } from "@quorate/etcd-api";
import { type Operation, op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { nextPlan } from "../plan.ts";
import { type ShardMode, shardKeys } from "../shard-layout.ts";
import type { KnownProcess } from "../shard-view.ts";
import type { Host } from "./host.ts";

/** A transaction that may be repeated. */
export type Write = {
  readonly guards: readonly Compare[];
  readonly operations: readonly Operation<unknown>[];
};

/** A write that is due now, or else when to ask again, by the monotonic clock. */
export type PlanStep = { readonly write: Write | null; readonly againAtMs: number };

/** How long the shards of a vanished process wait for its restart. */
const returnMs = 1_500;
/** Each newer process delays this one's write by so much, up to {@link rankMax} times. */
const deferMs = 100;
const rankMax = 4;
const nothing: PlanStep = { write: null, againAtMs: Number.POSITIVE_INFINITY };

/** Compares the stored plan with the rule's. */
export class Planner {
  private readonly host: Host;
  private readonly process: string;
  private readonly names: () => ReadonlySet<string>;
  /** When this process first missed each process that has a seat. */
  private missedAtMs = new Map<string, number>();
  /** Since when the plan with this revision has been outdated. */
  private outdated: { readonly revision: number; readonly sinceMs: number } | null = null;

  /** `names` returns the names of all shards, as this process knows them. */
  constructor(host: Host, process: string, names: () => ReadonlySet<string>) {
    this.host = host;
    this.process = process;
    this.names = names;
  }

  /** Its cost is in proportion to the number of shards. */
  step(): PlanStep {
    const { view, coordinator, mode } = this.host;
    const { plan, storedPlan, processes } = view;
    const nowMs = coordinator.clock.now();
    const all = [...processes.values()].sort(
      (one, other) => one.firstRevision - other.firstRevision || (one.id < other.id ? -1 : 1),
    );
    const live = all.filter((one) => one.mode === mode && !one.isClosing);
    const missed = plan?.seats.filter(({ id }) => !processes.has(id)) ?? [];
    this.missedAtMs = new Map(missed.map(({ id }) => [id, this.missedAtMs.get(id) ?? nowMs]));
    const isNewest = live.at(-1)?.id === this.process;
    const knowsNames = isNewest || mode === "hash";
    if (live.length === 0 || this.modeOf(all) !== mode || (plan?.mode !== mode && !knowsNames))
      return nothing;
    const absenceOf = (id: string) => {
      const missedMs = this.missedAtMs.get(id);
      if (missedMs === undefined) return "closing";
      return nowMs < missedMs + returnMs ? "vanished" : "gone";
    };
    const text = JSON.stringify(
      nextPlan(plan, { mode, live, absenceOf, names: knowsNames ? this.names() : null }),
    );
    if (text === storedPlan.text) {
      this.outdated = null;
      const ends = [...this.missedAtMs.values()].map((missedMs) => missedMs + returnMs);
      return { write: null, againAtMs: Math.min(...ends.filter((endMs) => endMs > nowMs)) };
    }
    if (this.outdated?.revision !== storedPlan.revision)
      this.outdated = { revision: storedPlan.revision, sinceMs: nowMs };
    // A closing process does not wait for the others.
    const at = live.findIndex(({ id }) => id === this.process);
    const againAtMs =
      this.outdated.sinceMs + (at === -1 ? 0 : deferMs * Math.min(rankMax, live.length - 1 - at));
    if (nowMs < againAtMs) return { write: null, againAtMs };
    const key = view.prefix + shardKeys.plan;
    const write = {
      guards: [compare.modRevision(key).equals(storedPlan.revision)],
      operations: [op.put(key, text)],
    };
    return { write, againAtMs: nowMs };
  }

  /** The plan keeps its mode until the last process with that mode has left. */
  private modeOf(all: readonly KnownProcess[]): ShardMode | undefined {
    const present = this.host.view.plan?.mode;
    return all.some(({ mode }) => mode === present) ? present : all[0]?.mode;
  }
}
