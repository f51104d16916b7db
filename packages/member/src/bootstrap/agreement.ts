/**
 * The founders' agreement: single-decree Paxos (Lamport, "Paxos Made Simple") on the first members of a cluster.
 *
 * Nodes send each other no proposals. Each publishes one durable {@link Vote}, reads the others', and advances its own. A vote that
 * is read late or never is a delayed or lost message. See "Bootstrap" in the README for the assumptions.
 */

import type { NodeId } from "@quorate/raft";
import type { Ballot, Founding, Vote } from "../peer-discovery/messages.ts";

export const noVote: Vote = { promised: { round: 0, leader: 0 }, accepted: null };

/** What one step depends on. */
export type AgreementView = {
  readonly self: NodeId;
  readonly own: Vote;
  /** The votes that were read from other nodes, at any time. */
  readonly others: ReadonlyMap<NodeId, Vote>;
  /** Any two quorums, of any two nodes, must share a node that has kept its disk. */
  readonly isQuorum: (ids: readonly NodeId[]) => boolean;
  /** Whether to start a ballot, unless the highest one is this node's. It affects only progress. */
  readonly wantsToLead: boolean;
  /** Makes a new value from a quorum that has accepted none; null to wait. */
  readonly propose: (ids: readonly NodeId[]) => Founding | null;
};

/** Returns the node's next vote, and the chosen value if it is known. Act on either only when the vote is durable. */
export function advance(view: AgreementView): { readonly vote: Vote; readonly chosen: Founding | null } {
  const { self, own, others, isQuorum } = view;
  let { promised, accepted } = own;
  for (const other of others.values()) if (compare(other.promised, promised) > 0) promised = other.promised;
  for (const other of others.values()) if (hasAccepted(other, promised)) accepted = other.accepted;
  const selfAnd = (holds: (vote: Vote) => boolean): readonly NodeId[] => [
    self,
    ...[...others].filter(([, vote]) => holds(vote)).map(([id]) => id),
  ];
  if (promised.leader !== self) {
    if (view.wantsToLead) promised = { round: promised.round + 1, leader: self };
  } else if (!hasAccepted(own, promised)) {
    const promisers = selfAnd((vote) => compare(vote.promised, promised) === 0);
    if (isQuorum(promisers)) {
      const founding = latest(promisers.map((id) => others.get(id) ?? own)) ?? view.propose(promisers);
      if (founding !== null) accepted = { ballot: promised, founding };
    }
  }
  const { ballot, founding = null } = accepted ?? {};
  const isChosen = ballot !== undefined && isQuorum(selfAnd((vote) => hasAccepted(vote, ballot)));
  const isSame = promised === own.promised && (ballot === undefined || hasAccepted(own, ballot));
  return { vote: isSame ? own : { promised, accepted }, chosen: isChosen ? founding : null };
}

/** The value that was accepted in the highest ballot. */
function latest(votes: readonly Vote[]): Founding | null {
  const accepted = votes.flatMap((vote) => vote.accepted ?? []);
  return accepted.toSorted((one, other) => compare(one.ballot, other.ballot)).at(-1)?.founding ?? null;
}

function hasAccepted({ accepted }: Vote, ballot: Ballot): boolean {
  return accepted !== null && compare(accepted.ballot, ballot) === 0;
}

function compare(one: Ballot, other: Ballot): number {
  return one.round - other.round || one.leader - other.leader;
}
