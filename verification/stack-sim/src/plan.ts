/**
 * Draws the plan of a whole-stack run from a seed: its kind, and then features, server flags and faults, each independently of the others.
 *
 * The plan has the simulator's format. Its `settings` are flags of `quorate serve`, and its workload's `parameters` name the features
 * and the workloads. Fault times count from the moment when the new cluster serves.
 */

import {
  type Fault,
  type FaultKind,
  type Plan,
  pickInRotation,
  type RandomStream,
  RandomStreams,
  type Selector,
} from "@quorate/sim";
import { allWorkloads } from "./all-workloads.ts";
import type { FeatureMode, Features, Workload } from "./run/round.ts";
import {
  archivePercent,
  combinedPercent,
  combinedRun,
  companions,
  fullRestartsPercent,
  fullRestartsRun,
  importPercent,
  importRun,
  machinesPercent,
  machinesRun,
  missingVolumesPercent,
  missingVolumesRun,
  mixedRun,
  operatorPercents,
  runKinds,
  shardsPercent,
  shardsRun,
  volumesPercent,
  volumesRun,
  withShardsPercent,
} from "./run-kinds.ts";

/** Options of {@link stackPlan}. */
export type StackPlanOptions = {
  readonly members?: number;
  readonly hasFaults?: boolean;
  /** The names of the workloads. They get a long run. By default the seed's kind of run names them. */
  readonly workloads?: readonly string[];
};

const featureModes: readonly FeatureMode[] = ["off", "off", "on", "later"];

/** Values for flags, of which a plan sets about every third. */
const flagValues: Readonly<Record<string, readonly (string | number | boolean)[]>> = {
  "snapshot-count": [5, 20, 60],
  "snapshot-catchup-entries": [1, 10],
  "lease-reads": [true],
  "rest-when-idle": [true],
  "auto-compaction-retention": ["1s", "3s"],
  "auto-compaction-on-quota": [true],
  "watch-progress-notify-interval": ["200ms", "1s"],
  "enable-lease-checkpoint": [true],
  "prompt-lease-expiry": [true],
  "max-txn-ops": [300],
  "max-request-bytes": [256 * 1024],
  "memory-budget": ["48MiB"],
  "corrupt-check-time": ["500ms", "2s"],
  "scrub-interval": ["1s"],
  "initial-corrupt-check": [true],
  metrics: ["extensive"],
};

/** Workloads connect before this. */
const firstFaultMs = 100;

const custom = (name: string): FaultKind => ({ kind: "x-custom", name, parameters: null });

/** The faults that a correct cluster must survive without an operator. */
const faultKinds: readonly ((random: RandomStream) => FaultKind)[] = [
  (random) => ({
    kind: "network-partition",
    direction: random.pick(["both", "both", "to", "from"] as const),
  }),
  (random) => ({ kind: "network-delay", latencyMs: random.between(5, 200), jitterMs: random.between(0, 50) }),
  (random) => ({ kind: "network-loss", percent: random.between(1, 20) }),
  () => ({ kind: "pod-kill", losesPower: false, keepsUnsyncedPercent: 0 }),
  (random) => ({ kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: random.pick([0, 50, 90]) }),
  (random) => ({ kind: "x-restart-storm", everyMs: random.between(300, 1500) }),
  () => ({ kind: "x-event-loop-pause" }),
  (random) => ({ kind: "x-late-timers", upToMs: random.between(2, 50) }),
  (random) => ({ kind: "io-latency", delayMs: random.between(5, 300), percent: random.between(1, 100) }),
  (random) => ({ kind: "io-fault", errno: random.pick(["EIO", "ENOSPC"] as const), methods: [] }),
  () => ({ kind: "x-io-stall" }),
  (random) => ({ kind: "time-offset", offsetMs: random.between(-3_600_000, 3_600_000) }),
  (random) => ({ kind: "x-clock-drift", ppm: random.between(-20_000, 20_000) }),
  (random) => ({ kind: "x-client-cut", direction: random.pick(["both", "to", "from"] as const) }),
  (random) => ({ kind: "x-client-delay", latencyMs: random.between(20, 1500) }),
  () => custom("client-pause"),
  () => custom("client-drift"),
  () => custom("connection-reset"),
];

