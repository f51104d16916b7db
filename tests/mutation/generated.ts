/**
 * Generated mutants: small changes to a package's code. The package's tests run on each, then the simulator. Survivors are
 * written to a file for review.
 *
 * `mutants/judged/changes.json` lists the reviewed survivors, which the simulator skips.
 */

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describeTrial, type MutantCampaigns } from "./campaigns.ts";
import { type Mutant, root } from "./mutant.ts";
import { PackageTests } from "./package-tests.ts";

/** Which mutants to generate. */
export type GeneratedOptions = {
  /** Name of the package. */
  readonly name: string;
  readonly count: number;
  /** Other seeds give other changes. */
  readonly seed: number;
  /** The file that receives the survivors. */
  readonly out: string;
};

/** Why a surviving mutant needs no test. */
export type Judgement = Pick<Mutant, "file" | "search" | "replace"> & {
  readonly verdict: "equivalent" | "harmless";
  readonly why: string;
};

/** Whether a mutant has been reviewed. */
export function isJudged(judgements: readonly Judgement[], { file, search, replace }: Mutant): boolean {
  return judgements.some((one) => one.file === file && one.search === search && one.replace === replace);
}

/** Generates and runs the mutants, and returns how many survived. */
export async function tryGenerated(campaigns: MutantCampaigns, options: GeneratedOptions): Promise<number> {
  const { name, count, seed, out } = options;
  const mutants = generate(name, count, seed);
  const judgements = JSON.parse(
    readFileSync(join(import.meta.dirname, "mutants/judged/changes.json"), "utf8"),
  ) as Judgement[];
  const survivors: Mutant[] = [];
  const tally = { tests: 0, simulator: 0, judged: 0 };
  const tests = await PackageTests.measured(name);
  for (const mutant of mutants) {
    const { killedBy, files } = await tests.judge(mutant);
    let end = `test: ${killedBy ?? ""}`;
    if (killedBy !== null) {
      tally.tests++;
    } else if (isJudged(judgements, mutant)) {
      tally.judged++;
      end = "judged";
    } else {
      const trial = await campaigns.run(mutant);
      if (trial.kill === null) survivors.push(mutant);
      else tally.simulator++;
      end = `passes ${files} test files; simulator: ${describeTrial(trial)}`;
    }
    process.stdout.write(`${mutant.id} ${mutant.file} ${mutant.title}\n     ${end.slice(0, 200)}\n`);
  }
  writeFileSync(out, `${JSON.stringify(survivors, null, 2)}\n`);
  process.stdout.write(
    `${mutants.length} mutations of ${name}: ${tally.tests} killed by its tests, ${tally.simulator} by the simulator, ${tally.judged} reviewed earlier, ${survivors.length} to review: ${out}\n`,
  );
  return survivors.length;
}

/** Generates mutants that compile. The seed determines them. */
export function generate(name: string, count: number, seed: number): readonly Mutant[] {
  const script = join(root, "tests/mutation/small-changes.ts");
  const { stdout, stderr, status } = spawnSync(
    process.execPath,
    [script, name, String(count), String(seed)],
    { cwd: root, encoding: "utf8", maxBuffer: 1 << 28 },
  );
  if (status !== 0) throw new Error(`no mutations were generated: ${stderr.trim()}`);
  return JSON.parse(stdout) as Mutant[];
}
