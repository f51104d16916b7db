/**
 * Drains and updates concern one incarnation of an instance, in AP and CP namespaces alike (G18, G19).
 */

import { healthOf, keyOf } from "@quorate/registry";
import type { Checker } from "./checker.ts";

/** G18: an instance drains only at the request of its own process, or of a caller without a fence. */
export function drainsAreRequestedChecker(): Checker {
  /** Addresses of processes that drain, and keys of instances that were drained without a fence. */
  const asked = new Set<string>();
  return {
    id: "G18",
    title: "a drain does not affect a successor",
    kinds: ["drain-asked", "registry-shown", "cp-namespace-shown"],
    see(observation) {
      if (observation.kind === "drain-asked") asked.add(observation.address ?? observation.key);
      if (observation.kind !== "registry-shown" && observation.kind !== "cp-namespace-shown") return null;
      const hit = observation.instances.find(
        (one) => one.isDraining && !asked.has(one.address) && !asked.has(keyOf(one)),
      );
      return hit === undefined
        ? null
        : `${observation.node} shows ${hit.id} at ${hit.address} as draining, but that process never requested a drain`;
    },
  };
}

/** G19: an update keeps its instance's drain and reported state. */
export function updatesKeepStateChecker(): Checker {
  return {
    id: "G19",
    title: "an update changes only the description",
    kinds: ["instance-updated"],
    see(observation) {
      if (observation.kind !== "instance-updated") return null;
      const { node, formerFence, before, after } = observation;
      if (before?.fence !== formerFence) return null;
      if (before.isDraining && !after.isDraining)
        return `an update at ${node} ended the drain of ${after.id}`;
      const wasCritical = before.checks.some(
        ({ probe, status, isSilent }) => probe.kind === "ttl" && status === "critical" && !isSilent,
      );
      return wasCritical && healthOf(after) !== "critical"
        ? `an update at ${node} made ${after.id} ${healthOf(after)}, although it had reported critical`
        : null;
    },
  };
}
