/**
 * The harness of the fuzz tests, which are the files named `fuzz.test.ts` or `*-fuzz.test.ts`. See "Fuzzing" in CONTRIBUTING.md.
 *
 * A case depends only on its seed. It passes if it returns, or throws one of the target's typed errors. Any other error, a large
 * allocation or a case that does not end is a failure, which is reported with the command that replays it.
 */

import { type TestContext, test } from "node:test";
import { Worker } from "node:worker_threads";
import { Mutator } from "./mutator.ts";

/** Runs one case: builds a valid input, mutates it, and gives it to the parser. */
export type FuzzCase = (mutator: Mutator) => void | Promise<void>;

/** What a target declares. */
export type FuzzOptions = {
  /** Cases in `npm test`. */
  readonly cases: number;
  /** Errors by which the parser rejects an input. */
  readonly rejections?: readonly (abstract new (
    ...args: never
  ) => Error)[];
  /** Whether cases share a server, so that a failure may depend on the cases before it. */
  readonly isStateful?: boolean;
};

/** No input is longer than a few megabytes, so more memory than this for one case was allocated by a length field. */
const allocationBytesMax = 96 * 1024 * 1024;
/** Cases take milliseconds. */
const hangMs = 30_000;

/** A test's timeout cannot interrupt an endless loop, so another thread watches the seed. */
const watchdog = `
  const { current, hangMs, replay } = require("node:worker_threads").workerData;
  let [last, stalledMs] = [-1, 0];
  setInterval(() => {
    const seed = Atomics.load(current, 0);
    stalledMs = seed === last ? stalledMs + 1000 : 0;
    if (stalledMs >= hangMs) {
      require("node:fs").writeSync(2, "A case does not end. " + replay + seed + "\\n");
      process.kill(process.pid, "SIGKILL");
    }
    last = seed;
  }, 1000);`;

/** Declares a fuzz test. `prepare` runs once and returns the function that runs a case. */
export function fuzz(
  name: string,
  { cases, rejections = [], isStateful = false }: FuzzOptions,
  prepare: (t: TestContext) => FuzzCase | Promise<FuzzCase>,
): void {
  const {
    QUORATE_FUZZ_TARGET: chosen,
    QUORATE_FUZZ_SEED,
    QUORATE_FUZZ_LAST,
    QUORATE_FUZZ_SECONDS,
  } = process.env;
  if (chosen !== undefined && chosen !== name) return;
  const first = Number(QUORATE_FUZZ_SEED ?? 1);
  const durationMs = Number(QUORATE_FUZZ_SECONDS ?? 0) * 1000;
  const last = Number(QUORATE_FUZZ_LAST ?? (durationMs > 0 ? 2 ** 32 - 1 : first + cases - 1));
  const replay = `Replay: npm run fuzz -- --target ${name} --seeds ${isStateful ? `${first}..` : ""}`;

  test(`fuzz ${name}`, {
    timeout: QUORATE_FUZZ_SEED === undefined ? 4 * hangMs : Number.POSITIVE_INFINITY,
  }, async (t) => {
    const runCase = await prepare(t);
    const current = new Uint32Array(new SharedArrayBuffer(4));
    const watcher = new Worker(watchdog, {
      eval: true,
      execArgv: [],
      workerData: { current, hangMs, replay },
    });
    const onCrash = (): void => console.error(`An uncaught exception. ${replay}${current[0]}`);
    process.on("uncaughtExceptionMonitor", onCrash);
    const endMs = durationMs > 0 ? performance.now() + durationMs : Number.POSITIVE_INFINITY;
    let seed = first;
    let rejected = 0;
    try {
      for (; seed <= last && performance.now() < endMs && !t.signal.aborted; seed++) {
        Atomics.store(current, 0, seed);
        if (await isRejected(runCase, seed, rejections)) rejected++;
      }
    } catch (cause) {
      throw new Error(`${String(cause).slice(0, 500)}\n${replay}${seed}`, { cause });
    } finally {
      process.off("uncaughtExceptionMonitor", onCrash);
      await watcher.terminate();
    }
    const count = seed - first;
    t.diagnostic(
      `seeds ${first}..${seed - 1}: ${count} cases${rejections.length > 0 ? `, ${rejected} rejected` : ""}`,
    );
    if (count >= cases && rejected === count)
      throw new Error("every input was rejected: the target builds no valid one");
  });
}

async function isRejected(
  runCase: FuzzCase,
  seed: number,
  rejections: NonNullable<FuzzOptions["rejections"]>,
): Promise<boolean> {
  const before = process.memoryUsage().arrayBuffers;
  let wasRejected = false;
  try {
    await runCase(new Mutator(seed));
  } catch (error) {
    if (!rejections.some((type) => error instanceof type)) throw error;
    wasRejected = true;
  }
  const allocated = process.memoryUsage().arrayBuffers - before;
  if (allocated > allocationBytesMax) throw new Error(`the case allocated ${allocated} bytes`);
  return wasRejected;
}
