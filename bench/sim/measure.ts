/**
 * The benchmark's plans, and the measurement of their CPU time.
 */

import { allCheckers, type Plan, runPlan, swarmPlan } from "@quorate/sim";

/** One round. */
export type Measurement = {
  readonly runs: number;
  readonly virtualUs: number;
  /** CPU time of the process, with garbage collection and compilation. */
  readonly cpuUs: number;
  readonly steps: number;
  readonly observations: number;
  readonly calls: number;
};

const clients = 8;
/** The approximate duration of a call. Together with the think time, it determines the call rate. */
const callMs = 3;

/** Three members in one data centre, at the given call rate, without faults. */
export function loadPlan(callsPerSecond: number, safetyMs: number): Plan {
  return {
    format: 1,
    name: `${callsPerSecond} calls a second`,
    seed: 1,
    members: 3,
    topology: "mesh",
    latency: { minUs: 100, meanUs: 300 },
    diskUs: { minUs: 200, meanUs: 1000 },
    settings: {},
    workload: {
      kind: "kv",
      clients,
      thinkMs: Math.max(1, Math.round((clients * 1000) / callsPerSecond - callMs)),
      keys: 8,
      parameters: { watchers: 1 },
    },
    safetyMs,
    livenessMs: 60_000,
    contract: "safe",
    faults: [],
  };
}

/** The first seeds of the default swarm. */
export function swarmPlans(seeds: number): readonly Plan[] {
  return Array.from({ length: seeds }, (_, position) => swarmPlan(position + 1));
}

/** Runs plans one after another. Throws if one of them does not pass. */
export async function measurePlans(plans: readonly Plan[]): Promise<Measurement> {
  const before = process.cpuUsage();
  let [virtualUs, steps, observations, calls] = [0, 0, 0, 0];
  for (const plan of plans) {
    const { verdict, virtualUs: passedUs, figures } = await runPlan(plan, { checkers: allCheckers });
    if (verdict.kind !== "pass") throw new Error(`${plan.name}: ${JSON.stringify(verdict)}`);
    virtualUs += passedUs;
    steps += figures.entries;
    observations += figures.observations;
    calls += figures.calls;
  }
  const { user, system } = process.cpuUsage(before);
  return { runs: plans.length, virtualUs, cpuUs: user + system, steps, observations, calls };
}
