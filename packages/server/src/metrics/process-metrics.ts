/**
 * Metrics of the process and its listeners: HTTP requests, health checks, event-loop delay, queues and resource
 * limits.
 */

import { readdirSync } from "node:fs";
import { descriptorLimit } from "@quorate/rpc";
import { checkNames, type HealthObserver } from "../health/health-checks.ts";
import { memoryLimitBytes } from "../memory-limit.ts";
import { EventLoopDelay } from "./event-loop-delay.ts";
import {
  type Buckets,
  type ByLabels,
  bucketsBy,
  type Count,
  type Labels,
  type MetricSet,
} from "./metric-set.ts";

const requestBounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
/** How long a stall is reported, so that each of several scrapers sees it. */
const stallShownMs = 60_000;

/** A certificate that is in use. */
export type CertificateEnd = { readonly file: string; readonly notAfterMs: number };

/** The RPC server's statistics, read at scrape time. */
export type RpcStatistics = {
  connections(): number;
  bufferedRequestBytes(): number;
  runningCalls(): number;
  /** Calls of the API that ended, by any protocol. */
  endings(): Iterable<readonly [Labels, Count]>;
};

/** The metrics of one process. */
export class ProcessMetrics {
  private readonly metricSet: MetricSet;
  private readonly requests = bucketsBy(["handler", "method", "code"], requestBounds, [
    ["/health", "GET", "200"],
    ["/metrics", "GET", "200"],
  ]);
  private readonly health = { success: 0, failure: 0 };
  private readonly checks = new Map(
    (["livez", "readyz"] as const).flatMap((type) =>
      checkNames[type].map((name) => [`${type}/${name}`, { type, name, success: 0, error: 0, last: 0 }]),
    ),
  );
  private delay: EventLoopDelay | null = null;

  constructor(metricSet: MetricSet, rpc: RpcStatistics, measuresProcess: boolean) {
    this.metricSet = metricSet;
    this.exportRequests(rpc);
    this.exportHealth();
    if (!measuresProcess) return;
    this.exportDelays();
    this.exportLimits();
  }

  /** Records a completed request. */
  readonly observeRequest = (handler: string, method: string, status: number, durationMs: number): void => {
    this.requests.of(handler, method, String(status)).observe(durationMs / 1000);
  };

  /** Records a health check. */
  readonly observeHealth: HealthObserver = (kind, name, isOk) => {
    if (kind === "health") {
      this.health[isOk ? "success" : "failure"]++;
      return;
    }
    const check = this.checks.get(`${kind}/${name}`);
    if (check === undefined) return;
    check[isOk ? "success" : "error"]++;
    check.last = Number(isOk);
  };

  /** Ends the measuring of delays. */
  close(): void {
    this.delay?.stop();
  }

  private exportRequests(rpc: RpcStatistics): void {
    const { metricSet, requests } = this;
    metricSet.histogram("http_request_duration_seconds", "Duration of plain HTTP requests.", () => requests);
    metricSet.counter(
      "api_requests_total",
      "Requests over any protocol. The code is the gRPC status for API calls and the HTTP status otherwise.",
      () => apiRequests(requests, rpc),
    );
    metricSet.gauge(
      "queue_size",
      "Calls in progress (queue=calls), and the bytes of their buffered requests (queue=request_bytes).",
      () => [
        [{ queue: "calls" }, rpc.runningCalls()],
        [{ queue: "request_bytes" }, rpc.bufferedRequestBytes()],
      ],
    );
    metricSet.gauge("quorate_client_connections", "Open client connections.", () => rpc.connections());
  }

  private exportHealth(): void {
    const { metricSet, health } = this;
    const checks = [...this.checks.values()];
    metricSet.counter("etcd_server_health_success", "Successful /health checks.", () => health.success);
    metricSet.counter("etcd_server_health_failures", "Failed /health checks.", () => health.failure);
    metricSet.counter("etcd_server_healthchecks_total", "Checks of /livez and /readyz.", () =>
      checks.flatMap(({ type, name, success, error }) => [
        [{ type, name, status: "success" }, success] as const,
        [{ type, name, status: "error" }, error] as const,
      ]),
    );
    metricSet.gauge(
      "etcd_server_healthcheck",
      "Result of the last run of a health check; 0 before the first.",
      () => checks.map(({ type, name, last }) => [{ type, name }, last]),
    );
  }

  private exportDelays(): void {
    const { metricSet } = this;
    let last = { cpu: process.cpuUsage(), atMs: performance.now() };
    metricSet.gauge("process_cpu_usage", "CPU usage since the last scrape; 1 is one core.", () => {
      const used = process.cpuUsage(last.cpu);
      const nowMs = performance.now();
      const usage = (used.user + used.system) / 1000 / Math.max(1, nowMs - last.atMs);
      last = { cpu: process.cpuUsage(), atMs: nowMs };
      return usage;
    });
    const delay = new EventLoopDelay().start();
    this.delay = delay;
    let stalls: { readonly atMs: number; readonly ms: number }[] = [];
    metricSet.summary(
      "event_loop_delay_seconds",
      "Event-loop delay since the last scrape by any client.",
      () => {
        const delays = [50, 99, 100].map((quantile) => ({ quantile, ms: delay.percentileMs(quantile) }));
        delay.reset();
        const nowMs = performance.now();
        stalls = stalls.filter(({ atMs }) => nowMs - atMs < stallShownMs);
        stalls.push({ atMs: nowMs, ms: delays[2]?.ms ?? 0 });
        return delays.map(({ quantile, ms }) => [{ quantile: String(quantile / 100) }, ms / 1000]);
      },
    );
    // Must be read after the summary above, which samples for both.
    metricSet.gauge(
      "quorate_event_loop_stall_seconds",
      "Longest event-loop stall in about the last minute. The value can be up to 0.1 s too low if the process was idle before the stall.",
      () => Math.max(0, ...stalls.map(({ ms }) => ms)) / 1000,
    );
  }

  private exportLimits(): void {
    const { metricSet } = this;
    metricSet.gauge(
      "quorate_memory_limit_bytes",
      "Memory limit of the process: its cgroup's, or the machine's total.",
      memoryLimitBytes,
    );
    metricSet.gauge("os_fd_used", "Open file descriptors.", usedDescriptors);
    metricSet.gauge("os_fd_limit", "Limit on open file descriptors.", descriptorLimit);
  }
}

/** Counts each API call once, whatever its protocol, and adds the plain HTTP requests. */
function* apiRequests(
  requests: ByLabels<"handler" | "method" | "code", Buckets>,
  rpc: RpcStatistics,
): Generator<readonly [Labels, number | Count]> {
  yield* rpc.endings();
  for (const [{ handler = "", method = "", code = "" }, { count }] of requests)
    if (!isCall(handler)) yield [{ method, route: handler, code }, count];
}

/** Whether a handler's name is the path of a method: `/package.Service/Method`. */
function isCall(handler: string): boolean {
  return /^\/[^/.]+\.[^/]+\/[^/]+$/.test(handler);
}

/** The number of open file descriptors; null if the system does not report it. */
export function usedDescriptors(): number | null {
  try {
    // The one that reads the list is in it.
    return readdirSync("/proc/self/fd").length - 1;
  } catch {
    return null;
  }
}
