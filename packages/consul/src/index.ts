/**
 * The public interface of `@quorate/consul`. See README.md.
 */

export { Agent, type NodeSettings } from "./agent.ts";
export { type ConsulBackend, ConsulServer, type ConsulSettings } from "./consul-server.ts";
export { DnsServer, type DnsSettings, type HostPort } from "./dns/dns-server.ts";
export type { QueryResult, Resource } from "./http/blocking.ts";
export { Fields, parseBody } from "./http/fields.ts";
export type { ConsulRequest } from "./http/request.ts";
export {
  badRequest,
  ConsulError,
  type ConsulResponse,
  emptyResponse,
  jsonResponse,
  textResponse,
} from "./http/response.ts";
export type { Route } from "./http/routes.ts";