/** A run with an archive has these too. */
const bucketFaultKinds = ["bucket-delay", "bucket-loss", "bucket-loss", "bucket-outage"].map(
  (name) => () => custom(name),
);

const selectors: readonly Selector[] = [
  { mode: "one" },
  { mode: "one" },
  { mode: "x-role", value: "leader" },
  { mode: "x-role", value: "leader" },
  { mode: "x-role", value: "follower" },
  { mode: "x-target", value: "minority" },
  { mode: "all" },
];

/** The plan of a seed. */
export function stackPlan(seed: number, options: StackPlanOptions = {}): Plan {
  const { members, hasFaults = true } = options;
  const streams = new RandomStreams(seed);
  const random = streams.stream("stack");
  // A stream for each name keeps the other choices of a seed stable when a workload or a flag is added.
  const isDrawn = (name: string, percent: number): boolean =>
    streams.stream(`draws ${name}`).chance(percent * 10_000);
  const pick = <Value>(name: string, values: readonly Value[]): Value =>
    streams.stream(`value ${name}`).pick(values);
  const left = isDrawn("full restarts", fullRestartsPercent)
    ? fullRestartsRun
    : pickInRotation(seed, runKinds).choice;
  const inTurn = isDrawn("sharded application", shardsPercent) ? shardsRun : left;
  const rotated = isDrawn("shared machine", machinesPercent) ? machinesRun : inTurn;
  const moved = isDrawn("import", importPercent) ? importRun : rotated;
  const other = isDrawn("missing volumes", missingVolumesPercent) ? missingVolumesRun : moved;
  const usual = isDrawn("volumes", volumesPercent) ? volumesRun : other;
  const turn = options.workloads === undefined ? usual : mixedRun;
  const hasOperator = turn.workloads?.some((name) => name in operatorPercents) === true;
  const kind = hasOperator && isDrawn("combined", combinedPercent) ? combinedRun : turn;
  const safetyMs = (kind.activeMs / 100) * random.between(70, 130);
  const minUs = random.pick([100, 200, 1000, 5000]);
  const drawnMembers = random.pick(kind.members);
  const isCombined = options.workloads === undefined && (kind === combinedRun || kind === mixedRun);
  const drawn = allWorkloads
    .filter(({ name, percent }) => isDrawn(name, kind === mixedRun ? percent : (operatorPercents[name] ?? 0)))
    .map(({ name }) => name);
  // Neighbours exist only around a cluster that forms itself.
  if (kind === combinedRun && drawn.includes("neighbours") && !drawn.includes("archive-recovery"))
    drawn.push("self-forming");
  const companion = isDrawn("companion", 15) ? [pick("companion", companions)] : [];
  const archive = kind.hasOwnArchive !== true && isDrawn("archive", archivePercent) ? ["archive"] : [];
  const machines = isDrawn("with machines", kind.withMachinesPercent ?? 0) ? ["machines"] : [];
  const restores = kind.workloads?.some((name) => name === "disaster" || name === "archive-restore") === true;
  const shards = restores && isDrawn("with shards", withShardsPercent) ? ["shards"] : [];
  const others =
    kind === volumesRun ? [] : [...companion, ...machines, ...shards, ...(isCombined ? drawn : archive)];
  const workloads = options.workloads ?? kind.workloads?.concat(others) ?? drawn;
  const faults = drawFaults(streams.stream("stack faults"), safetyMs);
  if (workloads.some((name) => name.startsWith("archive")))
    faults.push(...drawFaults(streams.stream("bucket faults"), safetyMs, bucketFaultKinds, "b"));
  // Only the feature's own operator can enable it later.
  const modeOf = (feature: string, percent: number): FeatureMode => {
    if (kind === mixedRun) return pick(feature, featureModes);
    if (workloads.includes(feature)) return pick(feature, ["on", "later"] as const);
    return isDrawn(`${feature} on`, percent) ? "on" : "off";
  };
  const flags = Object.entries(flagValues).filter(([flag]) =>
    isDrawn(flag, kind.flags?.includes(flag) === true ? 70 : 33),
  );
  return {
    format: 1,
    name: `seed ${seed}, stack`,
    generated: true,
    seed,
    members: members ?? drawnMembers,
    topology: "mesh",
    latency: { minUs, meanUs: minUs + random.pick([100, 500, 3000]) },
    diskUs: random.pick([
      { minUs: 100, meanUs: 500 },
      { minUs: 500, meanUs: 1500 },
      { minUs: 1000, meanUs: 8000 },
    ]),
    settings: Object.fromEntries(flags.map(([flag, values]) => [flag, pick(flag, values)])),
    workload: {
      ...{ kind: "stack", clients: 0, thinkMs: 0, keys: 1 },
      parameters: {
        authMode: modeOf("auth", kind.authPercent ?? 15),
        encryptionMode: modeOf("encryption", 20),
        ...(isCombined && { combined: true }),
        ...Object.fromEntries(workloads.map((name) => [name, true])),
      },
    },
    safetyMs,
    livenessMs: 60_000,
    contract: "safe",
    faults: hasFaults ? faults.sort((one, other) => one.atMs - other.atMs) : [],
  };
}

