/**
 * Runs the test files that cover a mutant's code, from any package, until one fails.
 *
 * V8 measures each file's coverage once. The result is cached until that file changes. For a source that has changed since, every file
 * that ran any part of it counts.
 */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { placeholderPrefix } from "../../scripts/run-test-files.ts";
import { batchesOf, testsAt } from "../../scripts/test-selection.ts";
import { type Mutant, mutantFlag, root } from "./mutant.ts";

/** `[start, end)` in characters. */
export type Stretch = readonly [start: number, end: number];

/** What one test file took, and the executed ranges of each source. All paths here are relative to the repository's root. */
export type Coverage = {
  readonly cpuMs: number;
  readonly touched: Readonly<Record<string, readonly Stretch[]>>;
};

/** `hashes` identifies the sources as they were measured. */
type TestFile = Coverage & { readonly path: string; readonly hashes: Readonly<Record<string, string>> };

/** The result of the tests on a mutant. */
export type TestVerdict = {
  /** The file and the test that failed; null if none did. */
  readonly killedBy: string | null;
  /** The number of test files that cover the mutated code. */
  readonly files: number;
};

/** The first failure in the file at `index`. */
type Failure = { readonly index: number; readonly name: string };

/** The other integration tests run the product in child processes, which load no mutant. */
const foldersDefault = [
  "packages",
  "verification",
  "tests/archive",
  "tests/client",
  "tests/machine-member",
  "tests/member",
  "tests/server",
  "tests/sim/regressions.test.ts",
];
const cacheFolder = join(root, "node_modules/.cache/quorate/coverage");
/** The number of test files in one process. */
const batchFiles = 12;
/** A process that reports no test for this long hangs. It is the default timeout of a test. */
const silenceMsMax = 180_000;

const read = (path: string): string => readFileSync(join(root, path), "utf8");
const hashOf = (path: string): string =>
  createHash("sha256").update(path).update(read(path)).digest("hex").slice(0, 16);

/** Test files and their coverage. */
export class CoveringTests {
  private readonly files: readonly TestFile[];

  private constructor(files: readonly TestFile[]) {
    this.files = files;
  }

  /** Runs the test files whose coverage is not cached. One that fails on the unchanged code is reported and left out. */
  static async measured(jobs: number, folders: readonly string[] = foldersDefault): Promise<CoveringTests> {
    const method = hashOf("tests/mutation/test-process.ts");
    const cacheOf = (path: string): string => join(cacheFolder, `${method}-${hashOf(path)}`);
    const paths = folders.flatMap(testsAt);
    const batches = batchesOf(
      paths.filter((path) => !existsSync(cacheOf(path))),
      jobs,
    ).values();
    mkdirSync(cacheFolder, { recursive: true });
    const work = async (job: number): Promise<void> => {
      const output = join(cacheFolder, `${process.pid}-${job}.jsonl`);
      for (const batch of batches)
        while (batch.length > 0) {
          writeFileSync(output, "");
          // Cached code has no block counters.
          const failure = await runTests(batch, [], {
            NODE_DISABLE_COMPILE_CACHE: "1",
            QUORATE_COVERAGE_FILE: output,
          });
          const lines = readFileSync(output, "utf8").split("\n");
          rmSync(output);
          for (const [index, path] of batch.splice(0, failure?.index ?? batch.length).entries()) {
            const coverage = JSON.parse(lines[index] ?? "") as Coverage;
            const hashes = Object.fromEntries(
              Object.keys(coverage.touched).map((source) => [source, hashOf(source)]),
            );
            writeFileSync(cacheOf(path), JSON.stringify({ ...coverage, path, hashes }));
          }
          if (failure !== null)
            process.stderr.write(`THE UNCHANGED CODE FAILS ${batch.shift()}: ${failure.name}\n`);
        }
    };
    await Promise.all(Array.from({ length: jobs }, (_, job) => work(job)));
    return new CoveringTests(
      paths
        .filter((path) => existsSync(cacheOf(path)))
        .map((path) => JSON.parse(readFileSync(cacheOf(path), "utf8")) as TestFile),
    );
  }

