/**
 * Converts registry instances to Consul's response format, and defines the fields that filters may select.
 */

import { isIP } from "node:net";
import { formatDuration } from "@quorate/foundation";
import {
  type Check,
  type Endpoint,
  fallbackIdAttribute,
  type Health,
  hostMemberOf,
  type Instance,
  indexesOf,
  type Probe,
  reportedStatusOf,
  withoutSecrets,
} from "@quorate/registry";
import type { Shape } from "../filter/filter.ts";
import { attributeNames, type NamedPort, portsOf } from "./service-definition.ts";

/** Begins the maintenance reason of an instance whose node is in maintenance. */
export const nodeMaintenancePrefix = "node maintenance: ";

/** A host of the catalog. */
export type CatalogNode = {
  readonly ID: string;
  readonly Node: string;
  readonly Address: string;
  readonly Datacenter: string;
  readonly TaggedAddresses: Readonly<Record<string, string>>;
  readonly Meta: Readonly<Record<string, string>>;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
};

type ConsulEndpoint = { readonly Address: string; readonly Port: number };

/** A service as it appears in agent and health responses. */
export type AgentService = {
  readonly ID: string;
  readonly Service: string;
  readonly Tags: readonly string[];
  readonly Meta: Readonly<Record<string, string>>;
  readonly Port: number;
  readonly Ports?: readonly NamedPort[];
  readonly Address: string;
  readonly SocketPath?: string;
  readonly TaggedAddresses?: Readonly<Record<string, ConsulEndpoint>>;
  readonly Weights: { readonly Passing: number; readonly Warning: number };
  readonly EnableTagOverride: boolean;
  readonly Kind?: string;
  readonly Proxy?: unknown;
  readonly Connect?: unknown;
  readonly Locality?: { readonly Region: string; readonly Zone: string };
  readonly Datacenter: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
};

/** A check of a service, or of a node. */
export type HealthCheck = {
  readonly Node: string;
  readonly CheckID: string;
  readonly Name: string;
  readonly Status: Health;
  readonly Notes: string;
  readonly Output: string;
  readonly ServiceID: string;
  readonly ServiceName: string;
  readonly ServiceTags: readonly string[];
  readonly Type: string;
  readonly Interval: string;
  readonly Timeout: string;
  readonly ExposedPort: number;
  readonly Definition: object;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
};

/** The ID with which its client registered an instance. */
export function consulIdOf({ id, attributes }: Instance): string {
  return attributes[attributeNames.consulId] ?? id;
}

/** An ID that no other host's instance has. An instance that was not registered through Consul's API has only its own ID. */
export function longIdOf(instance: Instance): string {
  const { id, attributes } = instance;
  return id === consulIdOf(instance) ? (attributes[fallbackIdAttribute] ?? id) : id;
}

/** The ID of a check of an instance that is listed as `id`: it gets the same suffix. */
export function listedCheckId(check: string, instance: Instance, id: string): string {
  const given = consulIdOf(instance);
  return id.startsWith(given) ? check + id.slice(given.length) : `${check}@${id}`;
}

/** The check of an instance that a client means by its registered or its listed ID. */
export function findCheck(instance: Instance, id: string): Check | undefined {
  const { checks } = instance;
  return (
    checks.find((check) => check.id === id) ??
    checks.find((check) => listedCheckId(check.id, instance, longIdOf(instance)) === id)
  );
}

/** The ID that a client gave, from a registry ID with an appended address. */
export function withoutAddress(id: string): string {
  return id.split("@", 1)[0] ?? id;
}

