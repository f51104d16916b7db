/**
 * The service registry's client library: register, discover, choose, call.
 */

export type { Staleness } from "./backends/backend.ts";
export type { CallOptions, Work } from "./calling/caller.ts";
export type { Balance } from "./calling/chooser.ts";
export type { FetchOptions } from "./calling/http-call.ts";
export type { ListStaleness } from "./discovering/service-list.ts";
export type { ServiceInstance } from "./instance.ts";
export type { Departure, DepartureOptions } from "./registering/departure.ts";
export type {
  DrainOptions,
  InstanceDescription,
  RegisterOptions,
  Registration,
} from "./registering/registration.ts";
export { openRegistry, Registry, type SignalOptions } from "./registry.ts";
export type { Service, ServiceOptions } from "./service.ts";
export type { DiscoveryEvent, NamespaceMode, RegistryOptions } from "./settings.ts";