  /**
   * Runs the covering files that usually take `cpuSeconds` together. A failure counts if the file fails again by itself, because a busy
   * machine can fail a test too.
   * @throws MutantError
   */
  async judge(mutant: Mutant, cpuSeconds: number): Promise<TestVerdict> {
    const covering = this.covering(mutant);
    let leftMs = 1000 * cpuSeconds;
    const queue = covering.filter(({ cpuMs }) => (leftMs -= cpuMs) + cpuMs > 0);
    const run = (files: readonly TestFile[]): Promise<Failure | null> => {
      // The limit ends a mutant that loops forever.
      const secondsMax = files.reduce((sum, { cpuMs }) => sum + cpuMs / 500, 20);
      const env = { NODE_COMPILE_CACHE: join(cacheFolder, "compiled") };
      return runTests(
        files.map(({ path }) => path),
        [mutantFlag(mutant, secondsMax)],
        env,
      );
    };
    while (queue.length > 0) {
      const failure = await run(queue.slice(0, batchFiles));
      const suspect = queue.splice(0, failure === null ? batchFiles : failure.index + 1).slice(-1);
      if (failure !== null && (await run(suspect)) !== null)
        return { killedBy: `${suspect[0]?.path}: ${failure.name}`, files: covering.length };
    }
    return { killedBy: null, files: covering.length };
  }

  /** In running order: a file comes early if it is cheap, covers much of the source, and is in the mutant's package. */
  private covering({ file, search, replace }: Mutant): TestFile[] {
    let common = 0;
    while (common < search.length - 1 && search[common] === replace[common]) common++;
    const [source, hash] = [read(file), hashOf(file)];
    const place = source.indexOf(search) + common;
    const isConstant = /^(?:export )?const /.test(source.slice(source.lastIndexOf("\n", place) + 1));
    const width = ({ touched }: TestFile): number =>
      (touched[file] ?? []).reduce((sum, [start, end]) => sum + end - start, 0);
    const isOwn = ({ path }: TestFile): boolean => path.split("/")[1] === file.split("/")[1];
    const cost = (one: TestFile): number => one.cpuMs / width(one) ** 2 / (isOwn(one) ? 10 : 1);
    return this.files
      .filter(({ touched, hashes }) =>
        touched[file]?.some(
          // The end counts, because a range ends at an operator whose right side is skipped.
          ([start, end]) => isConstant || hashes[file] !== hash || (start <= place && place <= end),
        ),
      )
      .toSorted((one, other) => cost(one) - cost(other));
  }
}

/** Runs test files in one process, and ends it and its children at the first failure. */
async function runTests(
  paths: readonly string[],
  nodeFlags: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<Failure | null> {
  const program = fileURLToPath(new URL("./test-process.ts", import.meta.url));
  const child = spawn(
    process.execPath,
    ["--test-reporter=tap", "--min-semi-space-size=64", ...nodeFlags, program, ...paths],
    {
      cwd: root,
      stdio: ["ignore", "pipe", "ignore"],
      env: { ...process.env, NODE_TEST_CONTEXT: undefined, ...env },
      detached: true,
    },
  );
  let index = 0;
  let failure: Failure | null = null;
  const fail = (name: string): void => {
    failure ??= { index: Math.min(index, paths.length - 1), name };
    try {
      if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
    } catch {
      // All of them have exited.
    }
  };
  const timer = setTimeout(() => fail("(the tests do not finish)"), silenceMsMax);
  createInterface(child.stdout).on("line", (line) => {
    const [, verdict, name = ""] = /^\s*(ok|not ok) \d+ - (.*)$/.exec(line) ?? [];
    if (verdict !== undefined) timer.refresh();
    if (verdict === "not ok") fail(name);
    else if (name.startsWith(`${placeholderPrefix}cleaning up`)) index++;
  });
  const [code, signal] = (await once(child, "close")) as [number | null, string | null];
  clearTimeout(timer);
  if (code !== 0) fail(signal === "SIGALRM" ? "(the tests do not finish)" : "(the tests crash)");
  return failure;
}
