/**
 * The public interface of `@quorate/consul`. See README.md.
 */

export { Agent, type NodeSettings } from "./agent.ts";
export { ConsulServer, type ConsulSettings } from "./consul-server.ts";
export { type HostPort } from "./dns/dns-server.ts";
export { Fields } from "./http/fields.ts";
export type { ConsulRequest } from "./http/request.ts";
export { ConsulError, emptyResponse, jsonResponse } from "./http/response.ts";
export type { Route } from "./http/routes.ts";
