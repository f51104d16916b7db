/**
 * Log replication: matching logs, the commit rule, and the applied entries (S2, S3, S5, S6, S13, S16).
 */

import { type Message, MessageType, type NodeId, Role } from "@quorate/raft";
import { chainHash } from "../observe/log-chain.ts";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import { missingMajority } from "./configurations.ts";
import { has } from "./durability.ts";

type Appended = { readonly term: number; readonly hash: number; readonly other: Appended | null };

/**
 * S2: two logs with an entry of the same index and term are equal up to it (Raft §5.3, figure 3). Compared by chain hash,
 * so one comparison per appended entry is enough.
 */
export function logMatchingChecker(): Checker {
  /** By index: what was ever appended there; nearly always of one term. */
  const seen: (Appended | undefined)[] = [];
  return {
    id: "S2",
    title: "log matching",
    kinds: ["appended"],
    see(observation, ghost) {
      if (observation.kind !== "appended") return null;
      const { node, entries } = observation;
      let before = ghost.nodes.get(node)?.log.hash((entries[0]?.index ?? 0) - 1);
      if (before === undefined && entries[0]?.index === 1) before = 0;
      if (before === undefined) return null;
      for (const entry of entries) {
        const { index, term } = entry;
        const hash = chainHash(before, entry);
        const others = seen[index] ?? null;
        let known: Appended | null = others;
        while (known !== null && known.term !== term) known = known.other;
        if (known === null) seen[index] = { term, hash, other: others };
        else if (known.hash !== hash)
          return `${node} appended entry ${index} of term ${term}, but another log differs at or before that index`;
        before = hash;
      }
      return null;
    },
  };
}

/** S3: a leader never overwrites or shortens its own log, it only appends (Raft §5.3, figure 3). */
export function leaderOnlyAppendsChecker(): Checker {
  return {
    id: "S3",
    title: "leader append-only",
    kinds: ["raft"],
    events: ["entries-appended", "unstable-truncated", "unstable-replaced"],
    see(observation, ghost) {
      if (observation.kind !== "raft") return null;
      const { event, node } = observation;
      const { kind } = event;
      if (kind !== "entries-appended" && kind !== "unstable-truncated" && kind !== "unstable-replaced")
        return null;
      if (ghost.inspect(node)?.role !== Role.leader) return null;
      if (kind !== "entries-appended")
        return `${node}, leader of term ${event.term}, truncated its log at ${event.index}`;
      const reached = ghost.nodes.get(node)?.log.lastIndex ?? 0;
      return event.firstIndex <= reached
        ? `${node}, leader of term ${event.term}, wrote at ${event.firstIndex} though its log reached ${reached}`
        : null;
    },
  };
}

/**
 * S5: all members apply the same entries, once each, in order and only when committed, and reach the same states (Raft
 * §5.4.3, figure 3). Entries without a command do not reach the state machine, so its indexes may have gaps.
 */
export function sameAppliedEntriesChecker(): Checker {
  /** By index, the digest of the first member that applied the entry. */
  const digests: (string | undefined)[] = [];
  /** The state machine's index, in its current incarnation. */
  const applied = new MemberMap<number>();
  return {
    id: "S5",
    title: "state-machine safety",
    kinds: ["applied", "restored", "life"],
    see(observation, ghost) {
      const { node } = observation;
      // One that begins empty says nothing, and applies from the first entry on.
      if (observation.kind === "life" && observation.what === "started") applied.delete(node);
      if (observation.kind === "restored") {
        const { index, digest } = observation;
        applied.set(node, index);
        const known = digests[index] || digest;
        return known === digest
          ? null
          : `${node} restored the state at ${index} with digest ${digest}; other members had ${known} at that index`;
      }
      if (observation.kind !== "applied") return null;
      const { digest } = observation;
      const { index, term } = observation.entry;
      const before = applied.get(node) ?? 0;
      if (index <= before) return `${node} applied entry ${index} after ${before}`;
      applied.set(node, index);
      const committed = ghost.committed[index];
      if (committed === undefined) return `${node} applied entry ${index}, which is not committed`;
      if (committed.term !== term)
        return `${node} applied an entry of term ${term} at ${index}; the committed entry has term ${committed.term}`;
      const first = digests[index];
      // A digest that was not taken says nothing.
      if (first === undefined || first === "") {
        digests[index] = digest;
        return null;
      }
      return first === digest || digest === ""
        ? null
        : `${node} has digest ${digest} after entry ${index}; other members have ${first}`;
    },
  };
}

