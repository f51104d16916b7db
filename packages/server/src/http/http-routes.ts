/**
 * Dispatches plain HTTP requests: health checks, version, metrics, profiles and the JSON gateway.
 */

import type { Duplex } from "node:stream";
import { authService } from "@quorate/etcd-api";
import { errorMessage, preconditionsHeader } from "@quorate/foundation";
import type { Gateway, Router } from "@quorate/rpc";
import {
  closeAfter,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  RpcCode,
  type RpcError,
  respondJson,
  respondStatus,
  respondText,
  respondWrongMethod,
  type UpgradeHandler,
  wantsWebSocket,
} from "@quorate/rpc";
import type { OriginGuard } from "../auth/origin-guard.ts";
import type { HealthChecks } from "../health/health-checks.ts";
import type { OperatorRoutes } from "../operator/operator-routes.ts";
import type { HttpRouteTable } from "./http-route-table.ts";
import type { Profiles } from "./profiles.ts";

/** The handlers of the routes. Null disables a route. */
export type HttpDeps = {
  /** Monotonic milliseconds. */
  readonly now: () => number;
  readonly health: HealthChecks;
  /** `/version`: names and versions. */
  readonly version: () => Readonly<Record<string, string>>;
  /** `/metrics`: its type and text. */
  readonly metrics: () => Promise<{ readonly type: string; readonly text: string }>;
  /** `/debug/vars`. */
  readonly variables: () => object;
  readonly profiles: Profiles | null;
  readonly routes: HttpRouteTable;
  readonly gateway: Gateway | null;
  readonly operator: OperatorRoutes | null;
  /** Rejects unless the preconditions in this header hold. */
  readonly checkPreconditions: (header: string) => Promise<unknown>;
  readonly origins: OriginGuard;
  /** Whether authentication is enabled. */
  readonly needsLogin: () => boolean;
  /** Whether anybody may call a gRPC method while authentication is enabled. */
  readonly isPublicMethod: (path: string) => boolean;
  /** Whether a request has the credentials of a user. Never rejects. */
  readonly isUser: (request: HttpRequest) => Promise<boolean>;
  /** Distinguishes a call with the wrong content type from an unknown path. */
  readonly router: Router;
  /** Returns the error that calls currently fail with, or null while they are served. */
  readonly refusal: () => RpcError | null;
  /** Called for every completed request. `handler` comes from a small fixed set. */
  readonly observe: (handler: string, method: string, status: number, durationMs: number) => void;
};

function welcome({ plugIns }: HttpRouteTable): string {
  const features = plugIns.map(({ name }) => `  ${name.padEnd(11)} /${name}\n`).join("");
  return `This is Quorate, which speaks etcd's API, version 3.

  gRPC        any etcd client, at this address
  JSON        POST /v3/kv/range and others
${features}  health      /health /livez /readyz
  about       /version /metrics
  members     /nodes /autopilot /raft/stepdown
`;
}

/** The prefixes of the gateway's paths: the current one, and those of older releases of etcd. */
const gatewayPrefixes = ["/v3/", "/v3beta/", "/v3alpha/"];

/** Returns a gateway path under each prefix. */
export function gatewaySpellings(path: string): readonly string[] {
  return gatewayPrefixes.map((prefix) => path.replace("/v3/", prefix));
}

/** Whether a path belongs to the gateway. Its methods are known only once the services are registered. */
function isGatewayPath(path: string): boolean {
  return gatewayPrefixes.some((prefix) => path.startsWith(prefix));
}

/** Methods that the metrics name; clients may send any text. */
const methods: ReadonlySet<string> = new Set(["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS"]);

