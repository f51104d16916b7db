/**
 * `npm run mutants`. README.md describes the method.
 */

import { availableParallelism } from "node:os";
import { Command, InvalidArgumentError } from "commander";
import { wholeNumber } from "../../verification/commands/src/sim/register-sim.ts";
import { describeTrial, loadDefaultTask, MutantCampaigns, replayArguments } from "./campaigns.ts";
import { CoveringTests } from "./covering-tests.ts";
import { exploreMutant } from "./explore-mutant.ts";
import { tryGenerated } from "./generated.ts";
import { loadMutants, type Mutant, mutantFlag } from "./mutant.ts";
import { shrinkMutant } from "./shrink-mutant.ts";

type Options = Record<"seconds" | "testSeconds" | "firstSeed" | "jobs" | "shrinkRuns" | "seed", number> &
  Record<"package" | "out", string> & {
    only?: string;
    dir?: string;
    shrink?: string;
    tests?: true;
    explore?: true;
    generate?: number;
  };

/** A run must kill this many mutants, and a selection this share. Added mutants do not raise the number. */
const floor = { killed: 191, of: 273 };

const command = new Command("npm run mutants --")
  .description(`Runs the default campaign on each mutant, and fails if it kills fewer than ${floor.killed}.`)
  .option("--only <ids>", "only these mutants, separated by commas")
  .option("--dir <dir>", "the mutants' directory (default: tests/mutation/mutants)")
  .option("--seconds <s>", "CPU time for each mutant, start-up included", positive, 100)
  .option("--first-seed <n>", "the first seed of every campaign", wholeNumber, 1)
  .option("--jobs <n>", "mutants to run at once", positive, availableParallelism())
  .option("--shrink <dir>", "shrink each failing run to a scenario file, and check that file")
  .option("--shrink-runs <n>", "maximum number of runs to shrink a failure", wholeNumber, 400)
  .option("--tests", "run the tests that cover the mutated code instead of the simulator")
  .option("--explore", "run the quick searches of the Raft core on its mutants instead of the simulator")
  .option("--test-seconds <s>", "CPU time of the tests for each mutant", positive, 120)
  .option("--generate <n>", "generate mutants, and run the tests and the simulator on them", wholeNumber)
  .option(
    "--package <name>",
    "with --generate, the package to mutate, or all code that decides about data and ownership",
    "critical",
  )
  .option("--seed <n>", "with --generate, selects the mutants", wholeNumber, 1)
  .option("--out <file>", "with --generate, receives the survivors", "survivors.json");
const options = command.parse().opts<Options>();
const campaigns = new MutantCampaigns(await loadDefaultTask(), options.firstSeed, options.seconds);
const jobs = Math.ceil(options.jobs);
let tests: Promise<CoveringTests> | undefined;

function positive(text: string): number {
  if (Number.isFinite(Number(text)) && Number(text) > 0) return Number(text);
  throw new InvalidArgumentError("It must be a number above 0.");
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function isKilledBySimulator(mutant: Mutant): Promise<boolean> {
  const trial = await campaigns.run(mutant);
  print(`${String(mutant.id).padStart(3)} ${describeTrial(trial)}  ${mutant.title}`);
  if (trial.kill !== null && options.shrink !== undefined) {
    const shrunk = shrinkMutant(mutant, replayArguments(trial.kill), options.shrink, options.shrinkRuns);
    print(shrunk.text.replace(/^/gm, "    "));
    if (!shrunk.isFaithful) process.exitCode = 1;
  }
  return trial.kill !== null;
}

async function isKilledByTests(mutant: Mutant): Promise<boolean> {
  tests ??= CoveringTests.measured(jobs);
  const { killedBy, files } = await (await tests).judge(mutant, options.testSeconds);
  print(
    `${String(mutant.id).padStart(3)} ${mutant.title}\n    ${killedBy ?? `SURVIVED; ${files} test files cover it`}`,
  );
  return killedBy !== null;
}

async function isKilledBySearch(mutant: Mutant): Promise<boolean> {
  const script = await exploreMutant(mutant, [], options.seconds);
  print(`${String(mutant.id).padStart(4)} ${mutant.title}\n     ${script?.split("\n")[0] ?? "SURVIVED"}`);
  return script !== null;
}

async function score(): Promise<void> {
  const all = loadMutants(options.dir).filter(
    ({ file }) => !options.explore || file.startsWith("packages/raft/"),
  );
  const find = (text: string): Mutant =>
    all.find(({ id }) => id === Number(text)) ??
    command.error(`--only: there is no mutant "${text}"; use the number in its file's name`);
  const mutants = options.only?.split(",").map(find) ?? all;
  // Report an outdated mutant now, not an hour into the measurement.
  for (const mutant of mutants) mutantFlag(mutant);
  const isKilled = options.explore ? isKilledBySearch : options.tests ? isKilledByTests : isKilledBySimulator;
  const queue = mutants.values();
  const killed: Mutant[] = [];
  const work = async (): Promise<void> => {
    for (const mutant of queue) if (await isKilled(mutant)) killed.push(mutant);
  };
  await Promise.all(mutants.slice(0, jobs).map(work));
  const percent = Math.floor((100 * killed.length) / Math.max(1, mutants.length));
  print(`killed ${killed.length} of ${mutants.length} (${percent} %)`);
  for (const mutant of mutants) if (!killed.includes(mutant)) print(`survived: ${mutant.id} ${mutant.title}`);
  // The floor is the simulator's, which also checks time and progress.
  if (options.explore) return;
  const killedMin = Math.min(floor.killed, Math.ceil((floor.killed * mutants.length) / floor.of));
  print(`this run must kill ${killedMin}`);
  if (killed.length < killedMin) process.exitCode = 1;
}

const { generate: count, package: name, seed, out, testSeconds } = options;
if (count === undefined) await score();
else if ((await tryGenerated(campaigns, { name, count, seed, out, jobs, testSeconds })) > 0)
  process.exitCode = 1;
for (const replay of campaigns.failingUnchanged) {
  print(`THE UNCHANGED CODE FAILS quorate sim ${replay}`);
  process.exitCode = 1;
}
