/**
 * Reports a failure: what went wrong, where and when, and how to reproduce it, with a shrunk plan if there is one.
 */

import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { shellWord } from "@quorate/foundation";
import {
  describeVerdict,
  type Experiment,
  hasClusterHost,
  type Plan,
  type RunVerdict,
  runPlan,
  scenarioOfFailure,
  shrinkPlan,
  writeScenario,
} from "@quorate/sim";
import { failure } from "@quorate/terminal/command-error";
import { writeText } from "@quorate/terminal/file-arguments";
import { progressBar } from "@quorate/terminal/progress";
import { commit } from "./commit.ts";
import type { SimTask } from "./experiment.ts";
import { moduleFlags } from "./sim-options.ts";
import type { SimSession } from "./sim-session.ts";

/** What failed. */
export type Failure = {
  readonly plan: Plan;
  readonly verdict: RunVerdict;
  /** The command that reproduces it. */
  readonly again: string;
  /** Name of the file that the shrunk plan is written to, without its extension. */
  readonly fileName: string;
  /** False: running it again would end this process. Default true. */
  readonly isRepeatable?: boolean;
};

/** Shrinks a failure until the session is interrupted, saves it, and returns the lines of the report. */
export async function reportFailure(
  { plan, verdict, again, fileName, isRepeatable = true }: Failure,
  { options, experiment, takeStrays }: SimTask,
  { progress, signal }: SimSession,
): Promise<readonly string[]> {
  const lines = [
    `seed ${plan.seed}, commit ${commit()}: ${describeVerdict(verdict)}`,
    ...(experiment.machineName === null ? [] : [line("machine", experiment.machineName)]),
    ...facts(verdict, experiment),
  ];
  const isDivergence = "invariant" in verdict && ["D1", "D3"].includes(verdict.invariant);
  if (isDivergence && options.stateMachine !== undefined && options.host === undefined)
    lines.push(line("host", "startMember; if you use cluster.machine, add --host cluster"));
  lines.push(line("again", again));
  if (!options.shrink || !isRepeatable || !isShrinkable(verdict)) return lines;
  const searches = options.search === true ? { searches: true } : {};
  const shrunk = await shrinkPlan(plan, verdict, {
    run: async (smaller) =>
      signal.aborted
        ? { kind: "pass" }
        : (await runPlan(smaller, { ...experiment.run, takeStrays, ...searches })).verdict,
    runsMax: options.shrinkRuns,
    onProgress: ({ runs, runsMax, plan: smallest }) => {
      progress.show(() => `shrinking ${progressBar(runs / runsMax)} ${runs} runs: ${sizeOf(smallest)}`);
    },
  });
  progress.clear();
  const path = join(options.out, `${fileName}.json`);
  await write(path, writeScenario(scenarioOfFailure(shrunk.plan, shrunk.verdict)));
  const isEnough = shrunk.isMinimal && !signal.aborted ? "" : ", where it was stopped";
  lines.push(
    line("shrunk", sizeOf(plan)),
    line("", `to ${sizeOf(shrunk.plan)}, in ${shrunk.runs} runs${isEnough}`),
    line(
      "replay",
      `quorate sim --scenario ${shellWord(path.startsWith("/") ? path : `./${path}`)}${moduleFlags(options)}`,
    ),
  );
  return lines;
}

function facts(verdict: RunVerdict, { titles }: Experiment): readonly string[] {
  const lines: string[] = [];
  if ("invariant" in verdict) {
    const title = titles.get(verdict.invariant);
    lines.push(line("invariant", title === undefined ? verdict.invariant : `${verdict.invariant}, ${title}`));
  }
  if ("node" in verdict && verdict.node !== "") lines.push(line("member", verdict.node));
  if ("atUs" in verdict) lines.push(line("virtual time", `${(verdict.atUs / 1_000_000).toFixed(6)} s`));
  return lines;
}

function line(name: string, text: string): string {
  return `  ${name.padEnd(14)}${text}`;
}

function isShrinkable({ kind }: RunVerdict): boolean {
  return kind === "violation" || kind === "liveness" || kind === "crash";
}

/** Describes the size of a plan. */
function sizeOf(plan: Plan): string {
  const { members, faults, workload, settings, safetyMs } = plan;
  const values = Object.values(workload.parameters);
  const load =
    workload.kind === "stack" && !hasClusterHost(plan)
      ? [
          `${values.filter((value) => value === true).length} workloads`,
          `${values.filter((value) => typeof value === "string" && value !== "off").length} features`,
          `${Object.keys(settings).length} flags`,
        ].join(", ")
      : `${workload.clients} ${hasClusterHost(plan) ? "replicas" : "clients"}`;
  return `${members} members, ${load}, ${faults.length} faults, ${(safetyMs / 1000).toFixed(1)} s`;
}

async function write(path: string, text: string): Promise<void> {
  try {
    mkdirSync(dirname(path), { recursive: true });
    await writeText(path, text);
  } catch (error) {
    throw failure(
      `the shrunk scenario cannot be written: ${(error as Error).message}; choose another --out`,
      {
        cause: error,
      },
    );
  }
}
