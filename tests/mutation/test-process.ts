/**
 * `node test-process.ts FILE…` runs test files in order. With QUORATE_COVERAGE_FILE, it appends a line of JSON to that file for each:
 * its CPU time, and the code that it executed in this thread.
 */

import { appendFileSync } from "node:fs";
import { type Profiler, Session } from "node:inspector/promises";
import { setImmediate } from "node:timers/promises";
import { runTestFiles } from "../../scripts/run-test-files.ts";
import type { Coverage, Stretch } from "./covering-tests.ts";

const packagesUrl = new URL("../../packages/", import.meta.url).href;
const files = process.argv.slice(2);
const output = process.env["QUORATE_COVERAGE_FILE"];

/** Ranges are nested, and the innermost count applies. A module's top level is left out, because every importer runs it. */
function stretchesOf({ functions }: Profiler.ScriptCoverage): Stretch[] {
  const ranges = functions.flatMap((one) => (one.ranges[0]?.startOffset === 0 ? [] : one.ranges));
  const wasRun = new Uint8Array(Math.max(0, ...ranges.map(({ endOffset }) => endOffset)) + 1);
  const sizeOf = ({ startOffset, endOffset }: Profiler.CoverageRange): number => endOffset - startOffset;
  for (const range of ranges.toSorted((one, other) => sizeOf(other) - sizeOf(one)))
    wasRun.fill(range.count > 0 ? 1 : 0, range.startOffset, range.endOffset);
  const stretches: Stretch[] = [];
  for (let start = wasRun.indexOf(1); start >= 0;) {
    const end = wasRun.indexOf(0, start);
    stretches.push([start, end]);
    start = wasRun.indexOf(1, end);
  }
  return stretches;
}

if (output !== undefined) {
  // Child processes are not measured, and would start too slowly without the cache.
  delete process.env["NODE_DISABLE_COMPILE_CACHE"];
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  const start = () => session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
  await start();
  let usage = process.cpuUsage();
  const record = async (): Promise<void> => {
    const { user, system } = process.cpuUsage(usage);
    const { result } = await session.post("Profiler.takePreciseCoverage");
    const touched = result
      .filter(({ url }) => url.startsWith(packagesUrl) && url.includes("/src/"))
      .map((script) => [script.url.replace(packagesUrl, "packages/"), stretchesOf(script)] as const)
      .filter(([, stretches]) => stretches.length > 0);
    const coverage: Coverage = { cpuMs: (user + system) / 1000, touched: Object.fromEntries(touched) };
    appendFileSync(output, `${JSON.stringify(coverage)}\n`);
    // Starting again discards optimized code. It counts no calls, so the next file's coverage would lack the busiest functions.
    await start();
    usage = process.cpuUsage();
  };
  const emitter: NodeJS.EventEmitter = process;
  emitter.on("test-file-finished", (pending: Promise<void>[]) => pending.push(record()));
}
const running = runTestFiles(files);
// Lets the reporter write. Synchronous tests would otherwise report nothing until all files have run, which looks like a hang.
process.getBuiltinModule("node:test").beforeEach(() => setImmediate());
await running;
