/**
 * Imports only the needed modules of `@prometheus-io/client`. Its main entry also loads OpenTelemetry, a Pushgateway client and
 * quantile digests, which more than doubles its load time at every start. The modules are private, so the package has a copy of them.
 */

import type { Gauge, Registry as RegistryType } from "@prometheus-io/client";
import Counter from "@prometheus-io/client/lib/counter.js";
import eventLoopLag from "@prometheus-io/client/lib/metrics/eventLoopLag.js";
import gc from "@prometheus-io/client/lib/metrics/gc.js";
import heapSizeAndUsed from "@prometheus-io/client/lib/metrics/heapSizeAndUsed.js";
import heapSpacesSizeAndUsed from "@prometheus-io/client/lib/metrics/heapSpacesSizeAndUsed.js";
import osMemoryHeap from "@prometheus-io/client/lib/metrics/osMemoryHeap.js";
import processHandles from "@prometheus-io/client/lib/metrics/processHandles.js";
import processMaxFileDescriptors from "@prometheus-io/client/lib/metrics/processMaxFileDescriptors.js";
import processOpenFileDescriptors from "@prometheus-io/client/lib/metrics/processOpenFileDescriptors.js";
import processRequests from "@prometheus-io/client/lib/metrics/processRequests.js";
import processResources from "@prometheus-io/client/lib/metrics/processResources.js";
import processStartTime from "@prometheus-io/client/lib/metrics/processStartTime.js";
import version from "@prometheus-io/client/lib/metrics/version.js";
import RegistryClass from "@prometheus-io/client/lib/registry.js";
import { EventLoopDelay } from "./event-loop-delay.ts";

export type Registry = RegistryType;
export const Registry = RegistryClass;

/** The default metrics in their usual order, except for CPU time, whose module loads OpenTelemetry, and the event loop's utilization. */
const defaultMetrics = [
  processStartTime,
  osMemoryHeap,
  processOpenFileDescriptors,
  processMaxFileDescriptors,
  eventLoopLag,
  processResources,
  processHandles,
  processRequests,
  heapSizeAndUsed,
  heapSpacesSizeAndUsed,
  version,
  gc,
];

/** Keeps the library's own measurement of the event loop from waking the process. */
const neverMs = 2 ** 31 - 1;

/** Registers the customary metrics of a Node process. Returns a function that stops measuring the event loop. */
export function collectDefaultMetrics(register: Registry): () => void {
  countProcessorTime(register);
  for (const collect of defaultMetrics) collect(register, { eventLoopMonitoringPrecision: neverMs });
  return measureLag(register);
}

/** Fills the library's event-loop gauges. It sets them all when it collects the first. */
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