/** A service, with the ID and under the node with which the response lists it. */
export function describeService(
  instance: Instance,
  id: string,
  { Address, Datacenter }: CatalogNode,
): AgentService {
  const { attributes, weights, zone } = instance;
  const taggedAddresses = taggedAddressesOf(instance);
  const ports = portsOf(instance);
  const { socketPath, region = "", kind, proxy, connect } = attributes;
  // An address that the registration omitted is left out while it is the node's.
  const isNodes = attributes[attributeNames.addressOf] === "node" && instance.address === Address;
  return {
    ID: id,
    Service: instance.service,
    Tags: instance.tags,
    Meta: instance.meta,
    Port: instance.port,
    ...(ports.length === 0 ? {} : { Ports: ports }),
    Address: isNodes ? "" : instance.address,
    ...(socketPath === undefined ? {} : { SocketPath: socketPath }),
    ...(Object.keys(taggedAddresses).length === 0
      ? {}
      : { TaggedAddresses: mapValues(taggedAddresses, describeEndpoint) }),
    Weights: { Passing: weights.passing, Warning: weights.warning },
    EnableTagOverride: attributes[attributeNames.enableTagOverride] === "true",
    ...(kind === undefined ? {} : { Kind: kind }),
    ...(proxy === undefined ? {} : { Proxy: JSON.parse(proxy) as unknown }),
    ...(connect === undefined ? {} : { Connect: JSON.parse(connect) as unknown }),
    ...(region + zone === "" ? {} : { Locality: { Region: region, Zone: zone } }),
    Datacenter,
    ...definitionIndexes(instance),
  };
}

/** Consul's agent tags the IP address that a service is registered with, unless the registration sets these tags itself. */
function taggedAddressesOf({
  address,
  port,
  attributes,
  taggedAddresses,
}: Instance): Instance["taggedAddresses"] {
  const { consulId, external, addressOf } = attributeNames;
  const isGivenToAgent = consulId in attributes && !(external in attributes) && !(addressOf in attributes);
  const family = isGivenToAgent ? isIP(address) : 0;
  if (family === 0) return taggedAddresses;
  const own = { address, port };
  return { [`lan_ipv${family}`]: own, [`wan_ipv${family}`]: own, ...taggedAddresses };
}

/** An instance in `catalog/service`: one flat object with the fields of the node and the service. */
export function describeCatalogService(instance: Instance, id: string, node: CatalogNode): object {
  const service = describeService(instance, id, node);
  return {
    ID: node.ID,
    Node: node.Node,
    Address: node.Address,
    Datacenter: node.Datacenter,
    TaggedAddresses: node.TaggedAddresses,
    NodeMeta: node.Meta,
    ServiceKind: service.Kind ?? "",
    ServiceID: service.ID,
    ServiceName: service.Service,
    ServiceTags: service.Tags,
    ServiceAddress: service.Address,
    ServiceTaggedAddresses: service.TaggedAddresses ?? {},
    ServiceWeights: service.Weights,
    ServiceMeta: service.Meta,
    ServicePort: service.Port,
    ...(service.Ports === undefined ? {} : { ServicePorts: service.Ports }),
    ServiceSocketPath: service.SocketPath ?? "",
    ServiceEnableTagOverride: service.EnableTagOverride,
    ServiceProxy: service.Proxy ?? {},
    ServiceConnect: service.Connect ?? {},
    ...(service.Locality === undefined ? {} : { ServiceLocality: service.Locality }),
    CreateIndex: service.CreateIndex,
    ModifyIndex: service.ModifyIndex,
  };
}

/**
 * The checks of a service. Maintenance and flap damping appear as checks too.
 *
 * @param id the ID with which the response lists the service
 */
export function describeServiceChecks(instance: Instance, id: string, node: string): readonly HealthCheck[] {
  const of = { Node: node, ServiceID: id, ServiceName: instance.service, ServiceTags: instance.tags };
  const checks = instance.checks.map((check) => ({
    ...describeCheck(check, instance),
    ...of,
    CheckID: listedCheckId(check.id, instance, id),
  }));
  const held: HealthCheck[] = [];
  // A host-bound service always has its node's checks, and `_node_maintenance` among them.
  const isOfNode = hostMemberOf(instance) !== null && instance.maintenance?.startsWith(nodeMaintenancePrefix);
  if (instance.maintenance !== null && !isOfNode)
    held.push({
      ...maintenanceCheck(
        `_service_maintenance:${id}`,
        "Service Maintenance Mode",
        instance.maintenance,
        instance,
      ),
      ...of,
    });
  if (instance.flapping !== null) {
    const { changes, untilMs } = instance.flapping;
    const reason = `it failed ${changes} times within minutes; if it stays healthy, it returns at ${new Date(untilMs).toISOString()}`;
    held.push({
      ...sign(`_service_flapping:${id}`, "Service is held back", reason, "flapping", healthIndexes(instance)),
      ...of,
    });
  }
  return [...checks, ...held];
}

