/**
 * Call metrics, under the names that gRPC servers use. This code runs for every call, so it only updates plain
 * numbers.
 */

import type { CallContext, CallObserver, Route, RpcCode, RpcEventSink } from "@quorate/rpc";
import { RpcCode as Code, codeName } from "@quorate/rpc";
import {
  Buckets,
  type ByLabels,
  bucketsBy,
  type Count,
  countsBy,
  exponential,
  type Labels,
  type MetricSet,
} from "./metric-set.ts";

/** Bounds in seconds that gRPC servers have by custom. */
const handlingBounds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

/**
 * etcd's methods have a series for every code from the start, as in etcd. Quorate's own have these: success, and what dashboards
 * and alerts call a failure.
 */
const foreseenCodes: ReadonlySet<RpcCode> = new Set<RpcCode>([
  Code.ok,
  Code.unknown,
  Code.deadlineExceeded,
  Code.resourceExhausted,
  Code.failedPrecondition,
  Code.internal,
  Code.unavailable,
  Code.dataLoss,
]);

/** The requests whose duration etcd measures, with etcd's names for them. */
const measuredRequests: ReadonlyMap<string, string> = new Map([
  ["/etcdserverpb.KV/Range", "Range"],
  ["/etcdserverpb.KV/Put", "Put"],
  ["/etcdserverpb.KV/DeleteRange", "DeleteRange"],
  ["/etcdserverpb.KV/Txn", "Txn"],
  ["/etcdserverpb.KV/Compact", "Compaction"],
  ["/etcdserverpb.Lease/LeaseGrant", "LeaseGrant"],
  ["/etcdserverpb.Lease/LeaseRevoke", "LeaseRevoke"],
]);

/** Streams by the names that etcd gives them where one fails. */
const streamNames: ReadonlyMap<string, string> = new Map([
  ["/etcdserverpb.Watch/Watch", "watch"],
  ["/etcdserverpb.Lease/LeaseKeepAlive", "lease-keepalive"],
]);

const versionHeader = "client-api-version";
/** The number of client versions that are counted separately. Clients may send any text. */
const versionsMax = 20;

/** The number of a method's calls that ended with one code, and the labels of the two metrics that export it. */
type Ending = Count & { readonly labels: Labels; readonly request: Labels };

/** The counters of one method. */
class MethodCounts {
  readonly labels: Labels;
  started = 0;
  /** Indexed by status code. */
  readonly handled: readonly Ending[];
  messagesReceived = 0;
  messagesSent = 0;
  /** Null if the method's durations are not recorded. */
  readonly handling: Buckets | null;
  /** Durations by success or failure, where etcd measures that. The failure series appears with the first failure. */
  readonly request: string | null;
  readonly succeeded: Buckets | null;
  readonly stream: string | null;
  readonly isOfEtcd: boolean;
  readonly isHash: boolean;

  constructor(
    { kind, method }: Route,
    isExtensive: boolean,
    requests: ByLabels<"type" | "success", Buckets>,
  ) {
    const [, service = "", name = ""] = method.path.split("/");
    const type = kind === "duplex" ? "bidi_stream" : kind === "unary" ? "unary" : "server_stream";
    this.labels = { grpc_type: type, grpc_service: service, grpc_method: name };
    this.handled = Array.from({ length: 17 }, (_, number) => {
      const code = codeName(number as RpcCode);
      const request = { method: "POST", route: method.path, code };
      return { count: 0, labels: { ...this.labels, grpc_code: code }, request };
    });
    this.handling = kind === "unary" || isExtensive ? new Buckets(handlingBounds) : null;
    this.request = measuredRequests.get(method.path) ?? null;
    this.succeeded = this.request === null ? null : requests.of(this.request, "true");
    this.isOfEtcd = !service.startsWith("quorate.");
    this.isHash = method.path === "/etcdserverpb.Maintenance/Hash";
    this.stream = streamNames.get(method.path) ?? null;
  }
}

/** Options of {@link CallMetrics}. */
export type CallMetricsOptions = {
  readonly metricSet: MetricSet;
  /** Whether durations of streams are kept, too (`--metrics=extensive`). */
  readonly isExtensive: boolean;
  /** Unary calls that take longer are reported. 0 disables that. */
  readonly slowRequestMs: number;
  readonly emit: RpcEventSink;
};

/** Counts the calls of one server. */
export class CallMetrics implements CallObserver {
  private readonly options: CallMetricsOptions;
  private readonly counts = new Map<Route, MethodCounts>();
  private readonly requests = bucketsBy(["type", "success"], exponential(0.001, 2, 14));
  private readonly hashes = new Buckets(exponential(0.01, 2, 15));
  private readonly streamFailures = countsBy(
    ["API", "Type"],
    Array.from(streamNames.values(), (name) => [name, "any"]),
  );
  private readonly versions = countsBy(
    ["type", "client_api_version"],
    [
      ["unary", "unknown"],
      ["stream", "unknown"],
    ],
  );
  /** A cache of the same, keyed by the client's raw text. */
  private readonly saidVersions = new Map<string, { readonly unary: Count; readonly stream: Count }>();
  private routes: () => Iterable<Route> = () => [];
  private receivedBytes = 0;
  private sentBytes = 0;

  constructor(options: CallMetricsOptions) {
    this.options = options;
    this.export(options.metricSet);
  }

  /** Declares the methods whose series exist before their first call. */
  foresee(routes: () => Iterable<Route>): void {
    this.routes = routes;
  }

