/**
 * Measures a cluster under write load, and compares the metrics with those of an earlier run.
 */

import { randomBytes } from "node:crypto";
import { toBytes } from "@quorate/client";
import { PutRequest } from "@quorate/etcd-api";
import { bodyOf, type ClusterAccess } from "../cluster-access.ts";
import { type LoadReport, runLoad } from "./load-generator.ts";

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

/** One second of the ramp that precedes the full load. */
export type RampStep = Pick<LoadMetrics, "writesPerSecond" | "medianMs" | "p99Ms" | "errors"> & {
  readonly workers: number;
  /** The error of the first failed write; empty if none failed. */
  readonly problem: string;
};

type Usage = { readonly memoryBytes: number; readonly cpuSeconds: number };

type LoadControls = {
  readonly rampSeconds: number;
  /** Receives the seconds since the start of the ramp. */
  readonly onSecond: (passed: number) => void;
  readonly signal: AbortSignal;
};

/**
 * Loads the cluster with puts under a prefix; the keys are not deleted. The ramp starts with one worker, and multiplies their number
 * each second: a few workers already reach much of the full throughput, so equal increments would be no gentle start. A step with
 * a failed write is the last one, and the metrics are then that step's, without memory and CPU time.
 */
export async function measureLoad(
  access: ClusterAccess,
  prefix: string,
  load: LoadShape,
  { rampSeconds, onSecond, signal }: LoadControls,
): Promise<{ readonly ramp: readonly RampStep[]; readonly metrics: LoadMetrics }> {
  const { endpoints } = access;
  const connections = await Promise.all(
    Array.from({ length: Math.min(load.workers, connectionsMax) }, () => access.connectTo(endpoints)),
  );
  const value = randomBytes(load.valueBytes);
  const ramp: RampStep[] = [];
  let next = 0;
  let shownSeconds = 0;
  const write = (workers: number, seconds: number): Promise<LoadReport> => {
    const startMs = performance.now();
    return runLoad({
      clients: connections,
      workers,
      ratePerSecond: Number.POSITIVE_INFINITY,
      durationMs: seconds * 1000,
      putsMax: Number.POSITIVE_INFINITY,
      makePut: () => PutRequest.create({ key: toBytes(`${prefix}load/${next++ % keysMax}`), value }),
      onPut() {
        const passed = ramp.length + Math.min(seconds, Math.floor((performance.now() - startMs) / 1000));
        if (passed > shownSeconds) onSecond(passed);
        shownSeconds = passed;
      },
      signal,
    });
  };
  try {
    while (ramp.length < rampSeconds) {
      const workers = Math.round(load.workers ** (ramp.length / rampSeconds));
      const report = await write(workers, 1);
      signal.throwIfAborted();
      const [problem = ""] = report.errors.keys();
      const metrics = writeMetricsOf(report);
      ramp.push({ workers, ...metrics, problem });
      if (metrics.errors > 0) return { ramp, metrics: { ...metrics, memoryMiB: 0, cpuMsPerThousand: 0 } };
    }
    const before = await readUsage(access, endpoints);
    const report = await write(load.workers, load.seconds);
    const after = await readUsage(access, endpoints);
    return { ramp, metrics: { ...writeMetricsOf(report), ...usageMetricsOf(before, after, report.puts) } };
  } finally {
    await Promise.all(connections.map((connection) => connection.close()));
  }
}

function writeMetricsOf(report: LoadReport): Omit<RampStep, "workers" | "problem"> {
  return {
    writesPerSecond: report.putsPerSecond,
    medianMs: report.medianSeconds * 1000,
    p99Ms: report.p99Seconds * 1000,
    errors: [...report.errors.values()].reduce((sum, count) => sum + count, 0),
  };
}

function usageMetricsOf(
  before: readonly Usage[],
  after: readonly Usage[],
  puts: number,
): Pick<LoadMetrics, "memoryMiB" | "cpuMsPerThousand"> {
  const cpuSeconds = after.reduce(
    (sum, { cpuSeconds: used }, at) => sum + used - (before[at]?.cpuSeconds ?? 0),
    0,
  );
  const isMeasured = [...before, ...after].every(({ memoryBytes }) => memoryBytes > 0);
  return {
    memoryMiB: isMeasured ? Math.max(0, ...after.map(({ memoryBytes }) => memoryBytes)) / 2 ** 20 : 0,
    cpuMsPerThousand: isMeasured ? (cpuSeconds * 1e6) / Math.max(1, puts) : 0,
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

/** Stands for a value that a member did not report. */
const noMetrics = "no metrics";

/** Compares metrics with a baseline. A metric counts as worse if it regressed by more than `tolerance` percent. */
export function compareMetrics(
  now: LoadMetrics,
  before: LoadMetrics | null,
  tolerance: number,
): readonly ComparedMetric[] {
  return measures.map(({ name, title, unit, isMoreBetter = false, least }) => {
    const shown = (value: number): string =>
      `${value.toFixed(value >= 100 || name === "errors" ? 0 : 1)}${unit}`;
    // A write that fails is a finding without a baseline too.
    const was = before?.[name] ?? (name === "errors" ? 0 : now[name]);
    const [better, worse] = isMoreBetter ? [now[name], was] : [was, now[name]];
    // A baseline of 0 means that the members served no metrics then.
    const isKnown = name === "errors" || was > 0;
    const isUsage = name === "memoryMiB" || name === "cpuMsPerThousand";
    const wasShown = before === null ? "" : isKnown || !isUsage ? shown(was) : noMetrics;
    if (isUsage && now.memoryMiB === 0) return { title, now: noMetrics, before: wasShown, isWorse: isKnown };
    const isWorse = isKnown && worse - better > least && worse > better * (1 + tolerance / 100);
    return { title, now: shown(now[name]), before: wasShown, isWorse };
  });
}