/** A check of a node: it counts for every service there. `record` is the node's in the registry. */
export function describeNodeChecks(record: Instance): readonly HealthCheck[] {
  const of = { Node: record.id, ServiceID: "", ServiceName: "", ServiceTags: [] };
  const checks = record.checks.map((check) => ({ ...describeCheck(check, record), ...of }));
  if (record.maintenance === null) return checks;
  const maintenance = maintenanceCheck(
    "_node_maintenance",
    "Node Maintenance Mode",
    record.maintenance,
    record,
  );
  return [...checks, { ...maintenance, ...of }];
}

/** The liveness check of a node that is a member. */
export function describeMemberCheck(
  { Node, CreateIndex, ModifyIndex }: CatalogNode,
  status: Health,
  output: string,
): HealthCheck {
  const indexes = { CreateIndex, ModifyIndex };
  return {
    ...sign("serfHealth", "Serf Health Status", "", "", indexes),
    Node,
    Status: status,
    Output: output,
  };
}

/** As Consul aggregates: maintenance is worse than critical. */
export function aggregatedStatus(checks: readonly HealthCheck[]): Health | "maintenance" {
  if (checks.some(({ CheckID }) => /^_(node|service)_maintenance/.test(CheckID))) return "maintenance";
  for (const status of ["critical", "warning"] as const)
    if (checks.some(({ Status }) => Status === status)) return status;
  return "passing";
}

type Indexes = Pick<CatalogNode, "CreateIndex" | "ModifyIndex">;

/** The indexes of a service or a node, which do not move with its checks. */
export function definitionIndexes(record: Instance): Indexes {
  const { create, definition } = indexesOf(record);
  return { CreateIndex: create, ModifyIndex: definition };
}

function healthIndexes(record: Instance): Indexes {
  const { create, health } = indexesOf(record);
  return { CreateIndex: create, ModifyIndex: health };
}

function describeCheck(check: Check, instance: Instance): HealthCheck {
  const { intervalMs, timeoutMs, probe } = check;
  const isRun = probe.kind !== "ttl" && probe.kind !== "none" && probe.kind !== "alias";
  const { protection } = instance;
  return {
    Node: "",
    CheckID: check.id,
    Name: check.name,
    Status: reportedStatusOf(check),
    Notes: check.notes,
    Output: protection === null ? check.output : `${check.output} (protected: ${protection.reason})`,
    ServiceID: "",
    ServiceName: "",
    ServiceTags: [],
    Type: probe.kind === "none" ? "" : probe.kind,
    Interval: isRun ? duration(intervalMs) : "",
    Timeout: isRun ? duration(timeoutMs) : "",
    ExposedPort: 0,
    Definition: isRun ? define(check) : {},
    ...healthIndexes(instance),
  };
}

function define({ probe, intervalMs, timeoutMs, removeAfterMs }: Check): object {
  return {
    ...defineProbe(withoutSecrets(probe)),
    Interval: duration(intervalMs),
    Timeout: duration(timeoutMs),
    DeregisterCriticalServiceAfter: duration(removeAfterMs ?? 0),
  };
}

