/**
 * Converts between the registry's wire messages and its values.
 */

import {
  ListInstancesResponse,
  type Pair,
  RecordVersion,
  RegisteredInstance,
  Registration as RegistrationMessage,
  RegistryCheck,
  RpcCode,
  RpcError,
  Standing,
} from "@quorate/etcd-api";
import type { MemberClock } from "@quorate/member";
import {
  type Check,
  type CheckDefinition,
  type Health,
  healthOf,
  type Instance,
  isOffered,
  type Probe,
  type Registration,
  RegistryFormatError,
  type RegistryRecord,
  readRegistration,
  registrationLimits,
  reportedStatusOf,
  withoutSecrets,
} from "@quorate/registry";
import { defaultNamespace, type QueryMetadata } from "./registry-api.ts";

/** A registration as it was sent, checked. @throws RpcError that names the field */
export function toRegistration(message: RegistrationMessage | null): Registration {
  if (message === null) throw new RpcError(RpcCode.invalidArgument, "there is no registration");
  const { weight, warningWeight } = message;
  try {
    checkListLengths(message);
    return readRegistration({
      ...message,
      namespace: message.namespace || defaultNamespace,
      id: message.id || message.service,
      meta: fromPairs(message.meta),
      taggedAddresses: Object.fromEntries(
        message.taggedAddresses.map(({ name, address, port }) => [name, { address, port }]),
      ),
      weights: { passing: weight || 1, warning: warningWeight || 1 },
      checks: message.checks.map(toCheck),
      attributes: {},
    });
  } catch (error) {
    if (error instanceof RegistryFormatError) throw new RpcError(RpcCode.invalidArgument, error.message);
    throw error;
  }
}

/** Rejects a list that is too long before anything is built from it. @throws RegistryFormatError */
function checkListLengths({ tags, meta, taggedAddresses, checks }: RegistrationMessage): void {
  const check = (name: string, { length }: readonly unknown[], max: number): void => {
    if (length > max)
      throw new RegistryFormatError(`${name} has ${length} items; at most ${max} are allowed`);
  };
  const limits = registrationLimits;
  check("tags", tags, limits.tags);
  check("meta", meta, limits.meta);
  check("taggedAddresses", taggedAddresses, limits.addresses);
  check("checks", checks, limits.checks);
  for (const [at, { headers }] of checks.entries())
    check(`checks[${at}].probe.headers`, headers, limits.headers * limits.headerValues);
}

function toCheck(
  message: RegistryCheck,
): CheckDefinition & { readonly status: Health; readonly output: string } {
  const { kind, removes, criticalMs } = message;
  const isProbed = kind !== "ttl" && kind !== "none";
  return {
    ...message,
    id: message.id || kind,
    name: message.name || `${kind} check`,
    probe: toProbe(message),
    intervalMs: message.intervalMs || (isProbed ? 10_000 : 0),
    timeoutMs: message.timeoutMs || (isProbed ? 2000 : 0),
    removeAfterMs: removes ? criticalMs : null,
    // The registration's reader reports an invalid value.
    status: (message.status || (isProbed ? "critical" : "passing")) as Health,
  };
}

function toProbe(message: RegistryCheck): Probe {
  const { kind, target } = message;
  const tls = message.tls ? { serverName: message.tlsServerName, skipVerify: message.tlsSkipVerify } : null;
  switch (kind) {
    case "ttl":
      return { kind, ttlMs: message.ttlMs };
    case "http": {
      const groups = Map.groupBy(message.headers, ({ key }) => key);
      const headers = Object.fromEntries(
        [...groups].map(([key, pairs]) => [key, pairs.map(({ value }) => value)]),
      );
      const { body, method, followRedirects: followsRedirects } = message;
      return { kind, url: target, method: method || "GET", headers, body, followsRedirects, tls };
    }
    case "tcp":
    case "h2ping":
      return { kind, target, tls };
    case "grpc":
      return { kind, target, service: message.grpcService, tls };
    case "alias":
      return { kind, instance: target };
    case "none":
      return { kind };
    default:
      throw new RegistryFormatError(
        `a check of the kind "${kind}" is unknown; the kinds are ttl, http, tcp, grpc, h2ping, alias and none`,
      );
  }
}

/** An instance for the wire. */
export function fromInstance(instance: Instance, nameOf: (member: number) => string): RegisteredInstance {
  const { namespace, service, id, address, port, tags, zone, node } = instance;
  const { taggedAddresses, weights, protection, flapping } = instance;
  const registration = RegistrationMessage.create({
    namespace,
    service,
    id,
    address,
    port,
    tags,
    zone,
    node,
    meta: toPairs(instance.meta),
    taggedAddresses: Object.entries(taggedAddresses).map(([name, place]) => ({ name, ...place })),
    weight: weights.passing,
    warningWeight: weights.warning,
    checks: instance.checks.map(fromCheck),
  });
  return RegisteredInstance.create({
    registration,
    fence: instance.fence,
    seq: instance.seq,
    owner: instance.owner === 0 ? "" : nameOf(instance.owner),
    health: healthOf(instance),
    offered: isOffered(instance),
    registeredMs: instance.registeredMs,
    maintenance: instance.maintenance ?? "",
    draining: instance.isDraining,
    protection: protection?.reason ?? "",
    protectedSinceMs: protection?.sinceMs ?? 0,
    flappingChanges: flapping?.changes ?? 0,
    flappingUntilMs: flapping?.untilMs ?? 0,
  });
}

