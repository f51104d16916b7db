/**
 * A member's status, for operators, metrics and readiness checks.
 */

import { type ConfState, majoritySize, type NodeId, none, roleName } from "@quorate/raft";
import type { PeerStats } from "@quorate/transport";
import type { Engine } from "../loop/engine.ts";
import type { PeerHealth } from "../loop/failure-detector.ts";
import type { WriteTimesReport } from "../loop/write-times.ts";
import type { AutopilotState, MemberInfo } from "../replica/roster.ts";

/** One peer as this member sees it. */
export type PeerStatus = MemberInfo & {
  readonly health: PeerHealth | "self";
  /** Whether it is reachable and keeps up with the leader's log. False without a leader. */
  readonly isHealthy: boolean;
  readonly role: "voter" | "learner" | "leaving";
  /** Leader only: the highest index known to be durable at the peer. */
  readonly match: number | null;
  readonly roundTripMs: number | null;
  readonly clockOffsetMs: number | null;
  /** Whether the clock offset certainly exceeds 50 ms. */
  readonly isClockOff: boolean;
  /**
   * The peer protocol version in use with the peer; null while unknown. The lowest one limits the cluster's features.
   */
  readonly protocolVersion: number | null;
  /** Whether an operator has isolated the peer, as far as this member knows. */
  readonly isIsolated: boolean;
  /**
   * Why the peer is unreachable, with the address that was tried; for this member, why others cannot reach it. Null if
   * there is no known problem.
   */
  readonly trouble: string | null;
};

/** A member's status, for operators and metrics. */
export type MemberStatus = {
  readonly id: NodeId;
  readonly name: string;
  readonly role: ReturnType<typeof roleName>;
  readonly lead: NodeId;
  readonly term: number;
  readonly commit: number;
  readonly applied: number;
  readonly lastIndex: number;
  readonly config: ConfState;
  readonly isIsolated: boolean;
  readonly isDiskStalled: boolean;
  readonly hasLostQuorum: boolean;
  /** From which window this member draws its election timeouts, in milliseconds. */
  readonly electionMs: { readonly low: number; readonly high: number };
  /** Latencies of recent writes by this member's callers; null if there were none. */
  readonly writeTimes: WriteTimesReport | null;
  readonly peers: readonly PeerStatus[];
  /** Absent in a static cluster. */
  readonly autopilot?: AutopilotState;
};

/** A link to a peer, with its measurements. */
export type LinkStatus = PeerStats & {
  readonly id: NodeId;
  /** Time since the peer last sent a message of its own, and since it last responded; null if it never has. */
  readonly spokeAgoMs: number | null;
  readonly answeredAgoMs: number | null;
};

/** The summary that readiness checks use. */
export type MemberHealth = {
  /** Whether a leader is known. */
  readonly hasLeader: boolean;
  /** No leader could be elected for a while, so a majority must be unreachable. */
  readonly hasLostQuorum: boolean;
  /** False for a standby, and for a member that was added as a voter and is waiting for automatic promotion. */
  readonly isLearner: boolean;
  readonly isIsolated: boolean;
  readonly isRemoved: boolean;
  readonly isDiskStalled: boolean;
  /** Committed entries that are not applied here yet. */
  readonly applyLag: number;
  readonly voters: readonly NodeId[];
  /** Voters that have ever participated, according to the log. */
  readonly startedVoters: readonly NodeId[];
  /** Voters that currently respond, including this member. */
  readonly connectedVoters: readonly NodeId[];
  /** Voters that are reachable and keep up with the leader's log. There are none without a leader. */
  readonly healthyVoters: readonly NodeId[];
};

/** See {@link MemberHealth}. */
export function describeHealth(engine: Engine): MemberHealth {
  const { id, node, conditions, replica, progress } = engine;
  const { voters } = node.config;
  return {
    hasLeader: node.lead !== none,
    hasLostQuorum: conditions.hasLostQuorum,
    isLearner: isPermanentLearner(engine),
    isIsolated: conditions.isIsolated,
    isRemoved: conditions.isRemoved,
    isDiskStalled: conditions.isDiskStalled,
    applyLag: node.commit - replica.applied,
    voters,
    startedVoters: voters.filter((voter) => voter === id || voter === node.lead || replica.isActive(voter)),
    connectedVoters: voters.filter((voter) => voter === id || conditions.health(voter) === "alive"),
    healthyVoters: progress.healthy(voters),
  };
}

