/**
 * Flavours about situations that take a long time to arise: members that sleep between ticks, disks that are slow for
 * minutes, tables that fill up, and whole clusters paused for hours. These runs are cheap because idle time costs nothing:
 * heartbeats are rare, and a paused cluster has no entry in the event queue.
 */

import type { RandomStream } from "@quorate/testkit/random";
import type { FaultKind, Plan, Selector } from "../plan.ts";
import { type Flavour, inOrder, moments, type Timed, withLimits } from "./flavour.ts";

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const leader: Selector = { mode: "x-role", value: "leader" };

/** Mostly lease reads, with writes that make them stale. */
const readingShares = { get: 60, put: 35, cas: 0, delete: 0, scan: 5 };

/** Faults that remove a leader, or leave it unaware that it was replaced. */
const falls: readonly FaultKind[] = [
  { kind: "network-partition", direction: "both" },
  { kind: "network-partition", direction: "both" },
  { kind: "network-partition", direction: "from" },
  { kind: "x-event-loop-pause" },
  { kind: "x-transfer-leadership" },
  { kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: 50 },
];

/** Timeouts so long that only its periodic timer wakes a member. */
function drowsy(random: RandomStream): {
  readonly electionMinMs: number;
  readonly settings: Plan["settings"];
} {
  const heartbeatMs = random.between(100, 300);
  const electionMinMs = heartbeatMs * random.between(3, 6);
  const electionMaxMs = electionMinMs + random.pick([50, 300, electionMinMs]);
  const timing = { heartbeatMs, electionMinMs, electionMaxMs, adaptionMax: random.pick([1, 2]) };
  return { electionMinMs, settings: { timing, pingMs: random.pick([500, 2000]) } };
}

/**
 * Members that sleep between periodic timers, with lease reads and with key leases that expire meanwhile. The time asleep
 * must count like any other, especially when the leader is partitioned.
 */
export const deepSleepers: Flavour = {
  name: "deep-sleepers",
  lengthMs: [40_000, 80_000],
  direct: (plan, random) => {
    const { electionMinMs, settings } = drowsy(random);
    const faults = moments(plan, random, 3000, 8000).map(
      (atMs): Timed => ({
        atMs,
        durationMs: random.between(electionMinMs, 5 * electionMinMs),
        selector: leader,
        ...random.pick(falls),
      }),
    );
    const clients = random.between(3, 8);
    return {
      ...plan,
      members: random.pick([3, 3, 5]),
      settings: { ...plan.settings, ...settings, leaseReads: random.chance(800_000) },
      workload: {
        ...plan.workload,
        clients,
        thinkMs: clients * random.pick([150, 400, 1000]),
        keys: random.between(1, 3),
        parameters: {
          ...{ ...plan.workload.parameters, bursts: 0, churns: false },
          ...{ shares: readingShares, watchers: random.below(2), leases: random.between(1, 2) },
          crowd: { size: random.pick([1, 5, 20]), everyMs: 15_000, returnsEveryMs: 2000 },
        },
      },
      faults: inOrder(faults),
    };
  },
};

/**
 * Disks that are slow for a long time, so that members adapt their timeouts, and then suddenly recover. If the leader is lost
 * then, every member uses a different timeout.
 */
export const wearyDisks: Flavour = {
  name: "weary-disks",
  lengthMs: [50_000, 90_000],
  direct: (plan, random) => {
    const members = random.pick([3, 3, 5]);
    const names = ["a", "b", "c", "d", "e"].slice(0, members);
    const faults: Timed[] = [];
    for (let atMs = 1000 + random.below(5000); atMs < plan.safetyMs;) {
      const lastsMs = random.between(5000, 25_000);
      const selector = random.pick<Selector>([
        { mode: "all" },
        { mode: "x-names", value: random.sample(names, random.between(1, members - 1)) },
        leader,
      ]);
      const percent = random.pick([30, 100, 100]);
      faults.push({
        ...{ atMs, durationMs: lastsMs, selector },
        ...{ kind: "io-latency", delayMs: random.pick([30, 100, 300, 800]), percent },
      });
      for (let fall = random.between(1, 4); fall > 0; fall--) {
        const aroundMs = atMs + lastsMs + random.between(-5000, 3000);
        const durationMs = random.between(150, 2500);
        faults.push({ atMs: Math.max(0, aroundMs), durationMs, selector: leader, ...random.pick(falls) });
      }
      atMs += lastsMs + random.between(15_000, 30_000);
    }
    const { workload } = plan;
    return {
      ...plan,
      members,
      topology: "mesh",
      latency: { minUs: 200, meanUs: 700 },
      diskUs: { minUs: 500, meanUs: 1500 },
      settings: {
        ...plan.settings,
        leaseReads: random.chance(700_000),
        timing: { adaptionMax: random.pick([2, 4, 4]) },
      },
      workload: {
        ...workload,
        thinkMs: Math.ceil((workload.clients * 1000) / random.pick([3, 8])),
        parameters: {
          ...{ ...workload.parameters, bursts: 0, churns: false },
          ...{ shares: readingShares, leases: random.below(2) },
        },
      },
      faults: inOrder(faults.filter(({ atMs }) => atMs < plan.safetyMs)),
    };
  },
};

