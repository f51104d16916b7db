/**
 * Runs tests with Node's test runner: `npm test -- [OPTION]… [NAME | PATH]…`.
 *
 * Without arguments it runs the unit tests. A name selects `packages/NAME`, `verification/NAME` and `tests/NAME`.
 *
 * - `--suite NAME` runs only the files of that suite, as `test-suites.ts` defines it.
 * - `--drills` runs the files of all suites that have long variants, with those variants enabled. Those that need the whole
 *   machine run last, one at a time, with a summary of their own.
 * - `--coverage` also reports line coverage, and writes coverage/lcov.info.
 * - `--update` makes golden tests record their actual output as the expected output.
 * - `--failed` runs only those of the selected files whose last run here did not pass.
 * - `--record-times` runs nothing, and saves the times of each file's last run here, by which later runs are ordered.
 * - `--jobs N` sets the number of concurrent test processes.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { getCompileCacheDir } from "node:module";
import { availableParallelism, tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { hasFailed, noteUnfinished, recordTimes } from "./test-records.ts";
import { reporterUrl } from "./test-reporter.ts";
import {
  batchesOf,
  drillVariables,
  findTests,
  hasDrills,
  soloDrills,
  testFolders,
  testsAt,
  usesProcesses,
} from "./test-selection.ts";
import { suiteOf, suites } from "./test-suites.ts";

const root = resolve(import.meta.dirname, "..");
const usage =
  "usage: npm test -- [--suite NAME] [--drills] [--coverage] [--update] [--failed] [--record-times] [--jobs N] [NAME | PATH]…";
/** Bounds the memory use of a run without `--jobs`. */
const defaultJobsMax = 6;
/** The timeout of a test that sets none. */
const timeoutMs = 180_000;
const drillTimeoutMs = 3_600_000;
/** Most objects of a simulation are short-lived, and a larger heap copies and marks fewer of them. */
const heapFlags = ["--min-semi-space-size=64", "--initial-old-space-size=256"];
/** Node adds a subfolder for its version. */
const compileCache = dirname(getCompileCacheDir() ?? join(tmpdir(), "node-compile-cache", "any"));

function selectFiles(targets: readonly string[], suite: string | undefined, isDrill: boolean): string[] {
  if (suite !== undefined && !suites.some((name) => name === suite))
    throw new Error(`--suite ${suite} is none of ${suites.join(", ")}`);
  const files = [...new Set(targets.length > 0 ? targets.flatMap(findTests) : testFolders.flatMap(testsAt))]
    .filter((file) => suite === undefined || suiteOf(file) === suite)
    .filter((file) => !isDrill || hasDrills(file));
  if (files.length === 0)
    throw new Error(`no ${isDrill ? "drill" : `test of the suite ${suite}`} under ${targets.join(" ")}`);
  return files;
}

/**
 * The source of a module that runs the test files of one process. V8 rejects code that was compiled with other flags, so the module
 * resets them once the heap is sized. It then shares one compile cache with the hundreds of processes that tests start.
 */
function moduleOf(files: readonly string[]): string {
  const runner = new URL("./run-test-files.ts", import.meta.url).href;
  return `for (const flag of ${JSON.stringify(heapFlags)})
  process.getBuiltinModule("node:v8").setFlagsFromString(flag.replace(/=.*/, "=0"));
process.env.NODE_COMPILE_CACHE = ${JSON.stringify(compileCache)};
process.getBuiltinModule("node:module").enableCompileCache();
const { runTestFiles } = await import(${JSON.stringify(runner)});
await runTestFiles(${JSON.stringify(files)});
`;
}

async function testedProgram(): Promise<NodeJS.ProcessEnv> {
  const { bundleTestedProgram } = await import("./package/tested-program.ts");
  const program = await bundleTestedProgram();
  const thread =
    process.env["TESTED_QUORATE_THREAD"] ?? resolve(program, "../../../../dist/member-thread.js");
  return { TESTED_QUORATE: program, TESTED_QUORATE_THREAD: thread };
}

