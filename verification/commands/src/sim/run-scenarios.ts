/**
 * Runs scenarios from the command line, by name or from a file, and checks each against its expected verdict and
 * thresholds.
 */

import { existsSync, statSync } from "node:fs";
import { basename } from "node:path";
import { nearest, shellWord } from "@quorate/foundation";
import {
  type CampaignRun,
  type Experiment,
  findScenarios,
  recordOf,
  runSeed,
  type Scenario,
  ScenarioError,
  scenarioNames,
} from "@quorate/sim";
import { usageError } from "@quorate/terminal/command-error";
import { isStandardInput } from "@quorate/terminal/file-arguments";
import { progressBar } from "@quorate/terminal/progress";
import { encodeLines } from "@quorate/terminal/terminal-text";
import { missingTrace, type SimTask } from "./experiment.ts";
import { reportFailure } from "./failure-report.ts";
import { logFiles } from "./member-logs.ts";
import { readScenarioFile } from "./scenario-file.ts";
import { nextStep, ScenarioStory } from "./scenario-story.ts";
import { moduleFlags } from "./sim-options.ts";
import { print, SimSession } from "./sim-session.ts";

/** With more plans than this, the report has charts only for the failed runs and the slowest one. */
const picturesMax = 12;
/** With more plans than this, only the first run and the failed runs are described. */
const storiesMax = 3;

/** Runs all plans of a name or file; returns the exit code. */
export async function runScenarios(source: string, task: SimTask): Promise<number> {
  const scenarios = await loadScenarios(source, task.experiment);
  const session = new SimSession(task, scenarios.length <= picturesMax);
  try {
    return await new ScenarioCommand(source, scenarios, task, session).run();
  } finally {
    session.end();
  }
}

class ScenarioCommand {
  private readonly source: string;
  private readonly scenarios: readonly Scenario[];
  private readonly task: SimTask;
  private readonly session: SimSession;

  constructor(source: string, scenarios: readonly Scenario[], task: SimTask, session: SimSession) {
    this.source = source;
    this.scenarios = scenarios;
    this.task = task;
    this.session = session;
  }

  async run(): Promise<number> {
    const { scenarios, session } = this;
    for (const [position, scenario] of scenarios.entries()) {
      if (session.signal.aborted) break;
      session.progress.show(() => `${progressBar(position / scenarios.length)} ${scenario.plan.name}`);
      const isExpected = await this.runOne(scenario);
      if (!isExpected && this.task.options.keepGoing !== true) break;
    }
    session.progress.clear();
    await this.sumUp();
    return session.exitCode;
  }

  /** Runs a scenario, prints its result, and returns whether the result was the expected one. */
  private async runOne(scenario: Scenario): Promise<boolean> {
    const { plan, expect } = scenario;
    const { options, experiment, takeStrays } = this.task;
    const { recordStore, tally, progress } = this.session;
    const story = new ScenarioStory(scenario, experiment);
    const run = await runSeed(plan.seed, {
      ...experiment.run,
      makePlan: () => plan,
      repeatsEvery: 1,
      takeStrays,
      observe: story.observe,
      measures: true,
      ...(options.search === true ? { searches: true } : {}),
      ...(options.logs === undefined ? {} : { listen: logFiles(options.logs, this.scenarios.length > 1) }),
    });
    const { report } = run;
    const record = recordOf(run, { scenario, replay: this.replay });
    const { problem } = record;
    recordStore.add(record);
    tally.add(run, record);
    progress.clear();
    const seconds = (report.virtualUs / 1_000_000).toFixed(1);
    const told = `${expect.verdict}, as expected, after ${seconds} virtual seconds; hash ${report.hash}`;
    if (problem !== null || this.scenarios.length <= storiesMax || scenario === this.scenarios[0])
      printForPeople([...story.lines(report), ""]);
    print([...missingTrace(options, plan), `${plan.name}: ${problem ?? told}`]);
    if (problem !== null) await this.tellFailure(scenario, run);
    return problem === null;
  }

  private get replay(): string {
    return `quorate sim --scenario ${shellWord(this.source)}${moduleFlags(this.task.options)}`;
  }

  private async tellFailure({ expect }: Scenario, { plan, report: { verdict } }: CampaignRun): Promise<void> {
    if (verdict.kind === "pass" || expect.verdict !== "pass") return;
    const { options } = this.task;
    const fileName = `failure-${plan.name.replace(/[^\w-]+/g, "-")}`;
    const failed = { plan, verdict, again: this.replay, fileName };
    // A plan that was already shrunk is not shrunk again.
    const told = basename(this.source).startsWith("failure-") ? { ...options, shrink: false } : options;
    print(await reportFailure(failed, { ...this.task, options: told }, this.session));
  }

  private async sumUp(): Promise<void> {
    const { source, scenarios, session } = this;
    const title = scenarios.length === 1 ? (scenarios[0]?.plan.name ?? source) : basename(source);
    print([
      ...(scenarios.length > 1 ? [session.summary] : []),
      ...(this.task.options.coverage === true ? session.tally.markLines() : []),
    ]);
    print(await session.report(`scenario ${title}`, 1));
    const [first] = scenarios;
    const step = first === undefined ? [] : nextStep(source, first.plan, this.task.options, scenarios.length);
    if (step.length > 0) printForPeople(["", ...step]);
  }
}

function printForPeople(lines: readonly string[]): void {
  process.stderr.write(encodeLines(`${lines.join("\n")}\n`, process.stderr.isTTY));
}

/** Whether `source` names a built-in scenario, and not a file. */
export function isBuiltIn(source: string): boolean {
  // A directory may have the name of a scenario: its report, for example.
  const isFile = existsSync(source) && !statSync(source).isDirectory();
  return !isFile && !isStandardInput(source);
}

/** Reads a file, or else a built-in scenario, adapted to the simulated state machine. */
export async function loadScenarios(source: string, experiment: Experiment): Promise<readonly Scenario[]> {
  try {
    const scenarios = isBuiltIn(source) ? builtInScenarios(source) : await readScenarioFile(source);
    return scenarios.map((scenario) => experiment.scenario(scenario));
  } catch (error) {
    if (error instanceof ScenarioError) throw usageError(`${source}: ${error.message}`);
    throw error;
  }
}

function builtInScenarios(name: string): readonly Scenario[] {
  const found = findScenarios(name.toLowerCase());
  if (found !== null) return found;
  const meant = nearest(name, scenarioNames());
  const hint = meant === null ? "" : `; did you mean ${meant}?`;
  throw usageError(`there is no scenario or file ${name}${hint} (quorate sim --list shows all)`);
}
