/**
 * A flavour directs a swarm plan at a situation that rarely arises by chance. It sets what the situation needs (settings,
 * latencies, faults in a certain order) and leaves the rest of the plan as drawn.
 *
 * A flavour is not a fixed script: it draws from its own random stream, so its seeds differ too.
 */

import type { RandomStream } from "@quorate/testkit/random";
import { type Fault, type FaultKind, memberName, type Plan, type Selector } from "../plan.ts";
import { joinSettings } from "../settings.ts";

export type Flavour = {
  /** Kebab-case; a plan that was directed says it in its name. */
  readonly name: string;
  /** Length of its safety phases, in milliseconds: from, and to. Default: 5 to 8 s. */
  readonly lengthMs?: readonly [number, number];
  /** So many times as often as others it is drawn. Default 1. */
  readonly weight?: number;
  /** Directs a plan. It keeps the seed and the length of the safety phase. */
  readonly direct: (plan: Plan, random: RandomStream) => Plan;
};

/** A fault that has no id yet. */
export type Timed = Pick<Fault, "atMs" | "when" | "durationMs" | "selector"> & FaultKind;

/** Gives faults ids that those of the swarm do not have: `x1`, `x2`, … in order of time. */
export function inOrder(faults: readonly Timed[]): readonly Fault[] {
  return faults
    .toSorted((one, other) => one.atMs - other.atMs)
    .map((fault, position) => ({ ...fault, id: `x${position + 1}` }));
}

/** A plan's settings, with some of its limits replaced. */
export function withLimits({ settings }: Plan, limits: Readonly<Record<string, number>>): Plan["settings"] {
  return joinSettings(settings, { limits });
}

/** Moments from `fromMs` to the end of the safety phase, on an average `everyMs` apart. */
export function moments({ safetyMs }: Plan, random: RandomStream, fromMs: number, everyMs: number): number[] {
  const found: number[] = [];
  for (let atMs = fromMs + random.below(everyMs); atMs < safetyMs; atMs += 1 + random.below(2 * everyMs))
    found.push(atMs);
  return found;
}

/** A plan's workload at so many calls a second of all clients together, with some of its parameters replaced. */
export function withCalls(
  { workload }: Plan,
  perSecond: number,
  parameters: Plan["workload"]["parameters"] = {},
): Plan["workload"] {
  const clients = Math.max(workload.clients, 6);
  const thinkMs = Math.ceil((clients * 1000) / perSecond);
  return { ...workload, clients, thinkMs, parameters: { ...workload.parameters, ...parameters } };
}

/** Workload parameters for flavours about Raft or the log alone, which gain nothing from watches, leases and transactions. */
export const plainCalls = { watchers: 0, passing: 0, leases: 0, grammar: 0, compacts: false, churns: false };

/** Limits with which a member that was away for a moment needs a snapshot. */
export const shortLog = {
  snapshotEntries: 5,
  flushEntries: 5,
  catchUpEntries: 0,
  catchUpBytes: 0,
  laggardBytesMax: 200,
};

/** A request that the leader steps down. */
export function transferAt(atMs: number): Timed {
  return {
    atMs,
    durationMs: 1,
    selector: { mode: "x-role", value: "leader" },
    kind: "x-transfer-leadership",
  };
}

/** Crashes of one member at a time, on average `everyMs` apart. */
export function restarts(plan: Plan, random: RandomStream, everyMs: number): Timed[] {
  return moments(plan, random, 1000, everyMs).map((atMs) => ({
    ...{ atMs, durationMs: random.between(50, everyMs), selector: { mode: "one" }, kind: "pod-kill" },
    ...{ losesPower: random.chance(500_000), keepsUnsyncedPercent: 50 },
  }));
}

/** One rack: what is slow there is so because a fault says so. */
export const nearby: Pick<Plan, "topology" | "latency" | "diskUs"> = {
  topology: "mesh",
  latency: { minUs: 200, meanUs: 1500 },
  diskUs: { minUs: 500, meanUs: 1500 },
};

/** So many of the members that a plan begins with, by name: several faults can mean the same ones. */
export function someOf(members: number, count: number, random: RandomStream): Selector {
  const names = Array.from({ length: members }, (_, place) => memberName(place));
  return { mode: "x-names", value: random.sample(names, count) };
}
