/**
 * Records scenarios. Each runs in a sandbox: network, mount and PID namespaces of its own, from which no packet, mount
 * or process can escape.
 */

import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { Subprocess } from "@quorate/testkit";
import { sandboxCommand, sandboxFailure } from "../sandbox.ts";
import { DrillCluster } from "./cluster.ts";
import type { Product } from "./products.ts";
import type { Scenario, Truth } from "./scenario.ts";

/** One scenario on one product, and the folder for its recording. */
export type Job = { readonly product: Product; readonly scenario: Scenario; readonly folder: string };

const attemptsMax = 3;
const scenarioMsMax = 180_000;
/** If the recorder stalls this long, the members may have stalled too. */
const stallMsMax = 500;
/** Clusters that start together stall each other, above all while they write their compile cache. */
const staggerMs = 5000;
const scratch = "/run/drill";
/** Why this machine cannot record; null if it can. */
export function sandboxObstacle(): string | null {
  const failure = sandboxFailure("nft add table ip probe");
  if (failure === null) return null;
  return `recording needs Linux with unshare, ip and nft, and root or user namespaces: ${failure}`;
}

/** Records the jobs, `parallel` at a time, and repeats those that fail. Resolves with whether all were recorded. */
export async function recordAll(jobs: readonly Job[], parallel: number): Promise<boolean> {
  const queue = jobs.values();
  let isComplete = true;
  const work = async (place: number): Promise<void> => {
    await sleep(place * staggerMs);
    for (const job of queue) {
      let failure: string | null = "";
      for (let attempt = 1; attempt <= attemptsMax && failure !== null; attempt++) {
        failure = await runSandbox(job);
        console.error(
          `${job.product.name} ${job.scenario.name}: ${failure === null ? "recorded" : `attempt ${attempt} failed: ${failure}`}`,
        );
      }
      isComplete &&= failure === null;
    }
  };
  await Promise.all(Array.from({ length: parallel }, (_, place) => work(place)));
  return isComplete;
}

async function runSandbox({ product, scenario, folder }: Job): Promise<string | null> {
  const entry = [process.execPath, join(import.meta.dirname, "main.ts"), "sandbox"];
  const child = new Subprocess([...sandboxCommand, ...entry, scenario.name, JSON.stringify(product), folder]);
  const timer = setTimeout(() => child.signal("SIGKILL"), scenarioMsMax);
  const { code, signal } = await child.ended;
  clearTimeout(timer);
  return code === 0 ? null : child.stderr.join("\n").trim() || `${signal ?? code}`;
}

/**
 * Runs one job, as the first process of its sandbox. The logs are copied before the members are stopped.
 * @throws Error if the scenario did not go as planned; then nothing is saved
 */
export async function recordInSandbox({ product, scenario, folder }: Job): Promise<void> {
  if (process.pid !== 1) throw new Error("the sandbox command is internal; use record");
  execFileSync("mount", ["-t", "tmpfs", "tmpfs", "/run"]);
  execFileSync("ip", ["link", "set", "lo", "up"]);
  mkdirSync(scratch);
  const cluster = await DrillCluster.create(product, scratch);
  const stalls = monitorEventLoopDelay();
  stalls.enable();
  try {
    const atFault = await scenario.run(cluster);
    const stallMs = Math.round(stalls.max / 1e6);
    if (stallMs > stallMsMax) throw new Error(`the machine stalled for ${stallMs} ms`);
    if (scenario.mayElect !== true && (await cluster.term()) > cluster.firstTerm)
      throw new Error("there was an unplanned election");
    const bystander = cluster.members.find((member) => member.exits > 0 && !atFault.includes(member));
    if (bystander !== undefined) throw new Error(`${bystander.name} exited unexpectedly`);
    save(cluster, folder, {
      description: scenario.description,
      rules: scenario.rules,
      consequences: scenario.consequences ?? [],
      atFault: atFault.map(({ name }) => name),
      members: cluster.members.map(({ name, ids, address, hostName }) => ({
        name,
        aliases: [...ids.flatMap((id) => [id.toString(16), id.toString()]), address, hostName],
      })),
      steps: cluster.steps,
    });
  } catch (error) {
    throw new Error([String(error), ...cluster.steps.slice(-5)].join("\n  "), { cause: error });
  } finally {
    await cluster.close();
  }
}

function save(cluster: DrillCluster, folder: string, truth: Truth): void {
  if (existsSync(join(folder, "truth.json"))) rmSync(folder, { recursive: true });
  mkdirSync(folder, { recursive: true });
  for (const { name, logPath } of cluster.members) copyFileSync(logPath, join(folder, `${name}.log`));
  writeFileSync(join(folder, "truth.json"), `${JSON.stringify(truth, null, 2)}\n`);
}
