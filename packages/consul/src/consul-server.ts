/**
 * Serves Consul's HTTP API and DNS on their own ports for a member of this process.
 *
 * The server listens before the member exists, so that a port conflict is detected before anything is written. Until a
 * member is attached it reports that there is no leader, which makes clients retry.
 */

import { randomFillSync } from "node:crypto";
import type { MemoryBudget } from "@quorate/budget";
import type { MemberClock, MemberSeams } from "@quorate/member";
import { makeNodeClock, nodeRandom } from "@quorate/member/node";
import type { RegistryApi } from "@quorate/registry-server";
import type { Callers } from "@quorate/server";
import {
  type FillRandom,
  type HttpHandler,
  LineLimit,
  loggerFor,
  logRpcEvents,
  nodeInterfaceAddresses,
  Router,
  RpcCode,
  RpcError,
  type RpcSeams,
  RpcServer,
  type ServerLog,
  type TlsSettings,
} from "@quorate/server";
import type { StoreMember } from "@quorate/store-member";
import { Agent, type NodeSettings } from "./agent.ts";
import { DnsServer, type DnsSettings } from "./dns/dns-server.ts";
import { failureReporter, guardedClock, type ReportFailure, safeLog } from "./failures.ts";
import { Api } from "./http/api.ts";
import { type Served, serveRequest } from "./http/http-listener.ts";
import type { ConsulRequest, RequestHead } from "./http/request.ts";
import { textResponse } from "./http/response.ts";
import type { Route } from "./http/routes.ts";
import { clusterRoutes } from "./routes/cluster-routes.ts";
import { admit, kvRoutes } from "./routes/kv-routes.ts";
import { prometheusRoutes } from "./routes/prometheus-routes.ts";
import { sessionRoutes } from "./routes/session-routes.ts";
import { txnRoutes } from "./routes/txn-routes.ts";
import { countOwn } from "./services/agent-routes.ts";
import { serviceNamespace } from "./services/service-definition.ts";
import { openServices, type Services } from "./services/services.ts";
import { CatalogHealth } from "./services/session-health.ts";
import { ConsulKeys } from "./store/consul-keys.ts";

const welcome: Route = {
  method: "GET",
  path: "/",
  handle: () => textResponse(200, "This is Quorate, with Consul's HTTP API below /v1/\n"),
};

/** The settings of a {@link ConsulServer}. */
export type ConsulSettings = {
  /** `http://host:port`, `https://host:port` or `unix:///path`. Port 0: any free one. */
  readonly urls: readonly string[];
  /** DNS service discovery. Default null: disabled. */
  readonly dns?: Omit<DnsSettings, "datacenter" | "log"> | null;
  /** Needed by URLs with TLS; files are read again when they change. Default null. */
  readonly tls?: TlsSettings | null;
  /** Default `dc1`, as Consul's. */
  readonly datacenter?: string;
  readonly node?: NodeSettings;
  /** Receives log lines about connections and failures. Default: none. */
  readonly log?: ServerLog;
  /** Additional routes. */
  readonly routes?: readonly Route[];
};

/** The member that serves the requests, and its access control. */
export type ConsulBackend = {
  readonly storeMember: StoreMember;
  readonly callers: Callers;
  readonly registry: RegistryApi;
  /** Default: one for this listener alone. @internal */
  readonly budget?: MemoryBudget;
};

/** The clock, randomness and listeners of a {@link ConsulServer}. DNS always uses Node's sockets. */
type ConsulSeams = {
  readonly clock: MemberClock;
  readonly wallNow: () => number;
  readonly random: MemberSeams["random"];
  readonly fillRandom: FillRandom;
  readonly interfaceAddresses: () => readonly string[];
  /** The member's budget, if it is known before the member starts. */
  readonly budget?: MemoryBudget;
  /** Null selects Node's sockets. */
  readonly rpc: RpcSeams | null;
};

