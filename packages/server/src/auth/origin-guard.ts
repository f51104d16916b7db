/**
 * Keeps web pages away from a member. The client port and Consul's port both apply these two rules:
 *
 * 1. A request of a page needs the member's own origin, or a listed one. CORS headers alone are not enough: a browser
 *    posts a form, loads a script and opens a WebSocket without a preflight request.
 * 2. A request that may come from a browser needs one of the member's names as its `Host`, or credentials. A page whose
 *    domain is repointed at this machine (DNS rebinding) is of the same origin for the browser, so only that name gives it away.
 */

import { isIP } from "node:net";
import { hostname } from "node:os";
import { isLoopback } from "@quorate/foundation/loopback";
import type { HttpRequest, HttpResponse } from "@quorate/rpc";
import type { BaseSettings } from "../settings.ts";

type Headers = Readonly<HttpRequest["headers"]>;

/** The part of a request that is checked. A Unix socket has no `localAddress`. */
export type GuardedRequest = {
  readonly headers: Headers;
  readonly socket: { readonly localAddress?: string | undefined };
};

/** The settings that list origins and host names. */
export type OriginSettings = Pick<BaseSettings, "corsOrigins" | "hostWhitelist"> & Partial<BaseSettings>;

/** Checks the Origin and Host headers of requests. */
export class OriginGuard {
  private readonly origins: ReadonlySet<string>;
  private readonly whitelist: ReadonlySet<string>;
  private readonly names: ReadonlySet<string>;
  private readonly onForeignPage: (origin: string) => void;

  /** `onForeignPage` is called for each request that only `*` in `corsOrigins` allows. */
  constructor(settings: OriginSettings, onForeignPage: (origin: string) => void = () => undefined) {
    const { corsOrigins, hostWhitelist, advertiseClientUrls, advertisePeerUrls } = settings;
    const { listenClientUrls, listenClientHttpUrls } = settings;
    const urls = [
      corsOrigins,
      advertiseClientUrls,
      advertisePeerUrls,
      listenClientUrls,
      listenClientHttpUrls,
    ];
    const hosts = urls.flatMap((list = []) => list.flatMap((url) => URL.parse(url)?.hostname ?? []));
    this.onForeignPage = onForeignPage;
    this.origins = new Set(corsOrigins.map(asBrowsersSend));
    this.whitelist = new Set(hostWhitelist);
    // Containers reach their host's loopback under the last name, which no public DNS zone has.
    this.names = new Set([...hostWhitelist, ...hosts, hostname(), "host.docker.internal"].map(nameOf));
  }

  /** Returns why the page that sent a request is rejected, or null. Credentials make no difference. */
  refusalOfPage(headers: Headers): string | null {
    const origin = foreignOriginOf(headers, this.isOwnName(headers));
    if (origin === null || this.origins.has(origin)) return null;
    if (this.origins.has("*")) {
      this.onForeignPage(origin);
      return null;
    }
    if (origin === "null" && headers["origin"] === undefined)
      return "the browser does not show which page sent this request: open /dashboard, or use a client such as curl; --cors (the setting corsOrigins) lists other pages";
    return `requests from origin ${JSON.stringify(origin)} are not allowed; list that origin in --cors (the setting corsOrigins)`;
  }

  /**
   * Returns why a request needs valid credentials under its host name, or null. Programs beyond loopback use names that the
   * member cannot know, such as that of a load balancer, so they are checked only against an explicit list.
   */
  refusalOfHost({ headers, socket: { localAddress } }: GuardedRequest): string | null {
    if (this.whitelist.has("*") || this.isOwnName(headers)) return null;
    const isChecked = localAddress !== undefined && (this.whitelist.size > 0 || isLoopback(localAddress));
    if (!isChecked && !isFromBrowser(headers)) return null;
    return `${JSON.stringify(nameOf(hostOf(headers)))} is not a known name of this server: use its address, or add the name to --advertise-client-urls or --host-whitelist (the setting hostWhitelist)`;
  }

  /** Whether a request may log in by a cookie, which a browser attaches whichever page sends it. `*` is not enough. */
  acceptsCookie(headers: Headers): boolean {
    const origin = foreignOriginOf(headers, this.isOwnName(headers));
    return origin === null || this.origins.has(origin);
  }

  /** Adds the CORS headers, if the request's origin is allowed. */
  allowReading({ origin }: Headers, response: HttpResponse): void {
    const isAnyone = this.origins.has("*");
    if (!isAnyone && !(typeof origin === "string" && this.origins.has(origin))) return;
    response.setHeader("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE");
    response.setHeader("access-control-allow-origin", isAnyone ? "*" : String(origin));
    response.setHeader("access-control-allow-headers", "accept, content-type, authorization");
    if (!isAnyone) response.setHeader("vary", "Origin");
  }

  /** Addresses cannot be rebound, and browsers resolve `localhost` and its subdomains themselves. */
  private isOwnName(headers: Headers): boolean {
    const name = nameOf(hostOf(headers));
    return name === "" || isIP(name) !== 0 || /(?:^|\.)localhost$/.test(name) || this.names.has(name);
  }
}

/** The origin of the page that sent a request, or `"null"` if it is hidden. Null for a program, and for the member's own page. */
function foreignOriginOf(headers: Headers, isOwnName: boolean): string | null {
  const { origin, referer, "sec-fetch-site": site } = headers;
  const host = hostOf(headers);
  if (origin !== undefined)
    return isOwnName && URL.parse(String(origin))?.host === host ? null : String(origin);
  // An image, a script, a frame or a link sends a GET without `Origin`, and cannot change `User-Agent`.
  if (site === "same-origin" || site === "none" || (site === undefined && !hasBrowserAgent(headers)))
    return null;
  // Plain HTTP beyond loopback gets no `Sec-Fetch-Site`. There a page that hides its address looks like the address bar.
  const page = URL.parse(String(referer ?? ""));
  return site === undefined && page?.host === host ? null : (page?.origin ?? "null");
}

/**
 * A page's own script may replace `User-Agent` and the value of `Accept-Language`, but cannot remove the latter or add
 * `Sec-Fetch-Mode`. Node's `fetch` sends both, and a browser never sends `Sec-Fetch-Mode` without `Sec-Fetch-Site`.
 */
function isFromBrowser(headers: Headers): boolean {
  const has = (name: string): boolean => headers[name] !== undefined;
  if (has("origin") || has("sec-fetch-site") || hasBrowserAgent(headers)) return true;
  return has("accept-language") && !has("sec-fetch-mode");
}

/** PowerShell also calls itself Mozilla. */
function hasBrowserAgent(headers: Headers): boolean {
  const agent = String(headers["user-agent"] ?? "");
  return agent.startsWith("Mozilla/") && !agent.includes("PowerShell/");
}

/** Normalizes an origin copied from an address bar: no trailing slash, capital letters or default port. */
function asBrowsersSend(origin: string): string {
  const url = /^https?:/i.test(origin) ? URL.parse(origin) : null;
  return url !== null && url.href === `${url.origin}/` ? url.origin : origin;
}

function hostOf(headers: Headers): string {
  return String(headers[":authority"] ?? headers["host"] ?? "");
}

/** A host in lower case, without its port, brackets, IPv6 zone and final dot. */
function nameOf(host: string): string {
  if (isIP(host) !== 0) return host;
  return (/^\[([^\]%]*)/.exec(host)?.[1] ?? host.replace(/:\d*$/, "").replace(/\.$/, "")).toLowerCase();
}
