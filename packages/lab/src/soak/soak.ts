/**
 * The soak test: runs the whole-stack simulation's workloads, operators and checks on one cluster of real processes, round after round.
 */

import { once } from "node:events";
import { join } from "node:path";
import { RandomStreams, type RunVerdict } from "@quorate/sim";
import { allWorkloads, ClusterRun, type Features, stackPlan, type Workload } from "@quorate/stack-sim";
import { LabError } from "../lab-error.ts";
import { LiveTestbed, type LiveTestbedOptions } from "./live-testbed.ts";
import { PortPool } from "./port-pool.ts";
import { injectFaults } from "./soak-faults.ts";
import { type SoakCounts, SoakRecorder } from "./soak-recorder.ts";

/** What a seed decides, apart from the order of faults and calls. */
export type SoakPlan = {
  readonly seed: number;
  readonly features: Features;
  readonly workloads: readonly Workload[];
  /** Flags of every server, without dashes. */
  readonly flags: ReadonlyMap<string, string>;
};

/** The totals of a test so far. */
export type SoakProgress = SoakCounts & {
  /** Completed rounds. */
  readonly rounds: number;
  readonly elapsedMs: number;
  /** The largest resident size of any member; 0 if the system does not report it. */
  readonly peakMemoryBytes: number;
};

/** Options of {@link runSoak}. `directory` must be an absolute path to an empty directory, which the caller removes. */
export type SoakOptions = Omit<LiveTestbedOptions, "flags"> & {
  /** No round begins after this time. */
  readonly durationMs: number;
  /** The length of a round's active phase. */
  readonly roundMs: number;
  /** Ends the test at once, without checking the current round. */
  readonly signal: AbortSignal;
  readonly onRound: (progress: SoakProgress) => void;
};

/** The result of {@link runSoak}. */
export type SoakResult = SoakProgress & {
  readonly verdict: RunVerdict;
  /** The last lines of the trace, which is in `trace.log`. */
  readonly recentLines: readonly string[];
};

/** Operators that roll the data back, which suspends the invariants about lost writes for a whole round. */
const rareWorkloads: ReadonlySet<string> = new Set(["disaster"]);

/** Runs a workload in the same share of rounds as of simulated plans. */
function rarely(workload: Workload): Workload {
  return {
    ...workload,
    run: async (round) => (round.random.chance(workload.percent * 10_000) ? workload.run(round) : undefined),
  };
}

/** Draws a plan with the named workloads, or with all. @throws LabError for an unknown name */
export function soakPlan(seed: number, names?: readonly string[]): SoakPlan {
  const available = allWorkloads.filter(({ needsInfrastructure }) => needsInfrastructure !== true);
  const known = available.map(({ name }) => name);
  const unknown = names?.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new LabError(`there is no workload "${unknown}"; use ${known.join(", ")}`);
  const random = new RandomStreams(seed).stream("features");
  const modes = ["on", "later"] as const;
  return {
    seed,
    features: { auth: random.pick(modes), encryption: random.pick(modes) },
    workloads: available
      .filter(({ name }) => names?.includes(name) ?? true)
      .map((workload) =>
        names === undefined && rareWorkloads.has(workload.name) ? rarely(workload) : workload,
      ),
    flags: new Map(Object.entries(stackPlan(seed).settings).map(([flag, value]) => [flag, String(value)])),
  };
}

/** Runs until the time is up, an invariant is violated or the signal is aborted, and leaves no process behind. @throws LabError */
export async function runSoak(plan: SoakPlan, options: SoakOptions): Promise<SoakResult> {
  const { features } = plan;
  const { durationMs, roundMs, signal } = options;
  const streams = new RandomStreams(plan.seed);
  const recorder = new SoakRecorder(join(options.directory, "trace.log"));
  const ports = await PortPool.open();
  const testbed = new LiveTestbed(
    { ...options, flags: plan.flags },
    ports,
    recorder,
    streams.stream("network"),
  );
  const over = new AbortController();
  let rounds = 0;
  const progress = (): SoakProgress => ({
    ...{ ...recorder.counts, rounds },
    ...{ elapsedMs: recorder.elapsedMs, peakMemoryBytes: testbed.peakMemoryBytes },
  });

  const faultsOfRound = () => {
    const ending = new AbortController();
    const random = streams.stream(`faults ${rounds}`);
    const onFault = (kind: string, text: string): void => recorder.fault(kind, text);
    const deps = { testbed, features, random, activeMs: roundMs, onFault };
    const injected = injectFaults(deps, AbortSignal.any([ending.signal, over.signal]));
    const end = (): Promise<void> => {
      ending.abort();
      return injected;
    };
    return { begin: () => undefined, end };
  };
  const drive = async (): Promise<RunVerdict> => {
    const run = new ClusterRun({ testbed, recorder, features, streams, memory: new Map() }, plan.workloads);
    await run.start(testbed.machines.slice(0, options.members));
    do {
      recorder.note("soak", `round ${rounds + 1} begins`);
      await run.round(roundMs, faultsOfRound());
      testbed.removeApplicationFiles();
      rounds++;
      options.onRound(progress());
    } while (recorder.elapsedMs < durationMs);
    return { kind: "pass" };
  };
  const crash = (error: unknown): Promise<RunVerdict> => {
    recorder.crash(error);
    return recorder.failed;
  };

  const onUnhandled = (error: unknown): void => recorder.crash(error);
  process.on("unhandledRejection", onUnhandled);
  try {
    const interrupted = signal.aborted ? Promise.resolve() : once(signal, "abort");
    const verdict = await Promise.race([
      interrupted.then((): RunVerdict => ({ kind: "pass" })),
      recorder.failed,
      drive().catch(crash),
    ]);
    return { ...progress(), verdict, recentLines: recorder.recentLines };
  } finally {
    recorder.close();
    over.abort();
    await testbed.close();
    await ports.close();
    process.off("unhandledRejection", onUnhandled);
  }
}