/** Routes that need no authentication, as in Consul: clients and probes call them before they have a token. */
const publicPaths: ReadonlySet<string> = new Set([
  "/",
  "/v1/status/leader",
  "/v1/status/peers",
  "/v1/catalog/datacenters",
]);

const datacenterDefault = "dc1";
/** Every client that waits has a connection. */
const connectionsMax = 50_000;
/** How long pending responses may take when the server stops. */
const stopGraceMs = 5000;

/** Session renewals and releases, health reports and the leader's address; see `Route.isEssential`. */
const essentialPaths =
  /^\/v1\/(session\/(renew|destroy)|agent\/check\/(pass|warn|fail|update)|agent\/service\/deregister|status\/leader)\b/;

function withClass(route: Route): Route {
  return essentialPaths.test(route.path) ? { ...route, isEssential: true } : route;
}

const requestFailed = "a Consul API request failed unexpectedly";

/** The Consul API server of one member. */
export class ConsulServer {
  private readonly settings: ConsulSettings;
  private readonly seams: ConsulSeams;
  private readonly report: ReportFailure;
  private readonly clock: MemberClock;
  private served: readonly Route[] = [];
  private front: RpcServer | null = null;
  private dns: DnsServer | null = null;
  /** Null while no member is attached. */
  private attached: Served | null = null;
  private keys: ConsulKeys | null = null;
  private services: Services | null = null;

  private constructor(settings: ConsulSettings, seams: ConsulSeams) {
    this.seams = seams;
    this.settings = settings;
    this.report = failureReporter(settings.log);
    this.clock = guardedClock(seams.clock, this.report);
  }

  /**
   * Starts listening on all addresses, or on none if one fails.
   * @throws Error that names the URL or file and the remedy; for DNS, the system's error
   */
  static listen(settings: ConsulSettings): Promise<ConsulServer> {
    const seams = {
      clock: makeNodeClock(),
      wallNow: Date.now,
      random: nodeRandom,
      fillRandom: randomFillSync,
      interfaceAddresses: nodeInterfaceAddresses,
      rpc: null,
    };
    return ConsulServer.listenOn(seams, settings);
  }

  /**
   * Like {@link listen}, on the seams of the composition root.
   * @internal
   */
  static async listenOn(seams: ConsulSeams, settings: ConsulSettings): Promise<ConsulServer> {
    const { urls, tls = null } = settings;
    const log = safeLog(settings.log);
    const server = new ConsulServer(settings, seams);
    const emit = logRpcEvents(log, () => seams.clock.now());
    server.front = await RpcServer.startOn(seams.rpc, {
      urls,
      tls,
      router: new Router(),
      http: () => ({ client: server.handle, metrics: server.handle }),
      limits: { connectionsMax },
      ...(seams.budget && { budget: seams.budget }),
      onEvent: (event) => {
        if (event.kind === "listening")
          loggerFor(log)("listening", `listening for Consul clients at ${event.url}`, { url: event.url });
        else emit(event);
      },
    });
    try {
      const { datacenter = datacenterDefault, dns = null } = settings;
      if (dns !== null)
        server.dns = await DnsServer.listen({
          ...dns,
          datacenter,
          ...(settings.log === undefined ? {} : { log }),
        });
    } catch (error) {
      await server.stop();
      throw error;
    }
    return server;
  }

  /** Where it listens, with the real ports. */
  get urls(): readonly string[] {
    return this.front?.urls ?? [];
  }

  /** The DNS listeners' addresses, as `host:port`. */
  get dnsAddresses(): readonly string[] {
    return this.dns?.addresses ?? [];
  }

  /** The routes that are served; none before {@link open}. */
  get routes(): readonly Route[] {
    return this.served;
  }