/** Creates the plain HTTP handler of the client URLs. */
export function clientHttp(deps: HttpDeps): HttpHandler {
  return (request, response) => {
    const { path, query } = split(request);
    const { headers, method } = request;
    const name = begin(deps, request, response, path);
    const route = deps.gateway?.find(path);
    if (route !== undefined) name.handler = route.method.path;
    deps.origins.allowReading(headers, response);
    // Health checks and metrics are served to everybody, as on the metrics URLs.
    if (method !== "OPTIONS" && deps.routes.has(path) && serveStatus(deps, path, query, request, response))
      return;
    const isLink = deps.routes.isStaticPage(path) && headers["origin"] === undefined;
    const foreignPage = isLink ? null : deps.origins.refusalOfPage(headers);
    if (foreignPage !== null) {
      closeAfter(request, response);
      respondStatus(response, RpcCode.permissionDenied, foreignPage);
      return;
    }
    const serve = (): void => {
      if (method === "OPTIONS") respondText(response, 200, "");
      else if (route !== undefined)
        afterPreconditions(deps, request, response, () => deps.gateway?.serve(route, request, response));
      else if (!deps.routes.has(path) || !serveRoute(deps, path, query, request, response))
        respondNotFound(deps, path, request, response);
    };
    const foreignHost = refusalOfHost(deps, path, request);
    if (foreignHost === null) {
      serve();
      return;
    }
    deps
      .isUser(request)
      .then((isUser) => {
        if (response.destroyed) return undefined;
        if (isUser) return serve();
        closeAfter(request, response);
        return respondText(response, 421, `${foreignHost}\n`);
      })
      .catch(() => response.destroy());
  };
}

function afterPreconditions(
  deps: HttpDeps,
  request: HttpRequest,
  response: HttpResponse,
  serve: () => void,
): void {
  const header = request.headers[preconditionsHeader];
  if (header === undefined) {
    serve();
    return;
  }
  deps
    .checkPreconditions(String(header))
    .then(
      () => {
        if (!response.destroyed) serve();
      },
      (error: unknown) => {
        closeAfter(request, response);
        respondStatus(response, RpcCode.failedPrecondition, errorMessage(error));
      },
    )
    .catch(() => response.destroy());
}

/** A route that verifies credentials itself needs no host check, and its error makes a client log in. */
function refusalOfHost(deps: HttpDeps, path: string, request: HttpRequest): string | null {
  const refusal = deps.origins.refusalOfHost(request);
  if (refusal === null || !deps.needsLogin()) return refusal;
  const method = deps.gateway?.find(path)?.method.path;
  if (method === undefined) return deps.routes.needsUser(path) ? null : refusal;
  const isLogin = method === authService.methods.authenticate.path;
  return isLogin || !deps.isPublicMethod(method) ? null : refusal;
}

/** Serves a route of the table; false: it is turned off. */
function serveRoute(
  deps: HttpDeps,
  path: string,
  query: URLSearchParams,
  request: HttpRequest,
  response: HttpResponse,
): boolean {
  return (
    serveAbout(deps, path, query, request, response) ||
    deps.routes.plugIns.some((plugIn) => plugIn.handles(path, query, request, response)) ||
    deps.operator?.handles(path, query, request, response) === true
  );
}

function respondNotFound(deps: HttpDeps, path: string, request: HttpRequest, response: HttpResponse): void {
  closeAfter(request, response);
  const refusal = deps.refusal();
  if (refusal !== null && isGatewayPath(path)) {
    respondStatus(response, refusal.code, refusal.message);
  } else if (deps.router.find(path) !== undefined) {
    respondText(response, 415, "gRPC needs content-type: application/grpc, over HTTP/2\n");
  } else if (isGatewayPath(path) && deps.gateway === null) {
    respondText(response, 404, `there is nothing at ${path}: the JSON gateway is turned off\n`);
  } else {
    respondText(response, 404, `there is nothing at ${path}\n`);
  }
}

/** WebSockets on the paths of the gateway. */
export function clientUpgrade(deps: HttpDeps): UpgradeHandler {
  return (request) => {
    const { path } = split(request);
    const { gateway, origins, observe } = deps;
    const route = gateway?.find(path);
    if (gateway === null || route === undefined || !wantsWebSocket(request)) return null;
    return (socket, rest) => {
      const startedAt = deps.now();
      const note = (status: number): void =>
        observe(route.method.path, "GET", status, deps.now() - startedAt);
      const refusal = origins.refusalOfPage(request.headers) ?? refusalOfHost(deps, path, request);
      if (refusal !== null) {
        rejectUpgrade(socket, "403 Forbidden", refusal);
        note(403);
        return;
      }
      if (rest.length > 0) socket.unshift(rest);
      try {
        if (gateway.serveSocket(route, request, socket, origins.acceptsCookie(request.headers))) {
          socket.once("close", () => note(101));
          return;
        }
        const needs = "version 13, a key of 16 bytes, and subprotocols that are tokens separated by commas";
        rejectUpgrade(socket, "400 Bad Request", `a WebSocket handshake needs ${needs}`);
        note(400);
      } catch (error) {
        rejectUpgrade(socket, "503 Service Unavailable", `WebSockets are not available: ${String(error)}`);
        note(503);
      }
    };
  };
}