/**
 * S6: a leader commits by counting only entries of its own term (Raft §5.4.2) that a majority has on disk: in both halves
 * of a joint configuration (Raft §6), and counting itself only once its own write is durable (thesis §10.2.1). O(voters).
 */
export function commitByMajorityChecker(): Checker {
  return {
    id: "S6",
    title: "commit rule",
    kinds: ["raft"],
    events: ["commit-advanced"],
    see(observation, ghost) {
      if (observation.kind !== "raft" || observation.event.kind !== "commit-advanced") return null;
      const { node, event } = observation;
      const view = ghost.inspect(node);
      const log = ghost.nodes.get(node)?.log;
      if (view === null || log === undefined || view.role !== Role.leader) return null;
      const { commit, term } = event;
      if (log.term(commit) !== term)
        return `${node}, leader of term ${term}, committed up to ${commit}, an entry of term ${log.term(commit)}`;
      const hash = log.hash(commit);
      const missing = missingMajority(view.config, (voter) => has(ghost, voter, commit, hash));
      return missing === null
        ? null
        : `${node}, leader of term ${term}, committed ${commit}, which only ${missing.counted.join(", ") || "none"} of voters ${missing.half.join(", ")} has on disk`;
    },
  };
}

/** A message that may raise the commit index of its receiver, and to where. */
type Raising = { readonly term: number; readonly commit: number };

/** What a leader knows of its followers, in one term. */
type Matches = { term: number; readonly acked: MemberMap<number> };

/**
 * S13: a follower's commit index follows from one message: min(the leader's commit index, the last index that the message
 * verified) (Raft §5.3, figure 2). A heartbeat verifies nothing: it carries no more than the receiver acknowledged. The
 * messages that wait at a member are few: those that could raise its commit index.
 */
export function followerCommitIndexChecker(): Checker {
  const waiting = new MemberMap<Raising[]>();
  const matches = new MemberMap<Matches>();
  return {
    id: "S13",
    title: "follower's commit index",
    kinds: ["received", "sent", "raft", "life"],
    events: ["commit-advanced"],
    sent: [MessageType.MsgHeartbeat],
    received: [
      MessageType.MsgApp,
      MessageType.MsgHeartbeat,
      MessageType.MsgSnap,
      MessageType.MsgAppResp,
      ...voteRequests,
    ],
    see(observation, ghost) {
      const { node } = observation;
      switch (observation.kind) {
        case "life":
          if (observation.what !== "started") return null;
          waiting.delete(node);
          matches.delete(node);
          return null;
        case "received": {
          const { message } = observation;
          noteAck(node, message, matches);
          const commit = raisedTo(message);
          if (commit <= (ghost.inspect(node)?.commit ?? 0)) return null;
          const queue = waiting.get(node);
          const raising = { term: voteRequests.includes(message.type) ? anyTerm : message.term, commit };
          if (queue === undefined) waiting.set(node, [raising]);
          else queue.push(raising);
          return null;
        }
        case "sent":
          return seeHeartbeat(node, observation.message, matches);
        case "raft":
          if (observation.event.kind !== "commit-advanced") return null;
          return ghost.inspect(node)?.role === Role.leader
            ? forget(waiting, node, observation.event.commit)
            : seeCommit(observation, waiting);
        default:
          return null;
      }
    },
  };
}

/** They name an entry that the candidate has applied, which is committed whatever the receiver's term is. */
const voteRequests: readonly MessageType[] = [MessageType.MsgVote, MessageType.MsgPreVote];
const anyTerm = -1;

/** 0: it raises nothing. */
function raisedTo({ type, index, entries, commit, snapshot }: Message): number {
  switch (type) {
    case MessageType.MsgApp:
      return Math.min(commit, index + entries.length);
    case MessageType.MsgHeartbeat:
    case MessageType.MsgVote:
    case MessageType.MsgPreVote:
      return commit;
    case MessageType.MsgSnap:
      return snapshot?.metadata.index ?? 0;
    default:
      return 0;
  }
}

function noteAck(node: NodeId, { type, term, from, index, reject }: Message, all: MemberMap<Matches>): void {
  if (type !== MessageType.MsgAppResp || reject) return;
  const known = all.get(node);
  if (known === undefined || known.term < term) {
    const acked = new MemberMap<number>();
    acked.set(from, index);
    all.set(node, { term, acked });
  } else if (known.term === term) {
    known.acked.set(from, Math.max(known.acked.get(from) ?? 0, index));
  }
}

