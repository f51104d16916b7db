/**
 * Generated mutants: small changes to the code. The tests that cover each one run first, then the simulator. Survivors are
 * written to a file for review.
 *
 * `mutants/judged/changes.json` lists the reviewed survivors, which the simulator skips.
 */

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describeTrial, type MutantCampaigns } from "./campaigns.ts";
import { CoveringTests } from "./covering-tests.ts";
import { type Mutant, root } from "./mutant.ts";

/** Which mutants to generate. */
export type GeneratedOptions = {
  /** The name of a package, or `critical`. */
  readonly name: string;
  readonly count: number;
  /** Other seeds give other changes. */
  readonly seed: number;
  /** The file that receives the survivors. */
  readonly out: string;
  readonly jobs: number;
  /** The CPU time of the tests for each mutant. */
  readonly testSeconds: number;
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
  const { name, count, seed, out, jobs, testSeconds } = options;
  const mutants = generate(name, count, seed);
  const judgements = JSON.parse(
    readFileSync(join(import.meta.dirname, "mutants/judged/changes.json"), "utf8"),
  ) as Judgement[];
  const survivors: Mutant[] = [];
  const tally = { tests: 0, simulator: 0, judged: 0 };
  const tests = await CoveringTests.measured(jobs);
  const attempt = async (mutant: Mutant): Promise<void> => {
    const { killedBy, files } = await tests.judge(mutant, testSeconds);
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
      end = `covered by ${files} test files; simulator: ${describeTrial(trial)}`;
    }
    process.stdout.write(`${mutant.id} ${mutant.file} ${mutant.title}\n     ${end.slice(0, 200)}\n`);
    writeFileSync(out, `${JSON.stringify(survivors, null, 2)}\n`);
  };
  const queue = mutants.values();
  await Promise.all(
    Array.from({ length: jobs }, async () => {
      for (const mutant of queue) await attempt(mutant);
    }),
  );
  process.stdout.write(
    `${mutants.length} mutations of ${name}: ${tally.tests} killed by tests, ${tally.simulator} by the simulator, ${tally.judged} reviewed earlier, ${survivors.length} to review: ${out}\n`,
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
