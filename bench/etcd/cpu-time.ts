/**
 * Reads the CPU time and memory of a cluster's members from `/proc`.
 */

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const tickUs = 10_000;

/** A testbed, or any other processes. */
type Processes = {
  readonly machines: readonly {
    readonly pid: number | null;
    readonly name?: string;
    readonly lastExit?: unknown;
  }[];
};

function ofMembers({ machines }: Processes, read: (folder: string) => number): number[] {
  return machines.map(({ name = "a process", pid, lastExit = "it has exited" }) => {
    if (pid === null) throw new Error(`${name} is not running: ${String(lastExit)}`);
    return read(`/proc/${pid}`);
  });
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** The user and system time of all members, including threads and children that have exited, in steps of 10 ms. */
export function cpuUs(cluster: Processes): number {
  const ticks = ofMembers(cluster, (folder) => {
    const text = readFileSync(`${folder}/stat`, "utf8");
    const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
    return sum(fields.slice(11, 15).map(Number));
  });
  return sum(ticks) * tickUs;
}

/** Exact, but without the threads that have exited. */
function liveThreadsUs(cluster: Processes): number {
  const readNs = (path: string): number => {
    try {
      return Number.parseInt(readFileSync(path, "utf8"), 10);
    } catch {
      return 0;
    }
  };
  const ofThreads = (folder: string): number =>
    sum(readdirSync(`${folder}/task`).map((thread) => readNs(`${folder}/task/${thread}/schedstat`)));
  return sum(ofMembers(cluster, ofThreads)) / 1000;
}

/** Returns a function that gives the members' CPU time since this call, in microseconds. */
export function startCpuTimer(cluster: Processes): () => number {
  const [coarseStartUs, exactStartUs] = [cpuUs(cluster), liveThreadsUs(cluster)];
  // User and system time are rounded separately.
  const roundingUsMax = 2 * tickUs * cluster.machines.length;
  return () => {
    const [coarseUs, exactUs] = [cpuUs(cluster) - coarseStartUs, liveThreadsUs(cluster) - exactStartUs];
    // A larger difference means that a thread has exited.
    return exactUs > 0 && Math.abs(coarseUs - exactUs) <= roundingUsMax ? exactUs : coarseUs;
  };
}

/** Each member's anonymous memory, which excludes mapped files. */
export function anonymousMiB(cluster: Processes): number[] {
  const readKiB = (folder: string): number =>
    Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`${folder}/status`, "utf8"))?.[1]);
  return ofMembers(cluster, readKiB).map((kiB) => kiB / 1024);
}

/** Waits until the members together use less than 15 % of a core, for half a minute at most. */
export async function settle(cluster: Processes): Promise<void> {
  const stepMs = 250;
  for (let leftMs = 30_000; leftMs > 0; leftMs -= stepMs) {
    const elapsedUs = startCpuTimer(cluster);
    await sleep(stepMs);
    if (elapsedUs() < 0.15 * 1000 * stepMs) return;
  }
}
