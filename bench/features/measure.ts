/**
 * Runs a load on the three processes of one system, and measures it from outside.
 */

import { randomUUID } from "node:crypto";
import { Agent, get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "@quorate/testkit";
import type { ReplicaProcess } from "../coordination/replica-group.ts";
import { settle, startCpuTimer } from "../etcd/cpu-time.ts";
import { callMany, itemOf, type Load, type Plan } from "./load.ts";
import type { Sample, SystemName } from "./report.ts";

/** Three replicas, or three clients of the `servers`. */
export type System = {
  readonly name: SystemName;
  readonly replicas: readonly ReplicaProcess[];
  readonly servers: readonly { readonly pid: number | null }[];
  readonly folder: string;
  /** A free port for each replica. */
  readonly ports: readonly number[];
};

type Sizes = Pick<Plan, "calls" | "items">;
type Usage = { readonly cpuUs: number; readonly entries: number | null; readonly addedBytes: number };

/** Followers apply and commit after the response, and that work belongs to the load. */
const settleMs = 100;
const warmUpShare = 0.2;

function sizesOf(load: Load, scale: number, share: number): Sizes {
  const items = (load.items?.[0] ?? 0) * scale * (load.hasFixedItems ? 1 : share);
  return {
    calls: load.measuresMemory ? load.calls : 3 * Math.ceil((load.calls * scale * share) / 3),
    items: Math.max(1, Math.round(items)),
  };
}

/** Resolves to the status codes. */
async function sendRequests(
  ports: readonly number[],
  callers: number,
  { calls, items }: Sizes,
): Promise<unknown[]> {
  const agent = new Agent({ keepAlive: true });
  const send = (index: number): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const target = {
        agent,
        host: "127.0.0.1",
        port: ports[index % ports.length],
        path: `/${itemOf(index, items)}`,
      };
      get(target, (response) => response.resume().on("end", () => resolve(response.statusCode))).on(
        "error",
        reject,
      );
    });
  return callMany(calls, ports.length * callers, send).finally(() => agent.destroy());
}

/** Resolves to null if the system lacks the feature. */
async function runTrial(
  { replicas, servers, folder, ports }: System,
  load: Load,
  sizes: Sizes,
): Promise<Usage | null> {
  const onAll = <Result>(
    call: (replica: ReplicaProcess, index: number) => Promise<Result>,
  ): Promise<Result[]> => Promise.all(replicas.map(call));
  const logIndex = async (): Promise<number> =>
    Math.max(...(await onAll((one) => one.call("logIndex"))).map((index) => index ?? Number.NaN));
  const name = randomUUID().slice(0, 8);
  const prepared = await onAll((one, replica) =>
    one.call("prepareTrial", load.title, { ...sizes, name, replica, folder, port: ports[replica] as number }),
  );
  if (prepared.includes(false)) return null;
  const processes = { machines: [...replicas.map(({ process }) => process), ...servers] };
  await settle(processes);

  const firstIndex = await logIndex();
  const elapsedUs = startCpuTimer(processes);
  const statuses = load.servesHttp ? await sendRequests(ports, load.callers, sizes) : null;
  const addedBytes = statuses === null ? Math.max(...(await onAll((one) => one.call("runTrial")))) : 0;
  const isComplete = async (): Promise<boolean> => {
    await sleep(settleMs / 2);
    const counts = await onAll((one) => one.call("resultCount"));
    return counts.reduce((sum, count) => sum + count, statuses?.length ?? 0) >= sizes.calls;
  };
  await until(isComplete, () => `the results of "${load.title}"`);
  await sleep(settleMs / 2);
  const [cpuUs, entries] = [elapsedUs(), (await logIndex()) - firstIndex];

  const results = statuses ?? (await onAll((one) => one.call("trialResults"))).flat();
  await onAll((one) => one.call("checkTrial", results));
  await onAll((one) => one.call("closeTrial"));
  return { cpuUs, entries: load.hasOwnLog || Number.isNaN(entries) ? null : entries, addedBytes };
}

/** The load's rows: none if the system lacks the feature, and a second one for memory. */
export async function measureLoad(system: System, load: Load, scale: number): Promise<Sample[]> {
  if (load.needsQuorate && system.name === "Redis") return [];
  if (!load.measuresMemory) await runTrial(system, load, sizesOf(load, scale, warmUpShare));
  const sizes = sizesOf(load, scale, 1);
  const usage = await runTrial(system, load, sizes);
  if (usage === null) return [];
  const { title, items, callers } = load;
  const size = [
    ...(items ? [`${sizes.items.toLocaleString("en")} ${items[1]}`] : []),
    ...(load.isLocal || load.measuresMemory
      ? []
      : [`${callers} ${callers === 1 ? "caller" : "callers"} each`]),
  ].join(", ");
  const entries = usage.entries === null ? null : usage.entries / sizes.calls;
  const cpu: Sample = { title, size, cost: usage.cpuUs / sizes.calls, unit: "µs", entries };
  if (!load.measuresMemory) return [cpu];
  return [
    cpu,
    { title: `${title}, memory added`, size, cost: usage.addedBytes / 2 ** 20, unit: "MiB", entries: null },
  ];
}
