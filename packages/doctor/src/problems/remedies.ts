/**
 * Advice that several rules share, in the commands of the product that is being diagnosed.
 */

import type { Product } from "../event.ts";
import type { Confidence } from "../finding.ts";

/** The product's command-line client. */
export function clientOf(product: Product): string {
  return product === "etcd" ? "etcdctl" : "quorate";
}

/** The command that makes another member the leader. etcdctl must send it to the leader. */
export function stepDown(product: Product, leaderEndpoints = "--endpoints ADDRESS"): string {
  return product === "etcd" ? `etcdctl move-leader ID ${leaderEndpoints}` : "quorate step-down --to NAME";
}

/** What a member needs before `quorate profile` works. */
export const profilingSetting = "--enable-pprof, or server: { pprof: true } in join()";

/**
 * Steps that give a member new data when its own cannot be trusted. They discard that member's data, so below high
 * confidence only the checks are returned.
 */
export function replaceMember(product: Product, name: string, confidence: Confidence): readonly string[] {
  const client = clientOf(product);
  const health = `${client} endpoint health --cluster   # the other members must be a healthy majority`;
  if (confidence !== "high")
    return [
      health,
      `${client} endpoint hashkv --cluster   # confirm which member differs before changing anything`,
    ];
  return [
    health,
    `${client} snapshot save FILE   # from a healthy member`,
    `${client} member remove ID   # the ID of ${name}, from: ${client} member list`,
    `${client} member add NAME --peer-urls URL   # its name and peer URL, as before`,
    `move the data directory of ${name} aside, then start it with --initial-cluster-state existing`,
  ];
}