/** Creates the report's folder and returns Node's options. Code that runs in the bundled command is not counted. */
function prepareCoverage(): string[] {
  mkdirSync(join(root, "coverage"), { recursive: true });
  return [
    "--experimental-test-coverage",
    "--test-coverage-include={packages,verification}/*/src/**",
    "--test-reporter-destination=stdout",
    "--test-reporter=lcov",
    "--test-reporter-destination=coverage/lcov.info",
  ];
}

type RunSettings = {
  readonly jobs: string;
  readonly isDrill: boolean;
  readonly hasCoverage: boolean;
  readonly isUpdate: boolean;
};

/** Resolves to the exit code of Node's test runner. */
async function runFiles(
  files: readonly string[],
  { jobs, isDrill, hasCoverage, isUpdate }: RunSettings,
): Promise<number> {
  if (files.length === 0) return 0;
  const folder = mkdtempSync(join(tmpdir(), "quorate-tests-"));
  try {
    const modules = batchesOf(files, Number(jobs)).map((batch, at) => {
      // Node starts the modules in the order of their names.
      const path = join(folder, `${String(at).padStart(3, "0")}.test.mjs`);
      writeFileSync(path, moduleOf(batch));
      return path;
    });
    const options = [
      ...heapFlags,
      "--test",
      `--test-reporter=${reporterUrl}`,
      `--test-concurrency=${jobs}`,
      `--test-timeout=${isDrill ? drillTimeoutMs : timeoutMs}`,
      ...(hasCoverage ? prepareCoverage() : []),
    ];
    const { status } = spawnSync(process.execPath, [...options, ...modules], {
      cwd: root,
      stdio: "inherit",
      env: {
        ...(isDrill ? drillVariables : {}),
        ...process.env,
        // Each process enables the cache itself.
        NODE_COMPILE_CACHE: undefined,
        // V8 reports less precise coverage for code from the compile cache.
        ...(hasCoverage ? { NODE_DISABLE_COMPILE_CACHE: "1" } : {}),
        ...(files.some(usesProcesses) ? await testedProgram() : {}),
        ...(isUpdate ? { QUORATE_UPDATE: "1" } : {}),
      },
    });
    return status ?? 1;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

async function run(): Promise<number> {
  const flag = { type: "boolean", default: false } as const;
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      suite: { type: "string" },
      drills: flag,
      coverage: flag,
      update: flag,
      failed: flag,
      "record-times": flag,
      jobs: { type: "string" },
    },
  });
  if (values["record-times"]) {
    recordTimes(testFolders.flatMap(testsAt));
    return 0;
  }
  const { coverage: hasCoverage } = values;
  const isDrill = values.drills || values.suite === "drills";
  const suite = values.suite ?? (isDrill || hasCoverage || positionals.length > 0 ? undefined : "unit");
  // There are more processes than cores, because tests of clusters often wait. Those of the unit suite leave the most CPU time.
  const extraJobs = suite === "unit" ? 2 : 1;
  const jobs = values.jobs ?? String(Math.min(availableParallelism() + extraJobs, defaultJobsMax));
  if (!/^[1-9]\d?$/.test(jobs)) throw new Error(`--jobs ${jobs} is not a number from 1 to 99`);
  // Coverage counts the packages' tests of all suites.
  const isAll = hasCoverage && suite === undefined && positionals.length === 0;
  const targets = isAll
    ? testFolders.filter((path) => path !== "tests").map((path) => join(root, path))
    : positionals;
  const selected = selectFiles(targets, suite, isDrill);
  const files = values.failed ? selected.filter(hasFailed) : selected;
  if (files.length === 0) console.log("none of these files has failed");
  noteUnfinished(files);
  const settings = { jobs, isDrill, hasCoverage, isUpdate: values.update };
  // A second pass would replace the coverage report.
  const alone = isDrill && !hasCoverage ? files.filter((file) => soloDrills.includes(file)) : [];
  const shared = files.filter((file) => !alone.includes(file));
  const status = Math.max(
    await runFiles(shared, settings),
    await runFiles(alone, { ...settings, jobs: "1" }),
  );
  if (status !== 0)
    console.log(`\nAdd --failed to run only these files again:\n  ${files.filter(hasFailed).join("\n  ")}`);
  return status;
}

try {
  process.exitCode = await run();
} catch (error) {
  console.error(`${(error as Error).message}\n${usage}`);
  process.exitCode = 2;
}
