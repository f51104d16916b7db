/**
 * Prepares a poll for the survivor poll, and finds the missing voters that may only be partitioned. It has no I/O.
 */

import type { NodeId } from "@quorate/raft";
import { membersAmong, type Poll, refuses } from "../peer-discovery/discovery.ts";
import type { Candidate } from "../replica/roster.ts";
import { addressesOf, type Roll } from "./member-roll.ts";
import type { SurvivorView } from "./survivor-poll.ts";

/** What a member without a leader knows of itself. */
export type Survivor = {
  readonly self: Candidate;
  readonly roll: Roll;
  readonly incarnation: number;
  readonly voters: readonly NodeId[];
  /** Whether it is a temporary replica that has not served its application yet. */
  readonly isStarting: boolean;
  readonly isBound: boolean;
  /** The members whose processes it has seen end. */
  readonly ended: ReadonlySet<NodeId>;
};

type SurvivorEvidence = Pick<SurvivorView, "listing" | "responses" | "members"> & {
  /** Whether a listed voter neither responds nor refuses connections. It may be serving behind a partition. */
  readonly hasSilentVoter: boolean;
  /** The missing voters that no survivor has seen end. */
  readonly unproven: Roll["members"];
};

export function gatherEvidence(survivor: Survivor, { listing, responses: all }: Poll): SurvivorEvidence {
  const { self, roll, ended } = survivor;
  // Another deployment may have the address of a former member.
  const responses = new Map(all);
  for (const { address, incarnation, isRemoved } of membersAmong(all))
    if (incarnation !== survivor.incarnation && !isRemoved && !listing.addresses.includes(address))
      responses.delete(address);
  const [found, nodes] = [membersAmong(responses), [...responses.values()].filter((one) => "stage" in one)];
  const present = new Set([self.id, ...nodes.map(({ node }) => node.id)]);
  const others = roll.members.filter(({ id }) => id !== self.id);
  const missing = others.filter(({ id }) => found.every(({ node }) => node.id !== id));
  const missingVoters = missing.filter(({ id }) => survivor.voters.includes(id));
  const responding = listing.addresses.filter(
    (one) => self.addresses.includes(one) || "stage" in (responses.get(one) ?? {}),
  );
  const hasSilentVoter = missingVoters
    .flatMap(({ addresses }) => addresses)
    .some((one) => listing.addresses.includes(one) && !responding.includes(one) && !refuses(responses, one));
  // These processes would found a cluster if they had no directories, and their successor is as safe as that cluster.
  const areFounders =
    survivor.isStarting &&
    nodes.every((one) => (one.stage === "member" ? one.isStarting === true : one.isClient !== true)) &&
    present.size >= (self.placement.expect ?? 0);
  // Most members have restarted together, and no other runs. After its restart, one of those must reach most addresses to campaign.
  const areOthersDown =
    survivor.isStarting &&
    roll.terms?.trustsName === true &&
    2 * missing.length < roll.members.length &&
    addressesOf(missing).every((address) => refuses(responses, address));
  // A list of addresses never shows that a member is gone. In these two cases, the responding addresses count as a DNS response.
  const countsAsDns =
    (areFounders || areOthersDown) &&
    !survivor.isBound &&
    !hasSilentVoter &&
    2 * responding.length > listing.addresses.length;
  // Each side of a partition may resolve the name to itself, so by default some survivor must have seen each voter's process end.
  const isUnproven = ({ id, addresses, placement }: Roll["members"][number]): boolean =>
    placement?.trustsName !== true &&
    !(present.has(id) || ended.has(id) || found.some((one) => one.ended?.includes(id))) &&
    !addresses.some((address) => self.addresses.includes(address));
  return {
    ...{ responses, hasSilentVoter, unproven: areFounders ? [] : missingVoters.filter(isUnproven) },
    listing: countsAsDns ? { ...listing, addresses: responding } : listing,
    members: others.map((one) => (countsAsDns && one.loss === "address" ? { ...one, loss: "name" } : one)),
  };
}
