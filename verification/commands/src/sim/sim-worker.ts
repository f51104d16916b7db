/**
 * A worker process of a campaign: runs the seeds that it receives, one at a time, and reports each result.
 *
 * It uses its parent's IPC channel, and exits when that closes. It ignores Ctrl-C, which the parent handles.
 */

import { flushCompileCache } from "node:module";
import { errorMessage } from "@quorate/foundation";
import { type CampaignOptions, type CampaignRun, RunRecordStore, recordOf, runSeed } from "@quorate/sim";
import { loadExperiment, makeCampaignOptions, UnhandledRejections } from "./experiment.ts";
import type { LineCoverage } from "./line-coverage/source-lines.ts";
import { countsLines, type SimOptions } from "./sim-options.ts";

/** Messages to a worker: first the campaign's settings, then seeds, and at last perhaps a request for its line coverage. */
export type ToWorker =
  | { readonly kind: "setup"; readonly options: SimOptions }
  | { readonly kind: "seeds"; readonly seeds: readonly SeedTask[] }
  | { readonly kind: "coverage" };

/** A seed to run, and its flavour unless the seed determines that. */
export type SeedTask = { readonly seed: number; readonly flavour: string | null };

/** Messages from a worker: that it is ready, the result of each run, its line coverage, or a fatal error that no seed caused. */
export type FromWorker =
  | { readonly kind: "ready" }
  | { readonly kind: "run"; readonly run: CampaignRun; readonly cpuSeconds: number }
  | { readonly kind: "coverage"; readonly coverage: LineCoverage }
  | { readonly kind: "failed"; readonly text: string };

const tasks: SeedTask[] = [];
const rejections = new UnhandledRejections();
const recordStore = new RunRecordStore();
let campaign: CampaignOptions | null = null;
let isBusy = false;

const loadRecorder = () => import("./line-coverage/coverage-recorder.ts");

function send(message: FromWorker): void {
  // Without a parent the message is dropped, and `disconnect` exits this process.
  if (process.connected) process.send?.(message);
}

async function take(message: ToWorker): Promise<void> {
  if (message.kind === "setup") {
    const { options } = message;
    const experiment = await loadExperiment(options);
    campaign = makeCampaignOptions({ options, experiment, takeStrays: rejections.take });
    if (countsLines(options)) {
      // Every campaign loads the same modules, so that their results can be compared.
      await import("@quorate/stack-sim");
      await (await loadRecorder()).endLoading();
    }
    // Node would write the cache on exit, but workers are killed.
    flushCompileCache();
    send({ kind: "ready" });
    return;
  }
  if (message.kind === "coverage") {
    tasks.length = 0;
    send({ kind: "coverage", coverage: await (await loadRecorder()).takeCoverage() });
    return;
  }
  tasks.push(...message.seeds);
  if (isBusy || campaign === null) return;
  isBusy = true;
  for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) {
    const run = withoutTimeline(await runSeed(task.seed, campaign, task.flavour ?? undefined));
    const { user, system } = process.cpuUsage();
    send({ kind: "run", run, cpuSeconds: (user + system) / 1e6 });
  }
  isBusy = false;
}

/** Drops the timeline of a run that no report will draw. */
function withoutTimeline(run: CampaignRun): CampaignRun {
  if (run.measurement === null) return run;
  recordStore.add(recordOf(run, { replay: "" }));
  return { ...run, measurement: recordStore.records.at(-1)?.measurement ?? null };
}

function fail(error: unknown): void {
  send({ kind: "failed", text: errorMessage(error) });
}

process.on("SIGINT", () => undefined);
process.on("disconnect", () => process.exit(0));
process.on("message", (message: ToWorker) => {
  take(message).catch(fail);
});
