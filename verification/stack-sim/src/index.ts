/**
 * Whole-stack simulation, and the workloads that it shares with the lab's soak test. Not published.
 */

export { allWorkloads, stackInvariants } from "./all-workloads.ts";
export { clusterHostExperiment } from "./cluster-host/experiment.ts";
export { withWholeStack } from "./experiment.ts";
export { coordinationPlan, stackPlan } from "./plan.ts";
export { ClusterRun } from "./run/cluster-run.ts";
export { type Features, type Recorder, users, type Workload } from "./run/round.ts";
export { SimulatedTestbed } from "./simulated/simulated-testbed.ts";
export { StackSimulation } from "./simulated/stack-simulation.ts";
