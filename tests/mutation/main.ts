/**
 * `npm run mutants`: mutation testing of the simulator. See `help` below.
 *
 * `main.ts hunt|shrink|replay …` are the subcommands that run inside the scratch copy.
 */

import { mkdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { flavourNames } from "@quorate/sim";
import { tryGenerated } from "./generated.ts";
import { type HuntOptions, hunt, huntPlan, replay, shrinkToFile } from "./hunt.ts";
import { loadMutants, type Mutant } from "./mutant.ts";
import { PackageTests } from "./package-tests.ts";
import { ScratchCopy } from "./scratch-copy.ts";
import { type Budget, isFaithful, shrinkLines, shrinkMutant, type Trial, tryMutant } from "./trial.ts";

const root = resolve(import.meta.dirname, "../..");

const help = `Usage: npm run mutants -- [options]

Applies one known bug at a time to a scratch copy of the code. A mutant passes if the simulator
detects it at a seed that the unchanged code passes. A mutant with "flavour": "stack" or
"coordination" gets whole-stack runs. The exit code is 0 if all mutants pass.

  --only ID,…         only these mutants
  --flavour NAME      only the mutants of this flavour, such as stack
  --dir DIR           the mutants' directory (default: tests/mutation/mutants)
  --seeds N           try seeds 1 to N (default: 300, or 125 whole-stack runs)
  --seconds S         CPU time for each mutant (default: 600)
  --count             run all N seeds, and count those that kill the mutant
  --workloads A,B     whole-stack runs use only these workloads instead of the drawn ones
  --undirected        core-only runs draw their flavour instead of using the mutant's
  --shrink DIR        shrink the failing run, and write it to DIR as a scenario file, which must
                      fail in the same way with the bug and pass without it
  --shrink-runs N     the maximum number of runs for that (default: 400)
  --tests             run the packages' own tests instead of the simulator
  --generate N --package P [--seed S] [--out FILE]
                      generate N mutants of a package, and run its tests and the simulator on them
`;

/** A default campaign of 500 seeds has this many whole-stack runs. */
const stackSeedsDefault = 125;
const coreSeedsDefault = 300;

function tell({ mutant, killedBy, seeds, seconds, hasPassed, remark }: Trial): void {
  const isExpected = killedBy !== null && mutant.expected.includes(killedBy);
  const cells = [
    `${String(mutant.id).padStart(3)} ${mutant.title}`.padEnd(64),
    (killedBy ?? "-").padEnd(9),
    (killedBy === null ? "-" : isExpected ? "yes" : "no").padEnd(9),
    String(seeds).padStart(5),
    seconds.toFixed(1).padStart(7),
    hasPassed ? "" : "  FAILED",
  ];
  process.stdout.write(`${cells.join(" ").trimEnd()}\n`);
  if (remark !== "") process.stdout.write(`      ${remark.slice(0, 240)}\n`);
}

/** A bug without the hint where to look for it, if the swarm comes there by itself. */
function undirected(mutant: Mutant): Mutant {
  const isDrawn = mutant.flavour === null || flavourNames.includes(mutant.flavour);
  return isDrawn ? { ...mutant, flavour: null, seeds: null } : mutant;
}

async function runAll(words: string[]): Promise<number> {
  const { values } = parseArgs({
    args: words,
    options: {
      dir: { type: "string", default: join(root, "tests/mutation/mutants") },
      only: { type: "string", multiple: true, default: [] },
      help: { type: "boolean", default: false },
      flavour: { type: "string" },
      count: { type: "boolean", default: false },
      workloads: { type: "string" },
      seeds: { type: "string" },
      seconds: { type: "string" },
      shrink: { type: "string" },
      "shrink-runs": { type: "string", default: "400" },
      undirected: { type: "boolean", default: false },
      tests: { type: "boolean", default: false },
      generate: { type: "string" },
      package: { type: "string", default: "raft" },
      seed: { type: "string", default: "1" },
      out: { type: "string", default: "survivors.json" },
    },
  });
  if (values.help) {
    process.stdout.write(help);
    return 0;
  }
  if (values.workloads !== undefined && values.shrink !== undefined)
    throw new RangeError("--shrink starts from the drawn workloads: leave out --workloads");
  // Seeds decide about a known bug, alike on every machine. Most generated ones that come this far cannot be found.
  const seconds = Number(values.seconds ?? (values.generate === undefined ? 600 : 60));
  const budgetOf = (flavour: string | null): Budget => ({
    seeds: Number(values.seeds ?? (flavour === "stack" ? stackSeedsDefault : coreSeedsDefault)),
    seconds,
    countsKills: values.count,
    workloads: values.workloads?.split(","),
  });
  if (values.generate !== undefined) {
    const { generate, package: name, seed, out } = values;
    const survivors = await tryGenerated(root, {
      ...{ name, count: Number(generate), seed: Number(seed) },
      ...{ budget: budgetOf(null), out },
    });
    return survivors === 0 ? 0 : 1;
  }
  const wanted = values.only.flatMap((ids) => ids.split(",")).map(Number);
  const mutants = loadMutants(values.dir)
    .filter(({ id }) => wanted.length === 0 || wanted.includes(id))
    .filter(({ flavour }) => values.flavour === undefined || flavour === values.flavour);
  if (values.tests) return runTests(mutants);
  const scratch = new ScratchCopy(root);
  let passed = 0;
  try {
    const head = ["mutant".padEnd(64), "killed by", "expected?", "seeds", "seconds"];
    process.stdout.write(`${head.join(" ")}\n`);
    for (const mutant of mutants) {
      const trial = tryMutant(
        scratch,
        values.undirected ? undirected(mutant) : mutant,
        budgetOf(mutant.flavour),
      );
      tell(trial);
      if (values.count)
        process.stdout.write(
          `      ${trial.kills.length} of ${trial.seeds} seeds kill it: ${trial.kills.join(", ")}\n`,
        );
      if (
        trial.hasPassed &&
        (values.shrink === undefined || shrink(scratch, trial, values.shrink, values["shrink-runs"]))
      )
        passed++;
    }
  } finally {
    scratch.remove();
  }
  process.stdout.write(`${passed} passed, ${mutants.length - passed} failed\n`);
  return passed === mutants.length ? 0 : 1;
}

/** Lets the packages' own tests look for bugs: one that survives is a rule without a test. */
async function runTests(mutants: readonly Mutant[]): Promise<number> {
  const scratch = new ScratchCopy(root, []);
  const known = new Map<string, PackageTests>();
  let killed = 0;
  try {
    for (const mutant of mutants) {
      const name = mutant.file.split("/")[1] ?? "";
      const tests = known.get(name) ?? (await PackageTests.measured(scratch, name));
      known.set(name, tests);
      const { killedBy, files } = await tests.judge(mutant);
      if (killedBy !== null) killed++;
      const end = killedBy ?? `SURVIVED ${files} test files`;
      process.stdout.write(`${String(mutant.id).padStart(3)} ${mutant.title}\n      ${end}\n`);
    }
  } finally {
    scratch.remove();
  }
  process.stdout.write(`${killed} passed, ${mutants.length - killed} failed\n`);
  return killed === mutants.length ? 0 : 1;
}

/** Shrinks what killed a mutant; false: what is left does not show the same bug. */
function shrink(scratch: ScratchCopy, { mutant, seed }: Trial, folder: string, runs: string): boolean {
  mkdirSync(folder, { recursive: true });
  const file = join(folder, `mutant-${String(mutant.id).padStart(2, "0")}.json`);
  const shrunk = shrinkMutant(scratch, mutant, { seed, runsMax: Number(runs), file });
  for (const line of shrinkLines(shrunk)) process.stdout.write(`      ${line}\n`);
  return isFaithful(shrunk);
}

/** What to shrink, and where to. */
type ShrinkTask = {
  readonly seed: number;
  readonly flavour: string | null;
  readonly runsMax: number;
  readonly path: string;
};

/** What runs in the scratch copy; its answer is a line of JSON. */
async function answer(task: string, given: string): Promise<unknown> {
  if (task === "replay") return replay(readFileSync(given, "utf8"));
  if (task === "hunt") return hunt(JSON.parse(given) as HuntOptions);
  const { seed, flavour, runsMax, path } = JSON.parse(given) as ShrinkTask;
  return shrinkToFile(huntPlan(seed, { flavour }), runsMax, path);
}

const [task = "", given = ""] = process.argv.slice(2);
if (["hunt", "shrink", "replay"].includes(task))
  process.stdout.write(`${JSON.stringify(await answer(task, given))}\n`);
else process.exitCode = await runAll(process.argv.slice(2));
