/**
 * `agent/service`, `agent/check`, `agent/health` and maintenance: the routes through which clients use a member as
 * their agent.
 */

import { createHash } from "node:crypto";
import type { Instance } from "@quorate/registry";
import type { RegistryCaller } from "@quorate/registry-server";
import type { Resource } from "../http/blocking.ts";
import { bodyFields } from "../http/body-fields.ts";
import { Fields } from "../http/fields.ts";
import { registryResponse } from "../http/registry-response.ts";
import type { ConsulRequest } from "../http/request.ts";
import {
  badRequest,
  ConsulError,
  type ConsulResponse,
  emptyResponse,
  jsonResponse,
  textResponse,
} from "../http/response.ts";
import type { Route } from "../http/routes.ts";
import type { ServiceCatalog } from "./catalog.ts";
import { mayRead } from "./catalog-routes.ts";
import { healthOfWord, readCheck, shortened, textOf } from "./check-definition.ts";
import {
  aggregatedStatus,
  describeService,
  describeServiceChecks,
  type HealthCheck,
  shapes,
} from "./description.ts";
import { keep } from "./queries.ts";
import type { Registrar, RegistryAccess } from "./registrar.ts";
import { attributeNames, checkScope, readAgentService, serviceNamespace } from "./service-definition.ts";

/** The dependencies of the agent routes. */
export type AgentRoutesDeps = {
  readonly catalog: ServiceCatalog;
  readonly registrar: Registrar;
  readonly api: RegistryAccess;
  /** Identifies the caller and its permissions. @throws ConsulError, RpcError */
  readonly callerOf: (request: ConsulRequest) => Promise<RegistryCaller>;
};

type Find = (id: string, caller: RegistryCaller) => Instance;

/** The HTTP status for each health state, for load balancers. */
const statusOf = { passing: 200, warning: 429, critical: 503, maintenance: 503 } as const;