  /** Calls that run now. */
  get runningCalls(): number {
    let running = 0;
    for (const counts of this.counts.values()) running += runningOf(counts);
    return running;
  }

  /** Returns the counts of completed calls by path and code. */
  *endings(): Generator<readonly [Labels, Count]> {
    for (const { handled } of this.all())
      for (const ending of handled)
        if (ending.count > 0 || ending === handled[Code.ok]) yield [ending.request, ending];
  }

  started(route: Route, context: Pick<CallContext, "metadata">): void {
    this.of(route).started++;
    const version = context.metadata(versionHeader) ?? "unknown";
    const known = this.saidVersions.get(version) ?? this.countVersion(version);
    known[route.kind === "unary" ? "unary" : "stream"].count++;
  }

  ended(route: Route, code: RpcCode, durationMs: number, peer: string): void {
    const counts = this.of(route);
    (counts.handled[code] as Ending).count++;
    const seconds = durationMs / 1000;
    counts.handling?.observe(seconds);
    if (counts.isHash) this.hashes.observe(seconds);
    if (code === Code.ok) counts.succeeded?.observe(seconds);
    else if (counts.request !== null) this.requests.of(counts.request, "false").observe(seconds);
    if (counts.stream !== null && code !== Code.ok && code !== Code.canceled)
      this.streamFailures.of(counts.stream, "any").count++;
    const { slowRequestMs, emit } = this.options;
    if (slowRequestMs > 0 && durationMs > slowRequestMs && route.kind === "unary") {
      emit({ kind: "slow-call", path: route.method.path, peer, durationMs, code });
    }
  }

  received(route: Route, bytes: number): void {
    this.of(route).messagesReceived++;
    this.receivedBytes += bytes;
  }

  sent(route: Route, bytes: number): void {
    this.of(route).messagesSent++;
    this.sentBytes += bytes;
  }

  private countVersion(version: string): { readonly unary: Count; readonly stream: Count } {
    const isNew = /^\d+\.\d+(\.\d+)?$/.test(version) && this.saidVersions.size < versionsMax;
    const name = isNew ? version : "unknown";
    const counts = { unary: this.versions.of("unary", name), stream: this.versions.of("stream", name) };
    if (isNew || version === "unknown") this.saidVersions.set(version, counts);
    return counts;
  }

  private of(route: Route): MethodCounts {
    let counts = this.counts.get(route);
    if (counts === undefined) {
      counts = new MethodCounts(route, this.options.isExtensive, this.requests);
      this.counts.set(route, counts);
    }
    return counts;
  }

  private all(): readonly MethodCounts[] {
    for (const route of this.routes()) this.of(route);
    return [...this.counts.values()];
  }

  private export(metricSet: MetricSet): void {
    const perMethod = (name: string, help: string, value: (counts: MethodCounts) => number): void =>
      metricSet.counter(name, help, () => this.all().map((counts) => [counts.labels, value(counts)]));
    perMethod("grpc_server_started_total", "gRPC calls started.", ({ started }) => started);
    perMethod(
      "grpc_server_msg_received_total",
      "gRPC messages received.",
      (counts) => counts.messagesReceived,
    );
    perMethod("grpc_server_msg_sent_total", "gRPC messages sent.", (counts) => counts.messagesSent);
    metricSet.counter("grpc_server_handled_total", "gRPC calls completed, by status.", () => this.handled());
    metricSet.histogram(
      "grpc_server_handling_seconds",
      "Time from the first bytes of a call to its status. A method appears after its first call. Streams appear only with --metrics=extensive.",
      () =>
        this.all().flatMap(({ labels, handling }) =>
          handling === null || handling.count === 0 ? [] : [[labels, handling] as const],
        ),
    );
    metricSet.histogram(
      "etcd_server_request_duration_seconds",
      "Time from the arrival of a request to its response. The type Txn includes read-only transactions.",
      () => this.requests,
    );
    metricSet.histogram(
      "etcd_mvcc_hash_duration_seconds",
      "Duration of Maintenance.Hash calls.",
      () => this.hashes,
    );
    metricSet.counter(
      "etcd_server_client_requests_total",
      "Calls, by the API version that the client reports.",
      () => this.versions,
    );
    metricSet.gauge("etcd_debugging_mvcc_watch_stream_total", "Open watch streams.", () =>
      this.all().reduce((open, counts) => open + (counts.stream === "watch" ? runningOf(counts) : 0), 0),
    );
    metricSet.counter(
      "etcd_network_server_stream_failures_total",
      "Streams that ended with an error. The direction is unknown, so it is reported as any.",
      () => this.streamFailures,
    );
    metricSet.counter(
      "etcd_network_client_grpc_received_bytes_total",
      "Bytes of requests received from clients.",
      () => this.receivedBytes,
    );
    metricSet.counter(
      "etcd_network_client_grpc_sent_bytes_total",
      "Bytes of responses sent to clients.",
      () => this.sentBytes,
    );
  }

  private *handled(): Generator<readonly [Labels, Count]> {
    for (const { handled, isOfEtcd } of this.all())
      for (const [code, ending] of handled.entries())
        if (isOfEtcd || ending.count > 0 || foreseenCodes.has(code as RpcCode)) yield [ending.labels, ending];
  }
}

function runningOf({ started, handled }: MethodCounts): number {
  return handled.reduce((left, { count }) => left - count, started);
}
