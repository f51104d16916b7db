/**
 * Durability: disks must hold what a member has promised in its messages (S7, S9 to S12).
 */

import { type CoreView, type Entry, type Message, MessageType, type NodeId, Role } from "@quorate/raft";
import type { Durable, Ghost } from "../observe/ghost.ts";
import { type Chain, chainHash } from "../observe/log-chain.ts";
import { MemberMap } from "../observe/member-map.ts";
import type { LogWriteSeen, Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import { halvesOf, latestConfig, majorityOf } from "./configurations.ts";

type Marks = {
  /** Of this incarnation. */
  term: number;
  commit: number;
  applied: number;
  /** Across incarnations: the highest term sent in a message, and the latest snapshot that the log was based on. */
  sentTerm: number;
  snapshot: number;
};

/**
 * S7: term, commit index and applied index never decrease within an incarnation; a restarted member knows every term that
 * it sent and the snapshot that its log is based on (Raft §5.1, §7; figure 2); snapshot ≤ applied ≤ commit ≤ last.
 */
export function indexesNeverFallChecker(): Checker {
  const all = new MemberMap<Marks>();
  return {
    id: "S7",
    title: "monotonic positions",
    kinds: ["life", "recovered", "raft", "sent", "snapshot-durable", "snapshot-installed", "log-compacted"],
    sent: promisingTypes,
    see(observation, ghost) {
      const { node } = observation;
      let marks = all.get(node);
      if (marks === undefined) {
        marks = { term: 0, commit: 0, applied: 0, sentTerm: 0, snapshot: 0 };
        all.set(node, marks);
      }
      switch (observation.kind) {
        case "life":
          if (observation.what === "wiped") all.delete(node);
          if (observation.what === "started") all.set(node, { ...marks, term: 0, commit: 0, applied: 0 });
          return null;
        case "recovered":
          return seeRestart(observation, marks);
        case "sent": {
          const { message } = observation;
          if (promisesTerm(message)) marks.sentTerm = Math.max(marks.sentTerm, message.term);
          return null;
        }
        case "raft":
          return seePositions(observation, ghost.inspect(node), marks);
        default:
          return seeSnapshot(observation, ghost.inspect(node), marks);
      }
    },
  };
}

function seeRestart(
  { node, hardState, snapshot, firstIndex, lastIndex, isCharged }: Recovered,
  marks: Marks,
): string | null {
  // Hard states are kept twice, and no fault of the model takes both.
  if (hardState.term < marks.sentTerm)
    return `${node} restarted with term ${hardState.term}, but had sent a message in term ${marks.sentTerm}`;
  const index = snapshot?.index ?? 0;
  if (!isCharged && index < marks.snapshot)
    return `${node} restarted with a snapshot at ${index}, but had a durable one at ${marks.snapshot}`;
  marks.snapshot = index;
  if (firstIndex - 1 > index)
    return `${node} restarted with a log that starts at ${firstIndex}, but its snapshot reaches only ${index}`;
  return lastIndex < firstIndex - 1
    ? `${node} restarted with a log from ${firstIndex} to ${lastIndex}`
    : null;
}

function seePositions({ node }: Observation, view: CoreView | null, marks: Marks): string | null {
  if (view === null) return null;
  const { term, commit, applied, lastIndex } = view;
  if (term < marks.term) return `${node} went back from term ${marks.term} to ${term}`;
  if (commit < marks.commit) return `${node} went back from commit index ${marks.commit} to ${commit}`;
  if (applied < marks.applied) return `${node} went back from applied index ${marks.applied} to ${applied}`;
  if (applied > commit) return `${node} applied ${applied}, but its commit index is only ${commit}`;
  if (commit > lastIndex) return `${node} has commit index ${commit}, beyond its last log index ${lastIndex}`;
  marks.term = term;
  marks.commit = commit;
  marks.applied = applied;
  return null;
}

function seeSnapshot(observation: Observation, view: CoreView | null, marks: Marks): string | null {
  const { node } = observation;
  if (observation.kind === "log-compacted") {
    const { upTo } = observation;
    return view !== null && upTo > view.applied
      ? `${node} compacted its log up to ${upTo}, but has applied only ${view.applied}`
      : null;
  }
  if (observation.kind !== "snapshot-durable" && observation.kind !== "snapshot-installed") return null;
  const { index } = observation.metadata;
  // One that was received becomes the log's when it is installed; one of the own making is of what is applied.
  if (observation.kind === "snapshot-durable" && (view === null || index > view.applied)) return null;
  marks.snapshot = Math.max(marks.snapshot, index);
  return null;
}

/**
 * S9: everything that a message promises is on the sender's disk before it is sent: term, vote, and the acknowledged
 * entries exactly as the leader has them (Raft §5, figure 2: "updated on stable storage before responding").
 */
export function durableBeforeSendingChecker(): Checker {
  return {
    id: "S9",
    title: "persist before send",
    kinds: ["sent"],
    sent: promisingTypes,
    see(observation, ghost) {
      if (observation.kind !== "sent") return null;
      const { node, message } = observation;
      if (!promisesTerm(message)) return null;
      const known = ghost.nodes.get(node);
      if (known === undefined) return null;
      const broken = promiseBroken(node, message, known.durable, ghost);
      return broken === null ? null : `${node} ${broken}`;
    },
  };
}

function promiseBroken(node: NodeId, message: Message, durable: Durable, ghost: Ghost): string | null {
  const { type, term, to, reject, index } = message;
  const { hardState } = durable;
  if (hardState.term < term)
    return `sent a message of type ${type} in term ${term} with term ${hardState.term} on disk`;
  // A later term may have been written together with this one; it takes nothing back.
  if (hardState.term > term) return null;
  if (isFromLeader(message) && hardState.vote !== node)
    return `sent a message of type ${type} in term ${term} as leader with a vote for ${hardState.vote || "none"} on disk`;
  if (reject) return null;
  if (type === MessageType.MsgVoteResp && hardState.vote !== to)
    return `granted its vote of term ${term} to ${to} with a vote for ${hardState.vote || "none"} on disk`;
  return type === MessageType.MsgAppResp ? ackBroken(to, term, index, durable, ghost) : null;
}

/** An acknowledgement says: up to there my disk is equal to your log. */
function ackBroken(to: NodeId, term: number, index: number, { log }: Durable, ghost: Ghost): string | null {
  if (index > log.lastIndex) return `acknowledged ${index} while its log on disk ends at ${log.lastIndex}`;
  const leader = ghost.inspect(to);
  if (leader === null || leader.role !== Role.leader || leader.term !== term) return null;
  const theirs = ghost.nodes.get(to)?.log;
  if (theirs === undefined || index <= theirs.base || index <= log.base) return null;
  return theirs.hash(index) === log.hash(index)
    ? null
    : `acknowledged ${index} to ${to}, leader of term ${term}, whose log differs up to that index`;
}

/** The index up to which a disk must keep its log, and the chain hash there. */
type Owed = { index: number; hash: number };

/**
 * S10: the entries that a member acknowledged, to a leader or as leader to itself, remain on its disk or in a snapshot
 * unless a later leader replaces them (Raft §5.3), which never happens to committed entries. An undetectable loss is
 * excused, but corruption is not: a member that finds acknowledged entries corrupt must fail to start rather than start
 * without them.
 */
export function acknowledgedEntriesStayChecker(): Checker {
  const owed = new MemberMap<Owed>();
  return {
    id: "S10",
    title: "acknowledged entries are kept",
    kinds: ["sent", "life", "log-writing", "log-durable", "snapshot-installed", "recovered"],
    sent: [MessageType.MsgAppResp],
    see(observation, ghost) {
      const { node } = observation;
      switch (observation.kind) {
        case "sent": {
          const { type, reject, index } = observation.message;
          if (type === MessageType.MsgAppResp && !reject) owe(owed, node, index, ghost);
          return null;
        }
        case "log-durable": {
          const last = observation.write.entries.at(-1);
          if (last !== undefined && ghost.inspect(node)?.role === Role.leader)
            owe(owed, node, last.index, ghost, last.term);
          return null;
        }
        case "log-writing":
          return seeReplacing(node, observation.write, owed, ghost);
        case "snapshot-installed":
          limit(owed, node, observation.metadata.index, ghost);
          return null;
        case "recovered":
          return seeRecovered(observation, owed, ghost);
        default:
          if (isWiped(observation)) owed.delete(node);
          return null;
      }
    },
  };
}

function isWiped(observation: Observation): boolean {
  return observation.kind === "life" && observation.what === "wiped";
}

/** By the hash that the core's log has there, if that is of the same term: two such entries are one (S2). */
function owe(owed: MemberMap<Owed>, node: NodeId, index: number, ghost: Ghost, term?: number): void {
  const known = ghost.nodes.get(node);
  if (known === undefined) return;
  const { log, durable } = known;
  const source = term === undefined ? durable.log : log;
  const hash = source.hash(index);
  if (hash === undefined || index <= source.base) return;
  if (term !== undefined && log.term(index) !== term) return;
  const before = owed.get(node);
  if (before === undefined) owed.set(node, { index, hash });
  else if (before.index <= index) {
    before.index = index;
    before.hash = hash;
  }
}

/** From now on, only the entries before an index must be kept. */
function limit(owed: MemberMap<Owed>, node: NodeId, index: number, ghost: Ghost): void {
  const before = owed.get(node);
  if (before === undefined || before.index <= index) return;
  const known = ghost.nodes.get(node);
  const hash = known?.durable.log.hash(index);
  if (known === undefined || hash === undefined || index <= known.durable.log.base) owed.delete(node);
  else owed.set(node, { index, hash });
}

/** A later leader's entries replace the required ones as soon as their write starts. */
function seeReplacing(
  node: NodeId,
  { entries }: LogWriteSeen,
  owed: MemberMap<Owed>,
  ghost: Ghost,
): string | null {
  const before = owed.get(node);
  const [first] = entries;
  const log = ghost.nodes.get(node)?.durable.log;
  if (before === undefined || first === undefined || log === undefined || first.index > before.index)
    return null;
  // Linear in what is replaced; conflicts are rare.
  const conflict = entries.find(({ index, term }) => index <= before.index && log.term(index) !== term);
  if (conflict === undefined) return null;
  const { index } = conflict;
  const committed = ghost.committed[index];
  if (committed !== undefined && committed.hash === log.hash(index))
    return `${node} overwrites the committed entry ${index} of term ${committed.term} with an entry of term ${conflict.term}`;
  limit(owed, node, index - 1, ghost);
  return null;
}

function seeRecovered(observation: Recovered, owed: MemberMap<Owed>, ghost: Ghost): string | null {
  const { node, snapshot, lastIndex, mayLack } = observation;
  const before = owed.get(node);
  if (before === undefined) return null;
  const { index, hash } = before;
  if (mayLack) {
    owed.delete(node);
    return null;
  }
  const found = foundAt(ghost, observation, index);
  if (found === hash || found === "covered" || found === "unknown") return null;
  // The member died while installing the leader's snapshot, which replaces the log and had not been reported yet.
  const isReplaced = snapshot !== null && snapshot.index > (ghost.nodes.get(node)?.durable.log.base ?? 0);
  if (isReplaced && lastIndex === snapshot.index) {
    owed.delete(node);
    return null;
  }
  return found === "missing"
    ? `${node} acknowledged entry ${index}, but restarted with a log that ends at ${lastIndex}`
    : `${node} acknowledged entry ${index}, but restarted with a different entry at or before that index`;
}

/**
 * S11: the log returns exactly what was written to it, or an error, to the core and at a restart, even on a damaged disk.
 * O(entries read).
 */
export function logReadsWhatWasWrittenChecker(): Checker {
  return {
    id: "S11",
    title: "no silent corruption",
    kinds: ["log-read", "recovered"],
    see(observation, ghost) {
      const { node } = observation;
      if (observation.kind !== "log-read" && observation.kind !== "recovered") return null;
      const log = ghost.nodes.get(node)?.log;
      if (log === undefined) return null;
      return observation.kind === "log-read"
        ? readOther(node, observation.entries, log)
        : foundOther(node, observation.entries, log);
    },
  };
}

function readOther(node: NodeId, entries: readonly Entry[], log: Chain): string | null {
  for (const entry of entries) {
    const before = log.hash(entry.index - 1);
    const expected = log.hash(entry.index);
    if (before === undefined || expected === undefined) continue;
    if (chainHash(before, entry) !== expected)
      return `${node} read an entry ${entry.index} that differs from the one it wrote`;
  }
  return null;
}

/** An old suffix may have come back, or a new one be lost; but an entry of a term is what was appended in that term. */
function foundOther(node: NodeId, entries: readonly Entry[], log: Chain): string | null {
  for (const entry of entries) {
    const { index, term } = entry;
    const before = log.hash(index - 1);
    if (before === undefined || log.term(index) !== term) continue;
    if (chainHash(before, entry) !== log.hash(index))
      return `${node} restarted with an entry ${index} of term ${term} that differs from the one it wrote`;
  }
  return null;
}

/**
 * S12: after every crash that the model allows, every majority contains a member with all committed entries (Raft §5.4.3).
 * Wiped members do not count, and a joint configuration needs majorities of both halves. The fault atlas bounds the damage,
 * so there are no exceptions. The last committed entry represents all earlier ones. O(voters + entries found), at restarts.
 */
export function majoritiesKeepCommitsChecker(): Checker {
  return {
    id: "S12",
    title: "committed entries survive",
    kinds: ["recovered"],
    see(observation, ghost) {
      if (observation.kind !== "recovered" || ghost.lastCommitted === 0) return null;
      const { node, confState } = observation;
      const last = ghost.lastCommitted;
      const hash = ghost.committed[last]?.hash;
      const found = foundAt(ghost, observation, last);
      const hasIt = found === hash || found === "covered" || found === "unknown";
      const halves = halvesOf(latestConfig(ghost.configs, last) ?? confState);
      const lacking = halves.map((half) =>
        half.filter((voter) => (voter === node ? !hasIt : !has(ghost, voter, last, hash))),
      );
      const isLost =
        halves.length > 0 &&
        halves.every((half, position) => (lacking[position]?.length ?? 0) >= majorityOf(half.length));
      return isLost
        ? `entry ${last} is committed, but after the restart of ${node} it is missing on ${lacking[0]?.join(", ")} of voters ${halves[0]?.join(", ")}`
        : null;
    },
  };
}

// --- what is on a disk

/** What a restart found. */
type Recovered = Extract<Observation, { readonly kind: "recovered" }>;

/**
 * Whether a disk has an entry and all earlier ones, by chain hash, or its log starts after the entry. This is unknown for a
 * wiped disk. A snapshot that was received but not installed does not count, because a restart would ignore it.
 */
export function has(ghost: Ghost, node: NodeId, index: number, hash: number | undefined): boolean {
  const known = ghost.nodes.get(node);
  if (known === undefined) return false;
  if (known.isGone) return true;
  const { log } = known.durable;
  return index <= log.base || (hash !== undefined && log.hash(index) === hash);
}

/**
 * What a restart found at an index: its chain hash, `covered` (a snapshot has it), `missing`, or `unknown` (it is there, on
 * top of something that the ghost does not know). O(entries found), for restarts only.
 */
function foundAt(
  ghost: Ghost,
  { node, firstIndex, lastIndex, entries }: Recovered,
  index: number,
): number | "covered" | "missing" | "unknown" {
  const base = firstIndex - 1;
  if (index <= base) return "covered";
  if (index > lastIndex || entries.length === 0) return "missing";
  let hash = ghost.nodes.get(node)?.durable.log.hash(base) ?? ghost.committed[base]?.hash;
  // Only the very first entry has no predecessor; any other may follow unknown entries.
  if (hash === undefined && base > 0) return "unknown";
  hash ??= 0;
  for (const entry of entries) {
    hash = chainHash(hash, entry);
    if (entry.index === index) return hash;
  }
  return "missing";
}

// --- which messages rest on something that must be on disk before they leave

/**
 * All messages of a leader: it voted for itself, and that vote counted once it was durable, like any other. (A candidate
 * may request votes earlier, because a campaign forgotten in a crash promises nothing; thesis §10.2.1.)
 */
const sentByLeaders: readonly MessageType[] = [
  MessageType.MsgApp,
  MessageType.MsgHeartbeat,
  MessageType.MsgSnap,
  MessageType.MsgTimeoutNow,
  MessageType.MsgReadIndexResp,
];

/**
 * Responses and requests that depend on the sender's term. Heartbeat responses do not: the member was in that term at that moment even
 * if it forgets it. (With lease reads they still wait for the write, which R3 checks.)
 */
const restingOnTerm: readonly MessageType[] = [
  MessageType.MsgAppResp,
  MessageType.MsgVote,
  MessageType.MsgVoteResp,
];

/** Types of the messages that may promise a term. */
const promisingTypes: readonly MessageType[] = [
  ...sentByLeaders,
  ...restingOnTerm,
  MessageType.MsgPreVoteResp,
];

/** Whether only a leader of the message's term sends it. */
function isFromLeader({ type }: Message): boolean {
  return sentByLeaders.includes(type);
}

/** Whether the sender must never come back with a lower term. The grant of a pre-vote names a term that is not the own. */
function promisesTerm({ type, reject }: Message): boolean {
  return (
    sentByLeaders.includes(type) ||
    restingOnTerm.includes(type) ||
    (type === MessageType.MsgPreVoteResp && reject)
  );
}
