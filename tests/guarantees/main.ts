/** `npm run guarantees`: plants each bug, and runs the checks of its row. README.md describes the method. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { loadMutants, type Mutant, mutantFlag, root } from "../mutation/mutant.ts";
import { checks } from "./checks.ts";

/** A bug can make a check wait for ever. */
const timeoutMs = 120_000;
const passesUnchanged = new Map<string, boolean>();

/** Runs one test. The bug reaches its threads and child processes too, because they run the sources. */
function passes(file: string, title: string, bug?: Mutant): boolean {
  const options = [
    "--test",
    "--test-force-exit",
    "--test-reporter=tap",
    `--test-timeout=${timeoutMs}`,
    `--test-name-pattern=^${title.replaceAll(/[$()*+.?[\\\]^{|}]/g, "\\$&")}$`,
  ];
  const env = { ...process.env, ...(bug && { NODE_OPTIONS: mutantFlag(bug) }) };
  const { status, stdout } = spawnSync(process.execPath, [...options, file], {
    cwd: root,
    env,
    encoding: "utf8",
    timeout: 2 * timeoutMs,
    maxBuffer: 2 ** 28,
  });
  return status === 0 && stdout.includes(` - ${title.replaceAll(/[\\#]/g, "\\$&")}\n`);
}

/** The first check of the bug's row that fails with it, and passes without it. */
function findFailure(bug: Mutant): string | undefined {
  for (const [file, titles] of bug.expected.flatMap((row) => Object.entries(checks[row] ?? {})))
    for (const title of titles) {
      if (passes(file, title, bug)) continue;
      const name = `${file}: ${title}`;
      if (!passesUnchanged.has(name)) passesUnchanged.set(name, passes(file, title));
      if (passesUnchanged.get(name) === true) return name;
      console.log(`does not pass without a bug: ${name}`);
      process.exitCode = 1;
    }
  return undefined;
}

const { values } = parseArgs({ options: { only: { type: "string" }, row: { type: "string", default: "" } } });
const bugs = loadMutants(join(import.meta.dirname, "bugs"))
  .filter(({ id }) => values.only?.split(",").includes(String(id)) ?? true)
  .filter(({ expected }) => expected.some((row) => row.includes(values.row)));
let found = 0;
for (const bug of bugs) {
  const failure = findFailure(bug);
  console.log(`${bug.id} ${bug.title}\n     ${failure ?? "SURVIVED"}`);
  if (failure !== undefined) found++;
}
console.log(bugs.length === 0 ? "--only and --row select no bug" : `found ${found} of ${bugs.length}`);
if (found === 0 || found < bugs.length) process.exitCode = 1;