function rejectUpgrade(socket: Duplex, status: string, text: string): void {
  socket.on("error", () => undefined);
  const body = `${text}\n`;
  const lines = [
    `HTTP/1.1 ${status}`,
    "Connection: close",
    "Sec-WebSocket-Version: 13",
    "Content-Type: text/plain; charset=utf-8",
    `Content-Length: ${Buffer.byteLength(body)}`,
  ];
  // No timeout covers an upgraded socket, so a client that never closes its side would keep it.
  socket.end(`${lines.join("\r\n")}\r\n\r\n${body}`, () => socket.destroy());
  socket.resume();
}

/** Creates the handler of the metrics URLs, which serve only health checks and metrics. */
export function metricsHttp(deps: HttpDeps): HttpHandler {
  return (request, response) => {
    const { path, query } = split(request);
    begin(deps, request, response, path);
    if (serveStatus(deps, path, query, request, response)) return;
    closeAfter(request, response);
    respondText(
      response,
      404,
      `there is nothing at ${path}: only /metrics, /health, /livez and /readyz are here\n`,
    );
  };
}

/** Names of handlers in the metrics, besides those of plug-ins; everything else is `other`. */
const knownPaths: ReadonlySet<string> = new Set([
  "/",
  "/health",
  "/livez",
  "/readyz",
  "/version",
  "/metrics",
]);

function handlerOf({ plugIns }: HttpRouteTable, path: string): string {
  if (knownPaths.has(path)) return path;
  const plugIn = plugIns.find(({ name }) => `${path}/`.startsWith(`/${name}/`));
  return plugIn === undefined ? "other" : `/${plugIn.name}`;
}

/** Starts measuring a request. Its handler name can still be changed. */
function begin(
  deps: HttpDeps,
  request: HttpRequest,
  response: HttpResponse,
  path: string,
): { handler: string } {
  const name = { handler: handlerOf(deps.routes, path) };
  const startedAt = deps.now();
  const method = methods.has(request.method ?? "") ? (request.method as string) : "other";
  response.once("close", () => {
    deps.observe(name.handler, method, response.statusCode, deps.now() - startedAt);
  });
  if (deps.refusal() !== null && request.httpVersionMajor === 1) response.setHeader("connection", "close");
  return name;
}

function serveStatus(
  deps: HttpDeps,
  path: string,
  query: URLSearchParams,
  request: HttpRequest,
  response: HttpResponse,
): boolean {
  if (path === "/metrics") {
    if (request.method !== "GET") {
      closeAfter(request, response);
      respondWrongMethod(response, "GET");
      return true;
    }
    deps.metrics().then(
      ({ type, text }) => respondText(response, 200, text, { "content-type": type }),
      (error: unknown) => respondText(response, 500, `no metrics: ${String(error)}\n`),
    );
    return true;
  }
  if (!/^\/(health|livez|readyz)/.test(path)) return false;
  closeAfter(request, response);
  return deps.health.handles(path, query, request, response);
}

function serveAbout(
  deps: HttpDeps,
  path: string,
  query: URLSearchParams,
  request: HttpRequest,
  response: HttpResponse,
): boolean {
  if (deps.profiles?.handles(path, query, request, response) === true) return true;
  const respond =
    path === "/"
      ? () => respondText(response, 200, welcome(deps.routes))
      : path === "/version"
        ? () => respondJson(response, 200, deps.version())
        : path === "/debug/vars"
          ? () => respondJson(response, 200, deps.variables())
          : null;
  if (respond === null) return false;
  closeAfter(request, response);
  if (request.method === "GET" || request.method === "HEAD") respond();
  else respondWrongMethod(response, "GET");
  return true;
}

function split(request: HttpRequest): { readonly path: string; readonly query: URLSearchParams } {
  const url = request.url ?? "/";
  const mark = url.indexOf("?");
  if (mark < 0) return { path: url, query: new URLSearchParams() };
  return { path: url.slice(0, mark), query: new URLSearchParams(url.slice(mark + 1)) };
}
