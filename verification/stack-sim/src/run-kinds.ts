/**
 * The kinds of whole-stack runs. Most runs are short and keep one feature busy, because an idle cluster costs as much CPU time as
 * a workload does. Combined runs draw every operator independently, and a few long runs draw the users too.
 */

export type RunKind = {
  /** Null: each workload is drawn by its `percent`, and authentication and encryption are drawn too. */
  readonly workloads: readonly string[] | null;
  /** Its share of the seeds, relative to the others. */
  readonly weight: number;
  /** The mean length of the active phase. */
  readonly activeMs: number;
  /** The cluster sizes to draw from. */
  readonly members: readonly number[];
  /** The share of runs with authentication, for workloads that check permissions. */
  readonly authPercent?: number;
  /** Flags that matter to its workloads, and are drawn more often. */
  readonly flags?: readonly string[];
  /** The share of its runs that the workload `machines` joins, so that its replicas outlive a cluster, in percent. */
  readonly withMachinesPercent?: number;
  /** Whether its operator sets up an archive, so that the workload `archive` must not. */
  readonly hasOwnArchive?: boolean;
};

/** For features whose logic is mostly in the client or in one server. */
const oneOrThree = [1, 3];
const mostlyOne = [1, 1, 3];
const mostlyThree = [1, 3, 3, 3, 3, 3, 3, 5];
const three = [3];

/** Users that join some short runs, so that features also meet in pairs. */
export const companions = ["keys", "keys", "locks", "leases", "registry", "consul-kv"];

/** The share of short runs that the workload `archive` joins, in percent. */
export const archivePercent = 10;

/** The share of combined runs that draw each operator, in percent. No operator excludes another. */
export const operatorPercents: Readonly<Record<string, number>> = {
  auth: 10,
  encryption: 15,
  backups: 30,
  archive: 15,
  "archive-restore": 25,
  "archive-recovery": 30,
  disaster: 50,
  membership: 25,
  maintenance: 30,
  damage: 30,
  "self-forming": 15,
  neighbours: 20,
};

/** The share of the operators' seeds that are combined runs instead, in percent. */
export const combinedPercent = 14;

export const combinedRun: RunKind = {
  workloads: ["writes"],
  authPercent: 25,
  weight: 0,
  activeMs: 4000,
  members: three,
};

/** The share of all seeds that are runs on small volumes instead, in percent. */
export const volumesPercent = 8;

/** It has no companion and no archive, because their checks expect every write to find room. */
export const volumesRun: RunKind = {
  workloads: ["volumes"],
  weight: 0,
  activeMs: 2000,
  members: mostlyThree,
};

/** The share of the other seeds in which servers start without their volumes, in percent. */
export const missingVolumesPercent = 6;

export const missingVolumesRun: RunKind = {
  workloads: ["missing-volumes", "writes"],
  hasOwnArchive: true,
  weight: 0,
  activeMs: 1000,
  members: [3, 3, 5],
};

/** The share of the other seeds in which an application moves to a new cluster by an import, in percent. */
export const importPercent = 4;

export const importRun: RunKind = { workloads: ["import"], weight: 0, activeMs: 2000, members: mostlyOne };

/** The share of the remaining seeds that run a shared machine instead, in percent. */
export const machinesPercent = 8;

export const machinesRun: RunKind = {
  workloads: ["machines"],
  flags: ["prompt-lease-expiry"],
  weight: 0,
  activeMs: 5000,
  members: [1, 1, 1, 1, 3],
};

/** The share of the seeds that are then left, and run `cluster.shards` instead, in percent. */
export const shardsPercent = 7;

export const shardsRun: RunKind = { ...machinesRun, workloads: ["shards"] };

/** The share of the seeds that are then left, and restart all replicas repeatedly instead, in percent. */
export const fullRestartsPercent = 6;

export const fullRestartsRun: RunKind = {
  workloads: ["full-restarts"],
  hasOwnArchive: true,
  weight: 0,
  activeMs: 200,
  members: [1],
};

/** The share of the runs with a rescue or a restore that the workload `shards` joins, in percent. */
export const withShardsPercent = 20;

export const mixedRun: RunKind = { workloads: null, weight: 1, activeMs: 8000, members: mostlyThree };

export const runKinds: readonly RunKind[] = [
  mixedRun,
  {
    workloads: ["keys"],
    flags: ["auto-compaction-retention"],
    weight: 9,
    activeMs: 1500,
    members: oneOrThree,
  },
  { workloads: ["bulk-keys"], weight: 3, activeMs: 800, members: mostlyOne },
  { workloads: ["overload"], weight: 3, activeMs: 600, members: oneOrThree },
  { workloads: ["restart-reads", "expiry"], weight: 2, activeMs: 1000, members: three },
  { workloads: ["consul-kv"], weight: 5, activeMs: 1500, members: mostlyOne },
  { workloads: ["consul-catalog"], weight: 4, activeMs: 400, members: oneOrThree },
  { workloads: ["locks"], weight: 6, activeMs: 2500, members: mostlyOne },
  {
    workloads: ["leases"],
    flags: ["enable-lease-checkpoint"],
    weight: 5,
    activeMs: 4000,
    members: [1, 3, 3],
  },
  { workloads: ["observer"], authPercent: 70, weight: 3, activeMs: 1000, members: oneOrThree },
  { workloads: ["registry"], authPercent: 60, weight: 5, activeMs: 1000, members: oneOrThree },
  { workloads: ["discovery"], weight: 3, activeMs: 2000, members: oneOrThree },
  { workloads: ["roles"], weight: 5, activeMs: 4000, members: oneOrThree },
  {
    workloads: ["coordination"],
    flags: ["prompt-lease-expiry"],
    weight: 9,
    activeMs: 5000,
    members: [1, 1, 1, 1, 3],
  },
  { workloads: ["auth"], weight: 6, activeMs: 1000, members: mostlyOne },
  { workloads: ["encryption"], weight: 4, activeMs: 1000, members: [1, 3, 3, 3] },
  { workloads: ["backups"], weight: 5, activeMs: 2500, members: mostlyOne },
  { workloads: ["disaster"], withMachinesPercent: 50, weight: 5, activeMs: 1200, members: mostlyThree },
  { workloads: ["membership", "writes"], weight: 5, activeMs: 1500, members: mostlyThree },
  {
    workloads: ["maintenance", "writes"],
    flags: ["auto-compaction-on-quota"],
    weight: 6,
    activeMs: 1500,
    members: mostlyThree,
  },
  { workloads: ["damage", "writes"], weight: 5, activeMs: 1500, members: three },
  { workloads: ["self-forming", "writes"], weight: 7, activeMs: 1500, members: [1, 3, 3, 3] },
  // A run of these kinds has one of many scenarios, so they need larger shares for each to occur.
  { workloads: ["self-forming", "neighbours"], weight: 6, activeMs: 300, members: three },
  { workloads: ["orchestrator"], hasOwnArchive: true, weight: 12, activeMs: 200, members: [1] },
  {
    workloads: ["archive-restore"],
    withMachinesPercent: 25,
    hasOwnArchive: true,
    weight: 5,
    activeMs: 1500,
    members: oneOrThree,
  },
  {
    workloads: ["archive-recovery"],
    withMachinesPercent: 10,
    hasOwnArchive: true,
    weight: 10,
    activeMs: 4000,
    members: [1, 3, 3, 3],
  },
];
