/**
 * The routing table from requests to handlers.
 */

import type { Resource } from "./blocking.ts";
import type { ConsulRequest } from "./request.ts";
import { ConsulError, type ConsulResponse, emptyResponse } from "./response.ts";

/** One route. */
export type Route = {
  readonly method: "GET" | "PUT" | "DELETE";
  /**
   * As in `/v1/session/info/:id`: the last part may be a name, which takes all that is left, slashes included, and may be
   * empty. Requests for exactly another route's path go there.
   */
  readonly path: string;
  /**
   * Identifies the caller before the body is read and the handler runs. Default: the handler sees every request.
   * @throws ConsulError; RpcError; MemberError
   */
  readonly admit?: (request: ConsulRequest) => Promise<unknown>;
  /** Whether it keeps sessions or instances alive, so that other traffic must not delay it. Default false. @internal */
  readonly isEssential?: boolean;
  /** A longer body is rejected with 413. The default is enough for registrations. */
  readonly bodyBytesMax?: number;
  /** Returns a response, or a resource for clients that may wait for it to change. */
  readonly handle: (request: ConsulRequest) => ConsulResponse | Resource | Promise<ConsulResponse | Resource>;
};

/** A route that a request's path belongs to, and the name in it as it was sent. */
export type Found = { readonly route: Route; readonly name: string };

type Methods = Map<string, Route>;

/** The most segments in a route's path. Anything after them is a name. */
const partsMax = 7;

/** The parts of Consul's API that Quorate does not implement, so that the error does not suggest a mistyped path. */
const elsewhere =
  /^\/v1\/(acl|config|connect|coordinate|discovery-chain|event|exported-services|imported-services|internal|namespace|namespaces|operator|partition|partitions|peering|peerings|query|snapshot)(\/|$)/;

/** All routes of a server. */
export class Routes {
  private readonly exact = new Map<string, Methods>();
  /** Keyed by the path before the name, including the slash. */
  private readonly named = new Map<string, Methods>();

  constructor(routes: readonly Route[]) {
    for (const route of routes) {
      const [, before, name] = /^(.*\/)(:\w+)$/.exec(route.path) ?? [];
      const table = name === undefined ? this.exact : this.named;
      const place = before ?? route.path;
      const methods = table.get(place) ?? new Map<string, Route>();
      if (methods.has(route.method)) throw new Error(`${route.method} ${route.path} is defined twice`);
      table.set(place, methods.set(route.method, route));
    }
  }

  /** Returns the request's route, or a response if no route is needed. @throws ConsulError 404, 405 */
  find(method: string, path: string): Found | ConsulResponse {
    const { methods, name } = this.methodsOf(path);
    const allowed = ["OPTIONS", ...methods.keys()].join(",");
    if (method === "OPTIONS") return { ...emptyResponse(), headers: { Allow: allowed } };
    const route = methods.get(method);
    if (route === undefined) throw new ConsulError(405, `method ${method} not allowed`, { Allow: allowed });
    return { route, name };
  }

  private methodsOf(path: string): { readonly methods: Methods; readonly name: string } {
    const exact = this.exact.get(path);
    if (exact !== undefined) return { methods: exact, name: "" };
    // The longest path that fits; a name that is left out may be so with its slash.
    let found = this.named.get(`${path}/`);
    let end = path.length;
    for (let at = path.indexOf("/"), parts = 0; at >= 0 && parts < partsMax; parts++) {
      const methods = this.named.get(path.slice(0, at + 1));
      if (methods !== undefined) [found, end] = [methods, at + 1];
      at = path.indexOf("/", at + 1);
    }
    if (found !== undefined) return { methods: found, name: path.slice(end) };
    if (elsewhere.test(path))
      throw new ConsulError(404, `Quorate does not implement Consul's API at ${path}`);
    throw new ConsulError(404, `Invalid URL path: there is nothing at ${path}`);
  }
}
