/**
 * Reports a service ID that gains a second floating instance. Only the operator knows whether two hosts share the ID, or one
 * service has moved and left its former instance behind.
 */

import { type Instance, isFromRemoteHost, isHidden } from "@quorate/registry";
import type { ServiceCatalog } from "./catalog.ts";
import { consulIdOf } from "./description.ts";
import { serviceNamespace } from "./service-definition.ts";

/** How many IDs are reported. */
const warningsMax = 1000;

/** Warns once for each such ID. Returns a function that ends the watch. */
export function watchSharedIds(catalog: ServiceCatalog, warn: (message: string) => void): () => void {
  const warned = new Set<string>();
  return catalog.directory.subscribe((former, present) => {
    if (former !== null || present?.namespace !== serviceNamespace || !isFromRemoteHost(present)) return;
    const id = consulIdOf(present);
    if (warned.has(id) || warned.size >= warningsMax) return;
    const instances = catalog.floating(id).filter((each) => !isHidden(each));
    if (instances.length < 2 || catalog.hasUniqueIds) return;
    warned.add(id);
    const endpoints = instances.slice(0, 2).map(endpointOf).join(" and ");
    warn(
      `the service ID ${JSON.stringify(id)} has instances at ${endpoints}; if one service has moved, deregister its former instance, and let registrations replace each other with: quorate registry namespace ${serviceNamespace} --ids unique`,
    );
  });
}

function endpointOf({ address, port }: Instance): string {
  return `${address.includes(":") ? `[${address}]` : address}:${port}`;
}
