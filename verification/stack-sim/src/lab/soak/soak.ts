/**
 * The soak test: runs the whole-stack simulation's workloads, operators and checks on one cluster of real processes, round after round.
 */

import { once } from "node:events";
import { join } from "node:path";
import { memberName, RandomStreams, type RunVerdict } from "@quorate/sim";
import { ProcessTestbed } from "@quorate/testkit/process-testbed";
import { allWorkloads, ClusterRun, type Features, stackPlan, type Workload } from "../../index.ts";
import { LabError } from "../lab-error.ts";
import { FaultyLinks } from "../network/faulty-links.ts";
import { writeCertificates } from "./certificates.ts";
import { dialerAmong, peakResidentBytes } from "./proc-files.ts";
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
export type SoakOptions = {
  /** The command that starts a server, without its flags. */
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory: string;
  /** The number of founders. */
  readonly members: number;
  readonly hasTls: boolean;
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

/** Machines beyond the founders, for new members. */
const spareMachines = 3;
const sampleEveryMs = 500;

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

/** Prepares the machines, with proxies between them for the network faults. */
async function createTestbed(
  plan: SoakPlan,
  options: SoakOptions,
  recorder: SoakRecorder,
  streams: RandomStreams,
) {
  const { command, environment, directory, members } = options;
  const links = new FaultyLinks((dialer) => {
    let place: number | undefined;
    return () =>
      (place ??= dialerAmong(
        testbed.machines.map(({ pid }) => pid),
        dialer,
      ));
  }, streams.stream("network"));
  const tls = options.hasTls ? writeCertificates(directory) : null;
  const names = Array.from({ length: members + spareMachines }, (_, place) => memberName(place));
  const testbed: ProcessTestbed = await ProcessTestbed.create({
    ...{ command, environment, directory, recorder, names: names.slice(0, members) },
    ...{ hasConsul: true, hasLogFiles: true, applicationPorts: 160 },
    ...(tls && { tls: tls.client, args: tls.args, clientScheme: "https", peerScheme: "https" }),
    createProxy: (place, port) => links.createProxy(place, port),
  });
  for (const name of names.slice(members)) await testbed.addMachine(name);
  for (const { flags } of testbed.machines) for (const [flag, value] of plan.flags) flags.set(flag, value);
  return { testbed, links };
}

/** Runs until the time is up, an invariant is violated or the signal is aborted, and leaves no process behind. @throws LabError */
export async function runSoak(plan: SoakPlan, options: SoakOptions): Promise<SoakResult> {
  const { features } = plan;
  const { durationMs, roundMs, signal } = options;
  const streams = new RandomStreams(plan.seed);
  const recorder = new SoakRecorder(join(options.directory, "trace.log"));
  const { testbed, links } = await createTestbed(plan, options, recorder, streams);
  let peakMemoryBytes = 0;
  const sampler = setInterval(() => {
    for (const { pid } of testbed.machines)
      if (pid !== null) peakMemoryBytes = Math.max(peakMemoryBytes, peakResidentBytes(pid));
  }, sampleEveryMs);
  const over = new AbortController();
  let rounds = 0;
  const progress = (): SoakProgress => ({
    ...{ ...recorder.counts, rounds },
    ...{ elapsedMs: recorder.elapsedMs, peakMemoryBytes },
  });

  const faultsOfRound = () => {
    const ending = new AbortController();
    const random = streams.stream(`faults ${rounds}`);
    const onFault = (kind: string, text: string): void => recorder.fault(kind, text);
    const deps = { testbed, links, features, random, activeMs: roundMs, onFault };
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
    clearInterval(sampler);
    await testbed.stop();
    links.disconnect();
    process.off("unhandledRejection", onUnhandled);
  }
}
