/**
 * A light, constant write load in a worker thread. On request, it reports the longest gap between two acknowledged
 * writes since the previous request.
 */

import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { connect } from "@quorate/client";

const writers = 4;
const pauseMs = 5;

/** The statistics since the previous report. */
export type LoadReport = {
  readonly writes: number;
  readonly failed: number;
  readonly longestPauseMs: number;
};

/** The benchmark's handle on the load. */
export class LightLoad {
  private readonly worker: Worker;

  constructor(endpoints: readonly string[]) {
    this.worker = new Worker(new URL(import.meta.url), { workerData: endpoints });
  }

  /** What happened since the last report. */
  report(): Promise<LoadReport> {
    return new Promise((resolve, reject) => {
      this.worker.once("error", reject);
      this.worker.once("message", (report: LoadReport) => {
        this.worker.off("error", reject);
        resolve(report);
      });
      this.worker.postMessage("report", []);
    });
  }

  async stop(): Promise<void> {
    await this.worker.terminate();
  }
}

async function run(endpoints: readonly string[]): Promise<void> {
  const client = await connect({ endpoints });
  let lastMs = performance.now();
  let longestPauseMs = 0;
  let writes = 0;
  let failed = 0;
  const note = (): void => {
    const nowMs = performance.now();
    longestPauseMs = Math.max(longestPauseMs, nowMs - lastMs);
    lastMs = nowMs;
  };
  parentPort?.on("message", () => {
    longestPauseMs = Math.max(longestPauseMs, performance.now() - lastMs);
    parentPort?.postMessage({ writes, failed, longestPauseMs } satisfies LoadReport, []);
    longestPauseMs = 0;
    writes = 0;
    failed = 0;
  });
  const write = async (writer: number): Promise<never> => {
    for (;;) {
      try {
        await client.put(`load/${writer}`, String(writes));
        writes++;
        note();
      } catch {
        failed++;
      }
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  };
  await Promise.all(Array.from({ length: writers }, (_, writer) => write(writer)));
}

if (!isMainThread && Array.isArray(workerData)) await run(workerData);
