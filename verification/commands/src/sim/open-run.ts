/**
 * `quorate sim --open`: writes a playground page that contains one run, and opens it in the browser.
 */

import { spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { errorMessage, shellWord } from "@quorate/foundation";
import {
  type Plan,
  runPlan,
  type Scenario,
  Simulation,
  scenarioOfFailure,
  writeScenario,
} from "@quorate/sim";
import { playgroundWith } from "@quorate/sim/playground";
import { failure, usageError } from "@quorate/terminal/command-error";
import { writeText } from "@quorate/terminal/file-arguments";
import { loadExperiment, makeCampaignOptions } from "./experiment.ts";
import { loadScenarios } from "./run-scenarios.ts";
import { isReadOnce, otherView, programName } from "./run-views.ts";
import { moduleFlags, replayFlags, type SimOptions } from "./sim-options.ts";
import { print } from "./sim-session.ts";

/** Writes and opens the page, and returns the exit code. */
export async function openRun(source: string, options: SimOptions): Promise<number> {
  const scenario = /^\d{1,15}$/.test(source)
    ? await ofSeed(source, options)
    : await ofScenario(source, options);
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

/** The run of `--seed`. A failing seed is opened at the time of its failure. */
async function ofSeed(seed: string, options: SimOptions): Promise<Scenario> {
  const experiment = await loadExperiment(options);
  const plan = makeCampaignOptions({ options, experiment, takeStrays: () => [] }).makePlan(Number(seed));
  checkPlayable(plan, options, `--seed ${seed}${replayFlags(options)}`);
  const { verdict } = await runPlan(plan, experiment.run);
  const scenario = scenarioOfFailure(plan, verdict);
  return verdict.kind === "pass" ? { ...scenario, description: "" } : scenario;
}

/** The first run of `--scenario`. */
async function ofScenario(source: string, options: SimOptions): Promise<Scenario> {
  if (options.flavour !== undefined || options.members !== undefined)
    throw usageError("a scenario defines its own members and faults: omit --members and --flavour");
  const experiment = await loadExperiment({ ...options, scenario: source });
  // Its names are checked below, where the error can give the command that loads a plugin.
  const [first] = await loadScenarios(source, { ...experiment, scenario: (scenario) => scenario });
  if (first === undefined) throw usageError(`${source} has no plan; give values for its parameters`);
  const again = `--scenario ${isReadOnce(source) ? "FILE" : shellWord(source)}${moduleFlags(options)}`;
  checkPlayable(first.plan, options, again);
  try {
    // The page does the same, and has no plugins.
    void new Simulation(first.plan, experiment.run);
    return experiment.scenario(first);
  } catch (error) {
    throw usageError(
      `${source}: ${errorMessage(error)}; correct the file, or if it needs a plugin, run: ${programName()} sim ${again} --plugin FILE`,
    );
  }
}

/** `again`: the flags that select the same run. */
function checkPlayable(plan: Plan, options: SimOptions, again: string): void {
  const view = otherView(plan, options);
  if (view !== null)
    throw usageError(
      `--open cannot show ${view.runs}; to see this one, run: ${programName()} sim ${again} ${view.flags}`,
    );
}
