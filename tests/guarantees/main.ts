/** `npm run guarantees`: plants each bug, and runs the checks of its row. README.md describes the method. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { guaranteeChecks as checks } from "../../scripts/test-selection.ts";
import { loadMutants, type Mutant, mutantFlag, root } from "../mutation/mutant.ts";

/** A bug can make a check wait for ever. */
const timeoutMs = 120_000;
const folder = mkdtempSync(join(tmpdir(), "quorate-guarantees-"));
process.on("exit", () => rmSync(folder, { recursive: true }));
const passesUnchanged = new Map<string, boolean>();

/** The variables that plant a bug in a test and its child processes, and in the thread of `join()`, which ignores `--import`. */
function variablesOf(bug: Mutant): NodeJS.ProcessEnv {
  const flag = mutantFlag(bug);
  const thread = join(folder, "member-thread.mjs");
  const modules = [
    flag.replace("--import=", ""),
    import.meta.resolve("../../packages/quorate/src/join/thread/member-thread.ts"),
  ];
  writeFileSync(thread, modules.map((url) => `await import(${JSON.stringify(url)});\n`).join(""));
  return { NODE_OPTIONS: flag, TESTED_QUORATE_THREAD: thread };
}

/** Runs some tests of a file. Returns the title of one that has not passed, or null. */
function runTests(file: string, titles: readonly string[], variables: NodeJS.ProcessEnv = {}): string | null {
  const options = [
    "--test-force-exit",
    "--test-reporter=tap",
    `--test-timeout=${timeoutMs}`,
    ...titles.map((title) => `--test-name-pattern=^${title.replaceAll(/[$()*+.?[\\\]^{|}]/g, "\\$&")}$`),
  ];
  const { stdout } = spawnSync(process.execPath, [...options, file], {
    cwd: root,
    env: { ...process.env, ...variables },
    encoding: "utf8",
    timeout: 2 * timeoutMs,
    maxBuffer: 2 ** 28,
  });
  const results = [...stdout.matchAll(/^ *(not )?ok \d+ - (.*)$/gm)];
  const hasPassed = (title: string): boolean => {
    const own = results.filter(([, , name]) => name?.replaceAll(/\\(.)/g, "$1") === title);
    return own.length > 0 && own.every(([, failure]) => failure === undefined);
  };
  return titles.find((title) => !hasPassed(title)) ?? null;
}

/** A check of the bug's row that fails with it, and passes without it. */
function findFailure(bug: Mutant): string | undefined {
  for (const [file, titles] of bug.expected.flatMap((row) => Object.entries(checks[row] ?? {}))) {
    const title = runTests(file, titles, variablesOf(bug));
    if (title === null) continue;
    const name = `${file}: ${title}`;
    if (!passesUnchanged.has(name)) passesUnchanged.set(name, runTests(file, [title]) === null);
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
