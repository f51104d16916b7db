/**
 * What 1,000 and 10,000 stored schedules cost three `join()` replicas: to store, to keep while idle, and to run at one time.
 */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "@quorate/testkit";
import { ReplicaGroup } from "./replica-group.ts";
import { reportAt } from "./schedules.ts";

/** The compiler and the collector go on working for a while after a load. */
const settleMs = 15_000;
const idleMs = 30_000;

/** Prints one table. A cluster whose handler has no schedules runs at the same time, and its idle cost is subtracted. */
export async function measureStoredSchedules(scratch: string, size: number): Promise<void> {
  const head =
    "storing, elapsed / CPU time | idle CPU time added | heap added | all due: started | latest start | CPU time";
  console.log(`\n| stored schedules | ${head} |\n|${"---|".repeat(7)}`);
  await using empty = await start(join(scratch, "stored-0"));
  for (const count of [1_000 * size, 10_000 * size]) {
    await using group = await start(join(scratch, `stored-${count}`));
    const [writer] = await group.ordered("last");
    await reportAt(group, 0);
    const storingMs = (await writer?.call("storeSchedules", count, "0 2 1 1 *")) ?? 0;
    const stored = await reportAt(group, 0);
    const [emptyHeap = 0, heap = 0] = await Promise.all([empty, group].map(heapOf));
    await sleep(settleMs);
    const idleOf = async (each: ReplicaGroup): Promise<number> => {
      await reportAt(each, 0);
      return (100 * (await reportAt(each, Date.now() + idleMs)).cpuMs) / idleMs / each.replicas.length;
    };
    const [emptyPercent = 0, percent = 0] = await Promise.all([empty, group].map(idleOf));
    const dueMs = Date.now() + 2 * storingMs + 3_000;
    await writer?.call("storeSchedules", count, `@at ${new Date(dueMs).toISOString()}`);
    await reportAt(group, dueMs - 500);
    const latenessMs: number[] = [];
    let cpuMs = 0;
    const collect = async (): Promise<number> => {
      const report = await reportAt(group, Date.now() + 1_000);
      cpuMs += report.cpuMs;
      return latenessMs.push(...report.latenessMs);
    };
    await until(async () => (await collect()) >= count);
    await collect();
    const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
    const cells = [
      count.toLocaleString("en"),
      `${seconds(storingMs)} / ${seconds(stored.cpuMs)}`,
      `${(percent - emptyPercent).toFixed(2)} % of a core`,
      `${((heap - emptyHeap) / 2 ** 20).toFixed(1)} MiB`,
      ...[latenessMs.length.toLocaleString("en"), seconds(Math.max(...latenessMs)), seconds(cpuMs)],
    ];
    console.log(`| ${cells.join(" | ")} |`);
  }
}

async function start(folder: string): Promise<ReplicaGroup> {
  mkdirSync(folder);
  const group = await ReplicaGroup.embedded(folder);
  await Promise.all(group.replicas.map((replica) => replica.call("handleSchedules")));
  return group;
}

async function heapOf({ replicas }: ReplicaGroup): Promise<number> {
  return Math.max(...(await Promise.all(replicas.map((replica) => replica.call("liveBytes")))));
}
