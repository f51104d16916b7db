/**
 * Measures what ordinary operations cost an application that uses `join()`: `npm run bench -- operations`. See README.md.
 */

import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { Subprocess } from "@quorate/testkit";
import { readNumber, readPath, UsageError } from "../command-line.ts";
import { describeMachine } from "../environment.ts";
import { sandboxCommand, sandboxFailure } from "../sandbox.ts";
import { type Episode, judge } from "./judge.ts";
import { type LedgerEvent, parseLedger } from "./ledger.ts";
import { appliesTo, drawPlan, parseEpisode } from "./plan.ts";
import { type RecipeName, recipeNames } from "./recipes.ts";
import { describeEpisode, describeTable, summarize } from "./report.ts";
import type { RunSettings } from "./run.ts";

type Result = { readonly episodes: readonly Episode[]; readonly isComplete: boolean };

const { values } = parseArgs({
  options: {
    recipes: { type: "string", default: recipeNames.join() },
    seed: { type: "string", default: "1" },
    operations: { type: "string", default: "16" },
    plan: { type: "string" },
    checkout: { type: "string" },
    parallel: { type: "string", default: "4" },
    "patience-seconds": { type: "string", default: "150" },
    out: { type: "string" },
    verbose: { type: "boolean", default: false },
    ledger: { type: "string", multiple: true },
  },
});
const out = readPath(values.out);
const interrupt = new AbortController();

/** Episodes of different recipes begin this far apart, so that their restarts do not compete for the CPU. */
const staggerMs = 5000;
let nextEpisodeMs = 0;

function readRecipe(name: string): RecipeName {
  const recipe = recipeNames.find((each) => each === name);
  if (recipe !== undefined) return recipe;
  throw new UsageError(`There is no recipe "${name}". Use some of: ${recipeNames.join(", ")}.`);
}

function readRuns(): RunSettings[] {
  const checkout = readPath(values.checkout) ?? join(import.meta.dirname, "../..");
  const entry = join(checkout, "dist/index.js");
  const seed = readNumber("--seed", values.seed, 0);
  const count = readNumber("--operations", values.operations, 1);
  const patienceMs = readNumber("--patience-seconds", values["patience-seconds"], 10) * 1000;
  if (!existsSync(entry)) throw new UsageError(`${entry} does not exist. Run npm run build in ${checkout}.`);
  return [...new Set(values.recipes.split(","))].map(readRecipe).map((recipe) => ({
    recipe,
    entry: pathToFileURL(entry).href,
    seed,
    plan:
      values.plan
        ?.split(",")
        .filter((name) => parseEpisode(name).every(({ kind }) => appliesTo(recipe, kind))) ??
      drawPlan(recipe, seed, count),
    dnsCaches: values.plan === undefined ? "random" : "full",
    patienceMs,
    isVerbose: values.verbose,
  }));
}

/** Runs one recipe in a sandbox, and prints each episode when it ends. */
async function runRecipe(settings: RunSettings): Promise<Result> {
  const ledger: LedgerEvent[] = [];
  const file = out === null ? null : join(out, `${settings.recipe}.jsonl`);
  if (file !== null) writeFileSync(file, "");
  const script = fileURLToPath(new URL("./run.ts", import.meta.url));
  // Detached, so that Ctrl-C does not reach the sandbox, whose replicas would then begin to shut down.
  const sandbox: Subprocess = new Subprocess(
    [...sandboxCommand, process.execPath, script, JSON.stringify(settings)],
    {
      detached: true,
      onLine(line) {
        if (!line.startsWith('{"atMs"')) return console.error(`${settings.recipe}: ${line}`);
        // An interrupt can truncate the last line.
        if (interrupt.signal.aborted) return;
        if (file !== null) appendFileSync(file, `${line}\n`);
        ledger.push(...parseLedger(line));
        if (ledger.at(-1)?.what !== "end") return;
        console.log(judge(ledger).slice(-1).map(describeEpisode).join());
        const waitMs = Math.max(0, nextEpisodeMs - performance.now());
        nextEpisodeMs = performance.now() + waitMs + staggerMs;
        setTimeout(() => sandbox.write("continue"), waitMs).unref();
      },
    },
  );
  interrupt.signal.addEventListener("abort", () => sandbox.signal("SIGKILL"));
  await sandbox.ended;
  const episodes = judge(ledger);
  return { episodes, isComplete: episodes.length > settings.plan.length };
}

async function runAll(): Promise<Result[]> {
  const runs = readRuns();
  const parallel = readNumber("--parallel", values.parallel, 1);
  const failure = sandboxFailure("ip link add probe type veth && unshare --uts hostname probe");
  if (failure !== null)
    throw new UsageError(
      `This benchmark needs Linux with unshare, ip and hostname, and root or user namespaces: ${failure}`,
    );
  if (out !== null) mkdirSync(out, { recursive: true });
  console.log(describeMachine());
  for (const { recipe, plan } of runs) console.log(`The plan of ${recipe}: ${plan.join()}`);
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interrupt.abort());
  const results = runs.map((): Result => ({ episodes: [], isComplete: false }));
  const queue = runs.entries();
  const work = async (): Promise<void> => {
    for (const [at, settings] of queue)
      if (!interrupt.signal.aborted) results[at] = await runRecipe(settings);
  };
  await Promise.all(Array.from({ length: parallel }, work));
  return results;
}

function judgeFile(name: string): Result {
  const path = readPath(name) ?? name;
  if (!existsSync(path))
    throw new UsageError(`${path} does not exist. Give --ledger a file that --out has written.`);
  const ledger = parseLedger(readFileSync(path, "utf8"));
  const episodes = judge(ledger);
  for (const episode of episodes) console.log(describeEpisode(episode));
  return { episodes, isComplete: episodes.length === ledger.filter(({ what }) => what === "begin").length };
}

const results = values.ledger?.map(judgeFile) ?? (await runAll());
const episodes = results.flatMap((result) => result.episodes);
const byRecipe = Map.groupBy(episodes, ({ recipe }) => recipe);
for (const [recipe, own] of byRecipe) if (own.length > 1) console.log(`\n${recipe}\n\n${describeTable(own)}`);
if (byRecipe.size > 1) console.log(`\nall recipes\n\n${describeTable(episodes)}`);
const { outcome, text } = summarize(
  episodes,
  results.every(({ isComplete }) => isComplete),
);
console.log(`\n${text}`);
process.exitCode = { passed: 0, failed: 1, inconclusive: 2 }[outcome];
