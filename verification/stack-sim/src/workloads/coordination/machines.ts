/**
 * An application that runs a state machine of its own with `cluster.machine`.
 */

import type { Workload } from "../../run/round.ts";
import { MachineUsers } from "./machine-users.ts";
import { runReplicas } from "./replica-set.ts";

export const machinesWorkload: Workload = {
  name: "machines",
  percent: 25,
  needsInfrastructure: true,
  invariants: {
    XP70: "an acknowledged command takes effect once, and a rejected one never",
    XP71: "a repeated id returns the first outcome",
    XP72: "a machine's reads and commands are linearizable",
    XP73: "all replicas see a machine's commands in the same order",
    XP74: "a command's nowMs and index never go back",
    XP75: "checkpoints and trimming bound a machine's keys",
    XP76: "all replicas serve the stored machine after the faults or a restore",
    XP77: "a release works at once, and its migration runs once, on request, when the running replicas have it",
    XP78: "every release opens a machine, and only calls of code that lacks its migration fail",
    XP79: "a timer fires at most once, not early, and only while it is set",
    XP80: "an effect needs a command that has taken effect, and has one ID of its own",
    XP81: "every timer fires and every effect is delivered after the faults, also beside a broken replica",
  },
  async run(round) {
    const wall = {
      originMs: Date.UTC(2030, 0, 1),
      skewMsMax: round.random.pick([0, 100, 3000, 14_000]),
    };
    const users = new MachineUsers(round, wall);
    await Promise.all([runReplicas(round, wall, [users]), users.operate()]);
  },
};
