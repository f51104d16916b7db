/**
 * Competing CPU and memory load. It runs in threads of the lab, so that it cannot outlive the lab.
 */

import { Worker } from "node:worker_threads";

const busy = `const blocks = Array.from({ length: require("node:worker_threads").workerData }, () => new Uint8Array(2 ** 20));
for (let round = 0; ; round++) for (const block of blocks) block.fill(round);`;

/** Starts busy threads that each keep writing to the given amount of memory, and returns a function that stops them. */
export function beginStress(threads: number, mebibytes: number): () => Promise<unknown> {
  const workers = Array.from(
    { length: threads },
    () => new Worker(busy, { eval: true, workerData: mebibytes, execArgv: [] }),
  );
  return () => Promise.all(workers.map((worker) => worker.terminate()));
}
