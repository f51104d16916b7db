/**
 * The CPU time and memory of calls, of idle keys, and of more keys or processes.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { until } from "@quorate/testkit";
import { anonymousMiB, settle, startCpuTimer } from "../etcd/cpu-time.ts";
import { type Fleet, type Replica, startProcess } from "./fleet.ts";
import { keyOfEachShard } from "./moves.ts";

const mean = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value) / values.length;

/** Warms the fleet up, and returns the function that measures one round. */
export async function prepareCalls(fleet: Fleet): Promise<() => Promise<Record<string, number>>> {
  const [keys = []] = await fleet.spread(keyOfEachShard());
  const cpuUsOf = async (caller: Replica, inFlight: number, times: number): Promise<number> => {
    const elapsedUs = startCpuTimer(fleet);
    await caller.call("callEach", keys.slice(0, inFlight), times);
    return elapsedUs() / (inFlight * times);
  };
  const measure = async () => ({
    "local call, 64 in flight: CPU time, µs": await cpuUsOf(fleet.at(0), 64, 1_000),
    "remote call, 64 in flight: CPU time, µs": await cpuUsOf(fleet.at(1), 64, 250),
    "remote call, one at a time: CPU time, µs": await cpuUsOf(fleet.at(1), 1, 1_000),
  });
  await measure();
  return measure;
}

/** Resolves when the processes have equal shares of the listed keys. */
function balanced(processes: readonly Replica[], keyCount: number): Promise<boolean> {
  return until(async () => {
    await sleep(100);
    const counts = (await Promise.all(processes.map((one) => one.call("listed")))).flat();
    return (
      counts.reduce((sum, count) => sum + count) === keyCount &&
      Math.max(...counts) - Math.min(...counts) <= 1
    );
  });
}

/** What 4,096 listed keys add to each replica, beside a fleet that has no shards and runs at the same time. */
export async function measureIdle(fleet: Fleet, bare: Fleet) {
  const [keyCount, quietMs, idleMs] = [4_096, 45_000, 30_000];
  await Promise.all(fleet.replicas.map((replica) => replica.call("list", "pollers", keyCount, null)));
  await balanced(fleet.replicas, keyCount);
  // V8 shrinks its heaps, and the processes report that they have settled.
  await sleep(quietMs);
  const [elapsedUs, bareUs] = [startCpuTimer(fleet), startCpuTimer(bare)];
  await sleep(idleMs);
  const percent = (timeUs: number): number => timeUs / 3 / (10 * idleMs);
  const liveMiB = async ({ replicas }: Fleet) =>
    mean(await Promise.all(replicas.map((one) => one.call("liveMiB"))));
  return {
    "idle replica without shards: % of a core": percent(bareUs()),
    "4,096 idle keys add: % of a core": percent(elapsedUs() - bareUs()),
    "4,096 idle keys add: anonymous memory, MiB": mean(anonymousMiB(fleet)) - mean(anonymousMiB(bare)),
    "4,096 idle keys add: the application's live heap, MiB": (await liveMiB(fleet)) - (await liveMiB(bare)),
  };
}

/** Clients in one further process stand for the processes. CPU time covers it and the three members. */
export async function measureGrowth(fleet: Fleet, round: number) {
  const clients = startProcess();
  await using _ = clients.process;
  await clients.call("connect", fleet.endpoints, 30);
  const all = { machines: [...fleet.machines, { pid: clients.process.child.pid ?? null }] };
  const results: Record<string, number> = {};
  // The first is a warm-up.
  for (const [step, [keyCount, count]] of (
    [
      [1_000, 3],
      [400, 3],
      [4_000, 3],
      [400, 30],
    ] as const
  ).entries()) {
    const measure = async (title: string, work: () => Promise<unknown>): Promise<void> => {
      await settle(all);
      const elapsedUs = startCpuTimer(all);
      await work();
      await balanced([clients], keyCount);
      if (step > 0)
        results[`${keyCount} keys, ${count} processes, ${title}: CPU time, ms`] = elapsedUs() / 1_000;
    };
    await measure("start", () => clients.call("list", `growth-${round}-${step}`, keyCount, count));
    if (step > 0) await measure("5 s idle", () => sleep(5_000));
    await measure("one leaves", () => clients.call("unlist", 1));
    await clients.call("unlist", count);
  }
  return results;
}
