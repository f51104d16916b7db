/**
 * Serves on-demand profiles at `/debug/pprof/`, for `go tool pprof`, Chrome's developer tools or Perfetto.
 *
 * The routes must be enabled in the settings, because profiling costs time and reveals what the process does.
 *
 * - `profile?seconds=30`: CPU time by function. It slows the process by a few percent. A second one meanwhile gets 409.
 * - `heap`: live allocations, which are sampled, so small amounts are approximate. `?gc=1` collects garbage first, which pauses the
 *   process. `?seconds=30` has only the allocations of that time.
 * - `goroutine`: running and waiting work by kind, such as calls, entries, sockets and timers.
 * - `trace?seconds=5`: an {@link ExecutionTrace}. It can run beside a CPU profile, and costs nothing until it is requested.
 *
 * `?format=pprof` is for `go tool pprof`, speedscope, Pyroscope and Parca; `?format=cpuprofile` is V8's JSON, for Chrome. With
 * authentication, `root` passes a token, or a name and password as in `http://root:PASSWORD@HOST:2379/debug/pprof/heap`.
 */

import { Session } from "node:inspector/promises";
import { pause } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { type Member, MemberError } from "@quorate/member";
import {
  type HttpRequest,
  type HttpResponse,
  httpStatusOf,
  RpcError,
  respondText,
  respondWrongMethod,
} from "@quorate/rpc";
import type { HeapNode, HeapProfile } from "./pprof.ts";

const prefix = "/debug/pprof";
const secondsDefault = 30;
const secondsMax = 300;
const traceSecondsDefault = 5;
/** About 200,000 events. */
const traceBytesMax = 32 * 1024 * 1024;
/** The CPU sampling interval in microseconds. */
const cpuIntervalUs = 1000;
/** Between two samples of the heap, in bytes allocated: Go's default, which costs nothing that can be measured. */
const heapIntervalBytes = 512 * 1024;

const index = `Profiles of this process:

  ${prefix}/profile?seconds=30   CPU profile
  ${prefix}/heap                 live allocations by stack; ?gc=1 collects garbage first,
                                 ?seconds=30 shows only allocations from that period
  ${prefix}/goroutine            running and waiting work, by kind
  ${prefix}/trace?seconds=5      loop iterations, garbage collections and disk writes, for Perfetto

  go tool pprof http://HOST:PORT${prefix}/profile
  quorate profile cpu --endpoints HOST:PORT

Browsers and curl get formats that Chrome's developer tools open (.cpuprofile, .heapprofile).
?format=pprof and ?format=cpuprofile select the format.
`;

/** The dependencies of {@link Profiles}. */
export type ProfilesDeps = {
  /**
   * Admits a request. By default all are admitted.
   * @throws RpcError if it is rejected
   */
  readonly admit?: (request: HttpRequest) => Promise<void>;
  /** Work that runs or waits in the server, by kind. Default: none. */
  readonly pendingWorkCounts?: () => ReadonlyMap<string, number>;
  /** The member whose execution is traced, and its clock; null while it starts. */
  readonly traced?: () => { readonly member: Member<unknown>; readonly now: () => number } | null;
};

/** A parsed profile request. */
type ProfileRequest = {
  readonly query: URLSearchParams;
  readonly response: HttpResponse;
  /** The form of V8 instead of pprof's. */
  readonly isV8: boolean;
};

/** Serves profiles. Only one CPU profile runs at a time, and one execution trace. */
export class Profiles {
  private readonly deps: ProfilesDeps;
  private readonly heap = new HeapSampler();
  private readonly ending = new AbortController();
  private isBusy = false;
  private isTracing = false;

  constructor(deps: ProfilesDeps = {}) {
    this.deps = deps;
  }

