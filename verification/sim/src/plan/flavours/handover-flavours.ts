/**
 * Flavours about work in flight during a change of leader: proposals, lease reads, and entries that will never be
 * committed.
 */

import type { FaultKind, Selector } from "../plan.ts";
import {
  type Flavour,
  inOrder,
  moments,
  nearby,
  plainCalls,
  shortLog,
  someOf,
  type Timed,
  transferAt,
  withCalls,
  withLimits,
} from "./flavour.ts";

const leader: Selector = { mode: "x-role", value: "leader" };
const writing = { get: 10, put: 75, cas: 10, delete: 5, scan: 0 };

/**
 * Leadership alternates between two members while the third's messages are delayed, so its proposals reach a leader that
 * has since lost and regained leadership.
 */
export const returningLeaders: Flavour = {
  name: "returning-leaders",
  lengthMs: [3000, 4000],
  direct: (plan, random) => {
    const late: Timed = {
      ...{ atMs: 800, durationMs: null, selector: { mode: "x-role", value: "follower" }, direction: "from" },
      ...{ kind: "network-delay", latencyMs: random.between(150, 400), jitterMs: 0 },
    };
    return {
      ...{ ...plan, ...nearby, members: 3 },
      workload: {
        ...withCalls(plan, 60, { ...plainCalls, shares: writing, sessionsPercent: 0 }),
        clients: 24,
        thinkMs: 100,
      },
      faults: inOrder([late, ...moments(plan, random, 1000, random.pick([40, 100])).map(transferAt)]),
    };
  },
};

/** Election after election among many, where a near voter's answer comes twice before a far one's comes once. */
export const doubledVotes: Flavour = {
  name: "doubled-votes",
  lengthMs: [3000, 4000],
  direct: (plan, random) => {
    const doubles: Timed = {
      atMs: 0,
      durationMs: null,
      selector: { mode: "all" },
      kind: "network-duplicate",
      percent: 50,
    };
    return {
      ...{ ...plan, ...nearby, members: random.pick([4, 5, 5]) },
      diskUs: { minUs: 500, meanUs: 10_000 },
      faults: inOrder([doubles, ...moments(plan, random, 800, 200).map(transferAt)]),
    };
  },
};

/** Transfers that have to wait for their target, whose disk is behind, while leases serve reads. */
export const waitingTransfers: Flavour = {
  name: "waiting-transfers",
  lengthMs: [4000, 6000],
  direct: (plan, random) => ({
    ...{ ...plan, ...nearby, members: random.pick([3, 3, 5]) },
    latency: { minUs: 2000, meanUs: 1000 * random.between(3, 12) },
    diskUs: { minUs: 3000, meanUs: 1000 * random.between(5, 20) },
    settings: { ...plan.settings, leaseReads: true },
    workload: withCalls(plan, 250, { shares: { get: 70, put: 30, cas: 0, delete: 0, scan: 0 } }),
    faults: inOrder(moments(plan, random, 1000, 300).map(transferAt)),
  }),
};

/**
 * A partitioned leader appends more than the others commit. They compact their logs, so it receives a snapshot that its own
 * log extends beyond, and it may die at any step of installing it.
 */
export const overruledTails: Flavour = {
  name: "overruled-tails",
  lengthMs: [6000, 9000],
  direct: (plan, random) => {
    const faults: Timed[] = [];
    for (let atMs = 1000; atMs + 1500 < plan.safetyMs; atMs += random.between(2200, 2800)) {
      const cutMs = random.between(1000, 1600);
      faults.push(
        { atMs, durationMs: cutMs, selector: leader, kind: "network-partition", direction: "both" },
        { atMs, durationMs: 120, selector: leader, kind: "x-write-load", perSecond: 1000 },
        {
          ...{ atMs: atMs + cutMs, durationMs: random.between(20, 200), selector: { mode: "x-met" } },
          when: random.pick(["taking-snapshot", "taking-snapshot", "loading-snapshot"] as const),
          ...{
            kind: "pod-kill",
            losesPower: random.chance(500_000),
            keepsUnsyncedPercent: random.pick([0, 50]),
          },
        },
      );
    }
    return {
      ...{ ...plan, ...nearby, members: 3 },
      diskUs: random.pick([nearby.diskUs, { minUs: 100, meanUs: 300 }, { minUs: 2000, meanUs: 5000 }]),
      settings: withLimits(plan, shortLog),
      workload: withCalls(plan, 60, { shares: writing, bursts: 0 }),
      faults: inOrder(faults),
    };
  },
};

/**
 * A partitioned leader keeps appending. Its successor commits fewer entries and dies before they reconnect, so in the next
 * election the longest log is not the most up to date (Raft paper, section 5.4.1).
 */
export const outdatedCandidates: Flavour = {
  name: "outdated-candidates",
  lengthMs: [4000, 7000],
  direct: (plan, random) => {
    const faults: Timed[] = [];
    for (let atMs = 1000; atMs + 2000 < plan.safetyMs; atMs += 3000) {
      const cutMs = random.between(1000, 1400);
      faults.push(
        { atMs, durationMs: cutMs, selector: leader, kind: "network-partition", direction: "both" },
        { atMs, durationMs: 120, selector: leader, kind: "x-write-load", perSecond: 1000 },
        {
          ...{ atMs: atMs + cutMs - 50, durationMs: 1000, selector: leader },
          ...{ kind: "pod-kill", losesPower: false, keepsUnsyncedPercent: 0 },
        },
      );
    }
    return {
      ...{ ...plan, ...nearby, members: 3 },
      workload: withCalls(plan, 30, { shares: writing, bursts: 0 }),
      faults: inOrder(faults),
    };
  },
};

/**
 * A member that is heard and hears nothing: what it proposes is committed, and it learns neither that nor where. When it hears again
 * there is another leader, and a snapshot in the place of those entries.
 */
export const unansweredProposals: Flavour = {
  name: "unanswered-proposals",
  lengthMs: [5000, 8000],
  direct: (plan, random) => {
    const faults: Timed[] = [];
    const deaf: FaultKind = { kind: "network-partition", direction: "to" };
    for (let atMs = 1000; atMs + 1000 < plan.safetyMs; atMs += random.between(1200, 1600)) {
      const durationMs = random.between(400, 900);
      faults.push(
        { atMs, durationMs, selector: someOf(3, 1, random), ...deaf },
        transferAt(atMs + random.between(200, durationMs + 100)),
      );
    }
    return {
      ...{ ...plan, ...nearby, members: 3 },
      settings: withLimits(plan, shortLog),
      workload: withCalls(plan, 120, {
        ...plainCalls,
        shares: writing,
        sessionsPercent: random.pick([0, 0, 50]),
      }),
      faults: inOrder(faults),
    };
  },
};
