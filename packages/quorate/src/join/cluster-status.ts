/**
 * The health of a cluster, as an application sees it.
 */

import type { HoldNotice } from "@quorate/client/embedded";
import type { LifeCycleReason } from "@quorate/foundation/log-events";
import type { Member, PeerStatus, Prospects } from "@quorate/member";

/** One member of a {@link ClusterStatus}. Replicas that act as clients are not listed. */
export type ReplicaStatus = {
  readonly name: string;
  /** A standby has all data, but does not vote. */
  readonly role: "voter" | "standby";
  /** `stopping` and `stopped` follow a `close()`. An `unreachable` member is silent without having announced that. */
  readonly state: "running" | "stopping" | "stopped" | "unreachable";
  readonly isTemporary: boolean;
};

/** The health of the cluster, as this replica sees it. */
export type ClusterStatus = {
  /** `degraded`: a voter is down or behind, an election is in progress, or a second cluster serves. `unavailable`: writes fail until something is done. */
  readonly state: "healthy" | "degraded" | "unavailable";
  /** What is wrong and, if the cluster is unavailable, the way out. Empty if it is healthy. */
  readonly message: string;
  /** The code for `message`, if the member is kept out of its cluster or has found a second one; see docs/reference/log-events.md. */
  readonly reason?: LifeCycleReason;
  /** The role of the member that this process runs or shares; `client` if there is none. */
  readonly role: "leader" | "voter" | "standby" | "client";
  /** The leader's name; null while there is none. */
  readonly leader: string | null;
  /** How many more voters may crash before the cluster is unavailable. */
  readonly failureTolerance: number;
  /** By name. */
  readonly members: readonly ReplicaStatus[];
  /**
   * How and when, in milliseconds since 1970, the store of temporary replicas has begun: `empty`, or from the data of a `survivor`, which
   * may lack the last writes before that. Absent with an archive, if `recoverAfterMs` is infinite, and while the replica reaches no member.
   */
  readonly origin?: { readonly kind: "empty" | "survivor"; readonly atMs: number };
  /** For the clients of all processes that the member serves. Applications do not see it. @internal */
  readonly holds?: HoldNotice & Partial<Prospects>;
};

/** The status of a process that reaches no member. */
export function withoutMember(message: string): ClusterStatus {
  return { state: "unavailable", message, role: "client", leader: null, failureTolerance: 0, members: [] };
}

export function statusOf(member: Member<unknown>): ClusterStatus {
  const { peers, lead, config, hasLostQuorum, isIsolated } = member.status();
  const voters = peers.filter(({ id }) => config.voters.includes(id));
  const failed = voters.filter(({ isHealthy }) => !isHealthy).map(nameOf);
  const lost = voters.filter(({ isHealthy, placement }) => !isHealthy || placement?.departure !== undefined);
  const leader = peers.find(({ id }) => id === lead);
  const { kind, reason, text = "" } = member.life?.next() ?? {};
  const describe = (): Pick<ClusterStatus, "state" | "message" | "reason"> => {
    if (isIsolated)
      return { state: "unavailable", message: "an operator has isolated this replica", reason: "isolated" };
    if (kind === "wait" && reason !== undefined && reason !== "moved")
      return { state: "unavailable", message: text, reason };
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
    if (failed.length === 0) return { state: "healthy", message: "" };
    return { state: "degraded", message: `these voters are down or behind: ${failed.toSorted().join(", ")}` };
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

export function stateOf({ health, placement }: PeerStatus): ReplicaStatus["state"] {
  const isRunning = health === "self" || health === "alive";
  if (placement?.departure === undefined) return isRunning ? "running" : "unreachable";
  return isRunning ? "stopping" : "stopped";
}

function nameOf({ name, placement }: PeerStatus): string {
  return name || `the former ${placement?.formerName ?? "member"}`;
}
