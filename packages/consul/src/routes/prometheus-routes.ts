/**
 * Service discovery for Prometheus: a list for `http_sd_configs` with the labels of `consul_sd_configs`, and Eureka's
 * format for `eureka_sd_configs`.
 */

import type { Instance } from "@quorate/registry";
import { encodeBody, registryResponse } from "../http/registry-response.ts";
import type { ConsulRequest } from "../http/request.ts";
import { badRequest } from "../http/response.ts";
import type { Route } from "../http/routes.ts";
import { clusterService } from "../services/catalog.ts";
import { type CatalogRoutesDeps, readableServices, readableSpellings } from "../services/catalog-routes.ts";
import {
  type AgentService,
  aggregatedStatus,
  type CatalogNode,
  describeService,
  describeServiceChecks,
} from "../services/description.ts";
import { hasNodeMeta, hasTags } from "../services/queries.ts";
import { serviceNamespace } from "../services/service-definition.ts";

/** A scrape target. */
type Target = {
  readonly instance: Instance;
  readonly service: AgentService;
  readonly node: CatalogNode;
  readonly health: ReturnType<typeof aggregatedStatus>;
};

const healths: readonly string[] = [
  "passing",
  "warning",
  "critical",
  "maintenance",
] satisfies readonly Target["health"][];

/** The dependencies of the Prometheus routes. */
export type PrometheusRoutesDeps = Pick<CatalogRoutesDeps, "catalog" | "callerOf"> & {
  readonly api: Pick<CatalogRoutesDeps["api"], "demandService">;
};

/** `GET /prometheus/targets` and `GET /eureka/apps`. */
export function prometheusRoutes({ catalog, api, callerOf }: PrometheusRoutesDeps): readonly Route[] {
  const { nodes, ids } = catalog;
  const describe = (instance: Instance): Target => {
    const node = nodes.of(instance);
    const checks = [
      ...nodes.checksOf(instance),
      ...describeServiceChecks(instance, ids.of(instance), node.Node),
    ];
    return {
      instance,
      node,
      service: describeService(instance, ids.of(instance), node),
      health: aggregatedStatus(checks),
    };
  };
  /**
   * The instances that match the requested services, tags, nodes and health. Without a filter, all except the members.
   */
  const find = async (request: ConsulRequest): Promise<readonly Target[]> => {
    const [asked, wantedHealths] = [request.texts("service"), request.texts("health")];
    const wrong = wantedHealths.find((health) => !healths.includes(health));
    if (wrong !== undefined)
      throw badRequest(`Invalid health: "${wrong}" must be one of ${healths.join(", ")}`);
    const caller = await callerOf(request);
    const only = asked.length === 0 ? readableServices({ catalog, api }, caller) : [];
    const spellings = asked.flatMap((name) => {
      const readable = readableSpellings({ catalog, api }, name, caller);
      if (readable.length === 0) api.demandService(serviceNamespace, name, caller);
      return readable;
    });
    const names = only.length > 0 ? only : catalog.serviceNames().map(([name]) => name);
    const all = names.filter((name) => name !== clusterService);
    return [...new Set(asked.length === 0 ? all : spellings)]
      .flatMap((name) => catalog.instances(name))
      .filter((instance) => hasTags(request, instance))
      .map(describe)
      .filter(({ node }) => hasNodeMeta(request, node))
      .filter(({ health }) => wantedHealths.length === 0 || wantedHealths.includes(health));
  };
  return [
    {
      method: "GET",
      path: "/prometheus/targets",
      handle: async (request) => {
        // Labels copy the tags, so they exist only while their target is encoded.
        const groups = (await find(request)).map((target) => ({
          toJSON: () => ({ targets: [placeOf(target)], labels: labelsOf(target) }),
        }));
        return registryResponse(request, groups);
      },
    },
    {
      method: "GET",
      path: "/eureka/apps",
      handle: async (request) => {
        const targets = await find(request);
        const body = encodeBody(request, () => eurekaApps(targets));
        return { status: 200, headers: { "Content-Type": "application/xml" }, body };
      },
    },
  ];
}

/** `host:port`; without a port it is that of the scheme. */
function placeOf({ service, node }: Target): string {
  const host = service.Address || node.Address;
  const written = host.includes(":") ? `[${host}]` : host;
  return service.Port === 0 ? written : `${written}:${service.Port}`;
}

function labelsOf({ service, node, health }: Target): Readonly<Record<string, string>> {
  const labels = {
    address: node.Address,
    dc: node.Datacenter,
    health,
    node: node.Node,
    service: service.Service,
    service_address: service.Address,
    service_id: service.ID,
    service_port: String(service.Port),
    // With commas at both ends, so that a pattern can ask for a whole tag.
    tags: `,${service.Tags.join(",")},`,
    ...prefixed("metadata_", node.Meta),
    ...prefixed("service_metadata_", service.Meta),
    ...prefixed("tagged_address_", node.TaggedAddresses),
  };
  return prefixed("__meta_consul_", labels);
}

function prefixed(
  prefix: string,
  values: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [`${prefix}${name.replace(/\W/g, "_")}`, value]),
  );
}

const eurekaStatus: Readonly<Record<Target["health"], string>> = {
  passing: "UP",
  warning: "UP",
  critical: "DOWN",
  maintenance: "OUT_OF_SERVICE",
};

/** All instances as Eureka lists them: an application for each service. */
function* eurekaApps(targets: readonly Target[]): Generator<string> {
  const services = Map.groupBy(targets, ({ service }) => service.Service.toUpperCase());
  yield '<?xml version="1.0" encoding="UTF-8"?>\n<applications>';
  for (const [name, instances] of services) {
    yield `<application>${element("name", text(name))}`;
    for (const instance of instances) yield eurekaInstance(instance);
    yield "</application>";
  }
  yield "</applications>\n";
}

function eurekaInstance({ service, node, health, instance }: Target): string {
  const address = service.Address || node.Address;
  const metadata = Object.entries(service.Meta).map(([name, value]) =>
    // A name in XML is not empty, and does not begin with a digit or a hyphen.
    element(name.replace(/[^\w-]/g, "_").replace(/^(?=[\d-]|$)/, "_"), text(value)),
  );
  return element(
    "instance",
    [
      element("instanceId", text(instance.id)),
      element("hostName", text(address)),
      element("app", text(service.Service.toUpperCase())),
      element("ipAddr", text(address)),
      element("status", eurekaStatus[health]),
      `<port enabled="true">${service.Port}</port><securePort enabled="false">443</securePort>`,
      element("countryId", "1"),
      `<dataCenterInfo class="com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo"><name>MyOwn</name></dataCenterInfo>`,
      element("metadata", metadata.join("")),
      element("vipAddress", text(service.Service)),
    ].join(""),
  );
}

function element(name: string, content: string): string {
  return `<${name}>${content}</${name}>`;
}

/** Text as XML has it; characters that it cannot have are left out. */
function text(value: string): string {
  return value
    .replace(/[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu, "")
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;");
}
