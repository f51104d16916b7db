/**
 * Probes registered instances from this machine.
 *
 * Only registered addresses are probed, and never link-local ones. An instance can identify itself, which reveals a different
 * process at its address: its HTTP response is then JSON with `service` and `id`, and `role` if it has one, as in
 * `{"service":"web","id":"web-1","role":"primary"}`.
 */

import { once } from "node:events";
import type { RegistryCheck } from "@quorate/etcd-api";
import { isLoopback } from "@quorate/foundation/loopback";
import type { Probe } from "@quorate/registry";
import type { CheckResult } from "@quorate/registry-server/prober";
import { checkInteger, type OperationOptions } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { addressOf, type ShownInstance } from "./instances.ts";
import { type ProbeHostOption, probeHostOf } from "./probe-host.ts";

/** How instances are probed. */
export type InstanceProbeOptions = OperationOptions &
  ProbeHostOption & {
    /** The timeout of each probe, in milliseconds. Default 2000. */
    readonly timeoutMs?: number;
    /** The number of concurrent probes. Default 32. */
    readonly parallel?: number;
    /** Probes all instances by HTTP at this path. By default each is probed with its HTTP or gRPC check, or else by TCP. */
    readonly httpPath?: string;
  };

/** What an instance reports about itself. Fields that it does not report are empty. */
export type Identity = { readonly service: string; readonly id: string; readonly role: string };

/** The outcome of probing an instance. `result` is null if it has no address. */
export type ProbedInstance = {
  readonly instance: ShownInstance;
  readonly result: CheckResult | null;
  readonly identity: Identity;
  /** Set by {@link probeUdp}. */
  readonly mayServeUdp?: boolean;
};

const timeoutMsDefault = 2000;
const parallelDefault = 32;
/** Closed on nearly every host, and harmless where it is open (RFC 863). */
const discardPort = 9;

/** Probes the instances and returns the outcomes in the same order. @throws OperationError `invalid-argument` */
export async function probeInstances(
  instances: readonly ShownInstance[],
  {
    timeoutMs = timeoutMsDefault,
    parallel = parallelDefault,
    httpPath = "",
    signal,
    onProgress,
    ...hostOption
  }: InstanceProbeOptions & { readonly signal: AbortSignal },
): Promise<readonly ProbedInstance[]> {
  checkInteger("timeoutMs", timeoutMs, 1);
  checkInteger("parallel", parallel, 1);
  if (httpPath !== "" && !httpPath.startsWith("/"))
    throw new OperationError("invalid-argument", `httpPath is "${httpPath}"; use a path such as /health`);
  // The prober rejects link-local addresses regardless of the allowed networks.
  const run = await probeHostOf(hostOption).loadCheckRunner({ allowedNetworks: ["0.0.0.0/0", "::/0"] });
  signal.throwIfAborted();
  const probed: ProbedInstance[] = [];
  const queue = instances.entries();
  let done = 0;
  const work = async (): Promise<void> => {
    for (const [at, instance] of queue) {
      const probe = probeOf(instance, httpPath);
      const result = probe === null ? null : await run({ attributes: {} }, { probe, timeoutMs });
      if (signal.aborted) return;
      probed[at] = { instance, result, identity: identityOf(result?.answer ?? "") };
      done += 1;
      onProgress?.({ phase: "probe", unit: "instances", done, total: instances.length });
    }
  };
  // A running probe cannot be cancelled, so an abort leaves it to its timeout.
  const finished = new AbortController();
  const aborted = once(signal, "abort", { signal: finished.signal });
  const workers = Array.from({ length: Math.min(parallel, instances.length) }, work);
  await Promise.race([Promise.all(workers), aborted]).finally(() => finished.abort());
  signal.throwIfAborted();
  return probed;
}

