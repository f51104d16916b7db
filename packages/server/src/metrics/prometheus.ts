/**
 * Loads only the needed modules of prom-client. Its main entry also loads OpenTelemetry, a Pushgateway client and
 * quantile digests, which more than doubles its load time at every start.
 */

import { createRequire } from "node:module";
import type * as prometheus from "prom-client";
import { EventLoopDelay } from "./event-loop-delay.ts";

type PromClient = typeof prometheus;
type DefaultMetric = (register: Registry, options: { readonly eventLoopMonitoringPrecision: number }) => void;

export type Registry = prometheus.Registry;
export type Counter<Label extends string = string> = prometheus.Counter<Label>;
export type Gauge<Label extends string = string> = prometheus.Gauge<Label>;
export type Histogram<Label extends string = string> = prometheus.Histogram<Label>;

const load = createRequire(import.meta.url);

export const Registry = load("prom-client/lib/registry.js") as PromClient["Registry"];
export const Counter = load("prom-client/lib/counter.js") as PromClient["Counter"];
export const Gauge = load("prom-client/lib/gauge.js") as PromClient["Gauge"];
export const Histogram = load("prom-client/lib/histogram.js") as PromClient["Histogram"];

/** The default metrics in their usual order, except for CPU time, whose module loads OpenTelemetry. */
const defaultMetrics = [
  "processStartTime",
  "osMemoryHeap",
  "processOpenFileDescriptors",
  "processMaxFileDescriptors",
  "eventLoopLag",
  "processResources",
  "processHandles",
  "processRequests",
  "heapSizeAndUsed",
  "heapSpacesSizeAndUsed",
  "version",
  "gc",
] as const;

/** Keeps prom-client's own measurement of the event loop from waking the process. */
const neverMs = 2 ** 31 - 1;

/** Registers the customary metrics of a Node process. Returns a function that stops measuring the event loop. */
export function collectDefaultMetrics(register: Registry): () => void {
  countProcessorTime(register);
  for (const name of defaultMetrics) {
    const collect = load(`prom-client/lib/metrics/${name}.js`) as DefaultMetric;
    collect(register, { eventLoopMonitoringPrecision: neverMs });
  }
  return measureLag(register);
}

/** Fills prom-client's event-loop gauges. It sets them all when it collects the first. */
function measureLag(register: Registry): () => void {
  const delay = new EventLoopDelay().start();
  const gauge = (suffix: string) =>
    register.getSingleMetric(`nodejs_eventloop_lag${suffix}_seconds`) as Gauge & { collect(): void };
  const first = gauge("");
  const collectOwn = first.collect.bind(first);
  first.collect = () => {
    collectOwn();
    for (const name of ["min", "max", "mean", "stddev"] as const)
      gauge(`_${name}`).set(delay.figureMs(name) / 1000);
    for (const percentile of [50, 90, 99])
      gauge(`_p${percentile}`).set(delay.percentileMs(percentile) / 1000);
    delay.reset();
  };
  return () => delay.stop();
}

function countProcessorTime(register: Registry): void {
  let last = process.cpuUsage();
  const counter = (name: string, help: string, collect?: () => void) =>
    new Counter({ name, help, registers: [register], ...(collect === undefined ? {} : { collect }) });
  const user = counter("process_cpu_user_seconds_total", "Total user CPU time spent in seconds.", () => {
    const now = process.cpuUsage();
    const used = { user: (now.user - last.user) / 1e6, system: (now.system - last.system) / 1e6 };
    last = now;
    user.inc(used.user);
    system.inc(used.system);
    both.inc(used.user + used.system);
  });
  const system = counter("process_cpu_system_seconds_total", "Total system CPU time spent in seconds.");
  const both = counter("process_cpu_seconds_total", "Total user and system CPU time spent in seconds.");
}
