/**
 * Flavours about responses to clients: lease reads, lost responses, permissions.
 */

import type { FaultKind, Selector } from "../plan.ts";
import {
  type Flavour,
  inOrder,
  moments,
  nearby,
  plainCalls,
  restarts,
  shortLog,
  type Timed,
  withLimits,
} from "./flavour.ts";

/** Faults that cause an election, usually while responses to the old leader are still in flight. */
const falls: readonly FaultKind[] = [
  { kind: "network-partition", direction: "from" },
  { kind: "network-partition", direction: "from" },
  { kind: "network-partition", direction: "from" },
  { kind: "network-partition", direction: "both" },
  { kind: "x-event-loop-pause" },
  { kind: "x-transfer-leadership" },
];

/**
 * Lease reads at a leader whose followers' responses take longer than the lease. It is partitioned but keeps receiving
 * responses to old heartbeats, while the others elect a leader and commit.
 */
export const leaseUnderDelay: Flavour = {
  name: "lease-under-delay",
  direct: (plan, random) => {
    const selector = { mode: "x-role", value: "leader" } as const;
    const faults: Timed[] = [];
    for (let atMs = 400; atMs + 1500 < plan.safetyMs; atMs += 2200) {
      const cutMs = atMs + random.between(1000, 1200);
      const cutForMs = random.between(400, 700);
      // Later and later: a leader that hears nothing for a whole election timeout would step down.
      const latencyMs = random.between(50, 110);
      for (let step = random.pick([0, 3, 4, 4]); step > 0; step--) {
        faults.push({
          atMs: atMs + 200 * step,
          durationMs: cutMs + cutForMs - atMs - 200 * step,
          selector,
          kind: "network-delay",
          latencyMs,
          jitterMs: random.below(20),
          direction: "to",
        });
      }
      faults.push({ atMs: cutMs, durationMs: cutForMs, selector, ...random.pick(falls) });
    }
    const { parameters } = plan.workload;
    const shares = { get: 55, put: 35, cas: 0, delete: 0, scan: 5 };
    const workload = {
      ...plan.workload,
      clients: 10,
      thinkMs: random.pick([40, 100]),
      keys: random.between(1, 3),
      parameters: { ...parameters, ...plainCalls, shares },
    };
    // Timeouts do not adapt to the slow responses.
    const settings = { ...plan.settings, leaseReads: true, timing: { adaptionMax: 1 } };
    return {
      ...plan,
      members: random.pick([3, 5]),
      topology: "mesh",
      latency: { minUs: 200, meanUs: 700 },
      settings,
      workload,
      faults: inOrder(faults),
    };
  },
};

/** Two clocks that drift apart by twice this stay within the margin. */
const driftPpm = 40_000;

/**
 * Lease reads at a leader whose clock is slow, when it is cut off from members whose clocks are fast, by as much as the
 * margin allows. Leases are long, so that what clocks are apart by is long as well, and members that time out do so as
 * early as they may.
 */
export const leaseUnderDrift: Flavour = {
  name: "lease-under-drift",
  direct: (plan, random) => {
    const electionMinMs = random.between(500, 1200);
    const roundMs = 2 * electionMinMs + 1000;
    const faults: Timed[] = [];
    for (let atMs = 500 + random.below(500); atMs < plan.safetyMs; atMs += roundMs) {
      const selector = { mode: "x-role", value: "leader" } as const;
      const durationMs = roundMs - 10;
      faults.push(
        { atMs, durationMs, selector: { mode: "all" }, kind: "x-clock-drift", ppm: driftPpm },
        { atMs: atMs + 1, durationMs: durationMs - 1, selector, kind: "x-clock-drift", ppm: -driftPpm },
        {
          atMs: atMs + random.between(300, 500),
          durationMs: electionMinMs + 300,
          selector,
          kind: "network-partition",
          direction: "both",
        },
      );
    }
    const { parameters } = plan.workload;
    const shares = { get: 60, put: 35, cas: 0, delete: 0, scan: 5 };
    return {
      ...plan,
      members: 3,
      topology: "mesh",
      latency: { minUs: 50, meanUs: 150 },
      diskUs: { minUs: 100, meanUs: 200 },
      settings: {
        ...plan.settings,
        leaseReads: true,
        timing: { heartbeatMs: 50, electionMinMs, electionMaxMs: electionMinMs + 50, adaptionMax: 1 },
      },
      workload: {
        ...plan.workload,
        clients: 12,
        thinkMs: random.between(20, 60),
        keys: random.between(1, 3),
        parameters: { ...parameters, ...plainCalls, shares },
      },
      faults: inOrder(faults),
    };
  },
};

/**
 * Adds to the swarm's plan: clients whose requests or responses are lost. A request may have taken effect, and they retry
 * it at another member.
 */
export const unheardClients: Flavour = {
  name: "unheard-clients",
  direct: (plan, random) => {
    const faults = moments(plan, random, 500, 2000).map(
      (atMs): Timed => ({
        atMs,
        durationMs: random.between(50, 3000),
        selector: random.pick<Selector>([
          { mode: "one" },
          { mode: "x-role", value: "leader" },
          { mode: "x-target", value: "minority" },
          { mode: "all" },
        ]),
        ...random.pick([
          { kind: "x-client-cut", direction: "from" } as const,
          { kind: "x-client-cut", direction: random.pick(["to", "both"] as const) } as const,
          { kind: "x-client-delay", latencyMs: random.between(5, 2500) } as const,
        ]),
      }),
    );
    return { ...plan, faults: [...plan.faults, ...inOrder(faults)] };
  },
};

/**
 * Users, roles and permissions that change all the time, while clients act as users, with
 * tokens that go stale and certificates that each member judges by what it has applied. Members are often restored from
 * snapshots, since all of that must come along.
 */
export const changingPermissions: Flavour = {
  name: "changing-permissions",
  weight: 2,
  direct: (plan, random) => {
    const { workload } = plan;
    const snapshotEntries = random.pick([10, 20, 60]);
    return {
      ...plan,
      ...nearby,
      members: 3,
      settings: withLimits(plan, { ...shortLog, snapshotEntries }),
      faults: [...plan.faults.slice(0, 3), ...inOrder(restarts(plan, random, 800))],
      workload: {
        ...workload,
        keys: Math.max(workload.keys, random.between(3, 6)),
        parameters: {
          ...workload.parameters,
          auth: random.pick([1, 2, 3, 3]),
          readers: random.between(1, 4),
        },
      },
    };
  },
};
