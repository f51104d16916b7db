/**
 * `catalog` and `health`: the routes for service discovery.
 */

import type { Instance } from "@quorate/registry";
import type { QueryMetadata, RegistryCaller } from "@quorate/registry-server";
import { RpcError } from "@quorate/server";
import type { Shape } from "../filter/filter.ts";
import type { Resource } from "../http/blocking.ts";
import { bodyFields } from "../http/body-fields.ts";
import { Fields } from "../http/fields.ts";
import { registryResponse } from "../http/registry-response.ts";
import type { ConsulRequest } from "../http/request.ts";
import { badRequest, ConsulError, jsonResponse } from "../http/response.ts";
import type { Route } from "../http/routes.ts";
import { clusterService, type ServiceCatalog } from "./catalog.ts";
import { topics } from "./catalog-indexes.ts";
import { readReportedCheck, textOf } from "./check-definition.ts";
import {
  type AgentService,
  type CatalogNode,
  describeCatalogService,
  describeService,
  describeServiceChecks,
  type HealthCheck,
  shapes,
} from "./description.ts";
import { hasNodeMeta, hasTags, keep } from "./queries.ts";
import type { Registrar, RegistryAccess } from "./registrar.ts";
import {
  checkScope,
  readAddress,
  readCatalogService,
  readMeta,
  serviceNamespace,
} from "./service-definition.ts";
import type { Subscribers } from "./subscribers.ts";

/** The dependencies of the catalog routes. */
export type CatalogRoutesDeps = {
  readonly catalog: ServiceCatalog;
  readonly registrar: Registrar;
  readonly api: RegistryAccess;
  readonly datacenter: string;
  /** Identifies the caller and its permissions. @throws ConsulError, RpcError */
  readonly callerOf: (request: ConsulRequest) => Promise<RegistryCaller>;
};

/** One read of the catalog. */
type Read = {
  /** The topics that the response depends on; only one if it asks for a service. */
  readonly topics: readonly [string, ...string[]];
  /** The requested service. Without one, the response is a list of what the caller may read. */
  readonly service?: string;
  /** `spellings`: the names of that service which the caller may read; for a list, see {@link readableServices}. */
  readonly value: (spellings: ReadonlySet<string>, caller: RegistryCaller) => unknown;
  /** Whether the response depends on the caller's address. */
  readonly isPerHost?: boolean;
};

/** A client that is further ahead of this member has its index from another cluster. */
const lagMax = 100_000;

/** Checks in one `catalog/register`: each one that belongs to another service is a registration of its own. */
const checksMax = 256;

