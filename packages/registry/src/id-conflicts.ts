/**
 * Keeps both instances when two hosts take the same free ID without seeing each other: at the same moment, or on both sides
 * of a partition.
 *
 * The registry holds one record for an ID, so one registration, or its removal, displaces the other when they meet. A front end
 * whose IDs are unique only on one host gives each registration a fallback ID, and the member that checks the displaced instance
 * registers it again under that ID.
 */

import type { NodeId } from "@quorate/raft";
import { checkerOf, originOf } from "./records/host-binding.ts";
import { fallbackIdAttribute, isDisplaced, nextClaim, withClaim } from "./records/id-claim.ts";
import type { Registration } from "./records/instance.ts";
import type { RegistryNode } from "./registry-node.ts";

/**
 * Adds to a registration what {@link keepDisplacedInstances} needs.
 *
 * @param fallbackId the same only for the same endpoint
 * @param origin the client's host, as `originOf` names it
 */
export function withFallbackId(
  node: RegistryNode,
  registration: Registration,
  fallbackId: string,
  origin: string,
): Registration {
  const known = node.record(registration.namespace, registration.id);
  return withClaim(registration, nextClaim(known, origin, fallbackId));
}

/** Moves displaced instances that the member `self` checks to their fallback IDs. Call it before the node meets its peers. */
export function keepDisplacedInstances(node: RegistryNode, self: NodeId): void {
  node.directory.subscribe((former) => {
    if (former === null || checkerOf(former) !== self) return;
    const { namespace, maintenance, isDraining, attributes } = former;
    if (!isDisplaced(former, node.record(namespace, former.id))) return;
    // Listeners run in the middle of a change, which may still end with the former record on top.
    queueMicrotask(() => {
      const id = attributes[fallbackIdAttribute] ?? "";
      const known = node.record(namespace, id);
      const isKnown = known !== null && (known.kind === "instance" || known.changedUs > former.changedUs);
      if (isKnown || !isDisplaced(former, node.record(namespace, former.id))) return;
      const moved = withFallbackId(node, { ...registrationOf(former), id }, id, originOf(former));
      if (!node.register(moved).ok) return;
      // The journal reports its own failures, and no client waits for these.
      node.commit(namespace, id).catch(() => undefined);
      if (maintenance !== null) node.setMaintenance(namespace, id, maintenance).catch(() => undefined);
      if (isDraining) node.drain(namespace, id, 0).catch(() => undefined);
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
