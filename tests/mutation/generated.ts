/**
 * Generated mutants: small changes to a package's code. The package's tests run on each, then the simulator. Survivors are
 * written to a file for review.
 *
 * `mutants/judged/changes.json` lists the reviewed survivors, which the simulator skips.
 */

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Mutant } from "./mutant.ts";
import { PackageTests } from "./package-tests.ts";
import { ScratchCopy } from "./scratch-copy.ts";
import { type Budget, tryMutant } from "./trial.ts";

/** How many, of what, and how long the simulator may look for each. */
export type GeneratedOptions = {
  /** Name of the package. */
  readonly name: string;
  readonly count: number;
  /** Other seeds give other changes. */
  readonly seed: number;
  readonly budget: Budget;
  /** Where the survivors go. */
  readonly out: string;
};

/** Why a change that nobody finds needs no test. */
export type Judgement = Pick<Mutant, "file" | "search" | "replace"> & {
  readonly verdict: "equivalent" | "harmless";
  readonly why: string;
};

/** Reads the judgements. */
export function loadJudgements(root: string): readonly Judgement[] {
  const path = join(root, "tests/mutation/mutants/judged/changes.json");
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Judgement[]) : [];
}

/** Whether a change was judged. */
export function isJudged(judgements: readonly Judgement[], { file, search, replace }: Mutant): boolean {
  return judgements.some((one) => one.file === file && one.search === search && one.replace === replace);
}

/** Tries them all; returns how many survived. */
export async function tryGenerated(root: string, options: GeneratedOptions): Promise<number> {
  const { name, count, seed, budget, out } = options;
  const mutants = generate(root, name, count, seed);
  const judgements = loadJudgements(root);
  const scratch = new ScratchCopy(root, []);
  const survivors: Mutant[] = [];
  const tally = { tests: 0, simulator: 0, judged: 0 };
  try {
    const tests = await PackageTests.measured(scratch, name);
    for (const mutant of mutants) {
      const { killedBy, files } = await tests.judge(mutant);
      let end = `test: ${killedBy ?? ""}`;
      if (killedBy !== null) {
        tally.tests++;
      } else if (isJudged(judgements, mutant)) {
        tally.judged++;
        end = "judged";
      } else {
        const trial = budget.seeds === 0 ? null : tryMutant(scratch, mutant, budget);
        if (trial?.hasPassed === true) {
          tally.simulator++;
          end = `simulator: ${trial.killedBy ?? ""}, seed ${trial.seed}`;
        } else {
          survivors.push(mutant);
          end =
            `SURVIVED ${files} test files and ${trial?.seeds ?? 0} seeds ${trial?.remark ?? ""}`.trimEnd();
        }
      }
      process.stdout.write(`${mutant.id} ${mutant.file} ${mutant.title}\n     ${end.slice(0, 200)}\n`);
    }
  } finally {
    scratch.remove();
  }
  writeFileSync(out, `${JSON.stringify(survivors, null, 2)}\n`);
  process.stdout.write(
    `${mutants.length} mutations of ${name}: ${tally.tests} killed by its tests, ${tally.simulator} by the simulator, ${tally.judged} reviewed earlier, ${survivors.length} to review: ${out}\n`,
  );
  return survivors.length;
}

/** Makes changes that compile; the same for the same seed. */
export function generate(root: string, name: string, count: number, seed: number): readonly Mutant[] {
  const script = join(root, "tests/mutation/small-changes.ts");
  const { stdout, stderr, status } = spawnSync(
    process.execPath,
    [script, name, String(count), String(seed)],
    { cwd: root, encoding: "utf8", maxBuffer: 1 << 28 },
  );
  if (status !== 0) throw new Error(`no mutations were generated: ${stderr.trim()}`);
  return JSON.parse(stdout) as Mutant[];
}
