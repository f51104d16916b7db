/**
 * Read freshness (R1 to R3), as clients observe it and in leaders' responses to forwarded reads.
 */

import { type ConfState, type Message, MessageType, type NodeId, Role } from "@quorate/raft";
import type { Ghost } from "../observe/ghost.ts";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation, ReadKind } from "../observe/observation.ts";
import { type Checker, onePerRun, type SharedMemory } from "./checker.ts";
import { type Lacking, missingMajority } from "./configurations.ts";

/**
 * R1: a linearizable read sees every write acknowledged to any client before the read began (Herlihy and Wing 1990; thesis
 * §6.4). Revisions represent states.
 */
export function readsSeeWritesChecker(): Checker {
  return {
    id: "R1",
    title: "linearizable read",
    ...makeFreshness((read, leaseReads) => read === "linearizable" && !leaseReads),
  };
}

/**
 * R2: the leader serves a read with an index no lower than the commit index when the request arrived, after committing an
 * entry of its own term, and after a majority has acknowledged heartbeats sent after the request (thesis §6.4). It checks
 * forwarded reads, whose requests and responses are messages. With lease reads, R3 replaces the heartbeat round.
 */
export function readIndexChecker(): Checker {
  return {
    id: "R2",
    title: "ReadIndex",
    ...makeReadResponses(judgeReadIndex),
  };
}

function judgeReadIndex({
  node,
  index,
  term,
  committedTerm,
  request,
  confirmed,
  mayUseLease,
}: ReadResponse): string | null {
  const name = `${node}, leader of term ${term}, served read ${request.id} of ${request.from} with index ${index}`;
  if (committedTerm < term) return `${name} before it had committed an entry of its term`;
  if (confirmed !== null && !mayUseLease)
    return `${name}; heartbeats sent after the request were acknowledged by ${confirmed.counted.join(", ") || "none"} of voters ${confirmed.half.join(", ")}`;
  if (confirmed === null && index < request.floor)
    return `${name}; ${request.floor} was committed when the read was requested`;
  return null;
}

/**
 * R3: at the true time at which a leader serves a lease read, no leader of a higher term has committed anything, provided
 * that clock drift stays within the margin (thesis §6.4.1). It is checked both in the responses to forwarded reads and at
 * clients, where a stale read lacks an acknowledged write.
 */
export function leaseReadsChecker(): Checker {
  const answers = makeReadResponses(judgeLease);
  const clients = makeFreshness(
    (read, leaseReads) => read === "lease" || (read === "linearizable" && leaseReads),
  );
  const kinds = [...(answers.kinds ?? []), ...(clients.kinds ?? [])];
  return {
    id: "R3",
    title: "lease read",
    ...answers,
    kinds,
    see: (observation, ghost) =>
      observation.kind === "sent" ? answers.see(observation, ghost) : clients.see(observation, ghost),
  };
}

function judgeLease({
  node,
  index,
  term,
  request,
  confirmed,
  mayUseLease,
  highestTerm,
  hasHandedOver,
}: ReadResponse): string | null {
  if (confirmed === null || !mayUseLease) return null;
  const name = `${node}, leader of term ${term}, served read ${request.id} of ${request.from} from its lease`;
  if (highestTerm > term) return `${name}, but a leader of term ${highestTerm} has already committed`;
  if (hasHandedOver) return `${name} after it started a leadership transfer, which bypasses the lease`;
  return index < request.floor
    ? `${name} with index ${index}; ${request.floor} was committed when the read was requested`
    : null;
}

// --- as clients see it