function seeHeartbeat(node: NodeId, message: Message, all: MemberMap<Matches>): string | null {
  const { type, to, term, commit } = message;
  if (type !== MessageType.MsgHeartbeat || commit === 0) return null;
  const known = all.get(node);
  const acked = known?.term === term ? (known.acked.get(to) ?? 0) : 0;
  // An outdated heartbeat, sent after a message of a later term came in, was made by what is forgotten here.
  return commit <= acked || (known !== undefined && known.term > term)
    ? null
    : `${node} sent ${to} a heartbeat in term ${term} with commit index ${commit}; ${to} has acknowledged only ${acked}`;
}

function seeCommit(
  observation: Observation & { readonly kind: "raft" },
  waiting: MemberMap<Raising[]>,
): string | null {
  const { node, event } = observation;
  if (event.kind !== "commit-advanced") return null;
  const { commit, term } = event;
  const queue = waiting.get(node) ?? [];
  const isExplained = queue.some(
    (raising) => raising.commit === commit && [term, anyTerm].includes(raising.term),
  );
  if (isExplained) return forget(waiting, node, commit);
  const most = queue.reduce(
    (best, raising) => (raising.term === term ? Math.max(best, raising.commit) : best),
    event.from,
  );
  return `${node}, which is not the leader, raised its commit index from ${event.from} to ${commit}; its leader's messages verify and commit only up to ${most}`;
}

function forget(waiting: MemberMap<Raising[]>, node: NodeId, commit: number): null {
  const queue = waiting.get(node);
  if (queue === undefined) return null;
  let left = 0;
  for (const raising of queue) if (raising.commit > commit) queue[left++] = raising;
  if (left < queue.length) queue.length = left;
  return null;
}

/** What appends of one term verified at a member, if it took them, in order; of what is not committed there. */
type Verified = { readonly term: number; readonly lastIndexes: number[] };

/**
 * S16: an acknowledgement names either the last index that its append verified (the previous index plus the number of
 * entries) or a committed index (Raft §5.3; the specification's `mmatchIndex`). Later entries were not compared and must
 * not be acknowledged.
 */
export function acknowledgedIndexChecker(): Checker {
  const waiting = new MemberMap<Verified>();
  return {
    id: "S16",
    title: "only verified entries are acknowledged",
    kinds: ["received", "sent", "life"],
    sent: [MessageType.MsgAppResp],
    received: [MessageType.MsgApp],
    see(observation, ghost) {
      const { node } = observation;
      if (observation.kind === "life") {
        if (observation.what === "started") waiting.delete(node);
      } else if (observation.kind === "received") {
        noteAppend(waiting, node, observation.message, ghost.inspect(node)?.commit ?? 0);
      } else if (observation.kind === "sent") {
        const { type, reject, index, term, to } = observation.message;
        if (type !== MessageType.MsgAppResp || reject) return null;
        const view = ghost.inspect(node);
        if (view === null || index <= view.commit || answersAppend(waiting.get(node), term, index))
          return null;
        return `${node} acknowledged ${index} to ${to} in term ${term}; no append verified exactly that index, and the commit index is ${view.commit}`;
      }
      return null;
    },
  };
}

function noteAppend(waiting: MemberMap<Verified>, node: NodeId, message: Message, commit: number): void {
  const { type, term, index, entries } = message;
  if (type !== MessageType.MsgApp) return;
  const known = waiting.get(node);
  // What comes from an earlier term is not taken any more.
  if (known !== undefined && known.term > term) return;
  if (known?.term === term) {
    known.lastIndexes.push(index + entries.length);
    while ((known.lastIndexes[0] ?? Number.POSITIVE_INFINITY) <= commit) known.lastIndexes.shift();
  } else {
    waiting.set(node, { term, lastIndexes: [index + entries.length] });
  }
}

/** Whether an append verified this index. Each append gets one response, in arrival order. O(pending appends). */
function answersAppend(verified: Verified | undefined, term: number, index: number): boolean {
  if (verified === undefined || verified.term !== term) return verified !== undefined && verified.term > term;
  const at = verified.lastIndexes.indexOf(index);
  if (at < 0) return false;
  // The earlier appends were rejected.
  for (let left = at; left >= 0; left--) verified.lastIndexes.shift();
  return true;
}