/** All of `/v1/catalog` and `/v1/health`. */
export function catalogRoutes(deps: CatalogRoutesDeps): readonly Route[] {
  const { catalog, registrar, callerOf } = deps;
  const { nodes, ids } = catalog;

  const get = (path: string, read: (request: ConsulRequest) => Read): Route => ({
    method: "GET",
    path,
    handle: async (request) => resourceOf(deps, request, read(request), await callerOf(request)),
  });
  /** Checks that are selected by their nodes' metadata depend on the nodes, too. */
  const ofChecks = (request: ConsulRequest, topic: string): Read["topics"] =>
    request.has("node-meta") ? [topic, topics.nodes] : [topic];
  const instancesOf = (spellings: ReadonlySet<string>): readonly Instance[] =>
    [...spellings].flatMap((name) => catalog.instances(name));

  const serviceChecks = (instance: Instance): readonly HealthCheck[] =>
    describeServiceChecks(instance, ids.of(instance), nodes.of(instance).Node);
  /** The readable instances of a node. Null hides a node without any from a caller that may read only some services. */
  const readableOn = (node: CatalogNode, readable: ReadonlySet<string>): readonly Instance[] | null => {
    if (readable.size === 0) return catalog.listedOn(node);
    const there = catalog.listedOn(node).filter(({ service }) => readable.has(service));
    return there.length === 0 ? null : there;
  };
  const hostChecks = (node: CatalogNode, readable: ReadonlySet<string>): readonly HealthCheck[] => {
    const there = readableOn(node, readable);
    if (there === null) return [];
    return [
      ...nodes.checks(
        node.Node,
        there.some(({ seq }) => seq > 0),
      ),
      ...there.flatMap(serviceChecks),
    ];
  };
  /** Instances of a service that are on the right hosts and have the right tags. */
  const wanted = (
    request: ConsulRequest,
    spellings: ReadonlySet<string>,
  ): readonly (readonly [Instance, CatalogNode])[] => {
    const found = instancesOf(spellings).filter((instance) => hasTags(request, instance));
    const placed = found.map((instance) => [instance, nodes.of(instance)] as const);
    return nearest(
      catalog,
      request,
      placed.filter(([, node]) => hasNodeMeta(request, node)),
    );
  };
  /** A list of checks, filtered by node metadata. */
  const checksOf = (request: ConsulRequest, checks: readonly HealthCheck[]): readonly HealthCheck[] => {
    const isOn = (name: string): boolean => {
      const node = nodes.find(name);
      return node !== null && hasNodeMeta(request, node);
    };
    const found = request.has("node-meta") ? checks.filter(({ Node }) => isOn(Node)) : checks;
    return keep(request, shapes.check, found);
  };
  const hostServices = (
    request: ConsulRequest,
    readable: ReadonlySet<string>,
  ): { readonly node: CatalogNode; readonly services: readonly AgentService[] } | null => {
    const node = nodes.find(nodes.spelling(request.name));
    const there = node && readableOn(node, readable);
    if (node === null || there === null) return null;
    const services = there.map((instance) => describeService(instance, ids.of(instance), node));
    return { node, services: keep(request, shapes.service, services) };
  };

  return [
    get("/v1/catalog/services", (request) => {
      const isPlain = !request.has("node-meta") && (request.text("filter") ?? "") === "";
      checkFilter(request, shapes.catalogService);
      return {
        topics: [isPlain ? topics.serviceNames : topics.definitions],
        value: (readable) => {
          const names = catalog.serviceNames().filter(([name]) => readable.size === 0 || readable.has(name));
          if (isPlain) return Object.fromEntries(names);
          // Filtered in one pass, so that the filter's CPU limit holds for the whole request.
          const described = names
            .flatMap(([name]) => catalog.instances(name))
            .map((instance) => [instance, nodes.of(instance)] as const)
            .filter(([, node]) => hasNodeMeta(request, node))
            .map(([instance, node]) => describeCatalogService(instance, ids.of(instance), node));
          const kept = keep(request, shapes.catalogService, described) as readonly {
            readonly ServiceName: string;
            readonly ServiceTags: readonly string[];
          }[];
          return Object.fromEntries(
            [...Map.groupBy(kept, ({ ServiceName }) => ServiceName)].map(([name, instances]) => [
              name,
              [...new Set(instances.flatMap(({ ServiceTags }) => ServiceTags))].sort(),
            ]),
          );
        },
      };
    }),
    get("/v1/catalog/service/:name", (request) => {
      checkFilter(request, shapes.catalogService);
      return {
        service: nameOf(request),
        topics: [topics.service(request.name)],
        value: (spellings) =>
          keep(
            request,
            shapes.catalogService,
            wanted(request, spellings).map(([instance, node]) =>
              describeCatalogService(instance, ids.of(instance), node),
            ),
          ),
      };
    }),
    get("/v1/catalog/nodes", (request) => {
      checkFilter(request, shapes.node);
      return {
        topics: [topics.nodes],
        value: (readable) =>
          keep(
            request,
            shapes.node,
            nodes
              .all()
              .filter(
                (node) =>
                  hasNodeMeta(request, node) && (readable.size === 0 || readableOn(node, readable) !== null),
              ),
          ),
      };
    }),
    get("/v1/catalog/node/:name", (request) => {
      checkFilter(request, shapes.service);
      return {
        topics: [topics.node(request.name)],
        value: (readable) => {
          const found = hostServices(request, readable);
          if (found === null) return null;
          return {
            Node: found.node,
            Services: Object.fromEntries(found.services.map((each) => [each.ID, each])),
          };
        },
      };
    }),
    get("/v1/catalog/node-services/:name", (request) => {
      checkFilter(request, shapes.service);
      return {
        topics: [topics.node(request.name)],
        value: (readable) => {
          const found = hostServices(request, readable);
          return { Node: found?.node ?? null, Services: found?.services ?? [] };
        },
      };
    }),
    get("/v1/health/service/:name", (request) => {
      checkFilter(request, shapes.health);
      const isPassing = passingOf(request);
      return {
        service: nameOf(request),
        topics: [topics.serviceHealth(request.name)],
        value: (spellings) => {
          const all = wanted(request, spellings).map(([instance, node]) => ({
            Node: node,
            Service: describeService(instance, ids.of(instance), node),
            Checks: [
              ...nodes.checksOf(instance),
              ...describeServiceChecks(instance, ids.of(instance), node.Node),
            ],
          }));
          const well = ({ Checks }: { readonly Checks: readonly HealthCheck[] }): boolean =>
            Checks.every(({ Status }) => Status === "passing");
          return keep(request, shapes.health, isPassing ? all.filter(well) : all);
        },
      };
    }),
    get("/v1/health/checks/:service", (request) => {
      checkFilter(request, shapes.check);
      return {
        service: nameOf(request),
        topics: [(request.has("node-meta") ? topics.serviceHealth : topics.serviceChecks)(request.name)],
        // Spring Cloud looks here for its own maintenance, under the ID that it gave.
        isPerHost: true,
        value: (spellings, caller) =>
          checksOf(
            request,
            instancesOf(spellings).flatMap((one) =>
              describeServiceChecks(one, registrar.listedId(one, caller), nodes.of(one).Node),
            ),
          ),
      };
    }),
    get("/v1/health/node/:node", (request) => {
      checkFilter(request, shapes.check);
      return {
        topics: ofChecks(request, topics.nodeChecks(request.name)),
        value: (readable) => {
          const node = nodes.find(nodes.spelling(request.name));
          return node === null ? [] : checksOf(request, hostChecks(node, readable));
        },
      };
    }),
    get("/v1/health/state/:state", (request) => {
      checkFilter(request, shapes.check);
      const state = request.name.toLowerCase();
      if (!/^(any|passing|warning|critical)$/.test(state))
        throw badRequest(
          `Invalid check state: ${JSON.stringify(request.name)} must be any, passing, warning or critical`,
        );
      return {
        topics: ofChecks(request, topics.state(state)),
        value: (readable) => {
          const checks = nodes.all().flatMap((node) => hostChecks(node, readable));
          return checksOf(
            request,
            state === "any" ? checks : checks.filter(({ Status }) => Status === state),
          );
        },
      };
    }),
    {
      method: "PUT",
      path: "/v1/catalog/register",
      handle: async (request) => {
        await registerExternal(
          deps,
          new Fields(request.json(bodyFields.catalogRegister)),
          await callerOf(request),
        );
        return jsonResponse(true, request.isPretty);
      },
    },
    {
      method: "PUT",
      path: "/v1/catalog/deregister",
      handle: async (request) => {
        const fields = new Fields(request.json(bodyFields.catalogDeregister));
        const host = nodes.spelling(textOf(fields, "Node"));
        if (host === "") throw badRequest("Must provide node");
        checkDatacenter(fields, deps.datacenter);
        checkScope(fields);
        const caller = await callerOf(request);
        await registrar.deregisterAt(host, textOf(fields, "ServiceID"), textOf(fields, "CheckID"), caller);
        return jsonResponse(true, request.isPretty);
      },
    },
  ];
}

