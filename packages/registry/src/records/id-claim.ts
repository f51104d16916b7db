/**
 * Who took an ID, and what it knew at the time: enough to tell a successor from a concurrent registration of another host.
 *
 * The claim is stored in an instance's attributes, and stays with its removal.
 */

import { hashText } from "./digest.ts";
import { originOf, routableAddressOf } from "./host-binding.ts";
import type { Instance, Registration, RegistryRecord } from "./instance.ts";

/** The attribute with the ID that an instance moves to when another host's instance displaces it. */
export const fallbackIdAttribute = "fallbackId";
/**
 * Ends the fallback ID of a registration whose ID is unique in the cluster. All hosts then have the same fallback ID, so their
 * records count as one instance.
 */
export const uniqueIdSuffix = "@any-host";
/** The attribute with the rest of the claim: `FREED_AT[,HOST:FENCE…] ORIGIN`. */
const claimAttribute = "idClaim";
/** Earlier holders of an ID that a claim names one by one. */
const predecessorsMax = 8;

/** A host's claim to an ID. */
export type IdClaim = {
  /** The host that began this incarnation. Updates do not change it. */
  readonly origin: string;
  /** The hosts that had the ID before, as hashes, each with its last fence; the oldest first. These were not displaced. */
  readonly predecessors: readonly (readonly [host: number, fence: number])[];
  /** The same for earlier holders that are not named: no incarnation up to this fence was displaced. 0: there are none. */
  readonly freedAt: number;
  readonly fallbackId: string;
};

/** The claim of a record; null: its front end makes none. */
export function claimOf({ attributes }: RegistryRecord): IdClaim | null {
  const [claim, fallbackId] = [attributes?.[claimAttribute], attributes?.[fallbackIdAttribute]];
  if (claim === undefined || fallbackId === undefined) return null;
  const space = claim.indexOf(" ");
  const [freedAt, ...pairs] = claim.slice(0, space).split(",");
  const predecessors = pairs.map((pair) => {
    const [host, fence] = pair.split(":");
    return [Number(host), Number(fence)] as const;
  });
  return { origin: claim.slice(space + 1), predecessors, freedAt: Number(freedAt), fallbackId };
}

/** The claim of a host that registers an ID of which this member holds `known`. */
export function nextClaim(known: RegistryRecord | null, origin: string, fallbackId: string): IdClaim {
  const former = known === null ? null : claimOf(known);
  if (known === null || former === null)
    return { origin, predecessors: [], freedAt: known?.fence ?? 0, fallbackId };
  if (known.kind === "instance") return { ...former, fallbackId };
  const host = hashText(former.origin, 0);
  const predecessors = [
    ...former.predecessors.filter(([other]) => other !== host),
    [host, known.fence] as const,
  ];
  const dropped = predecessors.length > predecessorsMax ? predecessors.shift() : undefined;
  return { origin, predecessors, freedAt: Math.max(former.freedAt, dropped?.[1] ?? 0), fallbackId };
}

/** A registration with a claim in its attributes. */
export function withClaim(registration: Registration, claim: IdClaim): Registration {
  return { ...registration, attributes: { ...registration.attributes, ...attributesOf(claim) } };
}

/** The field that a removal inherits from the record before it; null: there is no claim. */
export function inheritedClaim(former: RegistryRecord | undefined): Pick<Instance, "attributes"> | null {
  const claim = former === undefined ? null : claimOf(former);
  return claim === null ? null : { attributes: attributesOf(claim) };
}

/** Whether a record was registered with an ID that is unique in the cluster. */
export function hasUniqueId({ attributes }: RegistryRecord): boolean {
  return attributes?.[fallbackIdAttribute]?.endsWith(uniqueIdSuffix) === true;
}

/** Whether a record was registered from another host than its member's. */
export function isFromRemoteHost(record: RegistryRecord): boolean {
  if (hasUniqueId(record)) return true;
  // Removals and the instances of a CP namespace, which name their node, have no binding to a host.
  const claimed = record.kind === "removal" || record.node !== "" ? claimOf(record)?.origin : undefined;
  return !(claimed ?? (record.kind === "instance" ? originOf(record) : "")).startsWith("member ");
}

/** Whether `present` is another host's instance, or its removal, and was registered without knowledge of `former`. */
export function isDisplaced(former: Instance, present: RegistryRecord | null): boolean {
  if (present === null || !areOfDifferentHosts(former, present) || areOneInstance(former, present))
    return false;
  const { predecessors = [], freedAt = 0 } = claimOf(present) ?? {};
  const own = hashText(claimOf(former)?.origin ?? "", 0);
  return (
    former.fence > freedAt && !predecessors.some(([host, fence]) => host === own && fence >= former.fence)
  );
}

/** Whether two records of one ID were claimed by different hosts for different endpoints. */
export function areOfDifferentHosts(one: RegistryRecord, other: RegistryRecord): boolean {
  const [first, second] = [claimOf(one), claimOf(other)];
  return (
    first !== null &&
    second !== null &&
    first.origin !== second.origin &&
    first.fallbackId !== second.fallbackId
  );
}

/** Whether two hosts' records of one ID describe the same instance, so that the later one replaces the other. */
function areOneInstance(one: Instance, other: RegistryRecord): boolean {
  const both = [one, other];
  if (both.some(hasUniqueId) && both.every(isFromRemoteHost)) return true;
  const address = routableAddressOf(one);
  return address !== null && other.kind === "instance" && address === routableAddressOf(other);
}

function attributesOf({ origin, predecessors, freedAt, fallbackId }: IdClaim): Instance["attributes"] {
  const history = [freedAt, ...predecessors.map((pair) => pair.join(":"))].join();
  return { [claimAttribute]: `${history} ${origin}`, [fallbackIdAttribute]: fallbackId };
}
