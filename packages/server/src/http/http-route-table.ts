/**
 * Every HTTP route of a client URL besides the JSON gateway, whose routes come from the schema. A path that has no row is
 * not served, so the tests that walk this table (access, origins, growth) cover every route.
 */

/** One route. */
export type HttpRoute = {
  /** A segment that begins with a colon matches any segment. */
  readonly path: string;
  readonly methods: readonly ("GET" | "POST")[];
  /** The access that its handler requires while authentication is enabled. */
  readonly access: "public" | "user" | "root";
};

const get = (access: HttpRoute["access"], ...paths: readonly string[]): readonly HttpRoute[] =>
  paths.map((path) => ({ path, methods: ["GET"], access }));

/** All routes. */
export const httpRoutes: readonly HttpRoute[] = [
  ...get("public", "/", "/version", "/metrics", "/debug/vars"),
  ...get("public", "/health", "/livez", "/livez/:check", "/readyz", "/readyz/:check"),
  ...get("public", "/dashboard", "/dashboard/", "/dashboard/playground"),
  ...get(
    "user",
    "/dashboard/cluster",
    "/dashboard/history",
    "/dashboard/findings",
    "/dashboard/configurations",
    "/dashboard/locks",
    "/dashboard/readable",
    "/dashboard/coordination",
  ),
  { path: "/dashboard/logout", methods: ["POST"], access: "user" },
  { path: "/dashboard/snapshot", methods: ["POST"], access: "root" },
  ...get(
    "root",
    "/debug/pprof",
    "/debug/pprof/",
    "/debug/pprof/profile",
    "/debug/pprof/heap",
    "/debug/pprof/goroutine",
    "/debug/pprof/trace",
  ),
  ...get("root", "/nodes", "/state/sha256", "/debug/report"),
  { path: "/nodes/:id/status", methods: ["GET", "POST"], access: "root" },
  { path: "/nodes/:id/replace", methods: ["POST"], access: "root" },
  { path: "/autopilot", methods: ["GET", "POST"], access: "root" },
  { path: "/raft/stepdown", methods: ["GET", "POST"], access: "root" },
];

function patternOf(routes: readonly HttpRoute[]): RegExp {
  return new RegExp(`^(?:${routes.map(({ path }) => path.replace(/:\w+/, "[^/]+")).join("|")})$`);
}

const anyRoute = patternOf(httpRoutes);
const closedRoute = patternOf(httpRoutes.filter(({ access }) => access !== "public"));

/** Whether a path has a row. */
export function isHttpRoute(path: string): boolean {
  return anyRoute.test(path);
}

/** Whether a path's handler rejects all callers but users while authentication is enabled. */
export function needsUser(path: string): boolean {
  return closedRoute.test(path);
}
