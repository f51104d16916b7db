/**
 * Runs the tests: `npm test -- [--update] [PACKAGE | PATH]…`, or the long ones: `npm run test:drills -- [PACKAGE | PATH]…`.
 *
 * Without names, everything. A package's name or folder runs that package, a file just that file, `scripts` the
 * tests of the tooling. `--update` lets golden tests write what happens as the new expectation.
 * `npm run coverage -- [PACKAGE | PATH]…` also reports which lines of the packages' sources ran, and writes coverage/lcov.info.
 *
 * A drill is a test that can take longer than everyday work bears: more seeds, more rounds, other people's programs built
 * first. It reads how much from one of the variables of {@link drillSizes}, and without them does a little.
 *
 * A package's test files share processes, one after the other, for it takes longer to load the packages than to run most of the
 * tests. A file whose hooks would be those of all has a process of its own.
 */

import { spawnSync } from "node:child_process";
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { getCompileCacheDir } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join, relative, resolve, sep } from "node:path";

/** Processes at a time: one more than the reference machine has cores, for tests of clusters wait for much of their time. */
const concurrency = 3;
/** Test files of a process: more of them load less, fewer leave less to wait for in the end. */
const filesMax = 12;
/** Hooks outside of any suite, and variables that whoever comes later would see. */
const ownProcessPattern = /^(?:before|beforeEach|afterEach)\(|^\s*process\.env\b.* = /m;
/** A test that sets no timeout of its own fails after this; in drills after an hour. */
const timeoutMs = 180_000;
const drillTimeoutMs = 3_600_000;
const root = resolve(import.meta.dirname, "..");
/** What drills do, unless the variable says something else. */
const drillSizes = {
  QUORATE_LONG_TESTS: "1",
  QUORATE_SEEDS: "60",
  QUORATE_ROUNDS: "30",
  QUORATE_SCHEDULES: "3000",
} as const;
/** Those that take longest begin, so that no process is left alone in the end. */
const everything = [
  ...["tests", "scripts/test", "packages/sim", "packages/member", "packages/store-member"],
  "packages",
];
/** They start the command hundreds of times. */
const commandTests = join(root, "tests/");
/** Node names the folder of its own version in it. */
const compileCache = dirname(getCompileCacheDir() ?? join(tmpdir(), "node-compile-cache", "any"));

function findTests(target: string): string[] {
  const named = [resolve(target), resolve(root, "packages", target), resolve(root, target)].find(existsSync);
  if (named === undefined) throw new Error(`no package, folder or file "${target}"`);
  if (!statSync(named).isDirectory()) return [named];
  const found = globSync("**/*.test.ts", { cwd: named, exclude: ["**/node_modules/**"] });
  if (found.length === 0) throw new Error(`no *.test.ts under "${target}"`);
  return found.map((file) => resolve(named, file));
}

/** Whether a test, or a module of tests that it uses, asks how much it should do. */
function isDrillFile(file: string): boolean {
  // The pattern below also matches imports in the text of a fixture.
  if (!existsSync(file)) return false;
  const source = readFileSync(file, "utf8");
  if (Object.keys(drillSizes).some((name) => source.includes(name))) return true;
  return [...source.matchAll(/ from "(\.\.?\/[\w-]+\.ts)";$/gm)].some(([, module = ""]) =>
    isDrillFile(resolve(dirname(file), module)),
  );
}

/** Files that share a process. Neighbours are alike, and take as long: they are dealt out. */
function shareProcesses(files: readonly string[]): readonly (readonly string[])[] {
  const packages = Map.groupBy(files, (file) => relative(root, file).split(sep).slice(0, 2).join("-"));
  return [...packages.values()].flatMap((all) => {
    const { alone = [], shared = [] } = Object.groupBy(all, (file) =>
      ownProcessPattern.test(readFileSync(file, "utf8")) ? "alone" : "shared",
    );
    const count = Math.ceil(shared.length / filesMax);
    return [
      ...alone.map((file) => [file]),
      ...Array.from({ length: count }, (_, at) => shared.filter((_file, place) => place % count === at)),
    ];
  });
}

/**
 * Spreads the command's tests, which wait for much of their time, among the next processes, which mostly compute. Two of them
 * start first, and the last one early enough not to finish alone.
 */
function interleave(processes: readonly (readonly string[])[]): readonly (readonly string[])[] {
  const { waiting = [], computing = [] } = Object.groupBy(processes, ([file = ""]) =>
    file.startsWith(commandTests) ? "waiting" : "computing",
  );
  const order = waiting.splice(0, concurrency - 1);
  for (const next of waiting) order.push(...computing.splice(0, 2), next);
  return [...order, ...computing];
}

/** The source of a module that runs the test files of one process. */
function moduleOf(files: readonly string[]): string {
  const runner = new URL("./run-test-files.ts", import.meta.url).href;
  return `import { runTestFiles } from ${JSON.stringify(runner)};
await runTestFiles(${JSON.stringify(files.map((file) => relative(root, file)))});
`;
}

async function testedProgram(): Promise<NodeJS.ProcessEnv> {
  const { bundleTestedProgram } = await import("./package/tested-program.ts");
  return { TESTED_QUORATE: await bundleTestedProgram() };
}

/** Creates the report's folder and returns Node's options. Code that runs in the bundled command is not counted. */
function prepareCoverage(): string[] {
  mkdirSync(join(root, "coverage"), { recursive: true });
  return [
    "--experimental-test-coverage",
    "--test-coverage-include=packages/*/src/**",
    "--test-reporter-destination=stdout",
    "--test-reporter=lcov",
    "--test-reporter-destination=coverage/lcov.info",
  ];
}

async function run(args: readonly string[]): Promise<number> {
  const targets = args.filter((arg) => !arg.startsWith("--"));
  const unknown = args.find(
    (arg) => arg.startsWith("--") && !["--update", "--drills", "--coverage"].includes(arg),
  );
  if (unknown !== undefined) throw new Error(`no option ${unknown}`);
  const found = (targets.length === 0 ? everything : targets).flatMap(findTests);
  const isDrill = args.includes("--drills");
  const hasCoverage = args.includes("--coverage");
  const files = isDrill ? found.filter(isDrillFile) : found;
  if (files.length === 0) throw new Error(`no drill under ${targets.join(" ")}`);
  const folder = mkdtempSync(join(tmpdir(), "quorate-tests-"));
  try {
    const modules = interleave(shareProcesses([...new Set(files)])).map((shared, at) => {
      // They are run in the order of their names.
      const path = join(folder, `${String(at).padStart(3, "0")}.test.mjs`);
      writeFileSync(path, moduleOf(shared));
      return path;
    });
    const options = [
      // Most objects of a simulation are short-lived, and a larger young generation copies fewer of them.
      "--min-semi-space-size=64",
      "--test",
      "--test-reporter=spec",
      `--test-concurrency=${concurrency}`,
      `--test-timeout=${isDrill ? drillTimeoutMs : timeoutMs}`,
      ...(hasCoverage ? prepareCoverage() : []),
    ];
    const { status } = spawnSync(process.execPath, [...options, ...modules], {
      cwd: root,
      stdio: "inherit",
      env: {
        ...(isDrill ? drillSizes : {}),
        ...process.env,
        // Tests start hundreds of processes, which all compile the same files.
        NODE_COMPILE_CACHE: compileCache,
        // V8 reports less precise coverage for code from the compile cache.
        ...(hasCoverage ? { NODE_DISABLE_COMPILE_CACHE: "1" } : {}),
        ...(files.some((file) => file.startsWith(commandTests)) ? await testedProgram() : {}),
        ...(args.includes("--update") ? { QUORATE_UPDATE: "1" } : {}),
      },
    });
    return status ?? 1;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

try {
  process.exitCode = await run(process.argv.slice(2));
} catch (error) {
  console.error(`${(error as Error).message}; usage: npm test -- [--update] [PACKAGE | PATH]…`);
  process.exitCode = 2;
}
