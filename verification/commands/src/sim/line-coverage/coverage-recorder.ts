/**
 * Records the code that a worker executes. V8 counts blocks only in code that it compiles later, so workers preload this module with
 * `--import`. It needs the sources, and so works only in a checkout.
 */

import { globSync, readFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { stripTypeScriptTypes } from "node:module";
import { join, sep } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { type Block, classifyLines, type LineCoverage } from "./source-lines.ts";

const packages = join(fileURLToPath(import.meta.url), "../../../../../../packages");
/** Generated code, and code that runs in a browser. */
const notProduction = /^(?:etcd-api\/src\/gen|dashboard\/src\/page)\//;

const session = new Session();
session.connect();
await session.post("Profiler.enable");
await session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
let loading: ReadonlyMap<string, readonly Block[]> = new Map();

/** Attributes everything that has run so far to the loading of modules. */
export async function endLoading(): Promise<void> {
  loading = await takeBlocks();
}

/** The lines of all production files, including those that were never loaded. Call it once. */
export async function takeCoverage(): Promise<LineCoverage> {
  const running = await takeBlocks();
  const coverage: LineCoverage = new Map();
  for (const found of globSync("*/src/**/*.ts", { cwd: packages })) {
    const path = found.replaceAll(sep, "/");
    if (notProduction.test(path)) continue;
    const url = pathToFileURL(join(packages, path));
    const code = stripTypeScriptTypes(readFileSync(url, "utf8"));
    coverage.set(path, classifyLines(code, loading.get(url.href) ?? [], running.get(url.href) ?? []));
  }
  return coverage;
}

/** The counts since the last call, by the script's URL. */
async function takeBlocks(): Promise<ReadonlyMap<string, readonly Block[]>> {
  const { result } = await session.post("Profiler.takePreciseCoverage");
  return new Map(result.map(({ url, functions }) => [url, functions.flatMap(({ ranges }) => ranges)]));
}