/** The shared part of the freshness checkers. `concerns` selects reads by their kind and the cluster's setting. */
function makeFreshness(
  concerns: (read: ReadKind, leaseReads: boolean) => boolean,
): Pick<Checker, "kinds" | "see"> {
  let leaseReads = false;
  /** The highest revision that was acknowledged to a client, and how. */
  let highest = 0;
  let source = "";
  /** The minimum revision that each call in progress must see. */
  const floors = new Map<number, { readonly revision: number; readonly source: string }>();
  return {
    kinds: ["setup", "read-called", "read-answered", "read-failed", "command-answered"],
    see(observation) {
      switch (observation.kind) {
        case "setup":
          leaseReads = observation.leaseReads;
          return null;
        case "read-called":
          // A read at a given revision need not see the latest.
          if (observation.at <= 0 && concerns(observation.read, leaseReads))
            floors.set(observation.call, { revision: highest, source });
          return null;
        case "read-failed":
          floors.delete(observation.call);
          return null;
        case "command-answered":
          if (observation.fate === "answered" && observation.revision > highest) {
            highest = observation.revision;
            source = `call ${observation.call}`;
          }
          return null;
        case "read-answered": {
          const { call, node, revision } = observation;
          const floor = floors.get(call);
          // The result of a serializable or historical read is not an acknowledgement.
          if (floor === undefined) return null;
          floors.delete(call);
          if (revision < floor.revision)
            return `read ${call} at ${node} returned revision ${revision}, but ${floor.source} had returned revision ${floor.revision} before the read began`;
          if (revision > highest) {
            highest = revision;
            source = `read ${call}`;
          }
          return null;
        }
        default:
          return null;
      }
    },
  };
}

// --- leaders' responses to forwarded reads

/** A read request as it arrived at a leader. */
type Request = {
  readonly from: NodeId;
  readonly id: number;
  readonly nonce: number;
  /** What was committed when it came. */
  readonly floor: number;
  /** Rounds from this one on began after it. */
  readonly round: number;
  readonly insists: boolean;
  isAnswered: boolean;
  /** Another caller's request with the same ID. */
  readonly other: Request | null;
};

/** A response that a leader sends. */
type ReadResponse = {
  readonly node: NodeId;
  readonly term: number;
  readonly index: number;
  /** Term of what this leader has committed last. */
  readonly committedTerm: number;
  readonly request: Request;
  /** Null if a majority acknowledged a round that began after the request; otherwise the members that did. */
  readonly confirmed: Lacking | null;
  readonly mayUseLease: boolean;
  /** The highest term in which a leader committed. */
  readonly highestTerm: number;
  readonly hasHandedOver: boolean;
};

/** A leader's rounds in one term. */
type Rounds = {
  readonly term: number;
  sent: number;
  hasHandedOver: boolean;
  readonly answered: MemberMap<number>;
};

/** A configuration, and since when another one is in force. */
type Former = { readonly config: ConfState; readonly untilUs: number };

/** The shared part of the checkers of responses. O(voters) per response. */
function makeReadResponses(
  judge: (answer: ReadResponse) => string | null,
): Pick<Checker, "kinds" | "messages" | "shares" | "see"> {
  return {
    kinds: ["sent"],
    messages: [MessageType.MsgReadIndexResp],
    shares: [resultMemory],
    see(observation, ghost) {
      const answer = indexFor(ghost).answerIn(observation);
      return answer === null ? null : judge(answer);
    },
  };
}

const indexFor = onePerRun(() => new ResultIndex());

const resultMemory: SharedMemory = {
  kinds: ["setup", "life", "received", "sent", "raft", "config"],
  events: ["role-changed", "commit-advanced"],
  sent: [MessageType.MsgHeartbeat, MessageType.MsgTimeoutNow, MessageType.MsgReadIndexResp],
  received: [MessageType.MsgHeartbeatResp, MessageType.MsgReadIndex],
  take: (observation, ghost) => indexFor(ghost).take(observation, ghost),
};

class ResultIndex {
  /** The last response sent, and its observation. */
  private answer: ReadResponse | null = null;
  private answeredIn: Observation | null = null;
  private leaseReads: boolean | null = null;
  private highestTerm = 0;
  private readonly rounds = new MemberMap<Rounds>();
  /** Of each leader, by id. */
  private readonly requests = new MemberMap<Map<number, Request>>();
  private readonly configs = new MemberMap<ConfState>();
  private readonly formers = new MemberMap<Former>();

  /** The read response sent in this observation, if it must be checked. */
  answerIn(observation: Observation): ReadResponse | null {
    return observation === this.answeredIn ? this.answer : null;
  }