/** All of `/v1/agent` that is about services. */
export function agentRoutes({ catalog, registrar, api, callerOf }: AgentRoutesDeps): readonly Route[] {
  /** An action without a result. */
  const put = (
    path: string,
    act: (request: ConsulRequest, caller: RegistryCaller) => Promise<void>,
  ): Route => ({
    method: "PUT",
    path,
    handle: async (request) => {
      await act(request, await callerOf(request));
      return emptyResponse();
    },
  });
  const report = (word: string): Route =>
    put(`/v1/agent/check/${word}/:id`, async (request, caller) => {
      const status = healthOfWord(word) ?? "critical";
      await registrar.report(request.name, status, shortened(request.text("note") ?? ""), caller);
    });
  const get = (
    path: string,
    answer: (request: ConsulRequest, caller: RegistryCaller) => ConsulResponse | Resource,
  ): Route => ({
    method: "GET",
    path,
    handle: async (request) => answer(request, await callerOf(request)),
  });
  /** The agent's services that the caller may read. One that may read none gets an error. */
  const readable = (caller: RegistryCaller): readonly Instance[] => {
    const own = ownServices(catalog);
    if (mayRead(api, null, caller)) return own;
    const kept = [...Map.groupBy(own, ({ service }) => service)].flatMap(([service, instances]) =>
      mayRead(api, service, caller) ? instances : [],
    );
    if (kept.length === 0) api.demandService(serviceNamespace, null, caller);
    return kept;
  };
  /** Only a caller that may read all services learns that an ID is unknown or ambiguous. */
  const find: Find = (id, caller) => {
    let instance: Instance | undefined;
    try {
      return (instance = registrar.findListed(id, caller));
    } finally {
      api.demandService(serviceNamespace, instance?.service ?? null, caller);
    }
  };
  return [
    put("/v1/agent/service/register", async (request, caller) => {
      const registration = readAgentService(new Fields(request.json(bodyFields.service)));
      const flag = "replace-existing-checks";
      await registrar.register(
        registration,
        request.text(flag) === "" || flagOf(request, flag) === true,
        caller,
      );
    }),
    put("/v1/agent/service/deregister/:id", (request, caller) =>
      registrar.deregister(named(request, "service ID"), caller),
    ),
    put("/v1/agent/service/maintenance/:id", (request, caller) =>
      registrar.setMaintenance(named(request, "service ID"), maintenanceOf(request, "service"), caller),
    ),
    put("/v1/agent/maintenance", (request, caller) =>
      registrar.setNodeMaintenance(maintenanceOf(request, "node"), caller),
    ),
    put("/v1/agent/check/register", async (request, caller) => {
      const fields = new Fields(request.json(bodyFields.check));
      const name = textOf(fields, "Name");
      if (name === "") throw badRequest("Missing check name");
      checkScope(fields);
      const check = readCheck(fields, { id: name, name });
      await registrar.addCheck(textOf(fields, "ServiceID") || null, check, caller);
    }),
    put("/v1/agent/check/deregister/:id", (request, caller) =>
      registrar.removeCheck(named(request, "check ID"), caller),
    ),
    ...["pass", "warn", "fail"].map(report),
    put("/v1/agent/check/update/:id", async (request, caller) => {
      const fields = new Fields(request.json(bodyFields.checkUpdate));
      const word = textOf(fields, "Status");
      const status = /^(passing|warning|critical)$/.test(word) ? healthOfWord(word) : null;
      if (status === null) throw badRequest(`Invalid check status: ${JSON.stringify(word)}`);
      await registrar.report(request.name, status, shortened(textOf(fields, "Output")), caller);
    }),
    get("/v1/agent/services", (request, caller) => {
      const own = readable(caller).map((instance) =>
        describeService(instance, registrar.listedId(instance, caller), catalog.nodes.of(instance)),
      );
      const services = keep(request, shapes.service, own);
      return registryResponse(request, Object.fromEntries(services.map((service) => [service.ID, service])));
    }),
    get("/v1/agent/service/:id", (request, caller) => oneService(catalog, registrar, find, request, caller)),
    get("/v1/agent/checks", (request, caller) => {
      const own = ownChecks(catalog, readable(caller), (instance) => registrar.listedId(instance, caller));
      const checks = keep(request, shapes.check, own);
      return registryResponse(request, Object.fromEntries(checks.map((check) => [check.CheckID, check])));
    }),
    get("/v1/agent/health/service/id/:id", (request, caller) => {
      const instance = knownService(find, named(request, "service ID"), caller);
      const found =
        instance === null ? [] : [healthOf(catalog, instance, registrar.listedId(instance, caller))];
      return healthAnswer(request, found, ([only]) => only);
    }),
    get("/v1/agent/health/service/name/:name", (request, caller) => {
      const name = named(request, "service name");
      api.demandService(serviceNamespace, name, caller);
      const own = ownServices(catalog).filter(({ service }) => service === name);
      return healthAnswer(
        request,
        own.map((instance) => healthOf(catalog, instance, registrar.listedId(instance, caller))),
        (all) => all,
      );
    }),
  ];
}

/** The sizes of `agent/services` and `agent/checks`. */
export function countOwn(catalog: ServiceCatalog): { readonly services: number; readonly checks: number } {
  const own = ownServices(catalog);
  return { services: own.length, checks: ownChecks(catalog, own, ({ id }) => id).length };
}

/** The services bound to this host and the floating ones that this member owns, without those of `catalog/register`. */
function ownServices(catalog: ServiceCatalog): readonly Instance[] {
  return catalog
    .listedOn(catalog.nodes.self)
    .filter(({ attributes, seq }) => attributes[attributeNames.external] === undefined && seq > 0);
}

/** The checks of this agent's services and host, excluding those that exist only in the catalog. */
function ownChecks(
  catalog: ServiceCatalog,
  services: readonly Instance[],
  idOf: (instance: Instance) => string,
): readonly HealthCheck[] {
  const { nodes } = catalog;
  const { Node } = nodes.self;
  const ofNode = nodes.checks(Node, true).filter(({ CheckID }) => CheckID !== "serfHealth");
  return [
    ...services.flatMap((instance) => describeServiceChecks(instance, idOf(instance), Node)),
    ...ofNode,
  ];
}

