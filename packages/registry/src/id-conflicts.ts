/**
 * Keeps both instances when two hosts take the same free ID without seeing each other: at the same moment, or on both sides
 * of a partition.
 *
 * The registry holds one record for an ID, so one registration displaces the other when they meet. A front end whose IDs are
 * unique only on one host gives each registration a fallback ID, and the member that checks the displaced instance registers it
 * again under that ID.
 */

import type { NodeId } from "@quorate/raft";
import { checkerOf, originOf } from "./records/host-binding.ts";
import type { Instance, Registration } from "./records/instance.ts";
import type { RegistryNode } from "./registry-node.ts";

/** The attribute with the ID that an instance moves to when another host's instance displaces it. */
export const fallbackIdAttribute = "fallbackId";
/** The attribute with the fence of the removal that had freed the ID: no incarnation up to that one was displaced. */
const freedAtAttribute = "freedAtFence";

/** Adds to a registration what {@link keepDisplacedInstances} needs. `fallbackId` must be the same only for the same endpoint. */
export function withFallbackId(
  node: RegistryNode,
  registration: Registration,
  fallbackId: string,
): Registration {
  const known = node.record(registration.namespace, registration.id);
  const freedAt = known?.kind === "removal" ? String(known.fence) : known?.attributes[freedAtAttribute];
  const attributes = { ...registration.attributes, [fallbackIdAttribute]: fallbackId };
  return {
    ...registration,
    attributes: freedAt === undefined ? attributes : { ...attributes, [freedAtAttribute]: freedAt },
  };
}

/** Moves displaced instances that the member `self` checks to their fallback IDs. Call it before the node meets its peers. */
export function keepDisplacedInstances(node: RegistryNode, self: NodeId): void {
  node.directory.subscribe((former, present) => {
    if (former === null || checkerOf(former) !== self || !isDisplaced(former, present)) return;
    // Listeners run in the middle of a change, which may still end with the former record on top.
    queueMicrotask(() => {
      const { namespace, maintenance, attributes } = former;
      const id = attributes[fallbackIdAttribute] ?? "";
      const known = node.record(namespace, id);
      const isKnown = known !== null && (known.kind === "instance" || known.changedUs > former.changedUs);
      if (isKnown || !isDisplaced(former, node.instance(namespace, former.id))) return;
      if (node.register({ ...registrationOf(former), id }).ok && maintenance !== null)
        node.setMaintenance(namespace, id, maintenance).catch(() => undefined);
    });
  });
}

/** The part of an instance that its client registered, with the present state of its checks. */
export function registrationOf(known: Registration): Registration {
  const { namespace, service, id, address, port, tags, meta, taggedAddresses } = known;
  const { weights, zone, node, checks, attributes } = known;
  return {
    ...{ namespace, service, id, address, port, tags, meta, taggedAddresses },
    ...{ weights, zone, node, checks, attributes },
  };
}

/** Whether `present` is another host's instance, registered without knowledge of `former`. */
function isDisplaced(former: Instance, present: Instance | null): boolean {
  if (present === null || present.fence === former.fence) return false;
  const own = former.attributes[fallbackIdAttribute];
  const other = present.attributes[fallbackIdAttribute];
  if (own === undefined || other === undefined || own === other) return false;
  return (
    originOf(former) !== originOf(present) && former.fence > Number(present.attributes[freedAtAttribute] ?? 0)
  );
}