  take(observation: Observation, ghost: Ghost): void {
    const { node, atUs } = observation;
    switch (observation.kind) {
      case "setup":
        this.leaseReads = observation.leaseReads;
        break;
      case "life":
        if (observation.what !== "started") break;
        this.rounds.delete(node);
        this.requests.delete(node);
        break;
      case "received":
        this.takeReceived(node, observation.message, ghost);
        break;
      case "sent":
        this.answer = this.takeSent(node, observation.message, atUs, ghost);
        this.answeredIn = observation;
        break;
      case "config": {
        const before = this.configs.get(node);
        this.configs.set(node, observation.config);
        if (before !== undefined && this.formers.get(node)?.untilUs !== atUs)
          this.formers.set(node, { config: before, untilUs: atUs });
        break;
      }
      case "raft":
        if (observation.event.kind === "role-changed") this.requests.delete(node);
        if (observation.event.kind === "commit-advanced" && ghost.inspect(node)?.role === Role.leader)
          this.highestTerm = Math.max(this.highestTerm, observation.event.term);
        break;
      default:
        break;
    }
  }

  private roundsOf(node: NodeId, term: number): Rounds {
    let known = this.rounds.get(node);
    if (known === undefined || known.term < term) {
      known = { term, sent: 0, hasHandedOver: false, answered: new MemberMap() };
      this.rounds.set(node, known);
    }
    return known;
  }

  private takeReceived(node: NodeId, message: Message, ghost: Ghost): void {
    const { type, from, term, context } = message;
    if (type === MessageType.MsgHeartbeatResp) {
      const { answered, term: known } = this.roundsOf(node, term);
      if (known === term && context > (answered.get(from) ?? 0)) answered.set(from, context);
      return;
    }
    if (type !== MessageType.MsgReadIndex) return;
    const view = ghost.inspect(node);
    if (view === null) return;
    let open = this.requests.get(node);
    if (open === undefined) {
      open = new Map();
      this.requests.set(node, open);
    }
    // A request may be duplicated and each copy served; the first response to the first copy counts.
    const other = open.get(context) ?? null;
    if (requestOf(from, message, other) !== null) return;
    open.set(context, {
      from,
      id: context,
      nonce: message.contextNonce,
      floor: ghost.lastCommitted,
      round: this.roundsOf(node, view.term).sent + 1,
      insists: message.reject,
      isAnswered: false,
      other,
    });
  }

  private takeSent(node: NodeId, message: Message, atUs: number, ghost: Ghost): ReadResponse | null {
    const { type, to, term, context, index } = message;
    if (type === MessageType.MsgHeartbeat) {
      const known = this.roundsOf(node, term);
      if (known.term === term && context > known.sent) known.sent = context;
      return null;
    }
    if (type === MessageType.MsgTimeoutNow) {
      const known = this.roundsOf(node, term);
      if (known.term === term) known.hasHandedOver = true;
    }
    if (type !== MessageType.MsgReadIndexResp) return null;
    const request = requestOf(to, message, this.requests.get(node)?.get(context) ?? null);
    const view = ghost.inspect(node);
    if (
      request === null ||
      request.isAnswered ||
      view === null ||
      view.term !== term ||
      view.role !== Role.leader
    )
      return null;
    request.isAnswered = true;
    const { answered, hasHandedOver } = this.roundsOf(node, term);
    const hasAnswered = (voter: NodeId): boolean =>
      voter === node || (answered.get(voter) ?? 0) >= request.round;
    // What was decided and what changed in the same turn leave in one go.
    const former = this.formers.get(node);
    const isFormer = former?.untilUs === atUs && missingMajority(former.config, hasAnswered) === null;
    return {
      node,
      term,
      index,
      committedTerm: ghost.nodes.get(node)?.log.term(view.commit) ?? term,
      request,
      confirmed: isFormer ? null : missingMajority(view.config, hasAnswered),
      mayUseLease: !request.insists && this.leaseReads !== false,
      highestTerm: this.highestTerm,
      hasHandedOver,
    };
  }
}

/** The request of the caller that a message names, among those with one ID. */
function requestOf(asker: NodeId, { contextNonce }: Message, first: Request | null): Request | null {
  let request = first;
  while (request !== null && (request.from !== asker || request.nonce !== contextNonce))
    request = request.other;
  return request;
}