/** Marks the offered instances without a check whose hosts refuse TCP but not UDP. A registration does not name its protocol. */
export async function probeUdp(
  probed: readonly ProbedInstance[],
  options: InstanceProbeOptions & { readonly signal: AbortSignal },
): Promise<readonly ProbedInstance[]> {
  const { timeoutMs = timeoutMsDefault, parallel = parallelDefault, signal } = options;
  const { refusesUdp } = probeHostOf(options);
  if (refusesUdp === undefined) return probed;
  const marked = [...probed];
  const queue = probed.entries();
  const work = async (): Promise<void> => {
    for (const [at, outcome] of queue) {
      const { offered, registration } = outcome.instance;
      if (!outcome.result?.isSilent || !offered || registration.checks.some(({ kind }) => kind !== "none"))
        continue;
      // The prober has resolved and allowed these addresses. A silent result holds no text from the instance.
      for (const [, address = ""] of outcome.result.output.matchAll(/ECONNREFUSED ([\da-f.:]+):\d/g)) {
        const refuses = (port: number) => refusesUdp(address, port, timeoutMs, AbortSignal.any([signal]));
        // Silence means nothing if a firewall drops all datagrams.
        if (!(await refuses(registration.port)) && (await refuses(discardPort)))
          marked[at] = { ...outcome, mayServeUdp: true };
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(parallel, probed.length) }, work));
  return marked;
}

const anonymous: Identity = { service: "", id: "", role: "" };

/** Parses the identity in a response body. */
export function identityOf(body: string): Identity {
  if (!body.trimStart().startsWith("{")) return anonymous;
  try {
    const fields = JSON.parse(body) as Readonly<Record<string, unknown>>;
    const [service = "", id = "", role = ""] = [fields["service"], fields["id"], fields["role"]].map(
      (value) => (typeof value === "string" ? value : undefined),
    );
    return { service, id, role };
  } catch {
    return anonymous;
  }
}

/** Builds a probe from the instance's first network check, always for its own address. Null if it has no address. */
export function probeOf({ registration }: ShownInstance, httpPath: string): Probe | null {
  const place = addressOf(registration);
  if (registration.port === 0 || place === "") return null;
  const byHttp = (url: string, check: RegistryCheck | null): Probe => {
    return {
      kind: "http",
      url,
      method: check?.method || "GET",
      headers: {},
      body: "",
      followsRedirects: check?.followRedirects ?? false,
      tls: tlsOf(check),
    };
  };
  if (httpPath !== "") return byHttp(`http://${place}${httpPath}`, null);
  const check = registration.checks.find(({ kind }) => ["http", "grpc", "tcp", "h2ping"].includes(kind));
  if (check?.kind === "http") {
    const url = URL.parse(check.target);
    if (url !== null && isRepeatable(check, url, registration)) {
      // A check may use another port of the same host. Another host would be a different process.
      const isHere = url.hostname.replace(/^\[(.*)\]$/, "$1") === registration.address;
      return byHttp(isHere ? url.href : `${url.protocol}//${place}${url.pathname}${url.search}`, check);
    }
  }
  if (check?.kind === "grpc")
    return { kind: "grpc", target: place, service: check.grpcService, tls: tlsOf(check) };
  // A service that does not speak HTTP may treat an HTTP request as an attack.
  return { kind: "tcp", target: place, tls: null };
}

/** Members do not reveal a check's body, its login or the values of its headers, and a port of `localhost` may be closed to other machines. */
function isRepeatable(
  { method, headers }: RegistryCheck,
  url: URL,
  { address, port }: ShownInstance["registration"],
): boolean {
  const host = url.hostname.replace(/^\[|\]$/g, "");
  const isLocalPort =
    (isLoopback(host) || host === "0.0.0.0") && host !== address && Number(url.port || port) !== port;
  return (
    /^(?:GET|HEAD|)$/i.test(method) &&
    !headers.some(({ key }) => key.toLowerCase() === "host") &&
    url.username === "" &&
    !isLocalPort
  );
}

function tlsOf(
  check: RegistryCheck | null,
): { readonly serverName: string; readonly skipVerify: boolean } | null {
  return check?.tls === true ? { serverName: check.tlsServerName, skipVerify: check.tlsSkipVerify } : null;
}
