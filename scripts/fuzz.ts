/**
 * Runs the fuzz tests for longer, or replays a failure: `npm run fuzz -- [--target NAME] [--seconds N] [--seeds FIRST[..LAST]]`.
 */

import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

const root = resolve(import.meta.dirname, "..");
const usage = "usage: npm run fuzz -- [--target NAME] [--seconds N] [--seeds FIRST[..LAST]]";
/** For each target, unless seeds are given. */
const secondsDefault = "30";

/** The file of each target, by its name. */
function findTargets(): ReadonlyMap<string, string> {
  const files = globSync("{packages,verification}/*/test/*fuzz.test.ts", { cwd: root }).toSorted();
  return new Map(
    files.flatMap((file) =>
      [...readFileSync(join(root, file), "utf8").matchAll(/^fuzz\(\s*"([\w-]+)"/gm)].map(
        ([, name = ""]) => [name, file] as const,
      ),
    ),
  );
}

function seedVariables(seeds: string | undefined, seconds: string | undefined): NodeJS.ProcessEnv {
  if (seconds !== undefined && !(Number(seconds) > 0))
    throw new Error(`--seconds ${seconds} is not a positive number`);
  if (seeds === undefined)
    return {
      QUORATE_FUZZ_SEED: String(randomInt(1, 2 ** 31)),
      QUORATE_FUZZ_SECONDS: seconds ?? secondsDefault,
    };
  const [, first, last = first] = /^(\d{1,10})(?:\.\.(\d{1,10}))?$/.exec(seeds) ?? [];
  if (!(Number(first) <= Number(last) && Number(last) < 2 ** 32))
    throw new Error(`--seeds ${seeds} is not a seed or a range of seeds below 2^32`);
  return { QUORATE_FUZZ_SEED: first, QUORATE_FUZZ_LAST: last, QUORATE_FUZZ_SECONDS: seconds };
}

function run(): number {
  const text = { type: "string" } as const;
  const { target, seconds, seeds } = parseArgs({
    options: { target: text, seconds: text, seeds: text },
  }).values;
  const targets = findTargets();
  const files = new Set([...targets].filter(([name]) => name === (target ?? name)).map(([, file]) => file));
  if (files.size === 0)
    throw new Error(`there is no target "${target}"; the targets are ${[...targets.keys()].join(", ")}`);
  const env = { ...process.env, ...seedVariables(seeds, seconds), QUORATE_FUZZ_TARGET: target };
  return (
    spawnSync(process.execPath, ["--test", "--test-reporter=spec", ...files], {
      cwd: root,
      stdio: "inherit",
      env,
    }).status ?? 1
  );
}

try {
  process.exitCode = run();
} catch (error) {
  console.error(`${(error as Error).message}\n${usage}`);
  process.exitCode = 2;
}