  /** Handles the request if its path is a profile route. Returns false otherwise. */
  handles(path: string, query: URLSearchParams, request: HttpRequest, response: HttpResponse): boolean {
    if (path !== prefix && !path.startsWith(`${prefix}/`)) return false;
    const serve = this.find(path.slice(prefix.length + 1));
    if (serve === null) return false;
    if (request.method !== "GET") {
      respondWrongMethod(response, "GET");
      return true;
    }
    const admitted = this.deps.admit?.(request) ?? Promise.resolve();
    admitted
      .then(() => serve({ query, response, isV8: wantsV8(query, request) }))
      .catch((error: unknown) => respondError(response, error));
    return true;
  }

  /** Ends the recordings in progress, which respond with what they have. */
  endRecordings(): void {
    this.ending.abort();
  }

  /** Stops the continuous heap sampling. */
  close(): void {
    this.heap.close();
  }

  private find(name: string): ((asked: ProfileRequest) => Promise<void>) | null {
    switch (name) {
      case "":
        return async ({ response }) => respondText(response, 200, index);
      case "profile":
        return (asked) => this.serveCpu(asked);
      case "heap":
        return (asked) => this.serveHeap(asked);
      case "goroutine":
        return (asked) => this.serveWork(asked);
      case "trace":
        return (asked) => this.serveTrace(asked);
      default:
        return null;
    }
  }

  private async serveCpu({ query, response, isV8 }: ProfileRequest): Promise<void> {
    const seconds = secondsOf(query) ?? secondsDefault;
    if (this.isBusy) {
      respondText(response, 409, "another profile is in progress; try again when it is done\n");
      return;
    }
    this.isBusy = true;
    const session = new Session();
    session.connect();
    try {
      await session.post("Profiler.enable");
      await session.post("Profiler.setSamplingInterval", { interval: cpuIntervalUs });
      await session.post("Profiler.start");
      await passed(seconds, response, this.ending.signal);
      const { profile } = await session.post("Profiler.stop");
      if (isV8) sendJson(response, "cpuprofile", profile);
      else
        sendPprof(response, "profile", await (await import("./pprof.ts")).cpuPprof(profile, cpuIntervalUs));
    } finally {
      this.isBusy = false;
      session.disconnect();
    }
  }

  private async serveTrace({ query, response }: ProfileRequest): Promise<void> {
    const seconds = secondsOf(query) ?? traceSecondsDefault;
    const { ExecutionTrace } = await import("./execution-trace.ts");
    const traced = this.deps.traced?.() ?? null;
    if (traced === null) {
      respondText(response, 503, "the member is starting and cannot be traced yet\n");
      return;
    }
    if (this.isTracing) {
      respondText(response, 409, "another trace is in progress; try again when it is done\n");
      return;
    }
    this.isTracing = true;
    try {
      const trace = new ExecutionTrace(traced.member, traced.now, traceBytesMax);
      await Promise.race([passed(seconds, response, this.ending.signal), trace.full]);
      send(response, "application/json", "quorate-trace.json", await trace.finish());
    } finally {
      this.isTracing = false;
    }
  }

  private async serveHeap({ query, response, isV8 }: ProfileRequest): Promise<void> {
    const seconds = secondsOf(query);
    if (query.get("gc") === "1") await this.heap.collect();
    let after = 0;
    if (seconds !== null) {
      after = lastOrdinal(await this.heap.take());
      await passed(seconds, response, this.ending.signal);
    }
    const profile = since(await this.heap.take(), after);
    if (isV8) sendJson(response, "heapprofile", profile);
    else
      sendPprof(response, "heap", await (await import("./pprof.ts")).heapPprof(profile, heapIntervalBytes));
  }

  private async serveWork({ response }: ProfileRequest): Promise<void> {
    const work = new Map(this.deps.pendingWorkCounts?.() ?? []);
    for (const resource of process.getActiveResourcesInfo())
      work.set(resource, (work.get(resource) ?? 0) + 1);
    sendPprof(response, "goroutine", await (await import("./pprof.ts")).workPprof(work));
  }
}

/**
 * Chooses the format. Without `?format`, Go programs get pprof. They are recognized by accepting gzip and sending no
 * Accept header.
 */
