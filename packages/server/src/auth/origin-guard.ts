/**
 * Restricts browsers: cross-origin requests (CORS), and the host names that this server accepts.
 *
 * The host check prevents DNS rebinding. A page whose domain is repointed at this machine sends that domain as Host,
 * and is rejected unless the domain is on the list.
 */

import { type HttpRequest, type HttpResponse, respondText } from "@quorate/rpc";
import type { BaseSettings } from "../settings.ts";
import { needsNamedOrigin } from "./access-table.ts";

/** The part of a request that is checked. */
type Headed = Pick<HttpRequest, "headers">;

const unlistedHost = "the requested host name is not in --host-whitelist (the setting hostWhitelist)";

/** Creates the guard for a server's settings. */
export function originGuardOf(
  { corsOrigins, hostWhitelist, advertiseClientUrls }: BaseSettings,
  onForeignPage: (origin: string) => void,
): OriginGuard {
  const ownHosts = advertiseClientUrls.flatMap((url) => URL.parse(url)?.hostname ?? []);
  return new OriginGuard(corsOrigins, hostWhitelist, ownHosts, onForeignPage);
}

/** Checks the Origin and Host headers of requests. */
export class OriginGuard {
  private readonly origins: ReadonlySet<string>;
  private readonly hosts: ReadonlySet<string>;
  private readonly ownHosts: ReadonlySet<string>;
  private readonly onForeignPage: (origin: string) => void;

  /**
   * `*` in either list allows everything. An empty `hosts` allows every host, and an empty `origins` allows no
   * foreign origin. `ownHosts` are the host names that this server advertises to clients. `onForeignPage` is called
   * for each request that only `*` allows.
   */
  constructor(
    origins: readonly string[],
    hosts: readonly string[],
    ownHosts: readonly string[] = [],
    onForeignPage: (origin: string) => void = () => undefined,
  ) {
    this.onForeignPage = onForeignPage;
    this.origins = new Set(origins.map(asBrowsersSend));
    this.hosts = new Set(hosts.map((host) => host.toLowerCase()));
    this.ownHosts = new Set(ownHosts.map((host) => host.toLowerCase()));
  }

  /**
   * Returns why a request that changes the cluster is rejected, or null. Requests without an origin do not come from
   * a browser and pass. A page must be this server's own, under a name that cannot have been rebound, or its origin
   * must be listed by name: `*` is not enough.
   */
  refusalOfAct(request: Headed): string | null {
    const host = hostOf(request);
    if (!this.allowsHost(host)) return unlistedHost;
    const { origin } = request.headers;
    if (origin === undefined || this.origins.has(String(origin))) return null;
    if (!isOwnOrigin(request)) {
      return `requests from origin ${JSON.stringify(origin)} are not allowed; list that origin in --cors (the setting corsOrigins)`;
    }
    if (isAddress(host) || this.hosts.has(host.toLowerCase()) || this.ownHosts.has(host.toLowerCase()))
      return null;
    return `${JSON.stringify(host)} is not a known name of this server: use its address, or add the name to --host-whitelist or --advertise-client-urls`;
  }

  /**
   * Returns why a request for keys is rejected, or null. Like {@link refusalOfAct}, but `*` allows every page. CORS
   * headers alone are not enough: a browser posts a form, and opens a WebSocket, without a preflight request.
   */
  refusalOfKeys(request: Headed): string | null {
    const refusal = this.refusalOfAct(request);
    if (refusal === null || !this.origins.has("*") || !this.allowsHost(hostOf(request))) return refusal;
    this.onForeignPage(String(request.headers.origin));
    return null;
  }

  /** Returns why a call of a gRPC method is rejected, over any protocol, or null. */
  refusalOfCall(path: string, request: Headed): string | null {
    return needsNamedOrigin(path) ? this.refusalOfAct(request) : this.refusalOfKeys(request);
  }

  /** Adds the CORS headers. Returns true if it has already sent the response. */
  handles(request: HttpRequest, response: HttpResponse): boolean {
    if (!this.allowsHost(hostOf(request))) {
      respondText(response, 421, `${unlistedHost}\n`);
      return true;
    }
    const { origin } = request.headers;
    const isAnyone = this.origins.has("*");
    if (isAnyone || (typeof origin === "string" && this.origins.has(origin))) {
      response.setHeader("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE");
      response.setHeader("access-control-allow-origin", isAnyone ? "*" : (origin as string));
      response.setHeader("access-control-allow-headers", "accept, content-type, authorization");
      if (!isAnyone) response.setHeader("vary", "Origin");
    }
    if (request.method !== "OPTIONS") return false;
    respondText(response, 200, "");
    return true;
  }

  private allowsHost(host: string): boolean {
    if (this.hosts.size === 0 || this.hosts.has("*") || host === "") return true;
    if (this.hosts.has(host.toLowerCase())) return true;
    // etcd lets these through as well.
    return isAddress(host);
  }
}

/** Normalizes an origin copied from an address bar: no trailing slash, capital letters or default port. */
function asBrowsersSend(origin: string): string {
  const url = /^https?:/i.test(origin) ? URL.parse(origin) : null;
  return url !== null && url.href === `${url.origin}/` ? url.origin : origin;
}

/** Unlike names, addresses cannot be rebound. */
function isAddress(host: string): boolean {
  return host === "localhost" || /^[\d.]+$/.test(host) || host.includes(":");
}

/** Whether the request comes from a page of this server. */
function isOwnOrigin({ headers }: Headed): boolean {
  const { origin } = headers;
  const asked = headers[":authority"] ?? headers.host;
  return typeof origin === "string" && URL.canParse(origin) && new URL(origin).host === asked;
}

/** The requested host, without its port. */
function hostOf(request: Headed): string {
  const value = request.headers[":authority"] ?? request.headers.host ?? "";
  const text = Array.isArray(value) ? (value[0] ?? "") : value;
  return /^\[([^\]]*)\]/.exec(text)?.[1] ?? text.replace(/:\d*$/, "");
}