/** How many more voters may fail before the quorum is lost, as one member sees it; 0 also if it is lost already. */
export function failureTolerance({ voters, healthyVoters }: MemberHealth): number {
  return Math.max(0, healthyVoters.length - majoritySize(voters.length));
}

/** See {@link MemberStatus}. */
export function describeStatus(engine: Engine, name: string): MemberStatus {
  const { id, conditions, replica, transport } = engine;
  const status = engine.status();
  const healthy = engine.progress.healthy(replica.roster.list().map((info) => info.id));
  return {
    id,
    name,
    role: roleName(status.role),
    lead: status.lead,
    term: status.term,
    commit: status.commit,
    applied: replica.applied,
    lastIndex: status.lastIndex,
    config: status.config,
    isIsolated: conditions.isIsolated,
    isDiskStalled: conditions.isDiskStalled,
    hasLostQuorum: conditions.hasLostQuorum,
    electionMs: conditions.electionMs,
    writeTimes: engine.proposals.times.report(),
    ...(replica.roster.autopilot === null ? {} : { autopilot: replica.roster.autopilot }),
    peers: replica.roster.list().map((info): PeerStatus => {
      const stats = info.id === id ? null : transport.stats(info.id);
      return {
        ...info,
        health: info.id === id ? "self" : conditions.health(info.id),
        isHealthy: healthy.includes(info.id),
        role: roleIn(status.config, info.id),
        match: status.progress.get(info.id)?.match ?? null,
        roundTripMs: stats?.srttMs ?? null,
        clockOffsetMs: stats?.clockOffsetMs ?? null,
        isClockOff: conditions.isClockOff(info.id),
        protocolVersion: stats?.protocolVersion ?? null,
        isIsolated: info.id === id ? conditions.isIsolated : conditions.isPeerIsolated(info.id),
        trouble: conditions.addressBook.troubleOf(info.id),
      };
    }),
  };
}

/** Whether a member is a standby that has announced its stop, and has stopped. Its silence is no problem. */
export function hasDeparted({ node, replica, conditions, id: self }: Engine, id: NodeId): boolean {
  const isAnnounced = replica.roster.get(id)?.placement?.departure !== undefined;
  return isAnnounced && id !== self && node.config.learners.includes(id) && conditions.health(id) !== "alive";
}

/** The links to all peers that are known, except those that have departed. */
export function describeLinks(engine: Engine): readonly LinkStatus[] {
  const { transport, clock, id: self } = engine;
  const nowMs = clock.now();
  const ago = (atMs: number | null): number | null => (atMs === null ? null : nowMs - atMs);
  return transport.peers().flatMap((id) => {
    const stats = id === self || hasDeparted(engine, id) ? null : transport.stats(id);
    if (stats === null) return [];
    return [{ id, ...stats, spokeAgoMs: ago(stats.spokeAtMs), answeredAgoMs: ago(stats.answeredAtMs) }];
  });
}

function roleIn(config: ConfState, id: NodeId): PeerStatus["role"] {
  if (config.voters.includes(id)) return "voter";
  return config.learners.includes(id) ? "learner" : "leaving";
}

/** Whether this member was added as a learner, rather than waiting for a vote. */
export function isPermanentLearner({ id, node, replica }: Engine): boolean {
  if (!node.config.learners.includes(id)) return false;
  // The configuration can arrive before the state that records how this member was added.
  const own = replica.roster.get(id);
  return own?.awaitsVote === false && own.placement === undefined;
}

/** Whether the autopilot has yet to give this member the vote of the ID that it had before it lost its data. */
export function awaitsFormerVote({ id, node, replica: { roster } }: Engine): boolean {
  const { voters, votersOutgoing } = node.config;
  const name = roster.get(id)?.name ?? "";
  const hasFormer = (ids: readonly number[]): boolean =>
    ids.some((voter) => roster.get(voter)?.placement?.formerName === name);
  return (
    roster.autopilot?.isPaused === false &&
    (hasFormer(votersOutgoing) || (!voters.includes(id) && hasFormer(voters)))
  );
}
