/**
 * Runs a package's own tests on a mutant: only the test files that cover the changed code, fastest first, until one fails.
 *
 * Coverage is measured by V8 in one run of each test file, and cached until the package's code or tests change.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, globSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type Mutant, mutate } from "./mutant.ts";
import type { ScratchCopy } from "./scratch-copy.ts";

/** `[start, end)` in characters. */
type Stretch = readonly [start: number, end: number];

type TestFile = {
  /** From the root, as all paths here. */
  readonly path: string;
  readonly tookMs: number;
  /** By source file: what was run of it. */
  readonly touched: Readonly<Record<string, readonly Stretch[]>>;
};

/** What the tests say about a bug. */
export type TestVerdict = {
  /** The first test that failed; null: none did. */
  readonly killedBy: string | null;
  /** Test files that touch its place. */
  readonly files: number;
};

/** What came of one process. */
type TestRun = { readonly failed: string | null; readonly tookMs: number };

/** They wait for the real clock, other programs or a browser. */
const outsidePattern = /"node:(?:child_process|net|http|worker_threads)"/;
const firstFiles = 5;
/** A test file that takes longer is not asked. */
const slowMs = 30_000;
/** A run may take so many times as long as without a bug, and as much more: others may need the machine as well. */
const patience = 8;
const patienceMs = 15_000;

/** The tests of one package in a scratch copy that has them. */
export class PackageTests {
  private readonly scratch: ScratchCopy;
  private readonly files: readonly TestFile[];

  private constructor(scratch: ScratchCopy, files: readonly TestFile[]) {
    this.scratch = scratch;
    this.files = files;
  }

  /** Runs each test file once, unless that is remembered. One that fails without a bug touches nothing. */
  static async measured(scratch: ScratchCopy, name: string): Promise<PackageTests> {
    const { directory } = scratch;
    const folder = `packages/${name}`;
    const all = globSync(`${folder}/{src,test}/**/*.ts`, { cwd: directory }).toSorted();
    const hash = createHash("sha256");
    for (const path of all) hash.update(path).update(readFileSync(join(directory, path)));
    const memory = join(tmpdir(), `quorate-touched-${hash.digest("hex").slice(0, 16)}.json`);
    const files = existsSync(memory) ? (JSON.parse(readFileSync(memory, "utf8")) as TestFile[]) : [];
    const known = new Set(files.map(({ path }) => path));
    for (const path of all) {
      if (!path.endsWith(".test.ts") || known.has(path) || reachesOutside(join(directory, path))) continue;
      const counts = mkdtempSync(join(tmpdir(), "quorate-counts-"));
      const { failed, tookMs } = await runTests(scratch, [path], slowMs, counts);
      const touched = failed === null ? readCounts(counts, directory, `${folder}/src/`) : {};
      rmSync(counts, { recursive: true });
      files.push({ path, tookMs, touched });
      // After each: whoever is interrupted goes on there.
      writeFileSync(memory, JSON.stringify(files));
    }
    return new PackageTests(scratch, files);
  }

  /** Lets the tests look for a bug. @throws MutantError */
  async judge(mutant: Mutant): Promise<TestVerdict> {
    const { file } = mutant;
    const place = placeOf(mutant, readFileSync(join(this.scratch.directory, file), "utf8"));
    const touching = this.files
      .filter(({ touched }) => touched[file]?.some(([start, end]) => start <= place && place < end) === true)
      .toSorted((one, other) => one.tookMs - other.tookMs);
    if (touching.length === 0) return { killedBy: null, files: 0 };
    const restore = this.scratch.change(file, (text) => mutate(mutant, text));
    try {
      // Most bugs are found by the first few: to load the others would take longer than to run these.
      for (const portion of [touching.slice(0, firstFiles), touching.slice(firstFiles)]) {
        if (portion.length === 0) break;
        const usualMs = portion.reduce((sum, { tookMs }) => sum + tookMs, 0);
        const paths = portion.map(({ path }) => path);
        const { failed } = await runTests(this.scratch, paths, patience * usualMs + patienceMs);
        if (failed !== null) return { killedBy: failed, files: touching.length };
      }
      return { killedBy: null, files: touching.length };
    } finally {
      restore();
    }
  }
}

/** Where a bug begins: what it has in common with the original does not count. */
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
  { directory }: ScratchCopy,
  paths: readonly string[],
  limitMs: number,
  counts?: string,
): Promise<TestRun> {
  const main = join(directory, "tests.mjs");
  writeFileSync(main, moduleOf(paths.map((path) => pathToFileURL(join(directory, path)).href)));
  const beganMs = performance.now();
  const child = spawn(process.execPath, ["--test-reporter=tap", main], {
    cwd: directory,
    stdio: ["ignore", "pipe", "ignore"],
    env: {
      ...process.env,
      // What was compiled before is not counted exactly.
      ...(counts === undefined
        ? { NODE_COMPILE_CACHE: join(directory, "compiled") }
        : { NODE_DISABLE_COMPILE_CACHE: "1", NODE_V8_COVERAGE: counts }),
    },
  });
  return new Promise((resolve) => {
    let failed: string | null = null;
    const end = (text: string): void => {
      failed ??= text;
      child.kill("SIGKILL");
    };
    const timer = setTimeout(() => end("(the tests do not finish)"), limitMs);
    watchLines(child, (line) => {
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

function watchLines({ stdout }: ChildProcess, look: (line: string) => void): void {
  let rest = "";
  stdout?.setEncoding("utf8").on("data", (text: string) => {
    const lines = (rest + text).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) look(line);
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

/** What the engine counted, of the source files whose paths begin with `prefix`. */
function readCounts(folder: string, directory: string, prefix: string): TestFile["touched"] {
  const touched: Record<string, readonly Stretch[]> = {};
  for (const name of readdirSync(folder)) {
    const { result } = JSON.parse(readFileSync(join(folder, name), "utf8")) as Report;
    for (const { url, functions } of result) {
      if (!url.startsWith("file:")) continue;
      const path = fileURLToPath(url).slice(directory.length + 1);
      if (path.startsWith(prefix)) touched[path] = stretchesOf(functions.flatMap(({ ranges }) => ranges));
    }
  }
  return touched;
}

/** Ranges lie within each other, and the innermost is right. */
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