/** One service. A blocking query waits for its definition to change, by hash instead of index. */
function oneService(
  catalog: ServiceCatalog,
  registrar: Registrar,
  find: Find,
  request: ConsulRequest,
  caller: RegistryCaller,
): Resource {
  const id = named(request, "service ID");
  const describe = (): { readonly service: object; readonly hash: string } => {
    const instance = find(id, caller);
    const service = describeService(
      instance,
      registrar.listedId(instance, caller),
      catalog.nodes.of(instance),
    );
    const definition = JSON.stringify({ ...service, CreateIndex: 0, ModifyIndex: 0 });
    return { service, hash: createHash("sha256").update(definition).digest("hex").slice(0, 16) };
  };
  const known = request.text("hash");
  const after = describe().hash === known ? catalog.index : 0;
  return {
    // The ID may pass to another service, so a caller's permission is checked before it shares a response.
    get shape() {
      return `${request.path} ${String(request.isPretty)} ${caller.address} ${after} ${find(id, caller).service}`;
    },
    after,
    version: () => catalog.index,
    look: () => ({
      index: after !== 0 && describe().hash === known ? after : catalog.index,
      answer: () => {
        const { service, hash } = describe();
        const answer = jsonResponse({ ...service, ContentHash: hash }, request.isPretty);
        return { ...answer, headers: { ...answer.headers, "X-Consul-ContentHash": hash } };
      },
    }),
    watch: (wake) => catalog.watch(wake),
  };
}

type ServiceHealth = {
  readonly AggregatedStatus: keyof typeof statusOf;
  readonly Service: object;
  readonly Checks: readonly HealthCheck[];
};

function healthOf(catalog: ServiceCatalog, instance: Instance, id: string): ServiceHealth {
  const node = catalog.nodes.of(instance);
  const ofNode = catalog.nodes.checksOf(instance).filter(({ CheckID }) => CheckID !== "serfHealth");
  const checks = [...describeServiceChecks(instance, id, node.Node), ...ofNode];
  return {
    AggregatedStatus: aggregatedStatus(checks),
    Service: describeService(instance, id, node),
    Checks: checks,
  };
}

/** The worst state of all as the status, and in text if that is wanted. */
function healthAnswer(
  request: ConsulRequest,
  found: readonly ServiceHealth[],
  value: (found: readonly ServiceHealth[]) => unknown,
): ConsulResponse {
  const isText =
    request.text("format") === "text" || /text\/plain/.test(String(request.head.headers["accept"]));
  const states = ["maintenance", "critical", "warning", "passing"] as const;
  const worst = states.find((state) => found.some(({ AggregatedStatus }) => AggregatedStatus === state));
  if (worst === undefined)
    return isText
      ? textResponse(404, "critical")
      : jsonResponse(
          request.path.includes("/name/") ? [] : { AggregatedStatus: "critical" },
          request.isPretty,
          404,
        );
  return isText
    ? textResponse(statusOf[worst], worst)
    : registryResponse(request, value(found), statusOf[worst]);
}

function knownService(find: Find, id: string, caller: RegistryCaller): Instance | null {
  try {
    return find(id, caller);
  } catch (error) {
    if (error instanceof ConsulError && error.status === 404) return null;
    throw error;
  }
}

function named({ name }: ConsulRequest, what: string): string {
  if (name === "") throw badRequest(`Missing ${what}`);
  return name;
}

/** Reads a boolean parameter in Go's syntax; null if it is absent. @throws ConsulError 400 */
function flagOf(request: ConsulRequest, name: string): boolean | null {
  const text = request.text(name);
  if (text === null) return null;
  if (/^(1|t|true)$/i.test(text)) return true;
  if (/^(0|f|false)$/i.test(text)) return false;
  throw badRequest(`Invalid value for ${name}: ${JSON.stringify(text)} must be true or false`);
}

/** The reason for maintenance; null ends it. @throws ConsulError 400 */
function maintenanceOf(request: ConsulRequest, kind: string): string | null {
  const isOn = flagOf(request, "enable");
  if (isOn === null) throw badRequest("Missing value for enable");
  if (!isOn) return null;
  const reason = (request.text("reason") ?? "").slice(0, reasonCharsMax).toWellFormed();
  return reason || `Maintenance mode is enabled for this ${kind}, but no reason was provided.`;
}

/** The registry's limit on notes, minus the prefix for node maintenance. */
const reasonCharsMax = 480;
