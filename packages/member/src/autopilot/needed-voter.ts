/**
 * Whether the majority needs a voter that stops, because another voter is being replaced. See "Departures" in the README.
 */

import { majoritySize, type NodeId } from "@quorate/raft";
import { addressKey } from "../loop/address-book.ts";
import type { MemberInfo, Roster } from "../replica/roster.ts";

/**
 * The voters whose return `self` must wait for; empty if it may stop. Of voters that stop at the same time, the one whose departure was
 * recorded first goes first, so that they neither all go nor all wait.
 */
export function awaitedVoters(
  roster: Roster,
  voterIds: readonly NodeId[],
  self: NodeId,
  isRunning: (id: NodeId) => boolean,
): readonly MemberInfo[] {
  const voters = roster.list().filter(({ id }) => voterIds.includes(id));
  const others = voters.filter(({ id }) => id !== self);
  const ownPosition = departurePosition(roster, self);
  const stays = ({ placement }: MemberInfo): boolean => placement?.departure === undefined;
  const remaining = others.filter(
    (one) => isRunning(one.id) && (stays(one) || departurePosition(roster, one.id) > ownPosition),
  );
  if (remaining.length >= majoritySize(voters.length) || !remaining.some(stays)) return [];
  return others.filter((one) => !remaining.includes(one) && one.placement?.departure === "restart");
}

/** The position of a member's departure in the history. One that is not on record yet comes last. */
function departurePosition(roster: Roster, id: NodeId): number {
  return roster
    .history()
    .findLastIndex(({ members }) =>
      members.every((one) => one.id !== id || one.placement?.departure === undefined),
    );
}

/**
 * Whether the members share one address. If the names to join are on loopback too, the cluster is a test or a demonstration, which is
 * often stopped one by one, and which no platform deploys.
 */
export function sharesAddress(roster: Roster): boolean {
  const addresses = roster.list().flatMap((member) => member.addresses);
  return new Set(addresses.map((one) => addressKey(one)?.split(" ")[0])).size === 1;
}