/** A read as something that blocking queries can wait for. Reading it throws RpcError if the caller lacks the permission. */
function resourceOf(
  { catalog, api }: CatalogRoutesDeps,
  request: ConsulRequest,
  { topics: own, service, value, isPerHost = false }: Read,
  caller: RegistryCaller,
): Resource {
  const { indexes } = catalog;
  // Which nodes a filtered list shows depends on where the services run.
  const isFiltered = service === undefined && !mayRead(api, null, caller);
  const watched: Read["topics"] = isFiltered ? [...own, topics.definitions] : own;
  // Checked at each read: a caller that loses its access while it waits gets an error, not an empty list of instances.
  const spellings = (): readonly string[] => {
    if (service === undefined) return readableServices({ catalog, api }, caller);
    const readable = readableSpellings({ catalog, api }, service, caller);
    if (readable.length === 0) api.demandService(serviceNamespace, service, caller);
    return readable;
  };
  // Unlike the greatest index, the sum rises whenever one of the topics does.
  const index = (): number => watched.reduce((sum, topic) => sum + indexes.get(topic), 0);
  const subscribers = (): Subscribers | null =>
    service === undefined ? null : indexes.subscribers(watched[0], service);
  const shape = shapeOf(request);
  let seen = request.blocking.after;
  return {
    // Callers share a response only if they may read the same spellings.
    get shape() {
      return [shape, isPerHost ? caller.address : "", ...spellings()].join("\n");
    },
    version: index,
    look: () => ({
      index: index(),
      newest: indexes.latest * watched.length + lagMax,
      answer: () => {
        const answer = registryResponse(request, value(new Set(spellings()), caller));
        const headers = { ...answer.headers, ...stalenessHeaders(request, api.standing(serviceNamespace)) };
        return { ...answer, headers };
      },
    }),
    watch: (wake) => {
      // An index from a member that is ahead says nothing about the changes that follow here.
      seen = Math.min(seen, index());
      const endings = [subscribers()?.hold(seen), ...watched.map((topic) => indexes.watch(topic, wake))];
      return () => {
        for (const end of endings) end?.();
      };
    },
    answered: (sent) => subscribers()?.answered(seen, sent),
    isEventuallyConsistent: true,
    // Every member responds from its own copy, whatever the request asks for.
    effective: "stale",
  };
}

