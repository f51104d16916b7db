/**
 * Leader election: which member may be the leader, and in which term (S1, S4, S8, S14, S15, S17).
 */

import { type HardState, MessageType, type NodeId, Role } from "@quorate/raft";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import { missingMajority } from "./configurations.ts";

/**
 * S1: a term has at most one leader over the whole history (Raft §5.2, figure 3), elected only once: a member that leads
 * the same term again after a crash could write different entries at the same indexes.
 */
export function oneLeaderPerTermChecker(): Checker {
  const leaders = new Map<number, NodeId>();
  return {
    id: "S1",
    title: "election safety",
    kinds: ["raft"],
    events: ["role-changed"],
    see(observation) {
      if (observation.kind !== "raft" || observation.event.kind !== "role-changed") return null;
      const { event, node } = observation;
      if (event.role !== Role.leader) return null;
      const known = leaders.get(event.term);
      if (known === undefined) {
        leaders.set(event.term, node);
        return null;
      }
      return known === node
        ? `${node} became leader of term ${event.term} a second time`
        : `${node} is leader of term ${event.term}, and so was ${known}`;
    },
  };
}

/**
 * S4: a new leader's log has every entry committed in an earlier term (Raft §5.4, figure 3). A candidate that was paused
 * may still win after a later leader has committed more. The chain hash at the last of those indexes represents all of
 * them.
 */
export function leaderCompletenessChecker(): Checker {
  return {
    id: "S4",
    title: "leader completeness",
    kinds: ["raft"],
    events: ["role-changed"],
    see(observation, ghost) {
      if (observation.kind !== "raft" || observation.event.kind !== "role-changed") return null;
      const { event, node } = observation;
      if (event.role !== Role.leader || ghost.lastCommitted === 0) return null;
      const log = ghost.nodes.get(node)?.log;
      let last = ghost.lastCommitted;
      while (last > 0 && (ghost.committed[last]?.committedIn ?? 0) >= event.term) last--;
      if (log === undefined || log.base >= last) return null;
      return log.hash(last) === ghost.committed[last]?.hash
        ? null
        : `${node} is leader of term ${event.term}, but its log (ending at ${log.lastIndex}) lacks entries committed up to ${last}`;
    },
  };
}

type Vote = {
  readonly candidate: NodeId;
  /** The vote was sent or durable, so no crash may undo it. A vote lost before that promised nothing. */
  isBinding: boolean;
};

/** S8: one vote per term and member, across restarts, and no vote is revoked (Raft §5.2, §5.4.1). */
export function oneVotePerTermChecker(): Checker {
  const votes = new MemberMap<Map<number, Vote>>();
  /** The last hard state that each member wrote in this incarnation. Writes are ordered, whatever was granted meanwhile. */
  const written = new MemberMap<HardState>();
  const note = (node: NodeId, term: number, candidate: NodeId, isBinding: boolean): string | null => {
    const own = votesOf(votes, node);
    const known = own.get(term);
    if (known === undefined) own.set(term, { candidate, isBinding });
    else if (known.candidate !== candidate)
      return `${node} voted for ${candidate} in term ${term}, and before that for ${known.candidate}`;
    else known.isBinding ||= isBinding;
    return null;
  };
  return {
    id: "S8",
    title: "one vote per term",
    kinds: ["raft", "sent", "log-writing", "log-durable", "recovered", "life"],
    events: ["vote-granted", "role-changed"],
    messages: [MessageType.MsgVoteResp],
    see(observation) {
      const { node } = observation;
      if (observation.kind === "life") {
        // Linear in the terms of one member; restarts are rare.
        const own = votesOf(votes, node);
        written.delete(node);
        if (observation.what === "started")
          for (const [term, { isBinding }] of own) if (!isBinding) own.delete(term);
        return null;
      }
      if (observation.kind === "recovered") {
        const { term, vote } = observation.hardState;
        const known = votesOf(votes, node).get(term);
        if (known !== undefined && known.candidate !== vote)
          return `${node} voted for ${known.candidate} in term ${term}, but restarted with a vote for ${vote || "none"}`;
        // The vote may have been written but never sent.
        return vote === 0 ? null : note(node, term, vote, true);
      }
      if (observation.kind === "log-writing") {
        const before = written.get(node);
        const { hardState } = observation.write;
        if (hardState === null) return null;
        written.set(node, hardState);
        const { term, vote } = hardState;
        return before === undefined || before.term !== term || before.vote === 0 || before.vote === vote
          ? null
          : `${node} revokes its vote for ${before.vote} in term ${term} and writes one for ${vote || "none"}`;
      }
      if (observation.kind === "log-durable") {
        const { hardState } = observation.write;
        return hardState === null || hardState.vote === 0
          ? null
          : note(node, hardState.term, hardState.vote, true);
      }
      const vote = voteIn(observation);
      return vote === null ? null : note(node, vote.term, vote.candidate, vote.isBinding);
    },
  };
}

function votesOf(votes: MemberMap<Map<number, Vote>>, node: NodeId): Map<number, Vote> {
  let own = votes.get(node);
  if (own === undefined) {
    own = new Map();
    votes.set(node, own);
  }
  return own;
}