  /** Attaches a member and starts to serve its data. */
  async open({ storeMember, callers, registry, budget }: ConsulBackend): Promise<void> {
    const { datacenter = datacenterDefault, node = {}, routes = [] } = this.settings;
    const log = loggerFor(safeLog(this.settings.log));
    const { wallNow, random, fillRandom } = this.seams;
    const dnsUrls = this.dnsAddresses.map((address) => `dns://${address}`);
    callers.ports.add([...this.settings.urls, ...dnsUrls], this.settings.tls ?? null);
    const agent = new Agent(storeMember, datacenter, node, this.seams);
    const lines = new LineLimit(() => this.clock.now());
    const callerOf = async (request: ConsulRequest) => (await admit(callers, request, true)).registry;
    const admitToStore = (request: ConsulRequest) => admit(callers, request);
    const environment = {
      datacenter,
      knowsLeader: () => agent.knowsLeader,
      lastContactMs: () => agent.lastContactMs,
      isOpen: () => !callers.needsLogin && callers.ports.error === null,
      refusalOfPage: ({ headers }: RequestHead) => callers.origins.refusalOfPage(headers),
      refusalOfHost: async (route: Route, { head, path, credentials }: ConsulRequest) => {
        const refusal = callers.origins.refusalOfHost({ headers: head.headers, socket: head });
        // These two verify the credentials themselves.
        const isVerified = callers.needsLogin && (route.admit === callerOf || route.admit === admitToStore);
        if (refusal === null || isVerified) return null;
        const outside = { what: `${head.method} ${path}`, credentials, peer: head.peer, isForRegistry: true };
        return (await callers.isUser(outside)) ? null : refusal;
      },
      onUnknownFields: ({ path }: Route, { peer }: RequestHead, fields: readonly string[]) => {
        if (lines.take(`${path} ${fields[0]}`) === null) return;
        log("request-fields-ignored", "ignored unknown fields in a request of Consul's API", {
          path,
          peer,
          fields: fields.join(", "),
        });
      },
      report: (path: string, error: unknown) => this.report(requestFailed, error, { path }),
    };
    const services = openServices({
      clock: this.clock,
      cluster: agent,
      registry: registry.node,
      api: registry,
      isOpen: () => !storeMember.auth.view.enabled,
      idMode: () => registry.idModeOf(serviceNamespace),
      warn: (message) => log("service-name-invalid", message),
      warnOfSharedId: (message) => log("service-id-shared", message),
      callerOf,
    });
    const keys = new ConsulKeys(
      storeMember,
      this.clock,
      new CatalogHealth(services.catalog),
      this.report,
      fillRandom,
    );
    const keyRoutes = [
      ...kvRoutes(keys.kv, callers),
      ...txnRoutes(keys.kv, callers),
      ...sessionRoutes(keys, callers),
    ];
    const own = [
      welcome,
      ...clusterRoutes(agent, () => countOwn(services.catalog)),
      ...services.routes,
      ...prometheusRoutes({ catalog: services.catalog, api: registry, callerOf }),
    ];
    this.served = [
      ...own.map((route) => (publicPaths.has(route.path) ? route : { ...route, admit: callerOf })),
      ...keyRoutes.map((route) => ({ ...route, admit: admitToStore })),
      ...routes,
    ];
    this.keys = keys;
    this.services = services;
    const api = new Api(this.served.map(withClass), environment, { clock: this.clock, random });
    this.attached = { api, budget: budget ?? (this.front as RpcServer).budget };
    const { directory } = registry;
    const { catalog } = services;
    this.dns?.open(
      { catalog, directory, clock: this.clock, wallNow, random },
      () => callers.ports.error !== null,
    );
  }

  /**
   * Responds to blocked queries, stops accepting requests and closes. The member must still be running. Safe to call
   * twice.
   */
  async stop(): Promise<void> {
    await this.dns?.stop();
    this.attached?.api.release();
    await this.front?.stop(stopGraceMs, new RpcError(RpcCode.unavailable, "the server is stopping"));
    this.attached = null;
    this.keys?.stop();
    this.services?.stop();
  }

  private readonly handle: HttpHandler = (request, response) => {
    serveRequest(this.attached, this.clock, request, response).catch((error: unknown) => {
      this.report(requestFailed, error, { path: request.url?.replace(/\?.*/s, "") });
      response.destroy();
    });
  };
}
