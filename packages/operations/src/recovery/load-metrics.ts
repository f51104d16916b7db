/**
 * Measures a cluster under write load, and compares the metrics with those of an earlier run.
 */

import { randomBytes } from "node:crypto";
import { toBytes } from "@quorate/client";
import { PutRequest } from "@quorate/etcd-api";
import { bodyOf, type ClusterAccess } from "../cluster-access.ts";
import { runLoad } from "./load-generator.ts";

const connectionsMax = 8;
/** Puts cycle through this many keys. */
const keysMax = 1000;

/** A write load. Only runs with the same load are comparable. */
export type LoadShape = {
  readonly seconds: number;
  readonly workers: number;
  readonly valueBytes: number;
};

/** The metrics of a run. */
export type LoadMetrics = {
  readonly writesPerSecond: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly errors: number;
  /** The largest resident memory of a member after the run. This and the CPU time are 0 if a member serves no metrics. */
  readonly memoryMiB: number;
  /** CPU time of all members together, per thousand writes. */
  readonly cpuMsPerThousand: number;
};

type Usage = { readonly memoryBytes: number; readonly cpuSeconds: number };

/** Loads the cluster with puts under a prefix; the keys are not deleted. */
export async function measureLoad(
  access: ClusterAccess,
  prefix: string,
  { seconds, workers, valueBytes }: LoadShape,
  { onSecond, signal }: { readonly onSecond: (passed: number) => void; readonly signal: AbortSignal },
): Promise<LoadMetrics> {
  const { endpoints } = access;
  const connections = await Promise.all(
    Array.from({ length: Math.min(workers, connectionsMax) }, () => access.connectTo(endpoints)),
  );
  const before = await readUsage(access, endpoints);
  const value = randomBytes(valueBytes);
  let next = 0;
  let shownSeconds = 0;
  const startMs = performance.now();
  const report = await runLoad({
    clients: connections,
    workers,
    ratePerSecond: Number.POSITIVE_INFINITY,
    durationMs: seconds * 1000,
    putsMax: Number.POSITIVE_INFINITY,
    makePut: () => PutRequest.create({ key: toBytes(`${prefix}load/${next++ % keysMax}`), value }),
    onPut() {
      const passed = Math.floor((performance.now() - startMs) / 1000);
      if (passed > shownSeconds) onSecond(passed);
      shownSeconds = passed;
    },
    signal,
  });
  await Promise.all(connections.map((connection) => connection.close()));
  const after = await readUsage(access, endpoints);
  const cpuSeconds = after.reduce(
    (sum, { cpuSeconds: used }, at) => sum + used - (before[at]?.cpuSeconds ?? 0),
    0,
  );
  const isMeasured = [...before, ...after].every(({ memoryBytes }) => memoryBytes > 0);
  return {
    writesPerSecond: report.putsPerSecond,
    medianMs: report.medianSeconds * 1000,
    p99Ms: report.p99Seconds * 1000,
    errors: [...report.errors.values()].reduce((sum, count) => sum + count, 0),
    memoryMiB: isMeasured ? Math.max(0, ...after.map(({ memoryBytes }) => memoryBytes)) / 2 ** 20 : 0,
    cpuMsPerThousand: isMeasured ? (cpuSeconds * 1e6) / Math.max(1, report.puts) : 0,
  };
}

/** The resource usage of each endpoint; zeros for one that serves no metrics. */
async function readUsage(access: ClusterAccess, endpoints: readonly string[]): Promise<readonly Usage[]> {
  const { readMetrics, sumOf } = await import("@quorate/doctor");
  return Promise.all(
    endpoints.map(async (endpoint): Promise<Usage> => {
      const page = await bodyOf(access, { endpoint, path: "/metrics" }).catch(() => new Uint8Array());
      const metrics = readMetrics(Buffer.from(page).toString());
      const total = (name: string): number => sumOf(metrics, name) ?? 0;
      return {
        memoryBytes: total("process_resident_memory_bytes"),
        cpuSeconds: total("process_cpu_seconds_total"),
      };
    }),
  );
}

/** A metric and the baseline's value, formatted with their unit. */
export type ComparedMetric = {
  readonly title: string;
  readonly now: string;
  /** Empty without a baseline. */
  readonly before: string;
  readonly isWorse: boolean;
};

type Measure = {
  readonly name: keyof LoadMetrics;
  readonly title: string;
  readonly unit: string;
  readonly isMoreBetter?: boolean;
  /** Smaller absolute differences are noise, whatever their percentage. */
  readonly least: number;
};

const measures: readonly Measure[] = [
  { name: "writesPerSecond", title: "writes per second", unit: "", isMoreBetter: true, least: 1 },
  { name: "medianMs", title: "write latency, median", unit: " ms", least: 1 },
  { name: "p99Ms", title: "write latency, p99", unit: " ms", least: 5 },
  { name: "errors", title: "failed writes", unit: "", least: 0 },
  { name: "memoryMiB", title: "memory of the largest member", unit: " MiB", least: 64 },
  {
    name: "cpuMsPerThousand",
    title: "CPU time per 1,000 writes, all members",
    unit: " ms",
    least: 5,
  },
];

/** Compares metrics with a baseline. A metric counts as worse if it regressed by more than `tolerance` percent. */
export function compareMetrics(
  now: LoadMetrics,
  before: LoadMetrics | null,
  tolerance: number,
): readonly ComparedMetric[] {
  return measures.map(({ name, title, unit, isMoreBetter = false, least }) => {
    const shown = (value: number): string => `${value >= 100 ? value.toFixed(0) : value.toFixed(1)}${unit}`;
    // A write that fails is a finding without a baseline too.
    const was = before?.[name] ?? (name === "errors" ? 0 : now[name]);
    const [better, worse] = isMoreBetter ? [now[name], was] : [was, now[name]];
    // A baseline of 0 means that the members served no metrics then.
    const isKnown = name === "errors" || was > 0;
    if ((name === "memoryMiB" || name === "cpuMsPerThousand") && now.memoryMiB === 0 && isKnown)
      return { title, now: "unknown: /metrics did not respond", before: shown(was), isWorse: true };
    const isWorse = isKnown && worse - better > least && worse > better * (1 + tolerance / 100);
    return { title, now: shown(now[name]), before: before === null ? "" : shown(was), isWorse };
  });
}