function defineProbe(probe: Probe): object {
  if (!("tls" in probe)) return {};
  const tls =
    probe.tls === null ? {} : { TLSServerName: probe.tls.serverName, TLSSkipVerify: probe.tls.skipVerify };
  const usesTls = probe.tls !== null;
  switch (probe.kind) {
    case "http":
      return { HTTP: probe.url, Method: probe.method, Header: probe.headers, Body: probe.body, ...tls };
    case "tcp":
      return { TCP: probe.target, TCPUseTLS: usesTls, ...tls };
    case "grpc":
      return {
        GRPC: probe.service === "" ? probe.target : `${probe.target}/${probe.service}`,
        GRPCUseTLS: usesTls,
        ...tls,
      };
    case "h2ping":
      return { H2PING: probe.target, H2PingUseTLS: usesTls, ...tls };
  }
}

function maintenanceCheck(id: string, name: string, reason: string, record: Instance): HealthCheck {
  return sign(id, name, reason, "maintenance", healthIndexes(record));
}

/** A synthetic critical check. */
function sign(id: string, name: string, reason: string, type: string, indexes: Indexes): HealthCheck {
  return {
    Node: "",
    CheckID: id,
    Name: name,
    Status: "critical",
    Notes: reason,
    Output: reason,
    ServiceID: "",
    ServiceName: "",
    ServiceTags: [],
    Type: type,
    Interval: "",
    Timeout: "",
    ExposedPort: 0,
    Definition: {},
    ...indexes,
  };
}

function describeEndpoint({ address, port }: Endpoint): ConsulEndpoint {
  return { Address: address, Port: port };
}

function duration(ms: number): string {
  return formatDuration(ms * 1e6);
}

function mapValues<From, To>(
  values: Readonly<Record<string, From>>,
  change: (value: From) => To,
): Readonly<Record<string, To>> {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, change(value)]));
}

const pairs = { map: "text" } as const;
const endpoints = { map: { fields: { Address: "text", Port: "number" } } } as const;
const weights = { fields: { Passing: "number", Warning: "number" } } as const;
const connect = { fields: { Native: "flag" } } as const;
const proxy = {
  fields: {
    DestinationServiceName: "text",
    DestinationServiceID: "text",
    LocalServiceAddress: "text",
    LocalServicePort: "number",
    Mode: "text",
  },
} as const;

const nodeShape = {
  fields: {
    ID: "text",
    Node: "text",
    Address: "text",
    Datacenter: "text",
    TaggedAddresses: pairs,
    Meta: pairs,
  },
} as const;

const serviceShape = {
  fields: {
    ID: "text",
    Service: "text",
    Kind: "text",
    Tags: "texts",
    Address: "text",
    Port: "number",
    SocketPath: "text",
    TaggedAddresses: endpoints,
    Meta: pairs,
    Weights: weights,
    EnableTagOverride: "flag",
    Proxy: proxy,
    Connect: connect,
  },
} as const;

const checkShape = {
  fields: {
    Node: "text",
    CheckID: "text",
    Name: "text",
    Status: "text",
    Notes: "text",
    Output: "text",
    ServiceID: "text",
    ServiceName: "text",
    ServiceTags: "texts",
    Type: "text",
  },
} as const;

/** The fields that filters may select, by the type of the response's elements. */
export const shapes = {
  node: nodeShape,
  service: serviceShape,
  check: checkShape,
  catalogService: {
    fields: {
      ID: "text",
      Node: "text",
      Address: "text",
      Datacenter: "text",
      TaggedAddresses: pairs,
      NodeMeta: pairs,
      ServiceKind: "text",
      ServiceID: "text",
      ServiceName: "text",
      ServiceTags: "texts",
      ServiceAddress: "text",
      ServiceTaggedAddresses: endpoints,
      ServiceMeta: pairs,
      ServicePort: "number",
      ServiceWeights: weights,
      ServiceEnableTagOverride: "flag",
      ServiceProxy: proxy,
      ServiceConnect: connect,
    },
  },
  health: { fields: { Node: nodeShape, Service: serviceShape, Checks: { list: checkShape } } },
} as const satisfies Readonly<Record<string, Shape>>;
