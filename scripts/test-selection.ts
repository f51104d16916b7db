/** Finds the test files of a run, and divides them among processes. Paths are relative to the repository's root. */

import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import { dirname, relative, resolve, sep } from "node:path";
import { recordedTimes } from "./test-records.ts";
import { simulatedFolders } from "./test-suites.ts";

const root = resolve(import.meta.dirname, "..");

/** The folders with test files. */
export const testFolders = ["packages", "verification", "scripts", "bench", "examples", "tests"];

/** These drills compare consecutive runs or start 40 processes, so the load of other tests would decide their result. */
export const soloDrills = ["tests/compatibility/containers.test.ts", "tests/quorate/deploy-drills.test.ts"];

/** The environment of drills. A variable that is already set takes precedence. */
export const drillVariables = {
  QUORATE_LONG_TESTS: "1",
  QUORATE_SEEDS: "60",
  QUORATE_ROUNDS: "30",
  QUORATE_SCHEDULES: "3000",
} as const;

/** The wall time of a file that has no record yet. */
const unknownSeconds = 5;
/** Top-level hooks and changes to the environment would affect the other files of a process, and those would affect its heap. */
const ownProcessPattern = /^(?:before|beforeEach|afterEach)\(|^\s*process\.env\b.* = |\bgetHeapStatistics\(/m;

const read = (file: string): string => readFileSync(resolve(root, file), "utf8");

/** The titles of the tests that check each row of docs/guarantees.md, by the row's first cell and then by file. */
export const guaranteeChecks = JSON.parse(read("tests/guarantees/checks.json")) as Readonly<
  Record<string, Readonly<Record<string, readonly string[]>>>
>;

/** Whether the tests at this path may start the `quorate` command. */
export function usesProcesses(path: string): boolean {
  return path.startsWith("tests/");
}

/** The test files below a folder, or the file itself. */
export function testsAt(path: string): string[] {
  const cwd = resolve(root, path);
  const files = statSync(cwd).isDirectory()
    ? globSync("**/*.test.ts", { cwd, exclude: ["**/node_modules/**"] })
    : ["."];
  return files.map((file) => relative(root, resolve(cwd, file)).replaceAll(sep, "/")).toSorted();
}

/**
 * The test files of a path, or else of `packages/NAME`, `verification/NAME` and `tests/NAME`.
 * @throws Error if there are none
 */
export function findTests(target: string): string[] {
  const named = ["packages", "verification", "tests"].map((folder) => resolve(root, folder, target));
  const paths = existsSync(target) ? [resolve(target)] : named.filter(existsSync);
  if (paths.length === 0) throw new Error(`no package, folder or file "${target}"`);
  const files = paths.flatMap(testsAt);
  if (files.length === 0) throw new Error(`no *.test.ts under "${target}"`);
  return files;
}

/** The text of a test file, and of all test code that it imports. */
export function sourcesOf(file: string): string[] {
  const modules = new Set([resolve(root, file)]);
  const sources: string[] = [];
  for (const module of modules) {
    // The pattern below also matches imports in the text of a fixture.
    if (!existsSync(module)) continue;
    const source = read(module);
    sources.push(source);
    for (const [, path = ""] of source.matchAll(/ from "([^"]+)";$/gm)) {
      if (path.startsWith(".") && !path.includes("/src/")) modules.add(resolve(dirname(module), path));
      if (path.startsWith("@quorate/testkit/"))
        modules.add(resolve(root, `${path.replace("@quorate", "verification")}.ts`));
    }
  }
  return sources;
}

/** Whether a test file, or test code that it imports, reads one of {@link drillVariables}. */
export function hasDrills(file: string): boolean {
  return sourcesOf(file).some((source) => Object.keys(drillVariables).some((name) => source.includes(name)));
}

/**
 * Groups files into batches that share a process, because loading the packages and optimizing their code takes longer than most files'
 * tests. A batch has files of one folder, or of the simulated packages, and lasts at most about a third of the run.
 * @param jobs the number of processes that run at once
 * @returns the batches in starting order: the longest first, so that no long one runs alone at the end
 */
export function batchesOf(files: readonly string[], jobs: number, times = recordedTimes()): string[][] {
  const secondsOf = (batch: readonly string[]): number =>
    batch.reduce((sum, file) => sum + (times[file]?.[0] ?? unknownSeconds), 0);
  const longestFirst = (one: readonly string[], other: readonly string[]): number =>
    secondsOf(other) - secondsOf(one);
  const secondsMax = Math.max(2 * unknownSeconds, secondsOf(files) / jobs / 3);
  const groups = Map.groupBy(files, (file) => {
    if (ownProcessPattern.test(read(file))) return file;
    const folder = file.split("/", 2).join("/");
    return simulatedFolders.includes(folder) ? "simulated" : folder;
  });
  const batches = [...groups.values()].flatMap((group) => {
    const parts = Array.from({ length: Math.ceil(secondsOf(group) / secondsMax) || 1 }, (): string[] => []);
    for (const file of group.toSorted((one, other) => longestFirst([one], [other])))
      parts.toSorted(longestFirst).at(-1)?.push(file);
    return parts.filter((part) => part.length > 0).map((part) => part.toSorted());
  });
  return batches.toSorted(longestFirst);
}
