/**
 * Runs a package's own tests on a mutant: only the test files that cover the changed code, fastest first, until one fails.
 *
 * Coverage is measured by V8 in one run of each test file, and cached until the package's code or tests change.
 */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, globSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type Mutant, mutantFlag, root } from "./mutant.ts";

/** `[start, end)` in characters. */
type Stretch = readonly [start: number, end: number];

type TestFile = {
  /** From the root, as all paths here. */
  readonly path: string;
  readonly tookMs: number;
  /** The executed ranges of each source file. */
  readonly touched: Readonly<Record<string, readonly Stretch[]>>;
};

/** The result of the tests on a mutant. */
export type TestVerdict = {
  /** The first test that failed; null: none did. */
  readonly killedBy: string | null;
  /** The number of test files that cover the mutated code. */
  readonly files: number;
};

/** The result of one test process. */
type TestRun = { readonly failed: string | null; readonly tookMs: number };

/** Tests that import these wait for the real clock, other programs or a browser. */
const outsidePattern = /"node:(?:child_process|net|http|worker_threads)"|\bSubprocess\b/;
const firstFiles = 5;
/** A test file that takes longer is skipped. */
const slowMs = 30_000;
/** The time limit is this multiple of the tests' usual duration, plus a margin. */
const patience = 8;
const patienceMs = 15_000;

/** The tests of one package. */
export class PackageTests {
  private readonly files: readonly TestFile[];

  private constructor(files: readonly TestFile[]) {
    this.files = files;
  }

  /** Runs each test file once, unless its coverage is cached. A file that fails on the unchanged code is ignored. */
  static async measured(name: string): Promise<PackageTests> {
    const folder = `packages/${name}`;
    const all = globSync(`${folder}/{src,test}/**/*.ts`, { cwd: root }).toSorted();
    const hash = createHash("sha256");
    for (const path of all) hash.update(path).update(readFileSync(join(root, path)));
    const memory = join(tmpdir(), `quorate-touched-${hash.digest("hex").slice(0, 16)}.json`);
    const files = existsSync(memory) ? (JSON.parse(readFileSync(memory, "utf8")) as TestFile[]) : [];
    const known = new Set(files.map(({ path }) => path));
    for (const path of all) {
      if (!path.endsWith(".test.ts") || known.has(path) || reachesOutside(join(root, path))) continue;
      const counts = mkdtempSync(join(tmpdir(), "quorate-counts-"));
      const { failed, tookMs } = await runTests([path], slowMs, [], counts);
      const touched = failed === null ? readCounts(counts, `${folder}/src/`) : {};
      rmSync(counts, { recursive: true });
      files.push({ path, tookMs, touched });
      // An interrupted measurement resumes here.
      writeFileSync(memory, JSON.stringify(files));
    }
    return new PackageTests(files);
  }

  /** Runs the covering tests on a mutant. @throws MutantError */
  async judge(mutant: Mutant): Promise<TestVerdict> {
    const { file } = mutant;
    const place = placeOf(mutant, readFileSync(join(root, file), "utf8"));
    const touching = this.files
      .filter(({ touched }) => touched[file]?.some(([start, end]) => start <= place && place < end) === true)
      .toSorted((one, other) => one.tookMs - other.tookMs);
    // The first few files kill most mutants, in less time than it takes to load the others.
    for (const portion of [touching.slice(0, firstFiles), touching.slice(firstFiles)]) {
      if (portion.length === 0) break;
      const usualMs = portion.reduce((sum, { tookMs }) => sum + tookMs, 0);
      const paths = portion.map(({ path }) => path);
      const { failed } = await runTests(paths, patience * usualMs + patienceMs, [mutantFlag(mutant)]);
      if (failed !== null) return { killedBy: failed, files: touching.length };
    }
    return { killedBy: null, files: touching.length };
  }
}

/** The offset of the first character that a mutant changes. */
function placeOf({ search, replace }: Mutant, source: string): number {
  let common = 0;
  while (common < search.length - 1 && search[common] === replace[common]) common++;
  return source.indexOf(search) + common;
}