/**
 * The registered names that equal `service` but for case, and that the caller may read. Permissions are ranges of keys, in which
 * case matters, so each spelling is checked by itself.
 */
export function readableSpellings(
  { catalog, api }: { readonly catalog: ServiceCatalog; readonly api: Pick<RegistryAccess, "demandService"> },
  service: string,
  caller: RegistryCaller,
): readonly string[] {
  const known = catalog.directory.spellings(serviceNamespace, service);
  const names = service.toLowerCase() === clusterService ? [...new Set([clusterService, ...known])] : known;
  return names.filter((name) => mayRead(api, name, caller));
}

/** The services to which a caller's lists are limited; empty if it may read all. @throws RpcError if it may read none */
export function readableServices(
  { catalog, api }: { readonly catalog: ServiceCatalog; readonly api: Pick<RegistryAccess, "demandService"> },
  caller: RegistryCaller,
): readonly string[] {
  if (mayRead(api, null, caller)) return [];
  const names = [clusterService, ...catalog.directory.services(serviceNamespace)];
  const readable = names.filter((name) => mayRead(api, name, caller));
  if (readable.length === 0) api.demandService(serviceNamespace, null, caller);
  return readable;
}

/** Whether a caller may read a service or, with null, all of them. */
export function mayRead(
  api: Pick<RegistryAccess, "demandService">,
  service: string | null,
  caller: RegistryCaller,
): boolean {
  try {
    api.demandService(serviceNamespace, service, caller);
    return true;
  } catch (error) {
    if (error instanceof RpcError) return false;
    throw error;
  }
}

