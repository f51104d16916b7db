/**
 * Assembles the part of Consul's API that is built on the service registry.
 */

import type { RegistryCaller } from "@quorate/registry-server";
import type { ConsulRequest } from "../http/request.ts";
import type { Route } from "../http/routes.ts";
import { agentRoutes } from "./agent-routes.ts";
import { type CatalogDeps, ServiceCatalog } from "./catalog.ts";
import { catalogRoutes } from "./catalog-routes.ts";
import { FormerInstances, type FormerInstancesDeps } from "./former-instances.ts";
import { Reconciler } from "./reconciler.ts";
import { Registrar, type RegistryAccess } from "./registrar.ts";
import { watchSharedIds } from "./shared-id-warning.ts";

/** The dependencies of the service routes. */
export type ServicesDeps = CatalogDeps &
  Pick<FormerInstancesDeps, "isOpen" | "warnOfSharedId"> & {
    readonly api: RegistryAccess;
    /** Receives warnings for the operator. */
    readonly warn: (message: string) => void;
    /** Identifies the caller and its permissions. @throws ConsulError, RpcError */
    readonly callerOf: (request: ConsulRequest) => Promise<RegistryCaller>;
  };

/** The catalog, and the routes to it. */
export type Services = {
  readonly catalog: ServiceCatalog;
  readonly routes: readonly Route[];
  readonly stop: () => void;
};

/** Begins to keep the catalog. */
export function openServices(deps: ServicesDeps): Services {
  const { api, callerOf, cluster } = deps;
  const catalog = new ServiceCatalog(deps);
  const registrar = new Registrar(catalog, deps);
  const reconciler = new Reconciler(catalog, deps);
  const formerInstances = new FormerInstances(catalog, deps);
  const endWatch = deps.warnOfSharedId && watchSharedIds(catalog, deps.warnOfSharedId);
  const { datacenter } = cluster;
  const routes = [
    ...agentRoutes({ catalog, registrar, api, callerOf }),
    ...catalogRoutes({ catalog, registrar, api, datacenter, callerOf }),
  ];
  const stop = (): void => {
    endWatch?.();
    reconciler.stop();
    formerInstances.stop();
    catalog.stop();
  };
  return { catalog, routes, stop };
}