/** Whether a test file, or what it imports from beside it, needs more than its own process. */
function reachesOutside(path: string): boolean {
  const text = readFileSync(path, "utf8");
  if (outsidePattern.test(text)) return true;
  return [...text.matchAll(/from "(\.\/[\w-]+\.ts)"/g)].some(([, other = ""]) =>
    outsidePattern.test(readFileSync(join(dirname(path), other), "utf8")),
  );
}

/** Runs test files in one process, one after the other, and ends it at the first test that fails. */
function runTests(
  paths: readonly string[],
  limitMs: number,
  nodeFlags: readonly string[],
  counts?: string,
): Promise<TestRun> {
  const main = moduleOf(paths.map((path) => pathToFileURL(join(root, path)).href));
  const beganMs = performance.now();
  const child = spawn(
    process.execPath,
    ["--test-reporter=tap", ...nodeFlags, "--input-type=module", "--eval", main],
    {
      cwd: root,
      stdio: ["ignore", "pipe", "ignore"],
      env: {
        ...process.env,
        NODE_TEST_CONTEXT: undefined,
        // Cached code has no block counters.
        ...(counts === undefined
          ? { NODE_COMPILE_CACHE: join(tmpdir(), "node-compile-cache") }
          : { NODE_DISABLE_COMPILE_CACHE: "1", NODE_V8_COVERAGE: counts }),
      },
    },
  );
  return new Promise((resolve) => {
    let failed: string | null = null;
    const end = (text: string): void => {
      failed ??= text;
      child.kill("SIGKILL");
    };
    const timer = setTimeout(() => end("(the tests do not finish)"), limitMs);
    createInterface(child.stdout).on("line", (line) => {
      const name = /^\s*not ok \d+ - (.*)$/.exec(line)?.[1];
      if (name !== undefined) end(name);
    });
    child.on("close", (code) => {
      clearTimeout(timer);
      if (code !== 0) failed ??= "(the tests cannot run)";
      resolve({ failed, tookMs: performance.now() - beganMs });
    });
  });
}

/** Node ends the run as soon as no test is left, so the first one lasts until all files are there. */
function moduleOf(urls: readonly string[]): string {
  return `import { test } from "node:test";
const loading = Promise.withResolvers();
test("test files are loaded", () => loading.promise);
try {
  for (const url of ${JSON.stringify(urls)}) await import(url);
  loading.resolve();
} catch (error) {
  loading.reject(error);
}
`;
}

type Counted = { readonly startOffset: number; readonly endOffset: number; readonly count: number };
type Report = {
  readonly result: readonly {
    readonly url: string;
    readonly functions: readonly { readonly ranges: readonly Counted[] }[];
  }[];
};

/** Reads V8's coverage of the source files whose paths begin with `prefix`. */
function readCounts(folder: string, prefix: string): TestFile["touched"] {
  const touched: Record<string, readonly Stretch[]> = {};
  for (const name of readdirSync(folder)) {
    const { result } = JSON.parse(readFileSync(join(folder, name), "utf8")) as Report;
    for (const { url, functions } of result) {
      if (!url.startsWith("file:")) continue;
      const path = fileURLToPath(url).slice(root.length + 1);
      if (path.startsWith(prefix)) touched[path] = stretchesOf(functions.flatMap(({ ranges }) => ranges));
    }
  }
  return touched;
}

/** Ranges are nested, and the innermost count applies. */
function stretchesOf(ranges: readonly Counted[]): readonly Stretch[] {
  const end = Math.max(0, ...ranges.map(({ endOffset }) => endOffset));
  const wasRun = new Uint8Array(end + 1);
  const sizeOf = ({ startOffset, endOffset }: Counted): number => endOffset - startOffset;
  for (const range of ranges.toSorted((one, other) => sizeOf(other) - sizeOf(one)))
    wasRun.fill(range.count > 0 ? 1 : 0, range.startOffset, range.endOffset);
  const stretches: Stretch[] = [];
  for (let start = wasRun.indexOf(1); start >= 0; ) {
    const stop = wasRun.indexOf(0, start);
    stretches.push([start, stop]);
    start = wasRun.indexOf(1, stop);
  }
  return stretches;
}
