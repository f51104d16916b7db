/**
 * Every HTTP route of a client URL besides the JSON gateway, whose routes come from the schema. A path that has no row is
 * not served, so the tests that walk this table (access, origins, growth) cover every route.
 */

import type { HttpRequest, HttpResponse } from "@quorate/rpc";

/** One route. */
export type HttpRoute = {
  /** A segment that begins with a colon matches any segment. */
  readonly path: string;
  readonly methods: readonly ("GET" | "POST")[];
  /** The access that its handler requires while authentication is enabled. */
  readonly access: "public" | "user" | "root";
};

/** The routes of a plug-in. */
export type HttpPlugIn = {
  /** Its paths are `/NAME` and those below it. The welcome page lists the name, and the metrics count all its requests under `/NAME`. */
  readonly name: string;
  readonly routes: readonly HttpRoute[];
  /** Its pages without data, to which any site may link. */
  readonly staticPages: readonly string[];
  /** Handles a request that has passed the origin check. Returns false if the route is not its own, or is disabled. */
  handles(path: string, query: URLSearchParams, request: HttpRequest, response: HttpResponse): boolean;
};

/** Returns the rows of routes that serve only GET. */
export function getRoutes(access: HttpRoute["access"], ...paths: readonly string[]): readonly HttpRoute[] {
  return paths.map((path) => ({ path, methods: ["GET"], access }));
}

/** The server's own routes. */
export const httpRoutes: readonly HttpRoute[] = [
  ...getRoutes("public", "/", "/version", "/metrics", "/debug/vars"),
  ...getRoutes("public", "/health", "/livez", "/livez/:check", "/readyz", "/readyz/:check"),
  ...getRoutes(
    "root",
    "/debug/pprof",
    "/debug/pprof/",
    "/debug/pprof/profile",
    "/debug/pprof/heap",
    "/debug/pprof/goroutine",
    "/debug/pprof/trace",
  ),
  ...getRoutes("root", "/nodes", "/state/sha256", "/debug/report"),
  { path: "/nodes/:id/status", methods: ["GET", "POST"], access: "root" },
  { path: "/nodes/:id/replace", methods: ["POST"], access: "root" },
  { path: "/autopilot", methods: ["GET", "POST"], access: "root" },
  { path: "/raft/stepdown", methods: ["GET", "POST"], access: "root" },
];

function patternOf(routes: readonly HttpRoute[]): RegExp {
  return new RegExp(`^(?:${routes.map(({ path }) => path.replace(/:\w+/, "[^/]+")).join("|")})$`);
}

/** The routes of one server. */
export class HttpRouteTable {
  readonly plugIns: readonly HttpPlugIn[];
  private readonly anyRoute: RegExp;
  private readonly closedRoute: RegExp;
  private readonly staticPages: ReadonlySet<string>;

  constructor(plugIns: readonly HttpPlugIn[]) {
    const routes = [...httpRoutes, ...plugIns.flatMap((plugIn) => plugIn.routes)];
    this.plugIns = plugIns;
    this.anyRoute = patternOf(routes);
    this.closedRoute = patternOf(routes.filter(({ access }) => access !== "public"));
    this.staticPages = new Set(["/", ...plugIns.flatMap((plugIn) => plugIn.staticPages)]);
  }

  /** Whether a path has a row. */
  has(path: string): boolean {
    return this.anyRoute.test(path);
  }

  /** Whether a path's handler rejects all callers but users while authentication is enabled. */
  needsUser(path: string): boolean {
    return this.closedRoute.test(path);
  }

  /** Whether a path is a page without data, to which any site may link. */
  isStaticPage(path: string): boolean {
    return this.staticPages.has(path);
  }
}