function wantsV8(query: URLSearchParams, { headers }: HttpRequest): boolean {
  const format = query.get("format");
  if (format !== null) return format !== "pprof";
  return headers["accept"] !== undefined || headers["accept-encoding"] !== "gzip";
}

/**
 * Returns the `seconds` parameter, or null if it is absent.
 * @throws RangeError if it is out of range
 */
function secondsOf(query: URLSearchParams): number | null {
  const text = query.get("seconds");
  if (text === null) return null;
  const seconds = Number(text);
  if (seconds > 0 && seconds <= secondsMax) return seconds;
  throw new RangeError(`seconds must be above 0 and at most ${secondsMax}`);
}

/** Resolves after `seconds`, or when the client disconnects or the signal is aborted. */
function passed(seconds: number, response: HttpResponse, signal: AbortSignal): Promise<void> {
  if (response.destroyed) return Promise.resolve();
  const closed = new AbortController();
  response.once("close", () => closed.abort());
  return pause(systemClock, seconds * 1000, AbortSignal.any([signal, closed.signal]));
}

function sendJson(response: HttpResponse, extension: string, profile: object): void {
  send(response, "application/json", `quorate.${extension}`, JSON.stringify(profile));
}

function sendPprof(response: HttpResponse, name: string, file: Uint8Array): void {
  send(response, "application/octet-stream", `${name}.pb.gz`, file);
}

function send(response: HttpResponse, type: string, filename: string, body: string | Uint8Array): void {
  if (response.destroyed) return;
  response.setHeader("content-disposition", `attachment; filename="${filename}"`);
  response.writeHead(200, { "content-type": type, "x-content-type-options": "nosniff" });
  response.end(body);
}

function respondError(response: HttpResponse, error: unknown): void {
  if (error instanceof RpcError) {
    const status = httpStatusOf(error.code);
    const headers: Record<string, string> =
      status === 401 ? { "www-authenticate": 'Basic realm="quorate"' } : {};
    respondText(response, status, `${error.message}\n`, headers);
  } else if (error instanceof MemberError) {
    respondText(response, 503, `${error.message}\n`);
  } else if (error instanceof RangeError) {
    respondText(response, 400, `${error.message}\n`);
  } else {
    respondText(response, 500, `no profile: ${String(error)}\n`);
  }
}

/** Samples allocations continuously, so that a heap profile is available at once. A process has only one sampler. */
class HeapSampler {
  private readonly session = new Session();

  constructor() {
    this.session.connect();
    void this.start();
  }

  /** Returns the allocations since the start that are still live. */
  async take(): Promise<HeapProfile> {
    try {
      return await this.fetchProfile();
    } catch {
      // Another server of this process, or a debugger, has ended it.
      await this.start();
      return this.fetchProfile();
    }
  }

  /** Collects garbage, so that only live objects remain. */
  async collect(): Promise<void> {
    await this.session.post("HeapProfiler.collectGarbage");
  }

  close(): void {
    this.session.disconnect();
  }

  private async fetchProfile(): Promise<HeapProfile> {
    const { profile } = await this.session.post("HeapProfiler.getSamplingProfile");
    return profile as unknown as HeapProfile;
  }

  private async start(): Promise<void> {
    await this.session.post("HeapProfiler.startSampling", { samplingInterval: heapIntervalBytes });
  }
}

function lastOrdinal({ samples }: HeapProfile): number {
  return samples.reduce((last, { ordinal }) => Math.max(last, ordinal), 0);
}

/** The part of a profile that was allocated after a sample; 0: all of it. */
function since(profile: HeapProfile, after: number): HeapProfile {
  if (after === 0) return profile;
  const samples = profile.samples.filter(({ ordinal }) => ordinal > after);
  const sizes = new Map<number, number>();
  for (const { nodeId, size } of samples) sizes.set(nodeId, (sizes.get(nodeId) ?? 0) + size);
  const resized = (node: HeapNode): HeapNode => ({
    ...node,
    selfSize: sizes.get(node.id) ?? 0,
    children: node.children.map(resized),
  });
  return { head: resized(profile.head), samples };
}
