/**
 * Host-bound instances (G16).
 */

import type { NodeId } from "@quorate/raft";
import { type Instance, isOffered, keyOf } from "@quorate/registry";
import type { Checker } from "./checker.ts";
import {
  describeRecord,
  idOf,
  isFinal,
  ledgerMemory,
  ledgerOf,
  type RegistryLedger,
  seconds,
} from "./registry-ledger.ts";

/** The promised time from a member's death until its instances are no longer offered, and from its return until they are back. */
const withinUs = 5_000_000;

/**
 * G16: only the member of its host runs a host-bound instance's health checks or finds it dead. It is not offered 5 s after that
 * member has died, and is back 5 s after the member is. An instance whose heartbeat reached another member meanwhile is adopted,
 * and is left out.
 */
export function hostBoundInstancesChecker(): Checker {
  const hosts = new Map<string, NodeId>();
  const diedAtUs = new Map<NodeId, number>();
  const judgeShown = (
    ledger: RegistryLedger,
    node: NodeId,
    instance: Instance,
    atUs: number,
  ): string | null => {
    const host = hosts.get(keyOf(instance));
    if (host === undefined || instance.isAdopted === true) return null;
    const linkedUs = ledger.linkedSince(host, node);
    if (linkedUs !== null && atUs - linkedUs > withinUs && instance.isHostLost === true)
      return `${node} shows the host of ${instance.id} as lost, but has been connected to ${host} for ${seconds(atUs - linkedUs)}`;
    const deadUs = atUs - Math.max(diedAtUs.get(host) ?? atUs, undisturbedSince(ledger, node, host) ?? atUs);
    return deadUs > withinUs && isOffered(instance)
      ? `${node} offers ${instance.id}, whose host's member ${host} has been dead for ${seconds(deadUs)}`
      : null;
  };
  return {
    id: "G16",
    title: "host-bound instances stay with their host",
    shares: [ledgerMemory],
    kinds: ["instance-bound", "instance-probed", "life", "registry-kept", "registry-shown"],
    see(observation, ghost) {
      const { node, atUs } = observation;
      const ledger = ledgerOf(ghost);
      switch (observation.kind) {
        case "instance-bound":
          hosts.set(observation.key, node);
          return null;
        case "life":
          if (observation.what === "started") diedAtUs.delete(node);
          else if (["killed", "crashed", "ended"].includes(observation.what)) diedAtUs.set(node, atUs);
          return null;
        case "instance-probed": {
          const host = hosts.get(observation.key) ?? node;
          return host === node
            ? null
            : `${node} probes ${idOf(observation.key)}, which is bound to the host of ${host}`;
        }
        case "registry-kept": {
          const { record } = observation;
          const former = ledger.former?.record;
          if (former?.kind === "instance" && former.isAdopted === true) return null;
          const host = hosts.get(keyOf(record)) ?? node;
          return host !== node && ledger.verdict !== null && record.kind === "removal" && !isFinal(record)
            ? `${node} created ${describeRecord(record)} for ${record.id}, which is bound to the host of ${host}`
            : null;
        }
        case "registry-shown":
          for (const instance of hosts.size === 0 ? [] : observation.instances) {
            const found = judgeShown(ledger, node, instance, atUs);
            if (found !== null) return found;
          }
          return null;
        default:
          return null;
      }
    },
  };
}

/**
 * Since when a member can query all others about a dead member without delay; null if it cannot. It waits for their
 * responses before it declares a member lost.
 */
function undisturbedSince(ledger: RegistryLedger, node: NodeId, dead: NodeId): number | null {
  let sinceUs = 0;
  for (const [other] of ledger.members) {
    // What the dead member sent last may still be in flight on a slow link.
    const linkedUs = other === dead ? ledger.openSince(node, other) : ledger.linkedSince(node, other);
    if (linkedUs === null) return null;
    sinceUs = Math.max(sinceUs, linkedUs);
  }
  return sinceUs;
}
