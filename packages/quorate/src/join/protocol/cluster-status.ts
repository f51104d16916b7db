/**
 * The health of a cluster, as an application sees it.
 */

import type { HoldNotice } from "@quorate/client/embedded";
import { AlarmType } from "@quorate/etcd-api";
import type { LifeCycleReason } from "@quorate/foundation/log-events";
import type { Member, PeerStatus, Prospects } from "@quorate/member";

/** An alarm never makes the state `unavailable`: renewals work, so holds must not end. */
const alarmTexts = [
  [
    AlarmType.CORRUPT,
    "the alarm CORRUPT is active, so all replicas reject reads and writes; run quorate doctor for the remedy",
  ],
  [
    AlarmType.NOSPACE,
    "the store has reached its quota; all replicas reject writes that need room, and new locks, until you delete keys or raise server.quotaBytes",
  ],
] as const;

/** One member of a {@link ClusterStatus}. Replicas that act as clients are not listed. */
export type ReplicaStatus = {
  /** The member's `name`. */
  readonly name: string;
  /** A standby has all the data, but does not vote. */
  readonly role: "voter" | "standby";
  /** A member is `stopping` and then `stopped` after its `close()`. An `unreachable` member has fallen silent without a `close()`. */
  readonly state: "running" | "stopping" | "stopped" | "unreachable";
  /** Whether the member runs without a `dataDir`. */
  readonly isTemporary: boolean;
};

/** The health of the cluster, as this replica sees it. */
export type ClusterStatus = {
  /**
   * `degraded` means that a voter is down or behind, a standby with a disk waits for a vacant vote, the quota is reached, the data are
   * corrupt, a volume is full, an election is in progress, a second cluster is serving, or the client port rejects anonymous callers
   * because authentication is off.
   * `unavailable` means that writes fail, because the cluster has no quorum or has lost its lease on the archive.
   */
  readonly state: "healthy" | "degraded" | "unavailable";
  /** What is wrong and, if the cluster is unavailable, the remedy. The text is empty while the cluster is healthy. */
  readonly message: string;
  /**
   * A code for `message`, if the member is kept out of its cluster or has found a second one. The codes are in
   * docs/reference/log-events.md.
   */
  readonly reason?: LifeCycleReason;
  /** The role of the member that this process runs or shares. A process without a member is a `client`. */
  readonly role: "leader" | "voter" | "standby" | "client";
  /** The leader's name, or null while there is no leader. */
  readonly leader: string | null;
  /** How many more voters may crash before the cluster is unavailable. */
  readonly failureTolerance: number;
  /** The cluster's members, sorted by name. */
  readonly members: readonly ReplicaStatus[];
  /**
   * How and when the store of temporary replicas began. The store began `empty`, or from the data of a `survivor`, which may lack
   * the last writes. `atMs` counts milliseconds since 1970. The field is absent with an archive, with an infinite `recoverAfterMs`,
   * and while the replica reaches no member.
   */
  readonly origin?: { readonly kind: "empty" | "survivor"; readonly atMs: number };
  /** For the clients of all processes that the member serves. Applications do not see it. @internal */
  readonly holds?: HoldNotice & Partial<Prospects>;
};

/** The status of a process that reaches no member. */
export function withoutMember(message: string): ClusterStatus {
  return { state: "unavailable", message, role: "client", leader: null, failureTolerance: 0, members: [] };
}