/**
 * More active sessions than the table keeps, while members fall behind and restore snapshots. Eviction depends on the order
 * of use, which the snapshot must preserve.
 */
export const crowdedTables: Flavour = {
  name: "crowded-tables",
  lengthMs: [8000, 20_000],
  direct: (plan, random) => {
    const faults = moments(plan, random, 1500, 2500).map(
      (atMs): Timed => ({
        atMs,
        durationMs: random.between(500, 2500),
        selector: random.pick<Selector>([{ mode: "x-role", value: "follower" }, { mode: "one" }]),
        ...random.pick<FaultKind>([
          { kind: "network-partition", direction: "both" },
          { kind: "network-partition", direction: "both" },
          { kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: 50 },
        ]),
      }),
    );
    const clients = random.between(6, 13);
    const everyMs = random.between(2000, 6000);
    const crowd = { size: random.pick([5, 30, 150]), everyMs, returnsEveryMs: 100 };
    return {
      ...plan,
      members: random.pick([3, 3, 5]),
      settings: withLimits(plan, {
        sessionsMax: random.pick([2, 4, 4, 9, 40]),
        snapshotEntries: random.pick([10, 20, 60]),
        catchUpEntries: random.pick([0, 0, 10]),
        catchUpBytes: 0,
        laggardBytesMax: 4000,
      }),
      workload: {
        ...plan.workload,
        clients,
        thinkMs: Math.ceil((clients * 1000) / random.pick([20, 50])),
        parameters: {
          ...{ ...plan.workload.parameters, bursts: 0 },
          ...{ shares: { get: 15, put: 70, cas: 10, delete: 5, scan: 0 }, sessionsPercent: 100 },
          ...(random.chance(500_000) ? { crowd } : {}),
        },
      },
      faults: inOrder(faults),
    };
  },
};

/**
 * A run of several hours: a fleet that starts with thousands of sessions and leases, a few calls per minute, temporarily
 * slow disks, and nights in which all machines are paused or off.
 */
export const longLife: Flavour = {
  name: "long-life",
  lengthMs: [hourMs, 5 * hourMs],
  direct: (plan, random) => {
    const { electionMinMs, settings } = drowsy(random);
    const faults: Timed[] = [];
    const sleep = random.pick<FaultKind>([
      { kind: "x-event-loop-pause" },
      { kind: "x-event-loop-pause" },
      { kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: 50 },
    ]);
    // The cluster is active for only a few minutes, which determine the cost of the run.
    const days = random.between(2, 5);
    const dayMs = Math.floor(plan.safetyMs / days);
    const awakeMs = Math.floor(Math.min(dayMs / 2, (random.between(2, 6) * minuteMs) / days));
    for (let day = 0; day < days; day++) {
      const eveningMs = day * dayMs + awakeMs;
      faults.push({
        ...{ atMs: eveningMs, durationMs: dayMs - awakeMs, selector: { mode: "all" } },
        ...sleep,
      });
      for (let trouble = random.between(1, 4); trouble > 0; trouble--) {
        const isSlow = random.chance(400_000);
        const atMs = day * dayMs + random.below(awakeMs);
        const lastsMs = isSlow ? Math.ceil(awakeMs / 3) : random.between(electionMinMs, 20 * electionMinMs);
        faults.push({
          atMs,
          // A member that resumes during the night runs alone.
          durationMs: Math.min(lastsMs, eveningMs - atMs),
          selector: random.pick([leader, { mode: "one" }]),
          ...(isSlow
            ? ({ kind: "io-latency", delayMs: random.between(50, 3000), percent: 100 } as const)
            : random.pick(falls)),
        });
      }
    }
    const clients = random.between(2, 5);
    const size = random.pick([100, 400, 800]);
    return {
      ...plan,
      members: random.pick([1, 3, 3, 3]),
      settings: {
        ...plan.settings,
        ...settings,
        leaseReads: random.chance(500_000),
        leaseCheckpointMs: random.pick([0, 0, 60_000]),
        limits: { snapshotEntries: random.pick([100, 1000]), sessionsMax: random.pick([100, 1000, 10_000]) },
      },
      workload: {
        ...plan.workload,
        clients,
        thinkMs: clients * random.pick([1000, 4000]),
        parameters: {
          crowd: { size, everyMs: dayMs, returnsEveryMs: 20_000 },
          watchers: sleep.kind === "pod-kill" ? 0 : random.below(2),
        },
      },
      faults: inOrder(faults),
    };
  },
};
