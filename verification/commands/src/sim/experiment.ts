/**
 * Builds the simulation's subject and settings from the options, identically in this process and in every worker of a
 * campaign.
 */

import { existsSync } from "node:fs";
import { errorStack } from "@quorate/foundation";
import {
  type CampaignOptions,
  type Experiment,
  hostedMachine,
  ModuleShapeError,
  makeExperiment,
  type Plan,
  readMachineModule,
  readPluginModule,
  readWorkloadModule,
  type SwarmOptions,
  withTypedRuns,
} from "@quorate/sim";
import { usageError } from "@quorate/terminal/command-error";
import { isStandardInput } from "@quorate/terminal/file-arguments";
import { encodeLines } from "@quorate/terminal/terminal-text";
import { logFiles } from "./member-logs.ts";
import { isWholeStack, type SimOptions } from "./sim-options.ts";
import { type Exports, loadUserModules } from "./user-modules.ts";

/** The description of a simulation task. */
export type SimTask = {
  readonly options: SimOptions;
  readonly experiment: Experiment;
  /** Returns and clears the unhandled promise rejections. */
  readonly takeStrays: () => readonly string[];
};

/** Loads the modules that were named, or else the store; the promise is rejected if a module cannot be loaded, or does not export what it should. */
export async function loadExperiment(options: SimOptions): Promise<Experiment> {
  const { stateMachine, workload, plugin = [], flavour, faults, scenario, trace } = options;
  if (workload !== undefined && stateMachine === undefined)
    throw usageError("--workload needs a state machine; name it with --state-machine FILE");
  checkHost(options);
  const modules = await loadUserModules(
    [stateMachine, workload, ...plugin].filter((path) => path !== undefined),
  );
  const load = (path: string): Exports => modules.get(path) ?? {};
  try {
    const plugins = plugin.map((path) => readPluginModule(load(path), path));
    const machine = stateMachine === undefined ? null : readMachineModule(load(stateMachine), stateMachine);
    const calls = workload === undefined ? null : readWorkloadModule(load(workload), workload);
    if (machine !== null && options.host === "cluster") {
      const hosted = hostedMachine(machine, calls ?? machine.workload);
      const { clusterHostExperiment } = await import("@quorate/stack-sim");
      return clusterHostExperiment(hosted, trace === true ? printTrace : null);
    }
    const experiment = makeExperiment({
      plugins,
      ...(machine === null ? {} : { machine }),
      ...(calls === null ? {} : { workload: calls }),
    });
    if (stateMachine !== undefined || plugins.length > 0) {
      if (!isWholeStack(flavour)) return experiment;
      throw usageError(
        `--flavour ${flavour} runs Quorate's own servers: leave out --state-machine and --plugin`,
      );
    }
    const drawsStack = flavour === undefined ? faults : isWholeStack(flavour);
    const mayBeFile = scenario !== undefined && (isStandardInput(scenario) || existsSync(scenario));
    // Loading the servers takes time.
    if (!(scenario === undefined ? drawsStack : mayBeFile)) return experiment;
    const { withWholeStack } = await import("@quorate/stack-sim");
    return withTypedRuns(withWholeStack(experiment, trace === true ? printTrace : null));
  } catch (error) {
    if (error instanceof ModuleShapeError) throw usageError(error.message);
    throw error;
  }
}

function checkHost({ host, stateMachine, plugin, flavour }: SimOptions): void {
  if (host !== undefined && stateMachine === undefined)
    throw usageError("--host needs a state machine; name it with --state-machine FILE");
  if (host === "cluster" && (plugin ?? flavour) !== undefined)
    throw usageError(
      `${plugin === undefined ? "--flavour" : "--plugin"} does not work with --host cluster; leave it out, or use --host member`,
    );
}

function printTrace(atMs: number, source: string, text: string): void {
  process.stdout.write(
    encodeLines(`${atMs.toFixed(3).padStart(11)} ${source.padEnd(12)} ${text}\n`, process.stdout.isTTY),
  );
}

/** The line that explains why `--trace` prints nothing for a plan, if that is so. */
export function missingTrace({ trace }: SimOptions, { workload }: Plan): readonly string[] {
  return trace === true && workload.kind !== "stack"
    ? [`no trace: this is a core-only run; use --logs or ${workload.kind === "kv" ? "--open" : "--report"}`]
    : [];
}

/** One in this many seeds is run twice. It is odd, so that both core-only and whole-stack runs are among them. */
const repeatsEveryDefault = 21;

/** The campaign's settings for these options. */
export function makeCampaignOptions({ options, experiment, takeStrays }: SimTask): CampaignOptions {
  const { twice, seed, search, report, logs } = options;
  const swarm = swarmOptions(options);
  return {
    ...experiment.run,
    makePlan: (one, flavour) => experiment.plan(one, flavour === undefined ? swarm : { ...swarm, flavour }),
    repeatsEvery: twice === true || seed !== undefined ? 1 : repeatsEveryDefault,
    measures: report !== undefined,
    takeStrays,
    ...(search === true ? { searches: true } : {}),
    ...(logs === undefined ? {} : { listen: logFiles(logs, seed === undefined) }),
  };
}

function swarmOptions({ members, faults, flavour }: SimOptions): SwarmOptions {
  return {
    hasFaults: faults,
    ...(members === undefined ? {} : { members }),
    ...(flavour === undefined || flavour === "core" ? {} : { flavour: flavour === "none" ? null : flavour }),
  };
}

/**
 * Collects unhandled promise rejections from its construction onwards. A rejection during a run is a failure of that
 * run.
 */
export class UnhandledRejections {
  private texts: string[] = [];
  private readonly note = (reason: unknown): void => {
    this.texts.push(errorStack(reason));
  };

  constructor() {
    process.on("unhandledRejection", this.note);
  }

  /** Returns the rejections since the last call. */
  readonly take = (): readonly string[] => {
    const { texts } = this;
    this.texts = [];
    return texts;
  };

  /** Stops listening. */
  end(): void {
    process.off("unhandledRejection", this.note);
  }
}
