/**
 * `quorate sim --open`: writes a playground page that contains one run, and opens it in the browser.
 */

import { spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { playgroundWith } from "@quorate/playground";
import {
  type Experiment,
  makeExperiment,
  type Plan,
  runPlan,
  type Scenario,
  scenarioOfFailure,
  writeScenario,
} from "@quorate/sim";
import { failure, usageError } from "../command-error.ts";
import { writeText } from "../file-arguments.ts";
import { loadExperiment, makeCampaignOptions } from "./experiment.ts";
import { loadScenarios } from "./run-scenarios.ts";
import { isWholeStack, moduleFlags, type SimOptions } from "./sim-options.ts";
import { print } from "./sim-session.ts";

/** Writes and opens the page, and returns the exit code. */
export async function openRun(source: string, options: SimOptions): Promise<number> {
  if (moduleFlags(options) !== "")
    throw usageError("--open shows Quorate's store: leave out --state-machine, --workload and --plugin");
  if (isWholeStack(options.flavour))
    throw usageError(
      `--open cannot show whole-stack runs; use --seed N --flavour ${options.flavour} --trace`,
    );
  const scenario = await find(source, options);
  const path = resolve(options.out, `run-${scenario.plan.name.replaceAll(/[^\w-]+/g, "-")}.html`);
  const page = await playgroundWith(writeScenario(scenario));
  try {
    mkdirSync(options.out, { recursive: true });
    await writeText(path, page);
  } catch (error) {
    throw failure(`the page cannot be written: ${(error as Error).message}; choose another --out`, {
      cause: error,
    });
  }
  const { href } = pathToFileURL(path);
  print([href]);
  if (!process.stdout.isTTY) return 0;
  const opener =
    process.platform === "darwin" ? "open" : process.platform === "win32" ? "explorer" : "xdg-open";
  // Without a desktop, the user opens the printed address.
  spawn(opener, [href], { stdio: "ignore", detached: true })
    .on("error", () => undefined)
    .unref();
  return 0;
}

/** Uses the first plan of a file that has several. A failing seed is opened at the time of its failure. */
async function find(source: string, options: SimOptions): Promise<Scenario> {
  const experiment = makeExperiment();
  if (!/^\d{1,15}$/.test(source)) {
    const [first] = await loadScenarios(source, experiment);
    if (first === undefined) throw usageError(`${source} has no plan; give values for its parameters`);
    return first;
  }
  const planOf = (from: Experiment): Plan =>
    makeCampaignOptions({ options, experiment: from, takeStrays: () => [] }).makePlan(Number(source));
  const { kind } = planOf(await loadExperiment(options)).workload;
  if (kind === "stack" || kind === "typed")
    process.stderr.write(
      `This opens the core-only run of seed ${source}. The page cannot show its ${kind === "stack" ? "whole-stack" : "typed-machine"} run: use --seed ${source} ${kind === "stack" ? "--trace" : "--logs DIR"}.\n`,
    );
  const plan = planOf(experiment);
  const { verdict } = await runPlan(plan, experiment.run);
  const scenario = scenarioOfFailure(plan, verdict);
  return verdict.kind === "pass" ? { ...scenario, description: "" } : scenario;
}