/** `alarms` are the store's active ones. `portsProblem` is why the member's client ports are closed. */
export function statusOf(
  member: Member<unknown>,
  alarms: readonly { readonly alarm: number }[] = [],
  portsProblem: string | null = null,
): ClusterStatus {
  const { peers, lead, config, hasLostQuorum, isIsolated, autopilot } = member.status();
  const voters = peers.filter(({ id }) => config.voters.includes(id));
  const failed = voters.filter(({ isHealthy }) => !isHealthy).map(nameOf);
  const lost = voters.filter(({ isHealthy, placement }) => !isHealthy || placement?.departure !== undefined);
  const leader = peers.find(({ id }) => id === lead);
  const { kind, reason, text = "" } = member.life?.next() ?? {};
  const describe = (): Pick<ClusterStatus, "state" | "message" | "reason"> => {
    if (isIsolated)
      return { state: "unavailable", message: "an operator has isolated this replica", reason: "isolated" };
    if (kind === "wait" && reason !== undefined) return { state: "unavailable", message: text, reason };
    if (hasLostQuorum) {
      const outage =
        member.describeOutage() ?? "the voters have not elected a leader; check that they reach each other";
      return { state: "unavailable", message: outage };
    }
    const fence = member.logAccess.fenceReason();
    if (fence !== null) return { state: "unavailable", message: fence };
    if (reason === "second-cluster" || reason === "older-cluster")
      return { state: "degraded", message: text, reason };
    if (leader === undefined || failed.length === voters.length)
      return { state: "degraded", message: "there is no leader at the moment" };
    const problems = [
      ...alarmTexts.flatMap(([type, text]) => (alarms.some(({ alarm }) => alarm === type) ? [text] : [])),
      ...describeFullVolumes(member, peers),
      ...(autopilot?.isPaused === false ? describeVacantVotes(peers, voters, autopilot.voters) : []),
      ...(failed.length === 0 ? [] : [`these voters are down or behind: ${failed.toSorted().join(", ")}`]),
      ...(portsProblem === null ? [] : [portsProblem]),
    ];
    return { state: problems.length === 0 ? "healthy" : "degraded", message: problems.join("; ") };
  };
  const members = peers.map(
    (peer): ReplicaStatus => ({
      name: nameOf(peer),
      role: voters.includes(peer) ? "voter" : "standby",
      state: stateOf(peer),
      isTemporary: peer.placement?.isTemporary === true,
    }),
  );
  return {
    ...describe(),
    role: member.isLeader ? "leader" : config.voters.includes(member.id) ? "voter" : "standby",
    leader: leader === undefined ? null : nameOf(leader),
    failureTolerance: Math.max(0, Math.ceil(voters.length / 2) - 1 - lost.length),
    members: members.toSorted((one, other) => (one.name < other.name ? -1 : 1)),
  };
}

/** A temporary standby may be a visitor, which never gets a vote. */
function describeVacantVotes(
  peers: readonly PeerStatus[],
  voters: readonly PeerStatus[],
  wanted: number,
): readonly string[] {
  const waiting = peers.filter(
    (peer) =>
      !voters.includes(peer) &&
      stateOf(peer) === "running" &&
      peer.placement !== undefined &&
      peer.placement.isTemporary !== true,
  );
  if (voters.length >= wanted || waiting.length === 0) return [];
  return [
    `the cluster has ${voters.length} of ${wanted} voters; these replicas do not vote yet: ${waiting.map(nameOf).toSorted().join(", ")}`,
  ];
}

/** A full volume never makes the state `unavailable`: reads, renewals and releases work, so holds must not end. */
function describeFullVolumes(
  { diskSpace }: Member<unknown>,
  peers: readonly PeerStatus[],
): readonly string[] {
  const full = peers.filter(({ id }) => diskSpace.levels.of(id) === "full").map(nameOf);
  if (full.length === 0) return [];
  const effect = diskSpace.levels.stopsMajority("full") ? "all replicas reject" : "they reject";
  return [
    `these replicas have a full volume: ${full.toSorted().join(", ")}; ${effect} writes that need room until you free some space or enlarge the volume (if other files have filled it, delete those: deleting keys may not help)`,
  ];
}

export function stateOf({ health, placement }: PeerStatus): ReplicaStatus["state"] {
  const isRunning = health === "self" || health === "alive";
  if (placement?.departure === undefined) return isRunning ? "running" : "unreachable";
  return isRunning ? "stopping" : "stopped";
}

function nameOf({ name, placement }: PeerStatus): string {
  return name || `the former ${placement?.formerName ?? "member"}`;
}
