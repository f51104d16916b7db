/**
 * Proves that a data directory is from the last run of its member, and that this run has announced its end. No process is then restarting
 * at the former address, unless somebody has copied the directory since. See "Identity" in the README.
 */

import { majoritySize, type NodeId } from "@quorate/raft";
import type { MemberStatusResponse } from "../peer-discovery/messages.ts";
import type { Roster } from "../replica/roster.ts";
import type { OwnState } from "./identity-deps.ts";

/** The index since which a member's departure has been on record, or the oldest that the history has. Undefined without a departure. */
export function departureIndex(roster: Roster, id: NodeId): number | undefined {
  const history = roster.history();
  const lastRunning = history.findLastIndex(
    ({ members }) => members.find((one) => one.id === id)?.placement?.departure === undefined,
  );
  return history[lastRunning + 1]?.index;
}

/**
 * Whether the member's own data record its departure, and the members that have responded show that it has not run since. A leader
 * clears the departure of a member that returns, so an older copy finds a later departure, or a later configuration without one.
 */
export function isDepartureProven(
  self: { readonly id: NodeId; readonly name: string },
  { roster, applied }: Pick<OwnState, "roster" | "applied">,
  responses: readonly MemberStatusResponse[],
): boolean {
  const own = roster.get(self.id);
  const config = roster.history().at(-1)?.config;
  // A cloned machine gets another host name, and so another member name. A replaced pod keeps both.
  if (config === undefined || own?.placement?.departure === undefined || own.name !== self.name) return false;
  const others = responses.filter(({ node }) => node.id !== self.id);
  // A member that reports no departure has not applied it yet, or has seen a return. So it must know of no later configuration at all.
  const knowsNoLaterRun = ({ requester, lineage }: MemberStatusResponse): boolean =>
    (requester?.departedAt ?? lineage?.changes.at(-1)?.index ?? Number.POSITIVE_INFINITY) <= applied;
  // The silent voters must be no majority, even with an original among them that has returned beyond a partition.
  const silent = (voters: readonly NodeId[]): number =>
    voters.filter((voter) => !others.some(({ node }) => node.id === voter)).length;
  return (
    others.every(knowsNoLaterRun) &&
    [config.voters, config.votersOutgoing].every((voters) => silent(voters) < majoritySize(voters.length))
  );
}
