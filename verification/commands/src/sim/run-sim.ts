/**
 * `quorate sim`: runs the selected mode and returns the exit code.
 */

import { nearest } from "@quorate/foundation";
import {
  exitCodes,
  findScenarios,
  flavourNames,
  pairNamed,
  scenarioNames,
  studyElections,
  studyLines,
} from "@quorate/sim";
import { usageError } from "@quorate/terminal/command-error";
import { alignColumns } from "@quorate/terminal/table";
import { encodeLines } from "@quorate/terminal/terminal-text";
import { loadExperiment, UnhandledRejections } from "./experiment.ts";
import { openRun } from "./open-run.ts";
import { runCampaign } from "./run-campaign.ts";
import { runScenarios } from "./run-scenarios.ts";
import { countsLines, type SimOptions, wholeStackFlavours } from "./sim-options.ts";
import { removeReport } from "./sim-session.ts";

/** Runs the simulator. Rejects only if the command is invalid, or a file cannot be read or written. */
export async function runSim(options: SimOptions): Promise<number> {
  if (options.report !== undefined) removeReport(options.report);
  const { seed, seeds, minutes, scenario, list = false, electionStudy = false, kills } = options;
  const modes = [
    seeds !== undefined,
    minutes !== undefined,
    scenario !== undefined,
    list,
    electionStudy,
    options.open !== undefined,
  ];
  const count = modes.filter(Boolean).length + (seed !== undefined && !electionStudy ? 1 : 0);
  if (count !== 1)
    throw usageError(
      "give one of --seed N, --seeds A..B, --minutes M, --scenario NAME, --list and --election-study; see quorate help sim",
    );
  checkReach(options);
  if (options.open !== undefined) return openRun(options.open, options);
  if (list) {
    print(listing());
    return 0;
  }
  if (electionStudy) {
    const study = await studyElections({ kills, ...(seed === undefined ? {} : { seed }) });
    print(studyLines(study).join("\n"));
    return exitCodes[study.verdict.kind];
  }
  // An unhandled rejection during a run is a failure of that run.
  const rejections = new UnhandledRejections();
  try {
    const task = { options, experiment: await loadExperiment(options), takeStrays: rejections.take };
    return scenario === undefined ? await runCampaign(task) : await runScenarios(scenario, task);
  } finally {
    rejections.end();
  }
}

/** Throws if an option was given that has no effect in the selected mode. */
function checkReach(options: SimOptions): void {
  const { seeds, minutes, scenario, flavour, jobs, report, logs, members, list, electionStudy } = options;
  const isCampaign = seeds !== undefined || minutes !== undefined;
  if (jobs !== undefined && !isCampaign)
    throw usageError(`--jobs ${jobs} applies to campaigns: use it with --seeds A..B or --minutes M`);
  if (scenario !== undefined && (flavour !== undefined || members !== undefined))
    throw usageError("a scenario defines its own members and faults: omit --members and --flavour");
  if (report !== undefined && (list === true || electionStudy === true))
    throw usageError(
      "--report applies to seeds and scenarios: use it with --seed, --seeds, --minutes or --scenario",
    );
  if (logs !== undefined && (list === true || electionStudy === true))
    throw usageError(
      "--logs applies to seeds and scenarios: use it with --seed, --seeds, --minutes or --scenario",
    );
  if (
    options.uncovered !== undefined &&
    !(countsLines(options) && (isCampaign || options.seed !== undefined))
  )
    throw usageError("--uncovered needs a checkout of Quorate, --coverage, and --seed, --seeds or --minutes");
  if (options.trace === true && (electionStudy === true || (options.seed ?? scenario) === undefined))
    throw usageError("--trace applies to one run: use it with --seed N or --scenario FILE");
  const known = ["none", "core", ...wholeStackFlavours, ...flavourNames];
  if (flavour === undefined || known.includes(flavour) || pairNamed(flavour) !== null) return;
  const meant = nearest(flavour, known);
  const hint = meant === null ? "" : `; did you mean ${meant}?`;
  throw usageError(
    `unknown flavour ${flavour}${hint} (the flavours are ${known.join(", ")}, and pairs such as transferring/killed)`,
  );
}

function print(text: string): void {
  process.stdout.write(encodeLines(`${text}\n`, process.stdout.isTTY));
}

/** The built-in scenarios, one per line. */
function listing(): string {
  const rows = scenarioNames().map((name) => [name, findScenarios(name)?.[0]?.description ?? ""]);
  return alignColumns(rows, [false, false]).join("\n");
}