/** Registers an external node, its service, and checks that another program runs. */
async function registerExternal(
  { catalog, registrar, datacenter }: CatalogRoutesDeps,
  fields: Fields,
  caller: RegistryCaller,
): Promise<void> {
  const host = catalog.nodes.spelling(textOf(fields, "Node"));
  const isKept = fields.flag("SkipNodeUpdate") === true;
  const address = readAddress(fields, "Address");
  if (host === "") throw badRequest("Must provide node");
  if (address === "" && !isKept) throw badRequest("Must provide address if SkipNodeUpdate is not set");
  checkDatacenter(fields, datacenter);
  checkScope(fields);
  const bodies = [fields.object("Check"), ...(fields.objects("Checks") ?? [])];
  if (bodies.length > checksMax + 1)
    throw badRequest(`Invalid Checks: at most ${checksMax} are allowed in one request`);
  for (const body of bodies) {
    const other = body === null ? "" : textOf(body, "Node");
    if (other !== "" && other.toLowerCase() !== host.toLowerCase())
      throw badRequest(
        `Invalid check: its Node is ${other}, but the request's is ${host}; give the same one`,
      );
  }
  const checks = bodies.flatMap((body) =>
    body === null || body.isEmpty
      ? []
      : [{ service: textOf(body, "ServiceID"), check: readReportedCheck(body) }],
  );
  const service = fields.object("Service");
  const id = service === null ? "" : textOf(service, "ID") || textOf(service, "Service");
  const of = (wanted: string) => checks.filter((each) => each.service === wanted).map(({ check }) => check);
  const registration = service === null || service.isEmpty ? null : readCatalogService(service, of(id));
  const node = {
    ID: textOf(fields, "ID"),
    Node: host,
    Address: address,
    TaggedAddresses: fields.pairs("TaggedAddresses") ?? {},
    Meta: readMeta(fields, "NodeMeta", "Node"),
  };
  const others = checks.filter(
    (each) => each.service !== "" && (registration === null || each.service !== id),
  );
  // A request that is rejected must change nothing.
  for (const each of others) registrar.serviceAt(host, each.service);
  await registrar.registerHost(node, isKept, of(""), caller);
  if (registration !== null) await registrar.registerAt(host, registration, caller);
  for (const each of others) await registrar.reportAt(host, each.service, each.check, caller);
}

function checkDatacenter(fields: Fields, datacenter: string): void {
  const wanted = textOf(fields, "Datacenter");
  if (wanted !== "" && wanted !== datacenter) throw new ConsulError(500, "No path to datacenter");
}

function nameOf({ name }: ConsulRequest): string {
  if (name === "") throw badRequest("Missing service name");
  return name;
}

/** Rejects an invalid filter immediately, not when the blocking query returns. @throws ConsulError 400 */
function checkFilter(request: ConsulRequest, shape: Shape): void {
  keep(request, shape, []);
}

/** Whether only passing instances are requested; `passing` without a value means true. @throws ConsulError 400 */
function passingOf(request: ConsulRequest): boolean {
  const text = request.text("passing");
  if (text === null) return false;
  if (/^(|1|t|true)$/i.test(text)) return true;
  if (/^(0|f|false)$/i.test(text)) return false;
  throw badRequest("Invalid value for ?passing");
}

/** The key under which requests can share a response. */
function shapeOf(request: ConsulRequest): string {
  const parameters = ["filter", "node-meta", "tag", "passing", "near", "pretty", "cached"];
  return JSON.stringify([request.path, ...parameters.map((name) => request.texts(name))]);
}

/** The headers that report the staleness of a response. */
function stalenessHeaders(
  request: ConsulRequest,
  { mode, ageMs, missing, hasQuorum }: QueryMetadata,
): Readonly<Record<string, string>> {
  return {
    "X-Quorate-Mode": mode,
    "X-Quorate-Quorum": String(hasQuorum),
    "X-Quorate-Age-Ms": String(ageMs),
    ...(missing.length === 0 ? {} : { "X-Quorate-Missing": missing.map(encodeURIComponent).join(",") }),
    ...(request.has("cached") ? { "X-Cache": "HIT", Age: "0" } : {}),
  };
}

/** Sorts instances on the named node first, then those in its zone. The rest keep their order. */
function nearest(
  catalog: ServiceCatalog,
  request: ConsulRequest,
  placed: readonly (readonly [Instance, CatalogNode])[],
): readonly (readonly [Instance, CatalogNode])[] {
  const near = request.text("near") ?? "";
  if (near === "") return placed;
  const { nodes } = catalog;
  const host = near === "_agent" ? nodes.self : nodes.find(nodes.spelling(near));
  if (host === null) return placed;
  const zones = new Set(catalog.listedOn(host).flatMap(({ zone }) => (zone === "" ? [] : [zone])));
  const distance = ([{ zone }, node]: readonly [Instance, CatalogNode]): number =>
    node.Node === host.Node ? 0 : zones.has(zone) ? 1 : 2;
  return placed.toSorted((one, other) => distance(one) - distance(other));
}