function voteIn(observation: Observation): (Vote & { readonly term: number }) | null {
  const { node } = observation;
  if (observation.kind === "sent") {
    const { type, reject, term, to } = observation.message;
    return type === MessageType.MsgVoteResp && !reject ? { term, candidate: to, isBinding: true } : null;
  }
  if (observation.kind !== "raft") return null;
  const { event } = observation;
  if (event.kind === "vote-granted" && event.type === MessageType.MsgVote)
    return { term: event.candidateTerm, candidate: event.candidate, isBinding: false };
  // A candidate votes for itself, and a leader has counted that vote.
  const isCandidate = event.kind === "role-changed" && event.role === Role.candidate;
  const isLeader = event.kind === "role-changed" && event.role === Role.leader;
  return isCandidate || isLeader ? { term: event.term, candidate: node, isBinding: isLeader } : null;
}

/**
 * S14: a member sends messages only in its own term (Raft §5.1). The exceptions are a pre-vote, which names the next term,
 * and its response, which names the requested one (thesis §9.6).
 */
export function messagesInOwnTermChecker(): Checker {
  return {
    id: "S14",
    title: "message terms",
    kinds: ["sent"],
    see(observation, ghost) {
      if (observation.kind !== "sent") return null;
      const { message, node } = observation;
      if (message.type === MessageType.MsgPreVoteResp && !message.reject) return null;
      const view = ghost.inspect(node);
      if (view === null) return null;
      const most = message.type === MessageType.MsgPreVote ? view.term + 1 : view.term;
      return message.term > most
        ? `${node} in term ${view.term} sent a message of term ${message.term}`
        : null;
    },
  };
}

/**
 * S15: a leader has the votes of a majority of its configuration, of both halves if it is joint, each cast for it in this
 * term (Raft §5.2). Its own vote counts once it is durable, like any other. O(voters).
 *
 * S1 needs two leaders; this check detects the first illegitimate one, even if no second appears.
 */
export function leaderHasItsVotesChecker(): Checker {
  /** The granted votes by term, only for terms that have any. */
  const grants = new Map<number, Map<NodeId, NodeId>>();
  return {
    id: "S15",
    title: "elected by a majority",
    kinds: ["sent", "raft"],
    events: ["role-changed"],
    messages: [MessageType.MsgVoteResp],
    see(observation, ghost) {
      const { node } = observation;
      if (observation.kind === "sent") {
        const { type, reject, term, to } = observation.message;
        if (type !== MessageType.MsgVoteResp || reject) return null;
        const ofTerm = grants.get(term);
        if (ofTerm === undefined) grants.set(term, new Map([[node, to]]));
        else ofTerm.set(node, to);
        return null;
      }
      if (observation.kind !== "raft" || observation.event.kind !== "role-changed") return null;
      const { role, term } = observation.event;
      const view = ghost.inspect(node);
      if (role !== Role.leader || view === null) return null;
      const durable = ghost.nodes.get(node)?.durable.hardState;
      const hasOwn = durable?.term === term && durable.vote === node;
      const ofTerm = grants.get(term);
      const missing = missingMajority(view.config, (voter) =>
        voter === node ? hasOwn : ofTerm?.get(voter) === node,
      );
      return missing === null
        ? null
        : `${node} is leader of term ${term} with the votes of only ${missing.counted.join(", ") || "none"} of voters ${missing.half.join(", ")}`;
    },
  };
}

/**
 * S17: a vote that a candidate counts was granted for a log that the candidate still has (Raft §5.4.1). The voter has compared its own
 * log with no other.
 *
 * S4 needs a committed entry among those that are gone, and a won election; this check needs neither.
 */
export function votesFitTheLogChecker(): Checker {
  /** The last entries of the logs that a voter has accepted, by voter and term. */
  const accepted = new Map<string, readonly { readonly index: number; readonly term: number }[]>();
  return {
    id: "S17",
    title: "votes are for the candidate's log",
    kinds: ["raft"],
    events: ["vote-granted", "vote-received"],
    see(observation, ghost) {
      if (observation.kind !== "raft") return null;
      const { event, node } = observation;
      if (event.kind === "vote-granted" && event.type === MessageType.MsgVote) {
        const key = `${node} ${event.candidateTerm}`;
        const end = { index: event.candidateLastIndex, term: event.candidateLastTerm };
        accepted.set(key, [...(accepted.get(key) ?? []), end]);
      }
      if (event.kind !== "vote-received" || event.type !== MessageType.MsgVoteResp || !event.granted)
        return null;
      const ends = accepted.get(`${event.from} ${event.term}`) ?? [];
      const log = ghost.nodes.get(node)?.log;
      const [end] = ends;
      return end === undefined ||
        log === undefined ||
        ends.some(({ index, term }) => index <= log.base || log.term(index) === term)
        ? null
        : `${node} counts the vote of ${event.from} in term ${event.term}, which was granted for entry ${end.index} of term ${end.term}; its log (ending at ${log.lastIndex}) lacks that entry`;
    },
  };
}
