/**
 * Flavours about the state that members keep for clients: sessions, leases and watches.
 */

import type { RandomStream } from "@quorate/testkit/random";
import type { Plan, Selector } from "../plan.ts";
import { joinSettings } from "../settings.ts";
import {
  type Flavour,
  inOrder,
  moments,
  nearby,
  restarts,
  shortLog,
  type Timed,
  withLimits,
} from "./flavour.ts";

/**
 * More sessions than members keep, watches whose buffers overflow, and compactions that overtake
 * them, on members that restart and restore snapshots.
 */
export const fullTables: Flavour = {
  name: "full-tables",
  direct: (plan, random) => {
    const { workload } = plan;
    const settings = withLimits(plan, {
      ...shortLog,
      sessionsMax: random.between(2, 6),
      snapshotEntries: random.pick([10, 20, 60]),
      catchUpEntries: random.pick([0, 10]),
      flushEntries: random.pick([5, 20]),
    });
    const watchLimits = {
      bufferEventsMax: random.pick([1, 1, 3]),
      catchUpRevisionsMax: random.pick([1, 3]),
    };
    return {
      ...plan,
      ...nearby,
      members: 3,
      settings: { ...settings, watchLimits },
      workload: {
        ...{ ...workload, clients: random.between(6, 10), thinkMs: random.between(60, 150) },
        parameters: {
          ...workload.parameters,
          compacts: true,
          grammar: 5,
          passing: random.between(3, 6),
          sessionsPercent: 90,
        },
      },
      faults: [...plan.faults.slice(0, 3), ...inOrder(restarts(plan, random, 800))],
    };
  },
};

/** Slow elections without adaptive timeouts: the leader survives any fault shorter than a second. */
const patient = { heartbeatMs: 100, electionMinMs: 1000, electionMaxMs: 2000, adaptionMax: 1 };

/**
 * Leases that expire at a bad moment: either during a leadership transfer that is slow or fails, after which the next
 * leader must restart their TTLs, or while the leader has no room for another read or entry. A rejected revocation must be
 * retried.
 */
export const untimelyEnds: Flavour = {
  name: "untimely-ends",
  lengthMs: [10_000, 14_000],
  direct: (plan, random) => {
    const isBusy = random.chance(500_000);
    const minUs = 1000 * random.between(isBusy ? 30 : 1, 80);
    const limits = isBusy ? { readsMax: random.between(1, 2), uncommittedBytesMax: 300 } : {};
    const { workload } = plan;
    return {
      ...plan,
      members: random.pick([3, 3, 5]),
      topology: "mesh",
      latency: { minUs, meanUs: 2 * minUs },
      settings: joinSettings(plan.settings, { timing: patient, limits }),
      workload: {
        ...{ ...workload, clients: 10, thinkMs: random.between(100, 300) },
        parameters: { ...workload.parameters, bursts: 0, leases: 20, grammar: 5 },
      },
      faults: isBusy ? [] : inOrder(handOvers(plan, random)),
    };
  },
};

/** Repeated leadership transfers, sometimes while the possible successors are paused or partitioned. */
function handOvers(plan: Plan, random: RandomStream): readonly Timed[] {
  return moments(plan, random, 3000, 2500).flatMap((atMs): readonly Timed[] => {
    const trouble = { atMs: atMs - 5, durationMs: random.between(100, 900) };
    const selector: Selector = { mode: "x-target", value: "minority" };
    // Each request goes to one member, which may not be the leader.
    const asked = [0, 1, 2].map(
      (place): Timed => ({
        ...{ atMs: atMs + place, durationMs: 1, selector: { mode: "one" }, kind: "x-transfer-leadership" },
      }),
    );
    const troubles = random.pick<readonly Timed[]>([
      [],
      [{ ...trouble, selector, kind: "x-event-loop-pause" }],
      [{ ...trouble, selector, kind: "network-partition", direction: "both" }],
    ]);
    return [...troubles, ...asked];
  });
}

/**
 * Session commands that are retried because their responses take longer than one attempt. Each is in the log twice, and
 * both entries count as a use of the session. With few clients, few sessions and restarts in between, all members must
 * still evict the same session.
 */
export const repeatedCommands: Flavour = {
  name: "repeated-commands",
  lengthMs: [8000, 15_000],
  direct: (plan, random) => {
    const minUs = 1000 * random.between(100, 180);
    const faults = moments(plan, random, 3000, 1200).map(
      (atMs): Timed => ({
        ...{ atMs, durationMs: random.between(20, 500), selector: { mode: "x-role", value: "follower" } },
        ...{ kind: "pod-kill", losesPower: random.chance(500_000), keepsUnsyncedPercent: 50 },
      }),
    );
    const { workload } = plan;
    return {
      ...plan,
      members: 3,
      topology: "mesh",
      latency: { minUs, meanUs: minUs + 20_000 },
      settings: joinSettings(plan.settings, {
        timing: patient,
        limits: { sessionsMax: random.between(3, 6), flushEntries: random.pick([1, 1, 10]) },
      }),
      workload: {
        ...{ ...workload, clients: random.between(3, 5), thinkMs: random.between(300, 900) },
        parameters: {
          ...{ ...workload.parameters, bursts: 0, grammar: 2, churns: false, compacts: false },
          ...{ shares: { get: 5, put: 80, cas: 10, delete: 5, scan: 0 }, sessionsPercent: 100 },
        },
      },
      faults: inOrder(faults),
    };
  },
};
