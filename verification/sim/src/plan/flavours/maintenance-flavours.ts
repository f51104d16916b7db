/**
 * A flavour about the members' background maintenance.
 */

import { type Flavour, withCalls } from "./flavour.ts";

/** Adds to the swarm's plan: members continually compare their hashes, while compactions reach them at different times. */
export const busyMaintenance: Flavour = {
  name: "busy-upkeep",
  lengthMs: [4000, 6000],
  direct: (plan, random) => ({
    ...plan,
    members: Math.max(3, Math.min(plan.members, 5)),
    settings: {
      ...plan.settings,
      corruptCheckMs: random.pick([20, 50, 150]),
      initialCorruptCheck: random.chance(500_000),
      autoCompaction: { mode: "periodic", retentionMs: random.pick([100, 300]) },
    },
    workload: withCalls(plan, 60, { compacts: true }),
  }),
};