function fromCheck(check: Check): RegistryCheck {
  const { id, name, notes, intervalMs, timeoutMs, output, removeAfterMs } = check;
  const probe = withoutSecrets(check.probe);
  const tls = "tls" in probe ? probe.tls : null;
  const common = RegistryCheck.create({
    id,
    name,
    notes,
    intervalMs,
    timeoutMs,
    status: reportedStatusOf(check),
    output,
    successBeforePassing: check.successBeforePassing,
    failuresBeforeWarning: check.failuresBeforeWarning,
    failuresBeforeCritical: check.failuresBeforeCritical,
    kind: probe.kind,
    tls: tls !== null,
    tlsServerName: tls?.serverName ?? "",
    tlsSkipVerify: tls?.skipVerify ?? false,
    removes: removeAfterMs !== null,
    criticalMs: removeAfterMs ?? 0,
    sinceMs: check.sinceMs,
  });
  switch (probe.kind) {
    case "ttl":
      return { ...common, ttlMs: probe.ttlMs };
    case "http": {
      const headers = Object.keys(probe.headers).map((key) => ({ key, value: "" }));
      return {
        ...common,
        target: probe.url,
        method: probe.method,
        headers,
        followRedirects: probe.followsRedirects,
      };
    }
    case "grpc":
      return { ...common, target: probe.target, grpcService: probe.service };
    case "alias":
      return { ...common, target: probe.instance };
    case "none":
      return common;
    default:
      return { ...common, target: probe.target };
  }
}

/** Converts query metadata to the wire format. */
export function fromStanding({ mode, member, hasQuorum, ageMs, missing }: QueryMetadata): Standing {
  return Standing.create({ mode, member, quorum: hasQuorum, ageMs, missingMembers: missing });
}

/** A list of instances for the wire. */
export function listResponse(
  instances: readonly Instance[],
  index: number,
  standing: QueryMetadata,
  nameOf: (member: number) => string,
): ListInstancesResponse {
  const shown = instances.map((instance) => fromInstance(instance, nameOf));
  return ListInstancesResponse.create({ instances: shown, index, standing: fromStanding(standing) });
}

/** The encoded form of one message that goes to many streams, by codec. */
export type SharedFrames = Map<object, Uint8Array>;

/** A list that goes to many. */
export type SharedList = { readonly response: ListInstancesResponse; readonly frames: SharedFrames };

/** How long a list's staleness is cached, in milliseconds. */
const sharedMs = 100;

/**
 * Shares lists among the followers of a service: after a change they all need the same list, which is built and encoded
 * once.
 */
export class SharedLists {
  private readonly clock: Pick<MemberClock, "now">;
  private readonly nameOf: (member: number) => string;
  /** Keyed by the list itself, so an entry is dropped when a change replaces the list. */
  private readonly made = new WeakMap<readonly Instance[], SharedList & { readonly atMs: number }>();

  constructor(clock: Pick<MemberClock, "now">, nameOf: (member: number) => string) {
    this.clock = clock;
    this.nameOf = nameOf;
  }

  of(instances: readonly Instance[], index: number, standing: QueryMetadata): SharedList {
    const nowMs = this.clock.now();
    const known = this.made.get(instances);
    if (known !== undefined && known.response.index === index && nowMs - known.atMs < sharedMs) return known;
    const response = listResponse(instances, index, standing, this.nameOf);
    const list = { response, frames: new Map(), atMs: nowMs };
    this.made.set(instances, list);
    return list;
  }
}

/** One side of a difference. */
export function fromRecord(
  record: RegistryRecord | null,
  nameOf: (member: number) => string,
): RecordVersion | null {
  if (record === null) return null;
  const { fence, seq, owner, changedUs } = record;
  const state = record.kind === "instance" ? healthOf(record) : `removed (${record.reason})`;
  return RecordVersion.create({
    fence,
    seq,
    owner: nameOf(owner),
    changedMs: Math.round(changedUs / 1000),
    state,
  });
}

function toPairs(map: Readonly<Record<string, string>>): Pair[] {
  return Object.entries(map).map(([key, value]) => ({ key, value }));
}

function fromPairs(pairs: readonly Pair[]): Readonly<Record<string, string>> {
  return Object.fromEntries(pairs.map(({ key, value }) => [key, value]));
}