/** The plan of a seed in the flavour `coordination`: a short run of only that workload or `machines`, without authentication or encryption. */
export function coordinationPlan(seed: number, options: Omit<StackPlanOptions, "workloads"> = {}): Plan {
  const random = new RandomStreams(seed).stream("coordination");
  const members = random.chance(40_000) ? 5 : random.pick([1, 3, 3, 3]);
  const safetyMs = random.between(5, 9) * 1000;
  const plan = stackPlan(seed, { members, ...options, workloads: [] });
  return {
    ...plan,
    name: `seed ${seed}, coordination`,
    // As with `join()`, or as with a separate cluster.
    settings: { ...plan.settings, "prompt-lease-expiry": seed % 2 === 1 },
    workload: { ...plan.workload, parameters: seed % 3 === 0 ? { machines: true } : { coordination: true } },
    safetyMs,
    faults: options.hasFaults === false ? [] : drawFaults(random, safetyMs),
  };
}

/** Like the core's plans, each uses only some kinds of faults (swarm testing, Groce et al. 2012). */
function drawFaults(random: RandomStream, safetyMs: number, allKinds = faultKinds, idPrefix = "f"): Fault[] {
  const kinds = random.sample(allKinds, random.between(2, 8));
  const everyMs = Math.ceil(safetyMs / random.pick([1.5, 3, 6]));
  const faults: Fault[] = [];
  for (
    let atMs = firstFaultMs + random.below(everyMs);
    atMs < safetyMs;
    atMs += 1 + random.below(2 * everyMs)
  ) {
    const durationMs = 20 + random.below(Math.ceil(safetyMs / random.pick([1.5, 3, 6, 20])));
    faults.push({
      id: `${idPrefix}${faults.length + 1}`,
      atMs,
      durationMs,
      selector: random.pick(selectors),
      ...random.pick(kinds)(random),
    });
  }
  return faults;
}

/** The features that a plan names; the default is `off`. */
export function featuresOf({ workload: { parameters } }: Plan): Features {
  const modeOf = (value: unknown): FeatureMode => featureModes.find((mode) => mode === value) ?? "off";
  return { auth: modeOf(parameters["authMode"]), encryption: modeOf(parameters["encryptionMode"]) };
}

/** The workloads that a plan names. @throws RangeError for an unknown name or value */
export function workloadsOf({ workload: { parameters } }: Plan): readonly Workload[] {
  const known = ["authMode", "encryptionMode", "combined", ...allWorkloads.map(({ name }) => name)];
  const unknown = Object.keys(parameters).find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new RangeError(`workload.parameters has the unknown name ${unknown}; use ${known.join(", ")}`);
  for (const [name, value] of Object.entries(parameters)) {
    const allowed: readonly unknown[] =
      name === "authMode" || name === "encryptionMode" ? featureModes : [true, false];
    if (!allowed.includes(value))
      throw new RangeError(
        `workload.parameters.${name} is ${JSON.stringify(value)}: write one of ${allowed.join(", ")}`,
      );
  }
  return allWorkloads.filter(({ name }) => parameters[name] === true);
}
